//! Checks what agents, runners and persons sign about missions.
//!
//! There is one file per family of commands: `intake` before a mission opens, `proof` for claims and evidence,
//! `branches`, `runs`, `panels`, `programs`, `answers` of persons, `close`, and `records` of ended missions. A mission
//! opens, advances and completes only if no RED stops it. [`crate::stops::scope`] says which other commands a stop
//! refuses.
//!
//! This file dispatches the commands of agents, and has the checks that the families share. It also has the checks that
//! missions add to ordinary proposals and intents.
//!
//! When a worker takes over a mission, the worker becomes the mission's agent. The workers then act for the previous
//! agent, the *principal*.

mod answers;
mod branches;
mod close;
mod intake;
mod panels;
mod programs;
mod proof;
mod records;
mod runs;

pub(crate) use answers::answer;
pub(super) use close::end_after_cleanup;
pub(crate) use proof::verify;

use redlatch_types::event::{Acceptance, Event};
use redlatch_types::limits::{CHECK_LEVEL, MISSION_BYTES_MAX, MISSION_EVENTS_MAX, MISSION_LEVEL};
use redlatch_types::records::{
    ActionPayload, ActionProposal, ActorKind, BranchKind, ClientIdentity, ContractSummary, Intent, MissionAct,
    MissionBasis, MissionChange, MissionCommand, MissionEventRecord,
};
use redlatch_types::{Canonical, Digest, MissionNumber, Name, Refusal, SubjectId};

use super::{Mission, MissionPosition, is_in_flight, mission_of, step_key};
use crate::admit::ClientCommand;
use crate::authority::{Authority, Governance};
use crate::client::{ClientCheck, EnvelopeFields, check_client, origination};
use crate::guard::{Decision, ensure, require};
use crate::planted::Bug;
use crate::stops::fence::{check_stop_path, fence, one_step_per_entry};
use crate::stops::scope::PositiveAct;

/// The realm that stands for money. A realm whose name begins with `money/` counts as money too.
const MONEY_REALM: &str = "money";

/// A live mission whose last event is the one that a command expects.
struct LiveMission<'a> {
    state: &'a Authority,
    governance: &'a Governance,
    number: MissionNumber,
    mission: &'a Mission,
}

struct CurrentPosition<'a> {
    position: &'a MissionPosition,
    contract: &'a ContractSummary,
}

impl<'a> LiveMission<'a> {
    /// Looks up the mission, and refuses unless `event_number` is that of its last event. So a repeated command changes
    /// nothing, and of two commands with the same number only the first is accepted.
    fn at(state: &'a Authority, number: MissionNumber, event_number: u64) -> Result<Self, Refusal> {
        let governance = state.governance.as_ref().ok_or(Refusal::NoGenesis)?;
        let mission = state.mission(number).ok_or(Refusal::UnknownMission)?;
        require(mission.event_number == event_number, Refusal::StaleHead, Bug::MissionHeadIgnored)?;
        Ok(LiveMission { state, governance, number, mission })
    }

    fn has_slot(&self) -> bool {
        self.state.mission_in_slot() == Some(self.number)
    }

    fn is_queued(&self) -> bool {
        let missions = self.state.missions.as_ref();
        missions.is_some_and(|it| it.queue.contains(&self.number))
    }

    /// Returns the current position and its contract. Refuses if the mission has nothing to prove, or if the position
    /// is already proven, is stalled, or waits for its panel. Before the mission opens, only a readiness step can be
    /// current.
    fn current(&self) -> Result<CurrentPosition<'a>, Refusal> {
        let is_stalled = self.mission.current_progress().is_some_and(|it| it.stall.is_some());
        let position = self.mission.path.last().filter(|_| !is_stalled);
        let position = position.filter(|position| position.proof.is_none() && self.mission.awaited_panel().is_none());
        match (position, self.mission.current_contract()) {
            (Some(position), Some(contract)) => Ok(CurrentPosition { position, contract }),
            _ => Err(Refusal::WrongState),
        }
    }

    /// Refuses a repository, host or exporter that the scope does not list.
    fn check_listed_in_scope(&self, places: &[Name]) -> Result<(), Refusal> {
        let listed = &self.mission.scope.places;
        let all_listed = places.iter().all(|realm| listed.contains(realm));
        require(all_listed, Refusal::Unauthorized, Bug::PlacesUnchecked)
    }

    /// Refuses if `verifier`, the person behind a proof, is also the person behind the claimant, the agent, the
    /// principal or a worker. All clients of one person count as that person.
    fn check_not_claimant(&self, position: &MissionPosition, verifier: &SubjectId) -> Result<(), Refusal> {
        let claimant = position.claim.as_ref().map(|it| &it.by);
        let agents = claimant.into_iter().chain([&self.mission.agent]).chain(&self.mission.work.principal);
        let mut participants = agents.chain(self.mission.workers());
        let is_participant = participants.any(|it| self.person_of(it) == verifier);
        require(!is_participant, Refusal::SelfAuthorization, Bug::ClaimantVerifies)
    }

    /// The person behind a subject. This also finds the person behind a revoked subject.
    fn person_of<'b>(&'b self, subject: &'b SubjectId) -> &'b SubjectId {
        let identity = self.governance.subjects.get(subject);
        identity.map_or(subject, ClientIdentity::person)
    }
}

