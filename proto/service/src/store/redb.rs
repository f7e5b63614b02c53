//! The store on a disk: one redb file, with one fsync per commit.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use redb::{
    Database, DatabaseError, Durability, ReadTransaction, ReadableDatabase, ReadableTable, StorageError,
    TableDefinition, TableError, WriteTransaction,
};
use redlatch_base::file;
use redlatch_base::key_value::{Pair, Reader, Store, StoreError, Table, Writer};

use super::DataFolder;
use super::reserved::ReservedFile;

const FILE: &str = "state.redb";
const CACHE_BYTES: usize = 16 << 20;

/// A store in a data folder.
#[derive(Clone)]
pub struct RedbStore(Arc<OpenDatabase>);

struct OpenDatabase {
    database: Database,
    /// Set by the first failure of the storage, and never cleared.
    failed: AtomicBool,
    _folder: Option<DataFolder>,
}

fn storage_error(error: impl Into<redb::Error>) -> StoreError {
    StoreError::Failed(error.into().to_string())
}

/// Opens a database, and verifies the checksums of all its pages. Redb trusts a file that was closed cleanly, and may
/// panic on a damaged page.
fn open_verified(path: &Path, open: impl FnOnce() -> Result<Database, DatabaseError>) -> Result<Database, StoreError> {
    let opened = catch_unwind(AssertUnwindSafe(|| {
        let mut database = open()?;
        database.check_integrity()?;
        Ok(database)
    }));
    match opened {
        Ok(Ok(database)) => Ok(database),
        Ok(Err(DatabaseError::Storage(StorageError::Corrupted(_)))) | Err(_) => Err(StoreError::Failed(format!(
            "{} is damaged: treat this disk as lost, see docs/runbook/README.md",
            path.display()
        ))),
        Ok(Err(error)) => Err(storage_error(error)),
    }
}

impl RedbStore {
    /// Opens the folder's store, or creates an empty one.
    ///
    /// # Errors
    /// [`StoreError::Failed`] if the file is damaged or the disk fails.
    pub fn open(folder: DataFolder) -> Result<RedbStore, StoreError> {
        let path = folder.path().join(FILE);
        let database = Database::builder().set_cache_size(CACHE_BYTES).create(&path).map_err(storage_error)?;
        // Sync the folder too. Otherwise power loss could remove the new file, and its first commit with it.
        file::sync_folder(&path)?;
        Ok(RedbStore::from_database(database, Some(folder)))
    }

    /// Like [`RedbStore::open`], but the store reserves disk space, and keeps working when the disk is full.
    /// Such a store is small, so all of it is verified.
    ///
    /// # Errors
    /// [`StoreError`] if the file is damaged or the disk fails. A reserve that does not fit is only logged.
    pub fn open_reserved(folder: DataFolder) -> Result<RedbStore, StoreError> {
        let path = folder.path().join(FILE);
        let storage = ReservedFile::open(&path).map_err(storage_error)?;
        let database =
            open_verified(&path, || Database::builder().set_cache_size(CACHE_BYTES).create_with_backend(storage))?;
        file::sync_folder(&path)?;
        Ok(RedbStore::from_database(database, Some(folder)))
    }

    /// Wraps an open database. Holds `folder` only to keep it locked.
    pub(super) fn from_database(database: Database, folder: Option<DataFolder>) -> RedbStore {
        RedbStore(Arc::new(OpenDatabase { database, failed: AtomicBool::new(false), _folder: folder }))
    }

    fn check(&self) -> Result<(), StoreError> {
        if self.0.failed.load(Ordering::Acquire) {
            return Err(StoreError::Failed("it has failed before; restart the process".into()));
        }
        Ok(())
    }

    /// Marks the store as failed, so that it refuses all further calls. After a failure, the content of the disk is
    /// unknown until a restarted process reads it again.
    fn fail(&self, error: impl Into<redb::Error>) -> StoreError {
        self.0.failed.store(true, Ordering::Release);
        storage_error(error)
    }
}

impl Store for RedbStore {
    fn read<R, E: From<StoreError>>(&self, work: impl FnOnce(&dyn Reader) -> Result<R, E>) -> Result<R, E> {
        self.check()?;
        let view = RedbReader(self.0.database.begin_read().map_err(|error| self.fail(error))?);
        work(&view)
    }

    fn write<R, E: From<StoreError>>(&self, work: impl FnOnce(&mut dyn Writer) -> Result<R, E>) -> Result<R, E> {
        self.check()?;
        let mut transaction = self.0.database.begin_write().map_err(|error| self.fail(error))?;
        // Another writer may have failed while this one was waiting.
        self.check()?;
        transaction.set_durability(Durability::Immediate).map_err(|error| StoreError::Failed(error.to_string()))?;
        let mut writer = RedbWriter(transaction);
        match work(&mut writer) {
            Ok(value) => {
                writer.0.commit().map_err(|error| self.fail(error))?;
                Ok(value)
            }
            Err(error) => {
                writer.0.abort().map_err(|error| self.fail(error))?;
                Err(error)
            }
        }
    }
}

type Bytes = &'static [u8];

fn definition(table: Table) -> TableDefinition<'static, Bytes, Bytes> {
    TableDefinition::new(table.0)
}

fn get_in(table: &impl ReadableTable<Bytes, Bytes>, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
    Ok(table.get(key).map_err(storage_error)?.map(|value| value.value().to_vec()))
}

fn range_in(
    table: &impl ReadableTable<Bytes, Bytes>,
    from: &[u8],
    to: Option<&[u8]>,
    limit: usize,
) -> Result<Vec<Pair>, StoreError> {
    if to.is_some_and(|to| to <= from) {
        return Ok(Vec::new());
    }
    let found = match to {
        Some(to) => table.range(from..to),
        None => table.range(from..),
    };
    found
        .map_err(storage_error)?
        .take(limit)
        .map(|pair| pair.map(|(key, value)| (key.value().to_vec(), value.value().to_vec())).map_err(storage_error))
        .collect()
}

struct RedbReader(ReadTransaction);

impl Reader for RedbReader {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        match self.0.open_table(definition(table)) {
            Ok(open) => get_in(&open, key),
            Err(TableError::TableDoesNotExist(_)) => Ok(None),
            Err(error) => Err(storage_error(error)),
        }
    }

    fn range(&self, table: Table, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<Pair>, StoreError> {
        match self.0.open_table(definition(table)) {
            Ok(open) => range_in(&open, from, to, limit),
            Err(TableError::TableDoesNotExist(_)) => Ok(Vec::new()),
            Err(error) => Err(storage_error(error)),
        }
    }
}

struct RedbWriter(WriteTransaction);

impl Reader for RedbWriter {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        get_in(&self.0.open_table(definition(table)).map_err(storage_error)?, key)
    }

    fn range(&self, table: Table, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<Pair>, StoreError> {
        range_in(&self.0.open_table(definition(table)).map_err(storage_error)?, from, to, limit)
    }
}

impl Writer for RedbWriter {
    fn put(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        let mut open = self.0.open_table(definition(table)).map_err(storage_error)?;
        open.insert(key, value).map_err(storage_error).map(drop)
    }

    fn delete(&mut self, table: Table, key: &[u8]) -> Result<(), StoreError> {
        let mut open = self.0.open_table(definition(table)).map_err(storage_error)?;
        open.remove(key).map_err(storage_error).map(drop)
    }
}
