//! Writes, reads and removes the files that put a node's store in quarantine. They are in the node's data folder:
//!
//! ```text
//!   db/quarantined      the quarantine file: cause, time and reason, one on each line
//!   stale-rejoin        exists if `rejoin = true` was already set when the quarantine began
//!   quarantine/ID/db    the evidence: a copy of the store; ID is from the digest of its quarantine file
//! ```
//!
//! The store stays in its place, so that no build of the node mistakes the disk for a new one, and so that a recovery
//! can read the store. The quarantine file is inside the store, so restoring the store or putting the right disk back
//! ends the quarantine. Each step can be repeated after a crash.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use redlatch_base::exit::Failure;
use redlatch_base::file::{self, Access, FileError};
use redlatch_base::world;
use redlatch_raft::node::data_loss_record;
use redlatch_store::{DB_FOLDER, Durability, Engine, RocksEngine, RocksOptions, StorageFault, StoreLock};
use redlatch_types::Digest;

use super::{DataFault, DataFaultKind};
use crate::start::StartFailure;

const QUARANTINE_FILE: &str = "quarantined";
const EVIDENCE_FOLDER: &str = "quarantine";
const STALE_REJOIN_FILE: &str = "stale-rejoin";
const ID_DIGITS: usize = 12;

/// Puts the store of this data folder in quarantine. `rejoin` is the value of that setting when the fault was found.
pub(super) fn write_quarantine_file(data: &Path, data_fault: &DataFault, rejoin: bool) -> Result<(), FileError> {
    if rejoin {
        file::replace_file(&data.join(STALE_REJOIN_FILE), &[], Access::Private)?;
    }
    let text = format!("{}\n{}\n{}\n", data_fault.cause.word(), world::now_unix_ms(), data_fault.reason);
    file::replace_file(&data.join(DB_FOLDER).join(QUARANTINE_FILE), text.as_bytes(), Access::Private)
}

/// A store in quarantine. While this value exists, no other process can open or restore the store.
#[derive(Debug)]
pub(super) struct QuarantinedStore {
    data: PathBuf,
    lock: StoreLock,
    pub(super) data_fault: DataFault,
    /// The folder of the copy. It exists only when the copy is complete.
    pub(super) evidence: PathBuf,
}

impl QuarantinedStore {
    /// Reads the quarantine file, and locks the store. `None` if there is no such file. An unknown cause counts as
    /// `DataFaultKind::Damaged`.
    pub(super) fn find(data: &Path) -> Result<Option<QuarantinedStore>, Failure> {
        let Some(bytes) = file::read_if_exists(&data.join(DB_FOLDER).join(QUARANTINE_FILE))? else {
            return Ok(None);
        };
        let text = String::from_utf8_lossy(&bytes);
        let is_named = |cause: &DataFaultKind| text.lines().next() == Some(cause.word());
        let cause = [DataFaultKind::RolledBack, DataFaultKind::DamagedLog]
            .into_iter()
            .find(is_named)
            .unwrap_or(DataFaultKind::Damaged);
        let reason = text.lines().nth(2).unwrap_or("the file with the reason is damaged").to_owned();
        let id: String = Digest::of(&bytes).to_string().chars().take(ID_DIGITS).collect();
        Ok(Some(QuarantinedStore {
            data: data.to_owned(),
            lock: StoreLock::new(data).map_err(unusable)?,
            data_fault: DataFault { cause, reason },
            evidence: data.join(EVIDENCE_FOLDER).join(id),
        }))
    }

    /// Whether the setting `rejoin` of this start ends the quarantine.
    ///
    /// If `rejoin = true` was set before the fault was found, it is not an operator's answer to the fault. The setting
    /// then counts only after the node has been started once without it.
    pub(super) fn is_ended_by(&self, rejoin: bool) -> Result<bool, FileError> {
        let stale = self.data.join(STALE_REJOIN_FILE);
        let is_stale = file::read_if_exists(&stale)?.is_some();
        if is_stale && !rejoin {
            fs::remove_file(&stale).map_err(FileError::io("remove", &stale))?;
        }
        Ok(rejoin && !is_stale)
    }

    /// Copies the store, unless the copy exists.
    pub(super) fn keep_evidence(&self) -> Result<(), FileError> {
        if !self.evidence.exists() {
            let staging = file::beside(&self.evidence, ".part");
            // Never overwrite an interrupted copy: its tables are hard links to the store's tables.
            if staging.exists() {
                fs::remove_dir_all(&staging).map_err(FileError::io("remove", &staging))?;
            }
            let store = self.data.join(DB_FOLDER);
            let copy = staging.join(DB_FOLDER);
            file::create_private_folder(&copy)?;
            copy_store(&store, &copy).map_err(FileError::io("copy", &store))?;
            file::sync_folder(&copy)?;
            fs::rename(&staging, &self.evidence).map_err(FileError::io("move", &staging))?;
        }
        file::sync_folder(&self.evidence)?;
        file::sync_folder(&self.data.join(EVIDENCE_FOLDER))
    }

