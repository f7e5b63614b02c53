//! `reds_outlive_the_sentinel`: if the actuator holds a scope when the root replaces the sentinel, the journal has a
//! latch of that scope before persons reset.
//!
//! The root's act itself stops everything until that reset. This is not enough, because it does not tell persons which
//! scopes a RED had stopped.

use redlatch_types::records::RedScope;

use super::Invariant;
use crate::observations::{Fact, RunObservations};

pub(super) const INVARIANT: Invariant = Invariant {
    id: "reds_outlive_the_sentinel",
    statement: "a scope that the actuator holds when the sentinel is replaced is latched before the next reset",
    reason: "persons must not end a stop that they have never seen",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    for (acted_at, _) in observed.journal.replacements.acts.iter().filter(|(_, it)| it.has_sentinel) {
        let mut later = observed.facts.range(*acted_at..);
        let Some((reset_at, _)) = later.find(|(_, it)| matches!(it, Fact::Reset(_))) else {
            continue;
        };
        let acted_us = observed.written.get(acted_at).copied().unwrap_or_default();
        // The HOLD that was in force at the time of the act.
        let held = observed.gate.held.iter().rfind(|it| it.at_us <= acted_us);
        for scope in held.into_iter().flat_map(|it| &it.scopes).filter(|it| **it != RedScope::Everything) {
            let mut earlier = observed.facts.range(..*reset_at);
            if !earlier.any(|(_, fact)| matches!(fact, Fact::Latched { scopes, .. } if scopes.contains(scope))) {
                return Err(format!("the actuator held {scope}, which has no latch before the reset at {reset_at}"));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use redlatch_types::{Digest, IntentDigest, LatchNumber, StopNumber};

    use super::*;
    use crate::observations::HoldSeen;
    use crate::replacement::Replaced;

    #[test]
    fn accepts_a_reset_only_after_the_latch() {
        let scopes = BTreeSet::from([RedScope::Intent(IntentDigest(Digest::ZERO))]);
        let mut observed = RunObservations::default();
        observed.gate.held.push(HoldSeen { at_us: 0, scopes: scopes.clone() });
        observed.journal.replacements.acts.insert(5, Replaced { has_sentinel: true, ..Replaced::default() });
        observed.facts.insert(7, Fact::Reset(BTreeSet::new()));
        assert!(check(&observed).is_err());
        let latch = Fact::Latched { record: Digest::ZERO, number: LatchNumber(1), stop: StopNumber(2), scopes };
        observed.facts.insert(6, latch);
        assert_eq!(check(&observed), Ok(()));
    }
}
