//! An event of the journal whose receipt was verified. The type guarantees the check.
//!
//! ```text
//!   receipt + trust policy ──ProvenEvent::of──▶ ProvenEvent ──▶ sentinel, actuator or gate acts on it
//! ```
//!
//! The sentinel and the actuator trust no single node. They act on a latch, a stored attempt at a stop or the end of a
//! stop only if a majority of the roster's nodes has signed a tree head that includes the leaf. That is enough for
//! events that permit nothing, such as a frozen intent or a stop. Commit markers, resets, and changes of who is
//! trusted need the policy's whole quorum, which includes the witnesses.
//!
//! The proof says that the leaf is in the journal. It does not say what came after it.

use crate::checkpoint::Origin;
use crate::codec::{Canonical, NotCanonical};
use crate::event::Event;
use crate::policy::{Policy, RequiredSigners};
use crate::receipt::{self, Receipt, ReceiptError, VerifiedReceipt};

/// Why a receipt does not prove an event.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotProven {
    /// The leaf is not an event that this build knows.
    #[error("the leaf is not an event: {0}")]
    NotAnEvent(#[from] NotCanonical),
    /// The policy does not accept the receipt.
    #[error(transparent)]
    Receipt(#[from] ReceiptError),
}

/// Returns who must have signed the tree head when a client asks for a receipt of `event`. For a frozen intent and for
/// the events of a stop, the nodes are enough. Every other event needs the policy's quorum. So does `None`, which
/// stands for an event that this build cannot read.
///
/// [`ProvenEvent::of`] is less strict: it needs the quorum only for events that permit something or widen trust.
pub fn required_signers(event: Option<&Event>) -> RequiredSigners {
    if event.is_some_and(|event| event.is_stop() || matches!(event, Event::Frozen { .. })) {
        RequiredSigners::Nodes
    } else {
        RequiredSigners::Quorum
    }
}

/// An event of the journal with its position. Only [`ProvenEvent::of`] creates one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProvenEvent {
    event: Event,
    origin: Origin,
    index: u64,
}

/// The result of [`ProvenEvent::with_proof`].
#[derive(Debug)]
pub struct EventWithProof {
    /// The event.
    pub event: ProvenEvent,
    /// What its receipt proves.
    pub verified: VerifiedReceipt,
}

impl ProvenEvent {
    /// Verifies a receipt. The kind of event decides which group must have signed.
    ///
    /// # Errors
    /// [`NotProven`] if the leaf is not an event, or if the policy does not accept the receipt.
    pub fn of(receipt: &Receipt, policy: &Policy) -> Result<ProvenEvent, NotProven> {
        ProvenEvent::with_proof(receipt, policy).map(|it| it.event)
    }

    /// Like [`ProvenEvent::of`]. Also returns what the receipt proves, with the time of its tree head.
    pub fn with_proof(receipt: &Receipt, policy: &Policy) -> Result<EventWithProof, NotProven> {
        let event = Event::from_canonical(&receipt.leaf)?;
        let required_signers = if event.needs_witnesses() { RequiredSigners::Quorum } else { RequiredSigners::Nodes };
        let verified = receipt::verify_for(receipt, policy, required_signers)?;
        let event = ProvenEvent { event, origin: verified.origin, index: verified.index };
        Ok(EventWithProof { event, verified })
    }

    /// The event.
    pub fn event(&self) -> &Event {
        &self.event
    }

    /// The journal that contains the event.
    pub fn origin(&self) -> &Origin {
        &self.origin
    }

    /// Zero-based position of the leaf.
    pub fn index(&self) -> u64 {
        self.index
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bytes::Digest;
    use crate::event::StateRoot;
    use crate::ids::{LatchNumber, MarkerNumber, OutboxEpoch, RosterEpoch, StopNumber, TickNumber, TransactionId};
    use crate::merkle::leaf_hash;
    use crate::policy::fixtures::Organism;
    use crate::receipt::TlogProof;

    #[test]
    fn outsiders_accept_only_freezes_and_stops_from_nodes_alone() {
        let id = TransactionId(Digest::ZERO);
        let stop = Event::SafetyTerminal { latch: LatchNumber(1), transaction_id: id };
        assert_eq!(required_signers(Some(&stop)), RequiredSigners::Nodes);
        let positive = Event::EffectWithheld { transaction_id: id, marker: MarkerNumber(1) };
        assert_eq!(required_signers(Some(&positive)), RequiredSigners::Quorum);
        let audit = Event::RedChained { outbox_epoch: OutboxEpoch(1), outbox_root: Digest::ZERO };
        assert_eq!(required_signers(Some(&audit)), RequiredSigners::Quorum);
        assert_eq!(required_signers(None), RequiredSigners::Quorum);
    }

    #[test]
    fn events_that_widen_trust_need_the_witnesses() {
        let organism = Organism::production();
        let proven = |event: &Event, witnesses: &[usize]| {
            let leaf = event.to_canonical();
            let checkpoint = organism.checkpoint(1, leaf_hash(&leaf));
            let proof =
                TlogProof { index: 0, hashes: Vec::new(), tree_head: organism.head(&checkpoint, &[0, 1], witnesses) };
            ProvenEvent::of(&Receipt { leaf, proof }, &organism.policy()).is_ok()
        };
        let reset = Event::StopsReset { stops: vec![StopNumber(1)] };
        assert!(!proven(&reset, &[]) && !proven(&reset, &[0, 1]));
        assert!(proven(&reset, &[0, 1, 2]));
        let subject = |revoked| crate::records::ClientIdentity {
            subject_id: "deputy".parse().unwrap(),
            actor_kind: crate::records::ActorKind::Operator,
            public_key: crate::SigningKey::from_seed([1; 32]).public_key(),
            app_host_identity: crate::records::Text::default(),
            enrollment_evidence: crate::Digest::ZERO,
            scopes: Vec::new(),
            issuer: "governor".parse().unwrap(),
            created_at: 1,
            revoked_at: revoked,
            person: None,
            admission: None,
        };
        let changed = |revoked| Event::SubjectChanged { subject: Box::new(subject(revoked)) };
        assert!(!proven(&changed(None), &[0, 1]) && proven(&changed(None), &[0, 1, 2]));
        assert!(proven(&changed(Some(2)), &[]), "a revocation needs no witnesses");
        let root = StateRoot {
            authority_digest: crate::Digest::ZERO,
            term: 1,
            index: 1,
            roster_epoch: RosterEpoch(1),
            size: 0,
        };
        for event in
            [Event::Ticked { tick: TickNumber(1), state_time: 1, readings: Vec::new() }, Event::StateRoot { root }]
        {
            assert!(proven(&event, &[]), "{}", event.word());
        }
    }
}
