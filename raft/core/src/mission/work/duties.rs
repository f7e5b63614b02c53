//! Computes the jobs that a mission needs now from its workers, its reviewers and the agents of its panel.
//! These services ask the leader for their duties. This module only reads the state, and decides no command.

use redlatch_types::records::{DutyKind, RunPhase};
use redlatch_types::{Digest, MissionNumber, SubjectId};

use super::{PanelStage, is_stopped};
use crate::authority::Authority;
use crate::mission::{Mission, NextAct, preparation};

/// One job of a worker or reviewer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Duty {
    /// The mission.
    pub mission: MissionNumber,
    /// What to do.
    pub kind: DutyKind,
    /// Id of the panel or of the last run.
    pub id: Digest,
}

impl Authority {
    /// The duties of a subject. While a stop covers the subject's work, its only duty is to clean up after its runs.
    pub fn duties(&self, subject: &SubjectId) -> Vec<Duty> {
        let Some((number, mission)) = self.mission_in_slot().and_then(|number| Some((number, self.mission(number)?)))
        else {
            return Vec::from_iter(preparation::duty(self, subject));
        };
        let executing = mission.open_run().filter(|it| it.phase == RunPhase::Executing).map(|it| it.id);
        let uncleaned = mission.work.uncleaned.iter();
        let to_clean = uncleaned.filter(|(id, worker)| *worker == subject && Some(**id) != executing);
        let current = match mission.awaited_panel() {
            Some(_) => self.panel_duty(number, mission, subject),
            None => self.run_duty(number, mission, subject),
        };
        // A service that has used all its tries is not asked for a verdict again.
        let current = current.filter(|duty| !duty.kind.gives_verdict() || mission.has_tries(subject));
        to_clean.map(|(id, _)| Duty { mission: number, kind: DutyKind::Clean, id: *id }).chain(current).collect()
    }

    /// The subject's duty in the current stage of the panel.
    fn panel_duty(&self, number: MissionNumber, mission: &Mission, subject: &SubjectId) -> Option<Duty> {
        let terms = mission.awaited_panel()?;
        let panel = mission.current_progress()?.panel.as_ref()?;
        let has_sealed = panel.seals.contains_key(subject);
        let (kind, is_for_subject) = match panel.stage {
            PanelStage::Sealing => (DutyKind::Seal, terms.members.contains(subject) && !has_sealed),
            PanelStage::Revealing => (DutyKind::Reveal, has_sealed && !panel.answers.contains_key(subject)),
            PanelStage::Choosing => (DutyKind::Choose, terms.chair == *subject),
        };
        let is_unstopped = |party| !is_stopped(self, number, &terms.repository, party);
        (is_for_subject && is_unstopped(subject) && is_unstopped(&mission.agent)).then_some(Duty {
            mission: number,
            kind,
            id: panel.id,
        })
    }

    /// The subject's duty for the last run. After the run has ended, a worker that is still the
    /// mission's agent also claims later steps, and completes the mission.
    fn run_duty(&self, number: MissionNumber, mission: &Mission, subject: &SubjectId) -> Option<Duty> {
        let run = mission.work.run.as_ref()?;
        let needs_runner = mission.current_contract().is_some_and(|it| it.method.needs_runner());
        let kind = match (run.phase, self.mission_next_act(number)?) {
            (RunPhase::Dispatching | RunPhase::Executing, _) => DutyKind::Execute,
            (RunPhase::Gate, _) => DutyKind::Check,
            (RunPhase::Review, _) => DutyKind::Review,
            (RunPhase::MergeWait, _) => DutyKind::Land,
            (_, NextAct::Claim) if needs_runner => DutyKind::Claim,
            (_, NextAct::Complete) => DutyKind::Complete,
            _ => return None,
        };
        let is_for_subject = if kind == DutyKind::Review {
            run.terms.reviewers.contains(subject)
        } else {
            mission.agent == *subject && mission.is_unattended()
        };
        (is_for_subject && !is_stopped(self, number, &run.terms.branch.repository, subject)).then_some(Duty {
            mission: number,
            kind,
            id: run.id,
        })
    }
}
