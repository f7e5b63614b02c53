//! `mission_heads_have_no_gaps`: the journal numbers missions, and the events of each mission, from 1 on. No event
//! follows the end of a mission. So if two commands expect the same last event, at most one of them has an effect.

use std::collections::BTreeMap;

use redlatch_types::MissionNumber;
use redlatch_types::records::MissionChange;

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "mission_heads_have_no_gaps",
    statement: "missions and their events are numbered from 1 without gaps and repeats, and nothing follows the end",
    reason: "a repeated command must change nothing",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    // By mission: the number of its last event. `None` after its end.
    let mut last_events: BTreeMap<MissionNumber, Option<u64>> = BTreeMap::new();
    for (position, event) in &observed.journal.missions {
        let is_next_mission = event.mission.0 == last_events.len() as u64 + 1;
        // The number of the previous event. `None` if the mission is unknown or has ended.
        let before = match &event.change {
            MissionChange::Drafted(_) if is_next_mission => Some(0),
            _ => last_events.get(&event.mission).copied().flatten(),
        };
        if before.map(|last_event| last_event + 1) != Some(event.event_number) {
            return Err(format!(
                "event {} of mission {} at {position} follows {before:?}",
                event.event_number, event.mission
            ));
        }
        let has_ended = matches!(event.change, MissionChange::Closed(_));
        let last_event = (!has_ended).then_some(event.event_number);
        last_events.insert(event.mission, last_event);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::testing::{drafted, missions};

    #[test]
    fn rejects_a_repeated_head() {
        let spent = || (1, MissionChange::Spent { amount: 1 });
        let mut observed = missions([(1, drafted(&[])), spent(), spent()]);
        assert_eq!(check(&observed), Ok(()));
        if let Some(last) = observed.journal.missions.get_mut(&2) {
            last.event_number = 2;
        }
        assert!(check(&observed).is_err());
    }

    #[test]
    fn rejects_a_mission_that_was_never_proposed() {
        assert!(check(&missions([(1, MissionChange::Opened)])).is_err());
        assert!(check(&missions([(2, drafted(&[]))])).is_err());
    }
}
