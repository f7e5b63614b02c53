//! Replaces a damaged clone. A power loss can empty a ref or a pack, and a killed git leaves its locks.
//!
//! Git's own check decides whether a clone is damaged. So no list of symptoms is needed, and an outage of the source
//! deletes nothing.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use redlatch_base::file::FileError;
use redlatch_base::world;
use redlatch_link::leftovers;

use super::Quarantine;
use crate::evaluate::EvaluatorError;
use crate::evaluate::git::command::{Git, GitFault};
use crate::evaluate::git::objects::ObjectFormat;

/// The state in which a repair has found a clone.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CloneCondition {
    Sound,
    /// It is deleted, and its next use creates it again.
    Damaged,
}

impl Quarantine {
    /// Runs `work` on the clone. After a fault that the commit may not have caused, repairs the clone, and runs `work`
    /// once more.
    pub(in crate::evaluate::git) async fn repairing<T, F>(
        &self,
        format: ObjectFormat,
        work: impl Fn() -> F,
    ) -> Result<T, EvaluatorError>
    where
        F: Future<Output = Result<T, GitFault>>,
    {
        match work().await {
            Err(fault) if !fault.is_caused_by_commit() => tracing::debug!(%fault, "checking a clone"),
            done => return Ok(done?),
        }
        let found = self.repair(format).await?;
        match work().await {
            // A sound clone has every object of its refs, so the commit itself lacks this one.
            Err(fault @ GitFault::Missing { .. }) if found == CloneCondition::Sound => {
                Err(EvaluatorError::Unusable(fault.to_string()))
            }
            done => Ok(done?),
        }
    }

    /// Checks the clone after a fault in work that cannot be repeated here.
    pub(in crate::evaluate::git) async fn after_trouble(
        &self,
        format: ObjectFormat,
        trouble: String,
    ) -> EvaluatorError {
        EvaluatorError::Trouble(match self.repair(format).await {
            Ok(_) => trouble,
            Err(fault) => format!("{trouble}; {fault}"),
        })
    }

    async fn repair(&self, format: ObjectFormat) -> Result<CloneCondition, GitFault> {
        // Keep other fetches out, so that no lock of a running fetch is removed.
        let _fetching = self.fetch_lock.lock().await;
        let _prefetch = self.running_prefetch.lock().await;
        let git = self.clone_of(format).await?;
        let first_fetch = Arc::clone(&self.first_fetch).lock_owned().await;
        self.idle().clear();
        // The check of a large clone can outlast the ballot, so it has a task of its own.
        let task = world::spawn(async move {
            let _guard = first_fetch;
            check(&git).await
        });
        task.await.map_err(|_| GitFault::Unreadable("fsck"))?
    }
}

async fn check(git: &Git) -> Result<CloneCondition, GitFault> {
    let folder = &git.folder;
    leftovers::remove(folder, Duration::ZERO).map_err(FileError::io("unlock", folder))?;
    match git.run("fsck", &leftovers::CHECK).await {
        Ok(_) => Ok(CloneCondition::Sound),
        Err(fault @ GitFault::Failed { .. }) => {
            tracing::warn!(%fault, clone = %folder.display(), "a clone is damaged, and is made again");
            fs::remove_dir_all(folder).map_err(FileError::io("remove", folder))?;
            Ok(CloneCondition::Damaged)
        }
        Err(fault) => Err(fault),
    }
}
