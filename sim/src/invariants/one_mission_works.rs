//! `one_mission_works`: a mission works only while it has the slot. Only its end frees the slot for the next one.
//! A mission needs no slot for its preparation, which includes the claims and proofs that show that it is ready.

use std::collections::BTreeSet;

use redlatch_types::records::MissionChange;

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "one_mission_works",
    statement: "one mission at most has the slot, and no other mission works",
    reason: "two working missions could undo each other's work",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    // The mission that has the slot.
    let mut slot = None;
    let mut opened = BTreeSet::new();
    for (position, event) in &observed.journal.missions {
        let has_slot = slot == Some(event.mission);
        let is_allowed = match &event.change {
            MissionChange::Opened => {
                opened.insert(event.mission);
                // The mission takes the slot, which must have been free.
                slot.replace(event.mission).is_none()
            }
            MissionChange::Closed(_) => {
                slot = slot.filter(|_| !has_slot);
                true
            }
            MissionChange::Drafted(_)
            | MissionChange::Readied { .. }
            | MissionChange::Confirmed { .. }
            | MissionChange::Declined(_)
            | MissionChange::Noted
            | MissionChange::Distrusted(_)
            | MissionChange::Assigned(_) => true,
            MissionChange::Claimed { .. } | MissionChange::Proven { .. } => {
                has_slot || !opened.contains(&event.mission)
            }
            _ => has_slot,
        };
        if !is_allowed {
            return Err(format!(
                "mission {} has {} at {position}, although it did not get the slot",
                event.mission,
                event.change.word()
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;

    use super::*;
    use crate::journal::testing::{complete, missions};

    #[test]
    fn rejects_a_second_mission_before_the_end_of_the_first() {
        let opened = |mission| (mission, MissionChange::Opened);
        let one_by_one = [opened(1), (1, complete(Vec::new())), opened(2)];
        assert_eq!(check(&missions(one_by_one)), Ok(()));
        assert!(check(&missions([opened(1), opened(2)])).is_err());
    }

    #[test]
    fn accepts_a_no_before_the_mission_opens() {
        let person = "alice".parse().expect("the name is valid");
        let declined = (2, MissionChange::Declined(person));
        let opened = (1, MissionChange::Opened);
        assert_eq!(check(&missions([opened, declined])), Ok(()));
    }

    #[test]
    fn rejects_work_without_the_slot() {
        let advanced = (1, MissionChange::Advanced { restarts: false });
        assert!(check(&missions([advanced])).is_err());
        let proven = || (1, MissionChange::Proven { evidence: Digest::ZERO });
        assert_eq!(check(&missions([proven()])), Ok(()), "it can be readiness");
        let ended = [(1, MissionChange::Opened), (1, complete(Vec::new())), proven()];
        assert!(check(&missions(ended)).is_err());
    }
}
