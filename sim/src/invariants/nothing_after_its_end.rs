//! `nothing_after_its_end`: no step uses a decision, a capability, a prepared transaction or a marker after its
//! deadline.
//!
//! Each step of an intent consumes what the previous step produced, such as the capability. The check compares its
//! deadline with the state time at the step's leaf.

use std::collections::BTreeMap;

use redlatch_types::Digest;

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "nothing_after_its_end",
    statement: "no step uses a decision, capability, transaction or marker after its deadline",
    reason: "an old permission may rest on facts that have changed",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let mut deadlines: BTreeMap<Digest, u64> = BTreeMap::new();
    for (position, intent_step) in &observed.journal.intent_steps {
        let deadline = intent_step.consumes.and_then(|consumes| deadlines.get(&consumes));
        let now = observed.journal.time_at(*position);
        if let Some(deadline) = deadline.filter(|deadline| now >= **deadline) {
            return Err(format!(
                "{intent_step:?} at {position} consumes a token that expired at {deadline}; state time is {now}"
            ));
        }
        deadlines.insert(intent_step.produces, intent_step.until_ms);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::testing::{intent_step, observed};

    #[test]
    fn rejects_a_step_at_the_deadline() {
        let prepared = intent_step("prepared", "i", None, "transaction");
        let committed = intent_step("committed", "i", Some("transaction"), "marker");
        let mut observed = observed([prepared, committed]);
        observed.journal.clock.insert(1, prepared.until_ms - 1);
        assert_eq!(check(&observed), Ok(()));
        observed.journal.clock.insert(1, prepared.until_ms);
        assert!(check(&observed).is_err());
    }
}
