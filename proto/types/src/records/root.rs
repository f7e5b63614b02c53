//! Acts of the offline root key, including the act of a recovery. Also the two statements that a node signs itself and
//! that need no decision: the feature level that it supports, and its return after a lost disk.

use minicbor::{Decode, Encode};

use super::base::Text;
use super::genesis::ClientIdentity;
use super::governance::SafetyKernel;
use super::human::EnrolledKey;
use super::roster::Roster;
use crate::bytes::{Bytes, Digest, PublicKey};
use crate::ids::{HumanKeyId, Name, NodeId, OutboxEpoch, RosterEpoch};
use crate::limits::{FIXED_MARGIN_LEVEL, RECOVERY_MARGIN_MAX};
use crate::sign::Envelope;

/// An act by which the root replaces what the safety kernel pins: a lost sentinel, actuator or root
/// key, or the allowed builds. It can also replace the keys of persons. The act raises the organism
/// epoch, leaves everything stopped and gives no grant. An act that only adds builds or repositories
/// stops nothing and keeps the epoch. Signed with the root key in force.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RootAct {
    /// Number of the act. Starts at 1 and has no gaps.
    #[n(0)]
    pub number: u64,
    /// Digest of the replaced kernel.
    #[n(1)]
    pub previous_kernel_digest: Digest,
    /// The new kernel.
    #[n(2)]
    pub kernel: SafetyKernel,
    /// The new roster. It contains the parties that the new kernel pins, and the successor of each replaced node or
    /// verifier.
    #[n(3)]
    pub roster: Roster,
    /// Last known root hash of the old sentinel's outbox, if the sentinel is replaced.
    #[n(4)]
    pub old_outbox_root: Option<Digest>,
    /// The reason, for people.
    #[n(5)]
    pub reason: Text,
    /// The persons after the act. Absent if the act changes no person. Builds below
    /// [`crate::limits::APPROVAL_LEVEL`] cannot read it.
    #[n(6)]
    pub persons: Option<ReplacedPersons>,
    /// Lists of allowed builds that the act extends. If the act adds builds or policies, the journal accepts no other
    /// change in it. Not encoded if empty. Builds below [`crate::limits::APPROVAL_LEVEL`] cannot
    /// read it.
    #[n(7)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub added_builds: Vec<AddedPin>,
    /// Policies of the sentinel that allow more repositories. Not encoded if empty. Builds below
    /// [`crate::limits::APPROVAL_LEVEL`] cannot read it.
    #[n(8)]
    #[cbor(skip_if = "Vec::is_empty")]
    pub added_policies: Vec<AddedPin>,
    /// Present if the act is a recovery, which begins a new history from a backup. A running journal refuses such an
    /// act, so it takes effect only in the restored store of a node. Not encoded if absent. Builds that do not support
    /// recoveries cannot read it.
    #[n(9)]
    pub recovery: Option<JournalRecovery>,
}

/// Size and Merkle root of a journal: what nodes and witnesses sign, without the journal's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct JournalTreeHead {
    /// Number of leaves.
    #[n(0)]
    pub size: u64,
    /// RFC 6962 root over those leaves.
    #[n(1)]
    pub root: Digest,
}

