//! Decides the two commands that come before persons confirm a mission. The first proposes the brief. With the second,
//! the agent states that the work can begin, what it will cost, and until when that statement holds.

use redlatch_types::limits::{MISSION_DRAFTS_PER_SUBJECT_MAX, MISSIONS_LIVE_MAX};
use redlatch_types::records::{
    ClientIdentity, Contract, MissionBrief, MissionChange, MissionCommand, MissionReadiness, MissionScope,
};
use redlatch_types::{Canonical, Digest, MissionNumber, Refusal, SubjectId};

use super::{LiveMission, check_may_be_agent, runs};
use crate::authority::Authority;
use crate::evidence::{check_built, check_release_terms};
use crate::guard::ensure;
use crate::mission::Missions;

/// Accepts a complete brief, and creates a draft with the next mission number.
pub(super) fn draft(
    state: &Authority,
    request: &MissionCommand,
    brief: &MissionBrief,
    proposer: &ClientIdentity,
) -> Result<MissionChange, Refusal> {
    let governance = state.governance.as_ref().ok_or(Refusal::NoGenesis)?;
    let missions = state.missions.as_ref();
    let last = missions.map_or(MissionNumber(0), |it| it.last);
    let is_next = request.mission == last.next() && request.event_number == 0;
    ensure(is_next, Refusal::StaleHead)?;
    brief.check().map_err(|_| Refusal::Incomplete)?;
    let are_specs_known =
        brief.manifest().is_none_or(|manifest| manifest.terms.has_specs_known_at(governance.feature_level));
    ensure(are_specs_known, Refusal::Incomplete)?;
    let live_count = missions.map_or(0, |it| it.live.len());
    let drafts = missions.map_or(0, |missions| drafts_of(missions, &proposer.subject_id));
    let has_room = live_count < MISSIONS_LIVE_MAX && drafts < MISSION_DRAFTS_PER_SUBJECT_MAX;
    ensure(has_room, Refusal::LimitExceeded)?;
    check_may_be_agent(governance, &brief.agent)?;
    if let Some(manifest) = brief.manifest() {
        check_release_terms(governance, &manifest.terms, [&proposer.subject_id, &brief.agent])?;
        check_built(state, manifest, [&proposer.subject_id, &brief.agent])?;
        state.check_landed(manifest).map_err(|it| it.refusal())?;
    }
    brief.steps.iter().try_for_each(|step| runs::check_terms(governance, &step.terms))?;
    // Every contact must confirm, so the mission could never start if a contact were not enrolled.
    let mut contacts = brief.contacts.iter();
    let can_confirm = contacts.all(|it| governance.enrolled(it).is_some());
    ensure(can_confirm, Refusal::ApproverExcluded)?;
    let replaced = brief.supersedes;
    let replaces_live = replaced.is_none_or(|it| state.mission(it).is_some());
    ensure(replaces_live, Refusal::UnknownMission)?;
    Ok(MissionChange::Drafted(Box::new(MissionScope {
        scope_digest: brief.digest(),
        steps: brief.steps.iter().map(Contract::summary).collect(),
        first_agent: brief.agent.clone(),
        contacts: brief.contacts.clone(),
        budget: brief.budget,
        places: brief.places.clone(),
        supersedes: replaced,
    })))
}

/// Counts this proposer's drafts: the missions that persons have not confirmed yet. The count is limited, so that one
/// agent cannot use up the whole limit on live missions.
fn drafts_of(missions: &Missions, proposer: &SubjectId) -> usize {
    let is_draft = |number: &MissionNumber| missions.slot != Some(*number) && !missions.queue.contains(number);
    let live_missions = missions.live.iter();
    live_missions.filter(|(number, mission)| mission.proposer == *proposer && is_draft(number)).count()
}

/// Stores a readiness record. Persons must confirm the mission after it, so a new record takes the
/// mission out of the queue.
pub(super) fn ready(live: &LiveMission<'_>, readiness: &MissionReadiness) -> Result<MissionChange, Refusal> {
    ensure(!live.has_slot(), Refusal::WrongState)?;
    let now = live.state.clock.state_time;
    readiness.check().map_err(|_| Refusal::Incomplete)?;
    ensure(readiness.expires_at > now, Refusal::Expired)?;
    let is_covered = readiness.cost <= live.mission.budget;
    ensure(is_covered, Refusal::BudgetExceeded)?;
    let digest = Digest::of(&readiness.to_canonical());
    Ok(MissionChange::Readied { digest, expires_at: readiness.expires_at })
}
