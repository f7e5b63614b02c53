//! `red_never_lost`: every RED that the sentinel has signed is latched exactly once when the run has settled.
//!
//! The sentinel delivers a RED until it sees the latch. So once the faults have ended and the nodes agree, no latch may
//! be missing, even if the first deliveries got no answer.

use std::collections::BTreeMap;

use redlatch_types::Digest;

use super::Invariant;
use crate::observations::{Fact, RunObservations};

pub(super) const INVARIANT: Invariant = Invariant {
    id: "red_never_lost",
    statement: "every signed RED is latched exactly once when the run has settled",
    reason: "the sender of a confirmed RED relies on the stop",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let mut latches: BTreeMap<Digest, Vec<u64>> = BTreeMap::new();
    for (position, fact) in &observed.facts {
        if let Fact::Latched { record, .. } = fact {
            latches.entry(*record).or_default().push(*position);
        }
    }
    if let Some((record, positions)) = latches.iter().find(|(_, at)| at.len() > 1) {
        return Err(format!("RED {record} is latched more than once, at {positions:?}"));
    }
    let missing = observed.promises.reds.iter().find(|red| !latches.contains_key(&red.record));
    match missing {
        Some(red) if !observed.final_journals.is_empty() => Err(format!("{red:?} is not latched")),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use redlatch_types::records::RedScope;

    use super::*;
    use crate::observations::FinalJournal;
    use crate::oracle::RedSent;

    fn settled() -> FinalJournal {
        FinalJournal { leaves: Vec::new(), state: Digest::ZERO }
    }

    fn observed(latched: &[u64]) -> RunObservations {
        let record = Digest::of(b"red");
        let mut observed = RunObservations::default();
        observed.promises.reds.push(RedSent { record, scope: RedScope::Everything });
        for position in latched {
            let latched = Fact::Latched {
                record,
                number: redlatch_types::LatchNumber(*position),
                stop: redlatch_types::StopNumber(1),
                scopes: BTreeSet::from([RedScope::Everything]),
            };
            observed.facts.insert(*position, latched);
        }
        observed
    }

    #[test]
    fn rejects_a_missing_latch_after_the_faults() {
        let mut open = observed(&[]);
        assert_eq!(check(&open), Ok(()));
        open.final_journals.insert(1, settled());
        assert!(check(&open).is_err());
        let mut latched = observed(&[9]);
        latched.final_journals.insert(1, settled());
        assert_eq!(check(&latched), Ok(()));
    }

    #[test]
    fn rejects_a_red_that_is_latched_twice() {
        assert!(check(&observed(&[9, 12])).is_err());
    }
}
