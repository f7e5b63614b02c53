//! `red_reaches_terminal`: every RED that the sentinel has accepted is latched, and its stop completes
//! exactly once. That takes at most 30 s of simulated time after the faults have ended.

use std::collections::BTreeMap;

use redlatch_types::LatchNumber;

use super::Invariant;
use crate::observations::{Fact, RunObservations};

/// How long a stop may take to complete, in microseconds.
const COMPLETION_TIME_US_MAX: u64 = 30_000_000;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "red_reaches_terminal",
    statement: "the stop of every accepted RED completes once, within 30 s after the faults have ended",
    reason: "a failed attempt must not leave a stop unfinished",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let mut completed_at: BTreeMap<LatchNumber, u64> = BTreeMap::new();
    let mut latches = BTreeMap::new();
    for (position, fact) in &observed.facts {
        match fact {
            Fact::Latched { record, number, .. } => {
                latches.insert(*record, *number);
            }
            Fact::Terminal(number) => {
                if let Some(before) = completed_at.insert(*number, *position) {
                    return Err(format!("the stop of {number:?} completes twice, at {before} and {position}"));
                }
            }
            _ => {}
        }
    }
    let Some(faults_ended_us) = observed.faults_ended_us else {
        return Ok(());
    };
    for raised in &observed.raised {
        let latch = latches.get(&raised.record);
        let is_complete = latch.is_some_and(|number| completed_at.contains_key(number));
        // The time starts at the end of the faults or at the RED, whichever is later.
        let is_late = observed.checked_us > faults_ended_us.max(raised.at_us).saturating_add(COMPLETION_TIME_US_MAX);
        if is_late && !is_complete {
            let state = latch.map_or("it is not latched".to_owned(), |it| format!("its latch is {it}"));
            return Err(format!("the stop of {raised:?} is not complete; {state}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;

    use super::*;
    use crate::observations::RaisedSeen;

    fn observed(facts: Vec<Fact>, checked_us: u64) -> RunObservations {
        RunObservations {
            facts: (0..).zip(facts).collect(),
            raised: vec![RaisedSeen { at_us: 5_000_000, record: Digest::of(b"red") }],
            faults_ended_us: Some(7_000_000),
            checked_us,
            ..RunObservations::default()
        }
    }

    fn latched() -> Fact {
        Fact::Latched {
            record: Digest::of(b"red"),
            number: LatchNumber(1),
            stop: redlatch_types::StopNumber(1),
            scopes: std::collections::BTreeSet::new(),
        }
    }

    #[test]
    fn rejects_a_red_that_is_not_terminal_in_time() {
        let (soon, is_late) = (37_000_000, 37_000_001);
        let end = Fact::Terminal(LatchNumber(1));
        assert_eq!(check(&observed(vec![], soon)), Ok(()));
        assert!(check(&observed(vec![], is_late)).is_err());
        assert!(check(&observed(vec![latched()], is_late)).is_err());
        let other = Fact::Terminal(LatchNumber(2));
        assert!(check(&observed(vec![latched(), other], is_late)).is_err());
        assert_eq!(check(&observed(vec![latched(), end], is_late)), Ok(()));
    }

    #[test]
    fn accepts_pending_stops_while_faults_continue() {
        let mut faulty = observed(vec![], u64::MAX);
        faulty.faults_ended_us = None;
        assert_eq!(check(&faulty), Ok(()));
    }

    #[test]
    fn rejects_a_stop_that_completes_twice() {
        let end = Fact::Terminal(LatchNumber(1));
        assert!(check(&observed(vec![latched(), end.clone(), end], 0)).is_err());
    }
}
