//! RFC 6962 Merkle tree hashes, and verification of inclusion and consistency proofs (RFC 9162
//! §2.1.3.2 and §2.1.4.2).
//!
//! This module does not create proofs. [`crate::tree`] creates them from the stored tree nodes.

use thiserror::Error;

use crate::bytes::Digest;

/// Longest proof that is checked. 63 hashes are enough for a tree of 2^63 leaves. C2SP tlog-witness
/// has the same limit.
pub const PROOF_HASHES_MAX: usize = 63;

const LEAF_PREFIX: [u8; 1] = [0x00];
const NODE_PREFIX: [u8; 1] = [0x01];

/// Why a Merkle proof is wrong.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
pub enum ProofError {
    /// The tree is too small to have a leaf at this index.
    #[error("index {index} is outside a tree of {size} leaves")]
    IndexOutside {
        /// Zero-based position of the leaf.
        index: u64,
        /// Leaves in the tree.
        size: u64,
    },
    /// The older tree is larger than the newer one.
    #[error("the older tree has {old_size} leaves, the newer only {new_size}")]
    SizeShrank {
        /// Leaves in the older tree.
        old_size: u64,
        /// Leaves in the newer tree.
        new_size: u64,
    },
    /// More than [`PROOF_HASHES_MAX`] hashes.
    #[error("a proof of {hashes} hashes is longer than any tree needs")]
    TooLong {
        /// Hashes in the proof.
        hashes: usize,
    },
    /// The number of hashes does not fit this position and size.
    #[error("the proof has {hashes} hashes, but needs {expected}")]
    WrongLength {
        /// Hashes in the proof.
        hashes: usize,
        /// Hashes that the shape of the tree requires.
        expected: usize,
    },
    /// The hashes do not lead to the given root. In a consistency proof, this means the root of the newer tree.
    #[error("the proof leads to another root")]
    RootMismatch,
    /// The hashes do not lead to the given root of the older tree.
    #[error("the proof leads to another root of the older tree")]
    OldRootMismatch,
}

/// Hash of one leaf: SHA-256 of `0x00 || data` (RFC 6962 §2.1).
pub fn leaf_hash(data: &[u8]) -> Digest {
    Digest::of_parts(&[&LEAF_PREFIX, data])
}

/// Hash of an inner node: SHA-256 of `0x01 || left || right` (RFC 6962 §2.1).
pub fn node_hash(left: &Digest, right: &Digest) -> Digest {
    Digest::of_parts(&[&NODE_PREFIX, &left.0, &right.0])
}

/// Root of the tree without leaves: SHA-256 of nothing (RFC 6962 §2.1).
pub fn empty_root() -> Digest {
    Digest::of(&[])
}

/// Checks that the leaf with hash `leaf` is at `index` in the tree of `size` leaves with root
/// `root`. `proof` starts with the leaf's sibling and ends with the root's child.
///
/// The proof does not fully check the size: for some positions, trees of similar sizes have proofs
/// of the same shape. So the caller must trust the source of size and root.
///
/// # Errors
/// Any [`ProofError`] except the two about an older tree.
pub fn verify_inclusion(
    index: u64,
    size: u64,
    leaf: &Digest,
    proof: &[Digest],
    root: &Digest,
) -> Result<(), ProofError> {
    if index >= size {
        return Err(ProofError::IndexOutside { index, size });
    }
    let shape = PathShape::of(index, size - 1);
    expect_length(proof, shape.inner + shape.border)?;
    let (inner, border) = proof.split_at(shape.inner);
    let top = climb_border(climb(*leaf, inner, index), border);
    if top == *root { Ok(()) } else { Err(ProofError::RootMismatch) }
}

