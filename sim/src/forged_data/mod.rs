//! Data that a hostile leader forges: signed heads of journals that no node has, and snapshots, memberships and
//! receipts that rest on them. Scenarios send this data to honest nodes, witnesses and clients.
//!
//! The leader signs with its own keys. In some cases it also has the keys of other nodes.

pub mod fork;
pub mod membership;
pub mod snapshot;

use std::collections::{BTreeMap, BTreeSet};

use redlatch_journal::{EntryId, TreeHead};
use redlatch_proto::v1;
use redlatch_types::checkpoint::Checkpoint;
use redlatch_types::note::{Note, SignatureLine};
use redlatch_types::tree::{Frontier, NodeIndex, inclusion_proof};
use redlatch_types::{Digest, merkle};

use crate::organism::node_name;
use crate::process::{Raft, RunContext};

/// Signs a head with the log key of the first signer, and cosigns it with the keys of all signers. `None` if there are
/// no signers.
fn signed(context: &RunContext, raft: &Raft, head: &TreeHead, signers: &BTreeSet<u64>) -> Option<Note> {
    let origin = raft.cosigner().origin();
    let text = Checkpoint { origin, size: head.size, root: head.root };
    let text = text.to_string();
    let time_s = head.state_time_ms / 1_000;
    let first_signer_keys = context.organism.node_keys(*signers.first()?);
    let by_log = SignatureLine::by_log(origin.log_name(), &first_signer_keys.log, &text);
    let mut note = Note::new(text.clone(), by_log).ok()?;
    for node in signers {
        let keys = context.organism.node_keys(*node);
        let name = origin.cosigner_name(&node_name(*node)).ok()?;
        let line = SignatureLine::by_cosigner(name, &keys.cosigner, &text, time_s);
        note.add(line.ok()?).ok()?;
    }
    Some(note)
}

/// The vote by which a node leads, as its messages carry it.
fn leaders_vote(raft: &Raft) -> v1::RaftVote {
    v1::RaftVote { term: raft.metrics().term, node: Some(raft.node_id().0), committed: true }
}

/// The id of an entry, as messages carry it.
fn log_id(entry: EntryId) -> v1::RaftLogId {
    v1::RaftLogId { term: entry.term, index: entry.index }
}

/// A whole Merkle tree, which can prove each of its leaves.
#[derive(Default)]
struct Tree {
    frontier: Frontier,
    nodes: BTreeMap<NodeIndex, Digest>,
}

impl Tree {
    fn of(leaves: &[Vec<u8>]) -> Tree {
        let mut tree = Tree::default();
        for leaf in leaves {
            let mut nodes = Vec::new();
            tree.frontier.append(merkle::leaf_hash(leaf), &mut nodes);
            tree.nodes.extend(nodes);
        }
        tree
    }

    /// The inclusion proof of a leaf. `None` if the leaf does not exist.
    fn proof(&self, position: u64) -> Option<Vec<Digest>> {
        let mut stored = |at| self.nodes.get(&at).copied();
        inclusion_proof(self.frontier.size(), position, &mut stored)
    }
}
