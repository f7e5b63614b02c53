//! Converts a leaf of the journal, which is one encoded event, into a [`Fact`] for the invariants and into a
//! line of the trace.

use redlatch_promises::facts::fact_of_event;
use redlatch_types::event::Event;
use redlatch_types::records::VerifierVote;
use redlatch_types::{Canonical, Digest, Envelope, IntentDigest, VerifierId};

use crate::observations::Fact;
use crate::trace::{What, Word};

/// What a leaf says. An unreadable leaf becomes [`Fact::Other`].
pub fn of(leaf: &[u8]) -> Fact {
    match Event::from_canonical(leaf) {
        Ok(event) => fact_of_event(&event),
        Err(_) => Fact::Other("unreadable"),
    }
}

/// The trace's line for a leaf: the event's name, and what the event is about.
pub fn leaf_event(position: u64, leaf: &[u8]) -> What {
    let (word, about) = match Event::from_canonical(leaf) {
        Ok(event) => (event.word(), about(&event)),
        Err(_) => ("unreadable", String::new()),
    };
    What::Leaf { position, word: Word(word.to_owned()), about }
}

/// The details that follow an event's name in the trace. They begin with a space, unless they are empty.
fn about(event: &Event) -> String {
    let short = |intent: &IntentDigest| intent.to_string()[..12].to_owned();
    match event {
        Event::Frozen { digest: intent, intent: record, .. } => {
            format!(" {} by {}", short(intent), record.caller_subject_id)
        }
        Event::Withdrawn { intent_digest: intent, .. }
        | Event::Aborted { intent_digest: intent, .. }
        | Event::Declined { intent_digest: intent, .. } => {
            format!(" {}", short(intent))
        }
        Event::Authorized { authorization } => format!(" {}", short(&authorization.decision.binding.intent_digest)),
        Event::Prepared { transaction, .. } => format!(" {}", short(&transaction.binding.intent_digest)),
        Event::Committed { marker } => format!(" marker {} on {}", marker.marker, short(&marker.intent_digest)),
        Event::EffectClaimed { marker, .. } => format!(" marker {marker}"),
        Event::RedLatched { receipt, stop, .. } => {
            let scopes: Vec<String> = stop.scopes.iter().map(ToString::to_string).collect();
            format!(" {} of {}", receipt.latch_epoch, scopes.join(" "))
        }
        Event::SafetyTerminal { latch, .. } | Event::OutboxAcknowledged { latch, .. } => {
            format!(" {latch}")
        }
        Event::StopsReset { stops } => {
            let stops: Vec<String> = stops.iter().map(ToString::to_string).collect();
            format!(" of grounds {}", stops.join(" "))
        }
        Event::Mission { record } => {
            format!(" {} {} {}", record.mission.id(), record.event_number, record.change.word())
        }
        Event::Queue { record, .. } => {
            let change = record.end().map_or((&record.change).into(), |end| end.cause.word());
            format!(" {} {change}", &record.request_id.to_string()[..12])
        }
        Event::Evidence { act, origination: by } => format!(" {} by {}", act.word(), by.subject_id),
        _ => String::new(),
    }
}

/// Whether a node always cosigns the head right after this leaf, even while it has a RED that is not latched.
/// It does so for every step of a stop and for a new roster.
pub fn is_always_cosigned(leaf: &[u8]) -> bool {
    // `EpochPublished` does not count, because an amendment publishes an epoch too. If a stop publishes the epoch, the
    // stop's marker is written with it, and that marker counts.
    Event::from_canonical(leaf).is_ok_and(|event| match event {
        Event::EpochPublished { .. } => false,
        Event::RosterChanged { .. } => true,
        event => event.is_stop(),
    })
}

/// The votes that a decision counts: verifier, intent and digest of the signed vote. Empty if the leaf is not a
/// decision.
pub fn counted(leaf: &[u8]) -> Vec<(VerifierId, IntentDigest, Digest)> {
    let Ok(Event::Authorized { authorization: authorized }) = Event::from_canonical(leaf) else {
        return Vec::new();
    };
    let open = |vote: &Envelope| {
        let signed = vote.open::<VerifierVote>().ok()?;
        let record = signed.record();
        Some((record.verifier_id.clone(), record.intent_digest, vote.digest()))
    };
    authorized.votes().iter().filter_map(open).collect()
}
