//! What workers and reviewers have to do now. This follows from the state and decides nothing.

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
    /// The duties of a subject. A stop leaves only the cleaning.
    pub fn duties(&self, subject: &SubjectId) -> Vec<Duty> {
        let Some((number, mission)) = self.mission_in_slot().and_then(|it| Some((it, self.mission(it)?))) else {
            return Vec::from_iter(preparation::duty(self, subject));
        };
        let executing = mission.open_run().filter(|it| it.phase == RunPhase::Executing).map(|it| it.id);
        let uncleaned = mission.work.uncleaned.iter();
        let own = uncleaned.filter(|(id, worker)| *worker == subject && Some(**id) != executing);
        let current = match mission.awaited_panel() {
            Some(_) => self.panel_duty(number, mission, subject),
            None => self.run_duty(number, mission, subject),
        };
        let current = current.filter(|(kind, _)| !kind.gives_verdict() || mission.has_tries(subject));
        let all = own.map(|(id, _)| (DutyKind::Clean, *id)).chain(current);
        all.map(|(kind, id)| Duty { mission: number, kind, id }).collect()
    }

    fn panel_duty(&self, number: MissionNumber, mission: &Mission, subject: &SubjectId) -> Option<(DutyKind, Digest)> {
        let terms = mission.awaited_panel()?;
        let panel = mission.current_progress()?.panel.as_ref()?;
        let has_sealed = panel.seals.contains_key(subject);
        let (kind, is_own) = match panel.stage {
            PanelStage::Sealing => (DutyKind::Seal, terms.members.contains(subject) && !has_sealed),
            PanelStage::Revealing => (DutyKind::Reveal, has_sealed && !panel.answers.contains_key(subject)),
            PanelStage::Choosing => (DutyKind::Choose, terms.chair == *subject),
        };
        let is_free = |it| !is_stopped(self, number, &terms.repository, it);
        (is_own && is_free(subject) && is_free(&mission.agent)).then_some((kind, panel.id))
    }

    fn run_duty(&self, number: MissionNumber, mission: &Mission, subject: &SubjectId) -> Option<(DutyKind, Digest)> {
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
        let is_own = if kind == DutyKind::Review {
            run.terms.reviewers.contains(subject)
        } else {
            mission.agent == *subject && mission.is_unattended()
        };
        (is_own && !is_stopped(self, number, &run.terms.branch.repository, subject)).then_some((kind, run.id))
    }
}
