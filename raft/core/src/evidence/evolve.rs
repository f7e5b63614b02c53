//! Keeps the state's measurements, sealed verdicts, builds and release candidates up to date. `recorded` applies a
//! client's act, and `void_stale` drops the evidence that any event makes stale.
//!
//! Functions return `Option<()>` only to leave early with `?`. There, `None` is not a failure.

use redlatch_types::event::{Acceptance, Event, Origination};
use redlatch_types::limits::{FOUNDED_RULE_LEVEL, RELEASES_MAX, SEAL_TTL_MS, TEAM_LEVEL};
use redlatch_types::records::{
    AutonomyGrant, CaseRole, EvidenceAct, EvidenceRequirements, MissionChange, MissionEventRecord, OutcomeKind,
    RedScope, ResourceRef, ReviewVerdict, Tier,
};
use redlatch_types::{Digest, IntentDigest, SubjectId, TransactionId};

use super::ladder::ReportedViolation;
use super::state::{MeasurementRequest, ReleaseCandidate};
use super::{MissingEvidence, build};
use crate::authority::{Authority, EffectStage, TransactionStage};
use crate::planted::Bug;
use crate::updates::store_first_outcome;

/// Applies an act of a client.
pub(crate) fn recorded(state: &mut Authority, act: &EvidenceAct, origin: &Origination) -> Option<()> {
    store_first_outcome(state, origin, Acceptance::Evidence { act_digest: origin.payload_digest });
    let signer = origin.subject_id.clone();
    match act {
        EvidenceAct::Request(cohort) => {
            let expires_at = state.evidence_rule()?.spec(cohort.role).expiry(state.clock.state_time);
            let requests = &mut state.evidence.measurement_requests;
            // An earlier agreed measurement stays valid while the new request is open.
            let request = MeasurementRequest {
                cohort: cohort.clone(),
                request_id: origin.event_id,
                expires_at,
                reports: Vec::new(),
                agreed: requests.remove(&cohort.digest()).and_then(|it| it.agreed),
            };
            requests.insert(cohort.digest(), request);
        }
        EvidenceAct::Measure(measurement) => {
            let request = state.evidence.measurement_requests.get_mut(&measurement.cohort.digest())?;
            let is_same = |(_, first): &(SubjectId, Digest)| *first == origin.payload_digest;
            let agrees = request.reports.first().map(is_same);
            // `agrees` is `None` for the first report, which alone decides nothing. An equal second report makes the
            // measurement agreed. A different second report voids the agreed measurement.
            let agrees = if Bug::OneRunnerSuffices.planted() { Some(true) } else { agrees };
            if let Some(agrees) = agrees {
                request.agreed = agrees.then(|| (**measurement).clone());
            }
            request.reports.push((signer, origin.payload_digest));
        }
        EvidenceAct::MarkWrong { agent, .. } => record_error(state, agent, None),
        EvidenceAct::Seal { intent, seal } => {
            let expires_at = state.intents.get(intent)?.intent.expires_at.saturating_add(SEAL_TTL_MS);
            state.evidence.seals.insert((signer, *intent), (*seal, expires_at));
        }
        EvidenceAct::Reveal { intent, .. } => _ = state.evidence.seals.remove(&(signer, *intent)),
        EvidenceAct::OrderBuild(order) => build::ordered(state, signer, order),
        EvidenceAct::Build(manifest) => {
            let build = state.evidence.builds.get_mut(&manifest.order().digest())?;
            build.manifest = Some((**manifest).clone());
            build.builders.push(signer);
        }
        EvidenceAct::FailBuild { order_digest: order, reason, log_digest: log } => {
            state.evidence.builds.get_mut(order)?.failure = Some((signer, reason.clone(), *log))
        }
        EvidenceAct::Gate { .. } | EvidenceAct::Review { .. } => open_candidate(state)?.record(&signer, act),
    }
    Some(())
}

fn open_candidate(state: &mut Authority) -> Option<&mut ReleaseCandidate> {
    let mission = state.mission_in_slot()?;
    state.evidence.candidates.values_mut().find(|it| it.mission == mission)
}

/// Returns the agent that this event demotes from an earned tier, which is a tier above A1. That agent loses its cases
/// too.
///
/// A revocation counts only while a stop is in progress. A reset does not count, because persons can restore the
/// tier afterwards.
pub(crate) fn demoted<'a>(before: &'a Authority, event: &Event) -> Option<&'a SubjectId> {
    let highest = |grant: &AutonomyGrant| grant.restorable_tier.unwrap_or(grant.max_tier);
    let (id, tier) = if let Event::GrantDemoted { old_id: id, grant: new } = event {
        (id, highest(new))
    } else if let Event::GrantRevoked { grant_id: id } = event
        && before.pending_latches().next().is_some()
    {
        (id, Tier::A0)
    } else {
        return None;
    };
    let old = &before.governance.as_ref()?.grants.get(id)?.grant;
    (highest(old) > tier.max(Tier::A1) && !Bug::DemotionKeepsCases.planted()).then_some(&old.subject_id)
}

