//! Forges a Raft log entry that changes the membership, although no roster in the journal has that set of voters. A
//! hostile leader could send such an entry, and an honest node must reject it.

use std::collections::BTreeSet;

use redlatch_proto::v1;
use redlatch_proto::v1::append_response::Result as AppendResult;
use redlatch_raft::config::Membership;
use redlatch_raft::entry::{KIND_MEMBERSHIP, encode_membership};

use super::{leaders_vote, log_id};
use crate::process::{Raft, RunContext};
use crate::replayed_messages;
use crate::trace::Who;

/// Sends a forged membership to a node in the leader's name, right after the last applied entry. Returns
/// whether the node accepted it. `None` if the entry could not be built or no answer came.
pub async fn send(context: RunContext, raft: Raft, to: u64, voters: BTreeSet<u64>) -> Option<bool> {
    let leader = raft.node_id().0;
    let last = log_id(raft.applied_position().entry?);
    let vote = leaders_vote(&raft);
    // An encoded entry is its term, its index, its kind and its content.
    let mut entry = [vote.term, last.index + 1].map(u64::to_be_bytes).concat();
    entry.push(KIND_MEMBERSHIP);
    let membership = Membership::new_with_defaults(vec![voters.clone()], voters.clone());
    encode_membership(&membership, &mut entry);
    let append = v1::AppendRequest {
        sender: leader,
        vote: Some(vote),
        previous: Some(last),
        committed: Some(last),
        entries: vec![entry],
        rows: Vec::new(),
    };
    let client = replayed_messages::client(&context, leader, to);
    let answer = replayed_messages::send_append(client, append).await?;
    let is_accepted = match answer.result? {
        AppendResult::Success(_) => true,
        AppendResult::Partial(partial) => partial.matching.is_some_and(|it| it.index > last.index),
        AppendResult::Conflict(_) | AppendResult::HigherVote(_) => false,
    };
    let result = if is_accepted { "accepted" } else { "rejected" };
    let what = format_args!("a membership of {voters:?} is {result}");
    context.note(Who::Node(to), what);
    Some(is_accepted)
}
