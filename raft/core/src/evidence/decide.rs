//! Checks changes of the evidence rule, and decides the commands that clients send about evidence.
//!
//! - A client requests a measurement of one subject's cases. Two runners answer.
//! - A person marks an action as wrong, which makes it an error.
//! - A reviewer seals a verdict on a landing before persons answer, and reveals it after their decision.
//! - Runners and reviewers report the results of a release's tests and of its review.

use redlatch_types::event::{Acceptance, Event};
use redlatch_types::limits::{COHORT_PARTS_MAX, MEASUREMENTS_MAX, MISSION_BYTES_MAX, SEALS_PER_REVIEWER_MAX};
use redlatch_types::records::{
    ActorKind, AuthorityVariant, CaseRole, ClientIdentity, Cohort, CohortMeasurement, Constitution, EvidenceAct,
    EvidenceRequirements, ORGANISM_REALM, ReleaseTerms,
};
use redlatch_types::{Canonical, Digest, IntentDigest, Refusal, SubjectId};

use super::build;
use super::state::{MeasurementRequest, ReleaseCandidate};
use crate::admit::ClientCommand;
use crate::authority::{Authority, Governance, IntentStage};
use crate::client::{ClientCheck, EnvelopeFields, check_client, origination};
use crate::guard::{Decision, ensure, governance, require};
use crate::planted::Bug;
use crate::stops::fence::fence;
use crate::stops::scope::PositiveAct;

impl EnvelopeFields for EvidenceAct {
    fn target(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }
}

/// Returns the next constitution, in which `rule` is the evidence rule. `None` for `rule` removes the evidence rule.
pub(crate) fn with_rule(governance: &Governance, rule: Option<&EvidenceRequirements>) -> Result<Constitution, Refusal> {
    ensure(governance.evidence_rule() != rule, Refusal::WrongState)?;
    ensure(rule.is_some() || !governance.kernel.evidence_rule_required, Refusal::KernelFloor)?;
    if let Some(rule) = rule {
        rule.validate().map_err(|_| Refusal::KernelFloor)?;
        ensure(
            rule.releases.iter().all(|terms| terms.has_specs_known_at(governance.feature_level)),
            Refusal::KernelFloor,
        )?;
        check_parties(governance, &rule.runners, &rule.reviewers)?;
        rule.releases.iter().try_for_each(|terms| check_parties(governance, &terms.runners, &terms.reviewers))?;
    }
    Ok(Constitution { evidence: rule.cloned().map(Box::new), ..governance.constitution.successor() })
}

fn check_parties(governance: &Governance, runners: &[SubjectId], reviewers: &[SubjectId]) -> Result<(), Refusal> {
    let all_have_kind = |names: &[SubjectId], kind| {
        names.iter().all(|name| governance.enrolled(name).is_some_and(|it| it.actor_kind == kind))
    };
    ensure(
        all_have_kind(runners, ActorKind::Runner) && all_have_kind(reviewers, ActorKind::Agent),
        Refusal::Unauthorized,
    )
}

/// Refuses the mission of a release that could never be promoted. An evidence rule, if there is one, must have the
/// terms. They must list a runner and a reviewer that are independent of the mission's proposer and its agent.
pub(crate) fn check_release_terms(
    governance: &Governance,
    terms: &ReleaseTerms,
    proposer_and_agent: [&SubjectId; 2],
) -> Result<(), Refusal> {
    ensure(governance.permits_release(terms), Refusal::NotMeasured)?;
    for names in [&terms.runners, &terms.reviewers] {
        let enrolled = names.iter().filter_map(|it| governance.enrolled(it));
        let able = Vec::from_iter(enrolled.filter(|subject| subject.scopes.contains(&terms.branch.repository)));
        ensure(!able.is_empty(), Refusal::Unauthorized)?;
        ensure(
            able.iter().any(|subject| is_independent(governance, subject, proposer_and_agent)),
            Refusal::SelfAuthorization,
        )?;
    }
    Ok(())
}

