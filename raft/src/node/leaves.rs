//! What a node reads from its disk: leaves, proofs, and the space that is left.

use redlatch_store::{Engine, StorageFault, VolumeUsage};
use redlatch_types::Digest;

use super::RaftNode;

/// Most bytes that one call of [`RaftNode::leaves`] reads.
const LEAVES_BYTES_MAX: usize = 4 << 20;

/// The root of an earlier tree, and the proof that a later tree begins with that tree.
#[derive(Debug)]
pub struct RootWithProof {
    /// Root of the earlier tree.
    pub old_root: Digest,
    /// The consistency proof.
    pub hashes: Vec<Digest>,
}

impl<E: Engine> RaftNode<E> {
    /// Returns the leaf at `position`. `None` if this node does not have it.
    ///
    /// # Errors
    /// Any fault of the store. `Archive` if the leaf is in the archive folder and cannot be read.
    pub fn leaf(&self, position: u64) -> Result<Option<Vec<u8>>, StorageFault> {
        self.shared.archive.leaf(position)
    }

    /// Consecutive leaves of `[from, to)`. There may be fewer, because their bytes are limited or
    /// leaves are missing.
    pub fn leaves(&self, from: u64, to: u64) -> Result<Vec<Vec<u8>>, StorageFault> {
        let to = to.min(self.applied_position().size);
        self.shared.archive.leaves(from, to, LEAVES_BYTES_MAX)
    }

    /// The leaf position that the index has under `key` ([`redlatch_journal::IndexKey::to_bytes`]).
    pub fn find(&self, key: &[u8]) -> Result<Option<u64>, StorageFault> {
        self.shared.archive.find(key)
    }

    /// Returns the leaf positions that the index has under the keys in `[from, to)`, for at most `limit` keys.
    pub fn find_between(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<u64>, StorageFault> {
        self.shared.archive.find_between(from, to, limit)
    }

    /// Proves that the first `new` leaves begin with the first `old` leaves. `None` if the journal is shorter, or if
    /// leaves are still being fetched.
    pub fn consistency_proof(&self, old: u64, new: u64) -> Result<Option<RootWithProof>, StorageFault> {
        let archive = &self.shared.archive;
        let root = archive.root_at(old)?;
        let proof = archive.consistency(old, new)?;
        Ok(root.zip(proof).map(|(old_root, hashes)| RootWithProof { old_root, hashes }))
    }

    /// Space on the store's volume. `None` if the engine has no volume.
    ///
    /// # Errors
    /// `Io` if the file system does not answer.
    pub fn disk_usage(&self) -> Result<Option<VolumeUsage>, StorageFault> {
        self.shared.log_store.engine().usage()
    }
}
