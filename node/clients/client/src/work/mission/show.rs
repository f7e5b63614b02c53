//! Builds the answers of `mission list` (the live missions), `mission next` (what a mission waits for) and `mission
//! show` (everything that has happened to a mission).
//!
//! The journal's `NextAct` explains the values of `next`, such as `claim`, `verify` or `judge`.

use std::collections::BTreeSet;

use redlatch_base::exit::ExitCode;
use redlatch_journal::mission::Mission;
use redlatch_model::view::shorten;
use redlatch_proto::v1;
use redlatch_types::records::{
    ActionClass, Contract, GitRef, MissionAct, MissionBasis, MissionBrief, MissionChange, MissionEventRecord,
    OpenBranch, ProofMethod, RunPhase, RunnerEvidence, StallCause, StepPhase,
};
use redlatch_types::time::rfc3339;
use redlatch_types::{Digest, MissionNumber, Name, SubjectId};

use super::brief::{runners, url_host};
use super::facts::{
    LiveMissionState, MissionFacts, act, branch_contract, fetch_brief, fetch_events, fetch_goal, fetch_live,
    fetch_received, fetch_state, first_state, runner_remark,
};
use super::history::{BranchState, MissionHistory, last_decline};
use super::question::current_branch;
use super::terms::person_of;
use super::{hints, measured, runs, waiting};
use crate::answer::{
    Decimal, LiveMission, LiveMissions, MissionContract, MissionEvent, MissionNextStep, MissionReport, MissionTerm,
};
use crate::authenticator;
use crate::client::Client;
use crate::failure::Failure;
use crate::in_force::InForce;

impl Client {
    /// The missions that have not ended.
    pub async fn missions(&self) -> Result<LiveMissions, Failure> {
        let client = &self.for_call().await?;
        list(client).await
    }

    /// The live missions of an agent, including a mission in which workers act for the agent. The mission with the
    /// slot comes first.
    pub async fn missions_of(&self, agent: &SubjectId) -> Result<Vec<MissionNumber>, Failure> {
        let mut live = fetch_live(self, None).await?.missions;
        live.sort_by_key(|it| !it.has_slot);
        let mut of_agent = Vec::new();
        for summary in live {
            let number = MissionNumber(summary.mission);
            let is_principal = |live: LiveMissionState| live.state.work.principal.as_ref() == Some(agent);
            let is_agent = summary.agent == agent.as_str();
            if is_agent || (summary.has_slot && fetch_state(self, number).await?.is_some_and(is_principal)) {
                of_agent.push(number);
            }
        }
        Ok(of_agent)
    }

    /// What a mission waits for: the given one, or else the one that works now.
    ///
    /// # Errors
    /// [`Failure`] if the mission is not live, or if no node answers.
    pub async fn next_step(&self, mission: Option<MissionNumber>) -> Result<MissionNextStep, Failure> {
        let client = &self.for_call().await?;
        next(client, mission).await
    }

    /// A mission with its steps, branches and events. The mission may have ended.
    ///
    /// # Errors
    /// [`Failure`] if there is no such mission, or if no node answers.
    pub async fn mission(&self, mission: MissionNumber) -> Result<MissionReport, Failure> {
        let client = &self.for_call().await?;
        Ok(fetch_report(client, mission).await?.report)
    }
}

async fn list(client: &Client) -> Result<LiveMissions, Failure> {
    let live = fetch_live(client, None).await?;
    let mut missions = Vec::new();
    for summary in live.missions {
        let goal = fetch_goal(client, MissionNumber(summary.mission)).await?;
        missions.push(list_entry(summary, goal));
    }
    Ok(LiveMissions { missions, pending_records: live.ended.saturating_sub(live.recorded).into() })
}

