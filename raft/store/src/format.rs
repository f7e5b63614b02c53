//! The format record: which releases may open this store. It is one row of the `Meta` family. Every
//! open reads it first. This module converts nothing.

use super::StorageFault;

/// The newest format that this release reads. From format 2 on, old leaves may be in a folder of
/// files (`redlatch_raft::archive`), and the journal may have begun a new history.
pub const FORMAT: u32 = 2;

/// The oldest format that this release reads.
pub const FORMAT_MIN_READABLE: u32 = 1;

/// Key of the record in [`Family::Meta`](super::Family::Meta).
pub const FORMAT_KEY: &[u8] = b"format";

/// Which releases may read a store: eight bytes, two big-endian numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FormatRecord {
    /// The store's format.
    pub format: u32,
    /// A release can read this store if it knows this format or a later one.
    pub reader_min: u32,
}

impl FormatRecord {
    /// The record that this release writes into a new store. Releases of format 1 can read it too,
    /// as long as no leaf has left the store.
    pub const CURRENT: FormatRecord = FormatRecord { format: FORMAT, reader_min: 1 };

    /// The record that keeps releases of older formats from opening the store. It is written once leaves are moved to
    /// the archive folder, or when the store is restored into a new history.
    pub const CURRENT_ONLY: FormatRecord = FormatRecord { format: FORMAT, reader_min: FORMAT };

    /// The bytes that are stored under [`FORMAT_KEY`].
    #[must_use]
    pub fn to_bytes(self) -> [u8; 8] {
        let mut bytes = [0; 8];
        bytes[..4].copy_from_slice(&self.format.to_be_bytes());
        bytes[4..].copy_from_slice(&self.reader_min.to_be_bytes());
        bytes
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (format, reader_min) = bytes.split_first_chunk::<4>()?;
        Some(Self { format: u32::from_be_bytes(*format), reader_min: u32::from_be_bytes(reader_min.try_into().ok()?) })
    }
}

/// Checks the record of a store that is not new.
///
/// # Errors
/// `NewerFormat` or `OlderFormat` if this release cannot read the store. `Corrupt` if the record is
/// missing or malformed.
pub(crate) fn judge(stored: Option<&[u8]>) -> Result<FormatRecord, StorageFault> {
    let corrupt = |detail: &str| StorageFault::Corrupt { what: "format record".into(), detail: detail.into() };
    let stored = stored.ok_or_else(|| corrupt("missing in a store that holds data"))?;
    let record = FormatRecord::from_bytes(stored).ok_or_else(|| corrupt("not eight bytes"))?;
    if record.reader_min > FORMAT {
        return Err(StorageFault::NewerFormat { needed: record.reader_min, readable: FORMAT });
    }
    if record.format < FORMAT_MIN_READABLE {
        return Err(StorageFault::OlderFormat { found: record.format, readable: FORMAT_MIN_READABLE });
    }
    Ok(record)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(format: u32, reader_min: u32) -> [u8; 8] {
        FormatRecord { format, reader_min }.to_bytes()
    }

    #[test]
    fn refuses_formats_that_this_release_cannot_read() {
        assert!(judge(Some(&record(FORMAT, FORMAT))).is_ok());
        assert!(judge(Some(&record(FORMAT + 3, FORMAT))).is_ok());
        assert_eq!(
            judge(Some(&record(FORMAT + 3, FORMAT + 1))),
            Err(StorageFault::NewerFormat { needed: FORMAT + 1, readable: FORMAT })
        );
        assert_eq!(
            judge(Some(&record(0, 0))),
            Err(StorageFault::OlderFormat { found: 0, readable: FORMAT_MIN_READABLE })
        );
    }

    #[test]
    fn reports_a_missing_or_malformed_record_as_damage() {
        for stored in [None, Some(&b"1234567"[..]), Some(b"123456789")] {
            assert!(matches!(judge(stored), Err(StorageFault::Corrupt { .. })), "{stored:?}");
        }
    }
}
