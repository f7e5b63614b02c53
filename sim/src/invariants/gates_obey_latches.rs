//! `gates_obey_latches`: the gate allows no push in a scope that was latched before the gate asked the nodes.
//!
//! When a ref moves, the nodes' answer may be 2 s old by the gate's clock. That clock may run at half speed, so the
//! check allows 4 s.
//!
//! The claim alone does not protect a push: a repeated claim gets the answer of the first claim, even after a latch. So
//! after the first claim, only the statuses that the gate asks of the nodes can stop the effect.

use super::Invariant;
use crate::observations::{AllowedPush, Fact, RunObservations};

/// How old the nodes' answer can be at most, in microseconds.
const ANSWER_AGE_US_MAX: u64 = 4_000_000;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "gates_obey_latches",
    statement: "the gate allows no push in a scope that was latched before the gate asked the nodes",
    reason: "a stop must reach the ref, and not only the journal",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    for push in &observed.gate.let_through {
        let latch = observed.facts.iter().find(|(position, fact)| forbids_push(observed, push, **position, fact));
        if let Some((position, _)) = latch {
            return Err(format!("{push:?} was allowed, but its scope was latched at {position}"));
        }
    }
    Ok(())
}

/// Whether `fact` is a latch that covers the push, existed before the gate asked, and was not reset before the push.
fn forbids_push(observed: &RunObservations, push: &AllowedPush, position: u64, fact: &Fact) -> bool {
    let Fact::Latched { stop, scopes, .. } = fact else {
        return false;
    };
    let written_us = |position| observed.written.get(position).copied().unwrap_or(u64::MAX);
    let is_reset = || {
        let mut later = observed.facts.range(position..);
        later.any(|(at, fact)| {
            matches!(fact, Fact::Reset(stops) if stops.contains(stop)) && written_us(at) <= push.at_us
        })
    };
    let is_old_enough = written_us(&position).saturating_add(ANSWER_AGE_US_MAX) < push.at_us;
    let push_scopes = observed.scopes_of(push.intent);
    let is_covered = || push_scopes.is_some_and(|it| !it.is_disjoint(scopes));
    is_old_enough && is_covered() && !is_reset()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use redlatch_types::records::RedScope;
    use redlatch_types::{Digest, EventId, IntentDigest, LatchNumber, StopNumber};

    use super::*;

    fn intent(name: &str) -> IntentDigest {
        IntentDigest(Digest::of(name.as_bytes()))
    }

    /// The intent `stopped` is latched at 10 s and, with `reset`, reset at 20 s. The gate allows a push of
    /// the intent `name` at `at_s`.
    fn verdict(name: &str, at_s: u64, reset: bool) -> Result<(), String> {
        let mut observed = RunObservations::default();
        for (position, name) in [(0, "stopped"), (1, "other")] {
            let frozen = Fact::Frozen {
                event: EventId(Digest::ZERO),
                intent: intent(name),
                scopes: BTreeSet::from([RedScope::Intent(intent(name))]),
            };
            observed.facts.insert(position, frozen);
        }
        let latched = Fact::Latched {
            record: Digest::ZERO,
            number: LatchNumber(1),
            stop: StopNumber(1),
            scopes: BTreeSet::from([RedScope::Intent(intent("stopped"))]),
        };
        observed.facts.insert(2, latched);
        observed.written.insert(2, 10_000_000);
        if reset {
            let stops = BTreeSet::from([StopNumber(1)]);
            observed.facts.insert(3, Fact::Reset(stops));
            observed.written.insert(3, 20_000_000);
        }
        observed.gate.let_through.push(AllowedPush {
            at_us: at_s * 1_000_000,
            intent: intent(name),
            asks_actuator: false,
        });
        check(&observed)
    }

    #[test]
    fn rejects_a_latched_push_after_the_answers_lifetime() {
        assert_eq!(verdict("stopped", 14, false), Ok(()));
        assert!(verdict("stopped", 15, false).is_err());
        assert!(verdict("stopped", 19, true).is_err());
        assert_eq!(verdict("stopped", 20, true), Ok(()));
    }

    #[test]
    fn accepts_another_scope() {
        assert_eq!(verdict("other", 15, false), Ok(()));
    }
}