fn list_entry(summary: v1::LiveMission, goal: String) -> LiveMission {
    LiveMission {
        mission: MissionNumber(summary.mission).id().to_string(),
        goal,
        agent: summary.agent,
        has_slot: summary.has_slot,
        queue: (summary.queue > 0).then_some(Decimal(summary.queue.into())),
        total_steps: Decimal(summary.steps.into()),
        proven_steps: Decimal(summary.proven.into()),
        next: summary.next,
        stopped_by: not_empty(summary.stopped_by),
    }
}

fn not_empty(text: String) -> Option<String> {
    Some(text).filter(|it| !it.is_empty())
}

/// The given mission, or else the one that works now.
pub(super) async fn given_or_current(client: &Client, given: Option<MissionNumber>) -> Result<MissionNumber, Failure> {
    if let Some(number) = given {
        return Ok(number);
    }
    let live = fetch_live(client, None).await?.missions;
    let in_slot = live.iter().find(|it| it.has_slot).or(live.first());
    in_slot.map(|it| MissionNumber(it.mission)).ok_or_else(|| {
        Failure::new(ExitCode::Error, "there is no live mission").hint("propose one with redlatch mission new FILE")
    })
}

async fn next(client: &Client, given: Option<MissionNumber>) -> Result<MissionNextStep, Failure> {
    let number = given_or_current(client, given).await?;
    let facts = MissionFacts::fetch(client, number).await?;
    let rules = client.in_force().await?;
    let mut answer = next_step(&facts, &rules)?;
    answer.command = answer.command.map(|command| match answer.next.as_str() {
        "confirm" | "judge" | "unready" => authenticator::command_for_person(client.genesis.kind, command),
        _ => command,
    });
    let wait = waiting::fetch(client, &facts.summary, &facts.state, &rules).await;
    // If the landing of a run waits for persons, they are the ones who must act.
    if answer.next == "run" && !wait.deciders.is_empty() {
        answer.who = wait.deciders.clone();
        answer.command = wait.command.clone();
    }
    answer.waiting = Some(wait);
    Ok(answer)
}

/// What a mission waits for, which proof that needs, and who must act. [`Client::next_step`] adds `waiting`.
///
/// # Errors
/// [`Failure`] if a text does not have the digest in the state.
pub fn next_step(facts: &MissionFacts, rules: &InForce) -> Result<MissionNextStep, Failure> {
    let contract = facts.contract()?;
    let next = facts.summary.next.as_str();
    Ok(MissionNextStep {
        mission: facts.number.id().to_string(),
        goal: facts.brief.goal.to_string(),
        next: next.to_owned(),
        who: who(next, facts, contract.as_ref(), rules),
        stopped_by: not_empty(facts.summary.stopped_by.clone()),
        command: command(next, facts, contract.as_ref(), rules),
        failed: facts.failure(),
        waiting_since: facts.last_act_at().map(rfc3339),
        claimed: contract.as_ref().and_then(|it| claimed(facts, it)),
        declined: last_decline(&facts.events),
        contract: current(facts, contract.as_ref()),
        run: runs::current(&facts.state),
        findings: facts.findings().map(|it| event(it, rules)).collect(),
        received: facts.received.clone(),
        waiting: None,
    })
}

/// What the agent has claimed about the current contract.
fn claimed(facts: &MissionFacts, contract: &Contract) -> Option<String> {
    if let Some(commit) = facts.claimed_commit(contract) {
        return Some(format!("commit {commit}"));
    }
    let claim = facts.claim()?;
    Some(match contract.method {
        ProofMethod::Judgement => claim.note.to_string(),
        _ => format!("digest {}", claim.value),
    })
}

/// The subjects who can do what the mission waits for.
fn who(next: &str, facts: &MissionFacts, contract: Option<&Contract>, rules: &InForce) -> Vec<String> {
    match next {
        "wait" | "advance" => Vec::new(),
        "verify" => {
            let verifiers = contract.iter().flat_map(|it| &it.verifiers);
            verifiers.map(ToString::to_string).collect()
        }
        "prepare" => facts.state.awaited_workers().iter().map(ToString::to_string).collect(),
        "confirm" | "judge" | "unready" => persons(next, &facts.state, rules),
        "panel" | "run" | "clean" => services(next, &facts.state, rules).iter().map(ToString::to_string).collect(),
        _ => vec![facts.state.agent.to_string()],
    }
}