impl EnvelopeFields for MissionCommand {
    fn target(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }
}

/// Decides a command of an agent.
pub(crate) fn command(state: &Authority, command: &ClientCommand<MissionCommand>) -> Decision {
    let subject = match check_client(state, command)? {
        ClientCheck::Repeat(accepted) => return Ok((Vec::new(), accepted)),
        ClientCheck::New(subject) => subject,
    };
    let is_short = command.payload_bytes.0.len() <= MISSION_BYTES_MAX;
    ensure(is_short, Refusal::LimitExceeded)?;
    let request = &command.payload;
    let basis = || MissionBasis::Command(origination(command, &subject.subject_id));
    let live = || mission_for_command(state, request, subject);
    let change = match &request.act {
        MissionAct::New(brief) => intake::draft(state, request, brief, subject)?,
        MissionAct::Ready(readiness) => intake::ready(&live()?, readiness)?,
        MissionAct::Claim(claim) => proof::claim(&live()?, claim)?,
        MissionAct::Branch(branch) => branches::open(&live()?, branch)?,
        MissionAct::Enter { branch } => branches::enter(&live()?, *branch)?,
        MissionAct::Park { branch } => branches::park(&live()?, *branch)?,
        MissionAct::Spend { amount, .. } => spend(&live()?, *amount)?,
        MissionAct::Assign(agent) => assign(&live()?, agent, subject)?,
        MissionAct::Complete { carry_forward } => close::complete(&live()?, carry_forward)?,
        MissionAct::Cancel => close::cancel(&live()?)?,
        MissionAct::GiveUp(reason) => close::give_up(&live()?, reason)?,
        MissionAct::Note(_) => live().map(|_| MissionChange::Noted)?,
        MissionAct::Run { id, act } => {
            // `id` already identifies the run or panel. So the command must name event 0, and applies after the
            // mission's last event.
            ensure(request.event_number == 0, Refusal::NotCanonical)?;
            let event_number = state.mission(request.mission).map_or(0, |it| it.event_number);
            let live = LiveMission::at(state, request.mission, event_number)?;
            let change = runs::act(&live, &subject.subject_id, id, act)?;
            return Ok(recorded(request.mission, event_number, change, basis()));
        }
        MissionAct::Record { count } => return records::confirm(state, command, subject, *count),
    };
    Ok(recorded(request.mission, request.event_number, change, basis()))
}

/// Returns the mission of a command, if the subject may send that command now.
///
/// Only the mission's agent may act on it, with three exceptions. Founders and operators may give the work to another
/// agent, because an agent may be gone. The proposer may cancel a draft. The principal may write notes, delegate,
/// propose a carry-forward and give up.
fn mission_for_command<'a>(
    state: &'a Authority,
    request: &MissionCommand,
    subject: &ClientIdentity,
) -> Result<LiveMission<'a>, Refusal> {
    let live = LiveMission::at(state, request.mission, request.event_number)?;
    let is_principal = live.mission.work.principal.as_ref() == Some(&subject.subject_id);
    let may_act = live.mission.agent == subject.subject_id
        || match &request.act {
            MissionAct::Assign(_) => {
                subject.actor_kind == ActorKind::Operator
                    || (subject.actor_kind == ActorKind::Human && answers::is_founder(&live, subject.person()))
            }
            MissionAct::Cancel => live.mission.proposer == subject.subject_id,
            MissionAct::Note(_) | MissionAct::GiveUp(_) => is_principal,
            MissionAct::Branch(branch) => {
                is_principal && matches!(branch.kind, BranchKind::Delegation | BranchKind::CarryForward)
            }
            MissionAct::New(..)
            | MissionAct::Ready(..)
            | MissionAct::Claim(..)
            | MissionAct::Enter { .. }
            | MissionAct::Park { .. }
            | MissionAct::Spend { .. }
            | MissionAct::Complete { .. }
            | MissionAct::Run { .. }
            | MissionAct::Record { .. } => false,
        };
    require(may_act, Refusal::Unauthorized, Bug::MissionOfAnybody)?;
    let is_for_cleanup = matches!(request.act, MissionAct::Claim(_) | MissionAct::Note(_) | MissionAct::Assign(_));
    require(is_for_cleanup || live.mission.closing.is_none(), Refusal::WrongState, Bug::ClosingMissionWorks)?;
    // A mission that has reached its limit of events must still be able to end.
    let ends_mission = matches!(request.act, MissionAct::Complete { .. } | MissionAct::Cancel | MissionAct::GiveUp(_));
    let has_room = ends_mission || live.mission.event_number < MISSION_EVENTS_MAX;
    ensure(has_room, Refusal::LimitExceeded)?;
    Ok(live)
}

