//! Stores the brain's signed records, such as notes, and writes and restores backups of them.
//!
//! A store only grows, so its revision is the number of its records. The service keeps its stores open. In a clone,
//! each call locks and opens the store's folder, because several commands may run at once.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use redlatch_base::file::{self, FileError};
use redlatch_base::key_value::{Store as DiskStore, StoreError, Table};
use redlatch_base::text::without_byte_order_mark;
use redlatch_service::store as disk;
use redlatch_types::Digest;

use crate::entry::{AuthoredRecord, RecordEntry};
use crate::error::Error;
use crate::quota;

/// A row's key is the revision that added the record, and its value is the printed [`AuthoredRecord`].
const RECORDS: Table = Table("brain-records");
/// The start of a backup. The number of records and their digest follow.
const BACKUP_HEADER: &str = "redlatch-brain-backup/1";
/// The most bytes of a backup.
pub const BACKUP_BYTES_MAX: u64 = 1 << 30;

/// The records of one revision, oldest first.
pub(crate) type Entries = Arc<Vec<Arc<RecordEntry>>>;
/// Writes records durably. The first argument is the number of records that are already stored.
type AppendRecords = Box<dyn Fn(u64, &[Arc<RecordEntry>]) -> Result<(), StoreError> + Send>;

/// The authored records of a brain, or the shared ones of all brains.
pub struct RecordStore {
    backing: Backing,
    quota_bytes: u64,
}

enum Backing {
    Open(OpenRecordStore),
    Folder(PathBuf),
}

/// An open store, with a copy of all its records in memory.
struct OpenRecordStore {
    /// A writer holds this lock while the disk syncs. Readers never take it, so they do not wait for the disk.
    append: Mutex<AppendRecords>,
    entries: RwLock<Entries>,
}

struct RevisionChange {
    before: u64,
    after: u64,
}

/// What two stores must have in common to be equal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreSummary {
    /// The number of records.
    pub records: u64,
    /// The digest of all records, in their order.
    pub digest: String,
}

/// Locks the file `name` in `folder`, and waits if it is locked already. Dropping the returned file releases the lock.
pub(crate) fn lock(folder: &Path, name: &str) -> Result<File, Error> {
    file::create_private_folder(folder)?;
    let path = folder.join(name);
    let locked = File::create(&path).and_then(|file| file.lock().map(|()| file));
    Ok(locked.map_err(FileError::io("lock", &path))?)
}

impl OpenRecordStore {
    fn new(disk: impl DiskStore) -> Result<OpenRecordStore, Error> {
        let rows = disk.range(RECORDS, &[], None, usize::MAX)?;
        let entries = rows.iter().map(|(_, line)| RecordEntry::decode(AuthoredRecord::parse(line)?).map(Arc::new));
        let entries = RwLock::new(Arc::new(entries.collect::<Result<_, _>>()?));
        let append = move |older: u64, added: &[Arc<RecordEntry>]| {
            let mut rows = (older + 1..).zip(added);
            disk.write(|table| {
                rows.try_for_each(|(revision, entry)| {
                    table.put(RECORDS, &revision.to_be_bytes(), entry.line().as_bytes())
                })
            })
        };
        Ok(OpenRecordStore { append: Mutex::new(Box::new(append)), entries })
    }

    #[cfg(not(madsim))]
    fn in_folder(folder: &Path) -> Result<OpenRecordStore, Error> {
        OpenRecordStore::new(disk::RedbStore::open(disk::DataFolder::open(folder)?)?)
    }

    #[cfg(madsim)]
    fn in_folder(folder: &Path) -> Result<OpenRecordStore, Error> {
        Err(StoreError::Failed(format!("the simulated world has no folder {}", folder.display())).into())
    }

    fn entries(&self) -> Entries {
        self.entries.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Calls `choose` with all stored records, and appends the records that it returns. No other writer runs meanwhile.
    fn extend(
        &self,
        choose: impl FnOnce(&[Arc<RecordEntry>]) -> Result<Vec<Arc<RecordEntry>>, Error>,
    ) -> Result<RevisionChange, Error> {
        let append = self.append.lock().unwrap_or_else(PoisonError::into_inner);
        let (older, added) = {
            let entries = self.entries();
            (entries.len() as u64, choose(&entries)?)
        };
        let revision = older + added.len() as u64;
        if !added.is_empty() {
            append(older, &added)?;
            Arc::make_mut(&mut self.entries.write().unwrap_or_else(PoisonError::into_inner)).extend(added);
        }
        Ok(RevisionChange { before: older, after: revision })
    }
}

/// Whether `entry` is stored already. `stored` is the stored record with the same id, if there is one. Fails if that
/// record has other content, which means that two ids collide.
fn is_stored(entry: &RecordEntry, stored: Option<&Arc<RecordEntry>>) -> Result<bool, Error> {
    match stored {
        Some(other) if other.body != entry.body => {
            Err(Error::Refused(format!("another record has the id {}: write yours again", other.id)))
        }
        stored => Ok(stored.is_some()),
    }
}

fn summary_of<'a>(lines: impl Iterator<Item = &'a str>) -> StoreSummary {
    let mut records = 0;
    let mut digest = Digest::of(&[]);
    for line in lines {
        records += 1;
        digest = Digest::of_parts(&[&digest.0, line.as_bytes()]);
    }
    StoreSummary { records, digest: digest.to_string() }
}

fn header_of(summary: &StoreSummary) -> String {
    format!("{BACKUP_HEADER} {} {}", summary.records, summary.digest)
}