/// The workers, runners or reviewers for which the mission waits.
pub(super) fn services(next: &str, state: &Mission, rules: &InForce) -> Vec<SubjectId> {
    match (next, state.open_run()) {
        ("panel", _) => runs::awaited_members(state).unwrap_or_default(),
        ("clean", _) => Vec::from_iter(BTreeSet::from_iter(state.work.uncleaned.values().cloned())),
        (_, Some(run)) if run.phase == RunPhase::Gate => runners(&run.terms.branch.repository, &rules.subjects),
        (_, Some(run)) if run.phase == RunPhase::Review => run.terms.reviewers.clone(),
        (_, Some(_)) => vec![state.agent.clone()],
        (_, None) => Vec::new(),
    }
}

/// The persons who can confirm the scope, or judge the claim. Empty if the mission waits for something else.
pub fn persons(next: &str, mission: &Mission, rules: &InForce) -> Vec<String> {
    let keys = rules.human_keys.iter();
    let founders = keys.filter(|key| rules.is_usable(key) && key.scopes.contains(&ActionClass::Land));
    // A founder must be allowed to answer in every realm that the mission uses.
    let mut realms = rules.realms_with_executor();
    realms.retain(|it| mission.scope.places.contains(it));
    let founders =
        founders.filter(|key| realms.iter().all(|realm| rules.may_answer_in(key.subject_id.as_str(), realm.as_str())));
    let contract = mission.current_contract();
    let is_acceptance = contract.is_some_and(|it| it.phase == StepPhase::Acceptance);
    let contacts: &[SubjectId] = if next == "confirm" || is_acceptance { &mission.scope.contacts } else { &[] };
    // The persons behind the agent and the workers must not judge that work. In a stall, every founder may answer.
    let mut agents = mission.workers();
    agents.extend(mission.work.principal.iter().chain([&mission.agent]));
    let can_act = |person: &&SubjectId| match next {
        "confirm" => !mission.confirmed_by.contains(*person),
        "unready" => true,
        "judge" if runs::stall(mission).is_some() => true,
        "judge" => agents.iter().all(|it| person_of(rules, it) != *person),
        _ => false,
    };
    let persons = founders.map(|it| &it.subject_id).chain(contacts);
    let names: BTreeSet<String> = persons.filter(can_act).map(ToString::to_string).collect();
    names.into_iter().collect()
}

/// The command that does what the mission waits for.
fn command(next: &str, facts: &MissionFacts, contract: Option<&Contract>, rules: &InForce) -> Option<String> {
    let id = facts.number.id();
    let mission = format!("redlatch mission {next} {id}");
    let watch = format!("redlatch mission watch {id}");
    if let Some(manifest) = facts.brief.manifest()
        && matches!(next, "ready" | "land")
        && current_branch(facts).is_none()
    {
        let commit = hex::encode(&manifest.commit.0);
        return Some(format!("redlatch release new {} --commit {commit}", manifest.version));
    }
    Some(match next {
        "panel" | "run" | "clean" | "prepare" => watch,
        "unready" => super::seats::waive_readiness_command(facts.number),
        "claim" | "complete" if facts.state.is_unattended() => watch,
        "ready" => format!("redlatch mission new FILE --renew {id}"),
        "confirm" => mission,
        "land" => {
            let contract = contract?;
            let branch = GitRef { repository: contract.place.clone(), reference: contract.target.clone() };
            let is_in_branch = current_branch(facts).is_some();
            let step = facts.state.current_step().filter(|_| !is_in_branch);
            let step = step.map_or_else(String::new, |it| format!(" --step {}", it + 1));
            // If the branch has no named checks, the agent must pass a gate receipt of its own.
            let evidence = match rules.constitution.checks_of(&branch).next() {
                Some(_) => "",
                None => " --evidence RECEIPT",
            };
            format!("redlatch land --mission {id}{step} --ref {}{evidence}", branch.reference)
        }
        "claim" if contract.is_some_and(|contract| repair_command(facts, contract).is_some()) => {
            repair_command(facts, contract?)?
        }
        "claim" => {
            format!("{mission} {}", contract.map_or(String::new(), |it| claim_options(facts, it))).trim_end().to_owned()
        }
        "verify" => format!("{mission} {}", contract.map_or(String::new(), runner_options)).trim_end().to_owned(),
        "judge" => format!("redlatch mission answer {id}"),
        "resolve" => {
            let branch = facts.state.branches.keys().next()?;
            format!("{mission} {branch}")
        }
        "complete" => format!("redlatch mission close {id}"),
        _ => return None,
    })
}

