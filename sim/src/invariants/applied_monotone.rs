//! `applied_monotone`: a node's applied index never goes back.
//!
//! While a process lives, the index never decreases. After a crash it is at least what the disk had synced.
//! Writes of applied entries are not synced by themselves: a power loss may lose the last of them, and the
//! node then applies them again from its Raft log.

use super::Invariant;
use crate::observations::{DiskEvent, RunObservations};

pub(super) const INVARIANT: Invariant = Invariant {
    id: "applied_monotone",
    statement: "a node's applied index never goes back, and after a power loss it is at least what was synced",
    reason: "applied entries are final",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    observed
        .disks
        .iter()
        .try_for_each(|(node, events)| check_disk(events).map_err(|what| format!("node {node}: {what}")))
}

fn check_disk(events: &[DiskEvent]) -> Result<(), String> {
    let (mut applied, mut synced) = (0, 0);
    for event in events {
        match event {
            DiskEvent::Applied(index) => {
                if *index < applied {
                    return Err(format!("the applied index went back from {applied} to {index}"));
                }
                applied = *index;
            }
            DiskEvent::AppliedSynced(index) => synced = synced.max(*index),
            DiskEvent::Opened { applied: found, .. } => {
                let found = found.unwrap_or_default();
                if found < synced {
                    return Err(format!("the disk had synced index {synced}, but was opened at {found}"));
                }
                applied = found;
            }
            DiskEvent::Replaced => (applied, synced) = (0, 0),
            DiskEvent::Voted(_) | DiskEvent::MayRejoin => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use DiskEvent::{Applied, AppliedSynced, Opened, Replaced};

    fn verdict(events: &[DiskEvent]) -> Result<(), String> {
        let mut observed = RunObservations::default();
        observed.disks.insert(2, events.to_vec());
        check(&observed)
    }

    fn opened(applied: u64) -> DiskEvent {
        Opened { vote: None, applied: Some(applied) }
    }

    #[test]
    fn accepts_the_loss_of_unsynced_writes() {
        let events = [Applied(4), AppliedSynced(4), Applied(5), opened(4), Applied(5), Replaced];
        assert_eq!(verdict(&events), Ok(()));
    }

    #[test]
    fn rejects_an_applied_index_that_goes_back() {
        assert!(verdict(&[Applied(70), Applied(40)]).is_err());
        assert!(verdict(&[Applied(4), AppliedSynced(4), opened(3)]).is_err());
        assert!(verdict(&[opened(9), Applied(8)]).is_err());
    }
}