/// The event that records a command, and its reply.
fn recorded(
    mission: MissionNumber,
    event_number: u64,
    change: MissionChange,
    basis: MissionBasis,
) -> (Vec<Event>, Acceptance) {
    let event_number = event_number + 1;
    let event = MissionEventRecord { mission, event_number, change, basis };
    let events = vec![Event::Mission { record: Box::new(event) }];
    (events, Acceptance::Mission { mission, event_number })
}

/// Reserves an amount before a paid action.
fn spend(live: &LiveMission<'_>, amount: u64) -> Result<MissionChange, Refusal> {
    ensure(live.has_slot() && amount > 0, Refusal::WrongState)?;
    if live.governance.feature_level >= CHECK_LEVEL {
        check_no_red(live)?;
    }
    let new_total = live.mission.spent.checked_add(amount);
    let is_covered = new_total.is_some_and(|it| it <= live.mission.budget);
    require(is_covered, Refusal::BudgetExceeded, Bug::SpendsTooMuch)?;
    Ok(MissionChange::Spent { amount })
}

/// Gives the work to another agent. The position stays. An agent that a RED stops cannot pass the
/// work on, because the RED would then no longer stop the mission.
fn assign(live: &LiveMission<'_>, agent: &SubjectId, caller: &ClientIdentity) -> Result<MissionChange, Refusal> {
    if live.mission.agent == caller.subject_id {
        check_no_red(live)?;
    }
    check_may_be_agent(live.governance, agent)?;
    // A worker may not pass the mission on, because that could detach the mission from its principal. And if workers
    // make the landing of the current position, the new agent must be one of those confirmed workers.
    let is_by_worker = live.mission.is_unattended() && live.mission.agent == caller.subject_id;
    let is_confirmed = live.mission.current_work().is_none_or(|it| it.workers.contains(agent));
    ensure(is_confirmed && !is_by_worker, Refusal::Unauthorized)?;
    ensure(live.mission.agent != *agent, Refusal::WrongState)?;
    Ok(MissionChange::Assigned(agent.clone()))
}

/// Refuses an act of a mission that a RED stops.
fn check_no_red(live: &LiveMission<'_>) -> Result<(), Refusal> {
    check_no_red_on(live.state, live.number, &live.mission.agent)
}

/// Refuses if a RED stops the mission, this subject, or the agent for which the mission's workers act.
pub(super) fn check_no_red_on(state: &Authority, number: MissionNumber, subject: &SubjectId) -> Result<(), Refusal> {
    let principal = state.mission(number).and_then(|it| it.work.principal.as_ref());
    let mut subjects = [subject].into_iter().chain(principal);
    subjects.try_for_each(|party| fence(state, PositiveAct::Mission { mission: number, party }))
}

/// Refuses a landing if a RED stops a mission that lands on the same ref, and the mission's agent or principal belongs
/// to the same person as the proposer. Otherwise the agent could land the stopped work outside the mission.
fn check_no_stopped_mission(state: &Authority, proposer: &SubjectId, payload: &ActionPayload) -> Result<(), Refusal> {
    let (Some(land), Some(missions)) = (payload.land(), &state.missions) else {
        return Ok(());
    };
    for (number, mission) in &missions.live {
        let live = LiveMission::at(state, *number, mission.event_number)?;
        let branches = mission.branches.values().map(|it| &it.contract);
        let mut contracts = mission.scope.steps.iter().chain(branches);
        let mut agents = mission.work.principal.iter().chain([&mission.agent]);
        if live.governance.feature_level >= CHECK_LEVEL
            && agents.any(|agent| live.person_of(agent) == live.person_of(proposer))
            && contracts.any(|contract| contract.landing == Some(land.resource.id()))
        {
            check_no_red(&live)?;
        }
    }
    Ok(())
}

/// Refuses a subject that may not be a mission's agent: a subject that is not enrolled, a brain, a gate or a runner.
/// Gates and runners report on the work, so they would vouch for themselves.
fn check_may_be_agent(governance: &Governance, subject: &SubjectId) -> Result<(), Refusal> {
    let identity = governance.enrolled(subject).ok_or(Refusal::Unauthorized)?;
    ensure(identity.actor_kind != ActorKind::Brain, Refusal::Unauthorized)?;
    let reports = matches!(identity.actor_kind, ActorKind::Gate | ActorKind::Runner);
    ensure(!reports, Refusal::SelfAuthorization)
}

