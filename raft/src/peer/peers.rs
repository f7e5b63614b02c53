//! Detects a disk that has lost data, for example because an old backup was restored. A node with
//! such a disk could vote twice in one term. So every node keeps a table with one row for each
//! node's disk, and a restarted node asks its peers for their rows before it votes. That call is `Hello`. This file is
//! pure: it uses no I/O, no openraft and no clock.
//!
//! A row contains only what its node had made durable: the highest vote, and the last entry that
//! the node had acknowledged under that vote. Raft truncates an acknowledged entry only under a
//! higher vote. So rows compare the vote before the log. A shorter log under a higher vote is a
//! normal truncation. A shorter log under the same vote means that the disk has lost data. Entries
//! that were never acknowledged are not in a row, so a crash between truncation and append does not
//! look like a loss.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A vote, without openraft's types.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct StoredVote {
    /// Term.
    pub term: u64,
    /// The candidate that got the vote. `None` in the initial vote, and after a rejoin.
    pub node: Option<u64>,
    /// Whether a majority is known to have granted it.
    pub committed: bool,
}

/// A log id, without openraft's types.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogPosition {
    /// Term.
    pub term: u64,
    /// Index.
    pub index: u64,
}

/// The order of two votes of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum VoteOrder {
    Ordered(Ordering),
    /// Two votes for different candidates in one term. The disk has forgotten the first of them.
    Conflicting,
}

impl StoredVote {
    /// Compares two votes by term. Within one term, a committed vote is above an uncommitted vote, whatever their
    /// candidates are. Among the rest, a vote for a candidate is above a vote for no candidate.
    fn compare(&self, other: &StoredVote) -> VoteOrder {
        let rank = (self.term, self.committed).cmp(&(other.term, other.committed));
        if rank != Ordering::Equal {
            return VoteOrder::Ordered(rank);
        }
        match (self.node, other.node) {
            (Some(own_candidate), Some(other_candidate)) if own_candidate != other_candidate => VoteOrder::Conflicting,
            (own_candidate, other_candidate) => {
                VoteOrder::Ordered(own_candidate.is_some().cmp(&other_candidate.is_some()))
            }
        }
    }
}

/// What is remembered of one node's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct PeerRow {
    /// The node.
    pub node: u64,
    /// Number of times that its disk has been booted.
    pub incarnation: u64,
    /// The highest vote that the node has synced.
    pub vote: StoredVote,
    /// The last entry that the node has acknowledged under that vote.
    pub log: Option<LogPosition>,
}

impl PeerRow {
    /// Whether this row remembers a vote or log that `disk` lacks.
    #[must_use]
    pub fn is_above(&self, disk: &DiskState) -> bool {
        match self.vote.compare(&disk.vote) {
            VoteOrder::Ordered(Ordering::Equal) => self.log > disk.last_log,
            VoteOrder::Ordered(order) => order == Ordering::Greater,
            VoteOrder::Conflicting => true,
        }
    }

    /// Merges two rows: the highest incarnation, and the highest vote with its log.
    fn join(&mut self, other: &PeerRow) {
        self.incarnation = self.incarnation.max(other.incarnation);
        match other.vote.compare(&self.vote) {
            VoteOrder::Ordered(Ordering::Greater) => {
                self.vote = other.vote;
                self.log = other.log;
            }
            VoteOrder::Ordered(Ordering::Equal) => self.log = self.log.max(other.log),
            // Of two conflicting votes the first one stays.
            VoteOrder::Ordered(Ordering::Less) | VoteOrder::Conflicting => {}
        }
    }
}

impl fmt::Display for PeerRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let PeerRow { node, incarnation, vote, log } = self;
        write!(f, "node {node}, incarnation {incarnation}, vote in term {}", vote.term)?;
        if let Some(candidate) = vote.node {
            write!(f, " for {candidate}")?;
        }
        match log {
            Some(log) => write!(f, ", log up to {}.{}", log.term, log.index),
            None => f.write_str(", no log"),
        }
    }
}

/// What a node reads from its own disk before Raft starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskState {
    /// The number of this boot. It is already synced.
    pub incarnation: u64,
    /// The stored vote.
    pub vote: StoredVote,
    /// The last entry of the log.
    pub last_log: Option<LogPosition>,
}

/// What a node may do after its peers have answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HelloVerdict {
    /// A majority, this node included, has answered, and no peer remembers more than the disk
    /// holds.
    Start,
    /// Too few peers have answered.
    Wait,
    /// A peer remembers more than the disk holds. The disk has lost data or was wiped, so the node
    /// must not vote.
    RolledBack {
        /// The peer.
        peer: u64,
        /// The peer's row about this node.
        row: PeerRow,
    },
}

