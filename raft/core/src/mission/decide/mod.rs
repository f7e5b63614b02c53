//! Checks what agents, runners and persons sign about missions.
//!
//! There is one file per family: `intake` before a mission opens, `proof` for claims and evidence,
//! `branches`, `runs`, `panels`, `programs`, `answers` of persons, `close`, and `records` of ended missions. A mission
//! opens, advances and completes only if no RED stops it. [`crate::scope`] says which other commands a stop refuses.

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

use redlatch_types::event::{Accepted, Event};
use redlatch_types::limits::{CHECK_LEVEL, MISSION_BYTES_MAX, MISSION_EVENTS_MAX, MISSION_LEVEL};
use redlatch_types::records::{
    ActionPayload, ActorKind, BranchKind, ClientIdentityV1, FrozenContractV1, MissionActV1, MissionBasis,
    MissionChange, MissionCommandV1, MissionEventV1, ProposalV1, SovereignActionIntentV1,
};
use redlatch_types::{Canonical, Digest, MissionNumber, Name, Refusal, SubjectId};

use super::{Mission, Position, is_in_flight, mission_of, step_key};
use crate::admit::ClientCommand;
use crate::authority::{Authority, Governance};
use crate::client::{ClientCheck, EnvelopeFields, check_client, origination};
use crate::fence::{check_stop_path, fence, one_step_per_entry};
use crate::guard::{Decision, ensure, require};
use crate::planted::Bug;
use crate::scope::Act;

/// The realm of money, and the beginning of the names of its parts.
const MONEY_REALM: &str = "money";

/// A live mission at the head that a command expects.
struct LiveMission<'a> {
    state: &'a Authority,
    governance: &'a Governance,
    number: MissionNumber,
    mission: &'a Mission,
}

impl<'a> LiveMission<'a> {
    /// Refuses a command that names another head than the mission's last event. So a repeat changes
    /// nothing, and of two commands with the same head one is refused.
    fn at(state: &'a Authority, number: MissionNumber, head: u64) -> Result<Self, Refusal> {
        let governance = state.governance.as_ref().ok_or(Refusal::NoGenesis)?;
        let mission = state.mission(number).ok_or(Refusal::UnknownMission)?;
        require(mission.head == head, Refusal::StaleHead, Bug::MissionHeadIgnored)?;
        Ok(LiveMission { state, governance, number, mission })
    }

    fn has_slot(&self) -> bool {
        self.state.mission_in_slot() == Some(self.number)
    }

    fn is_queued(&self) -> bool {
        let missions = self.state.missions.as_ref();
        missions.is_some_and(|it| it.queue.contains(&self.number))
    }

    /// The current position and its contract. Refuses a mission that has nothing to prove, and a
    /// position that is proven, stalled or waits for its panel. Before the mission opens, it proves only its readiness.
    fn current(&self) -> Result<(&'a Position, &'a FrozenContractV1), Refusal> {
        let is_stalled = self.mission.current_progress().is_some_and(|it| it.stall.is_some());
        let position = self.mission.path.last().filter(|_| !is_stalled);
        let position = position.filter(|it| it.proof.is_none() && self.mission.awaited_panel().is_none());
        match (position, self.mission.current_contract()) {
            (Some(position), Some(contract)) => Ok((position, contract)),
            _ => Err(Refusal::WrongState),
        }
    }

    /// Refuses a repository, host or exporter that the scope does not list.
    fn check_places(&self, places: &[Name]) -> Result<(), Refusal> {
        let listed = &self.mission.scope.places;
        let all_listed = places.iter().all(|place| listed.contains(place));
        require(all_listed, Refusal::Unauthorized, Bug::PlacesUnchecked)
    }

    /// Refuses a verifier who also does the work or made the claim. All clients
    /// of one person count as one.
    fn check_not_claimant(&self, position: &Position, verifier: &SubjectId) -> Result<(), Refusal> {
        let claimant = position.claim.as_ref().map(|it| &it.by);
        let agents = claimant.into_iter().chain([&self.mission.agent]).chain(&self.mission.work.principal);
        let mut workers = agents.chain(self.mission.workers());
        let works = workers.any(|it| self.person_of(it) == verifier);
        require(!works, Refusal::SelfAuthorization, Bug::ClaimantVerifies)
    }

