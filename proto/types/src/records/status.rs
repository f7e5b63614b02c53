//! The signed status: one node's fresh answer whether a stop covers an intent, and whether the intent's effect may be
//! made. Before the node answers, it applies everything that was committed when the call began. This makes the answer
//! linearizable.

use std::fmt;

use minicbor::{Decode, Encode};

use super::base::{Mode, words};
use crate::bytes::Digest;
use crate::ids::{
    AutonomyEpoch, ConstitutionEpoch, IntentDigest, KeyEpoch, LatchNumber, MarkerNumber, NodeId, RosterEpoch,
    TickNumber,
};

words! {
    /// Whether a stop covers the requested scope. Actions are permitted only in a free scope.
    ScopeState {
        /// The scope is neither latched nor frozen, and no RED for it waits for its latch.
        1 Free "free",
        /// A RED is latched in the scope.
        2 Latched "latched",
        /// The scope is frozen.
        3 Frozen "frozen",
        /// The node has a RED that is not latched yet.
        4 RedHeld "red_held",
    }
}

words! {
    /// State of the requested effect.
    EffectState {
        /// The request named no effect, or the boot policy forbids this node to confirm the claim.
        1 NotAsked "not_asked",
        /// The transaction is committed and the deadline has not passed. The executor may claim the
        /// effect.
        2 Outstanding "outstanding",
        /// The effect must not be made: it is not committed, too late, or already finished.
        3 NotOutstanding "not_outstanding",
        /// The effect is claimed and not finished. The executor may make it.
        4 Claimed "claimed",
    }
}

/// One node's statement. Signed with its record key. The client's nonce proves that it is fresh.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct NodeStatement {
    /// The node.
    #[n(0)]
    pub node_id: NodeId,
    /// The client's nonce.
    #[n(1)]
    pub nonce: Digest,
    /// The intent in the request.
    #[n(2)]
    pub intent_digest: Option<IntentDigest>,
    /// State of the intent's scope. Without an intent, the state of everything.
    #[n(3)]
    pub scope: ScopeState,
    /// State of the intent's effect.
    #[n(4)]
    pub effect: EffectState,
    /// Number of the effect's commit marker. 0 if there is none.
    #[n(5)]
    pub marker: MarkerNumber,
    /// Mode in force.
    #[n(6)]
    pub active_mode: Mode,
    /// Autonomy epoch in force.
    #[n(7)]
    pub autonomy_epoch: AutonomyEpoch,
    /// Constitution version in force.
    #[n(8)]
    pub constitution_epoch: ConstitutionEpoch,
    /// Roster in force.
    #[n(9)]
    pub roster_epoch: RosterEpoch,
    /// Epoch of the quorum's key. 0 if there is none.
    #[n(10)]
    pub quorum_key_epoch: KeyEpoch,
    /// Highest latch number. 0 if there is none.
    #[n(11)]
    pub latch_epoch: LatchNumber,
    /// History of the journal.
    #[n(12)]
    pub history: u64,
    /// Number of leaves in the tree when the node answered.
    #[n(13)]
    pub tree_size: u64,
    /// Last tick.
    #[n(14)]
    pub tick: TickNumber,
    /// State time.
    #[n(15)]
    pub state_time: u64,
}
