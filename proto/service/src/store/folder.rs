//! Locks a process's data folder, so that only one process uses it at a time.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{Read, Seek, Write};
use std::path::{Path, PathBuf};

use redlatch_base::Ignore;
use redlatch_base::file::{self, FileError};
use redlatch_base::key_value::StoreError;

const LOCK: &str = "LOCK";

/// A locked folder. The lock ends when this is dropped, or when the process dies for any reason.
#[derive(Debug)]
pub struct DataFolder {
    path: PathBuf,
    _lock: File,
}

impl DataFolder {
    /// Creates the folder if it is missing, for its owner only, and locks it.
    ///
    /// # Errors
    /// [`StoreError::Locked`] with the other process's id, or [`StoreError::Folder`].
    pub fn open(path: &Path) -> Result<DataFolder, StoreError> {
        file::create_private_folder(path)?;
        let lock = path.join(LOCK);
        let mut file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&lock)
            .map_err(FileError::io("lock", &lock))?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                let mut text = String::new();
                file.read_to_string(&mut text).ignore("the text only names the holder in a message");
                return Err(StoreError::Locked { path: path.to_owned(), pid: text.trim().parse().ok() });
            }
            Err(TryLockError::Error(error)) => {
                return Err(FileError::io("lock", &lock)(error).into());
            }
        }
        // The process id is only for error messages. It is not part of the lock.
        file.set_len(0)
            .and_then(|()| file.rewind())
            .and_then(|()| writeln!(file, "{}", std::process::id()))
            .ignore("the lock is held anyway");
        Ok(DataFolder { path: path.to_owned(), _lock: file })
    }

    /// The path of the folder.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

/// Whether nothing was ever stored in a folder: it is missing or empty.
pub fn is_new(path: &Path) -> bool {
    std::fs::read_dir(path).map_or(true, |mut entries| entries.next().is_none())
}

#[cfg(test)]
mod tests {
    use redlatch_base::exit::{ExitCode, ProcessError};

    use super::*;

    #[test]
    fn locks_the_folder_and_names_the_process_that_holds_it() {
        let parent = tempfile::tempdir().expect("a temporary folder");
        let path = parent.path().join("a/b");
        let first = DataFolder::open(&path).expect("held");
        let refused = DataFolder::open(&path).expect_err("held by the first");
        assert_eq!(refused.code(), ExitCode::Unavailable);
        let expected = format!("{} is in use by another process (process {})", path.display(), std::process::id());
        assert_eq!(refused.to_string(), expected);
        drop(first);
        assert_eq!(DataFolder::open(&path).expect("free again").path(), path);
    }
}
