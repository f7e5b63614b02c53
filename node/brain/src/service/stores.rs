//! Opens the service's stores of authored records (notes, locks and so on), backs them up, and imports backups. There
//! is one store for each repository, and one for the notes that all repositories share.
//!
//! ```text
//!   DATA/records/NAME/ ─ copy ─▶ BACKUP/NAME/DIGEST          DATA/import/NAME/FILE ─ migration ─▶ DATA/records/NAME/
//! ```

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use redlatch_base::Ignore;
use redlatch_base::exit::Failure;
use redlatch_base::file::{self, Access, FileError};
use redlatch_brain_memory::migration::StoreFolder;
use redlatch_brain_memory::{BACKUP_BYTES_MAX, RecordStore};
use redlatch_types::Digest;

/// The name of the store that all repositories share. No repository has such a name.
pub(super) const SHARED: &str = "_shared";

/// The folder name of a repository. These cannot collide, because a repository's name has no `+`, and begins with a
/// letter or digit.
pub(super) fn folder_name(repository: &str) -> String {
    repository.replace('/', "+")
}

struct LockedStore {
    store: Arc<RecordStore>,
    _folder: StoreFolder,
}

/// `None` until the store is first used.
type StoreSlot = Mutex<Option<LockedStore>>;

struct BackupCopy {
    revision: u64,
    path: PathBuf,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn entries(folder: &Path) -> Result<Vec<PathBuf>, FileError> {
    let listed = fs::read_dir(folder).and_then(|listing| listing.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = listed.map_err(FileError::io("list", folder))?;
    paths.sort();
    Ok(paths)
}

pub(super) struct Stores {
    folder: PathBuf,
    /// The quota of each subject. A change applies only to stores that are opened afterwards.
    pub(super) quota_bytes: u64,
    open: Mutex<BTreeMap<String, Arc<StoreSlot>>>,
    /// Each store's latest copy in the backup.
    copies: Mutex<BTreeMap<String, BackupCopy>>,
}

impl Stores {
    /// Creates the folders. Imports each backup file below `DATA/import` into its store, and then removes that file.
    pub(super) fn open(data: &Path) -> Result<Stores, Failure> {
        let folder = data.join("records");
        let import = data.join("import");
        for path in [&folder, &import] {
            file::create_private_folder(path).and_then(|()| file::sync_folder(path))?;
        }
        for source in entries(&import)? {
            for path in entries(&source)? {
                let imported = import_file(&path, &folder.join(source.file_name().unwrap_or_default()));
                let added = imported.map_err(|failure| Failure {
                    text: format!("cannot import {}: {}", path.display(), failure.text),
                    ..failure
                })?;
                tracing::info!(file = %path.display(), added, "imported records");
            }
        }
        Ok(Stores { folder, quota_bytes: u64::MAX, open: Mutex::default(), copies: Mutex::default() })
    }

    /// Opens a store, or creates it. A slow start of one store does not delay the others.
    pub(super) fn get(&self, name: &str) -> Result<Arc<RecordStore>, Failure> {
        let slot = Arc::clone(locked(&self.open).entry(name.to_owned()).or_default());
        let mut slot = locked(&slot);
        if let Some(LockedStore { store, .. }) = &*slot {
            return Ok(Arc::clone(store));
        }
        let folder = StoreFolder::lock(&self.folder.join(name))?;
        let store = Arc::new(folder.open()?.with_quota(self.quota_bytes));
        *slot = Some(LockedStore { store: Arc::clone(&store), _folder: folder });
        Ok(store)
    }

    /// Copies each store that has changed. Returns the first failure, after it has tried all stores.
    pub(super) fn back_up(&self, backup: &Path) -> Result<(), Failure> {
        let folders = entries(&self.folder)?;
        let names = folders.iter().filter(|it| it.is_dir()).filter_map(|it| it.file_name()?.to_str());
        let outcomes = Vec::from_iter(names.map(|name| self.copy(name, &backup.join(name))));
        outcomes.into_iter().collect()
    }

    /// Writes a backup of one store into `folder`, unless the store is empty or its latest copy is current. Then
    /// removes the previous copy, but only if this process wrote it. So a service that has lost its data destroys no
    /// backup.
    fn copy(&self, name: &str, folder: &Path) -> Result<(), Failure> {
        let store = self.get(name)?;
        let mut copies = locked(&self.copies);
        let revision = store.revision()?;
        if revision == 0 || copies.get(name).is_some_and(|copy| copy.revision == revision && copy.path.exists()) {
            return Ok(());
        }
        let bytes = store.backup()?;
        let path = folder.join(Digest::of(&bytes).to_string());
        file::create_private_folder(folder).and_then(|()| file::sync_folder(folder))?;
        file::replace_file(&path, &bytes, Access::Private)?;
        if let Some(BackupCopy { path: earlier, .. }) =
            copies.insert(name.to_owned(), BackupCopy { revision, path: path.clone() })
            && earlier != path
        {
            fs::remove_file(earlier).ignore("what is left does no harm");
        }
        Ok(())
    }
}

/// Merges a backup file into the store in `folder`, and removes the file. Returns the number of added records.
fn import_file(path: &Path, folder: &Path) -> Result<u64, Failure> {
    let backup = file::read_at_most(path, BACKUP_BYTES_MAX)?;
    let folder = StoreFolder::lock(folder)?;
    let added = folder.migrate(&folder.plan(&backup)?, &backup)?;
    fs::remove_file(path).map_err(FileError::io("remove", path))?;
    Ok(added)
}

#[cfg(test)]
mod tests {
    use redlatch_brain_memory::plain_note;
    use redlatch_types::sign::SigningKey;

    use super::*;

    #[test]
    fn a_service_that_has_lost_its_data_keeps_the_backup_and_imports_it() {
        let [lost, data, backup] = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let name = folder_name("team/app");
        for (data, texts) in [(&lost, &["a", "b"][..]), (&data, &["c"][..])] {
            let stores = Stores::open(data.path()).unwrap();
            for text in texts {
                let note = plain_note("team/app", "agent", text, 1_000, &SigningKey::from_seed([7; 32]));
                stores.get(&name).unwrap().add(&note).unwrap();
                stores.back_up(backup.path()).unwrap();
            }
        }
        let (copies, import) = (backup.path().join(&name), data.path().join("import").join(&name));
        assert_eq!(entries(&copies).unwrap().len(), 2);
        fs::rename(copies, &import).unwrap();
        let full = Stores { quota_bytes: 1, ..Stores::open(data.path()).unwrap() };
        let note = plain_note("team/app", "agent", "d", 1_000, &SigningKey::from_seed([7; 32]));
        assert!(full.get(&name).unwrap().add(&note).is_err());
        assert_eq!(full.get(&name).unwrap().revision().unwrap(), 3);
        drop(full);
        assert_eq!(entries(&import).unwrap().len(), 0);

        fs::write(import.join("damaged"), "no backup").unwrap();
        let refused = Stores::open(data.path()).err().unwrap();
        assert!(refused.text.contains("damaged"), "{refused}");
    }
}