/// What the agent must name to claim that the contract is fulfilled.
fn claim_options(facts: &MissionFacts, contract: &Contract) -> String {
    let state = &facts.state;
    // After the last landing, a command must pass on the commit that has landed.
    let is_after_last_landing = !state.has_open_landing_step() && current_branch(facts).is_none();
    match (contract.method, state.delivery.landed.get(&contract.place)) {
        (ProofMethod::Command, Some(landed)) if is_after_last_landing => {
            format!("--commit {}", hex::encode(&landed.0))
        }
        (ProofMethod::Command, _) => "--commit HEAD".to_owned(),
        (ProofMethod::Judgement, _) => "--note TEXT".to_owned(),
        _ if contract.expected.as_str() == "absent" => "--absent".to_owned(),
        _ => String::new(),
    }
}

/// The command to suggest if a step has failed on the landed commit, and no later step lands anything. It usually opens
/// a branch that lands a repair. `None` in any other situation.
fn repair_command(facts: &MissionFacts, contract: &Contract) -> Option<String> {
    let state = &facts.state;
    let is_after_last_landing =
        !state.has_open_landing_step() && current_branch(facts).is_none() && state.closing.is_none();
    let landed = hex::encode(&state.delivery.landed.get(&contract.place)?.0);
    let has_failed = state.path.last()?.failure.is_some() && facts.claimed_commit(contract)? == landed;
    let mut steps = facts.brief.steps.iter();
    let step = steps.rfind(|step| step.method == ProofMethod::Landing && step.place == contract.place)?;
    if !is_after_last_landing || !has_failed {
        return None;
    }
    // A repair would bypass the review that workers' changes need on this ref, so the agent can only give up.
    if facts.brief.steps.iter().any(|other| other.terms.work.is_some() && other.landing() == step.landing()) {
        return Some(format!("redlatch mission give-up {} --reason TEXT", facts.number.id()));
    }
    Some(format!("redlatch mission branch {} --cause repair --land {}", facts.number.id(), step.target))
}

/// What a runner must name to verify the contract, unless its configuration has it.
fn runner_options(contract: &Contract) -> String {
    let target = contract.target.as_str();
    match (contract.method, url_host(target)) {
        (ProofMethod::Command, _) => String::new(),
        (_, Some(host)) => format!("--host {host}"),
        _ => String::new(),
    }
}

/// The current step or branch, in the form of the answer.
fn current(facts: &MissionFacts, contract: Option<&Contract>) -> Option<MissionContract> {
    let position = facts.state.path.last();
    let is_proven = position.is_some_and(|it| it.proof.is_some());
    let branch = current_branch(facts).and_then(|it| facts.state.branches.get(&it));
    match (branch, facts.state.current_step()) {
        (Some(branch), _) => {
            let state = match (is_proven, branch.is_blocking) {
                (true, _) => BranchState::Proven,
                (false, true) => BranchState::Blocking,
                (false, false) => BranchState::Open,
            };
            Some(branch_answer(branch, state, contract))
        }
        (None, Some(step)) => Some(step_answer(step, contract?, is_proven)),
        (None, None) => Some(contract_answer(contract?, is_proven)),
    }
}

