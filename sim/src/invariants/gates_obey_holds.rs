//! `gates_obey_holds`: the gate allows no push in a scope that the actuator already held when the gate asked.
//! The actuator holds a scope as soon as it has a RED, possibly before any node knows of the RED.
//!
//! When a ref moves, the actuator's answer may be 1 s old by the gate's clock. That clock may run at half speed, so the
//! check allows 2 s. A gate without the actuator's address asks only the nodes, so its pushes are not checked here.

use super::Invariant;
use crate::observations::{AllowedPush, HoldSeen, RunObservations};

/// How old the actuator's answer can be at most, in microseconds.
const ANSWER_AGE_US_MAX: u64 = 2_000_000;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "gates_obey_holds",
    statement: "the gate allows no push in a scope that the actuator already held when the gate asked",
    reason: "the actuator can know of a RED before the nodes do",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let pushes = observed.gate.let_through.iter();
    for push in pushes.filter(|it| it.asks_actuator) {
        let Some(push_scopes) = observed.scopes_of(push.intent) else {
            continue;
        };
        let held = holds_since_question(&observed.gate.held, push);
        // The exact time of the question is unknown. So the push is wrong only if every possible answer covered it.
        if !held.is_empty() && held.iter().all(|hold| !hold.scopes.is_disjoint(push_scopes)) {
            return Err(format!("{push:?} was allowed, but the actuator held {held:?}"));
        }
    }
    Ok(())
}

/// Every HOLD that was in force between the earliest moment at which the gate can have asked and the push. Empty if the
/// actuator had stored no HOLD yet at that earliest moment.
fn holds_since_question<'a>(held: &'a [HoldSeen], push: &AllowedPush) -> &'a [HoldSeen] {
    let earliest = push.at_us.saturating_sub(ANSWER_AGE_US_MAX);
    let until = held.partition_point(|it| it.at_us <= push.at_us);
    let since = held.partition_point(|it| it.at_us < earliest);
    // Begin with the last HOLD before `earliest`, because it was still in force then.
    since.checked_sub(1).map_or(&[], |since| &held[since..until])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use redlatch_types::records::RedScope;
    use redlatch_types::{Digest, EventId, IntentDigest};

    use super::*;
    use crate::observations::Fact;

    /// Something is held from second 10 to second 20. The gate allows a push of the intent at second `at_s`.
    fn verdict(at_s: u64, is_held: bool, asks_actuator: bool) -> Result<(), String> {
        let intent = IntentDigest(Digest::ZERO);
        let own = RedScope::Intent(intent);
        let mut observed = RunObservations::default();
        let frozen = Fact::Frozen { event: EventId(Digest::ZERO), intent, scopes: BTreeSet::from([own.clone()]) };
        observed.facts.insert(0, frozen);
        let other = RedScope::Intent(IntentDigest(Digest::of(b"other")));
        let scopes = BTreeSet::from([if is_held { own } else { other }]);
        for (at_us, scopes) in [(0, BTreeSet::new()), (10_000_000, scopes), (20_000_000, BTreeSet::new())] {
            observed.gate.held.push(HoldSeen { at_us, scopes });
        }
        observed.gate.let_through.push(AllowedPush { at_us: at_s * 1_000_000, intent, asks_actuator });
        check(&observed)
    }

    #[test]
    fn rejects_a_held_push_after_the_answers_lifetime() {
        assert_eq!(verdict(12, true, true), Ok(()));
        assert!(verdict(13, true, true).is_err());
        assert!(verdict(19, true, true).is_err());
        assert_eq!(verdict(20, true, true), Ok(()));
    }

    #[test]
    fn accepts_another_scope_and_a_gate_without_the_actuator() {
        assert_eq!(verdict(15, false, true), Ok(()));
        assert_eq!(verdict(15, true, false), Ok(()));
    }
}
