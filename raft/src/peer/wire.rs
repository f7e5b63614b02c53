//! Conversions between openraft's values, rows of the peer table and the messages of `peer.proto`.
//! Functions that end in `_out` create messages, and those that end in `_in` read them. This module
//! checks only the form of messages. `server` checks who may send what.

use openraft::raft::{AppendError, AppendResult};
use redlatch_proto::v1;
use redlatch_types::Digest;

use crate::heads::SignedTreeHead;
use crate::log::config::{LeaderId, LogId, NO_CANDIDATE, TypeConfig, Vote};
use crate::peer::peers::{LogPosition, PeerRow, PeerTable, StoredVote};

/// A part of a message is missing or malformed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed peer message: {0}")]
pub struct Malformed(pub &'static str);

impl From<Malformed> for tonic::Status {
    fn from(malformed: Malformed) -> Self {
        tonic::Status::invalid_argument(malformed.to_string())
    }
}

/// Converts a vote for a row.
#[must_use]
pub fn stored_vote(vote: &Vote) -> StoredVote {
    let node = Some(vote.leader_id.voted_for).filter(|it| *it != NO_CANDIDATE);
    StoredVote { term: vote.leader_id.term, node, committed: vote.committed }
}

/// Converts a log id for a row.
#[must_use]
pub fn log_position(log_id: &LogId) -> LogPosition {
    LogPosition { term: log_id.leader_id.term, index: log_id.index }
}

/// Converts a row's vote for openraft.
#[must_use]
pub fn vote_of(stored: &StoredVote) -> Vote {
    Vote {
        leader_id: LeaderId { term: stored.term, voted_for: stored.node.unwrap_or(NO_CANDIDATE) },
        committed: stored.committed,
    }
}

pub(crate) fn vote_out(vote: &Vote) -> v1::RaftVote {
    stored_vote_out(&stored_vote(vote))
}

fn stored_vote_out(stored: &StoredVote) -> v1::RaftVote {
    v1::RaftVote { term: stored.term, node: stored.node, committed: stored.committed }
}

pub(crate) fn vote_in(vote: Option<v1::RaftVote>) -> Result<Vote, Malformed> {
    let vote = vote.ok_or(Malformed("no vote"))?;
    Ok(vote_of(&StoredVote { term: vote.term, node: vote.node, committed: vote.committed }))
}

/// Reads the vote in a peer's answer. `own` is the vote that this node has sent in its request.
///
/// A faulty peer could answer with a vote for this node in a later term, and so make this node the candidate or the
/// leader of that term. openraft does not check that. So such a vote is replaced by a vote for no candidate.
pub(crate) fn answered_vote_in(vote: Option<v1::RaftVote>, own: &Vote) -> Result<Vote, Malformed> {
    let vote = vote_in(vote)?;
    let LeaderId { term, voted_for } = vote.leader_id;
    let names_this_node = term > own.leader_id.term && voted_for == own.leader_id.voted_for;
    Ok(if names_this_node { Vote::new(term, NO_CANDIDATE) } else { vote })
}

pub(crate) fn log_id_out(log_id: &LogId) -> v1::RaftLogId {
    v1::RaftLogId { term: log_id.leader_id.term, index: log_id.index }
}

pub(crate) fn log_id_in(log_id: v1::RaftLogId) -> LogId {
    LogId::new_term_index(log_id.term, log_id.index)
}

pub(crate) fn rows_out(table: &PeerTable) -> Vec<v1::PeerRow> {
    let row = |row: &PeerRow| v1::PeerRow {
        node: row.node,
        incarnation: row.incarnation,
        vote: Some(stored_vote_out(&row.vote)),
        log_id: row.log.map(|log| v1::RaftLogId { term: log.term, index: log.index }),
    };
    table.rows().map(row).collect()
}

pub(crate) fn rows_in(rows: Vec<v1::PeerRow>) -> Result<PeerTable, Malformed> {
    if rows.len() > crate::peer::peers::ROWS_MAX {
        return Err(Malformed("too many rows"));
    }
    let mut table = PeerTable::default();
    for row in rows {
        table.merge_row(&PeerRow {
            node: row.node,
            incarnation: row.incarnation,
            vote: stored_vote(&vote_in(row.vote)?),
            log: row.log_id.map(|log| LogPosition { term: log.term, index: log.index }),
        });
    }
    Ok(table)
}

/// Converts the result of an append whose last entry was `last`. A success that ends before `last` is partial.
pub(crate) fn append_result_out(result: &AppendResult<TypeConfig>, last: Option<LogId>) -> v1::append_response::Result {
    use v1::append_response::{Conflict, Partial, Result, Success};
    match result {
        Ok(matching) if *matching == last => Result::Success(Success {}),
        Ok(matching) => Result::Partial(Partial { matching: matching.as_ref().map(log_id_out) }),
        Err(AppendError::Conflict { .. }) => Result::Conflict(Conflict {}),
        Err(AppendError::HigherVote(vote)) => Result::HigherVote(vote_out(vote)),
    }
}

pub(crate) fn tree_head_out(tree_head: &SignedTreeHead) -> v1::SignedHead {
    v1::SignedHead {
        node: tree_head.node,
        size: tree_head.size,
        root: tree_head.root.0.to_vec(),
        time_ms: tree_head.time_ms,
        log_signature: tree_head.log_signature.to_string(),
        cosignature: tree_head.cosignature.to_string(),
    }
}

pub(crate) fn tree_head_in(tree_head: v1::SignedHead) -> Result<SignedTreeHead, Malformed> {
    let root = tree_head.root.try_into().map_err(|_| Malformed("root is not 32 bytes"))?;
    let line = |text: &str| text.parse().map_err(|_| Malformed("signature line"));
    Ok(SignedTreeHead {
        node: tree_head.node,
        size: tree_head.size,
        root: Digest(root),
        time_ms: tree_head.time_ms,
        log_signature: line(&tree_head.log_signature)?,
        cosignature: line(&tree_head.cosignature)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn votes_log_ids_and_rows_survive_the_wire() {
        for vote in [Vote::new(2, NO_CANDIDATE), Vote::new(3, 2), Vote::new_committed(9, 1)] {
            assert_eq!(vote_in(Some(vote_out(&vote))), Ok(vote));
            assert_eq!(vote_of(&stored_vote(&vote)), vote);
        }
        let log_id = LogId::new_term_index(4, 17);
        assert_eq!(log_id_in(log_id_out(&log_id)), log_id);

        let mut table = PeerTable::default();
        table.merge_row(&PeerRow {
            node: 2,
            incarnation: 7,
            vote: StoredVote { term: 3, node: Some(1), committed: true },
            log: Some(LogPosition { term: 3, index: 8 }),
        });
        assert_eq!(rows_in(rows_out(&table)), Ok(table));
    }

    #[test]
    fn a_peer_cannot_declare_this_node_the_leader_of_a_later_term() {
        let own = Vote::new_committed(3, 1);
        let answered = |vote| answered_vote_in(Some(vote_out(&vote)), &own);
        assert_eq!(answered(Vote::new_committed(4, 1)), Ok(Vote::new(4, NO_CANDIDATE)));
        for vote in [own, Vote::new_committed(4, 2)] {
            assert_eq!(answered(vote), Ok(vote));
        }
    }

    #[test]
    fn refuses_messages_with_missing_parts() {
        assert!(vote_in(None).is_err());
    }
}
