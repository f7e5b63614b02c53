//! `steps_in_order`: an intent is decided, prepared, committed and claimed in this order.

use redlatch_promises::steps;

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "steps_in_order",
    statement: "every step of an intent follows the previous step, and an effect follows its own marker",
    reason: "each step checks conditions that the next one relies on",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    steps::check_order(&observed.journal.intent_steps)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::testing::{intent_step, observed};

    #[test]
    fn accepts_all_steps_in_order() {
        let steps = [
            intent_step("frozen", "i", None, "i"),
            intent_step("authorized", "i", Some("i"), "capability"),
            intent_step("prepared", "i", Some("capability"), "transaction"),
            intent_step("committed", "i", Some("transaction"), "marker"),
            intent_step("effect_claimed", "i", Some("marker"), "claim"),
            intent_step("effect_reported", "i", Some("marker"), "report"),
            intent_step("rollback_ordered", "i", None, "undo marker"),
            intent_step("effect_reported", "i", Some("undo marker"), "undo report"),
        ];
        assert_eq!(check(&observed(steps)), Ok(()));
    }

    #[test]
    fn rejects_a_skipped_decision() {
        let frozen = intent_step("frozen", "i", None, "i");
        for consumed in [None, Some("i"), Some("capability")] {
            let prepared = intent_step("prepared", "i", consumed, "transaction");
            assert!(check(&observed([frozen, prepared])).is_err(), "{consumed:?}");
        }
    }

    #[test]
    fn rejects_a_capability_of_another_intent() {
        let mut steps = [
            intent_step("frozen", "other", None, "other"),
            intent_step("authorized", "other", Some("other"), "capability"),
            intent_step("prepared", "other", Some("capability"), "transaction"),
        ];
        assert_eq!(check(&observed(steps)), Ok(()));
        steps[2] = intent_step("prepared", "i", Some("capability"), "transaction");
        assert!(check(&observed(steps)).is_err());
    }
}
