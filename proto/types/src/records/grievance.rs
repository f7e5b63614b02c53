//! A node's signed complaint about its Raft leader. A leader could censor REDs, or let the journal's clock stand still.
//! Nodes that complain stop answering the leader, which deposes it.

use std::fmt;

use minicbor::{Decode, Encode};

use crate::bytes::Digest;
use crate::ids::{NodeId, TickNumber};

/// Why a node complains: the leader does not write something that the node has sent it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum GrievanceCause {
    /// The leader does not latch this RED. The digest is that of the signed RED.
    #[n(1)]
    RedNotLatched(#[n(0)] Digest),
    /// The leader writes no tick after this one, although the state has something that expires as time passes.
    #[n(2)]
    ClockStalled(#[n(0)] TickNumber),
}

impl GrievanceCause {
    /// The word for the kind of complaint.
    pub fn word(self) -> &'static str {
        match self {
            GrievanceCause::RedNotLatched(_) => "red_kept",
            GrievanceCause::ClockStalled(_) => "time_kept",
        }
    }
}

impl fmt::Display for GrievanceCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GrievanceCause::RedNotLatched(red) => write!(f, "it does not latch the RED {red}"),
            GrievanceCause::ClockStalled(tick) => {
                write!(f, "it lets time stand still after tick {tick}")
            }
        }
    }
}

/// A node states that it will not answer a leader for a while, and why. Signed with its record key.
///
/// Other nodes do not simply believe it. Another node also stops answering only if it has the same
/// complaint about the same leader itself.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Grievance {
    /// The node that complains.
    #[n(0)]
    pub node_id: NodeId,
    /// The leader.
    #[n(1)]
    pub leader: NodeId,
    /// The term in which it leads. The complaint applies only to this term.
    #[n(2)]
    pub term: u64,
    /// The reason.
    #[n(3)]
    pub cause: GrievanceCause,
    /// Term of the last entry in the node's log. Among the nodes that complain, the one with the
    /// longest log campaigns first.
    #[n(4)]
    pub log_term: u64,
    /// Index of that entry.
    #[n(5)]
    pub log_index: u64,
}
