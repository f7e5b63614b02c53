//! The service's folder for one store, and the migration that brings the records of a backup into it.
//!
//! ```text
//!   planned ─ copy store and backup into a new folder ─▶ copied ─ compare ─▶ verified ─ replace CURRENT ─▶ switched
//! ```
//!
//! The old store is only read, and stays until the next migration. The file `MIGRATION` has the plan and its phase.

#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_base::file::{self, Access, FileError};
use redlatch_service::failpoint::reach;
use redlatch_service::store::{DataFolder, RedbStore, StoreError};
use redlatch_types::Digest;
use serde::{Deserialize, Serialize};

use crate::checkpoint::{prune, remove_folder};
use crate::{Error, Store};

const CURRENT: &str = "CURRENT";
const MIGRATION: &str = "MIGRATION";

/// Why a store was not opened or migrated. No record is lost.
#[derive(Debug, thiserror::Error)]
pub enum MigrationError {
    /// A file cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// A store cannot be opened.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The backup is invalid, or a store has failed.
    #[error(transparent)]
    Records(#[from] Error),
    /// `CURRENT` is damaged, or its store is gone.
    #[error("{} names no store", .0.display())]
    NoStore(PathBuf),
    /// The store or the backup is not the one that the plan names.
    #[error("the records have changed since the migration was planned")]
    Void,
    /// The copy lacks a record, or has another one.
    #[error("the copy of the records differs from their source")]
    Differs,
}

impl ProcessError for MigrationError {
    fn code(&self) -> ExitCode {
        match self {
            MigrationError::File(error) => error.code(),
            MigrationError::Store(error) => error.code(),
            MigrationError::Records(error) => error.code(),
            _ => ExitCode::Error,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            MigrationError::File(error) => error.hint(),
            MigrationError::Store(error) => error.hint(),
            MigrationError::Records(error) => error.hint(),
            MigrationError::NoStore(_) => Some("move its folder away, and import the backup".to_owned()),
            MigrationError::Void | MigrationError::Differs => {
                Some("start again: the old store is unchanged".to_owned())
            }
        }
    }
}

/// The input of a migration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The folder of the old store.
    from: u64,
    records: u64,
    records_digest: String,
    backup_digest: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Phase {
    Planned,
    Copied,
    Verified,
    Switched,
}

#[derive(Serialize, Deserialize)]
struct Progress {
    plan: Plan,
    phase: Phase,
    /// The number of records that only the backup has.
    added: u64,
}

/// A locked folder with numbered stores, of which `CURRENT` names one.
pub struct StoreFolder(DataFolder);

impl StoreFolder {
    /// Locks the folder. A new one gets an empty store.
    ///
    /// # Errors
    /// [`MigrationError`] if another process has the folder, or if the disk fails.
    pub fn lock(path: &Path) -> Result<StoreFolder, MigrationError> {
        let folder = StoreFolder(DataFolder::open(path)?);
        if !folder.path(CURRENT).exists() && !folder.path(MIGRATION).exists() {
            folder.store(0)?;
            folder.switch(0)?;
            file::sync_folder(path)?;
        }
        Ok(folder)
    }

    fn path(&self, name: impl ToString) -> PathBuf {
        self.0.path().join(name.to_string())
    }

    fn store(&self, number: u64) -> Result<Store, MigrationError> {
        Ok(Store::over(RedbStore::open(DataFolder::open(&self.path(number))?)?)?)
    }

    fn switch(&self, number: u64) -> Result<(), FileError> {
        file::sync_folder(&self.path(number))?;
        file::replace_file(&self.path(CURRENT), number.to_string().as_bytes(), Access::Private)
    }

    fn current(&self) -> Result<u64, MigrationError> {
        let text = file::read_if_exists(&self.path(CURRENT))?.unwrap_or_default();
        let number = String::from_utf8_lossy(&text).trim().parse().ok();
        number.filter(|it| self.path(it).exists()).ok_or_else(|| MigrationError::NoStore(self.path(CURRENT)))
    }

    /// Opens the current store. No migration runs until it is dropped.
    ///
    /// # Errors
    /// [`MigrationError`] if the store is open already, missing or damaged.
    pub fn open(&self) -> Result<Store, MigrationError> {
        self.store(self.current()?)
    }

    /// Plans to add the records of a backup.
    pub fn plan(&self, backup: &[u8]) -> Result<Plan, MigrationError> {
        self.plan_for(&self.open()?, backup)
    }

    fn plan_for(&self, old: &Store, backup: &[u8]) -> Result<Plan, MigrationError> {
        let summary = old.summary()?;
        Ok(Plan {
            from: self.current()?,
            records: summary.records,
            records_digest: summary.digest,
            backup_digest: Digest::of(backup).to_string(),
        })
    }

    fn record(&self, plan: &Plan, phase: Phase, added: u64) -> Result<(), FileError> {
        let progress = serde_json::json!(Progress { plan: plan.clone(), phase, added });
        file::replace_file(&self.path(MIGRATION), progress.to_string().as_bytes(), Access::Private)
    }

    /// What an interrupted run of this plan has added to its finished copy.
    fn copied_before(&self, plan: &Plan) -> Option<u64> {
        let progress: Progress = serde_json::from_slice(&file::read_file(&self.path(MIGRATION)).ok()?).ok()?;
        (progress.plan == *plan && matches!(progress.phase, Phase::Copied | Phase::Verified)).then_some(progress.added)
    }

    /// Carries out a plan, or resumes it. Returns the number of added records.
    ///
    /// # Errors
    /// [`MigrationError`]. The current store is then the old or the new one.
    pub fn migrate(&self, plan: &Plan, backup: &[u8]) -> Result<u64, MigrationError> {
        let old = self.open()?;
        let to = plan.from + 1;
        if self.plan_for(&old, backup)? != *plan {
            return Err(MigrationError::Void);
        }
        let kept = old.backup()?;
        let added = match self.copied_before(plan) {
            Some(added) => added,
            None => self.copy(plan, &kept, backup)?,
        };
        reach("brain.migration.verify");
        // A restore counts the records that it adds. If the copy is complete, restoring either source adds none.
        let new = self.store(to)?;
        if new.summary()?.records != plan.records + added || new.restore(&kept)? + new.restore(backup)? > 0 {
            self.record(plan, Phase::Planned, 0)?;
            return Err(MigrationError::Differs);
        }
        self.record(plan, Phase::Verified, added)?;
        reach("brain.migration.switch");
        self.switch(to)?;
        reach("brain.migration.finish");
        self.record(plan, Phase::Switched, added)?;
        prune(self.0.path(), &[plan.from, to]);
        Ok(added)
    }

    fn copy(&self, plan: &Plan, kept: &[u8], backup: &[u8]) -> Result<u64, MigrationError> {
        reach("brain.migration.plan");
        self.record(plan, Phase::Planned, 0)?;
        reach("brain.migration.copy");
        remove_folder(&self.path(plan.from + 1))?;
        let new = self.store(plan.from + 1)?;
        new.restore(kept)?;
        if new.summary()?.digest != plan.records_digest {
            return Err(MigrationError::Differs);
        }
        reach("brain.migration.add");
        let added = new.restore(backup)?;
        self.record(plan, Phase::Copied, added)?;
        Ok(added)
    }
}
