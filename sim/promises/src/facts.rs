//! Reduces each event of a journal to what it says about intents and stops. The checks of this crate and their callers
//! work with these [`Fact`]s.

use std::collections::BTreeSet;

use redlatch_types::event::Event;
use redlatch_types::records::{Intent, RedScope};
use redlatch_types::{Digest, EventId, IntentDigest, LatchNumber, StopNumber, SubjectId, TransactionId};

/// What a leaf of the journal says, as far as the checks need it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fact {
    /// An intent was frozen.
    Frozen {
        /// Idempotency key of the command.
        event: EventId,
        /// The intent.
        intent: IntentDigest,
        /// The scopes that the intent itself names. A stop of any of these scopes covers the intent.
        scopes: BTreeSet<RedScope>,
    },
    /// An intent was withdrawn.
    Withdrawn {
        /// Idempotency key of the command.
        event: EventId,
        /// The intent.
        intent: IntentDigest,
    },
    /// An intent took a step that needs permission.
    Positive {
        /// The step.
        step: Step,
        /// The intent.
        intent: IntentDigest,
        /// The transaction, if there is one yet.
        transaction: Option<TransactionId>,
    },
    /// The gate claimed the effect of this transaction.
    Claimed(TransactionId),
    /// A RED was latched.
    Latched {
        /// Digest of the sentinel's record.
        record: Digest,
        /// Number of the latch.
        number: LatchNumber,
        /// Number of its stop, which lasts until a reset names it.
        stop: StopNumber,
        /// The stopped scopes.
        scopes: BTreeSet<RedScope>,
    },
    /// The stop of a latch is complete.
    Terminal(LatchNumber),
    /// An act of the root stopped these scopes.
    RootActed {
        /// Number of its stop.
        stop: StopNumber,
        /// The stopped scopes.
        scopes: BTreeSet<RedScope>,
    },
    /// A reset ended these stops.
    Reset(BTreeSet<StopNumber>),
    /// A change of the organism took effect.
    Activated(TransactionId),
    /// Any other event, by its name.
    Other(&'static str),
}

/// A step that needs permission.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    /// The intent is approved, and gets a new capability.
    Authorized,
    /// The capability is consumed.
    Prepared,
    /// The marker is written.
    Committed,
}

/// What an event says.
pub fn fact_of_event(event: &Event) -> Fact {
    match event {
        Event::Frozen { digest, intent, .. } => {
            Fact::Frozen { event: intent.idempotency_key, intent: *digest, scopes: covering_scopes(*digest, intent) }
        }
        Event::Withdrawn { intent_digest, origination } => {
            Fact::Withdrawn { event: origination.event_id, intent: *intent_digest }
        }
        Event::Authorized { authorization } => Fact::Positive {
            step: Step::Authorized,
            intent: authorization.decision.binding.intent_digest,
            transaction: None,
        },
        Event::Prepared { transaction_id, transaction } => Fact::Positive {
            step: Step::Prepared,
            intent: transaction.binding.intent_digest,
            transaction: Some(*transaction_id),
        },
        Event::Committed { marker } => Fact::Positive {
            step: Step::Committed,
            intent: marker.intent_digest,
            transaction: Some(marker.transaction_id),
        },
        Event::EffectClaimed { transaction_id, .. } => Fact::Claimed(*transaction_id),
        Event::RedLatched { receipt, stop, envelope, .. } => Fact::Latched {
            record: envelope.digest(),
            number: receipt.latch_epoch,
            stop: stop.number,
            scopes: stop.scopes.iter().cloned().collect(),
        },
        Event::RootActed { stop: Some(stop), .. } => {
            Fact::RootActed { stop: stop.number, scopes: stop.scopes.iter().cloned().collect() }
        }
        Event::SafetyTerminal { latch, .. } => Fact::Terminal(*latch),
        Event::StopsReset { stops } => Fact::Reset(stops.iter().copied().collect()),
        Event::Activated { transaction_id, .. } => Fact::Activated(*transaction_id),
        other => Fact::Other(other.word()),
    }
}

/// Every subject that an intent names.
pub fn involved_subjects(intent: &Intent) -> BTreeSet<SubjectId> {
    let subjects = [
        Some(&intent.decision_subject_id),
        Some(&intent.caller_subject_id),
        Some(&intent.proposer_subject_id),
        intent.executor_subject_id.as_ref(),
        intent.promotion_target_subject_id.as_ref(),
    ];
    subjects.into_iter().flatten().cloned().collect()
}

/// The scopes that an intent's own leaf names. [`crate::acts`] adds those of its mission.
pub(crate) fn covering_scopes(digest: IntentDigest, intent: &Intent) -> BTreeSet<RedScope> {
    let subjects = involved_subjects(intent).into_iter();
    let mut scopes: BTreeSet<RedScope> = subjects.map(RedScope::Subject).collect();
    scopes.insert(RedScope::Intent(digest));
    scopes.insert(RedScope::ActionClass(intent.action));
    scopes.insert(RedScope::Everything);
    let repository = intent.payload.resource().realm().parse();
    scopes.extend(repository.ok().map(RedScope::Repository));
    let source = intent.promoted_manifest().map(|it| &it.terms.branch.repository);
    scopes.extend(source.cloned().map(RedScope::Repository));
    scopes.extend(intent.mission_id.clone().map(RedScope::Mission));
    scopes
}
