//! `calls_run_once`: no effector claims a call that repeats an earlier call, if the call's rule about repeats
//! forbids that. The exception is a second run that the caller asks for and persons decide.
//!
//! The earlier call forbids a repeat from its claim on. That ends when the call fails, or when it was done and the
//! rule's time has passed since.
//! The check reads only the effector's reports, because no scenario lets persons resolve a call.

use redlatch_types::IntentDigest;
use redlatch_types::records::{AuthorityVariant, OutcomeKind};

use super::Invariant;
use crate::journal::Journal;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "calls_run_once",
    statement: "a call with a rule repeats no open, unknown or recently done call, unless persons decide a second run",
    reason: "otherwise two agents refund one order twice",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let journal = &observed.journal;
    let mut claimed: Vec<IntentDigest> = Vec::new();
    for (position, step) in journal.intent_steps.iter().filter(|(_, it)| it.step == "effect_claimed") {
        let Some(intent) = step.intent.filter(|it| journal.calls.contains_key(it)) else {
            continue;
        };
        let payload = &journal.calls[&intent];
        let rule = &payload.call.repeat_rule;
        // It is enough that the intent requires persons. `decisions_rest_on_votes` checks that they really decide.
        let is_second_run = payload.call.is_again && journal.variants.get(&intent) == Some(&AuthorityVariant::Human);
        let is_repeated = |first: &IntentDigest| {
            rule.are_same(payload, &journal.calls[first])
                && rule.window_ms().is_some_and(|window_ms| forbids_repeat(journal, *first, *position, window_ms))
        };
        if let Some(first) = claimed.iter().find(|it| !is_second_run && is_repeated(it)) {
            return Err(format!("intent {intent} is claimed at {position}, and repeats intent {first}"));
        }
        claimed.push(intent);
    }
    Ok(())
}

/// Whether the claimed call `intent` still forbids a repeat at `position`. A call without a reported outcome does.
fn forbids_repeat(journal: &Journal, intent: IntentDigest, position: u64, window_ms: u64) -> bool {
    let last_report =
        journal.reported.range(..position).rfind(|(_, report)| report.intent == intent && !report.is_rollback);
    last_report.is_none_or(|(at, report)| match report.outcome {
        OutcomeKind::Done => journal.time_at(position) < journal.time_at(*at) + window_ms,
        OutcomeKind::Failed => false,
        OutcomeKind::OutcomeUnknown => true,
    })
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::{CALLS, CallPayload, ExternalResource, GuardedCall, RepeatRule, Text};
    use redlatch_types::{Bytes, Digest};

    use super::*;
    use crate::journal::ReportedOutcome;
    use crate::journal::testing::intent_step;
    use crate::organism::{REPOSITORY, parse_name};

    /// A call that runs once within a second.
    fn call(action: &str, is_again: bool) -> GuardedCall {
        let action = parse_name(action);
        let call = GuardedCall::new(action, Digest::ZERO, Vec::new(), Vec::new());
        GuardedCall {
            is_again,
            ..call.with_repeat_rule(&RepeatRule::Once { within_seconds: 1, identified_by: Vec::new() })
        }
    }

    /// A refund is claimed, and has this outcome at time 0. Then `next`, which `by` has decided, is claimed at `at_ms`.
    fn holds(outcome: Option<OutcomeKind>, next: GuardedCall, by: AuthorityVariant, at_ms: u64) -> bool {
        let intent = |name: &str| IntentDigest(Digest::of(name.as_bytes()));
        let mut observed = RunObservations::default();
        let journal = &mut observed.journal;
        for (position, name, call) in [(0, "first", call("refund", false)), (3, "next", next)] {
            let resource = ExternalResource { realm: parse_name(REPOSITORY), path: Text::lossy(CALLS) };
            journal.calls.insert(intent(name), CallPayload::new(resource, Bytes::default(), call));
            journal.variants.insert(intent(name), by);
            journal.intent_steps.insert(position, intent_step("effect_claimed", name, None, name));
        }
        if let Some(outcome) = outcome {
            journal.reported.insert(1, ReportedOutcome { intent: intent("first"), outcome, is_rollback: false });
        }
        journal.clock.insert(2, at_ms);
        check(&observed).is_ok()
    }

    #[test]
    fn rejects_a_repeat_until_the_first_call_has_failed_or_its_time_has_passed() {
        for (outcome, at_ms, is_allowed) in [
            (None, 1_000, false),
            (Some(OutcomeKind::OutcomeUnknown), 1_000, false),
            (Some(OutcomeKind::Done), 999, false),
            (Some(OutcomeKind::Done), 1_000, true),
            (Some(OutcomeKind::Failed), 0, true),
        ] {
            let repeat = call("refund", false);
            assert_eq!(holds(outcome, repeat, AuthorityVariant::Human, at_ms), is_allowed, "{outcome:?} at {at_ms}");
        }
    }

    #[test]
    fn accepts_another_call_and_a_call_without_a_rule() {
        assert!(holds(None, call("deploy", false), AuthorityVariant::AgentQuorum, 0));
        assert!(holds(
            None,
            call("refund", false).with_repeat_rule(&RepeatRule::Unstated),
            AuthorityVariant::AgentQuorum,
            0
        ));
    }

    #[test]
    fn accepts_a_second_run_only_if_persons_decide_it() {
        assert!(holds(None, call("refund", true), AuthorityVariant::Human, 0));
        assert!(!holds(None, call("refund", true), AuthorityVariant::AgentQuorum, 0));
    }
}
