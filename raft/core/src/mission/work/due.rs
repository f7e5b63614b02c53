//! Derives the events of runs, panels and deadlines that need no command. `derived::due` asks `next_outcome` first, for
//! events that record or end something, and later `next_start`, for events that begin something.
//!
//! If the work stalls, the journal opens a blocking branch that a founder must answer.

use redlatch_types::limits::{CLOSING_LEVEL, RUN_GRACE_SECONDS, RUN_MERGE_WAIT_SECONDS};
use redlatch_types::records::{
    BranchKind, ContractSummary, MissionChange, OpenBranch, PanelTerms, ProofMethod, RunChange, RunEnd, RunOrder,
    RunPhase, StallCause, StepPhase, StepTerms, WorkTerms,
};
use redlatch_types::{Bytes, Canonical, Digest, MissionNumber, Name, SubjectId};

use super::{OpenPanel, PanelStage, PositionProgress, WorkerRun, is_stopped, run_checks};
use crate::authority::{Authority, Governance};
use crate::mission::decide::check_not_stopped;
use crate::mission::{Mission, NextAct, is_in_flight, tips_digest};
use crate::planted::Bug;

/// The mission that has the slot.
struct OpenMission<'a> {
    state: &'a Authority,
    governance: &'a Governance,
    number: MissionNumber,
    mission: &'a Mission,
}

/// The next event that only records or ends something. No RED prevents it.
pub(in crate::mission) fn next_outcome(state: &Authority, number: MissionNumber) -> Option<MissionChange> {
    let open = OpenMission::of(state, number)?;
    open.run_outcome().or_else(|| open.finished_branch())
}

/// The next event that begins something at an unproven position: a panel, a run, or a question to a founder.
pub(in crate::mission) fn next_start(state: &Authority, number: MissionNumber) -> Option<MissionChange> {
    let open = OpenMission::of(state, number)?;
    let mission = open.mission;
    if mission.waits_for_founder() {
        return None;
    }
    if !Bug::RunIgnoresRed.planted() {
        check_not_stopped(state, number, &mission.agent).ok()?;
    }
    if let Some(stall) = open.stall() {
        return open.ask_founder(stall);
    }
    match (mission.awaited_panel(), mission.current_work()) {
        (Some(terms), _) => open.panel(terms, mission.current_progress()?),
        // A mission has at most one open run.
        _ if mission.open_run().is_some() => None,
        (None, Some(terms)) => open.dispatch(terms, mission.current_progress()?),
        (None, None) => open.hand_back(),
    }
}

/// Asks a founder whether the agent may give up.
pub(in crate::mission) fn give_up_question(state: &Authority, number: MissionNumber) -> Option<MissionChange> {
    let governance = state.governance.as_ref()?;
    let mission = state.mission(number)?;
    OpenMission { state, governance, number, mission }.ask_founder(StallCause::GiveUp)
}

impl Authority {
    /// The state times at which a mission can change without a command. Some may have passed.
    pub fn mission_deadlines(&self) -> Vec<u64> {
        let live = self.missions.iter().flat_map(|it| it.live.values());
        let mut deadlines = Vec::from_iter(live.filter_map(|mission| Some(mission.readiness.as_ref()?.expires_at)));
        if let Some(open) = self.mission_in_slot().and_then(|it| OpenMission::of(self, it)) {
            let mission = open.mission;
            let panel = mission.current_progress().and_then(|it| it.panel.as_ref());
            deadlines.extend(open.step_deadlines());
            deadlines.extend(mission.open_run().map(|it| open.phase_deadline(it)));
            deadlines.extend(open.cleanup_deadline().filter(|_| !mission.work.uncleaned.is_empty()));
            if let (Some(panel), Some(terms)) = (panel, mission.awaited_panel()) {
                deadlines.push(panel_deadline(panel, terms));
            }
        }
        deadlines
    }
}

