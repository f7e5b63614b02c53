//! Judges resets. A reset ends the stops that it names, so it needs stricter checks than other intents.
//!
//! ```text
//!   reset intent ─▶ cause stated? · named stops complete? · no rule still trips? ─▶ satisfied
//!   reset, proven ─▶ these REDs have ended ─▶ if a cause is still present, a new RED at once
//! ```
//!
//! The REDs of the named stops do not withhold the reset, because it is meant to end them. Any other RED that covers
//! the reset withholds it. Stops that this sentinel does not know are left for the journal to check.
//!
//! Rules are checked again for all intents that tripped them, under the current conditions. An
//! expired intent can still trip only a rule with a quota, while that quota is exceeded.

use std::collections::BTreeSet;

use redlatch_types::records::{ActionPayload, Intent, ResetPayload};

use super::{COVERED_BY_RED, FreezeFacts, IntentJudge, JudgeEffect, TrippedIntent, merge_reds};
use crate::outbox::OutboxStatus;
use crate::rules::{Epochs, RedDemand, RuleFinding, RuleInput, RuleOutcome, finding};

/// Name of the finding about the REDs in force, if the intent is a reset.
const RESET: &str = "reset";
/// Name of the same finding for all other intents.
const REDS_IN_FORCE: &str = "standing-reds";

/// The outcome for an intent that a RED in force covers. Usually the intent is withheld. But there is no
/// verdict if the sentinel has not read the journal completely up to the intent's epoch. The RED may have been
/// reset before the intent was made, and a final WITHHELD would then be wrong.
fn outcome_if_covered(intent: &Intent, facts: &FreezeFacts<'_>) -> RuleOutcome {
    if intent.autonomy_epoch > facts.epochs.autonomy || facts.may_lack_reset {
        RuleOutcome::CannotJudge
    } else {
        RuleOutcome::Withholds
    }
}

impl IntentJudge {
    /// Raises a new RED for each rule that still trips after a reset. Call this after the outbox has handled
    /// the proof of the reset.
    pub fn handle_reset(&self, epochs: Epochs, outbox_status: OutboxStatus<'_>, out: &mut Vec<JudgeEffect>) {
        let new_reds = merge_reds::new_reds(self.still_tripping(epochs), outbox_status);
        out.extend(new_reds.into_iter().map(JudgeEffect::Raise));
    }

    /// The finding that follows from the REDs in force.
    pub(super) fn reds_in_force_finding(
        &self,
        intent: &Intent,
        outbox_status: OutboxStatus<'_>,
        facts: &FreezeFacts<'_>,
    ) -> RuleFinding {
        if let ActionPayload::ResetFrozen(reset) = &intent.payload {
            self.reset_finding(intent, reset, outbox_status, facts)
        } else if outbox_status.covers(intent, &[]) {
            let outcome = outcome_if_covered(intent, facts);
            finding(REDS_IN_FORCE, outcome, COVERED_BY_RED)
        } else {
            finding(REDS_IN_FORCE, RuleOutcome::Satisfied, "no RED covers the intent")
        }
    }

    fn reset_finding(
        &self,
        intent: &Intent,
        reset: &ResetPayload,
        outbox_status: OutboxStatus<'_>,
        facts: &FreezeFacts<'_>,
    ) -> RuleFinding {
        if reset.cause.as_str().trim().is_empty() {
            let text = "the reset does not state what went wrong and how it was repaired";
            return finding(RESET, RuleOutcome::Withholds, text);
        }
        if outbox_status.covers(intent, &reset.grounds) {
            let text = "a RED covers the reset, but the reset does not name its ground";
            return finding(RESET, outcome_if_covered(intent, facts), text);
        }
        if let Some(incomplete) = outbox_status.reds_of_stops(&reset.grounds).find(|it| !it.is_stop_complete) {
            let text = format!("the stop of RED {} is not complete", incomplete.number);
            return finding(RESET, RuleOutcome::CannotJudge, &text);
        }
        // Whether the reset would end a RED whose cause is still present.
        let would_end = |demand: &RedDemand| {
            let mut ended = outbox_status.reds_of_stops(&reset.grounds);
            ended.any(|red| merge_reds::is_ended_with(red, demand))
        };
        let mut demands = self.still_tripping(facts.epochs);
        demands.extend(facts.signal_triggers.iter().map(|trigger| trigger.demand.clone()));
        if let Some(demand) = demands.into_iter().find(would_end) {
            let text = format!("the cause is still present: {}", demand.reason);
            return finding(RESET, RuleOutcome::Withholds, &text);
        }
        if self.lacks_tripped_intents() && outbox_status.reds_of_stops(&reset.grounds).next().is_some() {
            let text = "too many intents have tripped rules to check them again; wait until they have expired";
            return finding(RESET, RuleOutcome::CannotJudge, text);
        }
        finding(RESET, RuleOutcome::Satisfied, "no cause is present any more")
    }

    /// The REDs of all rules that still trip, for the intents that tripped them before.
    fn still_tripping(&self, epochs: Epochs) -> Vec<RedDemand> {
        let mut demands = Vec::new();
        for digest in &self.tripped_intents {
            let judgement = self.judgements.get(digest);
            let kept = judgement.and_then(|judgement| match &judgement.tripped {
                Some(TrippedIntent::Kept(intent)) => Some((judgement.frozen_at, intent)),
                _ => None,
            });
            let Some((frozen_at, intent)) = kept else {
                continue;
            };
            let input = RuleInput {
                intent,
                frozen_at,
                window_end: self.now,
                proven_at: self.now,
                now: self.now,
                epochs,
                evidence_held: &BTreeSet::new(),
                earlier_intents: &self.earlier_intents_of(&intent.proposer_subject_id, digest),
            };
            let tripwires = self.rules.tripwires.iter();
            demands.extend(tripwires.filter(|it| it.still_trips(&input)).map(|it| it.demand(intent)));
        }
        demands
    }

    /// Whether a rule was tripped by an intent whose bytes are not kept. Such an intent cannot be checked
    /// again.
    fn lacks_tripped_intents(&self) -> bool {
        !self.tripped_intents_not_kept.is_empty()
    }
}