impl RecordStore {
    /// The records on a disk that stays open.
    ///
    /// # Errors
    /// If the disk cannot be read, or a record is malformed.
    pub fn over(disk: impl DiskStore) -> Result<RecordStore, Error> {
        Ok(RecordStore { backing: Backing::Open(OpenRecordStore::new(disk)?), quota_bytes: u64::MAX })
    }

    /// The records in a folder that several short-lived processes share. Each call waits for a lock, and then opens the
    /// folder. Only a write creates the folder.
    pub fn in_folder(folder: &Path) -> RecordStore {
        RecordStore { backing: Backing::Folder(folder.to_owned()), quota_bytes: u64::MAX }
    }

    /// Limits the bytes of each subject's records. Stored records stay, and [`RecordStore::restore`] ignores the limit.
    #[must_use]
    pub fn with_quota(self, quota_bytes: u64) -> RecordStore {
        RecordStore { quota_bytes, ..self }
    }

    fn with<R>(&self, work: impl FnOnce(&OpenRecordStore) -> Result<R, Error>) -> Result<R, Error> {
        match &self.backing {
            Backing::Open(open) => work(open),
            Backing::Folder(folder) => {
                let _lock = lock(folder, "TURN")?;
                let open = OpenRecordStore::in_folder(folder)?;
                work(&open)
            }
        }
    }

    pub(crate) fn entries(&self) -> Result<Entries, Error> {
        match &self.backing {
            Backing::Folder(folder) if !folder.exists() => Ok(Entries::default()),
            _ => self.with(|open| Ok(open.entries())),
        }
    }

    /// Stores a record that the caller has verified, and returns the store's revision. `check` gets all stored records,
    /// and can refuse the new one. If the record is stored already, nothing is checked and nothing changes.
    pub(crate) fn insert(
        &self,
        entry: &Arc<RecordEntry>,
        check: impl FnOnce(&[Arc<RecordEntry>]) -> Result<(), Error>,
    ) -> Result<u64, Error> {
        let choose = |entries: &[Arc<RecordEntry>]| -> Result<Vec<Arc<RecordEntry>>, Error> {
            if is_stored(entry, entries.iter().find(|it| it.id == entry.id))? {
                return Ok(Vec::new());
            }
            check(entries)?;
            quota::check(entry, entries, self.quota_bytes)?;
            Ok(vec![entry.clone()])
        };
        Ok(self.with(|open| open.extend(choose))?.after)
    }

    /// Stores a record durably, and returns the revision. It checks the signature, but not what the author may write.
    ///
    /// # Errors
    /// If the record is not valid or over the quota, or the disk fails.
    pub fn add(&self, signed: &AuthoredRecord) -> Result<u64, Error> {
        self.insert(&Arc::new(RecordEntry::open(signed.to_string().as_bytes())?), |_| Ok(()))
    }

    /// The number of records.
    pub fn revision(&self) -> Result<u64, Error> {
        Ok(self.entries()?.len() as u64)
    }

    /// The number of records and their digest.
    pub fn summary(&self) -> Result<StoreSummary, Error> {
        let lines: Vec<String> = self.entries()?.iter().map(|it| it.line()).collect();
        Ok(summary_of(lines.iter().map(String::as_str)))
    }

    /// All records as text: a header, then one line for each.
    ///
    /// # Errors
    /// If the folder cannot be read, or a stored signature is not valid.
    pub fn backup(&self) -> Result<Vec<u8>, Error> {
        let entries = self.entries()?;
        let lines: Vec<String> =
            entries.iter().map(|entry| entry.verify().map(|()| entry.line())).collect::<Result<_, _>>()?;
        let header = header_of(&summary_of(lines.iter().map(String::as_str)));
        Ok([header].into_iter().chain(lines).map(|it| it + "\n").collect::<String>().into_bytes())
    }

    /// Adds those records of a backup that this store lacks, and returns their number. On an error, no record is added.
    ///
    /// # Errors
    /// [`Error::Damaged`] if a signature is not valid or a record is missing. Another error if the disk fails.
    pub fn restore(&self, backup: &[u8]) -> Result<u64, Error> {
        let text = str::from_utf8(without_byte_order_mark(backup)).ok().filter(|it| it.starts_with(BACKUP_HEADER));
        let mut lines =
            text.ok_or_else(|| Error::Damaged("this is no backup of a brain, or it is not UTF-8".to_owned()))?.lines();
        let header = lines.next().unwrap_or_default();
        let mut restored = Vec::new();
        for (number, line) in (2..).zip(lines.clone()) {
            let entry = RecordEntry::open(line.as_bytes());
            restored.push(Arc::new(
                entry.map_err(|error| Error::Damaged(format!("line {number} of the backup: {error}")))?,
            ));
        }
        if header != header_of(&summary_of(lines)) {
            return Err(Error::Damaged(
                "the backup does not match its first line: records are missing or added".to_owned(),
            ));
        }
        let choose = |entries: &[Arc<RecordEntry>]| {
            let mut known: BTreeMap<&str, &Arc<RecordEntry>> =
                entries.iter().map(|entry| (entry.id.as_str(), entry)).collect();
            let mut missing = Vec::new();
            for entry in &restored {
                if !is_stored(entry, known.insert(&entry.id, entry))? {
                    missing.push(entry.clone());
                }
            }
            Ok(missing)
        };
        self.with(|open| open.extend(choose)).map(|RevisionChange { before, after }| after - before)
    }
}

#[cfg(test)]
mod tests;
