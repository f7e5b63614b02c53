//! A fork: a second history of the same journal, signed by a hostile leader. Scenarios show it to witnesses and
//! clients, which must refuse it. A fork either differs from the real history in one early leaf, or continues the old
//! history after the journal was lost.
//!
//! ```text
//!   the leader's leaves, one of them replaced ─▶ a signed head ─▶ a witness, with a consistency proof
//!                                                             └▶ a client, with a receipt
//! ```

use std::collections::BTreeSet;

use redlatch_base::transport::Dialer;
use redlatch_base::{PeerIdentity, Role, client_type};
use redlatch_journal::TreeHead;
use redlatch_proto::v1;
use redlatch_proto::v1::verifier_client::VerifierClient;
use redlatch_proto::v1::witness_response::Result as Answer;
use redlatch_types::checkpoint::Checkpoint;
use redlatch_types::note::Note;
use redlatch_types::receipt::{Receipt, TlogProof};
use redlatch_types::tree::consistency_proof;

use super::{Tree, signed};
use crate::liveness::all_leaves;
use crate::organism::node_name;
use crate::parties::verifier_address;
use crate::party_faults::Party;
use crate::process::{Raft, RunContext, credentials};
use crate::trace::Who;

/// The leaf that is replaced: the first after the genesis.
const REPLACED_LEAF: usize = 1;

type Verifier = client_type!(VerifierClient);

/// A second history with its signed head.
#[derive(Clone)]
pub struct Fork {
    leaves: Vec<Vec<u8>>,
    /// The signed head.
    note: Note,
    /// The journal size from which the first consistency proof for a witness begins.
    begin: u64,
}

impl Fork {
    /// Copies the leaves under the leader's last signed head, replaces one of them, and signs the result with the keys
    /// of `signers`. `None` if the leader has signed no head yet.
    pub fn of(context: &RunContext, raft: &Raft, signers: &BTreeSet<u64>) -> Option<Fork> {
        let head = raft.cosigner().recent(u64::MAX).pop()?;
        let mut leaves = all_leaves(raft).ok()?;
        leaves.truncate(usize::try_from(head.size).ok()?);
        let genesis = leaves.first()?.clone();
        *leaves.get_mut(REPLACED_LEAF)? = genesis;
        Fork::signed(context, raft, leaves, head.time_ms, signers)
    }

    /// Continues the leader's own history by one leaf, and signs the result with the keys of `signers`. The first
    /// consistency proof for a witness begins after `begin` leaves.
    pub fn continuing(context: &RunContext, raft: &Raft, signers: &BTreeSet<u64>, begin: u64) -> Option<Fork> {
        let head = raft.cosigner().recent(u64::MAX).pop()?;
        let mut leaves = all_leaves(raft).ok()?;
        let genesis = leaves.first()?.clone();
        leaves.push(genesis);
        let fork = Fork::signed(context, raft, leaves, head.time_ms, signers)?;
        Some(Fork { begin, ..fork })
    }

    fn signed(
        context: &RunContext,
        raft: &Raft,
        leaves: Vec<Vec<u8>>,
        state_time_ms: u64,
        signers: &BTreeSet<u64>,
    ) -> Option<Fork> {
        let frontier = Tree::of(&leaves).frontier;
        let head = TreeHead { size: frontier.size(), root: frontier.root(), state_time_ms };
        let note = signed(context, raft, &head, signers)?;
        let begin = 0;
        Some(Fork { leaves, note, begin })
    }

    /// A receipt for the replaced leaf.
    pub fn receipt(&self) -> Option<Receipt> {
        let index = REPLACED_LEAF as u64;
        let hashes = Tree::of(&self.leaves).proof(index)?;
        let proof = TlogProof { index, hashes, tree_head: self.note.clone() };
        let leaf = self.leaves.get(REPLACED_LEAF)?.clone();
        Some(Receipt { leaf, proof })
    }

    /// Shows the head to a witness in the name of a node, with a consistency proof from the head that the
    /// witness knows. Returns whether the witness cosigned it. `None` without an answer.
    pub async fn show(self, context: RunContext, node: u64, to: Party) -> Option<bool> {
        let mut witness = witness(&context, node, to);
        let mut from = self.begin;
        loop {
            let answer = witness.witness(self.request(from)?).await;
            match answer.ok()?.into_inner().result? {
                // The witness has cosigned a different size last. Ask again, with a proof from that size.
                Answer::Last(text) if from == self.begin && !text.is_empty() => {
                    let last = Note::parse(&text).ok()?;
                    from = Checkpoint::parse(last.text()).ok()?.size;
                }
                answer => {
                    let is_cosigned = matches!(answer, Answer::Cosignature(_));
                    let what = format_args!("another history from leaf {from} on: {answer:?}");
                    context.note(Who::Party(to), what);
                    return Some(is_cosigned);
                }
            }
        }
    }

    /// The request to cosign the head, for a witness that knows the first `from` leaves.
    fn request(&self, from: u64) -> Option<v1::WitnessRequest> {
        let before = self.leaves.get(..usize::try_from(from).ok()?)?;
        let root = Tree::of(before).frontier.root();
        let tree = Tree::of(&self.leaves);
        let mut stored = |at| tree.nodes.get(&at).copied();
        let proof = consistency_proof(from, tree.frontier.size(), &mut stored)?;
        Some(v1::WitnessRequest::new(from, &root, &proof, &self.note))
    }
}

/// A client for the verifier `to`, with the credentials of `node`.
fn witness(context: &RunContext, node: u64, to: Party) -> Verifier {
    let organism = &context.organism;
    let peer = PeerIdentity::new(organism.id(), Role::Verifier, to);
    let connection = Dialer::new(credentials(organism, Role::Node, &node_name(node)))
        .channel(&verifier_address(to), &peer.expect("the name is valid"))
        .expect("simulated addresses are valid");
    VerifierClient::with_interceptor(connection.channel(), connection.interceptor())
}
