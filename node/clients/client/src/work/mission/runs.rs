//! Describes runs, panels and their terms in words, for `mission show`, `mission next` and the questions to persons.
//!
//! A *stall* is a condition in which the work cannot go on, such as a used-up budget. The journal then opens a branch
//! of the mission, in which it asks a founder whether to continue.

use redlatch_journal::mission::{Mission, PanelStage, PositionId, PositionProgress};
use redlatch_types::endpoint::as_typed;
use redlatch_types::records::{
    BranchKind, Debrief, GateReceipt, MissionAct, MissionChange, MissionEventRecord, OpenBranch, ReviewAnswer, RunAct,
    RunChange, RunPhase, StallCause, StepTerms, Text,
};
use redlatch_types::{Canonical, Digest, SubjectId};

use super::facts::act;
use super::hints::join;
use crate::answer::{Decimal, MissionRun};

/// How many of the last findings people read.
const FINDINGS_MAX: usize = 4;

/// What a founder's no does in a stalled mission.
pub const AFTER_NO: &str = "the mission keeps waiting, and later attempts receive your reason";
/// What happens if a founder closes a stalled mission.
pub const AFTER_CLOSE: &str =
    "the mission ends without success and frees the slot after its cleanup; its landings stay";

/// Every term of a step, by name.
pub(super) fn terms(terms: &StepTerms) -> Vec<(&'static str, String)> {
    let seconds = |count: u64| format!("{count} seconds");
    let mut rows = Vec::new();
    if let Some(work) = &terms.work {
        rows.extend([
            ("worker", join(work.workers.first())),
            ("fallback workers", join(work.workers.iter().skip(1))),
            ("reviewers", join(&work.reviewers)),
            ("checks", join(&work.checks)),
            ("paths", join(&work.paths)),
            ("attempts", work.attempts.to_string()),
            ("cost of an attempt", work.cost.to_string()),
            ("time limit", seconds(work.time_limit_seconds)),
            ("capabilities", join(&work.capabilities)),
            ("provider hosts", join(&as_typed(&work.hosts))),
        ]);
    }
    if let Some(panel) = &terms.panel {
        rows.extend([
            ("panel", join(&panel.members)),
            ("chair", panel.chair.to_string()),
            ("panel time limit", seconds(panel.time_limit_seconds)),
            ("panel hosts", join(&as_typed(&panel.hosts))),
        ]);
    }
    rows.extend(super::seats::rows(terms));
    // Missions from before feature level 10 have no access terms. Add no rows for them, so that their exported records
    // stay the same.
    if !terms.access.is_empty() {
        rows.extend(super::access::rows(terms));
    }
    rows.extend(terms.deadline_seconds.map(|it| ("deadline", seconds(it))));
    for (_, value) in rows.iter_mut().filter(|(_, it)| it.is_empty()) {
        value.push_str("(none)");
    }
    rows
}

/// The stall for which the journal has opened a branch. `None` for any other branch.
///
/// The branch's cause names the stall, but a founder's answer signs only the digest of the contract. So the cause is
/// believed only if it matches that digest.
pub(super) fn stall_of(branch: &OpenBranch) -> Option<StallCause> {
    let stall: StallCause = branch.cause.as_str().parse().ok()?;
    (branch.kind == BranchKind::Stalled && stall.digest() == branch.contract.digest).then_some(stall)
}

/// The stall about which the journal asks a founder now. `None` if the mission is not stalled.
pub fn stall(state: &Mission) -> Option<StallCause> {
    stall_of(state.branches.get(&state.path.last()?.branch?)?)
}

/// What a founder's no does.
pub fn after_no(stall: StallCause) -> &'static str {
    if stall == StallCause::GiveUp { "the work returns to the blocking branch" } else { AFTER_NO }
}

/// What a founder reads about a stall.
pub struct StallTexts {
    /// What has happened.
    pub cause: &'static str,
    /// What a founder's yes does.
    pub after_yes: &'static str,
}

/// Explains a stall.
pub fn stall_texts(stall: StallCause) -> StallTexts {
    let again = "the work goes on, with all its attempts and its whole time again";
    let (cause, after_yes) = match stall {
        StallCause::Attempts => ("the last attempt has failed", again),
        StallCause::Rejected => ("a reviewer has answered REJECT, or a panel has not approved", again),
        StallCause::Budget => (
            "the budget does not cover another attempt",
            "the budget grows by the cost of all attempts, and the work goes on",
        ),
        StallCause::OverBudget => (
            "the budget, or a service's limit in tokens, does not cover the next call to a provider",
            "the budget grows if it was short, each limit in tokens starts again, and the work goes on",
        ),
        StallCause::NoVerdict => ("the reviewers or the panel have failed in all their tries", again),
        StallCause::GiveUp => (
            "the agent wants to give up while a blocking branch is open",
            "the mission ends as failed, after its cleanup",
        ),
        StallCause::Deadline => ("the deadline has passed", again),
        StallCause::Unanswered => ("checks, review, panel or landing have not ended in time", again),
        StallCause::Terms => (
            "a confirmed check is removed, or all confirmed workers or reviewers are",
            "the work goes on if persons have restored them; otherwise you are called again",
        ),
        StallCause::FailedStep => {
            ("a step after the work does not hold", "a runner verifies the step again; no worker repairs it")
        }
        StallCause::Cleanup => (
            "a worker has not reported that its checkout and processes are gone",
            "you state that they are gone, and the mission can end",
        ),
    };
    StallTexts { cause, after_yes }
}

