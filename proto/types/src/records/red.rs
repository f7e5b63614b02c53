//! RED: a stop that the sentinel signs, as an entry of the numbered hash chain in its outbox.
//!
//! The journal always latches a correctly signed RED of its organism. Readers therefore accept an inner verdict that
//! they do not fully understand. The unknown part makes the stop wider, never narrower.

use std::fmt;
use std::str::FromStr;

use minicbor::{Decode, Encode};

use super::base::{ActionClass, Text};
use crate::bytes::{Bytes, Digest, PublicKey};
use crate::codec::Canonical;
use crate::ids::{IntentDigest, LatchNumber, MissionId, Name, OutboxEpoch, SubjectId};
use crate::mandate::NegativeVerb;

/// One signed entry of the sentinel's outbox. Entries are numbered without gaps, and each contains
/// the hash of the chain before it.
///
/// The record does not say whether the entry was delivered. Only the sentinel stores that.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RedRecord {
    /// Number of the entry. Starts at 1 and has no gaps.
    #[n(0)]
    pub outbox_epoch: OutboxEpoch,
    /// Outbox root before this entry. [`Digest::ZERO`] for the first entry.
    #[n(1)]
    pub previous_outbox_root_digest: Digest,
    /// Canonical bytes of a [`RedVerdict`]. If they cannot be decoded, the RED stops everything.
    #[n(2)]
    pub red_verdict: Bytes,
    /// The intent that the RED is about, if any.
    #[n(3)]
    pub source_intent_digest: Option<IntentDigest>,
    /// Outbox root after this entry: [`RedRecord::root_after`].
    #[n(4)]
    pub signed_outbox_root_digest: Digest,
    /// Highest entry number that the sentinel has also stored elsewhere.
    #[n(5)]
    pub protected_latest_outbox_epoch: OutboxEpoch,
}

impl RedRecord {
    /// Digest of the verdict's bytes.
    pub fn red_verdict_digest(&self) -> Digest {
        Digest::of(&self.red_verdict.0)
    }

    /// The outbox root after an entry with this number, verdict and source, if the root was
    /// `previous` before.
    pub fn root_after(
        previous: &Digest,
        number: OutboxEpoch,
        red_verdict_digest: &Digest,
        source: Option<&IntentDigest>,
    ) -> Digest {
        let source = source.map_or(Digest::ZERO, |s| s.0);
        Digest::of_parts(&[
            b"redlatch/v1/outbox-root\0",
            &previous.0,
            &number.0.to_be_bytes(),
            &red_verdict_digest.0,
            &source.0,
        ])
    }

    /// Whether the stated root follows from the entry's other fields.
    pub fn has_valid_root(&self) -> bool {
        self.signed_outbox_root_digest
            == RedRecord::root_after(
                &self.previous_outbox_root_digest,
                self.outbox_epoch,
                &self.red_verdict_digest(),
                self.source_intent_digest.as_ref(),
            )
    }
}

/// What the sentinel wants to stop. The fields accept unknown numbers, and these make the stop
/// wider (see [`crate::mandate`]).
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RedVerdict {
    /// Unique id. For an order, see [`RedVerdict::id_of_order`].
    #[n(0)]
    pub verdict_id: Digest,
    /// Number of the [`RedScope`] variant.
    #[n(1)]
    pub scope_kind: u64,
    /// Canonical bytes of the scope's identifier. Empty for `everything`.
    #[n(2)]
    pub scope_value: Bytes,
    /// What the stop should do in addition to the freeze, as the numbers of `NegativeVerb` values.
    #[n(3)]
    pub negative_verbs: Vec<u64>,
    /// Digest of the requested rollback plan. The intent must bind the same plan.
    #[n(4)]
    pub rollback_candidate_plan_digest: Option<Digest>,
    /// The reason, for people.
    #[n(5)]
    pub reason: Text,
    /// For an order, the time at which it has arrived, by the sentinel's clock. Otherwise the last state time that the
    /// sentinel knew.
    #[n(6)]
    pub issued_at: u64,
}

impl RedVerdict {
    /// Returns the verdict id of a RED that an officer (a person or operator) has ordered. Its first half is derived
    /// from the order's id, and its second half from the officer's name. The name cannot have a field of its own: an
    /// earlier build could not read such a RED, and would stop everything.
    pub fn id_of_order(order_id: &Digest, officer: &SubjectId) -> Digest {
        with_officer(Digest::of(&order_id.0), officer)
    }

    /// Whether the sentinel has raised this RED on an order of this subject.
    pub fn is_ordered_by(&self, subject: &SubjectId) -> bool {
        with_officer(self.verdict_id, subject) == self.verdict_id
    }
}

/// Replaces the second half of `id` with the second half of a digest of the officer's name.
fn with_officer(mut id: Digest, officer: &SubjectId) -> Digest {
    let name = Digest::of_parts(&[b"redlatch/v1/red-officer\0", officer.as_str().as_bytes()]);
    id.0[16..].copy_from_slice(&name.0[16..]);
    id
}

