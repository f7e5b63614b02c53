//! Replays the events of a mission to find its branches (extra steps), its budget, and the last time a person said no.
//!
//! `mission show` and `mission next` need this, because the nodes keep no state for an ended branch or an ended
//! mission.

use std::collections::BTreeMap;

use redlatch_types::records::{MissionBasis, MissionChange, MissionEventRecord, OpenBranch};

/// The state of a branch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub(super) enum BranchState {
    /// Open, and the work waits for it.
    Blocking,
    /// Open, and the work goes on.
    Open,
    /// Ended with proof.
    Proven,
    /// Left to a later mission.
    Parked,
}

impl BranchState {
    /// The stable word for tables and tools.
    pub(super) fn word(self) -> &'static str {
        self.into()
    }
}

/// What follows from all events of a mission.
#[derive(Debug, Default)]
pub(super) struct MissionHistory {
    /// All branches by number, also those that have ended.
    pub(super) branches: BTreeMap<u64, (OpenBranch, BranchState)>,
    /// How much the mission may spend, with the amounts that persons have added.
    pub(super) budget: u64,
    /// The stack of branches that the work has entered, with the current branch last.
    path: Vec<EnteredBranch>,
}

#[derive(Debug)]
struct EnteredBranch {
    number: u64,
    is_proven: bool,
}

impl MissionHistory {
    /// Reads the events of a mission that began with this budget.
    pub(super) fn of(budget: u64, events: &[MissionEventRecord]) -> MissionHistory {
        let mut history = MissionHistory { budget, ..MissionHistory::default() };
        for event in events {
            history.add(&event.change);
        }
        history
    }

    fn add(&mut self, change: &MissionChange) {
        match change {
            MissionChange::BranchOpened { branch, .. } => {
                let opened = (**branch).clone();
                self.branches.insert(branch.number, (opened, BranchState::Open));
                if branch.is_blocking {
                    self.enter(branch.number);
                }
            }
            MissionChange::BranchEntered { branch, .. } => self.enter(*branch),
            MissionChange::BranchUnblocked { branch } => self.set_state(*branch, BranchState::Open),
            MissionChange::BranchParked { branch } => self.set_state(*branch, BranchState::Parked),
            MissionChange::Proven { .. } => {
                if let Some(current) = self.path.last_mut() {
                    current.is_proven = true;
                }
            }
            MissionChange::Distrusted(_) => {
                // A stop has voided proofs that the mission had not used yet. Enter each branch on the stack again,
                // which makes it blocking and unproven.
                for branch in std::mem::take(&mut self.path) {
                    self.enter(branch.number);
                }
            }
            MissionChange::Closing { .. } => self.path.clear(),
            MissionChange::Advanced { .. } => self.leave(),
            _ => {}
        }
    }

    fn set_state(&mut self, branch: u64, state: BranchState) {
        if let Some((_, current)) = self.branches.get_mut(&branch) {
            *current = state;
        }
    }

    fn enter(&mut self, branch: u64) {
        self.set_state(branch, BranchState::Blocking);
        self.path.push(EnteredBranch { number: branch, is_proven: false });
    }

    /// Leaves the current branch, if there is one. A branch that is still blocking counts as proven, because the work
    /// can leave a blocking branch only with proof.
    fn leave(&mut self) {
        let Some(EnteredBranch { number, is_proven }) = self.path.pop() else {
            return;
        };
        let Some((branch, state)) = self.branches.get_mut(&number) else {
            return;
        };
        if is_proven || *state == BranchState::Blocking {
            *state = BranchState::Proven;
            self.budget = self.budget.saturating_add(branch.amount);
        }
    }
}

/// The last person who said no, and their reason. `None` if there was no such answer, or if the mission has moved on
/// since, for example with a new claim.
pub(crate) fn last_decline(events: &[MissionEventRecord]) -> Option<String> {
    let moves_on = |event: &&MissionEventRecord| match &event.change {
        MissionChange::Readied { .. }
        | MissionChange::Opened
        | MissionChange::Closing { .. }
        | MissionChange::Claimed { .. }
        | MissionChange::Advanced { .. }
        | MissionChange::BranchEntered { .. } => true,
        MissionChange::BranchOpened { branch, .. } => branch.is_blocking,
        _ => false,
    };
    let mut since = events.iter().rev().take_while(|it| !moves_on(it));
    since.find_map(|event| match (&event.change, &event.basis) {
        (MissionChange::Declined(person), MissionBasis::Answer(answer)) => Some(format!("{person}: {}", answer.reason)),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::{
        BranchKind, ContractSummary, MissionAnswer, MissionDecision, ProofMethod, StepPhase, Text,
    };
    use redlatch_types::{Digest, MissionNumber};

    use super::*;

    fn opened(number: u64, is_blocking: bool, amount: u64) -> MissionChange {
        let branch = OpenBranch {
            number,
            kind: BranchKind::Spending,
            is_blocking,
            cause: "budget".parse().expect("a name"),
            contract: ContractSummary {
                digest: Digest::ZERO,
                phase: StepPhase::Work,
                method: ProofMethod::Judgement,
                landing: None,
                terms: Default::default(),
            },
            amount,
        };
        MissionChange::BranchOpened { branch: Box::new(branch), tips: Digest::ZERO }
    }

    fn events(changes: Vec<MissionChange>) -> Vec<MissionEventRecord> {
        let changes = changes.into_iter().zip(1..);
        let event = |(change, head)| MissionEventRecord {
            mission: MissionNumber(7),
            event_number: head,
            change,
            basis: MissionBasis::Journal,
        };
        changes.map(event).collect()
    }

    #[test]
    fn knows_every_branch_and_the_final_budget() {
        let history = MissionHistory::of(
            100,
            &events(vec![
                MissionChange::Opened,
                opened(1, true, 50),
                MissionChange::Proven { evidence: Digest::ZERO },
                MissionChange::Advanced { restarts: false },
                opened(2, true, 30),
                MissionChange::Proven { evidence: Digest::ZERO },
                MissionChange::Distrusted("alice".parse().expect("a name")),
                MissionChange::BranchUnblocked { branch: 2 },
                MissionChange::Advanced { restarts: false },
                opened(3, false, 20),
                MissionChange::BranchParked { branch: 3 },
                opened(4, true, 10),
            ]),
        );
        assert_eq!(history.budget, 150, "only the first amount was agreed to");
        let states = history.branches.values().map(|(_, state)| state.word());
        let states: Vec<&str> = states.collect();
        assert_eq!(states, ["proven", "open", "parked", "blocking"]);
    }

    #[test]
    fn a_no_counts_until_the_agent_claims_again() {
        let mut events = events(vec![
            MissionChange::Opened,
            MissionChange::Declined("alice".parse().expect("a name")),
            MissionChange::Spent { amount: 1 },
            MissionChange::Claimed { value: Digest::ZERO, used: Vec::new() },
        ]);
        events[1].basis = MissionBasis::Answer(Box::new(MissionAnswer::unsigned(
            MissionNumber(7),
            1,
            Digest::ZERO,
            MissionDecision::Decline,
            Text::lossy("a test is missing"),
        )));
        let expected = Some("alice: a test is missing".to_owned());
        assert_eq!(last_decline(&events[..3]), expected);
        assert_eq!(last_decline(&events), None);
    }
}