/// What a yes in the current branch adds to the budget. `None` if it adds nothing.
pub(super) fn asked_amount(state: &Mission) -> Option<u64> {
    let branch = state.path.last()?.branch?;
    let amount = state.branches.get(&branch)?.amount;
    (amount > 0).then_some(amount)
}

/// The progress at the current step or branch. During a stall, the progress at the step or branch that has stalled.
fn progress(state: &Mission) -> Option<&PositionProgress> {
    let mut positions = state.path.iter().rev();
    if stall(state).is_some() {
        // Skip the branch that the journal has opened for the stall.
        positions.next();
    }
    let position = positions.next()?;
    let step = state.current_step().map(|it| PositionId::Step(it as u64));
    state.work.progress.get(&position.branch.map(PositionId::Branch).or(step)?)
}

/// Whether [`finding_event_numbers`] leaves out earlier findings.
pub(super) fn has_earlier_findings(state: &Mission) -> bool {
    progress(state).is_some_and(|it| it.findings.len() > FINDINGS_MAX)
}

/// The numbers of the events that a person should read about the current or the stalled position. These are the panel's
/// decision, the last findings, the last failure of each worker that is not ready yet, and the event that has caused a
/// stall by giving up or by failing a step.
pub(super) fn finding_event_numbers(state: &Mission, events: &[MissionEventRecord]) -> Vec<u64> {
    let mut event_numbers = Vec::new();
    if let Some(progress) = progress(state) {
        event_numbers.extend(progress.plan);
        event_numbers.extend(progress.findings.iter().rev().take(FINDINGS_MAX).rev());
    }
    for worker in state.awaited_workers() {
        let failure = state
            .work
            .preparation
            .as_ref()
            .map(|preparation| MissionChange::Run { id: preparation.id, change: RunChange::Unready(worker) });
        event_numbers
            .extend(events.iter().rfind(|event| Some(&event.change) == failure.as_ref()).map(|it| it.event_number));
    }
    if stall(state) == Some(StallCause::GiveUp) {
        let asked = events.iter().rfind(|event| matches!(act(event), Some(MissionAct::GiveUp(_))));
        event_numbers.extend(asked.map(|it| it.event_number));
    }
    if stall(state) == Some(StallCause::FailedStep) {
        let failed = events.iter().rfind(|event| matches!(event.change, MissionChange::Failed { .. }));
        event_numbers.extend(failed.map(|it| it.event_number));
    }
    event_numbers
}

/// The last run of a live mission, or the panel that precedes the next one.
pub(super) fn current(state: &Mission) -> Option<MissionRun> {
    let panel = state.current_progress().and_then(|it| it.panel.as_ref());
    if let Some(panel) = panel
        && state.current_work().is_some()
    {
        return Some(MissionRun {
            phase: RunPhase::Judging.to_string(),
            attempt: Decimal(state.path.last()?.attempt),
            worker: None,
            execution_id: panel.id.to_string(),
            commit: None,
        });
    }
    state.work.run.as_ref().map(|run| MissionRun {
        phase: run.phase.to_string(),
        attempt: Decimal(run.attempt),
        worker: Some(run.worker.to_string()),
        execution_id: run.id.to_string(),
        commit: run.commit.as_ref().map(|it| hex::encode(&it.0)),
    })
}

/// The last run of a mission that has ended. A run that had not landed at the end counts as archived.
pub(super) fn last(events: &[MissionEventRecord]) -> Option<MissionRun> {
    let mut phase = RunPhase::Archived;
    let mut commit = None;
    // Walk backwards to the event that dispatched the last run, and collect on the way what became of that run.
    for event in events.iter().rev() {
        match &event.change {
            MissionChange::Landed(_) => phase = RunPhase::Landed,
            MissionChange::Run { change: RunChange::Ended { .. }, .. } => phase = RunPhase::Archived,
            MissionChange::Run { change: RunChange::Delivered { commit: delivered }, .. } => {
                commit = Some(hex::encode(&delivered.0))
            }
            MissionChange::Run { id, change: RunChange::Dispatched(order) } => {
                return Some(MissionRun {
                    phase: phase.to_string(),
                    attempt: Decimal(order.attempt),
                    worker: Some(order.worker.to_string()),
                    execution_id: id.to_string(),
                    commit,
                });
            }
            _ => {}
        }
    }
    None
}

