//! `one_stop_per_latch`: the actuator carries out the stop of a latch exactly once. The stop ends the
//! autonomy epoch in the same entry and needs no decision. It is complete before the sentinel acknowledges
//! its end.
//!
//! The check takes the actuator's key from the roster.

use std::collections::BTreeSet;

use super::Invariant;
use crate::journal::{KeyRole, Stop};
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "one_stop_per_latch",
    statement: "a latch has one stop, which the actuator signs, which raises the epoch and which ends before its acknowledgement",
    reason: "a stop must neither wait for a decision nor take effect twice",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let journal = &observed.journal;
    let (mut prepared, mut stopped, mut ended) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    for (position, stop) in &journal.stops {
        let is_sound = match stop {
            Stop::Latched { .. } | Stop::Published(_) => true,
            Stop::Attempted(latch) => !stopped.contains(latch),
            Stop::Prepared(id, key) => prepared.insert(*id) && journal.key_roles.get(key) == Some(&KeyRole::Actuator),
            Stop::Committed(latch, epoch, needs_no_decision) => {
                let next = Stop::Published(epoch.next());
                // The marker and the new epoch are in one entry, so the disk stores them in one write.
                let published = journal.stops.get(&(position + 1)) == Some(&next);
                stopped.insert(*latch) && *needs_no_decision && published
            }
            Stop::Ended(latch) => ended.insert(*latch) && stopped.contains(latch),
            Stop::Closed(latch) => ended.contains(latch),
        };
        if !is_sound {
            return Err(format!("{stop:?} at {position} is not allowed; stopped latches so far: {stopped:?}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use redlatch_types::{AutonomyEpoch, Digest, LatchNumber, PublicKey, TransactionId};

    use super::*;

    const ACTUATOR: PublicKey = PublicKey([1; 32]);
    const LATCH: LatchNumber = LatchNumber(1);
    const NEXT: Stop = Stop::Published(AutonomyEpoch(3));

    fn prepared(key: PublicKey) -> Stop {
        Stop::Prepared(TransactionId(Digest::ZERO), key)
    }

    fn marker(undecided: bool) -> Stop {
        Stop::Committed(LATCH, AutonomyEpoch(2), undecided)
    }

    fn verdict(stops: &[Stop]) -> Result<(), String> {
        let mut observed = RunObservations::default();
        observed.journal.key_roles.insert(ACTUATOR, KeyRole::Actuator);
        observed.journal.stops = (0..).zip(stops.iter().copied()).collect();
        check(&observed)
    }

    #[test]
    fn rejects_a_stop_with_a_wrong_signer_order_or_epoch() {
        let (ended, closed) = (Stop::Ended(LATCH), Stop::Closed(LATCH));
        let begun = [prepared(ACTUATOR), marker(true), NEXT];
        assert_eq!(verdict(&[&begun[..], &[ended, closed]].concat()), Ok(()));
        let lapses: [&[Stop]; 8] = [
            &[prepared(PublicKey([2; 32]))],
            &[prepared(ACTUATOR), prepared(ACTUATOR)],
            &[marker(true), NEXT, marker(true), NEXT],
            &[marker(true)],
            &[marker(false), NEXT],
            &[marker(true), NEXT, Stop::Attempted(LATCH)],
            &[marker(true), NEXT, closed],
            &[ended],
        ];
        for lapse in lapses {
            assert!(verdict(lapse).is_err(), "{lapse:?}");
        }
    }
}