/// Decides an act about evidence. Even during a stop, a person can report an error, and a reviewer reveal a verdict.
pub(crate) fn command(state: &Authority, command: &ClientCommand<EvidenceAct>) -> Decision {
    let caller = match check_client(state, command)? {
        ClientCheck::Repeat(accepted) => return Ok((Vec::new(), accepted)),
        ClientCheck::New(subject) => subject,
    };
    ensure(command.payload_bytes.0.len() <= MISSION_BYTES_MAX, Refusal::LimitExceeded)?;
    let act = &command.payload;
    let name = &caller.subject_id;
    match act {
        EvidenceAct::Request(cohort) => check_request(state, caller, cohort)?,
        EvidenceAct::Measure(measurement) => check_measurement(state, caller, measurement)?,
        EvidenceAct::MarkWrong { intent, agent, reason } => {
            check_error_report(state, caller, intent, agent)?;
            ensure(!reason.as_str().trim().is_empty(), Refusal::Incomplete)?;
        }
        EvidenceAct::Seal { intent, .. } => check_sealer(state, caller, intent)?,
        EvidenceAct::Reveal { intent, review, salt } => {
            let (seal, _) = state.evidence.seals.get(&(name.clone(), *intent)).ok_or(Refusal::WrongState)?;
            require(!is_undecided(state, intent), Refusal::WrongState, Bug::VerdictShownEarly)?;
            require(review.seal(&intent.0, name, salt) == *seal, Refusal::CandidateMismatch, Bug::AnyVerdictOpens)?;
        }
        EvidenceAct::OrderBuild(order) => build::check_order(state, caller, order)?,
        EvidenceAct::Build(manifest) => {
            build::check_answer(state, caller, &manifest.order().digest(), Some(&**manifest))?
        }
        EvidenceAct::FailBuild { order_digest: order, .. } => {
            build::check_answer(state, caller, order, None)?;
            check_not_stopped(state, caller)?;
        }
        EvidenceAct::Gate { .. } | EvidenceAct::Review { .. } => {
            let candidate = state.open_candidate().ok_or(Refusal::UnknownMission)?;
            let kind = if matches!(act, EvidenceAct::Gate { .. }) { ActorKind::Runner } else { ActorKind::Agent };
            candidate.check(name, act)?;
            check_release_reporter(state, caller, kind, candidate)?;
        }
    }
    let origin = origination(command, name);
    let accepted = Acceptance::Evidence { act_digest: origin.payload_digest };
    Ok((vec![Event::Evidence { act: Box::new(act.clone()), origination: origin }], accepted))
}

fn rule(state: &Authority) -> Result<&EvidenceRequirements, Refusal> {
    state.evidence_rule().ok_or(Refusal::WrongState)
}

/// Whether `subject` is independent of `others`: none of them belongs to the same person as `subject`.
pub(super) fn is_independent<'a>(
    governance: &Governance,
    subject: &ClientIdentity,
    others: impl IntoIterator<Item = &'a SubjectId>,
) -> bool {
    others.into_iter().filter_map(|id| governance.subjects.get(id)).all(|other| other.person() != subject.person())
}

/// Refuses a signer that a stop covers. Its key may be the reason for the stop.
fn check_not_stopped(state: &Authority, signer: &ClientIdentity) -> Result<(), Refusal> {
    let is_free = fence(state, PositiveAct::Statement(&signer.subject_id)).is_ok();
    ensure(is_free, Refusal::Frozen)
}

/// Checks a request for a measurement. It replaces any open request for the same cohort, so only a subject that can use
/// the answer may send it. That is a subject with the scope `organism` or, for a reviewer's cohort, the agent of the
/// open release.
fn check_request(state: &Authority, caller: &ClientIdentity, cohort: &Cohort) -> Result<(), Refusal> {
    rule(state)?;
    let release = state.open_candidate().and_then(|it| state.mission(it.mission));
    let governs = caller.scopes.iter().any(|it| it.as_str() == ORGANISM_REALM);
    let is_for_own_release =
        cohort.role == CaseRole::Reviewer && release.is_some_and(|it| it.agent == caller.subject_id);
    ensure(governs || is_for_own_release, Refusal::Unauthorized)?;
    let governance = governance(state)?;
    let is_known = match cohort.role {
        CaseRole::Agent => governance.grants.values().any(|stored| Cohort::of_grant(&stored.grant) == *cohort),
        CaseRole::Reviewer => governance.reviewer_cohorts().contains(cohort),
    };
    ensure(is_known, Refusal::StaleScope)?;
    let requests = &state.evidence.measurement_requests;
    let has_room = requests.len() < MEASUREMENTS_MAX || requests.contains_key(&cohort.digest());
    ensure(has_room && (1..=COHORT_PARTS_MAX).contains(&cohort.parts().count()), Refusal::LimitExceeded)
}

/// Checks that a runner may answer a request. The two runners and the measured subject must belong to three different
/// persons.
pub(crate) fn check_measurer(
    state: &Authority,
    runner: &ClientIdentity,
    request: &MeasurementRequest,
) -> Result<(), Refusal> {
    let is_listed = runner.actor_kind == ActorKind::Runner && rule(state)?.runners.contains(&runner.subject_id);
    require(is_listed, Refusal::Unauthorized, Bug::AnybodyMeasures)?;
    ensure(request.is_open(), Refusal::AlreadySpent)?;
    let others = request.reports.iter().map(|(reporter, _)| reporter).chain([&request.cohort.subject_id]);
    require(is_independent(governance(state)?, runner, others), Refusal::SelfAuthorization, Bug::AnybodyMeasures)?;
    check_not_stopped(state, runner)
}