/// The agents for which the open panel waits. The members first seal their answers, then reveal them, and then the
/// chair chooses. `None` if no panel is open.
pub(super) fn awaited_members(state: &Mission) -> Option<Vec<SubjectId>> {
    let terms = state.awaited_panel()?;
    let panel = state.current_progress()?.panel.as_ref()?;
    let is_awaited = |member: &&SubjectId| match panel.stage {
        PanelStage::Sealing => **member != terms.chair && !panel.seals.contains_key(*member),
        PanelStage::Revealing => panel.seals.contains_key(*member) && !panel.answers.contains_key(*member),
        PanelStage::Choosing => **member == terms.chair,
    };
    Some(terms.members.iter().chain([&terms.chair]).filter(is_awaited).cloned().collect())
}

/// What an event of a run or panel says. `None` for all other events.
pub(crate) fn note(event: &MissionEventRecord) -> Option<String> {
    match &event.change {
        MissionChange::Run { change, .. } => Some(describe_change(change, run_act(event).as_ref())),
        _ => None,
    }
}

/// Digest of the stored log that an event of a run names.
pub(super) fn log(event: &MissionEventRecord) -> Option<Digest> {
    match (&event.change, run_act(event)) {
        (_, Some(RunAct::Deliver { debrief, .. } | RunAct::Fail { debrief, .. })) => debrief.log,
        (MissionChange::Run { change, .. }, _) => failed_check(change).map(|it| it.verdict_and_findings.log_digest),
        _ => None,
    }
}

fn run_act(event: &MissionEventRecord) -> Option<RunAct> {
    match act(event)? {
        MissionAct::Run { act, .. } => Some(*act),
        _ => None,
    }
}

/// The receipt of the check that has ended a run.
fn failed_check(change: &RunChange) -> Option<GateReceipt> {
    let RunChange::Ended { failed_check: Some(signed), .. } = change else {
        return None;
    };
    GateReceipt::from_canonical(&signed.body.0).ok()
}

/// Describes an event of a run: first the fact that the journal has recorded, then the report that came with the act.
fn describe_change(change: &RunChange, act: Option<&RunAct>) -> String {
    let fact = match change {
        RunChange::Dispatched(order) => {
            format!("attempt {} goes to {}, and reserves {}", order.attempt, order.worker, order.cost)
        }
        RunChange::Started(packet) => format!("base {}", hex::encode(&packet.base.0)),
        RunChange::Delivered { commit } => format!("commit {}", hex::encode(&commit.0)),
        RunChange::Checked { .. } => "all checks have passed".to_owned(),
        RunChange::Ended { end, .. } => end.to_string(),
        RunChange::Reserved { usage: meter, .. } => format!("its program may spend {}", meter.cost),
        RunChange::Settled { usage: meter, .. } => super::measured::of_program(meter),
        RunChange::OverBudget { service, needed: 0 } => format!("{service} has reached its `tokens_max`"),
        RunChange::OverBudget { service, needed } => {
            format!("the program of {service} needs {needed}, including its next call")
        }
        RunChange::Unready(worker) => format!("{worker} is not ready"),
        RunChange::NoVerdict(service) => format!("{service} has failed to answer"),
        _ => String::new(),
    };
    let report = match act {
        Some(RunAct::Deliver { debrief, .. } | RunAct::Fail { debrief, .. }) => describe_debrief(debrief),
        Some(RunAct::Review { answer, .. } | RunAct::Reveal { answer, .. }) => describe_answer(answer, "finding"),
        Some(RunAct::Choose(answer)) => describe_answer(answer, "reason"),
        Some(RunAct::NoVerdict(reason) | RunAct::Unready(reason)) => reason.to_string(),
        Some(RunAct::TakeOver(silent)) => format!("{silent} has missed its heartbeats"),
        _ => failed_check(change).map_or_else(String::new, |GateReceipt { command, verdict_and_findings, .. }| {
            format!("`{command}`{}", labelled("finding", &verdict_and_findings.findings))
        }),
    };
    let report = report.trim_start_matches("; ");
    let colon = if fact.is_empty() || report.is_empty() { "" } else { ": " };
    format!("{fact}{colon}{report}")
}

fn describe_debrief(debrief: &Debrief) -> String {
    let lists = [("deviation", &debrief.deviations), ("note", &debrief.notes), ("for later", &debrief.carry_forward)];
    let lists = lists.map(|(label, texts)| labelled(label, texts)).concat();
    let log = debrief.log.map(|digest| format!("; redlatch check log {digest}"));
    format!("{}{lists}{}", debrief.outcome, log.unwrap_or_default())
}

fn describe_answer(answer: &ReviewAnswer, label: &str) -> String {
    format!("{}: {}{}", answer.verdict, answer.summary, labelled(label, &answer.findings))
}

fn labelled(label: &str, texts: &[Text]) -> String {
    texts.iter().map(|it| format!("; {label}: {it}")).collect()
}

#[cfg(test)]
pub(super) mod tests;
