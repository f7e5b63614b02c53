//! `runs_happen_once`: a run passes each of its phases once and in order, and only one run is open at a time.
//!
//! The phases are dispatched, started, delivered, checked and approved. A run can end in any phase. A landing or the
//! end of its mission closes it too.

use std::collections::BTreeSet;

use redlatch_types::records::{MissionChange, RunChange};

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "runs_happen_once",
    statement: "an execution id has one dispatch, one start, one result and one approval, and the next run waits for its end",
    reason: "otherwise a party that dies or answers twice does the work twice",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    // `open` has the mission, the id and the phase of the open run. The phases are numbered from 0.
    let (mut ids, mut open) = (BTreeSet::new(), None);
    for (position, event) in &observed.journal.missions {
        let MissionChange::Run { id, change } = &event.change else {
            if matches!(event.change, MissionChange::Landed(_) | MissionChange::Closed(_)) {
                open = open.filter(|(mission, _, _)| *mission != event.mission);
            }
            continue;
        };
        let at = |phase: u8| (event.mission, id, phase);
        // Each `replace` enters the next phase and returns the previous one, which is then compared.
        let is_in_order = match change {
            RunChange::Dispatched(_) => ids.insert(id) && open.replace(at(0)).is_none(),
            RunChange::Started(_) => open.replace(at(1)) == Some(at(0)),
            RunChange::Delivered { .. } => open.replace(at(2)) == Some(at(1)),
            RunChange::Checked { .. } => open.replace(at(3)) == Some(at(2)),
            RunChange::Approved(_) => open.replace(at(4)) == Some(at(3)),
            RunChange::Ended { .. } => open.take().is_some_and(|it| it.1 == id),
            _ => true,
        };
        if !is_in_order {
            return Err(format!("run {id} has {} out of order at {position}", change.word()));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;
    use redlatch_types::records::{RunEnd, RunOrder};

    use super::*;
    use crate::journal::testing::missions;

    #[test]
    fn rejects_a_second_open_run_and_a_repeated_id() {
        let event = |id, change| (1, MissionChange::Run { id: Digest([id; 32]), change });
        let dispatched = |id| {
            let worker = "worker".parse().expect("the name is valid");
            event(id, RunChange::Dispatched(RunOrder { worker, attempt: 1, cost: 0 }))
        };
        let ended = || event(1, RunChange::Ended { end: RunEnd::Lost, failed_check: None });
        assert_eq!(check(&missions([dispatched(1), ended(), dispatched(2)])), Ok(()));
        assert!(check(&missions([dispatched(1), ended(), dispatched(1)])).is_err());
        assert!(check(&missions([dispatched(1), dispatched(2)])).is_err());
    }
}
