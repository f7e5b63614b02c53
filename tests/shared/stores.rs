//! Passes the journals that a test leaves through the code of `redlatch journal verify`.
//!
//! ```text
//!   folder of a test ─▶ stores of stopped nodes ─▶ leaves ─▶ every signature, every decision
//! ```
//!
//! So each feature that a test uses is also tested together with backups.

use std::path::{Path, PathBuf};

use redlatch_journal::replay::{BadLeaf, decide_again};
use redlatch_node::salvage::StoppedNode;
use redlatch_store::DB_FOLDER;

/// Decides every leaf again.
///
/// # Panics
/// With the position of the first bad leaf.
#[track_caller]
pub fn assert_replays(leaves: &[Vec<u8>]) {
    if let Err(BadLeaf { position, fault }) = decide_again(leaves) {
        panic!("no backup of this journal would verify: leaf {position} is bad: {fault}");
    }
}

/// Replays the journal of each node store below `folder`. A test may have damaged some stores, but
/// at least one must be readable.
pub(crate) fn assert_stores_replay(folder: &Path) {
    let (mut journals, mut faults) = (Vec::new(), Vec::new());
    for data in node_stores(folder) {
        match StoppedNode::open(&data).and_then(|node| node.leaves(0)) {
            Ok(leaves) => journals.push(leaves),
            Err(fault) => faults.push(fault.to_string()),
        }
    }
    assert!(
        faults.is_empty() || !journals.is_empty(),
        "no node left a readable journal; if the test intends that, call `skip_replay`: {faults:#?}"
    );
    // In this order a journal comes directly before those that continue it.
    journals.sort();
    for (index, leaves) in journals.iter().enumerate() {
        let next = journals.get(index + 1);
        if !next.is_some_and(|next| next.starts_with(leaves)) {
            assert_replays(leaves);
        }
    }
}

/// The data folders of all nodes below `folder`, including copies.
fn node_stores(folder: &Path) -> Vec<PathBuf> {
    // RocksDB writes this file into each of its databases.
    let is_store = folder.join(DB_FOLDER).join("IDENTITY").is_file();
    let mut stores = Vec::from_iter(is_store.then(|| folder.to_owned()));
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|it| it.is_dir()) {
            stores.extend(node_stores(&entry.path()));
        }
    }
    stores
}

#[cfg(test)]
mod tests {
    use redlatch_store::{Durability, Engine, Family, RocksEngine, RocksOptions, WriteBatch};

    use super::*;
    use crate::StateFolder;

    /// A folder with one store, whose only leaf is no event.
    fn folder_with_bad_leaf() -> StateFolder {
        let folder = StateFolder::new("bad-leaf");
        let options = RocksOptions { ballast_bytes: 0 };
        let store = RocksEngine::open(&folder.process("n1"), options).expect("a new store");
        let mut batch = WriteBatch::default();
        batch.put(Family::Leaves, 0u64.to_be_bytes(), b"no event".to_vec());
        let written = futures::executor::block_on(store.write(batch, Durability::Synced));
        written.expect("the store must be writable");
        folder
    }

    /// Drops a folder, which must fail the test and be kept. Returns the message.
    fn failure_at_the_end(folder: StateFolder) -> String {
        let path = folder.path().to_owned();
        let failure = std::thread::spawn(move || drop(folder)).join();
        std::fs::remove_dir_all(path).expect("the folder must be kept");
        let failure = failure.expect_err("the test must fail");
        *failure.downcast::<String>().expect("a message")
    }

    #[test]
    fn a_test_fails_if_its_journal_does_not_replay() {
        let failure = failure_at_the_end(folder_with_bad_leaf());
        assert!(failure.contains("leaf 0 is bad"), "{failure}");
    }

    #[test]
    fn a_test_fails_if_no_store_is_readable() {
        let folder = folder_with_bad_leaf();
        let current = folder.process("n1").join(DB_FOLDER).join("CURRENT");
        std::fs::remove_file(current).expect("RocksDB creates it");
        let failure = failure_at_the_end(folder);
        assert!(failure.contains("no node left a readable"), "{failure}");
    }

    #[test]
    fn a_test_can_skip_the_replay() {
        let folder = folder_with_bad_leaf();
        let path = folder.path().to_owned();
        folder.skip_replay("the leaf is bad on purpose");
        drop(folder);
        assert!(!path.exists());
    }
}
