//! Applies the events of a mission to its runs and panels. Checks nothing and cannot fail.
//!
//! Functions return `Option<()>` only to leave early with `?`. `None` is no error.

use std::collections::BTreeMap;

use redlatch_types::limits::{RUN_FAILURES_MAX, RUN_FINDINGS_MAX};
use redlatch_types::records::{
    BranchKind, MissionBasis, MissionChange, MissionEventRecord, OpenBranch, ProgramUsage, ReviewVerdict, RunChange,
    RunEnd, RunOrder, RunPhase, StallCause,
};
use redlatch_types::{Digest, MissionNumber, SubjectId};

use super::{OpenPanel, PanelStage, PositionProgress, WorkerRun};
use crate::authority::Authority;
use crate::mission::{Mission, MissionPosition};

/// One event, and the mission as it is before that event.
struct WorkUpdate<'a> {
    mission: &'a mut Mission,
    event: &'a MissionEventRecord,
    now: u64,
    epoch: u64,
}

/// Updates the work of a mission, before the event changes anything else.
pub(in crate::mission) fn update(state: &mut Authority, event: &MissionEventRecord) -> Option<()> {
    let missions = state.missions.as_mut()?;
    let mut update = WorkUpdate {
        mission: missions.live.get_mut(&event.mission)?,
        event,
        now: state.clock.state_time,
        epoch: state.governance.as_ref()?.organism_epoch,
    };
    let work = &mut update.mission.work;
    match &event.change {
        // An approved carry-forward passes from the mission that ends to the next mission that opens.
        MissionChange::Opened => work.received = missions.carry_forward.take(),
        MissionChange::Closed(_) => {
            let (event_number, _) = work.carry_forward.filter(|(_, is_approved)| *is_approved)?;
            missions.carry_forward = Some((event.mission, event_number));
        }
        MissionChange::Run { id, change } => update.run_changed(id, change)?,
        MissionChange::Assigned(agent) => update.assigned(agent)?,
        MissionChange::Landed(intent) => {
            let depth = update.mission.depth_of(update.mission.open_run()?)?;
            if update.mission.path.get(depth)?.landing == Some(*intent) {
                update.enter_phase(RunPhase::Landed);
            }
        }
        MissionChange::BranchOpened { branch, .. } => update.branch_opened(branch)?,
        MissionChange::Proven { .. } | MissionChange::Declined(_) | MissionChange::BranchUnblocked { .. } => {
            update.answered()?
        }
        MissionChange::Advanced { .. } => update.advanced()?,
        // The work goes back to an earlier step or ends, so no panel or deadline may run meanwhile.
        MissionChange::ProofVoided(_) | MissionChange::Repeated { .. } | MissionChange::Closing { .. } => {
            work.progress.clear()
        }
        MissionChange::Drafted(_)
        | MissionChange::Readied { .. }
        | MissionChange::Confirmed { .. }
        | MissionChange::Claimed { .. }
        | MissionChange::BranchJoined { .. }
        | MissionChange::BranchEntered { .. }
        | MissionChange::BranchParked { .. }
        | MissionChange::Spent { .. }
        | MissionChange::Failed { .. }
        | MissionChange::Distrusted(_)
        | MissionChange::Noted => {}
    }
    Some(())
}

/// Starts the clock for the deadline of each position on the path that has terms, unless that clock already runs. No
/// clock starts while the mission waits for a founder.
pub(in crate::mission) fn start_clocks(state: &mut Authority, number: MissionNumber) -> Option<()> {
    let mission = state.missions.as_mut()?.live.get_mut(&number).filter(|it| !it.waits_for_founder())?;
    let has_terms = |position: &&MissionPosition| mission.contract_at(position).is_some_and(|it| !it.terms.is_empty());
    let reached: Vec<_> = mission.path.iter().filter(has_terms).filter_map(|it| mission.id_of(it)).collect();
    for id in reached {
        mission.work.progress.entry(id).or_default().since.get_or_insert(state.clock.state_time);
    }
    Some(())
}

