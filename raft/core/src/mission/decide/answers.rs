//! Decides the answers that persons sign about a mission: they confirm its scope, judge a step, waive a proof, unblock
//! a branch, or end the mission. An answer permits no action, so a RED blocks a yes only if the RED names that person.
//!
//! Founders may give every answer. The brief's contacts only confirm the scope and judge the acceptance steps.

use redlatch_types::limits::TEAM_LEVEL;
use redlatch_types::records::{
    ActionClass, ActorKind, BranchKind, MissionAnswer, MissionBasis, MissionChange, MissionDecision,
    MissionDisposition, ProofMethod, RunChange, StepPhase, Text,
};
use redlatch_types::{Refusal, SubjectId};

use super::{CurrentPosition, LiveMission, close, recorded};
use crate::admit::SignedMissionAnswer;
use crate::authority::Authority;
use crate::guard::{Decision, ensure, require};
use crate::persons::{check_person_signed, is_usable_key};
use crate::planted::Bug;

/// Records a person's answer, if the question is still the same.
pub(crate) fn answer(state: &Authority, answer: &SignedMissionAnswer) -> Decision {
    let record = &answer.record;
    // An answer may name an earlier event, if no event since then has changed the question.
    let with_same_question = state
        .mission(record.mission)
        .filter(|mission| (mission.question_event_number()..mission.event_number).contains(&record.event_number));
    let event_number = with_same_question.map_or(record.event_number, |it| it.event_number);
    let live = LiveMission::at(state, record.mission, event_number)?;
    let expected = record.to_sign(&live.governance.scope());
    let person = check_person_signed(state, live.governance, &expected, &answer.assertion)?;
    let question = live.mission.question(&record.decision);
    let question = question.ok_or(Refusal::WrongState)?;
    let is_same = question == record.question;
    require(is_same, Refusal::CandidateMismatch, Bug::AnyQuestionAnswered)?;
    let change = decide(&live, person, record)?;
    let basis = MissionBasis::Answer(Box::new(record.clone()));
    Ok(recorded(record.mission, event_number, change, basis))
}

/// Checks that the person may give this answer, and returns the change that the answer causes.
fn decide(live: &LiveMission<'_>, person: &SubjectId, answer: &MissionAnswer) -> Result<MissionChange, Refusal> {
    match &answer.decision {
        MissionDecision::Confirm => confirm(live, person),
        // The agent has asked to give up, so a yes ends the mission as failed.
        MissionDecision::Approve if live.mission.path.last().is_some_and(|it| live.mission.asks_to_give_up(it)) => {
            check_founder(live, person)?;
            close::end_without_success(live, MissionDisposition::Failed)
        }
        MissionDecision::Approve => {
            check_judge(live, person)?;
            Ok(MissionChange::Proven { evidence: answer.assertion.digest() })
        }
        MissionDecision::Decline => {
            check_reason(&answer.reason)?;
            decline(live, person)
        }
        MissionDecision::WaiveReadiness => {
            check_founder(live, person)?;
            check_reason(&answer.reason)?;
            let preparation = live.mission.work.preparation.as_ref().filter(|it| !it.awaited.is_empty());
            Ok(MissionChange::Run {
                id: preparation.ok_or(Refusal::WrongState)?.id,
                change: RunChange::ReadinessWaived(person.clone()),
            })
        }
        MissionDecision::Unblock { branch } => {
            check_founder(live, person)?;
            check_reason(&answer.reason)?;
            unblock(live, *branch)
        }
        MissionDecision::Close(disposition) => {
            check_end(live, person, &answer.reason, *disposition)?;
            close::end_without_success(live, *disposition)
        }
        MissionDecision::WaiveCleanup(disposition) => {
            check_founder(live, person)?;
            check_end(live, person, &answer.reason, *disposition)?;
            close::final_record(live, *disposition, &[])
        }
    }
}

/// Whether the person's key may decide `land`, and the person has the scopes of the mission's realms.
pub(super) fn is_founder(live: &LiveMission<'_>, person: &SubjectId) -> bool {
    decides_landings(live, person) && has_scopes(live, person)
}

/// Whether the person's scopes include every realm of the mission. An entry of `places` is a realm if an unrevoked gate
/// has it in its own scopes. Always true below `TEAM_LEVEL`.
fn has_scopes(live: &LiveMission<'_>, person: &SubjectId) -> bool {
    let subjects = live.governance.subjects.values();
    let gates = subjects.filter(|subject| subject.actor_kind == ActorKind::Gate && subject.revoked_at.is_none());
    let mut realms = gates.flat_map(|it| &it.scopes).filter(|realm| live.mission.scope.places.contains(realm));
    live.governance.feature_level < TEAM_LEVEL
        || live.governance.enrolled(person).is_some_and(|identity| realms.all(|it| identity.scopes.contains(it)))
}

/// Whether the person is enrolled and has a key that may decide `land`.
fn decides_landings(live: &LiveMission<'_>, person: &SubjectId) -> bool {
    let is_enrolled = live.governance.enrolled(person).is_some();
    let mut keys = live.governance.human_keys.values().map(|it| &it.key);
    is_enrolled
        && keys.any(|key| {
            key.subject_id == *person && key.scopes.contains(&ActionClass::Land) && is_usable_key(live.governance, key)
        })
}