/// What a RED covers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum RedScope {
    /// One intent.
    #[n(1)]
    Intent(#[n(0)] IntentDigest),
    /// One mission.
    #[n(2)]
    Mission(#[n(0)] MissionId),
    /// One subject and its grants.
    #[n(3)]
    Subject(#[n(0)] SubjectId),
    /// One class of actions.
    #[n(4)]
    ActionClass(#[n(0)] ActionClass),
    /// Everything.
    #[n(5)]
    Everything,
    /// All actions on one repository. Below [`crate::limits::ADMISSION_LEVEL`] the journal stops
    /// everything instead.
    #[n(6)]
    Repository(#[n(0)] Name),
}

impl RedScope {
    /// The scope's number in a [`RedVerdict`].
    pub fn verdict_kind(&self) -> u64 {
        match self {
            RedScope::Intent(_) => 1,
            RedScope::Mission(_) => 2,
            RedScope::Subject(_) => 3,
            RedScope::ActionClass(_) => 4,
            RedScope::Everything => 5,
            RedScope::Repository(_) => 6,
        }
    }

    /// The scope's bytes in a [`RedVerdict`].
    pub fn verdict_value(&self) -> Bytes {
        match self {
            RedScope::Intent(id) => Bytes(id.to_canonical()),
            RedScope::Mission(id) => Bytes(id.to_canonical()),
            RedScope::Subject(id) => Bytes(id.to_canonical()),
            RedScope::ActionClass(class) => Bytes(class.to_canonical()),
            RedScope::Everything => Bytes::default(),
            RedScope::Repository(name) => Bytes(name.to_canonical()),
        }
    }

    /// The scope for the number and bytes of a verdict. `None` if this build does not know them.
    pub fn from_kind_and_value(kind: u64, value: &Bytes) -> Option<RedScope> {
        match kind {
            1 => IntentDigest::from_canonical(&value.0).ok().map(RedScope::Intent),
            2 => MissionId::from_canonical(&value.0).ok().map(RedScope::Mission),
            3 => SubjectId::from_canonical(&value.0).ok().map(RedScope::Subject),
            4 => ActionClass::from_canonical(&value.0).ok().map(RedScope::ActionClass),
            5 if value.0.is_empty() => Some(RedScope::Everything),
            6 => Name::from_canonical(&value.0).ok().map(RedScope::Repository),
            _ => None,
        }
    }
}

/// Writes the scope as `intent:DIGEST`, `mission:NAME`, `subject:NAME`, `action:CLASS`,
/// `repository:NAME` or `everything`.
impl fmt::Display for RedScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RedScope::Intent(id) => write!(f, "intent:{id}"),
            RedScope::Mission(id) => write!(f, "mission:{id}"),
            RedScope::Subject(id) => write!(f, "subject:{id}"),
            RedScope::ActionClass(class) => write!(f, "action:{class}"),
            RedScope::Everything => f.write_str("everything"),
            RedScope::Repository(name) => write!(f, "repository:{name}"),
        }
    }
}

/// The text is not a scope.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not intent:DIGEST, mission:NAME, subject:NAME, action:CLASS, repository:NAME or everything")]
pub struct NotAScope(String);

impl FromStr for RedScope {
    type Err = NotAScope;

    fn from_str(text: &str) -> Result<RedScope, NotAScope> {
        let scope = match text.split_once(':') {
            None if text == "everything" => Some(RedScope::Everything),
            Some(("intent", id)) => id.parse().ok().map(RedScope::Intent),
            Some(("mission", id)) => id.parse().ok().map(RedScope::Mission),
            Some(("subject", id)) => id.parse().ok().map(RedScope::Subject),
            Some(("action", class)) => class.parse().ok().map(RedScope::ActionClass),
            Some(("repository", name)) => name.parse().ok().map(RedScope::Repository),
            _ => None,
        };
        scope.ok_or_else(|| NotAScope(text.chars().take(80).collect()))
    }
}

/// The sentinel confirms that it knows that a stop is complete.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct OutboxAck {
    /// The latch.
    #[n(0)]
    pub latch: LatchNumber,
    /// Number of the RED's outbox entry.
    #[n(1)]
    pub outbox_epoch: OutboxEpoch,
    /// The key that signs the outbox.
    #[n(2)]
    pub sentinel_key: PublicKey,
}

/// A person's order to the sentinel to raise RED. Signed by an enrolled operator or person. The
/// sentinel obeys every authentic order without further approval.
///
/// Unlike a RED, an order must be fully understood. If this build does not understand it, the
/// sentinel refuses it at once, and the person can order a wider stop.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct RaiseOrder {
    /// Unique id. A repeated order is answered with the RED of the first one.
    #[n(0)]
    pub order_id: Digest,
    /// What to stop.
    #[n(1)]
    pub scope: RedScope,
    /// What the stop should do besides freezing the scope and raising the autonomy epoch, ascending.
    #[n(2)]
    pub verbs: Vec<NegativeVerb>,
    /// Digest of the plan that the intent binds, if the order asks for a rollback.
    #[n(3)]
    pub rollback_candidate_plan_digest: Option<Digest>,
    /// The reason, for people.
    #[n(4)]
    pub reason: Text,
}
