//! The account's folder for checkouts, the results of setups, and the tests of passed runs.
//!
//! A sandbox needs its folder alone. So each running command locks a numbered folder, the lowest one that is free.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::file::{self, FileError};
use redlatch_client::{Failure, environment};
use redlatch_types::Digest;

/// How long the tests of a run are kept, like the result of a setup.
const AGE_MAX: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// A locked folder.
pub(crate) struct CacheFolder {
    pub(crate) folder: PathBuf,
    _lock: File,
}

impl CacheFolder {
    pub(crate) fn of_account() -> Result<CacheFolder, Failure> {
        let folder_in = |name| environment::variable(name).map(PathBuf::from).filter(|it| it.is_absolute());
        let caches = folder_in("XDG_CACHE_HOME").or_else(|| Some(folder_in("HOME")?.join(".cache")));
        let caches = caches.ok_or_else(|| Failure::usage("there is no folder for the checkout").hint("set HOME"))?;
        Ok(CacheFolder::below(&caches.join("redlatch/compare"))?)
    }

    fn below(parent: &Path) -> Result<CacheFolder, FileError> {
        let mut number = 0;
        loop {
            let folder = parent.join(number.to_string());
            file::create_private_folder(&folder.join("reports"))?;
            let lock = File::open(&folder).map_err(FileError::io("open", &folder))?;
            match lock.try_lock() {
                Ok(()) => {
                    remove_expired(&folder.join("reports")).map_err(FileError::io("clean", &folder))?;
                    return Ok(CacheFolder { folder, _lock: lock });
                }
                Err(TryLockError::WouldBlock) => number += 1,
                Err(TryLockError::Error(error)) => return Err(FileError::io("lock", &folder)(error)),
            }
        }
    }

    /// The folder for the tests of runs in a sandbox with these settings.
    pub(crate) fn reports(&self, sandbox: &toml::Table) -> Result<PathBuf, FileError> {
        let folder = self.folder.join("reports").join(Digest::of(sandbox.to_string().as_bytes()).to_string());
        file::create_private_folder(&folder)?;
        Ok(folder)
    }
}

/// Removes the old files below a folder, and the old folders.
fn remove_expired(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let metadata = entry.metadata()?;
        let is_expired = metadata.modified()?.elapsed().is_ok_and(|it| it > AGE_MAX);
        match (metadata.is_dir(), is_expired) {
            (true, true) => fs::remove_dir_all(entry.path())?,
            (true, false) => remove_expired(&entry.path())?,
            (false, true) => fs::remove_file(entry.path())?,
            (false, false) => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn two_commands_get_two_folders() {
        let parent = tempfile::tempdir().expect("a folder");
        let [first, second] = [(); 2].map(|()| CacheFolder::below(parent.path()).expect("a cache"));
        assert_eq!([&first.folder, &second.folder], [&parent.path().join("0"), &parent.path().join("1")]);
    }

    #[test]
    fn only_old_reports_are_removed() {
        let parent = tempfile::tempdir().expect("a folder");
        let reports = parent.path().join("settings");
        fs::create_dir(&reports).expect("made");
        let [old, _] = ["old", "new"].map(|it| File::create(reports.join(it)).expect("made"));
        old.set_modified(SystemTime::UNIX_EPOCH).expect("set");
        remove_expired(parent.path()).expect("cleaned");
        assert_eq!(["old", "new"].map(|it| reports.join(it).exists()), [false, true]);
    }
}