/// Updates the evidence for an event. `evolve` calls this before the event changes anything else in the state.
pub(crate) fn void_stale(state: &mut Authority, event: &Event) -> Option<()> {
    let agent_of = |intent| Some(state.intents.get(intent)?.intent.measured_subject().clone());
    match event {
        Event::Ticked { state_time: now, .. } => {
            state
                .evidence
                .measurement_requests
                .retain(|_, request| *now < request.expires_at || Bug::MeasurementNeverEnds.planted());
            state.evidence.builds.retain(|_, it| *now < it.expires_at);
            state.evidence.seals.retain(|_, (_, expires_at)| *now < *expires_at);
        }
        Event::DeclineRecorded { intent_digest: intent, .. } => {
            let agent = agent_of(intent)?;
            record_error(state, &agent, Some(*intent));
        }
        Event::Queue { record, .. } => {
            let intent = record.sent_back()?.intent;
            record_error(state, &state.request(&record.request_id)?.agent.clone(), Some(intent));
        }
        Event::RollbackOrdered { order } if state.is_drill(&order.intent_digest) => {}
        Event::RollbackOrdered { order } => {
            let agent = agent_of(&order.intent_digest)?;
            record_error(state, &agent, None);
            for candidate in state.evidence.candidates.values_mut() {
                candidate.promoted.retain(|_, it| *it != order.intent_digest);
            }
        }
        Event::GrantDemoted { .. } | Event::GrantRevoked { .. } => {
            let agent = demoted(state, event)?.clone();
            state.evidence.measurement_requests.retain(|_, it| it.cohort.subject_id != agent);
        }
        Event::ConstitutionAmended { constitution: next } if next.evidence.as_deref() != state.evidence_rule() => {
            rule_changed(state, next.evidence.as_deref())?
        }
        Event::RedLatched { stop, .. } => {
            distrust(state, |subject| stop.scopes.contains(&RedScope::Subject(subject.clone())))
        }
        Event::SubjectChanged { subject: new } => {
            let old = state.governance.as_ref()?.subjects.get(&new.subject_id)?;
            if new.revoked_at.is_some() || new.public_key != old.public_key {
                distrust(state, |it| *it == new.subject_id);
            }
        }
        Event::RootActed { stop: Some(_), .. } => {
            // This act stops everything. It may have replaced a part of the stop path, so rollbacks must be proven
            // again.
            state.evidence.drill = None;
            distrust(state, |_| true);
        }
        Event::EffectReported { transaction_id: id, outcome: OutcomeKind::Done, .. } => count_drill(state, id)?,
        Event::Mission { record: event } => apply_mission_event(state, event)?,
        Event::Authorized { .. }
        | Event::EffectReported { .. }
        | Event::EffectResolved { .. }
        | Event::Activated { .. }
        | Event::ConstitutionAmended { .. }
        | Event::RootActed { .. }
        | super::without_side_effect!() => {}
    }
    Some(())
}

/// Drops what a changed evidence rule makes stale: all measurements, and the builds whose terms the rule lacks. If the
/// rule is removed, the grants' canaries end too.
fn rule_changed(state: &mut Authority, rule: Option<&EvidenceRequirements>) -> Option<()> {
    if !Bug::SpecFollowsCases.planted() {
        state.evidence.measurement_requests.clear();
    }
    state.evidence.builds.retain(|_, build| rule.is_some_and(|rule| rule.releases.contains(&build.order.terms)));
    if rule.is_none() {
        state.governance.as_mut()?.grants.values_mut().for_each(|it| it.canary = None);
    }
    Some(())
}

/// Called when an executor reports `done` for the transaction `id`. If that is the last open rollback of a stop, and it
/// undoes an effect that had really happened, the stop becomes the proof that rollbacks work (`evidence.drill`).
fn count_drill(state: &mut Authority, id: &TransactionId) -> Option<()> {
    if state.feature_level() < TEAM_LEVEL && !state.governance.as_ref()?.kernel.evidence_rule_required {
        return None;
    }
    let order = &state.rollbacks.get(id)?.order;
    let stage = &state.transactions.get(&order.compensates)?.stage;
    let mut others = state
        .rollbacks
        .iter()
        .filter(|(other, rollback)| *other != id && rollback.order.latch_epoch == order.latch_epoch);
    if matches!(stage, TransactionStage::Committed { effect: EffectStage::Done(_), .. })
        && others.all(|(_, it)| it.is_done())
    {
        state.evidence.drill = Some(order.latch_epoch);
    }
    Some(())
}