/// Judges the answers to `Hello`. `answers` holds the table of each voter that answered.
///
/// Peers do not store the incarnation that they get with a `Hello`. So if a peer's row already has this boot's
/// incarnation, an earlier boot has used that number, and the disk has forgotten that boot.
#[must_use]
pub fn judge_hello(
    own_id: u64,
    disk: &DiskState,
    answers: &BTreeMap<u64, PeerTable>,
    voters: &BTreeSet<u64>,
) -> HelloVerdict {
    for (peer, table) in answers {
        if let Some(row) = table.row(own_id)
            && (row.incarnation >= disk.incarnation || row.is_above(disk))
        {
            return HelloVerdict::RolledBack { peer: *peer, row: *row };
        }
    }
    let answered = voters.iter().filter(|voter| **voter == own_id || answers.contains_key(voter)).count();
    if answered > voters.len() / 2 { HelloVerdict::Start } else { HelloVerdict::Wait }
}

/// The rows, one per node, in ascending order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerTable(BTreeMap<u64, PeerRow>);

/// Why bytes are not a peer table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed peer table: {0}")]
pub struct NotAPeerTable(&'static str);

/// Most rows of a table. A roster has far fewer nodes.
pub const ROWS_MAX: usize = 64;

/// Bytes of node, incarnation, vote (term, optional candidate, committed) and optional log id.
const ROW_LEN: usize = 8 + 8 + (8 + 9 + 1) + 17;

impl PeerTable {
    /// What is remembered of `node`.
    #[must_use]
    pub fn row(&self, node: u64) -> Option<&PeerRow> {
        self.0.get(&node)
    }

    /// All rows, ascending by node.
    pub fn rows(&self) -> impl Iterator<Item = &PeerRow> {
        self.0.values()
    }

    /// Merges one row into the table. Returns whether anything was new. A full table accepts no new
    /// node.
    pub fn merge_row(&mut self, row: &PeerRow) -> bool {
        if self.0.len() >= ROWS_MAX && !self.0.contains_key(&row.node) {
            return false;
        }
        let stored_row = self.0.entry(row.node).or_insert(PeerRow {
            node: row.node,
            incarnation: 0,
            vote: StoredVote::default(),
            log: None,
        });
        let before = *stored_row;
        stored_row.join(row);
        *stored_row != before
    }

    /// Forgets all nodes that are not in `keep`.
    pub fn retain(&mut self, keep: &BTreeSet<u64>) {
        self.0.retain(|node, _| keep.contains(node));
    }

    /// The table for the disk: rows of fixed length, in ascending order.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.0.len() * ROW_LEN);
        for row in self.0.values() {
            out.extend_from_slice(&row.node.to_be_bytes());
            out.extend_from_slice(&row.incarnation.to_be_bytes());
            out.extend_from_slice(&row.vote.term.to_be_bytes());
            out.push(u8::from(row.vote.node.is_some()));
            out.extend_from_slice(&row.vote.node.unwrap_or_default().to_be_bytes());
            out.push(u8::from(row.vote.committed));
            out.push(u8::from(row.log.is_some()));
            let log = row.log.unwrap_or_default();
            out.extend_from_slice(&log.term.to_be_bytes());
            out.extend_from_slice(&log.index.to_be_bytes());
        }
        out
    }

    /// Reads the bytes of [`PeerTable::to_bytes`].
    ///
    /// # Errors
    /// [`NotAPeerTable`] for any other bytes.
    pub fn from_bytes(bytes: &[u8]) -> Result<PeerTable, NotAPeerTable> {
        if !bytes.len().is_multiple_of(ROW_LEN) || bytes.len() > ROWS_MAX * ROW_LEN {
            return Err(NotAPeerTable("bad length"));
        }
        let mut table = PeerTable::default();
        for row in bytes.as_chunks::<ROW_LEN>().0 {
            let row = row_from(row).ok_or(NotAPeerTable("bad row"))?;
            table.0.insert(row.node, row);
        }
        if table.to_bytes() != bytes {
            return Err(NotAPeerTable("not canonical"));
        }
        Ok(table)
    }
}

/// Reads one row. The offsets follow the order in [`PeerTable::to_bytes`].
fn row_from(bytes: &[u8]) -> Option<PeerRow> {
    let number =
        |at: usize| -> Option<u64> { bytes.get(at..)?.first_chunk::<8>().map(|chunk| u64::from_be_bytes(*chunk)) };
    let flag = |at: usize| bytes.get(at).map(|byte| *byte == 1);
    let candidate = number(25)?;
    let log = LogPosition { term: number(35)?, index: number(43)? };
    Some(PeerRow {
        node: number(0)?,
        incarnation: number(8)?,
        vote: StoredVote { term: number(16)?, node: flag(24)?.then_some(candidate), committed: flag(33)? },
        log: flag(34)?.then_some(log),
    })
}

#[cfg(test)]
mod tests;
