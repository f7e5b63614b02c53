//! `reds_outlive_the_journal`: if a RED was in force when the journal was lost, the next history latches it again.
//! That takes at most 30 s of simulated time after the faults have ended.
//!
//! The leaf with the latch may be among the lost leaves. So after a recovery, the sentinel signs each RED again unless
//! people have reset it.

use std::collections::BTreeSet;

use redlatch_types::records::RedScope;

use super::Invariant;
use crate::observations::{Fact, RunObservations};

/// How long the new latch may take, in microseconds.
const LATCH_TIME_US_MAX: u64 = 30_000_000;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "reds_outlive_the_journal",
    statement: "a RED in force when the journal is lost is latched again within 30 s after the faults have ended",
    reason: "only people end a stop",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let (Some(earlier), Some(faults_ended_us)) = (&observed.earlier, observed.faults_ended_us) else {
        return Ok(());
    };
    if observed.checked_us <= faults_ended_us.saturating_add(LATCH_TIME_US_MAX) {
        return Ok(());
    }
    let new_leaves = || observed.facts.range(observed.kept..).map(|(_, fact)| fact);
    let is_latched_again = |stopped: &BTreeSet<RedScope>| {
        let mut latches = new_leaves().filter_map(latched_scopes);
        latches.any(|scopes| scopes.contains(&RedScope::Everything) || scopes.is_superset(stopped))
    };
    let forgotten = scopes_in_force(earlier).find(|it| !is_latched_again(it));
    match forgotten {
        None => Ok(()),
        Some(scopes) => Err(format!("the lost history had a RED on {scopes:?}, which is not latched again")),
    }
}

fn latched_scopes(fact: &Fact) -> Option<&BTreeSet<RedScope>> {
    match fact {
        Fact::Latched { scopes, .. } => Some(scopes),
        _ => None,
    }
}

/// The scopes of all latches that people have not reset.
fn scopes_in_force(observed: &RunObservations) -> impl Iterator<Item = &BTreeSet<RedScope>> {
    let resets = observed.facts.values().filter_map(|fact| match fact {
        Fact::Reset(stops) => Some(stops),
        _ => None,
    });
    let reset_stops: BTreeSet<_> = resets.flatten().copied().collect();
    observed.facts.values().filter_map(move |fact| match fact {
        Fact::Latched { stop, scopes, .. } if !reset_stops.contains(stop) => Some(scopes),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use redlatch_types::{Digest, LatchNumber, StopNumber};

    use super::*;

    fn latched(number: u64, scope: RedScope) -> Fact {
        Fact::Latched {
            record: Digest::ZERO,
            number: LatchNumber(number),
            stop: StopNumber(number),
            scopes: BTreeSet::from([scope]),
        }
    }

    fn verdict(lost: Vec<Fact>, new: Vec<Fact>) -> Result<(), String> {
        let earlier = RunObservations { facts: (0..).zip(lost).collect(), ..RunObservations::default() };
        check(&RunObservations {
            facts: (0..).zip(new).collect(),
            earlier: Some(Box::new(earlier)),
            faults_ended_us: Some(0),
            checked_us: LATCH_TIME_US_MAX + 1,
            ..RunObservations::default()
        })
    }

    #[test]
    fn rejects_a_forgotten_red() {
        let agent = || RedScope::Subject("agent".parse().expect("the name is valid"));
        let red = latched(1, agent());
        assert!(verdict(vec![red.clone()], vec![]).is_err());
        assert_eq!(verdict(vec![red.clone()], vec![latched(9, agent())]), Ok(()));
        let wider = latched(9, RedScope::Everything);
        assert_eq!(verdict(vec![red.clone()], vec![wider.clone()]), Ok(()));
        assert!(verdict(vec![wider], vec![red.clone()]).is_err());
        let reset = Fact::Reset(BTreeSet::from([StopNumber(1)]));
        assert_eq!(verdict(vec![red, reset], vec![]), Ok(()));
    }
}
