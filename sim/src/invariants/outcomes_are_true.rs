//! `outcomes_are_true`: what a gate reports about an effect is what happened to its ref.
//!
//! A report of `Done` follows a move, and no move follows a report of `Failed`. No intent moves a ref twice.
//! The start of a guarded call counts as a move.
//! A rollback is `Done` if the ref is back, or never moved. A failed rollback may still succeed later.

use std::collections::BTreeSet;

use redlatch_types::records::OutcomeKind;

use super::Invariant;
use crate::journal::ReportedOutcome;
use crate::observations::{RefMove, RunObservations};

pub(super) const INVARIANT: Invariant = Invariant {
    id: "outcomes_are_true",
    statement: "what a gate reports about an effect is what happened to its ref, and no intent moves a ref twice",
    reason: "a stop can undo only the landings that the journal knows",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let moved = &observed.gate.moved;
    let mut intents = BTreeSet::new();
    let mut forward_moves = moved.iter().filter(|it| !it.is_rollback);
    if let Some(second) = forward_moves.find(|it| !intents.insert(it.intent)) {
        return Err(format!("{second:?} is the second move by its intent"));
    }
    let is_landing_or_call =
        |intent| observed.journal.landings.contains_key(intent) || observed.gate.calls.contains(intent);
    // Skip all reports in a world without a gate. There, simulated people report effects, and no ref moves.
    let reported = observed.journal.reported.iter().filter(|_| observed.gate.is_present);
    for (position, reported) in reported.filter(|(_, reported)| is_landing_or_call(&reported.intent)) {
        let reported_us = observed.written.get(position).copied().unwrap_or(u64::MAX);
        if let Some(what) = find_contradiction(moved, reported, reported_us) {
            return Err(format!("{reported:?} at {position}: {what}"));
        }
    }
    Ok(())
}

/// Describes how the moves of the refs contradict an outcome that was reported at `reported_us`. `None` if they agree.
fn find_contradiction(moved: &[RefMove], reported: &ReportedOutcome, reported_us: u64) -> Option<&'static str> {
    let find_move = |is_rollback| {
        let mut moves = moved.iter();
        moves.find(|ref_move| ref_move.intent == reported.intent && ref_move.is_rollback == is_rollback)
    };
    let precedes_report = |found: Option<&RefMove>| found.is_some_and(|ref_move| ref_move.at_us <= reported_us);
    let (forward, back) = (find_move(false), find_move(true));
    match (reported.is_rollback, reported.outcome) {
        (false, OutcomeKind::Done) if !precedes_report(forward) => Some("its ref has not moved"),
        (false, OutcomeKind::Failed) if forward.is_some() => Some("its ref moves nevertheless"),
        (true, OutcomeKind::Done) if precedes_report(forward) && !precedes_report(back) => Some("its ref is not back"),
        (true, OutcomeKind::Failed) if precedes_report(back) => Some("its ref is back"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use redlatch_gate::rules::binding::RequestedMove;
    use redlatch_types::records::Text;
    use redlatch_types::{Bytes, Digest, IntentDigest};

    use super::*;
    use crate::journal::Landing;

    const INTENT: IntentDigest = IntentDigest(Digest::ZERO);

    fn moved(at_us: u64, is_rollback: bool) -> RefMove {
        RefMove { at_us, intent: INTENT, is_rollback }
    }

    /// Checks an outcome that was reported at time 10.
    fn verdict(moved: &[RefMove], outcome: OutcomeKind, is_rollback: bool) -> Result<(), String> {
        let mut observed = RunObservations::default();
        observed.gate.moved = moved.to_vec();
        observed.gate.is_present = true;
        let landing = Landing {
            wanted: RequestedMove {
                reference: Text::lossy("refs/heads/main"),
                old: Bytes(vec![]),
                new: Bytes(vec![1; 20]),
            },
            is_committed: true,
        };
        observed.journal.landings.insert(INTENT, landing);
        let reported = ReportedOutcome { intent: INTENT, outcome, is_rollback };
        observed.journal.reported.insert(3, reported);
        observed.written.insert(3, 10);
        check(&observed)
    }

    #[test]
    fn rejects_an_outcome_that_did_not_happen() {
        use OutcomeKind::{Done, Failed, OutcomeUnknown};
        assert_eq!(verdict(&[moved(5, false)], Done, false), Ok(()));
        assert!(verdict(&[moved(11, false)], Done, false).is_err());
        assert!(verdict(&[], Done, false).is_err());
        assert_eq!(verdict(&[], Failed, false), Ok(()));
        assert!(verdict(&[moved(11, false)], Failed, false).is_err());
        assert_eq!(verdict(&[moved(11, false)], OutcomeUnknown, false), Ok(()));
    }

    #[test]
    fn rejects_a_rollback_report_that_differs_from_the_ref() {
        use OutcomeKind::{Done, Failed};
        assert_eq!(verdict(&[], Done, true), Ok(()));
        assert!(verdict(&[moved(5, false)], Done, true).is_err());
        let back = [moved(5, false), moved(7, true)];
        assert_eq!(verdict(&back, Done, true), Ok(()));
        assert!(verdict(&back, Failed, true).is_err());
        let later = [moved(5, false), moved(11, true)];
        assert_eq!(verdict(&later, Failed, true), Ok(()));
    }

    #[test]
    fn rejects_a_second_move_by_one_intent() {
        let again = [moved(5, false), moved(7, true), moved(9, false)];
        assert!(verdict(&again, OutcomeKind::Done, false).is_err());
    }
}
