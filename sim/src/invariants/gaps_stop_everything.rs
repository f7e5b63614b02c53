//! `gaps_stop_everything`: a RED stops everything, and not only its own scope, if its predecessors are
//! missing or if it does not fit into the sentinel's chain.
//!
//! A RED contains a number and the hash of its predecessors.

use super::Invariant;
use crate::journal::Stop;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "gaps_stop_everything",
    statement: "a RED that does not follow its predecessor stops everything",
    reason: "the scope of a missing RED is unknown",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let only_own_scope = Stop::Latched { in_order: false, everything: false };
    let mut stops = observed.journal.stops.iter();
    match stops.find(|(_, stop)| **stop == only_own_scope) {
        None => Ok(()),
        Some((position, _)) => Err(format!("the latch at {position} stops only its own scope")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_a_narrow_stop_after_a_gap() {
        let verdict = |in_order, everything| {
            let mut observed = RunObservations::default();
            let latched = Stop::Latched { in_order, everything };
            observed.journal.stops.insert(4, latched);
            check(&observed)
        };
        assert_eq!(verdict(true, false), Ok(()));
        assert_eq!(verdict(false, true), Ok(()));
        assert!(verdict(false, false).is_err());
    }
}
