//! Checks that the steps of each intent towards its effect happen in order, and that no permission is used twice.
//!
//! ```text
//!   frozen ─intent─▶ authorized ─capability─▶ prepared ─transaction─▶ committed ─marker─┬▶ claimed
//!                                                                                       └▶ reported
//! ```
//!
//! Each step consumes what an earlier step produced. An [`IntentStep`] records both as tokens: digests of the intent,
//! the capability and so on.

use std::collections::BTreeMap;

use redlatch_types::event::Event;
use redlatch_types::records::EffectOutcome;
use redlatch_types::{Canonical, Digest, IntentDigest, MarkerNumber, TransactionId};

/// One step of an intent towards its effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IntentStep {
    /// The name of its event.
    pub step: &'static str,
    /// The intent. `None` if its freeze was not seen.
    pub intent: Option<IntentDigest>,
    /// The token that this step consumes. `None` for a freeze.
    pub consumes: Option<Digest>,
    /// The token that the next step consumes.
    pub produces: Digest,
    /// The deadline of the next step: state time in milliseconds.
    pub until_ms: u64,
}

impl IntentStep {
    /// The step that an event records, if any. `transactions` has the intent of each earlier transaction.
    pub fn of(event: &Event, transactions: &BTreeMap<TransactionId, IntentDigest>) -> Option<IntentStep> {
        let intent_of = |transaction| transactions.get(transaction).copied();
        let (intent, consumes, produces, until_ms) = match event {
            Event::Frozen { digest, intent, .. } => (Some(*digest), None, digest.0, intent.expires_at),
            Event::Authorized { authorization } => {
                let intent = authorization.decision.binding.intent_digest;
                let until = authorization.capability.expires_at.min(authorization.verdict_expires_at);
                (Some(intent), Some(intent.0), authorization.capability_id.0, until)
            }
            Event::Prepared { transaction_id, transaction } => {
                let intent = Some(transaction.binding.intent_digest);
                (intent, Some(transaction.capability_id.0), transaction_id.0, transaction.expires_at)
            }
            Event::Committed { marker } => {
                let produces = marker_token(&marker.transaction_id, marker.marker);
                let consumes = Some(marker.transaction_id.0);
                (Some(marker.intent_digest), consumes, produces, marker.effect_deadline)
            }
            Event::EffectClaimed { transaction_id, marker, envelope, .. } => {
                let consumes = Some(marker_token(transaction_id, *marker));
                (intent_of(transaction_id), consumes, envelope.digest(), u64::MAX)
            }
            Event::RollbackOrdered { order } => {
                let produces = marker_token(&order.transaction_id, order.marker);
                (Some(order.intent_digest), None, produces, u64::MAX)
            }
            Event::EffectReported { transaction_id, envelope, .. } => {
                let outcome = envelope.open::<EffectOutcome>().ok()?;
                let consumes = Some(marker_token(transaction_id, outcome.record().marker));
                (intent_of(transaction_id), consumes, envelope.digest(), u64::MAX)
            }
            _ => return None,
        };
        Some(IntentStep { step: event.word(), intent, consumes, produces, until_ms })
    }

    /// Whether the step needs permission. A freeze and the report of an outcome need none.
    pub fn is_positive(&self) -> bool {
        self.consumes.is_some() && self.step != "effect_reported"
    }
}

/// A claim names both the transaction and the marker's number, so the token has both.
fn marker_token(transaction: &TransactionId, marker: MarkerNumber) -> Digest {
    Digest::of(&(*transaction, marker).to_canonical())
}

/// Checks that each step follows the step that produced its token.
///
/// # Errors
/// The first step that is out of order.
pub fn check_order(steps: &BTreeMap<u64, IntentStep>) -> Result<(), String> {
    // By token: the step that produced it.
    let mut producers: BTreeMap<Digest, &IntentStep> = BTreeMap::new();
    for (position, step) in steps {
        let allowed = allowed_producers(step.step);
        let producer = step.consumes.and_then(|token| producers.get(&token));
        let is_in_order = match producer {
            // A claim or a report names only its transaction, so its intent may be unknown.
            Some(producer) => {
                allowed.contains(&producer.step) && (step.intent.is_none() || step.intent == producer.intent)
            }
            None => allowed.is_empty(),
        };
        if !is_in_order {
            let found = producer.map_or("nothing".to_owned(), |it| format!("{it:?}"));
            return Err(format!(
                "{step:?} at {position} must follow {} of the same intent, but follows {found}",
                allowed.join(" or ")
            ));
        }
        producers.insert(step.produces, step);
    }
    Ok(())
}

/// The steps whose token `step` may consume. Empty for a step that consumes no token: a freeze, and the order to
/// undo an effect.
fn allowed_producers(step: &str) -> &'static [&'static str] {
    match step {
        "authorized" => &["frozen"],
        "prepared" => &["authorized"],
        "committed" => &["prepared"],
        "effect_claimed" => &["committed"],
        "effect_reported" => &["committed", "rollback_ordered"],
        _ => &[],
    }
}

/// Checks that no token is consumed twice. An outcome may be reported again, because an unknown outcome may become
/// known.
///
/// # Errors
/// The first step that consumes a token again.
pub fn check_single_use(steps: &BTreeMap<u64, IntentStep>) -> Result<(), String> {
    let mut consumed_at: BTreeMap<Digest, u64> = BTreeMap::new();
    let intent_steps = steps.iter();
    for (position, intent_step) in intent_steps.filter(|(_, intent_step)| intent_step.is_positive()) {
        let first = intent_step.consumes.and_then(|consumes| consumed_at.insert(consumes, *position));
        if let Some(first) = first {
            return Err(format!("{intent_step:?} at {position} consumes a token that was consumed at {first}"));
        }
    }
    Ok(())
}