    /// The person behind a subject. Revoked subjects count too.
    fn person_of<'b>(&'b self, subject: &'b SubjectId) -> &'b SubjectId {
        let identity = self.governance.subjects.get(subject);
        identity.map_or(subject, ClientIdentityV1::person)
    }
}

impl EnvelopeFields for MissionCommandV1 {
    fn target(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }
}

/// Decides a command of an agent.
pub(crate) fn command(state: &Authority, command: &ClientCommand<MissionCommandV1>) -> Decision {
    let subject = match check_client(state, command)? {
        ClientCheck::Repeat(accepted) => return Ok((Vec::new(), accepted)),
        ClientCheck::New(subject) => subject,
    };
    let is_short = command.payload_bytes.0.len() <= MISSION_BYTES_MAX;
    ensure(is_short, Refusal::LimitExceeded)?;
    let request = &command.payload;
    let basis = || MissionBasis::Command(origination(command, &subject.subject_id));
    let live = || live_for(state, request, subject);
    let change = match &request.act {
        MissionActV1::New(brief) => intake::draft(state, request, brief, subject)?,
        MissionActV1::Ready(readiness) => intake::ready(&live()?, readiness)?,
        MissionActV1::Claim(claim) => proof::claim(&live()?, claim)?,
        MissionActV1::Branch(branch) => branches::open(&live()?, branch)?,
        MissionActV1::Enter(branch) => branches::enter(&live()?, *branch)?,
        MissionActV1::Park(branch) => branches::park(&live()?, *branch)?,
        MissionActV1::Spend(amount, _) => spend(&live()?, *amount)?,
        MissionActV1::Assign(agent) => assign(&live()?, agent, subject)?,
        MissionActV1::Complete(carry_forward) => close::complete(&live()?, carry_forward)?,
        MissionActV1::Cancel => close::cancel(&live()?)?,
        MissionActV1::GiveUp(reason) => close::give_up(&live()?, reason)?,
        MissionActV1::Note(_) => live().map(|_| MissionChange::Noted)?,
        MissionActV1::Run(id, act) => {
            // The id names the run or panel, so the command names no head and applies at the current one.
            ensure(request.head == 0, Refusal::NotCanonical)?;
            let head = state.mission(request.mission).map_or(0, |it| it.head);
            let live = LiveMission::at(state, request.mission, head)?;
            let change = runs::act(&live, &subject.subject_id, id, act)?;
            return Ok(recorded(request.mission, head, change, basis()));
        }
        MissionActV1::Record(count) => return records::confirm(state, command, subject, *count),
    };
    Ok(recorded(request.mission, request.head, change, basis()))
}

/// The mission of a command. Only its agent acts on it. Founders and operators may also
/// give the work to another agent, because an agent may be gone. The proposer may cancel a draft.
/// While workers act for an agent, that agent may still write notes, delegate and give up.
fn live_for<'a>(
    state: &'a Authority,
    request: &MissionCommandV1,
    subject: &ClientIdentityV1,
) -> Result<LiveMission<'a>, Refusal> {
    let live = LiveMission::at(state, request.mission, request.head)?;
    let is_principal = live.mission.work.principal.as_ref() == Some(&subject.subject_id);
    let may_act = live.mission.agent == subject.subject_id
        || match &request.act {
            MissionActV1::Assign(_) => {
                subject.actor_kind == ActorKind::Operator
                    || (subject.actor_kind == ActorKind::Human && answers::is_founder(&live, subject.person()))
            }
            MissionActV1::Cancel => live.mission.proposer == subject.subject_id,
            MissionActV1::Note(_) | MissionActV1::GiveUp(_) => is_principal,
            MissionActV1::Branch(branch) => {
                is_principal && matches!(branch.kind, BranchKind::Delegation | BranchKind::CarryForward)
            }
            MissionActV1::New(..)
            | MissionActV1::Ready(..)
            | MissionActV1::Claim(..)
            | MissionActV1::Enter(..)
            | MissionActV1::Park(..)
            | MissionActV1::Spend(..)
            | MissionActV1::Complete(..)
            | MissionActV1::Run(..)
            | MissionActV1::Record(..) => false,
        };
    require(may_act, Refusal::Unauthorized, Bug::MissionOfAnybody)?;
    let is_for_cleanup =
        matches!(request.act, MissionActV1::Claim(_) | MissionActV1::Note(_) | MissionActV1::Assign(_));
    require(is_for_cleanup || live.mission.closing.is_none(), Refusal::WrongState, Bug::ClosingMissionWorks)?;
    let ends = matches!(request.act, MissionActV1::Complete(_) | MissionActV1::Cancel | MissionActV1::GiveUp(_));
    let has_room = ends || live.mission.head < MISSION_EVENTS_MAX;
    ensure(has_room, Refusal::LimitExceeded)?;
    Ok(live)
}