/// A step in the form of the answer. `step` is an index from 0, but the answer numbers the steps from 1.
fn step_answer(step: usize, contract: &Contract, proven: bool) -> MissionContract {
    let number = u64::try_from(step).unwrap_or(u64::MAX).saturating_add(1);
    MissionContract { step: Some(Decimal(number)), ..contract_answer(contract, proven) }
}

/// A branch in the form of the answer. `contract` is `None` if the journal itself has opened the branch, for a stall or
/// an undone landing. Such a branch has no texts, so this function supplies them.
fn branch_answer(branch: &OpenBranch, state: BranchState, contract: Option<&Contract>) -> MissionContract {
    let (cause, target) = match runs::stall_of(branch) {
        Some(stall) => (runs::stall_texts(stall).cause, "the last findings"),
        None => ("a stop has undone a landing", "the undone landing"),
    };
    let by_journal = || MissionContract {
        step: None,
        branch: None,
        kind: None,
        cause: None,
        state: String::new(),
        phase: branch.contract.phase.to_string(),
        claim: match runs::stall_of(branch) {
            Some(StallCause::GiveUp) => format!("the mission may end as failed: {cause}"),
            _ => format!("the work may go on, although {cause}"),
        },
        method: branch.contract.method.to_string(),
        place: String::new(),
        target: target.to_owned(),
        expected: "yes".to_owned(),
        verifiers: Vec::new(),
        proven: state == BranchState::Proven,
        task: None,
        terms: Vec::new(),
    };
    MissionContract {
        branch: Some(Decimal(branch.number)),
        kind: Some(branch.kind.to_string()),
        cause: Some(branch.cause.to_string()),
        state: state.word().to_owned(),
        ..contract.map_or_else(by_journal, |contract| contract_answer(contract, state == BranchState::Proven))
    }
}

fn contract_answer(contract: &Contract, proven: bool) -> MissionContract {
    MissionContract {
        step: None,
        branch: None,
        kind: None,
        cause: None,
        state: if proven { "proven" } else { "open" }.to_owned(),
        phase: contract.phase.to_string(),
        claim: contract.claim.to_string(),
        method: contract.method.to_string(),
        place: contract.place.to_string(),
        target: contract.target.to_string(),
        expected: contract.expected.to_string(),
        verifiers: contract.verifiers.iter().map(ToString::to_string).collect(),
        proven,
        task: contract.task.as_ref().map(ToString::to_string),
        terms: runs::terms(&contract.terms)
            .into_iter()
            .map(|(name, value)| MissionTerm { name: name.to_owned(), value })
            .collect(),
    }
}

/// Names the step or the branch of a contract.
pub fn position(contract: &MissionContract) -> String {
    match (&contract.step, &contract.branch) {
        (Some(step), _) => format!("step {step}"),
        (None, Some(branch)) => format!("branch {branch}"),
        (None, None) => String::new(),
    }
}

/// Says what proves a contract.
pub fn proof(contract: &MissionContract) -> String {
    let MissionContract { method, target, place, expected, .. } = contract;
    if place.is_empty() {
        return format!("{method} of {target} must give: {expected}");
    }
    format!("{method} of {target} in {place} must give: {expected}")
}

pub(super) struct ReportWithSources {
    pub(super) report: MissionReport,
    pub(super) brief: MissionBrief,
    pub(super) events: Vec<MissionEventRecord>,
}

