//! Answers of persons. An answer permits no action, so only a RED that names the person refuses a yes.
//!
//! A *founder* is a person whose key may decide `land`, and who has the scopes of the mission's realms. The brief can also
//! name contacts. They confirm scope and acceptance, and decide nothing else.

use redlatch_types::limits::TEAM_LEVEL;
use redlatch_types::records::{
    ActionClass, ActorKind, BranchKind, MissionAnswerV1, MissionBasis, MissionChange, MissionDecision,
    MissionDisposition, ProofMethod, RunChange, StepPhase, Text,
};
use redlatch_types::{Refusal, SubjectId};

use super::{LiveMission, close, recorded};
use crate::admit::SignedMissionAnswer;
use crate::authority::Authority;
use crate::guard::{Decision, ensure, require};
use crate::persons::{check_person_signed, is_usable_key};
use crate::planted::Bug;

/// Records a person's answer, if the question is still the same.
pub(crate) fn answer(state: &Authority, answer: &SignedMissionAnswer) -> Decision {
    let record = &answer.record;
    // An answer may name an earlier head, if no event since then has changed the question.
    let unchanged = state.mission(record.mission).filter(|it| (it.question_head()..it.head).contains(&record.head));
    let head = unchanged.map_or(record.head, |it| it.head);
    let live = LiveMission::at(state, record.mission, head)?;
    let expected = record.to_sign(&live.governance.scope());
    let person = check_person_signed(state, live.governance, &expected, &answer.assertion)?;
    let question = live.mission.question(&record.decision);
    let question = question.ok_or(Refusal::WrongState)?;
    let is_same = question == record.question;
    require(is_same, Refusal::CandidateMismatch, Bug::AnyQuestionAnswered)?;
    let change = decide(&live, person, record)?;
    let basis = MissionBasis::Answer(Box::new(record.clone()));
    Ok(recorded(record.mission, head, change, basis))
}

fn decide(live: &LiveMission<'_>, person: &SubjectId, answer: &MissionAnswerV1) -> Result<MissionChange, Refusal> {
    match &answer.decision {
        MissionDecision::Confirm => confirm(live, person),
        MissionDecision::Approve if live.mission.path.last().is_some_and(|it| live.mission.asks_to_give_up(it)) => {
            check_founder(live, person)?;
            close::without_success(live, MissionDisposition::Failed)
        }
        MissionDecision::Approve => {
            check_judge(live, person)?;
            Ok(MissionChange::Proven(answer.assertion.digest()))
        }
        MissionDecision::Decline => {
            check_reason(&answer.reason)?;
            decline(live, person)
        }
        MissionDecision::WaiveReadiness => {
            check_founder(live, person)?;
            check_reason(&answer.reason)?;
            let open = live.mission.work.preparation.as_ref().filter(|it| !it.awaited.is_empty());
            Ok(MissionChange::Run(open.ok_or(Refusal::WrongState)?.id, RunChange::ReadinessWaived(person.clone())))
        }
        MissionDecision::Unblock(branch) => {
            check_founder(live, person)?;
            check_reason(&answer.reason)?;
            unblock(live, *branch)
        }
        MissionDecision::Close(disposition) => {
            check_end(live, person, &answer.reason, *disposition)?;
            close::without_success(live, *disposition)
        }
        MissionDecision::WaiveCleanup(disposition) => {
            check_founder(live, person)?;
            check_end(live, person, &answer.reason, *disposition)?;
            close::closed(live, *disposition, &[])
        }
    }
}

/// Whether the person decides for this mission.
pub(super) fn is_founder(live: &LiveMission<'_>, person: &SubjectId) -> bool {
    decides_landings(live, person) && has_scopes(live, person)
}

/// Whether the person has the scope of each place of the mission that is a gate's realm.
fn has_scopes(live: &LiveMission<'_>, person: &SubjectId) -> bool {
    let subjects = live.governance.subjects.values();
    let gates = subjects.filter(|it| it.actor_kind == ActorKind::Gate && it.revoked_at_optional.is_none());
    let mut realms = gates.flat_map(|it| &it.scopes).filter(|it| live.mission.scope.places.contains(it));
    live.governance.feature_level < TEAM_LEVEL
        || live.governance.enrolled(person).is_some_and(|own| realms.all(|it| own.scopes.contains(it)))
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
    let is_done = live.has_slot() || live.is_queued() || mission.confirmed_by.contains(person);
    ensure(!is_done, Refusal::WrongState)?;
    let is_proven = !mission.lacks_readiness();
    require(is_proven, Refusal::NotProven, Bug::ConfirmedUnready)?;
    let now = live.state.clock.state_time;
    let readiness = mission.readiness.as_ref();
    let is_ready = readiness.is_some_and(|it| now < it.expires_at);
    ensure(is_ready, Refusal::Expired)?;
    let confirms = |it: &SubjectId| it == person || mission.confirmed_by.contains(it);
    let has_founder = is_founder(live, person) || mission.confirmed_by.iter().any(|it| is_founder(live, it));
    let is_complete = has_founder && contacts.iter().all(confirms);
    Ok(MissionChange::Confirmed(person.clone(), is_complete))
}

/// Records that a person says no, either to scope and readiness or to the current claim.
fn decline(live: &LiveMission<'_>, person: &SubjectId) -> Result<MissionChange, Refusal> {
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
    let (position, contract) = live.current()?;
    let is_judged = contract.method == ProofMethod::Judgement;
    ensure(is_judged, Refusal::WrongState)?;
    // The journal's question judges no work.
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
    let (position, _) = live.current()?;
    ensure(position.branch == Some(branch), Refusal::WrongState)?;
    Ok(MissionChange::BranchUnblocked(branch))
}

/// A founder can end a mission as failed, cancelled or superseded, also over an open branch.
fn check_end(
    live: &LiveMission<'_>,
    person: &SubjectId,
    reason: &Text,
    disposition: MissionDisposition,
) -> Result<(), Refusal> {
    // An end is a stop, so it needs no scope.
    require(decides_landings(live, person), Refusal::ApproverExcluded, Bug::ContactDecides)?;
    check_reason(reason)?;
    let missions = live.state.missions.iter();
    let mut others = missions.flat_map(|it| it.live.values());
    let is_possible = match disposition {
        MissionDisposition::Complete => false,
        MissionDisposition::Failed | MissionDisposition::Cancelled => true,
        MissionDisposition::Superseded => others.any(|it| it.scope.supersedes_optional == Some(live.number)),
    };
    let is_decided = live.mission.closing.as_ref().is_some_and(|it| it.disposition == disposition);
    ensure(is_possible || is_decided, Refusal::WrongState)
}
