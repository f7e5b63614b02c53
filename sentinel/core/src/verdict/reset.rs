//! Judges resets. A reset is an intent that ends REDs. It needs stricter checks than other intents.
//!
//! The journal gives each RED a *ground*, a numbered reason for the freeze. A reset names the grounds
//! that it ends. Until then, their REDs are *standing*. A rule *trips* when it calls for a RED.
//!
//! ```text
//!   ResetFrozen ─▶ cause stated? · stops on the named grounds complete? · no rule still trips? ─▶ satisfied
//!   GroundsReset, proven ─▶ these REDs have ended ─▶ if a cause is still present, a new RED at once
//! ```
//!
//! The REDs on the grounds that the reset names do not withhold it, because it is meant to end
//! them. Any other RED that covers the reset withholds it. Grounds that this sentinel does not know
//! are left for the journal to check.
//!
//! Rules are checked again for all intents that tripped them, under the current conditions. An
//! expired intent can still trip only a rule with a quota, while that quota is exceeded.

use std::collections::BTreeSet;

use redlatch_types::records::{ActionPayload, Intent, ResetPayload};

use super::{COVERED_BY_RED, Effect, FreezeFacts, Judge, TrippedIntent, merge_reds};
use crate::outbox::OutboxStatus;
use crate::rules::{Case, Epochs, Finding, Outcome, RedCall, finding};

/// Name of the finding about standing REDs, if the intent is a reset.
const RESET: &str = "reset";
/// Name of the same finding for all other intents.
const STANDING: &str = "standing-reds";

/// The outcome for an intent that a standing RED covers. Usually the intent is withheld. But there is no
/// verdict if the sentinel has not read the journal completely up to the intent's epoch. The RED may have been
/// reset before the intent was made, and a final WITHHELD would then be wrong.
fn outcome_if_covered(intent: &Intent, facts: &FreezeFacts<'_>) -> Outcome {
    if intent.autonomy_epoch > facts.epochs.autonomy || facts.may_lack_reset {
        Outcome::CannotJudge
    } else {
        Outcome::Withholds
    }
}

impl Judge {
    /// Raises a new RED for each rule that still trips after a reset. Call this after the outbox has handled
    /// the proof of the reset.
    pub fn handle_reset(&self, epochs: Epochs, outbox_status: OutboxStatus<'_>, out: &mut Vec<Effect>) {
        let new_reds = merge_reds::new_reds(self.still_tripping(epochs), outbox_status);
        out.extend(new_reds.into_iter().map(Effect::Raise));
    }

    /// The finding that follows from the REDs in force.
    pub(super) fn standing_finding(
        &self,
        intent: &Intent,
        outbox_status: OutboxStatus<'_>,
        facts: &FreezeFacts<'_>,
    ) -> Finding {
        if let ActionPayload::ResetFrozen(reset) = &intent.payload {
            let (outcome, text) = self.reset_finding(intent, reset, outbox_status, facts);
            finding(RESET, outcome, &text)
        } else if outbox_status.covers(intent, &[]) {
            let outcome = outcome_if_covered(intent, facts);
            finding(STANDING, outcome, COVERED_BY_RED)
        } else {
            finding(STANDING, Outcome::Satisfied, "no RED covers the intent")
        }
    }

    /// Judges a reset. Returns the outcome, and its reason for people.
    fn reset_finding(
        &self,
        intent: &Intent,
        reset: &ResetPayload,
        outbox_status: OutboxStatus<'_>,
        facts: &FreezeFacts<'_>,
    ) -> (Outcome, String) {
        if reset.cause.as_str().trim().is_empty() {
            let text = "the reset does not state what went wrong and how it was repaired";
            return (Outcome::Withholds, text.to_owned());
        }
        if outbox_status.covers(intent, &reset.grounds) {
            let text = "a RED covers the reset, but the reset does not name its ground";
            return (outcome_if_covered(intent, facts), text.to_owned());
        }
        if let Some(open) = outbox_status.on(&reset.grounds).find(|it| !it.is_over) {
            let text = format!("the stop of RED {} is not complete", open.number);
            return (Outcome::CannotJudge, text);
        }
        // Whether the reset would end a RED whose cause is still present.
        let would_end = |call: &RedCall| {
            let mut ended = outbox_status.on(&reset.grounds);
            ended.any(|it| merge_reds::is_ended_with(it, call))
        };
        let mut tripping = self.still_tripping(facts.epochs);
        tripping.extend(facts.tripping.iter().map(|trip| trip.call.clone()));
        if let Some(call) = tripping.into_iter().find(would_end) {
            let text = format!("the cause is still present: {}", call.reason);
            return (Outcome::Withholds, text);
        }
        if self.has_unkept_trips() && outbox_status.on(&reset.grounds).next().is_some() {
            let text = "too many intents have tripped rules to check them again; wait until they have expired";
            return (Outcome::CannotJudge, text.to_owned());
        }
        (Outcome::Satisfied, "no cause is present any more".to_owned())
    }

    /// The REDs of all rules that still trip, for the intents that tripped them before.
    fn still_tripping(&self, epochs: Epochs) -> Vec<RedCall> {
        let mut calls = Vec::new();
        for digest in &self.trips {
            let judgement = self.judgements.get(digest);
            let kept = judgement.and_then(|it| match &it.tripped {
                Some(TrippedIntent::Kept(intent)) => Some((it.frozen_at, intent)),
                _ => None,
            });
            let Some((frozen_at, intent)) = kept else {
                continue;
            };
            let case = Case {
                intent,
                frozen_at,
                window_end: self.now,
                proven_at: self.now,
                now: self.now,
                epochs,
                evidence_held: &BTreeSet::new(),
                earlier_intents: &self.earlier_intents_of(&intent.proposer_subject_id, digest),
            };
            let wires = self.rules.tripwires.iter();
            let tripping = wires.filter(|wire| wire.still_trips(&case));
            calls.extend(tripping.map(|wire| wire.call(intent)));
        }
        calls
    }

    /// Whether a rule was tripped by an intent whose bytes are not kept. Such an intent cannot be checked
    /// again.
    fn has_unkept_trips(&self) -> bool {
        !self.trips_not_kept.is_empty()
    }
}