impl PositionProgress {
    /// Adds an event whose text the next worker receives, such as a review. Drops the oldest ones beyond the limit.
    fn add_finding(&mut self, event_number: u64) {
        self.findings.push(event_number);
        self.findings.drain(..self.findings.len().saturating_sub(RUN_FINDINGS_MAX));
    }
}

impl WorkUpdate<'_> {
    fn current_progress(&mut self) -> Option<&mut PositionProgress> {
        let id = self.mission.current_id()?;
        self.mission.work.progress.get_mut(&id)
    }

    /// The progress at the position that the current branch interrupts.
    fn interrupted_progress(&mut self) -> Option<&mut PositionProgress> {
        let id = self.mission.id_of(self.mission.path.iter().nth_back(1)?)?;
        self.mission.work.progress.get_mut(&id)
    }

    fn panel(&mut self) -> Option<&mut OpenPanel> {
        self.current_progress()?.panel.as_mut()
    }

    fn enter_phase(&mut self, phase: RunPhase) -> Option<&mut WorkerRun> {
        let run = self.mission.work.run.as_mut()?;
        run.phase = phase;
        run.since = self.now;
        Some(run)
    }

    fn enter_stage(&mut self, stage: PanelStage) -> Option<()> {
        let now = self.now;
        let panel = self.panel()?;
        panel.stage = stage;
        panel.since = now;
        Some(())
    }

    fn run_changed(&mut self, id: &Digest, change: &RunChange) -> Option<()> {
        let event_number = self.event.event_number;
        match change {
            RunChange::Dispatched(dispatch) => self.dispatched(id, dispatch)?,
            RunChange::Started(packet) => {
                let run = self.enter_phase(RunPhase::Executing)?;
                run.packet = Some(packet.clone());
                let worker = run.worker.clone();
                let terms = run.terms.clone();
                self.mission.work.uncleaned.insert(*id, worker);
                self.mission.used.extend(terms.hosts.into_iter().chain([terms.branch.repository]));
            }
            RunChange::Delivered { commit } => {
                self.enter_phase(RunPhase::Gate)?.commit = Some(commit.clone());
                self.current_progress()?.add_finding(event_number);
            }
            RunChange::Checked { .. } => {
                self.enter_phase(RunPhase::Review);
                self.current_progress()?.failures = 0;
            }
            RunChange::Approved(reviewer) => self.enter_phase(RunPhase::MergeWait)?.approver = Some(reviewer.clone()),
            RunChange::Ended { end, .. } => self.ended(*end)?,
            RunChange::Cleaned => {
                self.mission.work.uncleaned.remove(id);
            }
            RunChange::PanelOpened(_) => self.panel_opened(id)?,
            RunChange::Sealed { member, seal } => {
                self.panel()?.seals.insert(member.clone(), *seal);
            }
            RunChange::SealsClosed => self.enter_stage(PanelStage::Revealing)?,
            RunChange::Revealed(member) => {
                self.panel()?.answers.insert(member.clone(), event_number);
            }
            RunChange::AnswersClosed { .. } => self.enter_stage(PanelStage::Choosing)?,
            RunChange::Chosen(verdict) => {
                let progress = self.current_progress()?;
                progress.panel = None;
                progress.plan = Some(event_number);
                progress.stall = (*verdict != ReviewVerdict::Approve).then_some(StallCause::Rejected);
            }
            RunChange::Reserved { service, usage: report } => {
                self.apply_usage_report(service, report);
                self.mission.work.meters.insert(service.clone(), report.clone());
            }
            RunChange::Settled { service, usage: report } => self.apply_usage_report(service, report),
            RunChange::OverBudget { needed, .. } => self.over_budget(*needed)?,
            RunChange::NoVerdict(service) => self.failed_try(service)?,
            RunChange::Ready(_) | RunChange::Unready(_) | RunChange::ReadinessWaived(_) => {}
        }
        Some(())
    }

    /// Counts a program's cost and usage in the mission's totals, in place of that program's earlier report. What an
    /// earlier program of the same service has reserved stays spent.
    fn apply_usage_report(&mut self, service: &SubjectId, report: &ProgramUsage) {
        let earlier = self.mission.work.meters.remove(service).filter(|it| it.program == report.program);
        let (cost, usage) = earlier.map(|earlier| (earlier.cost, earlier.usage)).unwrap_or_default();
        self.mission.spent = self.mission.spent.saturating_sub(cost).saturating_add(report.cost);
        self.mission.work.usage.replace(&usage, &report.usage);
    }

    fn over_budget(&mut self, needed: u64) -> Option<()> {
        let event_number = self.event.event_number;
        let progress = self.current_progress()?;
        progress.stall = Some(StallCause::OverBudget);
        progress.needed = Some(needed);
        progress.add_finding(event_number);
        Some(())
    }

    /// Counts a try in which the service gave no verdict. If this was its last try, the event with the reason is added
    /// to the findings, which a founder reads.
    fn failed_try(&mut self, service: &SubjectId) -> Option<()> {
        let event_number = self.event.event_number;
        *self.current_progress()?.failed_tries.entry(service.clone()).or_default() += 1;
        if !self.mission.has_tries(service) {
            self.current_progress()?.add_finding(event_number);
        }
        Some(())
    }

    fn panel_opened(&mut self, id: &Digest) -> Option<()> {
        let terms = self.mission.awaited_panel()?.clone();
        self.mission.used.extend(terms.hosts.into_iter().chain([terms.repository]));
        let panel = OpenPanel {
            id: *id,
            stage: PanelStage::Sealing,
            since: self.now,
            seals: BTreeMap::new(),
            answers: BTreeMap::new(),
            epoch: self.epoch,
        };
        self.current_progress()?.panel = Some(panel);
        Some(())
    }

    fn dispatched(&mut self, id: &Digest, dispatch: &RunOrder) -> Option<()> {
        self.mission.spent = self.mission.spent.saturating_add(dispatch.cost);
        self.mission.work.run = Some(WorkerRun {
            id: *id,
            position: self.mission.current_id()?,
            attempt: dispatch.attempt,
            epoch: self.epoch,
            terms: self.mission.current_work()?.clone(),
            worker: dispatch.worker.clone(),
            phase: RunPhase::Dispatching,
            since: self.now,
            packet: None,
            commit: None,
            approver: None,
        });
        let progress = self.current_progress()?;
        progress.runs += 1;
        progress.failed_tries.clear();
        progress.worker = Some(dispatch.worker.clone());
        Some(())
    }

    /// Ends the run, and begins the next attempt at its position. Depending on the reason, the position stalls, the
    /// same worker tries again, or a fallback takes over.
    fn ended(&mut self, end: RunEnd) -> Option<()> {
        let is_revised = end == RunEnd::ChangeRequested;
        let run = self.enter_phase(if is_revised { RunPhase::Revising } else { RunPhase::Failed })?.clone();
        if let Some(depth) = self.mission.depth_of(&run) {
            self.mission.path.get_mut(depth)?.restart();
        }
        let progress = self.mission.work.progress.get_mut(&run.position)?;
        progress.add_finding(self.event.event_number);
        match end {
            RunEnd::Rejected => progress.stall = Some(StallCause::Rejected),
            RunEnd::NoVerdict => progress.stall = Some(StallCause::NoVerdict),
            // The worker has delivered, so others have not answered in time. Ask a founder, because another commit
            // would only wait for the same parties.
            RunEnd::TimedOut if run.commit.is_some() => progress.stall = Some(StallCause::Unanswered),
            RunEnd::TimedOut | RunEnd::Unready | RunEnd::RateLimited | RunEnd::NoProgress | RunEnd::Silent => {
                // Switch to a fallback at once.
                progress.failures = RUN_FAILURES_MAX;
            }
            RunEnd::ProgramFailed | RunEnd::ForbiddenPath | RunEnd::Lost | RunEnd::CheckFailed => {
                progress.failures += 1
            }
            // A stopped run uses up no attempt.
            RunEnd::Stopped => progress.runs = progress.runs.saturating_sub(1),
            RunEnd::Refused
            | RunEnd::ChangeRequested
            | RunEnd::BaseMoved
            | RunEnd::StaleScope
            | RunEnd::OverBudget
            | RunEnd::Interrupted => {}
        }
        if progress.failures >= RUN_FAILURES_MAX {
            progress.failures = 0;
            progress.worker = match (&self.event.basis, end) {
                // The fallback that has reported the silence takes over.
                (MissionBasis::Command(fallback), RunEnd::Silent) => Some(fallback.subject_id.clone()),
                _ => run.terms.fallbacks_of(&run.worker).next().cloned(),
            };
        }
        Some(())
    }

    /// Follows a change of agent. When a worker takes over from an agent that is not a worker, that agent becomes the
    /// principal, for which the workers act. When the new agent is not a worker, the mission has no principal.
    fn assigned(&mut self, agent: &SubjectId) -> Option<()> {
        let workers = self.mission.workers();
        let previous = &self.mission.agent;
        if !workers.contains(agent) {
            self.mission.work.principal = None;
        } else if !workers.contains(previous) {
            self.mission.work.principal = Some(previous.clone());
        }
        self.current_progress()?.worker = Some(agent.clone());
        Some(())
    }

    /// Stores a proposed carry-forward, or resets the position that a stall interrupts. After the founder's answer,
    /// that position then has all its attempts and its whole time again. The agent's own request to give up resets
    /// nothing.
    fn branch_opened(&mut self, branch: &OpenBranch) -> Option<()> {
        if branch.kind == BranchKind::CarryForward {
            self.mission.work.carry_forward = Some((self.event.event_number, false)); // Not approved yet.
        } else if branch.kind == BranchKind::Stalled && branch.contract.digest != StallCause::GiveUp.digest() {
            self.mission.work.progress.values_mut().for_each(|it| it.since = None);
            if let Some(failed) = self.mission.path.last_mut().filter(|it| it.failure.is_some()) {
                failed.restart();
            }
            let progress = self.current_progress()?;
            progress.runs = 0;
            progress.stall = None;
            progress.panel = None;
            progress.needed = None;
            progress.failed_tries.clear();
        }
        Some(())
    }

    /// Applies a founder's answer, if the current branch is a carry-forward or a stall.
    fn answered(&mut self) -> Option<()> {
        let is_approved = matches!(self.event.change, MissionChange::Proven { .. });
        let branch = self.mission.branches.get(&self.mission.path.last()?.branch?)?;
        let work = &mut self.mission.work;
        let event_number = self.event.event_number;
        if branch.kind == BranchKind::CarryForward {
            let (proposed_at, _) = work.carry_forward?;
            work.carry_forward = Some((proposed_at, is_approved));
        } else if branch.kind == BranchKind::Stalled {
            if is_approved && branch.cause.as_str() == StallCause::Cleanup.word() {
                work.uncleaned.clear();
            }
            if work.run.as_ref().is_some_and(|run| matches!(run.phase, RunPhase::Revising | RunPhase::Failed)) {
                self.enter_phase(RunPhase::Archived);
            }
            self.interrupted_progress()?.add_finding(event_number);
        }
        Some(())
    }

    /// Drops the progress of the position that the work leaves. If that position is a delegation, its last finding is
    /// its debrief. The debrief is added to the findings of the position that the delegation has interrupted.
    fn advanced(&mut self) -> Option<()> {
        let id = self.mission.current_id()?;
        let debrief = self.mission.work.progress.remove(&id)?.findings.pop()?;
        self.interrupted_progress()?.add_finding(debrief);
        Some(())
    }
}
