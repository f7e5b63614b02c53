//! Composes the check requests and the proposal for a landing request, as the request's agent would. The journal does
//! this when the git gate advances the request, so the gate cannot choose the grant, the evidence or who decides.

use std::collections::BTreeSet;

use redlatch_types::limits::QUEUE_EFFECT_DEADLINE_MS;
use redlatch_types::records::{
    ActionPayload, ActionProposal, AuthorityVariant, CheckRequest, IntentNote, LandPayload, LandingMethod, LandingNote,
    NoteKind, RollbackPlan,
};
use redlatch_types::{Digest, GrantId, Name};

use super::QueuedRequest;
use crate::authority::{Authority, Governance};
use crate::grants::covers;
use crate::registry::classify;

/// Whether persons approve the change of this request, and not one commit.
pub(crate) fn approves_change(governance: &Governance, entry: &QueuedRequest) -> bool {
    entry.request.method != LandingMethod::Exact
        && governance.constitution.change_approvals.contains(&entry.request.land.resource.repository)
}

impl Authority {
    fn not_run(&self, entry: &QueuedRequest) -> impl Iterator<Item = (&Name, &Digest)> {
        self.request_facts.get(&entry.id).into_iter().flat_map(|it| it.not_run.iter().flatten())
    }

    /// The checks that the agent has waived, and those that a runner could not run. Sorted.
    pub(crate) fn waived_checks(&self, entry: &QueuedRequest) -> Vec<Name> {
        let not_run = self.not_run(entry).map(|(name, _)| name);
        BTreeSet::from_iter(entry.request.waived_checks.iter().chain(not_run)).into_iter().cloned().collect()
    }

    /// The notes that tell persons why checks are waived that the agent has not waived.
    pub(crate) fn not_run_notes(&self, entry: &QueuedRequest) -> Vec<IntentNote> {
        let text = "the check took far longer than usual, or the runner has failed three times on this change alone";
        let note = |log: &Digest| LandingNote::new(NoteKind::NotRun, text, Some(*log));
        self.not_run(entry).map(|(name, log)| IntentNote::Remark { name: name.clone(), note: note(log) }).collect()
    }

    /// The note for the intents of a request that verifiers have found too large.
    pub(crate) fn size_note(&self, entry: &QueuedRequest) -> Option<IntentNote> {
        let limit = self.request_facts.get(&entry.id)?.too_large.as_ref()?;
        Some(IntentNote::Remark {
            name: "size".parse().ok()?,
            note: LandingNote::new(NoteKind::TooLarge, limit.as_str(), None),
        })
    }
}

/// The request for one check of a build.
pub(crate) fn check_request(entry: &QueuedRequest, land: LandPayload, definition_digest: Digest) -> CheckRequest {
    CheckRequest { land, base: entry.request.base.clone(), definition_digest, pull_request: entry.pull_request() }
}

/// The proposal for the last build, with these receipts of named checks.
pub(crate) fn proposal(
    state: &Authority,
    governance: &Governance,
    entry: &QueuedRequest,
    receipts: &[Digest],
) -> ActionProposal {
    let request = &entry.request;
    let branch = &request.land.resource;
    let payload = ActionPayload::Land(entry.landing().unwrap_or_else(|| request.land.clone()));
    let rollback = if branch.is_tag() {
        RollbackPlan::FreezeRef
    } else if state.is_relayed(&branch.repository) {
        RollbackPlan::Revert
    } else {
        RollbackPlan::MoveRefBack
    };
    let mut evidence = [&request.evidence, receipts].concat();
    evidence.sort();
    evidence.dedup();
    let (expected_boundary_version, expected_contract_version) = governance.constitution.versions_for(&payload);
    let decider = decider(state, governance, entry);
    ActionProposal {
        applicable_grant_id: decider.grant,
        asks_persons: decider.asks_persons.then_some(true),
        executor_subject_id: Some(request.executor_subject_id.clone()),
        expected_store_version: state.resources.get(&branch.id()).map_or(0, |it| it.store_version),
        expected_boundary_version,
        expected_contract_version,
        evidence,
        contents: entry.contents().cloned().map(Box::new),
        mission_id: request.mission_id.clone(),
        ingress: request.ingress,
        base: request.base.clone(),
        waived_checks: state.waived_checks(entry),
        pull_request: entry.pull_request(),
        ..ActionProposal::new(
            branch.repository.clone(),
            payload,
            rollback,
            request.expires_at,
            QUEUE_EFFECT_DEADLINE_MS,
        )
    }
}

/// Who decides a request, as far as that is known before its checks.
#[derive(Default)]
pub(super) struct Decider {
    /// The grant that the proposal names.
    grant: Option<GrantId>,
    /// Whether the proposal asks persons to decide, because the agent has no usable grant.
    asks_persons: bool,
    /// Whether the request can land without persons.
    pub(super) is_autonomous: bool,
}

/// Works out who decides a request. `Decider::default()` names no grant, and leaves the request to the usual rules for
/// a proposal without a grant.
pub(super) fn decider(state: &Authority, governance: &Governance, entry: &QueuedRequest) -> Decider {
    let request = &entry.request;
    let now = state.clock.state_time;
    let rules = &governance.constitution;
    let payload = ActionPayload::Land(request.land.clone());
    let mode = governance.epoch.active_mode;
    let classified = classify(request.ingress, &payload, mode, &rules.policy);
    let Ok(classified) = classified else {
        return Decider::default();
    };
    if rules.reserves(&payload) || request.is_from_unmapped_account() {
        return Decider::default();
    }
    let agents_grants = governance.grants.iter().filter(|(_, it)| it.grant.subject_id == entry.agent);
    let mut covering_grants =
        agents_grants.filter(|(_, stored)| covers(governance, &stored.grant, &payload, &classified));
    if let Some((id, _)) =
        covering_grants.clone().find(|(_, stored)| now < stored.grant.expires_at && stored.left(now) > 0)
    {
        let is_autonomous = classified.variant != AuthorityVariant::Human
            && state.waived_checks(entry).is_empty()
            && state.size_note(entry).is_none();
        return Decider { grant: Some(*id), asks_persons: false, is_autonomous };
    }
    if entry.review.is_some() || classified.clone().without_grant(payload.class()).variant == AuthorityVariant::Human {
        return Decider::default();
    }
    // Any grant that covers the landing has expired, or has no action left.
    let unusable_grant = covering_grants.next();
    let is_canary_spent =
        unusable_grant.is_some_and(|(_, stored)| stored.left(now) == 0 && stored.budget_left(now) > 0);
    let asks_persons = request.asks_persons || is_canary_spent;
    // Unless persons are asked, name the unusable grant anyway. The refusal then says what is wrong with that grant.
    Decider { grant: unusable_grant.map(|(id, _)| *id).filter(|_| !asks_persons), asks_persons, is_autonomous: false }
}
