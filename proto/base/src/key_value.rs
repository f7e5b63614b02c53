//! The interface of a small transactional key-value store. `redlatch-service` implements it.

use std::path::PathBuf;

use crate::exit::{ExitCode, ProcessError};
use crate::file::FileError;

/// A named table of byte keys to byte values, ordered by key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Table(pub &'static str);

/// A key and its value.
pub type Pair = (Vec<u8>, Vec<u8>);

/// Why the store cannot answer.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// Another process uses the data folder.
    #[error("{} is in use by another process{}", path.display(), process_id_suffix(*pid))]
    Locked {
        /// The folder.
        path: PathBuf,
        /// The id of the other process, if it is known.
        pid: Option<u32>,
    },
    /// The folder or its lock cannot be used.
    #[error("data folder: {0}")]
    Folder(#[from] FileError),
    /// The disk, or the file on it, failed. The process must exit.
    #[error("storage failed: {0}")]
    Failed(String),
}

fn process_id_suffix(pid: Option<u32>) -> String {
    pid.map(|pid| format!(" (process {pid})")).unwrap_or_default()
}

impl ProcessError for StoreError {
    fn code(&self) -> ExitCode {
        match self {
            StoreError::Locked { .. } => ExitCode::Unavailable,
            StoreError::Folder(error) => error.code(),
            StoreError::Failed(_) => ExitCode::Error,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            StoreError::Locked { .. } => Some("stop the other process, or give this process its own folder".into()),
            StoreError::Folder(error) => error.hint(),
            StoreError::Failed(_) => Some("check the disk, then restart: durable data is kept".into()),
        }
    }
}

/// Read access within a transaction.
pub trait Reader {
    /// The value of a key.
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError>;

    /// Returns at most `limit` pairs, in ascending order of keys: from `from` up to, but not including, `to`.
    fn range(&self, table: Table, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<Pair>, StoreError>;
}

/// Write access within a transaction. Reads include its own writes.
pub trait Writer: Reader {
    /// Sets a key.
    fn put(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), StoreError>;

    /// Removes a key, if it exists.
    fn delete(&mut self, table: Table, key: &[u8]) -> Result<(), StoreError>;
}

/// Removes all rows of a table.
pub fn clear(view: &mut dyn Writer, table: Table) -> Result<(), StoreError> {
    /// Rows that one step removes.
    const PAGE: usize = 1_024;
    loop {
        let page = view.range(table, &[], None, PAGE)?;
        if page.is_empty() {
            return Ok(());
        }
        for (key, _) in page {
            view.delete(table, &key)?;
        }
    }
}

/// The store. Clones share one store. Calls block until the disk has answered: see [`crate::world::blocking`].
pub trait Store: Clone + Send + Sync + 'static {
    /// Runs `work` on one consistent view.
    ///
    /// # Errors
    /// What `work` returns, or [`StoreError::Failed`].
    fn read<R, E: From<StoreError>>(&self, work: impl FnOnce(&dyn Reader) -> Result<R, E>) -> Result<R, E>;

    /// Runs `work` as the only writer. Makes all its changes durable, or none of them if `work` fails.
    ///
    /// # Errors
    /// What `work` returns; [`StoreError::Failed`] if the result is not known to be durable.
    fn write<R, E: From<StoreError>>(&self, work: impl FnOnce(&mut dyn Writer) -> Result<R, E>) -> Result<R, E>;

    /// The value of a key.
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.read(|view| view.get(table, key))
    }

    /// Returns at most `limit` pairs: from `from` up to, but not including, `to`.
    fn range(&self, table: Table, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<Pair>, StoreError> {
        self.read(|view| view.range(table, from, to, limit))
    }

    /// Sets one key, durably.
    fn put(&self, table: Table, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        self.write(|view| view.put(table, key, value))
    }
}