/// Checks that a measurement answers the open request for its cohort. The journal cannot check the counts themselves.
fn check_measurement(
    state: &Authority,
    runner: &ClientIdentity,
    measurement: &CohortMeasurement,
) -> Result<(), Refusal> {
    let request = state.evidence.measurement_requests.get(&measurement.cohort.digest()).ok_or(Refusal::Expired)?;
    check_measurer(state, runner, request)?;
    let is_answer = measurement.request_id == request.request_id
        && measurement.expires_at == request.expires_at
        && measurement.spec_digest == rule(state)?.spec(measurement.cohort.role).digest()
        && measurement.counts.len() == measurement.cohort.parts().count();
    require(is_answer, Refusal::StaleScope, Bug::AnyRangeMeasured)
}

/// Checks a person's report that an action of `agent` was wrong. The state forgets an action after a day, so a report
/// on an unknown intent is accepted. Runners count it only if the leaves have that action of that agent.
fn check_error_report(
    state: &Authority,
    caller: &ClientIdentity,
    intent: &IntentDigest,
    agent: &SubjectId,
) -> Result<(), Refusal> {
    let is_person = matches!(caller.actor_kind, ActorKind::Human | ActorKind::Operator);
    require(is_person, Refusal::Unauthorized, Bug::AnybodyMarks)?;
    rule(state)?;
    ensure(!is_undecided(state, intent), Refusal::WrongState)?;
    let is_of_agent = governance(state)?.subjects.contains_key(agent)
        && state.intents.get(intent).is_none_or(|tracked| tracked.intent.measured_subject() == agent);
    ensure(is_of_agent, Refusal::CandidateMismatch)
}

pub(crate) fn is_undecided(state: &Authority, intent: &IntentDigest) -> bool {
    state.intents.get(intent).is_some_and(|it| it.stage == IntentStage::Frozen)
}

/// Checks that a reviewer may seal a verdict on this intent: a landing that persons decide, and that no person has
/// answered yet.
pub(crate) fn check_sealer(state: &Authority, reviewer: &ClientIdentity, digest: &IntentDigest) -> Result<(), Refusal> {
    let rule = rule(state)?;
    let name = &reviewer.subject_id;
    let intent = &state.intents.get(digest).ok_or(Refusal::UnknownIntent)?.intent;
    let is_case = rule.hides_verdicts && intent.required_authority_variant == AuthorityVariant::Human;
    let land = intent.payload.land().filter(|_| is_case && !state.is_drill(digest)).ok_or(Refusal::WrongState)?;
    ensure(
        rule.reviewers.contains(name) && reviewer.scopes.contains(&land.resource.repository),
        Refusal::Unauthorized,
    )?;
    ensure(is_independent(governance(state)?, reviewer, [&intent.caller_subject_id]), Refusal::SelfAuthorization)?;
    let is_unanswered = is_undecided(state, digest) && state.answers_of(*digest).next().is_none();
    require(is_unanswered, Refusal::WrongState, Bug::VerdictSealedLate)?;
    let seals = &state.evidence.seals;
    ensure(!seals.contains_key(&(name.clone(), *digest)), Refusal::AlreadySpent)?;
    ensure(seals.keys().filter(|(sealer, _)| sealer == name).count() < SEALS_PER_REVIEWER_MAX, Refusal::LimitExceeded)?;
    let stop = state.check_stopped_by(land, name).or_else(|| state.check_stopped_by(land, &intent.caller_subject_id));
    stop.map_or(Ok(()), Err)
}

/// Checks that a runner or reviewer may report on a release. It must be of this `kind`, have the release's repository
/// as a scope, not be stopped, and be independent of the mission's proposer and agents.
pub(crate) fn check_release_reporter(
    state: &Authority,
    signer: &ClientIdentity,
    kind: ActorKind,
    candidate: &ReleaseCandidate,
) -> Result<(), Refusal> {
    let is_able = signer.actor_kind == kind && signer.scopes.contains(&candidate.manifest.terms.branch.repository);
    ensure(is_able, Refusal::Unauthorized)?;
    let mission = state.mission(candidate.mission).ok_or(Refusal::UnknownMission)?;
    let authors = [&mission.proposer, &mission.scope.first_agent, &mission.agent];
    require(is_independent(governance(state)?, signer, authors), Refusal::SelfAuthorization, Bug::AnybodyAttests)?;
    check_not_stopped(state, signer)
}
