//! Stores a proven ledger in the client's state folder, so that the next process reads only new leaves. The file has
//! three parts:
//!
//! ```text
//!   SHA-256 of the rest │ a line with build, organism and history │ the ledger, with its Merkle frontier
//! ```
//!
//! A signed tree head proves which leaves were counted, but not that the stored numbers are right. So the file is used
//! only by the executable that wrote it, and only in a folder that no other account can write.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use redlatch_base::build_id::build_id;
use redlatch_base::file::{self, Access, FileError};
use redlatch_journal::evidence::CaseLedger;
use redlatch_types::Digest;

/// Name of the file in the state folder.
const FILE: &str = "count";
/// The ledger is stored again whenever it passes a multiple of this many leaves.
const STORE_EVERY_LEAVES: u64 = 256;

pub(super) struct StoredLedger {
    path: PathBuf,
    /// The line with build, organism and history. A file with another line is ignored.
    label: String,
}

/// Whether to store a ledger that has grown from `first` to `size` leaves.
pub(super) fn is_due(first: u64, size: u64) -> bool {
    first == 0 || first / STORE_EVERY_LEAVES != size / STORE_EVERY_LEAVES
}

impl StoredLedger {
    /// Locates the file in `folder`, without reading it. `journal` names organism and history. Returns `None` if the
    /// folder is not set, if another account can write it, or if the build is unknown.
    pub(super) fn open(folder: &Path, journal: &str) -> Option<StoredLedger> {
        StoredLedger::of_build(folder, journal, build_id().parse().ok()?)
    }

    fn of_build(folder: &Path, journal: &str, build: Digest) -> Option<StoredLedger> {
        // Create the folder only inside a folder of this account. If the superuser created it for another account, that
        // account would be locked out.
        if !folder.exists() && is_own(folder.parent()?) {
            file::create_private_folder(folder).ok()?;
        }
        is_own(folder).then(|| StoredLedger { path: folder.join(FILE), label: format!("{build} {journal}\n") })
    }

    /// Returns `None` if the file is missing or damaged, or has another label. The caller must prove the ledger by a
    /// fresh tree head.
    pub(super) fn read(&self) -> Option<CaseLedger> {
        let bytes = file::read_if_exists(&self.path).ok()??;
        let (digest, rest) = bytes.split_first_chunk()?;
        if Digest::of(rest) != Digest(*digest) {
            return None;
        }
        CaseLedger::from_bytes(rest.strip_prefix(self.label.as_bytes())?).ok()
    }

    /// Replaces the file with the bytes of a proven ledger.
    pub(super) fn write(&self, ledger: &[u8]) -> Result<(), FileError> {
        let rest = [self.label.as_bytes(), ledger].concat();
        file::replace_file(&self.path, &[&Digest::of(&rest).0[..], &rest].concat(), Access::Private)
    }
}

/// Whether only this account can write the folder.
fn is_own(folder: &Path) -> bool {
    folder
        .metadata()
        .is_ok_and(|metadata| metadata.uid() == rustix::process::geteuid().as_raw() && metadata.mode() & 0o022 == 0)
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt;

    use redlatch_kit::World;

    use super::*;

    #[test]
    fn a_count_that_is_stored_after_each_leaf_equals_a_replay() {
        let mut world = World::with_rule(|_| {});
        let cases = world.land_cases(1..=3);
        world.measure("agent");
        world.mark_wrong(cases[0]);
        let mut ledger = CaseLedger::default();
        for leaf in &world.leaves {
            ledger.take(leaf).unwrap();
            ledger = CaseLedger::from_bytes(&ledger.to_bytes()).unwrap();
        }
        let replayed = world.ledger();
        assert_eq!(ledger.state, replayed.state);
        assert_eq!(format!("{:?}", ledger.cases), format!("{:?}", replayed.cases));
    }

    #[test]
    fn ignores_a_damaged_or_foreign_count() {
        let folder = tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir().unwrap();
        let open = |journal, build| StoredLedger::of_build(folder.path(), journal, Digest([build; 32]));
        let is_used = |journal, build| open(journal, build).and_then(|it| it.read()).is_some();
        let stored = open("a/1", 1).unwrap();
        stored.write(&CaseLedger::default().to_bytes()).unwrap();
        assert_eq!([is_used("a/1", 2), is_used("b/1", 1), is_used("a/2", 1)], [false; 3]);

        let good = fs::read(&stored.path).unwrap();
        for at in 0..good.len() {
            let mut flipped = good.clone();
            flipped[at] ^= 1;
            for damaged in [&flipped[..], &good[..at]] {
                fs::write(&stored.path, damaged).unwrap();
                assert!(!is_used("a/1", 1), "byte {at}");
            }
        }
        fs::write(&stored.path, good).unwrap();
        assert!(is_used("a/1", 1));
        fs::set_permissions(folder.path(), Permissions::from_mode(0o770)).unwrap();
        assert!(!is_used("a/1", 1));
        assert!(StoredLedger::of_build(Path::new(""), "a/1", Digest([1; 32])).is_none());
    }

    #[test]
    fn stores_the_first_count_and_then_at_intervals() {
        assert_eq!([is_due(0, 9), is_due(9, 255), is_due(255, 256), is_due(256, 256)], [true, false, true, false]);
    }
}
