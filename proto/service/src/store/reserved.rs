//! A file for redb that owns its disk space in advance, so that writes succeed on a full disk. Sentinel and actuator
//! use it, because they must be able to store a stop.
//!
//! ```text
//!   0 ──── the database ──── length ── released by redb ── end of the file ── only allocated ── reserved
//! ```
//!
//! The space belongs to the database's own file, and the file never shrinks. A separate ballast file, deleted when
//! the disk is full, would not do: another program could take the freed space before the write.
//!
//! The reserve lies beyond the end of the file, and the file's size is always a length that redb has once set. So every
//! release of redlatch can open the file: to redb, a file that is too long looks like a crash during a resize.
//! The lock of the data folder replaces redb's file locks.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use redb::{BackendError, StorageBackend};
use redlatch_base::platform;

/// redb grows a database by doubling it. So the file reserves twice the database's length, and this much more.
const EXTRA_BYTES: u64 = 16 << 20;
/// The size of one allocation. The reserve grows in small steps, and not in one call over the whole file: if an
/// allocation fails, tmpfs also frees the space that was reserved earlier in the same range.
const STEP_BYTES: u64 = 1 << 20;

/// The storage of one database.
#[derive(Debug)]
pub(super) struct ReservedFile {
    file: File,
    sizes: Mutex<FileSizes>,
}

#[derive(Debug)]
struct FileSizes {
    /// The length that redb sees.
    length: u64,
    /// This process has allocated all bytes of the file below this offset.
    reserved: u64,
    has_warned: bool,
}

impl ReservedFile {
    /// Opens or creates the file. The reserve of an earlier process stays.
    pub(super) fn open(path: &Path) -> io::Result<ReservedFile> {
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        let sizes = FileSizes { length: file.metadata()?.len(), reserved: 0, has_warned: false };
        Ok(ReservedFile { file, sizes: Mutex::new(sizes) })
    }

    fn sizes(&self) -> MutexGuard<'_, FileSizes> {
        self.sizes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Allocates what the reserve lacks. A failure does not fail the commit, and the next commit tries again.
    fn reserve(&self) {
        let mut sizes = self.sizes();
        while sizes.reserved < 2 * sizes.length + EXTRA_BYTES {
            if let Err(error) = platform::allocate(&self.file, sizes.reserved, STEP_BYTES) {
                if !std::mem::replace(&mut sizes.has_warned, true) {
                    tracing::warn!(%error, "cannot reserve more disk space for stops: see docs/runbook/full-disk.md");
                }
                return;
            }
            sizes.reserved += STEP_BYTES;
        }
        sizes.has_warned = false;
    }
}

impl StorageBackend for ReservedFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.sizes().length)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        if offset.saturating_add(out.len() as u64) > self.sizes().length {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        Ok(self.file.read_exact_at(out, offset)?)
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        let mut sizes = self.sizes();
        let end = self.file.metadata()?.len();
        // redb expects zeros in the part that it has released and now takes back.
        let reused = usize::try_from(length.min(end).saturating_sub(sizes.length)).map_err(io::Error::other)?;
        self.file.write_all_at(&vec![0; reused], sizes.length)?;
        // Only ever grow the file. Even a truncation to its present size would free the reserve.
        if length > end {
            self.file.set_len(length)?;
        }
        sizes.length = length;
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.reserve();
        Ok(self.file.sync_data()?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.file.write_all_at(data, offset)?)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use redlatch_base::key_value::{Store, Table, clear};

    use super::super::{DataFolder, RedbStore};
    use super::*;

    #[test]
    fn a_released_part_is_unreadable_and_returns_as_zeros() {
        let folder = tempfile::tempdir().unwrap();
        let file = ReservedFile::open(&folder.path().join("file")).unwrap();
        file.set_len(4).unwrap();
        file.write(0, b"abcd").unwrap();
        file.set_len(2).unwrap();
        assert_eq!(file.len().unwrap(), 2);
        assert!(file.read(2, &mut [0]).is_err());
        file.set_len(6).unwrap();
        let mut content = [1; 6];
        file.read(0, &mut content).unwrap();
        assert_eq!(&content, b"ab\0\0\0\0");
    }

    #[test]
    fn a_flipped_bit_is_an_error_with_advice() {
        const KEPT: Table = Table("kept");
        let folder = tempfile::tempdir().unwrap();
        let open = || RedbStore::open_reserved(DataFolder::open(folder.path()).unwrap());
        open().unwrap().put(KEPT, b"key", b"a signed RED").unwrap();
        let path = folder.path().join("state.redb");
        let mut bytes = std::fs::read(&path).unwrap();
        let value = bytes.windows(12).position(|it| it == b"a signed RED").unwrap();
        bytes[value] ^= 1;
        std::fs::write(&path, bytes).unwrap();
        let error = open().err().expect("the damage must be noticed").to_string();
        assert!(error.contains("is damaged") && error.contains("runbook"), "{error}");
    }

    /// Earlier releases open the store without a reserve.
    #[test]
    fn keeps_the_reserve_while_the_store_grows_and_shrinks_and_opens_without_it() {
        const KEPT: Table = Table("kept");
        const BULK: Table = Table("bulk");
        let folder = tempfile::tempdir().unwrap();
        let lock = || DataFolder::open(folder.path()).unwrap();
        RedbStore::open(lock()).unwrap().put(KEPT, &[0], b"RED").unwrap();
        for round in 1..4 {
            let store = RedbStore::open_reserved(lock()).unwrap();
            store.put(BULK, b"bulk", &vec![round; 1 << 20]).unwrap();
            store.write(|view| clear(view, BULK)).unwrap();
            store.put(KEPT, &[round], b"RED").unwrap();
            drop(store);
            let file = folder.path().join("state.redb").metadata().unwrap();
            assert!(file.blocks() * 512 >= 2 * file.len() + EXTRA_BYTES, "{file:?}");
        }
        assert_eq!(RedbStore::open(lock()).unwrap().range(KEPT, &[], None, 9).unwrap().len(), 4);
    }
}
