//! Forged Raft snapshots, which a hostile leader sends to another node. Each snapshot ends with an entry that no node
//! proposed, and is wrong in exactly one respect. The `StateRoot` leaf of that entry names the entry and its state.
//!
//! ```text
//!   the leader's state ─▶ one entry more, with a StateRoot leaf ─▶ a head, signed ─▶ parts, as a leader sends them
//! ```

use std::collections::BTreeSet;

use redlatch_journal::{EntryId, State};
use redlatch_proto::v1;
use redlatch_raft::config::Membership;
use redlatch_raft::entry::encode_membership;
use redlatch_raft::heads::MajorityTreeHead;
use redlatch_raft::snapshot;
use redlatch_types::Canonical;
use redlatch_types::command::RawCommand;

use super::{Tree, leaders_vote, log_id, signed};
use crate::liveness::all_leaves;
use crate::process::{Raft, RunContext};
use crate::replayed_messages;
use crate::trace::Who;

/// What is wrong with a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wrong {
    /// Only the leader signed its head, and its state contains no stop.
    Signers,
    /// Its state differs from the state that its `StateRoot` leaf names.
    State,
    /// Its entry is later than the entry that its `StateRoot` leaf names.
    Entry,
    /// Its membership has the leader as the only voter.
    Membership,
}

impl Wrong {
    /// All variants.
    pub const ALL: [Wrong; 4] = [Wrong::Signers, Wrong::State, Wrong::Entry, Wrong::Membership];
}

/// Sends a forged snapshot to a node in the leader's name. Returns whether the node accepted it. `None` if
/// the snapshot could not be built.
pub async fn send(context: RunContext, raft: Raft, to: u64, wrong: Wrong) -> Option<bool> {
    let leader = raft.node_id().0;
    let parts = parts(&context, &raft, wrong)?;
    let mut client = replayed_messages::client(&context, leader, to);
    let answer = client.snapshot(futures::stream::iter(parts)).await;
    let outcome = answer.as_ref().map_or_else(|it| it.message(), |_| "accepted");
    let what = format_args!("a snapshot with wrong {wrong:?}: {outcome}");
    context.note(Who::Node(to), what);
    Some(answer.is_ok())
}

/// Builds the messages of a forged snapshot: a header, the data in chunks, and an end mark.
fn parts(context: &RunContext, raft: &Raft, wrong: Wrong) -> Option<Vec<v1::SnapshotPart>> {
    let leader = raft.node_id().0;
    let mut state = raft.read(State::clone);
    let only_leader = BTreeSet::from([leader]);
    let mut signers: BTreeSet<u64> = context.organism.nodes().collect();
    let mut members = signers.clone();
    if wrong == Wrong::Signers {
        state.authority.latches.clear();
        state.authority.stops.clear();
        signers.clone_from(&only_leader);
    }
    let mut at = EntryId { index: state.log.last.index + 1, ..state.log.last };
    let applied = state.apply(at, &[RawCommand::Checkpoint.to_canonical()]);
    let mut leaves = all_leaves(raft).ok()?;
    leaves.extend(applied.leaves);
    let head = state.tree_head();
    let hashes = Tree::of(&leaves).proof(head.size - 1)?;
    let head = MajorityTreeHead {
        size: head.size,
        root: head.root,
        time_ms: head.state_time_ms,
        note: signed(context, raft, &head, &signers)?,
    };
    // These forgeries come after the signing, so that the snapshot contradicts its own signed journal.
    match wrong {
        Wrong::Signers => {}
        Wrong::State => state.authority.clock.state_time += 1,
        Wrong::Entry => at.index += 1,
        Wrong::Membership => members = only_leader,
    }
    let bytes = snapshot::encode(state.to_bytes(), leaves.pop()?, hashes, &[], &head);
    let mut membership = Vec::new();
    let voters = vec![members.clone()];
    encode_membership(&Membership::new_with_defaults(voters, members), &mut membership);
    let last = log_id(at);
    let header = v1::SnapshotHeader {
        sender: leader,
        vote: Some(leaders_vote(raft)),
        last_log_id: Some(last),
        membership_log_id: Some(last),
        membership,
        length: bytes.len() as u64,
    };
    let part = |header, data: &[u8], done| v1::SnapshotPart { header, data: data.to_vec(), done };
    let data = bytes.chunks(snapshot::PART_BYTES);
    let data = data.map(|data| part(None, data, false));
    let (first, end) = (part(Some(header), &[], false), part(None, &[], true));
    Some([first].into_iter().chain(data).chain([end]).collect())
}
