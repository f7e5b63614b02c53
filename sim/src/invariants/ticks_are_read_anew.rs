//! `ticks_are_read_anew`: every clock reading in a tick was made for that tick.
//!
//! A tick sets state time, the journal's own clock, from signed clock readings of several nodes. A leader could
//! otherwise reuse old readings and hold state time back.

use redlatch_types::TickNumber;

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "ticks_are_read_anew",
    statement: "every clock reading in a tick was made after the previous tick",
    reason: "old readings could hold state time back",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    for (position, tick) in &observed.journal.ticks {
        let previous_tick = TickNumber(tick.number.0.saturating_sub(1));
        let mut readings = tick.read_after.iter();
        if let Some((node, after)) = readings.find(|(_, after)| **after != previous_tick) {
            let number = tick.number;
            return Err(format!("tick {number} at {position} has a reading that node {node} made after tick {after}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use redlatch_types::NodeId;

    use super::*;
    use crate::journal::Tick;

    fn verdict(read_after: [u64; 2]) -> Result<(), String> {
        let mut observed = RunObservations::default();
        let read_after = (1..).map(NodeId).zip(read_after.map(TickNumber));
        let tick = Tick { number: TickNumber(8), read_after: read_after.collect() };
        observed.journal.ticks.insert(3, tick);
        check(&observed)
    }

    #[test]
    fn rejects_one_stale_clock_reading() {
        assert_eq!(verdict([7, 7]), Ok(()));
        assert!(verdict([7, 6]).is_err());
        assert!(verdict([8, 7]).is_err());
    }
}