pub(super) async fn fetch_report(client: &Client, number: MissionNumber) -> Result<ReportWithSources, Failure> {
    let listed = fetch_live(client, Some(number)).await?;
    let recorded = listed.recorded;
    let last = MissionNumber(listed.last);
    let live = first_state(listed)?;
    let events = fetch_events(client, number).await?;
    if events.is_empty() {
        return Err(hints::not_live(number, last));
    }
    let brief = fetch_brief(client, number).await?;
    let rules = client.in_force().await?;
    let received = fetch_received(client, live.as_ref().map(|it| &it.state), &events).await?;
    let mut answer = report(number, &brief, &events, live.as_ref(), recorded, received, &rules);
    if let Some(LiveMissionState { summary, state }) = live
        && answer.ended_at.is_none()
    {
        answer.waiting = Some(waiting::fetch(client, &summary, &state, &rules).await);
    }
    Ok(ReportWithSources { report: answer, brief, events })
}

/// Builds the full report about a mission. `live` is `None` if the mission has ended. `recorded` is the number of ended
/// missions that have been exported, and decides whether this mission's record is `written` or `pending`.
pub(super) fn report(
    number: MissionNumber,
    brief: &MissionBrief,
    events: &[MissionEventRecord],
    live: Option<&LiveMissionState>,
    recorded: u64,
    received: Option<String>,
    rules: &InForce,
) -> MissionReport {
    let closed = events.iter().find_map(|event| match &event.change {
        MissionChange::Closed(packet) => Some(&**packet),
        _ => None,
    });
    let assigned = events.iter().rev().find_map(|event| match &event.change {
        MissionChange::Assigned(agent) => Some(agent),
        _ => None,
    });
    let proofs = live.map(|it| &it.state.proofs);
    let proofs = proofs.or(closed.map(|it| &it.proofs));
    let is_proven = |step: usize| proofs.is_some_and(|proofs| proofs.get(step).is_some_and(Option::is_some));
    let steps = brief.steps.iter().enumerate();
    let history = MissionHistory::of(brief.budget, events);
    let branches = history.branches.values().map(|(branch, state)| {
        let contract = branch_contract(events, branch.number);
        branch_answer(branch, *state, contract.as_ref())
    });
    let spent = live.map(|it| it.state.spent);
    let record = closed.map(|end| if end.end_number <= recorded { "written" } else { "pending" });
    let usage = closed.map(|it| &it.usage).or(live.map(|it| &it.state.work.usage));
    let used: Vec<&Name> = match (live, closed) {
        (_, Some(packet)) => packet.used.iter().collect(),
        (Some(live), None) => live.state.used.iter().collect(),
        (None, None) => Vec::new(),
    };
    MissionReport {
        mission: number.id().to_string(),
        goal: brief.goal.to_string(),
        state: state_word(live.map(|it| &it.summary), closed.map(|it| it.disposition.word())).to_owned(),
        ended_at: closed.map(|it| rfc3339(it.ended_at)),
        record: record.map(str::to_owned),
        agent: assigned.unwrap_or(&brief.agent).to_string(),
        path: live.map_or_else(Vec::new, |it| path(&it.state)),
        next: live.map(|it| it.summary.next.clone()),
        stopped_by: live.and_then(|live| not_empty(live.summary.stopped_by.clone())),
        budget: Decimal(live.map_or(history.budget, |it| it.state.budget)),
        spent: Decimal(spent.or(closed.map(|it| it.spent)).unwrap_or_default()),
        places: brief.places.iter().map(ToString::to_string).collect(),
        used: used.into_iter().map(ToString::to_string).collect(),
        steps: steps.map(|(index, step)| step_answer(index, step, is_proven(index))).collect(),
        branches: branches.collect(),
        events: events.iter().map(|it| event(it, rules)).collect(),
        run: live.map_or_else(|| runs::last(events), |it| runs::current(&it.state)),
        received,
        waiting: None,
        usage: usage.and_then(|it| measured::of_mission(it, events)),
    }
}

