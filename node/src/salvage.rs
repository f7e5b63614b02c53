//! Reads the journal of a node that does not run, so that a recovery loses as little as possible.
//! The files of the node stay as they are.

use std::path::{Path, PathBuf};

use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_journal::State;
use redlatch_raft::salvage::{LogEnd, StoppedStore};
use redlatch_store::{DB_FOLDER, RocksEngine, StorageFault};

/// The journal of a node that does not run.
#[derive(Debug)]
pub struct StoppedNode {
    data: PathBuf,
    store: StoppedStore<RocksEngine>,
    has_damaged_log: bool,
}

/// Why the journal of a stopped node cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("cannot read the journal in {}: {}", data.display(), reason(data, fault))]
pub struct SalvageFailure {
    data: PathBuf,
    fault: StorageFault,
}

/// Describes the fault. A missing store gets a text of its own, because RocksDB reports it like a failed disk.
fn reason(data: &Path, fault: &StorageFault) -> String {
    match data.join(DB_FOLDER).try_exists() {
        Ok(false) => format!("it has no folder `{DB_FOLDER}`"),
        Ok(true) | Err(_) => fault.to_string(),
    }
}

impl ProcessError for SalvageFailure {
    fn code(&self) -> ExitCode {
        match self.fault.first() {
            StorageFault::Locked { .. } => ExitCode::Unavailable,
            StorageFault::Io { .. } => ExitCode::Usage,
            _ => ExitCode::Error,
        }
    }

    fn hint(&self) -> Option<String> {
        let hint = match self.fault.first() {
            StorageFault::Locked { .. } => "stop the node on this host first",
            StorageFault::Io { .. } => "name the folder that `data` in its node.toml names",
            StorageFault::NewerFormat { .. } => "install the version of redlatch that the node ran",
            StorageFault::Archive { .. } => {
                "the archive folder of this node is a newer backup: name a copy of it as BACKUP"
            }
            _ => "keep this disk, and continue with what the other nodes have",
        };
        Some(hint.to_owned())
    }
}

impl StoppedNode {
    /// Opens the data folder of a node.
    ///
    /// # Errors
    /// [`SalvageFailure`] if the folder has no journal, or if the node still runs.
    pub fn open(data: &Path) -> Result<StoppedNode, SalvageFailure> {
        let engine = RocksEngine::open_read_only(data).map_err(failure_of(data))?;
        Ok(StoppedNode {
            data: data.to_owned(),
            has_damaged_log: engine.had_damaged_log(),
            store: StoppedStore::new(engine),
        })
    }

    /// The data folder.
    pub fn data(&self) -> &Path {
        &self.data
    }

    /// Whether the write-ahead log is damaged. Then only what was written before the damage is read.
    pub fn has_damaged_log(&self) -> bool {
        self.has_damaged_log
    }

    /// Number of leaves that the node had applied. If its store lacks some of them, counts only those before the first
    /// gap.
    pub fn size(&self) -> Result<u64, SalvageFailure> {
        self.store.size().map_err(failure_of(&self.data))
    }

    /// Whether the node's Raft log has an entry. The log of a restored node is empty until the new history begins.
    pub fn has_log(&self) -> Result<bool, SalvageFailure> {
        self.store.has_log().map_err(failure_of(&self.data))
    }

    /// All applied leaves from a position on.
    pub fn leaves(&self, from: u64) -> Result<Vec<Vec<u8>>, SalvageFailure> {
        let leaves = self.store.leaves(from, self.size()?);
        leaves.map_err(failure_of(&self.data))
    }

    /// Returns the leaves that the unapplied entries of the node's Raft log would add if this node became the leader.
    ///
    /// `state` is the state after the node's applied leaves. `None` if the node has no log, or if its store lacks some
    /// applied leaves.
    pub async fn log_end(&self, state: State) -> Result<Option<LogEnd>, SalvageFailure> {
        let end = self.store.log_end(state).await;
        end.map_err(failure_of(&self.data))
    }
}

fn failure_of(data: &Path) -> impl FnOnce(StorageFault) -> SalvageFailure {
    let data = data.to_owned();
    |fault| SalvageFailure { data, fault }
}

#[cfg(test)]
mod tests {
    use redlatch_store::RocksOptions;

    use super::*;

    #[test]
    fn leads_to_the_archive_folder_if_the_store_lacks_leaves() {
        let fault = StorageFault::Archive { first: 256, detail: "`archive.folder` is not set".to_owned() };
        let failure = failure_of(Path::new("data"))(fault);
        let hint = failure.hint().expect("a hint");
        assert!(hint.contains("archive folder"), "{hint}");
    }

    #[test]
    fn says_what_to_do_if_the_journal_cannot_be_read() {
        let folder = std::env::temp_dir().join(format!("redlatch-salvage-{}", std::process::id()));
        let missing = StoppedNode::open(&folder).expect_err("no folder");
        assert_eq!(missing.code(), ExitCode::Usage);
        assert!(missing.to_string().ends_with("it has no folder `db`"));
        let options = RocksOptions { ballast_bytes: 0 };
        let running = RocksEngine::open(&folder, options).expect("a new store");
        let locked = StoppedNode::open(&folder).expect_err("the node runs");
        assert_eq!(locked.code(), ExitCode::Unavailable);
        drop(running);
        let stopped = StoppedNode::open(&folder).expect("the node is stopped");
        assert_eq!(stopped.leaves(0).expect("readable"), Vec::<Vec<u8>>::new());
        drop(stopped);
        std::fs::remove_dir_all(&folder).expect("removed");
    }
}
