//! `missions_return`: after a branch, the work returns to the position that the branch interrupted, with its attempt
//! and its claim. If a ref of the mission moved meanwhile, the next attempt starts there.
//!
//! The check compares `Mission::path` before and after the branch. In the simulated world only a mission's
//! own landings move its refs.

use std::collections::BTreeMap;

use redlatch_journal::mission::MissionPosition;
use redlatch_types::records::{BranchKind, MissionChange, RunChange};
use redlatch_types::{IntentDigest, MissionNumber};

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "missions_return",
    statement: "after a branch the work goes on exactly where it stopped, or starts again there if a ref has moved",
    reason: "a detour must not skip or repeat planned work",
    check,
};

/// The work before a branch interrupted it.
struct Interruption {
    /// The path before the branch. `None` means that the return cannot be checked: either no node had exactly this
    /// state at the end of a Raft entry, or the journal has ended an attempt since.
    path: Option<Vec<MissionPosition>>,
    /// Whether a ref of the mission has moved since.
    has_moved: bool,
}

fn check(observed: &RunObservations) -> Result<(), String> {
    // By mission: a stack with one interruption for each branch that blocks the work.
    let mut interrupted: BTreeMap<MissionNumber, Vec<Interruption>> = BTreeMap::new();
    for (position, event) in &observed.journal.missions {
        let interruptions = interrupted.entry(event.mission).or_default();
        let path_at = |event_number| observed.mission_paths.get(&(event.mission, event_number));
        let is_interrupted = match &event.change {
            MissionChange::BranchOpened { branch, .. } => branch.is_blocking,
            MissionChange::BranchEntered { .. } => true,
            _ => false,
        };
        if is_interrupted {
            interruptions
                .push(Interruption { path: path_at(event.event_number.saturating_sub(1)).cloned(), has_moved: false });
        }
        match &event.change {
            MissionChange::Landed(intent) => interruptions.iter_mut().for_each(|it| it.land(intent)),
            // The events of the next two arms can end an attempt, so the saved paths are no longer valid.
            MissionChange::BranchOpened { branch, .. } if branch.kind == BranchKind::Stalled => {
                interruptions.iter_mut().for_each(|it| it.path = None)
            }
            MissionChange::ProofVoided(_)
            | MissionChange::Distrusted(_)
            | MissionChange::Run { change: RunChange::Ended { .. }, .. } => {
                interruptions.iter_mut().for_each(|it| it.path = None)
            }
            MissionChange::Closing { .. } => interruptions.clear(),
            MissionChange::Advanced { restarts } => {
                let expected = interruptions.pop().and_then(Interruption::expected);
                let Some(((expected, expects_restart), found)) = expected.zip(path_at(event.event_number)) else {
                    continue;
                };
                if *found != expected || *restarts != expects_restart {
                    return Err(format!(
                        "mission {} returns to {found:?} at {position}, and not to {expected:?}",
                        event.mission
                    ));
                }
            }
            _ => {}
        }
    }
    Ok(())
}

impl Interruption {
    /// Records that a landing took effect. If an interrupted position waited for this landing, it gets its proof.
    fn land(&mut self, intent: &IntentDigest) {
        self.has_moved = true;
        for position in self.path.iter_mut().flatten() {
            if position.landing == Some(*intent) {
                position.proof = Some(intent.0);
            }
        }
    }

    /// Returns the path that is expected after the branch, and whether the interrupted work starts a new attempt.
    fn expected(self) -> Option<(Vec<MissionPosition>, bool)> {
        let mut path = self.path?;
        let last = path.last_mut()?;
        let restarts = self.has_moved && last.proof.is_none();
        if restarts {
            *last = MissionPosition {
                branch: last.branch,
                attempt: last.attempt + 1,
                tips: None,
                claim: None,
                landing: None,
                proof: None,
                failure: None,
            };
        }
        Some((path, restarts))
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;

    use super::*;
    use crate::journal::testing::missions;

    fn position(attempt: u64) -> MissionPosition {
        MissionPosition { branch: None, attempt, tips: None, claim: None, landing: None, proof: None, failure: None }
    }

    /// Checks a branch that interrupts the first attempt. Afterwards the work is at this attempt.
    fn verdict(has_landed: bool, attempt: u64) -> Result<(), String> {
        let landed = MissionChange::Landed(IntentDigest(Digest::ZERO));
        let changes = [
            MissionChange::Opened,
            MissionChange::BranchEntered { branch: 1, tips: Digest::ZERO },
            if has_landed { landed } else { MissionChange::Spent { amount: 1 } },
            MissionChange::Advanced { restarts: attempt > 1 },
        ];
        let mut observed = missions(changes.map(|change| (1, change)));
        let paths = [(1, position(1)), (4, position(attempt))];
        observed.mission_paths =
            paths.map(|(event_number, position)| ((MissionNumber(1), event_number), vec![position])).into();
        check(&observed)
    }

    #[test]
    fn rejects_a_new_attempt_without_a_reason() {
        assert_eq!(verdict(false, 1), Ok(()));
        assert!(verdict(false, 2).is_err());
    }

    #[test]
    fn rejects_the_old_attempt_after_a_ref_has_moved() {
        assert_eq!(verdict(true, 2), Ok(()));
        assert!(verdict(true, 1).is_err());
    }
}