/// How a mission has ended, or else where it waits.
fn state_word(live: Option<&v1::LiveMission>, end: Option<&'static str>) -> &'static str {
    match (live, end) {
        (_, Some(end)) => end,
        (Some(summary), None) if summary.has_slot => "open",
        (Some(summary), None) if summary.queue > 0 => "queued",
        _ => "draft",
    }
}

/// The current step, then the nested branches that the work has entered.
fn path(state: &Mission) -> Vec<String> {
    let step = state.current_step().filter(|_| !state.path.is_empty());
    let step = step.map(|it| format!("step {}", it + 1));
    let branches = state.path.iter().filter_map(|it| it.branch);
    let branches = branches.map(|it| format!("branch {it}"));
    step.into_iter().chain(branches).collect()
}

/// The name of the subject that caused an event. If the signing key is not in the current rules, the key is shown
/// instead.
fn author(event: &MissionEventRecord, rules: &InForce) -> String {
    match (&event.basis, &event.change) {
        (MissionBasis::Journal, _) => "journal".to_owned(),
        (MissionBasis::Command(origin), _) => origin.subject_id.to_string(),
        (_, MissionChange::Confirmed { person, .. } | MissionChange::Declined(person)) => person.to_string(),
        (MissionBasis::Answer(answer), _) => {
            let id = answer.assertion.key_id;
            let key = rules.human_keys.iter().find(|it| it.id() == id);
            key.map_or_else(|| format!("key {id}"), |it| it.subject_id.to_string())
        }
        (MissionBasis::Evidence(runner_report), _) => {
            let (RunnerEvidence::Receipt(signed) | RunnerEvidence::Readback(signed) | RunnerEvidence::Failure(signed)) =
                &runner_report.evidence;
            let key = signed.key;
            let runner = rules.subjects.iter().find(|it| it.public_key == key);
            runner.map_or_else(|| format!("key {key}"), |it| it.subject_id.to_string())
        }
    }
}

/// What an event says besides its change.
pub(super) fn event_note(event: &MissionEventRecord) -> String {
    let note = match (&event.basis, &event.change) {
        (MissionBasis::Answer(answer), _) => answer.reason.to_string(),
        (MissionBasis::Evidence(runner_report), _) => runner_remark(runner_report).unwrap_or_default(),
        (_, MissionChange::Landed(intent) | MissionChange::ProofVoided(intent)) => {
            format!("intent {intent}")
        }
        (_, MissionChange::Repeated { step, .. }) => {
            format!("step {} must pass on the landed commit", step + 1)
        }
        (_, MissionChange::Distrusted(party)) => {
            format!("a stop has voided the unused word of {party}")
        }
        (_, MissionChange::Run { .. }) => runs::note(event).unwrap_or_default(),
        (_, MissionChange::Assigned(agent)) => agent.to_string(),
        (MissionBasis::Journal, MissionChange::BranchOpened { branch, .. }) => {
            runs::stall_of(branch).map_or("", |it| runs::stall_texts(it).cause).to_owned()
        }
        _ => act(event).map_or_else(String::new, |act| note(&act)),
    };
    let note = super::closing::note(&event.change, note);
    match branch_of(&event.change) {
        Some(branch) if note.is_empty() => format!("branch {branch}"),
        Some(branch) => format!("branch {branch}: {note}"),
        None => note,
    }
}

pub(super) fn event(event: &MissionEventRecord, rules: &InForce) -> MissionEvent {
    MissionEvent {
        head: Decimal(event.event_number),
        change: event.change.word().to_owned(),
        by: author(event, rules),
        note: event_note(event),
    }
}

/// The branch that an event is about.
fn branch_of(change: &MissionChange) -> Option<u64> {
    match change {
        MissionChange::BranchOpened { branch, .. } => Some(branch.number),
        MissionChange::BranchJoined { branch }
        | MissionChange::BranchEntered { branch, .. }
        | MissionChange::BranchParked { branch }
        | MissionChange::BranchUnblocked { branch } => Some(*branch),
        _ => None,
    }
}

/// What an agent wrote about an act.
fn note(act: &MissionAct) -> String {
    match act {
        MissionAct::New(brief) => match brief.supersedes {
            Some(older) => format!("supersedes {}: {}", older.id(), brief.goal),
            None => brief.goal.to_string(),
        },
        // For a claim without a note, show its digest, unless that is the digest of empty content.
        MissionAct::Claim(claim) if claim.note.as_str().is_empty() && claim.value != Digest::of(b"") => {
            format!("digest {}", claim.value)
        }
        MissionAct::Claim(claim) => claim.note.to_string(),
        MissionAct::Branch(branch) => match &branch.contract.task {
            Some(task) => format!("{}: {task}", branch.kind),
            None => branch.contract.claim.to_string(),
        },
        MissionAct::Note(note) => note.to_string(),
        MissionAct::Spend { amount, purpose: what } => format!("{amount}: {what}"),
        MissionAct::Assign(agent) => agent.to_string(),
        MissionAct::GiveUp(reason) => reason.to_string(),
        MissionAct::Complete { carry_forward: notes } => {
            let notes: Vec<&str> = notes.iter().map(|it| it.as_str()).collect();
            notes.join("; ")
        }
        MissionAct::Ready(_)
        | MissionAct::Enter { .. }
        | MissionAct::Park { .. }
        | MissionAct::Cancel
        | MissionAct::Run { .. }
        | MissionAct::Record { .. } => String::new(),
    }
}

/// The headings of [`contract_rows`].
pub const CONTRACT_HEADINGS: [&str; 5] = ["POSITION", "PHASE", "STATE", "CLAIM", "PROOF"];
/// The headings of [`event_rows`].
pub const EVENT_HEADINGS: [&str; 4] = ["EVENT", "CHANGE", "BY", "NOTE"];

/// Steps and branches, with texts of at most this many characters.
pub fn contract_rows(answer: &MissionReport, chars_max: usize) -> Vec<Vec<String>> {
    let contracts = answer.steps.iter().chain(&answer.branches);
    let row = |contract: &MissionContract| {
        // A branch belongs to the work, so its kind and cause say more than its phase.
        let about = match (&contract.kind, &contract.cause) {
            (Some(kind), Some(cause)) => format!("{kind}: {cause}"),
            _ => contract.phase.clone(),
        };
        vec![
            position(contract),
            about,
            contract.state.clone(),
            shorten(contract.claim.clone(), chars_max),
            shorten(proof(contract), chars_max),
        ]
    };
    contracts.map(row).collect()
}

/// For each step or branch that has a task or terms: its name, such as `step 2`, and its rows of label and value.
pub fn term_rows(answer: &MissionReport) -> Vec<(String, Vec<(&str, String)>)> {
    let mut all = Vec::new();
    for contract in answer.steps.iter().chain(&answer.branches) {
        let task = contract.task.iter().map(|it| ("task", it.clone()));
        let terms = contract.terms.iter().map(|term| (term.name.as_str(), term.value.clone()));
        all.push((position(contract), Vec::from_iter(task.chain(terms))));
    }
    all.retain(|(_, rows)| !rows.is_empty());
    all
}

/// The events, with texts of at most this many characters. Work notes and the reports of runs and panels stay whole.
pub fn event_rows(answer: &MissionReport, chars_max: usize) -> Vec<Vec<String>> {
    let row = |event: &MissionEvent| {
        let is_whole = ["run_", "panel_", "usage_", "no_verdict", "noted", "closing", "closed"]
            .iter()
            .any(|start| event.change.starts_with(start));
        let note = shorten(event.note.clone(), if is_whole { usize::MAX } else { chars_max });
        vec![event.head.to_string(), event.change.clone(), event.by.clone(), note]
    };
    answer.events.iter().filter(|it| !it.is_reservation()).map(row).collect()
}

#[cfg(test)]
mod tests;
