//! Merkle trees for tests, written exactly like the recursive definitions of RFC 6962.

use super::{empty_root, leaf_hash, node_hash};
use crate::bytes::Digest;

/// The root of the tree with these leaf hashes: `MTH` of RFC 6962 §2.1.
pub(crate) fn root(leaves: &[Digest]) -> Digest {
    match leaves {
        [] => empty_root(),
        [leaf] => *leaf,
        _ => {
            let (left, right) = leaves.split_at(split_point(leaves.len()));
            node_hash(&root(left), &root(right))
        }
    }
}

/// The inclusion proof of the leaf at `index`: `PATH` of RFC 6962 §2.1.1.
pub(crate) fn path(index: usize, leaves: &[Digest]) -> Vec<Digest> {
    if leaves.len() == 1 {
        return Vec::new();
    }
    let k = split_point(leaves.len());
    let (left, right) = leaves.split_at(k);
    let (mut proof, sibling) = if index < k { (path(index, left), right) } else { (path(index - k, right), left) };
    proof.push(root(sibling));
    proof
}

/// The consistency proof between the first `old` leaves and all `leaves`: `PROOF` of RFC 6962 §2.1.2.
pub(crate) fn consistency_proof(old: usize, leaves: &[Digest]) -> Vec<Digest> {
    subproof(old, leaves, true)
}

/// `SUBPROOF` of the RFC. `whole` says that the `old` leaves are the whole older tree, whose root the proof omits.
fn subproof(old: usize, leaves: &[Digest], whole: bool) -> Vec<Digest> {
    if old == leaves.len() {
        return if whole { Vec::new() } else { vec![root(leaves)] };
    }
    let k = split_point(leaves.len());
    let (left, right) = leaves.split_at(k);
    let (mut proof, sibling) =
        if old <= k { (subproof(old, left, whole), right) } else { (subproof(old - k, right, false), left) };
    proof.push(root(sibling));
    proof
}

/// The number of leaves in the left subtree: the largest power of two below `len`.
fn split_point(len: usize) -> usize {
    len.next_power_of_two() / 2
}

pub(crate) fn numbered_leaves(count: usize) -> Vec<Digest> {
    (0..count).map(|n| leaf_hash(&n.to_be_bytes())).collect()
}