/// The state time, in milliseconds, that lies `seconds` after `since`.
fn after(since: u64, seconds: u64) -> u64 {
    since.saturating_add(seconds.saturating_mul(1_000))
}

fn panel_deadline(panel: &OpenPanel, terms: &PanelTerms) -> u64 {
    after(panel.since, terms.time_limit_seconds + RUN_GRACE_SECONDS)
}

impl<'a> OpenMission<'a> {
    /// Returns `None` if this file has nothing to derive for the mission: it has no state of runs, panels or deadlines,
    /// is not closing, and has no `Stalled` branch. That is always so below feature level 9.
    fn of(state: &'a Authority, number: MissionNumber) -> Option<OpenMission<'a>> {
        let governance = state.governance.as_ref()?;
        let mission = state.mission(number)?;
        let is_stalled = || {
            state.feature_level() >= CLOSING_LEVEL && mission.branches.values().any(|it| it.kind == BranchKind::Stalled)
        };
        let is_relevant = !mission.work.is_empty() || mission.closing.is_some() || is_stalled();
        is_relevant.then_some(OpenMission { state, governance, number, mission })
    }

    /// Whether the state time has reached the deadline. State time advances only with ticks. So each deadline that is
    /// tested here must also be among [`Authority::mission_deadlines`], which makes sure that a tick comes.
    fn has_passed(&self, deadline: u64) -> bool {
        self.state.clock.state_time >= deadline
    }

    /// The deadlines of the unproven positions on the path.
    fn step_deadlines(&self) -> impl Iterator<Item = u64> {
        let mission = self.mission;
        mission.path.iter().filter(|it| it.proof.is_none()).filter_map(move |position| {
            let since = mission.work.progress.get(&mission.id_of(position)?)?.since?;
            Some(after(since, mission.contract_at(position)?.terms.deadline_seconds?))
        })
    }

    fn phase_deadline(&self, run: &WorkerRun) -> u64 {
        after(run.since, self.phase_seconds(run) + RUN_GRACE_SECONDS)
    }

    fn cleanup_deadline(&self) -> Option<u64> {
        Some(after(self.mission.work.run.as_ref()?.since, RUN_GRACE_SECONDS))
    }

    fn is_enrolled(&self, subject: &SubjectId) -> bool {
        self.governance.enrolled(subject).is_some()
    }

    fn is_stopped(&self, repository: &Name, subject: &SubjectId) -> bool {
        is_stopped(self.state, self.number, repository, subject) && !Bug::RunIgnoresRed.planted()
    }

    /// A unique id for the run or panel that the next event begins. Attempt numbers repeat, so the id covers the number
    /// of that event instead. Event numbers can repeat after a recovery, so the id also covers the organism epoch.
    fn next_id(&self) -> Digest {
        let event = (self.governance.scope(), self.number, self.mission.event_number + 1);
        Digest::of_parts(&[b"redlatch/v1/execution\0", &event.to_canonical()])
    }

    /// Returns the change that ends the open run, or that ends its phase of checks. `None` while the run just goes on.
    fn run_outcome(&self) -> Option<MissionChange> {
        let run = self.mission.open_run()?;
        let position = self.mission.depth_of(run).and_then(|it| self.mission.path.get(it));
        let landing = position.and_then(|it| it.landing);
        // While its landing is in flight, the run must wait for the git gate's report. If the run ended now, the next
        // run could land the same work again.
        if landing.is_some_and(|it| is_in_flight(self.state, &it)) && !Bug::RunEndsInFlight.planted() {
            return None;
        }
        let change = match self.end_of(run) {
            Some(end) => RunChange::Ended { end, failed_check: None },
            None if run.phase == RunPhase::Gate => run_checks::outcome(self.state, run)?,
            None => return None,
        };
        Some(MissionChange::Run { id: run.id, change })
    }

    /// The reason why the run must end now. `None` if it can go on.
    fn end_of(&self, run: &WorkerRun) -> Option<RunEnd> {
        let mission = self.mission;
        let mut parties = [&run.worker, &mission.agent].into_iter().chain(&run.approver);
        // The run must be the current attempt at the current position, in the current epoch. A change of agent
        // interrupts it only before it has delivered its commit.
        let is_current = mission.depth_of(run).is_some_and(|it| it + 1 == mission.path.len())
            && run.epoch == self.governance.organism_epoch
            && (run.worker == mission.agent || run.commit.is_some());
        if parties.clone().any(|party| self.is_stopped(&run.terms.branch.repository, party)) {
            Some(RunEnd::Stopped)
        } else if !is_current {
            Some(RunEnd::Interrupted)
        } else if !parties.all(|it| self.is_enrolled(it)) || run_checks::is_scope_stale(self.governance, run) {
            Some(RunEnd::StaleScope)
        } else if run.landing().is_some_and(|it| !self.state.knows_base(&it, None)) {
            Some(RunEnd::BaseMoved)
        } else if mission.current_progress().is_some_and(|progress| progress.stall == Some(StallCause::OverBudget)) {
            Some(RunEnd::OverBudget)
        } else if run.phase == RunPhase::Review && self.have_all_failed(&run.terms.reviewers) {
            Some(RunEnd::NoVerdict)
        } else {
            self.has_passed(self.phase_deadline(run)).then_some(RunEnd::TimedOut)
        }
    }

    /// Whether at least one reviewer has used all its tries, and no enrolled reviewer has a try left.
    fn have_all_failed(&self, reviewers: &[SubjectId]) -> bool {
        let has_failed = |it| !self.mission.has_tries(it);
        reviewers.iter().any(has_failed)
            && reviewers.iter().all(|reviewer| has_failed(reviewer) || !self.is_enrolled(reviewer))
    }

    /// The time limit of the run's current phase, without the grace period.
    fn phase_seconds(&self, run: &WorkerRun) -> u64 {
        match run.phase {
            RunPhase::Executing | RunPhase::Review => run.terms.time_limit_seconds,
            RunPhase::Gate => run_checks::time_limit_seconds(self.governance, run),
            RunPhase::MergeWait => RUN_MERGE_WAIT_SECONDS,
            RunPhase::Judging
            | RunPhase::Dispatching
            | RunPhase::Landed
            | RunPhase::Revising
            | RunPhase::Failed
            | RunPhase::Archived => 0,
        }
    }

    /// Returns the next change that gets rid of a branch that has served its purpose.
    ///
    /// The active branch is unblocked if a founder has declined its carry-forward or its request to give up. So is the
    /// question of a closing mission about a cleanup that has finished meanwhile. A stall, delegation or carry-forward
    /// is parked once it has left the path.
    fn finished_branch(&self) -> Option<MissionChange> {
        let mission = self.mission;
        let position = mission.path.last()?;
        // A person's no starts a new attempt.
        let is_declined = position.attempt > 1 && !mission.may_leave(position);
        if is_declined
            && (mission.kind_at(position) == Some(BranchKind::CarryForward) || mission.asks_to_give_up(position))
        {
            return position.branch.map(|branch| MissionChange::BranchUnblocked { branch });
        }
        let asks_for_cleanup =
            mission.current_contract().is_some_and(|contract| contract.digest == StallCause::Cleanup.digest());
        let is_closing = mission.closing.is_some();
        if is_closing && asks_for_cleanup && mission.work.uncleaned.is_empty() && !mission.may_leave(position) {
            return position.branch.map(|branch| MissionChange::BranchUnblocked { branch });
        }
        // The agent of a closing mission cannot park a branch, so the journal then parks branches of every kind.
        let leftover = mission
            .branches
            .values()
            .find(|branch| (is_closing || branch.kind.is_about_runs()) && !mission.is_on_path(branch.number));
        leftover.map(|branch| MissionChange::BranchParked { branch: branch.number })
    }

    /// The reason why a founder must decide before anything else begins. `None` if the work can go on.
    fn stall(&self) -> Option<StallCause> {
        let mission = self.mission;
        if self.step_deadlines().any(|it| self.has_passed(it)) {
            Some(StallCause::Deadline)
        } else if mission.is_unattended() && mission.path.last()?.failure.is_some() {
            Some(StallCause::FailedStep)
        } else if self.state.mission_next_act(self.number) == Some(NextAct::Clean) {
            self.has_passed(self.cleanup_deadline()?).then_some(StallCause::Cleanup)
        } else if let Some(manifest) = mission.manifest()
            && manifest.terms.reviewers.iter().any(|it| !mission.has_tries(it))
        {
            // One reviewer of the release has used all its tries. The review of a release has no timeout, so waiting
            // for another reviewer could last forever.
            Some(StallCause::NoVerdict)
        } else {
            mission.current_progress()?.stall
        }
    }

    /// Returns the amount that a founder's approval of this stall adds to the budget.
    ///
    /// If the budget did not cover an attempt, the amount pays for all attempts again. If the budget ran out
    /// during a program, that program must begin again. So the amount also includes twice what the program needed, and
    /// is at least the brief's budget. In both cases, what the mission has overspent comes on top.
    ///
    /// Other stalls add nothing. That includes a program that has reached a limit in tokens, for which `needed` is 0.
    fn budget_increase(&self, stall: StallCause) -> u64 {
        let mission = self.mission;
        let work = self.mission.current_work();
        let overdraft = mission.spent.saturating_sub(mission.budget);
        let attempts_cost = work.map_or(0, |terms| terms.cost.saturating_mul(terms.attempts));
        let needed = mission.current_progress().and_then(|it| it.needed);
        if stall == StallCause::Budget {
            attempts_cost.saturating_add(overdraft)
        } else if stall == StallCause::OverBudget && needed != Some(0) {
            let needed = needed.unwrap_or(0);
            needed.saturating_mul(2).saturating_add(attempts_cost).max(mission.scope.budget).saturating_add(overdraft)
        } else {
            0
        }
    }

    /// Returns the change that opens a blocking branch, in which a founder decides about the stall.
    fn ask_founder(&self, stall: StallCause) -> Option<MissionChange> {
        let branch = OpenBranch {
            number: self.mission.last_branch + 1,
            kind: BranchKind::Stalled,
            is_blocking: true,
            cause: Name::new(stall.word()).ok()?,
            contract: ContractSummary {
                digest: stall.digest(),
                phase: StepPhase::Work,
                method: ProofMethod::Judgement,
                landing: None,
                terms: StepTerms::default(),
            },
            amount: self.budget_increase(stall),
        };
        Some(MissionChange::BranchOpened { branch: Box::new(branch), tips: tips_digest(self.state, self.mission) })
    }

    /// Returns the change that opens the panel, ends its current stage, or asks a founder if the panel cannot finish.
    /// `None` while the panel waits. A stage normally needs all members, but after the time limit two are enough.
    fn panel(&self, terms: &PanelTerms, progress: &PositionProgress) -> Option<MissionChange> {
        if self.is_stopped(&terms.repository, &terms.chair) {
            return None;
        }
        let Some(panel) = progress.panel.as_ref().filter(|panel| panel.epoch == self.governance.organism_epoch) else {
            let packet = self.mission.packet(self.number, Bytes::default())?;
            return Some(MissionChange::Run { id: self.next_id(), change: RunChange::PanelOpened(packet) });
        };
        let is_late = self.has_passed(panel_deadline(panel, terms));
        let are_enough = |count: usize, all: usize| count == all || (is_late && count > 1);
        let can_answer = |member: &&SubjectId| self.mission.has_tries(member) || panel.seals.contains_key(*member);
        let able_members = terms.members.iter().filter(can_answer).count();
        if able_members < 2 || !self.mission.has_tries(&terms.chair) {
            return self.ask_founder(StallCause::NoVerdict);
        }
        let change = match panel.stage {
            PanelStage::Sealing if are_enough(panel.seals.len(), able_members) => RunChange::SealsClosed,
            PanelStage::Revealing if are_enough(panel.answers.len(), panel.seals.len()) => {
                RunChange::AnswersClosed { event_numbers: panel.answers.values().copied().collect() }
            }
            PanelStage::Sealing | PanelStage::Revealing | PanelStage::Choosing => {
                return if is_late { self.ask_founder(StallCause::Unanswered) } else { None };
            }
        };
        Some(MissionChange::Run { id: panel.id, change })
    }

    /// Returns the next change towards a new run. A first event makes the chosen worker the mission's agent, and a
    /// second event dispatches the run to that worker. Asks a founder instead if the terms cannot be met, or if the
    /// attempts or the budget are used up.
    fn dispatch(&self, terms: &WorkTerms, progress: &PositionProgress) -> Option<MissionChange> {
        let mission = self.mission;
        let preferred = progress.worker.as_ref().unwrap_or(&mission.agent);
        let workers = [preferred].into_iter().filter(|it| terms.workers.contains(it));
        let mut workers = workers.chain(terms.fallbacks_of(preferred)).filter(|it| self.is_enrolled(it)).peekable();
        let mut reviewers = terms.reviewers.iter().filter(|it| self.is_enrolled(it)).peekable();
        let is_covered = mission.spent.checked_add(terms.cost).is_some_and(|it| it <= mission.budget);
        if workers.peek().is_none() || reviewers.peek().is_none() || !run_checks::has_checks(self.governance, terms) {
            return self.ask_founder(StallCause::Terms);
        } else if progress.runs >= terms.attempts {
            let position = mission.path.last()?;
            // A delegation without attempts asks no founder, whose approval would only let the same worker try again.
            // The mission returns to the work that the delegation has interrupted.
            return if mission.kind_at(position) == Some(BranchKind::Delegation) {
                position.branch.map(|branch| MissionChange::BranchUnblocked { branch })
            } else {
                self.ask_founder(StallCause::Attempts)
            };
        } else if !is_covered && !Bug::RunOverBudget.planted() {
            return self.ask_founder(StallCause::Budget);
        }
        let is_unstopped = |subject: &&SubjectId| !self.is_stopped(&terms.branch.repository, subject);
        // The dispatch waits while stops cover all reviewers or all workers.
        reviewers.find(is_unstopped)?;
        let worker = workers.find(is_unstopped)?.clone();
        let now = self.state.clock.state_time;
        // If the worker may not retry on its own, a founder must approve each further run.
        if progress.runs > 0 && !self.governance.may_retry(&worker, &terms.branch, now) {
            return self.ask_founder(StallCause::Attempts);
        }
        if worker != mission.agent {
            return Some(MissionChange::Assigned(worker));
        }
        let dispatch = RunOrder { worker, attempt: mission.path.last()?.attempt, cost: terms.cost };
        Some(MissionChange::Run { id: self.next_id(), change: RunChange::Dispatched(dispatch) })
    }

    /// Makes the principal the mission's agent again, if the next act is one that worker services do not perform, or if
    /// the current agent is no longer enrolled.
    fn hand_back(&self) -> Option<MissionChange> {
        let principal = self.mission.work.principal.as_ref().filter(|it| self.is_enrolled(it))?;
        let next = self.state.mission_next_act(self.number)?;
        let needs_runner = self.mission.current_contract().is_some_and(|it| it.method.needs_runner());
        let is_manual = matches!(next, NextAct::Land | NextAct::Resolve) || (next == NextAct::Claim && !needs_runner);
        (is_manual || !self.is_enrolled(&self.mission.agent)).then(|| MissionChange::Assigned(principal.clone()))
    }
}
