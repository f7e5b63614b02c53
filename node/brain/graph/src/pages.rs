//! The file format of a snapshot. Its pages have any length, and each has its own digest.
//! A query reads and verifies only the pages that it needs. The module `snapshot` defines what each page holds.
//!
//! ```text
//!   magic │ count │ digest of the directory │ directory: length and digest of each page │ pages
//! ```
//!
//! The digest of the directory is the digest of the snapshot. An ingest copies unchanged pages without hashing them.

use std::borrow::Cow;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use sha2::{Digest as _, Sha256};

use crate::error::Error;

/// The first bytes of the file, with the version of the format. Raise the version whenever a change to the code changes
/// the content of snapshots. Older snapshots are then rejected and built again.
const MAGIC: &[u8; 16] = b"redlatch-brain-3";
const HEADER_BYTES: usize = MAGIC.len() + 8 + 32;
const ENTRY_BYTES: usize = 8 + 32;

type Digest = [u8; 32];

/// A page for a new snapshot.
pub(crate) struct SnapshotPage<'a> {
    pub(crate) bytes: Cow<'a, [u8]>,
    digest: Digest,
}

impl SnapshotPage<'_> {
    pub(crate) fn new(bytes: Vec<u8>) -> SnapshotPage<'static> {
        SnapshotPage { digest: Sha256::digest(&bytes).into(), bytes: bytes.into() }
    }

    pub(crate) fn of(value: &impl minicbor::Encode<()>) -> SnapshotPage<'static> {
        // Encoding into a vector cannot fail.
        SnapshotPage::new(minicbor::to_vec(value).unwrap_or_default())
    }

    pub(crate) fn verify(&self) -> Result<(), Error> {
        if Sha256::digest(&self.bytes)[..] != self.digest {
            return Err(Error::Corrupt);
        }
        Ok(())
    }
}

enum PageStorage {
    Memory(Vec<u8>),
    File(File),
}

impl PageStorage {
    fn read(&self, range: Range<usize>) -> Result<Cow<'_, [u8]>, Error> {
        match self {
            PageStorage::Memory(bytes) => bytes.get(range).map(Cow::Borrowed).ok_or(Error::Corrupt),
            PageStorage::File(file) => {
                let mut bytes = vec![0; range.len()];
                file.read_exact_at(&mut bytes, range.start as u64).map_err(Error::io("read the snapshot"))?;
                Ok(bytes.into())
            }
        }
    }
}

struct PageExtent {
    range: Range<usize>,
    digest: Digest,
}

/// The pages of a snapshot, in memory or in a file.
pub(crate) struct SnapshotPages {
    storage: PageStorage,
    digest: Digest,
    directory: Vec<PageExtent>,
    length: usize,
}

/// Reads the count or length in the first eight bytes.
fn number(bytes: &[u8]) -> Result<usize, Error> {
    let number = u64::from_le_bytes(*bytes.first_chunk().ok_or(Error::Corrupt)?);
    usize::try_from(number).map_err(|_| Error::Corrupt)
}

impl SnapshotPages {
    pub(crate) fn join(pages: &[SnapshotPage<'_>]) -> Result<SnapshotPages, Error> {
        let mut directory = Vec::with_capacity(pages.len() * ENTRY_BYTES);
        for page in pages {
            directory.extend_from_slice(&(page.bytes.len() as u64).to_le_bytes());
            directory.extend_from_slice(&page.digest);
        }
        let count = (pages.len() as u64).to_le_bytes();
        let digest = Sha256::digest(&directory);
        let mut parts = vec![&MAGIC[..], &count, &digest, &directory];
        parts.extend(pages.iter().map(|it| &*it.bytes));
        SnapshotPages::of_bytes(parts.concat())
    }

    pub(crate) fn of_bytes(bytes: Vec<u8>) -> Result<SnapshotPages, Error> {
        SnapshotPages::load(bytes.len(), PageStorage::Memory(bytes))
    }

    pub(crate) fn of_file(file: File) -> Result<SnapshotPages, Error> {
        let length = file.metadata().map_err(Error::io("read the snapshot"))?.len();
        SnapshotPages::load(usize::try_from(length).map_err(|_| Error::Corrupt)?, PageStorage::File(file))
    }

    /// Reads and verifies the header and the directory. The pages themselves are verified when they are read.
    fn load(length: usize, storage: PageStorage) -> Result<SnapshotPages, Error> {
        // Computes the end of a range, and fails if it lies outside the snapshot.
        let end_of =
            |start: usize, bytes: usize| start.checked_add(bytes).filter(|it| *it <= length).ok_or(Error::Corrupt);
        let header = storage.read(0..end_of(0, HEADER_BYTES)?)?;
        let header = header.strip_prefix(MAGIC).ok_or(Error::Corrupt)?;
        let mut end = end_of(HEADER_BYTES, number(header)?.saturating_mul(ENTRY_BYTES))?;
        let entries = storage.read(HEADER_BYTES..end)?;
        let digest: Digest = Sha256::digest(&entries).into();
        let mut directory = Vec::with_capacity(entries.len() / ENTRY_BYTES);
        for entry in entries.as_chunks::<ENTRY_BYTES>().0 {
            let start = end;
            end = end_of(start, number(entry)?)?;
            directory.push(PageExtent { range: start..end, digest: *entry.last_chunk().ok_or(Error::Corrupt)? });
        }
        // In the header, the digest follows the count.
        if digest != header[8..] || end != length {
            return Err(Error::Corrupt);
        }
        Ok(SnapshotPages { storage, digest, directory, length })
    }

    pub(crate) fn digest(&self) -> String {
        hex::encode(self.digest)
    }

    pub(crate) fn count(&self) -> usize {
        self.directory.len()
    }

    pub(crate) fn bytes(&self) -> Result<Cow<'_, [u8]>, Error> {
        self.storage.read(0..self.length)
    }

    /// Returns a page without verifying it, for use in another snapshot. The page keeps its stored digest, so any
    /// damage is still detected when it is read there.
    pub(crate) fn read_unverified(&self, index: usize) -> Result<SnapshotPage<'_>, Error> {
        let PageExtent { range, digest } = self.directory.get(index).ok_or(Error::Corrupt)?;
        Ok(SnapshotPage { bytes: self.storage.read(range.clone())?, digest: *digest })
    }

    pub(crate) fn read(&self, index: usize) -> Result<Cow<'_, [u8]>, Error> {
        let page = self.read_unverified(index)?;
        page.verify()?;
        Ok(page.bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notices_every_changed_byte_and_every_cut() {
        let pages =
            SnapshotPages::join(&[SnapshotPage::new(b"one".to_vec()), SnapshotPage::new(b"two".to_vec())]).unwrap();
        let bytes = pages.bytes().unwrap().into_owned();
        let is_whole =
            |bytes: Vec<u8>| SnapshotPages::of_bytes(bytes).is_ok_and(|it| it.read(0).is_ok() && it.read(1).is_ok());
        assert!(is_whole(bytes.clone()));
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 0x80;
            assert!(!is_whole(changed) && !is_whole(bytes[..at].to_vec()), "{at}");
        }
    }
}