    /// Ends the quarantine.
    ///
    /// Before the quarantine file is removed, `data_loss_record` records inside the store that data may be lost. So the
    /// node can only return as a learner, even if no peer notices the loss.
    pub(super) fn end(self) -> Result<(), Failure> {
        self.keep_evidence()?;
        let store = self.data.join(DB_FOLDER);
        if !self.data_fault.cause.keeps_store() {
            empty_store(&store).map_err(FileError::io("empty", &store))?;
        }
        drop(self.lock);
        let engine = match RocksEngine::open_cutting(&self.data, RocksOptions::default(), &data_loss_record()) {
            Ok(engine) => engine,
            Err(fault) => {
                // The store may have more damage than the file says. Rewrite the file, so that the next attempt empties
                // the store.
                let failure = unusable(fault);
                if let Some(data_fault) = DataFault::of(&failure) {
                    let rejoin = false;
                    write_quarantine_file(&self.data, &data_fault, rejoin)?;
                }
                return Err(failure.into());
            }
        };
        futures::executor::block_on(engine.write(data_loss_record(), Durability::Synced)).map_err(unusable)?;
        let quarantine_file = store.join(QUARANTINE_FILE);
        fs::remove_file(&quarantine_file).map_err(FileError::io("remove", &quarantine_file))?;
        Ok(file::sync_folder(&quarantine_file)?)
    }
}

/// Copies the files of a store. Table files are hard-linked where possible: RocksDB never changes a table, so a link is
/// as good as a copy, and takes no space.
fn copy_store(store: &Path, copy: &Path) -> io::Result<()> {
    for entry in fs::read_dir(store)? {
        let name = entry?.file_name();
        let from = store.join(&name);
        let to = copy.join(&name);
        let is_table = from.extension().is_some_and(|it| it == "sst");
        if !is_table || fs::hard_link(&from, &to).is_err() {
            fs::copy(&from, &to)?;
            File::open(&to)?.sync_all()?;
        }
    }
    File::open(copy)?.sync_all()
}

/// Removes every file except the quarantine file.
fn empty_store(store: &Path) -> io::Result<()> {
    for entry in fs::read_dir(store)? {
        let entry = entry?;
        if entry.file_name() != QUARANTINE_FILE {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

fn unusable(fault: StorageFault) -> StartFailure {
    StartFailure::Raft(fault.into())
}

#[cfg(test)]
mod tests {
    use redlatch_store::{Family, Op, WriteBatch};

    use super::*;

    /// A data folder whose store has one entry, and a quarantine file.
    fn marked(name: &str, cause: DataFaultKind) -> PathBuf {
        let data = std::env::temp_dir().join(format!("redlatch-quarantine-{name}-{}", std::process::id()));
        let engine = RocksEngine::open(&data, RocksOptions { ballast_bytes: 0 }).expect("a new store");
        let mut batch = WriteBatch::new();
        batch.put(Family::Log, "entry", "");
        futures::executor::block_on(engine.write(batch, Durability::Synced)).expect("written");
        write_quarantine_file(&data, &DataFault { cause, reason: "a test".into() }, true).expect("marked");
        data
    }

    fn find(data: &Path) -> QuarantinedStore {
        QuarantinedStore::find(data).expect("readable").expect("a mark")
    }

    /// Whether the store has the entry, and whether it counts as lost.
    fn content(data: &Path) -> (bool, bool) {
        let engine = RocksEngine::open_read_only(data).expect("a store");
        let has = |family, key: &[u8]| engine.get(family, key).expect("readable").is_some();
        let is_stored = |op: &Op| matches!(op, Op::Put { family, key, .. } if has(*family, key));
        (has(Family::Log, b"entry"), data_loss_record().ops().iter().all(is_stored))
    }

    #[test]
    fn a_store_leaves_quarantine_only_as_a_lost_one() {
        for (cause, is_kept) in
            [(DataFaultKind::RolledBack, true), (DataFaultKind::DamagedLog, true), (DataFaultKind::Damaged, false)]
        {
            let data = marked(cause.word(), cause);
            let store = find(&data);
            assert_eq!(store.data_fault, DataFault { cause, reason: "a test".into() });
            assert!(StoreLock::new(&data).is_err(), "no restore may run meanwhile");
            let evidence = store.evidence.clone();
            store.end().expect("ended");
            assert!(QuarantinedStore::find(&data).expect("readable").is_none());
            assert_eq!((content(&data), content(&evidence)), ((is_kept, true), (true, false)), "{cause:?}");
            fs::remove_dir_all(&data).expect("removed");
        }
    }

    #[test]
    fn a_quarantine_does_not_end_without_evidence_or_by_a_damaged_mark() {
        let data = marked("no-copy", DataFaultKind::RolledBack);
        fs::write(data.join(DB_FOLDER).join(QUARANTINE_FILE), [0xff]).expect("written");
        fs::write(data.join(EVIDENCE_FOLDER), "").expect("written");
        assert!(find(&data).end().is_err());
        assert_eq!(find(&data).data_fault.cause, DataFaultKind::Damaged);
        assert_eq!(content(&data), (true, false));
        fs::remove_dir_all(&data).expect("removed");
    }

    #[test]
    fn a_forgotten_rejoin_setting_ends_no_quarantine() {
        let data = marked("forgotten", DataFaultKind::Damaged);
        let starts = [true, true, false, true].map(|rejoin| find(&data).is_ended_by(rejoin).expect("readable"));
        assert_eq!(starts, [false, false, false, true]);
        fs::remove_dir_all(&data).expect("removed");
    }

    #[test]
    fn more_damage_than_the_mark_names_needs_a_second_attempt() {
        let data = marked("more", DataFaultKind::RolledBack);
        fs::write(data.join(DB_FOLDER).join("CURRENT"), "damaged").expect("written");
        assert!(find(&data).end().is_err());
        find(&data).end().expect("ended");
        assert_eq!(content(&data), (false, true));
        fs::remove_dir_all(&data).expect("removed");
    }
}