fn check_founder(live: &LiveMission<'_>, person: &SubjectId) -> Result<(), Refusal> {
    require(decides_landings(live, person), Refusal::ApproverExcluded, Bug::ContactDecides)?;
    ensure(has_scopes(live, person), Refusal::OutsideScope)
}

/// Refuses persons who are neither founders nor contacts of the mission.
fn check_confirmer(live: &LiveMission<'_>, person: &SubjectId) -> Result<(), Refusal> {
    let is_contact = live.mission.scope.contacts.contains(person);
    ensure(is_contact || decides_landings(live, person), Refusal::ApproverExcluded)?;
    ensure(is_contact || has_scopes(live, person), Refusal::OutsideScope)
}

fn check_reason(reason: &Text) -> Result<(), Refusal> {
    ensure(!reason.as_str().trim().is_empty(), Refusal::Incomplete)
}

/// Records that a person confirms scope and readiness. The mission joins the queue once a founder
/// and all contacts have confirmed.
fn confirm(live: &LiveMission<'_>, person: &SubjectId) -> Result<MissionChange, Refusal> {
    let mission = live.mission;
    let contacts = &mission.scope.contacts;
    check_confirmer(live, person)?;
    let is_already_confirmed = live.has_slot() || live.is_queued() || mission.confirmed_by.contains(person);
    ensure(!is_already_confirmed, Refusal::WrongState)?;
    let is_proven = !mission.lacks_readiness();
    require(is_proven, Refusal::NotProven, Bug::ConfirmedUnready)?;
    let now = live.state.clock.state_time;
    let readiness = mission.readiness.as_ref();
    let is_ready = readiness.is_some_and(|it| now < it.expires_at);
    ensure(is_ready, Refusal::Expired)?;
    let confirms = |contact: &SubjectId| contact == person || mission.confirmed_by.contains(contact);
    let has_founder = is_founder(live, person) || mission.confirmed_by.iter().any(|it| is_founder(live, it));
    let is_complete = has_founder && contacts.iter().all(confirms);
    Ok(MissionChange::Confirmed { person: person.clone(), is_last: is_complete })
}

/// Records that a person says no, either to scope and readiness or to the current claim.
fn decline(live: &LiveMission<'_>, person: &SubjectId) -> Result<MissionChange, Refusal> {
    // The path is empty while the mission waits for its confirmation or for the slot.
    if live.mission.path.is_empty() {
        check_confirmer(live, person)?;
    } else {
        check_judge(live, person)?;
    }
    Ok(MissionChange::Declined(person.clone()))
}

/// Refuses a person who may not judge the current contract. The person behind the agent never
/// judges the agent's work.
fn check_judge(live: &LiveMission<'_>, person: &SubjectId) -> Result<(), Refusal> {
    let CurrentPosition { position, contract } = live.current()?;
    let is_judged = contract.method == ProofMethod::Judgement;
    ensure(is_judged, Refusal::WrongState)?;
    // A `Stalled` branch is the journal's question whether to go on. The answer judges no work, so the person behind
    // the agent may give it too.
    if live.mission.kind_at(position) != Some(BranchKind::Stalled) {
        live.check_not_claimant(position, person)?;
    }
    match contract.phase {
        StepPhase::Acceptance => check_confirmer(live, person),
        StepPhase::Readiness | StepPhase::Work | StepPhase::Reset => check_founder(live, person),
    }
}

/// Lets the work go on although the active branch has no proof. The branch stays open.
fn unblock(live: &LiveMission<'_>, branch: u64) -> Result<MissionChange, Refusal> {
    let position = live.current()?.position;
    ensure(position.branch == Some(branch), Refusal::WrongState)?;
    Ok(MissionChange::BranchUnblocked { branch })
}

/// Checks that the person may end the mission in this way. Any person who may decide landings can end it as failed or
/// cancelled, even while a branch is open. To end as superseded, the mission must have a live successor that names it,
/// or must already be closing as superseded.
fn check_end(
    live: &LiveMission<'_>,
    person: &SubjectId,
    reason: &Text,
    disposition: MissionDisposition,
) -> Result<(), Refusal> {
    // Ending a mission only stops work, so the person does not need the scopes of its realms.
    require(decides_landings(live, person), Refusal::ApproverExcluded, Bug::ContactDecides)?;
    check_reason(reason)?;
    let missions = live.state.missions.iter();
    let mut live_missions = missions.flat_map(|it| it.live.values());
    let is_possible = match disposition {
        MissionDisposition::Complete => false,
        MissionDisposition::Failed | MissionDisposition::Cancelled => true,
        MissionDisposition::Superseded => live_missions.any(|mission| mission.scope.supersedes == Some(live.number)),
    };
    let matches_pending_end = live.mission.closing.as_ref().is_some_and(|it| it.disposition == disposition);
    ensure(is_possible || matches_pending_end, Refusal::WrongState)
}
