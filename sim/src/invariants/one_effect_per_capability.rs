//! `one_effect_per_capability`: an intent is decided once, its capability is consumed once, and the effect of
//! its marker is claimed once.

use redlatch_promises::steps;

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "one_effect_per_capability",
    statement: "an intent has one decision, a capability one transaction, and a marker one claim",
    reason: "one decision permits one action",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    steps::check_single_use(&observed.journal.intent_steps)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::testing::{intent_step, observed};

    #[test]
    fn rejects_a_second_claim_and_accepts_a_second_report() {
        let claim = |produces| intent_step("effect_claimed", "i", Some("marker"), produces);
        let report = |produces| intent_step("effect_reported", "i", Some("marker"), produces);
        let once = [claim("one"), report("unknown"), report("done")];
        assert_eq!(check(&observed(once)), Ok(()));
        assert!(check(&observed([claim("one"), claim("other")])).is_err());
    }
}
