//! Clock readings. Each tick computes the journal's clock, state time, from the readings of a majority of nodes.

use minicbor::{Decode, Encode};

use crate::ids::{NodeId, RosterEpoch, TickNumber};

/// The reading of one node's clock. Signed with the node's record key. The reading contains the number of
/// the previous tick, so it can be used for only one tick.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ClockReading {
    /// The node.
    #[n(0)]
    pub node_id: NodeId,
    /// Roster in force.
    #[n(1)]
    pub roster_epoch: RosterEpoch,
    /// The tick before the one that this reading is for.
    #[n(2)]
    pub previous_tick: TickNumber,
    /// The node's wall clock, in milliseconds since the Unix epoch.
    #[n(3)]
    pub clock_ms: u64,
}