/// Refuses if a RED stops the mission, or if no recent test pulse has proven the stop path.
pub(super) fn check_not_stopped(state: &Authority, number: MissionNumber, agent: &SubjectId) -> Result<(), Refusal> {
    if !Bug::MissionIgnoresRed.planted() {
        check_no_red_on(state, number, agent)?;
    }
    check_stop_path(state)
}

/// Refuses if the mission is stopped, or has already made a step in this Raft entry. A mission makes only one step per
/// entry, so that a RED can come before the next step.
pub(super) fn check_may_step(state: &Authority, number: MissionNumber, agent: &SubjectId) -> Result<(), Refusal> {
    check_not_stopped(state, number, agent)?;
    one_step_per_entry(state, &step_key(number))
}

/// Refuses every effect on money. Neither a grant nor a person's decision lifts this.
pub(crate) fn check_money(governance: &Governance, payload: &ActionPayload) -> Result<(), Refusal> {
    let resource = payload.resource();
    let moves_money =
        governance.feature_level >= MISSION_LEVEL && resource.realm().split('/').next() == Some(MONEY_REALM);
    require(!moves_money, Refusal::NotSupported, Bug::MoneyMoves)
}

/// Checks a proposed action against the rules of missions.
///
/// If the proposal names a mission, the caller must be that mission's agent, and a landing must be for the current step
/// or branch. A landing that names no mission is refused on the refs that the constitution reserves for missions.
pub(crate) fn check_proposal(
    state: &Authority,
    caller: &ClientIdentity,
    proposal: &ActionProposal,
) -> Result<(), Refusal> {
    let governance = state.governance.as_ref().ok_or(Refusal::NoGenesis)?;
    if governance.feature_level < MISSION_LEVEL {
        return Ok(());
    }
    let resource = proposal.payload.resource();
    let Some(id) = &proposal.mission_id else {
        check_no_stopped_mission(state, &caller.subject_id, &proposal.payload)?;
        if let Some(land) = proposal.payload.land() {
            runs::check_no_worker(state, &caller.subject_id, land)?;
        }
        let mut reserved = governance.constitution.mission_refs.iter();
        let needs_mission = proposal.payload.land().is_some() && reserved.any(|it| resource.covered_by(it));
        return ensure(!needs_mission, Refusal::UnknownMission);
    };
    let number = id.number().ok_or(Refusal::UnknownMission)?;
    let mission = state.mission(number).ok_or(Refusal::UnknownMission)?;
    let live = LiveMission::at(state, number, mission.event_number)?;
    require(mission.closing.is_none(), Refusal::UnknownMission, Bug::ClosingMissionWorks)?;
    ensure(mission.agent == caller.subject_id, Refusal::Unauthorized)?;
    // Before a mission has the slot, it may only prove its readiness, and may not propose actions.
    ensure(live.has_slot(), Refusal::WrongState)?;
    let CurrentPosition { position, contract } = live.current()?;
    let is_for_current_contract = contract.landing == Some(resource.id());
    if let Some(land) = proposal.payload.land() {
        ensure(is_for_current_contract, Refusal::StaleScope)?;
        runs::check_landing(mission, land, &proposal.waived_checks)?;
    }
    if is_for_current_contract {
        // A position remembers only its last landing. If a second landing replaced one in flight, the outcome of the
        // first would prove nothing.
        let has_landing_in_flight = position.landing.is_some_and(|it| is_in_flight(state, &it));
        return ensure(!has_landing_in_flight, Refusal::ResourceReserved);
    }
    let realm = Name::new(resource.realm()).map_err(|_| Refusal::Unauthorized)?;
    live.check_listed_in_scope(&[realm])
}

/// Refuses a landing or a release's promotion whose step or branch is no longer the mission's current position. The
/// agent can propose the action again once the work has returned to that position.
pub(crate) fn check_intent_step(state: &Authority, intent: &Intent) -> Result<(), Refusal> {
    check_no_stopped_mission(state, &intent.caller_subject_id, &intent.payload)?;
    // Only the mission in the slot has intents. An intent from before `MISSION_LEVEL` can carry the id of another live
    // mission, but does not belong to that mission.
    let open_mission = mission_of(state, intent).filter(|(number, _)| state.mission_in_slot() == Some(*number));
    let is_promotion = intent.promoted_manifest().is_some();
    let land = intent.payload.land();
    let Some((_, mission)) = open_mission.filter(|_| land.is_some() || is_promotion) else {
        return Ok(());
    };
    let is_current = mission.path.last().is_none_or(|position| position.landing == Some(intent.digest()));
    ensure(is_current, Refusal::StaleScope)?;
    land.map_or(Ok(()), |land| runs::check_landing(mission, land, &intent.waived_checks))
}
