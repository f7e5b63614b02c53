//! `time_goes_on`: state time keeps up with the true time, whichever clock readings the leader puts into its ticks.
//!
//! While state time stands still, no capability and no prepared transaction expires. A hostile leader can hold the time
//! back until the other nodes depose it, which takes less than 45 s. During faults they may be unable to depose it. So
//! the check looks only at ticks that are written more than 45 s after the faults have ended.

use super::Invariant;
use crate::observations::RunObservations;

/// How long the others may take to depose the leader, in microseconds.
const DEPOSE_TIME_US_MAX: u64 = 45_000_000;
/// How far a tick may be behind the true time, in milliseconds.
const BEHIND_MS_MAX: u64 = 10_000;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "time_goes_on",
    statement: "no tick is more than 10 s behind the true time, from 45 s after the end of the faults",
    reason: "nothing expires while state time stands still",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let clock = &observed.journal.clock;
    // The run began at the time of the genesis.
    let (Some(faults_ended_us), Some(begun_ms)) = (observed.faults_ended_us, clock.values().next()) else {
        return Ok(());
    };
    for (position, tick_ms) in clock {
        let written_us = observed.written.get(position).copied().unwrap_or(0);
        let true_ms = begun_ms + written_us / 1_000;
        let behind_ms = true_ms.saturating_sub(*tick_ms);
        if written_us > faults_ended_us.saturating_add(DEPOSE_TIME_US_MAX) && behind_ms > BEHIND_MS_MAX {
            return Err(format!("the tick at {position} is {behind_ms} ms behind the true time"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks a tick that was written `written_s` seconds after the run began, and is `behind_s` seconds
    /// late. The faults ended after 5 s.
    fn verdict(written_s: u64, behind_s: u64) -> Result<(), String> {
        let mut observed = RunObservations { faults_ended_us: Some(5_000_000), ..RunObservations::default() };
        observed.journal.clock.insert(0, 1_000_000);
        let said_s = 1_000 + written_s - behind_s;
        observed.journal.clock.insert(7, said_s * 1_000);
        observed.written.insert(7, written_s * 1_000_000);
        check(&observed)
    }

    #[test]
    fn rejects_a_late_tick_after_the_time_limit() {
        assert_eq!(verdict(50, 50), Ok(()));
        assert_eq!(verdict(51, 10), Ok(()));
        assert!(verdict(51, 11).is_err());
    }
}
