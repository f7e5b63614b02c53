//! Builds histories of one journal that differ from some leaf on, with signed heads.

#![allow(
    dead_code,
    unreachable_pub,
    clippy::unwrap_used,
    reason = "shared by test binaries that each use another part of it"
)]

use std::collections::BTreeMap;

use redlatch_ballot::witness::CosignRequest;
use redlatch_types::checkpoint::{Checkpoint, Origin};
use redlatch_types::merkle::leaf_hash;
use redlatch_types::note::{Note, SignatureLine};
use redlatch_types::tree::{Frontier, NodeIndex, consistency_proof, inclusion_proof};
use redlatch_types::{Digest, SigningKey};

/// The time in every head, in seconds.
const TIME_S: u64 = 1_700_000_000;

/// The log key and the cosigner key of a node.
pub fn keys(node: u8) -> [SigningKey; 2] {
    [100 + node, 110 + node].map(|n| SigningKey::from_seed([n; 32]))
}

/// A node that signs heads.
pub struct Signer {
    /// Its name in the roster.
    pub name: String,
    /// Log key and cosigner key.
    pub keys: [SigningKey; 2],
}

/// One history of the journal, and the nodes that sign its heads.
pub struct History {
    origin: Origin,
    roots: Vec<Digest>,
    nodes: BTreeMap<NodeIndex, Digest>,
    signers: [Signer; 2],
}

impl History {
    /// Creates a history of numbered leaves. Leaves from `apart` on occur only in this history.
    pub fn new(origin: Origin, size: u64, apart: u64, signers: [u8; 2]) -> History {
        let leaf = |number| match number < apart {
            true => format!("{number}"),
            false => format!("{number} by {signers:?}"),
        };
        let leaves = (0..size).map(|number| leaf(number).into_bytes());
        let signer = |node| Signer { name: format!("n{node}"), keys: keys(node) };
        History::of(origin, leaves, signers.map(signer))
    }

    /// Creates a history of these leaves.
    pub fn of(origin: Origin, leaves: impl IntoIterator<Item = Vec<u8>>, signers: [Signer; 2]) -> History {
        let (mut frontier, mut nodes) = (Frontier::new(), Vec::new());
        let mut roots = vec![frontier.root()];
        for leaf in leaves {
            frontier.append(leaf_hash(&leaf), &mut nodes);
            roots.push(frontier.root());
        }
        History { origin, roots, nodes: nodes.into_iter().collect(), signers }
    }

    fn root(&self, size: u64) -> Digest {
        self.roots[usize::try_from(size).unwrap()]
    }

    /// The head of `size`. The first signer signs it as the log, and both cosign it.
    pub fn head(&self, size: u64) -> Note {
        let (origin, root) = (self.origin, self.root(size));
        let text = Checkpoint { origin, size, root }.to_string();
        let [log, _] = &self.signers[0].keys;
        let line = SignatureLine::by_log(origin.log_name(), log, &text);
        let mut note = Note::new(text.clone(), line).unwrap();
        for signer in &self.signers {
            let [_, key] = &signer.keys;
            let name = origin.cosigner_name(&signer.name).unwrap();
            let line = SignatureLine::by_cosigner(name, key, &text, TIME_S);
            note.add(line.unwrap()).unwrap();
        }
        note
    }

    /// The head of `size`, with the consistency proof from `old_size`.
    pub fn presented(&self, old_size: u64, size: u64) -> CosignRequest {
        let fetch = &mut |at: NodeIndex| self.nodes.get(&at).copied();
        CosignRequest {
            old_size,
            old_root: self.root(old_size),
            proof: consistency_proof(old_size, size, fetch).unwrap(),
            tree_head: self.head(size),
        }
    }

    /// The inclusion proof of the leaf at `index` in the tree of `size` leaves.
    pub fn inclusion(&self, index: u64, size: u64) -> Vec<Digest> {
        let fetch = &mut |at: NodeIndex| self.nodes.get(&at).copied();
        inclusion_proof(size, index, fetch).unwrap()
    }
}
