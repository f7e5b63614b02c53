//! Ticks: move state time, the journal's own clock, by the clocks of a majority of nodes.

use std::collections::BTreeSet;

use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::ClockReading;
use redlatch_types::{Refusal, Signed, TickNumber};

use crate::authority::Authority;
use crate::guard::{Decision, check_scope, governance};
use crate::planted::Bug;

/// Decides a tick, which carries signed clock readings of a majority of the n voters. Up to f = (n-1)/2 clocks may be
/// wrong. So the new state time is the (f+1)-th largest reading, but at least the old state time. State time thus never
/// goes back, and never runs ahead of every honest clock.
pub(super) fn tick(state: &Authority, number: TickNumber, readings: &[Signed<ClockReading>]) -> Decision {
    let governance = governance(state)?;
    if number != state.clock.tick.next() {
        return Err(Refusal::WrongState);
    }
    let mut voters_heard = BTreeSet::new();
    let mut clocks = Vec::new();
    for reading in readings {
        check_scope(governance, reading.scope())?;
        let voter = governance.roster.voter_by_record_key(reading.key()).ok_or(Refusal::Unauthorized)?;
        let record = reading.record();
        let is_current = record.node_id == voter.node_id
            && record.roster_epoch == governance.roster.roster_epoch
            && (record.previous_tick == state.clock.tick || Bug::AnyReadingCounts.planted());
        if !is_current || !voters_heard.insert(voter.node_id) {
            return Err(Refusal::TimeStale);
        }
        clocks.push(record.clock_ms);
    }
    if clocks.len() < governance.roster.majority() {
        return Err(Refusal::TimeStale);
    }
    let time = state_time(state.clock.state_time, governance.roster.voters().count(), clocks);
    let envelopes = readings.iter().map(|r| r.envelope().clone()).collect();
    Ok((
        vec![Event::Ticked { tick: number, state_time: time, readings: envelopes }],
        Acceptance::Ticked { tick: number, state_time: time },
    ))
}

/// The new state time. `clocks` has a reading from at least a majority of the `voters`.
fn state_time(previous: u64, voters: usize, mut clocks: Vec<u64>) -> u64 {
    clocks.sort_unstable_by(|a, b| b.cmp(a));
    let faulty_clocks_max = (voters - 1) / 2;
    clocks.get(faulty_clocks_max).map_or(previous, |reading| previous.max(*reading))
}

#[cfg(test)]
mod tests {
    use super::state_time;

    #[test]
    fn one_of_three_clocks_cannot_move_time_ahead_of_the_honest_ones() {
        assert_eq!(state_time(0, 3, vec![100, 101, u64::MAX]), 101);
        assert_eq!(state_time(0, 3, vec![100, u64::MAX]), 100);
        assert_eq!(state_time(0, 5, vec![100, 101, 102, u64::MAX, u64::MAX]), 102);
    }

    #[test]
    fn time_never_goes_back() {
        assert_eq!(state_time(500, 3, vec![1, 2, 3]), 500);
    }
}
