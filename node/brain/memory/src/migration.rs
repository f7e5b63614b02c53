//! The folder in which the service keeps one store of records, and the import of a backup into it when the service
//! starts. Each version of the store is a numbered subfolder, and the file `CURRENT` has the number of the version in
//! use. An import migrates to the next version in these phases:
//!
//! ```text
//!   planned ─ copy store and backup into a new folder ─▶ copied ─ compare ─▶ verified ─ replace CURRENT ─▶ switched
//! ```
//!
//! The old store is only read, and stays until the next migration. The file `MIGRATION` has the plan and its phase, so
//! that a migration can resume after a crash. Each call of `reach` marks a point at which tests inject a crash.

#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_base::failpoint::reach;
use redlatch_base::file::{self, Access, FileError};
use redlatch_base::key_value::StoreError;
use redlatch_service::store::{DataFolder, RedbStore};
use redlatch_types::Digest;
use serde::{Deserialize, Serialize};

use crate::checkpoint::{prune, remove_folder};
use crate::{Error, RecordStore};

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
    /// The store or the backup has changed since the plan was made.
    #[error("the records have changed since the migration was planned")]
    PlanOutdated,
    /// The new store lacks a record, or has a record that its sources lack.
    #[error("the copy of the records differs from their source")]
    CopyDiffers,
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
            MigrationError::PlanOutdated | MigrationError::CopyDiffers => {
                Some("start again: the old store is unchanged".to_owned())
            }
        }
    }
}

/// Identifies the inputs of a migration: the old store's records and the backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MigrationPlan {
    /// The number of the old store's folder.
    from: u64,
    records: u64,
    records_digest: String,
    backup_digest: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum MigrationPhase {
    Planned,
    Copied,
    Verified,
    Switched,
}

/// The content of the file `MIGRATION`.
#[derive(Serialize, Deserialize)]
struct MigrationProgress {
    plan: MigrationPlan,
    phase: MigrationPhase,
    /// The number of records that only the backup has.
    added: u64,
}

/// A locked folder with numbered stores, of which `CURRENT` names the one in use.
pub struct StoreFolder(DataFolder);

impl StoreFolder {
    /// Locks the folder. If the folder is new, creates an empty store in it.
    ///
    /// # Errors
    /// [`MigrationError`] if another process has locked the folder, or if the disk fails.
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

    /// Opens the store with this number, and creates it if it does not exist.
    fn store(&self, number: u64) -> Result<RecordStore, MigrationError> {
        Ok(RecordStore::over(RedbStore::open(DataFolder::open(&self.path(number))?)?)?)
    }

    /// Makes the store with this number the current one.
    fn switch(&self, number: u64) -> Result<(), FileError> {
        file::sync_folder(&self.path(number))?;
        file::replace_file(&self.path(CURRENT), number.to_string().as_bytes(), Access::Private)
    }

    fn current(&self) -> Result<u64, MigrationError> {
        let text = file::read_if_exists(&self.path(CURRENT))?.unwrap_or_default();
        let number = String::from_utf8_lossy(&text).trim().parse().ok();
        number.filter(|it| self.path(it).exists()).ok_or_else(|| MigrationError::NoStore(self.path(CURRENT)))
    }

    /// Opens the current store. While the returned store is open, a migration fails.
    ///
    /// # Errors
    /// [`MigrationError`] if the store is open already, missing or damaged.
    pub fn open(&self) -> Result<RecordStore, MigrationError> {
        self.store(self.current()?)
    }

    /// Plans to add the records of a backup.
    pub fn plan(&self, backup: &[u8]) -> Result<MigrationPlan, MigrationError> {
        self.plan_for(&self.open()?, backup)
    }

    fn plan_for(&self, old: &RecordStore, backup: &[u8]) -> Result<MigrationPlan, MigrationError> {
        let summary = old.summary()?;
        Ok(MigrationPlan {
            from: self.current()?,
            records: summary.records,
            records_digest: summary.digest,
            backup_digest: Digest::of(backup).to_string(),
        })
    }

    /// Saves the migration's progress in the file `MIGRATION`.
    fn save_progress(&self, plan: &MigrationPlan, phase: MigrationPhase, added: u64) -> Result<(), FileError> {
        let progress = serde_json::json!(MigrationProgress { plan: plan.clone(), phase, added });
        file::replace_file(&self.path(MIGRATION), progress.to_string().as_bytes(), Access::Private)
    }

    /// If an interrupted run of this plan has finished the copy, returns how many records the backup added to it.
    /// `None` means that the copy must still be made.
    fn copied_before(&self, plan: &MigrationPlan) -> Option<u64> {
        let progress: MigrationProgress = serde_json::from_slice(&file::read_file(&self.path(MIGRATION)).ok()?).ok()?;
        (progress.plan == *plan && matches!(progress.phase, MigrationPhase::Copied | MigrationPhase::Verified))
            .then_some(progress.added)
    }

    /// Executes a plan, or resumes it. Returns the number of added records.
    ///
    /// # Errors
    /// [`MigrationError`]. The current store is then the old or the new one.
    pub fn migrate(&self, plan: &MigrationPlan, backup: &[u8]) -> Result<u64, MigrationError> {
        let old = self.open()?;
        let to = plan.from + 1;
        if self.plan_for(&old, backup)? != *plan {
            return Err(MigrationError::PlanOutdated);
        }
        let old_records = old.backup()?;
        let added = match self.copied_before(plan) {
            Some(added) => added,
            None => self.copy(plan, &old_records, backup)?,
        };
        reach("brain.migration.verify");
        // `restore` returns the number of records that it adds. If the copy is complete, restoring either source adds
        // none.
        let new = self.store(to)?;
        if new.summary()?.records != plan.records + added || new.restore(&old_records)? + new.restore(backup)? > 0 {
            self.save_progress(plan, MigrationPhase::Planned, 0)?;
            return Err(MigrationError::CopyDiffers);
        }
        self.save_progress(plan, MigrationPhase::Verified, added)?;
        reach("brain.migration.switch");
        self.switch(to)?;
        reach("brain.migration.finish");
        self.save_progress(plan, MigrationPhase::Switched, added)?;
        prune(self.0.path(), &[plan.from, to]);
        Ok(added)
    }

    /// Builds the new store from the old store's records and the backup. Returns how many records the backup has added.
    fn copy(&self, plan: &MigrationPlan, old_records: &[u8], backup: &[u8]) -> Result<u64, MigrationError> {
        reach("brain.migration.plan");
        self.save_progress(plan, MigrationPhase::Planned, 0)?;
        reach("brain.migration.copy");
        remove_folder(&self.path(plan.from + 1))?;
        let new = self.store(plan.from + 1)?;
        new.restore(old_records)?;
        if new.summary()?.digest != plan.records_digest {
            return Err(MigrationError::CopyDiffers);
        }
        reach("brain.migration.add");
        let added = new.restore(backup)?;
        self.save_progress(plan, MigrationPhase::Copied, added)?;
        Ok(added)
    }
}