/// Handles an action of `agent` that was declined, rolled back or reported as wrong. Voids the measurements that this
/// error would change, and closes the agent's canaries.
///
/// `declined` is the intent if the error is a decline. The state then still has the sealed verdicts on that intent, so
/// only those reviewers lose their measurements. For any other error, all reviewers lose them.
fn record_error(state: &mut Authority, agent: &SubjectId, declined: Option<IntentDigest>) {
    if Bug::LateErrorHidden.planted() {
        return;
    }
    let seals = &state.evidence.seals;
    state.evidence.measurement_requests.retain(|_, request| match request.cohort.role {
        CaseRole::Agent => request.cohort.subject_id != *agent,
        CaseRole::Reviewer => {
            declined.is_some_and(|intent| !seals.contains_key(&(request.cohort.subject_id.clone(), intent)))
        }
    });
    let grants = state.governance.iter_mut().flat_map(|it| it.grants.values_mut());
    for canary in grants.filter(|it| it.grant.subject_id == *agent).filter_map(|it| it.canary.as_mut()) {
        canary.fail(state.clock.state_time);
    }
}

/// Voids the evidence of the signers for which `is_suspect` is true: builds, passed tests and approvals. Their failed
/// tests and objections stay. If a runner of the evidence rule is suspect, all measurements are void. A released
/// candidate keeps its results, and from `FOUNDED_RULE_LEVEL` on becomes distrusted instead.
fn distrust(state: &mut Authority, is_suspect: impl Fn(&SubjectId) -> bool) {
    if Bug::StoppedSignerCounts.planted() {
        return;
    }
    if state.evidence_rule().is_some_and(|it| it.runners.iter().any(&is_suspect)) {
        state.evidence.measurement_requests.clear();
    }
    state.evidence.builds.retain(|_, build| !build.builders.iter().any(&is_suspect));
    let distrusts_released = state.feature_level() >= FOUNDED_RULE_LEVEL;
    for candidate in
        state.evidence.candidates.values_mut().filter(|candidate| distrusts_released && candidate.is_released())
    {
        let runners = candidate.tests.values().map(|(runner, _)| runner);
        candidate.is_distrusted |= runners.chain(&candidate.builders).chain(candidate.reviews.keys()).any(&is_suspect);
    }
    for candidate in state.evidence.candidates.values_mut().filter(|it| !it.is_released()) {
        candidate.builders.retain(|it| !is_suspect(it));
        candidate.tests.retain(|_, (runner, has_passed)| !(*has_passed && is_suspect(runner)));
        candidate.reviews.retain(|reviewer, verdict| !(*verdict == ReviewVerdict::Approve && is_suspect(reviewer)));
    }
}

/// Updates the evidence for an event of a mission. A violation voids the agent's measurements. When the mission of a
/// release opens, its candidate is stored. When a promotion takes effect, the candidate records the channel.
fn apply_mission_event(state: &mut Authority, event: &MissionEventRecord) -> Option<()> {
    if let Some(ReportedViolation { agent, .. }) = super::violation(state, event) {
        state
            .evidence
            .measurement_requests
            .retain(|_, request| request.cohort.role != CaseRole::Agent || request.cohort.subject_id != *agent);
    }
    if event.change == MissionChange::Opened {
        let manifest = state.mission(event.mission)?.manifest()?.clone();
        let is_undone = state.check_landed(&manifest) == Err(MissingEvidence::Undone);
        let builders = build::build_of(state, &manifest).map(|it| it.builders.clone()).unwrap_or_default();
        state.evidence.builds.remove(&manifest.order().digest());
        let candidates = &mut state.evidence.candidates;
        let name = manifest.terms.name.clone();
        if candidates.len() >= RELEASES_MAX && !candidates.contains_key(&name) {
            let oldest = candidates.values().map(|it| it.mission).min()?;
            candidates.retain(|_, it| it.mission != oldest);
        }
        candidates
            .insert(name, ReleaseCandidate { is_undone, builders, ..ReleaseCandidate::new(event.mission, manifest) });
    } else if let MissionChange::Landed(intent) = &event.change {
        let resource = state.intents.get(intent)?.intent.payload.resource();
        let head = state.resources.get(&resource.id())?.head.clone()?;
        let candidate = open_candidate(state).filter(|it| it.manifest.head() == head)?;
        let ResourceRef::External(resource) = resource else {
            return None;
        };
        candidate.promoted.insert(candidate.manifest.terms.channel_of(&resource)?, *intent);
    }
    Some(())
}