/// Checks that the tree (`old_size`, `old_root`) is a prefix of (`new_size`, `new_root`). If the
/// sizes are equal or the older size is 0, the proof is empty. The roots are still compared.
///
/// # Errors
/// Any [`ProofError`] except [`ProofError::IndexOutside`].
pub fn verify_consistency(
    old_size: u64,
    old_root: &Digest,
    new_size: u64,
    new_root: &Digest,
    proof: &[Digest],
) -> Result<(), ProofError> {
    if old_size > new_size {
        return Err(ProofError::SizeShrank { old_size, new_size });
    }
    if old_size == 0 || old_size == new_size {
        return verify_trivial(old_size, old_root, new_size, new_root, proof);
    }
    // Both roots are computed from one start: the largest complete subtree that ends where the
    // older tree ends. If that subtree is the whole older tree, the proof omits it.
    let start_height = old_size.trailing_zeros();
    let shape = PathShape::of(old_size - 1, new_size - 1);
    let inner = shape.inner - start_height as usize;
    let (start, hashes) = match proof.split_first() {
        _ if old_size.is_power_of_two() => (*old_root, proof),
        Some((first, rest)) => (*first, rest),
        None => {
            let expected = 1 + inner + shape.border;
            return Err(ProofError::WrongLength { hashes: 0, expected });
        }
    };
    let start_hashes = proof.len() - hashes.len();
    expect_length(proof, start_hashes + inner + shape.border)?;
    let path = (old_size - 1) >> start_height;
    let (inner, border) = hashes.split_at(inner);
    if climb_border(climb_left(start, inner, path), border) != *old_root {
        return Err(ProofError::OldRootMismatch);
    }
    if climb_border(climb(start, inner, path), border) != *new_root {
        return Err(ProofError::RootMismatch);
    }
    Ok(())
}

/// Compares the roots of two trees that need no proof: equal sizes, or an empty older tree.
fn verify_trivial(
    old_size: u64,
    old_root: &Digest,
    new_size: u64,
    new_root: &Digest,
    proof: &[Digest],
) -> Result<(), ProofError> {
    expect_length(proof, 0)?;
    if old_size == 0 && *old_root != empty_root() {
        return Err(ProofError::OldRootMismatch);
    }
    if old_size == new_size && old_root != new_root {
        return Err(ProofError::RootMismatch);
    }
    Ok(())
}

/// The shape of the path from a leaf up to the root. Its first `inner` steps are below the point where it meets the
/// path of the tree's last leaf. The remaining `border` steps go along the right edge, where only left siblings exist.
struct PathShape {
    inner: usize,
    border: usize,
}

impl PathShape {
    /// The shape for the leaf at `index`, in a tree whose last leaf has the index `last`.
    fn of(index: u64, last: u64) -> PathShape {
        // The two paths meet just above the highest bit in which the indexes differ. Above that point, each set bit of
        // `index` is a level with a left sibling.
        let inner = u64::BITS - (index ^ last).leading_zeros();
        let above = index.checked_shr(inner).unwrap_or(0);
        PathShape { inner: inner as usize, border: above.count_ones() as usize }
    }
}

fn expect_length(proof: &[Digest], expected: usize) -> Result<(), ProofError> {
    let hashes = proof.len();
    if hashes > PROOF_HASHES_MAX {
        return Err(ProofError::TooLong { hashes });
    }
    if hashes != expected {
        return Err(ProofError::WrongLength { hashes, expected });
    }
    Ok(())
}

/// Hashes from `start` upwards with one sibling per level, and returns the top hash. Each bit of
/// `path` belongs to one level, lowest bit first. A set bit means that the sibling is on the left.
fn climb(start: Digest, siblings: &[Digest], path: u64) -> Digest {
    siblings.iter().enumerate().fold(start, |node, (level, sibling)| {
        if is_bit_set(path, level) { node_hash(sibling, &node) } else { node_hash(&node, sibling) }
    })
}

/// Like [`climb`], but with the left siblings only. The right siblings were not in the older tree.
fn climb_left(start: Digest, siblings: &[Digest], path: u64) -> Digest {
    siblings.iter().enumerate().fold(
        start,
        |node, (level, sibling)| {
            if is_bit_set(path, level) { node_hash(sibling, &node) } else { node }
        },
    )
}

/// Like [`climb`] along the right edge of the tree, where all siblings are on the left.
fn climb_border(start: Digest, siblings: &[Digest]) -> Digest {
    siblings.iter().fold(start, |node, sibling| node_hash(sibling, &node))
}

/// Whether bit `level` of `path` is set. `level` is below [`PROOF_HASHES_MAX`], so the shift cannot
/// overflow.
fn is_bit_set(path: u64, level: usize) -> bool {
    (path >> level) & 1 == 1
}

#[cfg(test)]
pub(crate) mod definition;
#[cfg(test)]
mod tests;
