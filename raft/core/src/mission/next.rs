//! Computes what a mission waits for, and from whom, as `redlatch mission next` shows it. The rules for runs use the
//! answer too. This module only reads the state, and decides no command.

use redlatch_types::MissionNumber;
use redlatch_types::records::ProofMethod;

use super::{Mission, MissionPosition, Missions, preparation};
use crate::authority::Authority;

/// The next act in a mission.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[cfg_attr(test, derive(strum::VariantNames))]
#[strum(serialize_all = "snake_case")]
pub enum NextAct {
    /// The agent stores a readiness record, because the mission has no record, or its record has expired.
    Ready,
    /// Persons confirm the scope.
    Confirm,
    /// The mission waits in the queue until the slot is free.
    Wait,
    /// The agent lands a commit on the ref of the current contract.
    Land,
    /// The agent claims that the current contract is fulfilled. After a person's no or a failed proof, the agent must
    /// claim again.
    Claim,
    /// A runner verifies the claim.
    Verify,
    /// A person judges the claim.
    Judge,
    /// The journal itself makes the next step, unless a RED stops it.
    Advance,
    /// The agent ends the open branches.
    Resolve,
    /// The agent completes the mission.
    Complete,
    /// A panel answers.
    Panel,
    /// A worker, the runners and a reviewer make the landing.
    Run,
    /// Workers report that their checkouts and processes are gone.
    Clean,
    /// Required workers prove that they are ready.
    Prepare,
    /// A required worker is not ready. Either a later try succeeds, or a founder waives the worker's proof.
    Unready,
}

impl NextAct {
    /// The stable word for tools.
    pub fn word(self) -> &'static str {
        self.into()
    }
}

impl Authority {
    /// What a live mission waits for.
    pub fn mission_next_act(&self, number: MissionNumber) -> Option<NextAct> {
        let missions = self.missions.as_ref()?;
        let mission = missions.live.get(&number)?;
        if missions.slot == Some(number) {
            return Some(at_work(mission));
        }
        let preparing = preparation::next_act(self, number);
        Some(preparing.unwrap_or_else(|| outside_slot(missions, number, mission, self.clock.state_time)))
    }
}

/// What the current position waits for.
fn at_work(mission: &Mission) -> NextAct {
    let position = mission.path.last();
    let Some((position, contract)) = position.zip(mission.current_contract()) else {
        // No step is left to prove.
        return if !mission.branches.is_empty() {
            NextAct::Resolve
        } else if !mission.work.uncleaned.is_empty() {
            NextAct::Clean
        } else if mission.closing.is_some() {
            NextAct::Advance
        } else {
            NextAct::Complete
        };
    };
    if mission.may_leave(position) {
        return NextAct::Advance;
    }
    if mission.awaited_panel().is_some() {
        return NextAct::Panel;
    }
    match contract.method {
        ProofMethod::Landing if contract.terms.work.is_some() => NextAct::Run,
        ProofMethod::Landing => NextAct::Land,
        ProofMethod::Judgement if needs_new_claim(mission, position) => NextAct::Claim,
        ProofMethod::Judgement => NextAct::Judge,
        ProofMethod::Command | ProofMethod::Readback if position.claim.is_some() && position.failure.is_none() => {
            NextAct::Verify
        }
        ProofMethod::Command | ProofMethod::Readback => NextAct::Claim,
    }
}

/// Whether the agent must say what has changed before a person judges again. A new attempt starts
/// after a person's no, or if a ref moved. A branch that the journal has opened needs no new claim, because the agent
/// has nothing to claim there.
fn needs_new_claim(mission: &Mission, position: &MissionPosition) -> bool {
    let branch = position.branch.and_then(|it| mission.branches.get(&it));
    let is_by_journal = branch.is_some_and(|it| it.kind.is_by_journal());
    position.attempt > 1 && position.claim.is_none() && !is_by_journal
}

/// What a draft or a queued mission waits for.
fn outside_slot(missions: &Missions, number: MissionNumber, mission: &Mission, now: u64) -> NextAct {
    let readiness = mission.readiness.as_ref();
    if readiness.is_none_or(|it| now >= it.expires_at) {
        NextAct::Ready
    } else if mission.lacks_readiness() {
        at_work(mission)
    } else if missions.queue.contains(&number) {
        NextAct::Wait
    } else {
        NextAct::Confirm
    }
}

#[cfg(test)]
mod tests {
    use strum::VariantNames;

    use super::*;

    #[test]
    fn the_words_for_tools_are_stable() {
        let words = [
            "ready", "confirm", "wait", "land", "claim", "verify", "judge", "advance", "resolve", "complete", "panel",
            "run", "clean", "prepare", "unready",
        ];
        assert_eq!(NextAct::VARIANTS, words);
    }
}
