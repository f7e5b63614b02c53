//! `missions_obey_reds`: from a latch until its reset, no mission in its scope opens, advances, returns from a branch
//! or succeeds, and no run of it starts or goes on. A RED covers a mission if it names the mission, its agent, or everything.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::records::{
    MissionChange, MissionDisposition, MissionEventV1, RedScope, RunChange,
};
use redlatch_types::{GroundNumber, MissionNumber, SubjectId};

use super::Invariant;
use crate::history::{Fact, History};

pub(super) const INVARIANT: Invariant = Invariant {
    id: "missions_obey_reds",
    statement: "between a latch and its reset, no mission in its scope opens, runs, advances or succeeds",
    reason: "M1-I34",
    check,
};

fn check(history: &History) -> Result<(), String> {
    let mut frozen: BTreeMap<GroundNumber, &BTreeSet<RedScope>> = BTreeMap::new();
    let mut agents: BTreeMap<MissionNumber, &SubjectId> = BTreeMap::new();
    for (position, fact) in &history.facts {
        match fact {
            Fact::Latched { ground, scopes, .. } => {
                frozen.insert(*ground, scopes);
            }
            Fact::Reset(grounds) => frozen.retain(|ground, _| !grounds.contains(ground)),
            _ => {}
        }
        let Some(event) = history.journal.missions.get(position) else {
            continue;
        };
        match &event.change {
            MissionChange::Drafted(scope) => {
                agents.insert(event.mission, &scope.first_agent);
            }
            MissionChange::Assigned(agent) => {
                agents.insert(event.mission, agent);
            }
            _ => {}
        }
        let agent = agents.get(&event.mission).copied();
        let mut scopes = frozen.values().copied().flatten();
        if is_step(event) && scopes.any(|scope| covers(scope, event.mission, agent)) {
            return Err(format!(
                "mission {} has {} at {position}, although a RED stops it",
                event.mission,
                event.change.word()
            ));
        }
    }
    Ok(())
}

/// Whether the mission makes a step that a RED stops.
fn is_step(event: &MissionEventV1) -> bool {
    match &event.change {
        MissionChange::Opened | MissionChange::Advanced(_) => true,
        MissionChange::Run(_, change) => matches!(
            change,
            RunChange::Dispatched(_)
                | RunChange::Started(_)
                | RunChange::Delivered(_)
                | RunChange::Checked(_)
                | RunChange::Approved(_)
                | RunChange::PanelOpened(_)
        ),
        MissionChange::Closed(packet) => packet.disposition == MissionDisposition::Complete,
        _ => false,
    }
}

fn covers(scope: &RedScope, mission: MissionNumber, agent: Option<&SubjectId>) -> bool {
    match scope {
        RedScope::Everything => true,
        RedScope::Mission(stopped) => *stopped == mission.id(),
        RedScope::Subject(stopped) => Some(stopped) == agent,
        RedScope::Intent(_) | RedScope::Repository(_) | RedScope::ActionClass(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::{Digest, LatchNumber};

    use super::*;
    use crate::journal::testing::{drafted, missions};

    /// A mission that is proposed, and opens after a RED with this scope.
    fn opened_after(scope: RedScope) -> History {
        let mut history = missions([(1, drafted(&[])), (1, MissionChange::Opened)]);
        let red = Fact::Latched {
            record: Digest::ZERO,
            number: LatchNumber(1),
            ground: GroundNumber(1),
            scopes: BTreeSet::from([scope]),
        };
        // The event of the first leaf does not matter, so its fact can be the RED.
        history.facts = BTreeMap::from([(0, red), (1, Fact::Other("mission"))]);
        history
    }

    #[test]
    fn rejects_a_step_of_a_stopped_mission() {
        let agent = "agent".parse().expect("the name is valid");
        let scopes = [
            RedScope::Everything,
            RedScope::Mission(MissionNumber(1).id()),
            RedScope::Subject(agent),
        ];
        for scope in scopes {
            assert!(check(&opened_after(scope)).is_err());
        }
        let other = RedScope::Mission(MissionNumber(2).id());
        assert_eq!(check(&opened_after(other)), Ok(()));
    }

    #[test]
    fn accepts_a_step_after_the_reset() {
        let mut history = opened_after(RedScope::Everything);
        let reset = Fact::Reset(BTreeSet::from([GroundNumber(1)]));
        history.facts.insert(1, reset);
        assert_eq!(check(&history), Ok(()));
    }
}