/// How a journal continues after its nodes have lost it. The new history keeps the leaves of a
/// backup, and the act with this record is its next leaf.
///
/// The leaves after the backup are lost. They may have issued numbers for markers, epochs and acts, and these numbers
/// must not be used again. No leaf raises a counter by more than one, so the count of lost leaves limits how far a
/// counter has risen. All counters continue after [`last_number`](Self::last_number), which is above that limit.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct JournalRecovery {
    /// Number of the new history.
    #[n(0)]
    pub history: u64,
    /// The leaves that the new history keeps.
    #[n(1)]
    pub kept: JournalTreeHead,
    /// The last tree head of the earlier history that any party still knows. If it is larger than
    /// `kept`, leaves are lost.
    #[n(2)]
    pub last_seen: JournalTreeHead,
    /// A number that no counter of the earlier history has reached. It includes a margin for lost leaves that no party
    /// has reported: half of it, or a billion if that is less. The act and its roster both get the number `last_number + 1`.
    #[n(3)]
    pub last_number: u64,
    /// Number of the last known entry in the outbox of the roster's sentinel. 0 for a new sentinel.
    #[n(4)]
    pub outbox_epoch: OutboxEpoch,
    /// Root hash of the outbox after that entry.
    #[n(5)]
    pub outbox_root: Digest,
    /// Number of acts of the root before this one.
    #[n(6)]
    pub root_acts: u64,
    /// The acts of the root that the backup lacks, in order, including earlier recoveries. They apply as if the journal
    /// contained them, so a replaced root key stays replaced. An act is listed even if a surviving party has its leaf,
    /// because the proof that readers need for that leaf is lost.
    #[n(7)]
    pub earlier_acts: Vec<Envelope>,
    /// Subjects that were revoked or got a new key after the kept leaves. A subject without
    /// `revoked_at` gets the key in its entry.
    #[n(8)]
    pub subjects: Vec<ClientIdentity>,
    /// Approval keys that were revoked after the kept leaves.
    #[n(9)]
    pub revoked_keys: Vec<HumanKeyId>,
}

impl JournalRecovery {
    /// The lowest `last_number` after known leaves whose counters have `reached` this value. `None` on overflow.
    pub fn last_number_min(reached: u64, feature_level: u64) -> Option<u64> {
        let margin_max = if feature_level >= FIXED_MARGIN_LEVEL { RECOVERY_MARGIN_MAX } else { u64::MAX };
        reached.checked_add(reached.min(margin_max))
    }

    /// The margin for unreported lost leaves that every accepted act has, at every feature level.
    pub fn margin(&self) -> u64 {
        (self.last_number / 2).min(RECOVERY_MARGIN_MAX)
    }
}

/// A longer list of builds, or a policy that allows more repositories. The roster has only the
/// digests of these texts, so the act contains the texts themselves.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct AddedPin {
    /// Name of the sentinel or actuator in the roster.
    #[n(0)]
    pub party: Name,
    /// The latest list or policy that the roster pins before the act.
    #[n(1)]
    pub earlier: Bytes,
    /// The new list or policy. It contains every build or repository of `earlier`.
    #[n(2)]
    pub later: Bytes,
}

/// What an act of the root gives to persons who lost their keys.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ReplacedPersons {
    /// The persons' subjects, of kind `human` or `operator`. Each is new, or replaces the subject with
    /// the same name. All other subjects stay.
    #[n(0)]
    pub subjects: Vec<ClientIdentity>,
    /// All approval keys after the act. Every earlier approval key is revoked.
    #[n(1)]
    pub human_keys: Vec<EnrolledKey>,
}

impl RootAct {
    /// Whether the act replaces the sentinel, so that a new chain of REDs begins. The journal
    /// accepts an act only if this is true exactly when the new roster changes the sentinel's key.
    pub fn replaces_sentinel(&self) -> bool {
        self.old_outbox_root.is_some()
    }

    /// Whether the act only adds builds or repositories. It then stops nothing and voids nothing.
    pub fn only_adds_pins(&self) -> bool {
        let adds_none = self.added_builds.is_empty() && self.added_policies.is_empty();
        self.recovery.is_none() && !adds_none
    }
}

/// A node states which feature level its build supports. Signed with its record key.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct FeatureSupport {
    /// The node.
    #[n(0)]
    pub node_id: NodeId,
    /// Roster in force.
    #[n(1)]
    pub roster_epoch: RosterEpoch,
    /// The level.
    #[n(2)]
    pub feature_level: u64,
}

/// A node that lost its disk returns as a learner with the same key. Signed with its record key.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Rejoin {
    /// The node.
    #[n(0)]
    pub node_id: NodeId,
    /// Roster in force.
    #[n(1)]
    pub roster_epoch: RosterEpoch,
    /// Number of the node's latest start. It must be higher than every start number of this node that its peers have
    /// seen.
    #[n(2)]
    pub incarnation: u64,
    /// The node's record key, which signs this record.
    #[n(3)]
    pub record_key: PublicKey,
}