/// The event that records a command, and its reply.
fn recorded(mission: MissionNumber, head: u64, change: MissionChange, basis: MissionBasis) -> (Vec<Event>, Accepted) {
    let head = head + 1;
    let event = MissionEventV1 { mission, head, change, basis };
    let events = vec![Event::Mission(Box::new(event))];
    (events, Accepted::Mission(mission, head))
}

/// Reserves an amount before a paid action.
fn spend(live: &LiveMission<'_>, amount: u64) -> Result<MissionChange, Refusal> {
    ensure(live.has_slot() && amount > 0, Refusal::WrongState)?;
    if live.governance.feature_level >= CHECK_LEVEL {
        check_no_red(live)?;
    }
    let after = live.mission.spent.checked_add(amount);
    let is_covered = after.is_some_and(|it| it <= live.mission.budget);
    require(is_covered, Refusal::BudgetExceeded, Bug::SpendsTooMuch)?;
    Ok(MissionChange::Spent(amount))
}

/// Gives the work to another agent. The position stays. An agent that a RED stops cannot pass the
/// work on, because the RED would then no longer stop the mission.
fn assign(live: &LiveMission<'_>, agent: &SubjectId, caller: &ClientIdentityV1) -> Result<MissionChange, Refusal> {
    if live.mission.agent == caller.subject_id {
        check_no_red(live)?;
    }
    check_worker(live.governance, agent)?;
    // A worker must not release the mission from its principal, and only confirmed workers make a landing.
    let is_by_worker = live.mission.is_unattended() && live.mission.agent == caller.subject_id;
    let is_confirmed = live.mission.current_work().is_none_or(|it| it.workers.contains(agent));
    ensure(is_confirmed && !is_by_worker, Refusal::Unauthorized)?;
    ensure(live.mission.agent != *agent, Refusal::WrongState)?;
    Ok(MissionChange::Assigned(agent.clone()))
}

/// Refuses an act of a mission that a RED or a freeze stops.
fn check_no_red(live: &LiveMission<'_>) -> Result<(), Refusal> {
    check_no_red_on(live.state, live.number, &live.mission.agent)
}

/// Refuses if a RED or a freeze stops the mission, this subject, or the agent for which the mission's workers act.
pub(super) fn check_no_red_on(state: &Authority, number: MissionNumber, subject: &SubjectId) -> Result<(), Refusal> {
    let principal = state.mission(number).and_then(|it| it.work.principal.as_ref());
    let mut subjects = [subject].into_iter().chain(principal);
    subjects.try_for_each(|it| fence(state, Act::Mission(number, it)))
}

/// Refuses a landing if a RED stops a mission of its proposer that lands on this ref.
fn check_missions_of(state: &Authority, proposer: &SubjectId, payload: &ActionPayload) -> Result<(), Refusal> {
    let (Some(land), Some(missions)) = (payload.land(), &state.missions) else {
        return Ok(());
    };
    for (number, mission) in &missions.live {
        let live = LiveMission::at(state, *number, mission.head)?;
        let branches = mission.branches.values().map(|it| &it.contract);
        let mut contracts = mission.scope.steps.iter().chain(branches);
        let mut agents = mission.work.principal.iter().chain([&mission.agent]);
        if live.governance.feature_level >= CHECK_LEVEL
            && agents.any(|it| live.person_of(it) == live.person_of(proposer))
            && contracts.any(|it| it.landing_optional == Some(land.resource.id()))
        {
            check_no_red(&live)?;
        }
    }
    Ok(())
}

/// Refuses a subject that cannot do a mission's work. Gates and runners report about it.
fn check_worker(governance: &Governance, subject: &SubjectId) -> Result<(), Refusal> {
    let identity = governance.enrolled(subject).ok_or(Refusal::Unauthorized)?;
    ensure(identity.actor_kind != ActorKind::Brain, Refusal::Unauthorized)?;
    let reports = matches!(identity.actor_kind, ActorKind::Gate | ActorKind::Runner);
    ensure(!reports, Refusal::SelfAuthorization)
}

/// Refuses a step of a mission that a RED, a freeze or an unproven stop path stops.
pub(super) fn check_not_stopped(state: &Authority, number: MissionNumber, agent: &SubjectId) -> Result<(), Refusal> {
    if !Bug::MissionIgnoresRed.planted() {
        check_no_red_on(state, number, agent)?;
    }
    check_stop_path(state)
}

/// Refuses a step that must not happen now. A mission makes one step per entry, so that a RED can
/// come before the next one.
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

/// Checks a proposal for a mission: its agent proposes it, and a landing is for the current step or
/// branch. Also refuses a landing without a mission where the constitution asks for one.
pub(crate) fn check_proposal(
    state: &Authority,
    caller: &ClientIdentityV1,
    proposal: &ProposalV1,
) -> Result<(), Refusal> {
    let governance = state.governance.as_ref().ok_or(Refusal::NoGenesis)?;
    if governance.feature_level < MISSION_LEVEL {
        return Ok(());
    }
    let resource = proposal.payload.resource();
    let Some(id) = &proposal.mission_id_optional else {
        check_missions_of(state, &caller.subject_id, &proposal.payload)?;
        if let Some(land) = proposal.payload.land() {
            runs::check_no_worker(state, &caller.subject_id, land)?;
        }
        let mut reserved = governance.constitution.mission_refs.iter();
        let needs_mission = proposal.payload.land().is_some() && reserved.any(|it| resource.covered_by(it));
        return ensure(!needs_mission, Refusal::UnknownMission);
    };
    let number = id.number().ok_or(Refusal::UnknownMission)?;
    let mission = state.mission(number).ok_or(Refusal::UnknownMission)?;
    let live = LiveMission::at(state, number, mission.head)?;
    require(mission.closing.is_none(), Refusal::UnknownMission, Bug::ClosingMissionWorks)?;
    ensure(mission.agent == caller.subject_id, Refusal::Unauthorized)?;
    // A mission that only proves its readiness changes nothing yet.
    ensure(live.has_slot(), Refusal::WrongState)?;
    let (position, contract) = live.current()?;
    let is_current = contract.landing_optional == Some(resource.id());
    if let Some(land) = proposal.payload.land() {
        ensure(is_current, Refusal::StaleScope)?;
        runs::check_landing(mission, land, &proposal.waived_checks)?;
    }
    if is_current {
        // Otherwise the outcome of the first landing would prove nothing.
        let lands = position.landing.is_some_and(|it| is_in_flight(state, &it));
        return ensure(!lands, Refusal::ResourceReserved);
    }
    let place = Name::new(resource.realm()).map_err(|_| Refusal::Unauthorized)?;
    live.check_places(&[place])
}

/// Refuses a landing whose step or branch is no longer the mission's current position. The agent
/// can propose it again once the work is back there.
pub(crate) fn check_intent_step(state: &Authority, intent: &SovereignActionIntentV1) -> Result<(), Refusal> {
    check_missions_of(state, &intent.caller_subject_id, &intent.payload)?;
    // A mission that is not open has no intents. One from before the feature level of missions can
    // have the same name.
    let open = mission_of(state, intent).filter(|(it, _)| state.mission_in_slot() == Some(*it));
    let is_promotion = intent.promoted_manifest().is_some();
    let land = intent.payload.land();
    let Some((_, mission)) = open.filter(|_| land.is_some() || is_promotion) else {
        return Ok(());
    };
    let is_current = mission.path.last().is_none_or(|it| it.landing == Some(intent.digest()));
    ensure(is_current, Refusal::StaleScope)?;
    land.map_or(Ok(()), |land| runs::check_landing(mission, land, &intent.waived_checks))
}
