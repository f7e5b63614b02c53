//! FREEZE: builds the intent from the proposal, the caller's key and the state. From then on the intent's bytes cannot
//! change, and parties can decide about it.
//!
//! A client sends the proposal directly, or the landing queue derives it from a landing request. FREEZE also fixes who
//! decides the intent: the quorum, a policy or persons.

use redlatch_types::event::{Acceptance, Event, Origination};
use redlatch_types::limits::{
    EFFECT_DEADLINE_MS_MAX, INTENT_TTL_MS_MAX, INTENTS_OPEN_MAX, INTENTS_OPEN_PER_SUBJECT_MAX, NOTE_LEVEL, STOP_LEVEL,
};
use redlatch_types::records::{
    ActionPayload, ActionProposal, ActorKind, AuthorityVariant, AutonomyGrant, BuildResult, CANONICALIZATION_VERSION,
    ChangeApproval, ClientIdentity, GrantPayload, Intent, IntentNote, RedScope, VoidReceipts,
};
use redlatch_types::{Canonical, Digest, EventId, GrantId, Name, Refusal, SubjectId};

use super::payload::check_payload;
use super::{bundled, effects, requirements};
use crate::admit::ClientCommand;
use crate::authority::revocations::WaitingRevocation;
use crate::authority::{Authority, Governance};
use crate::checks::check_landing;
use crate::client::{ClientCheck, check_client, origination};
use crate::grants::covers;
use crate::guard::{Decision, ensure, governance, require};
use crate::mission::{check_money, check_proposal};
use crate::planted::Bug;
use crate::queue::{QueuedRequest, approves_change};
use crate::registry::{Classification, classify, registry_digest};
use crate::rules_digests::RulesDigests;
use crate::{declined, evidence, owners, repeats, revocations};

/// Freezes the intent for a client's proposal. A frozen intent permits nothing, so the fence refuses only a proposer
/// that a stop names. The rules of checks and missions can still refuse a landing because of another stop.
pub(super) fn freeze(state: &Authority, command: &ClientCommand<ActionProposal>) -> Decision {
    let subject = match check_client(state, command)? {
        ClientCheck::Repeat(accepted) => return Ok((Vec::new(), accepted)),
        ClientCheck::New(subject) => subject,
    };
    let origin = origination(command, &subject.subject_id);
    let intent = compose(state, subject, &command.payload, origin.event_id, None)?;
    record(state, intent, origin)
}

/// Checks a proposal of `subject`, and builds its intent. `entry` is the landing request from which the journal has
/// derived the proposal. It is `None` if the subject has sent the proposal itself.
pub(crate) fn compose(
    state: &Authority,
    subject: &ClientIdentity,
    proposal: &ActionProposal,
    event_id: EventId,
    entry: Option<&QueuedRequest>,
) -> Result<Intent, Refusal> {
    let governance = governance(state)?;
    let change = entry.filter(|it| approves_change(governance, it)).and_then(change_approval);
    let may_be_review = matches!(change, Some(ChangeApproval::Review { .. }));
    let classified =
        classify(proposal.ingress, &proposal.payload, governance.epoch.active_mode, &governance.constitution.policy)?;
    check_money(governance, &proposal.payload)?;
    // No grant applies to a forge account that the constitution maps to no subject, so persons decide.
    let classified = if entry.is_some_and(|entry| entry.request.is_from_unmapped_account()) {
        Classification { variant: AuthorityVariant::Human, ..classified }
    } else {
        with_decider(state, governance, subject, proposal, classified)?
    };
    crate::gates::check_landing(state, governance, proposal)?;
    let findings = check_landing(state, governance, subject, proposal, may_be_review)?;
    let mut notes = findings.notes;
    notes.extend(entry.and_then(|it| state.size_note(it)));
    notes.extend(entry.into_iter().flat_map(|it| state.not_run_notes(it)));
    notes.extend(owners::notes(state, governance, proposal));
    let earlier_decline = declined::check_proposal(state, proposal)?;
    let repeat = repeats::check_proposal(state, proposal)?;
    // Each of these findings hands the decision to persons, even if the proposer has a grant.
    let needs_persons = !findings.redefined.is_empty()
        || notes.iter().any(IntentNote::is_warning)
        || !proposal.waived_checks.is_empty()
        || earlier_decline.is_some()
        || repeat.as_ref().is_some_and(|it| it.needs_persons)
        || owners::needs_persons(governance, &proposal.payload, classified.variant)
        || entry.is_some_and(|it| it.review.is_some());
    let classified =
        if needs_persons { Classification { variant: AuthorityVariant::Human, ..classified } } else { classified };
    // The note about an earlier run of the same call is only added if persons decide.
    notes.extend(repeat.filter(|_| classified.variant == AuthorityVariant::Human).map(|it| it.note));
    let grant = applicable_grant(governance, subject, proposal, &classified)?;
    check_roles(governance, subject, proposal)?;
    check_times(state, proposal)?;
    check_evidence(proposal)?;
    check_payload(state, governance, subject, &proposal.payload)?;
    check_proposal(state, subject, proposal)?;
    check_quota(state, &subject.subject_id)?;
    let mut intent = Intent {
        redefined_checks: findings.redefined,
        blocks: findings.blocks,
        contents: declined::contents_of_intent(state, proposal, classified.variant),
        declined: earlier_decline.map(Box::new),
        measured: evidence::check_proposal(state, proposal, classified.variant)?,
        void_receipts: void_receipts(state, governance, proposal),
        request: entry.map(|it| Box::new(state.requested(it))),
        change: change.filter(|_| classified.variant == AuthorityVariant::Human).map(Box::new),
        ..IntentParts::of(state, governance, subject, proposal, event_id, &classified, grant).build()
    };
    intent.set_notes(notes, governance.feature_level);
    effects::check(state, governance, &intent)?;
    owners::check_intent(governance, &intent)?;
    revocations::check_room(state, &intent)?;
    Ok(intent)
}

/// The receipts that must not count for a landing, because a stop has named their runner.
fn void_receipts(state: &Authority, governance: &Governance, proposal: &ActionProposal) -> Vec<VoidReceipts> {
    if governance.feature_level < STOP_LEVEL || proposal.payload.land().is_none() || proposal.evidence.is_empty() {
        return Vec::new();
    }
    let void_receipts_of = |runner: &ClientIdentity| {
        let scope = RedScope::Subject(runner.subject_id.clone());
        let is_stopped = state.stops.values().any(|it| it.scopes.contains(&scope));
        let reset_at = if is_stopped { None } else { Some(*state.trusted_since.get(&runner.subject_id)?) };
        Some(VoidReceipts { signer: runner.public_key, reset_at })
    };
    governance.runners().filter_map(void_receipts_of).collect()
}

/// The event that freezes a composed intent.
pub(crate) fn record(state: &Authority, intent: Intent, origin: Box<Origination>) -> Decision {
    let digest = intent.digest();
    if state.intents.contains_key(&digest) {
        return Err(Refusal::WrongState);
    }
    Ok((
        vec![Event::Frozen {
            digest,
            frozen_at: state.clock.state_time,
            intent: Box::new(intent),
            origination: Some(origin),
        }],
        Acceptance::Frozen(digest),
    ))
}

/// The event that freezes a waiting revocation again, if one is due and allowed.
pub(crate) fn due_revocation(state: &Authority) -> Option<Event> {
    let intent = revocations::without_intent(state).find_map(|it| state.next_intent_of(it).ok())?;
    Some(Event::Frozen {
        digest: intent.digest(),
        frozen_at: state.clock.state_time,
        intent: Box::new(intent),
        origination: None,
    })
}

impl Authority {
    /// Composes the next intent of a waiting revocation.
    ///
    /// # Errors
    /// The [`Refusal`] that its proposer would get now. The revocation then goes on waiting.
    pub fn next_intent_of(&self, revocation: &WaitingRevocation) -> Result<Intent, Refusal> {
        let proposer = governance(self)?.enrolled(&revocation.proposer).ok_or(Refusal::Unauthorized)?;
        let proposal = revocations::proposal(self, revocation)?;
        let event_id = revocations::event_id(revocation);
        compose(self, proposer, &proposal, event_id, None)
    }
}

/// Returns the role that a request's next intent has if persons approve the change and not one commit. The first intent
/// is the review intent, and later ones use its approvals. `None` if the git gate has built no commit.
fn change_approval(entry: &QueuedRequest) -> Option<ChangeApproval> {
    let BuildResult::Commit { change_digest: change, .. } = entry.built.as_ref()?.build.result else {
        return None;
    };
    Some(match entry.review.clone() {
        Some(review) => ChangeApproval::Approved { change_digest: change, review },
        None => ChangeApproval::Review { change_digest: change, previous: entry.earlier_review.clone() },
    })
}

/// Returns `classified` with the variant that decides this proposal.
///
/// Without a named grant, persons decide an effect that the constitution reserves for them, and any change of the
/// organism. They also decide a guarded call, a release in FULL_AUTONOMY, and a landing whose proposer asks for them.
/// But these three are refused if the proposer has a usable grant for the action. Otherwise a proposer could choose the
/// judge that suits it.
///
/// A proposal that names a grant is refused if only persons may decide its action.
fn with_decider(
    state: &Authority,
    governance: &Governance,
    caller: &ClientIdentity,
    proposal: &ActionProposal,
    classified: Classification,
) -> Result<Classification, Refusal> {
    let payload = &proposal.payload;
    let now = state.clock.state_time;
    let is_reserved = governance.constitution.reserves(payload);
    let is_autonomous_release = matches!(payload, ActionPayload::ReleasePromote(_))
        && classified.variant != AuthorityVariant::Human
        && state.open_candidate().is_some();
    let for_persons = Classification { variant: AuthorityVariant::Human, ..classified };
    let persons_unless_granted = || {
        let has_usable_grant = governance.grants.values().any(|stored| {
            let grant = &stored.grant;
            let mut users = grant.delegate_subject_ids.iter().chain([&grant.subject_id]);
            users.any(|it| *it == caller.subject_id)
                && covers(governance, grant, payload, &classified)
                && now < grant.expires_at
                && stored.left(now) > 0
        });
        require(!has_usable_grant, Refusal::WrongVariant, Bug::AgentPicksItsJudge).map(|()| for_persons.clone())
    };
    match (proposal.asks_persons, proposal.applicable_grant_id) {
        (None, None) if is_reserved => Ok(for_persons),
        (None, None) if payload.call().is_some() || is_autonomous_release => persons_unless_granted(),
        (None, None) => Ok(classified.without_grant(payload.class())),
        (None, Some(_))
            if !is_reserved
                && !payload.needs_persons()
                && !governance.constitution.safeguards_are_changed_by(payload)
                && !bundled::sets_listed_runner(governance, payload)
                && !bundled::rotates_admitted_subject(governance, payload) =>
        {
            Ok(classified)
        }
        (Some(true), None) if payload.land().is_some() => persons_unless_granted(),
        _ => Err(Refusal::WrongVariant),
    }
}

/// Returns the grant that the proposal names, after checking that the caller may use it for this action. Returns `None`
/// if the proposal names no grant, which is allowed only if persons decide.
fn applicable_grant<'a>(
    governance: &'a Governance,
    caller: &ClientIdentity,
    proposal: &ActionProposal,
    classified: &Classification,
) -> Result<Option<&'a AutonomyGrant>, Refusal> {
    let Some(id) = &proposal.applicable_grant_id else {
        let needs_no_grant =
            classified.variant == AuthorityVariant::Human && proposal.delegation_grant_digest.is_none();
        return if needs_no_grant { Ok(None) } else { Err(Refusal::Unauthorized) };
    };
    let grant = &governance.grants.get(id).ok_or(Refusal::Unauthorized)?.grant;
    // A subject that uses another subject's grant must be named in the grant, and the
    // proposal must name the grant.
    let may_use_grant = match &proposal.delegation_grant_digest {
        None => grant.subject_id == caller.subject_id,
        Some(digest) => *digest == id.0 && grant.delegate_subject_ids.contains(&caller.subject_id),
    };
    ensure(may_use_grant && covers(governance, grant, &proposal.payload, classified), Refusal::Unauthorized)?;
    Ok(Some(grant))
}

/// Checks the roles. The executor of an external effect is an enrolled gate of the realm, and not
/// the proposer. A change inside the journal has no executor. A promotion names its target.
fn check_roles(governance: &Governance, caller: &ClientIdentity, proposal: &ActionProposal) -> Result<(), Refusal> {
    let target = proposal.promotion_target_subject_id.as_ref();
    // No person may propose their own promotion. `check_payload` also refuses the promotion of another client of the
    // proposer's person.
    if target == Some(caller.person()) {
        return Err(Refusal::SelfAuthorization);
    }
    let promoted = if let ActionPayload::GrantChange(change) = &proposal.payload
        && let GrantPayload::Promote(promotion) = &**change
    {
        Some(&promotion.grant.subject_id)
    } else {
        None
    };
    if target != promoted {
        return Err(Refusal::SelfAuthorization);
    }
    let executor_id = proposal.executor_subject_id.as_ref();
    if !proposal.payload.class().is_external() {
        return ensure(executor_id.is_none(), Refusal::Unauthorized);
    }
    let name = executor_id.ok_or(Refusal::Unauthorized)?;
    if *name == caller.subject_id {
        return Err(Refusal::SelfAuthorization);
    }
    let executor = governance.enrolled(name).ok_or(Refusal::Unauthorized)?;
    let resource = proposal.payload.resource();
    let is_gate_of_realm = executor.actor_kind == ActorKind::Gate
        && executor.scopes.iter().any(|scope| scope.as_str() == resource.realm());
    ensure(is_gate_of_realm, Refusal::Unauthorized)
}

fn check_times(state: &Authority, proposal: &ActionProposal) -> Result<(), Refusal> {
    let now = state.clock.state_time;
    if proposal.expires_at <= now {
        return Err(Refusal::Expired);
    }
    let within_limits = proposal.expires_at - now <= INTENT_TTL_MS_MAX
        && proposal.effect_deadline_ms >= 1
        && proposal.effect_deadline_ms <= EFFECT_DEADLINE_MS_MAX
        && proposal.payload.activates_at().saturating_sub(now) <= INTENT_TTL_MS_MAX;
    ensure(within_limits, Refusal::TimeStale)
}

/// Limits the open intents, so that one subject cannot fill the state.
fn check_quota(state: &Authority, subject: &SubjectId) -> Result<(), Refusal> {
    let open = state.open_intents_of(subject);
    if open >= INTENTS_OPEN_PER_SUBJECT_MAX || state.intents.len() >= INTENTS_OPEN_MAX {
        return Err(Refusal::LimitExceeded);
    }
    Ok(())
}

fn check_evidence(proposal: &ActionProposal) -> Result<(), Refusal> {
    let is_sorted = proposal.evidence.windows(2).all(|w| w[0] < w[1]);
    ensure(is_sorted && proposal.evidence.len() <= 64, Refusal::NotCanonical)
}

/// What an intent is built from: the client's proposal, and values from the state that the client cannot choose.
struct IntentParts<'a> {
    governance: &'a Governance,
    caller: &'a ClientIdentity,
    proposal: &'a ActionProposal,
    classified: &'a Classification,
    grant: Option<&'a AutonomyGrant>,
    /// A grant's id is its digest.
    grant_id: Option<GrantId>,
    event_id: EventId,
    nonce: Digest,
    digests: BindingDigests,
    rules: RulesDigests,
}

impl<'a> IntentParts<'a> {
    fn of(
        state: &Authority,
        governance: &'a Governance,
        caller: &'a ClientIdentity,
        proposal: &'a ActionProposal,
        event_id: EventId,
        classified: &'a Classification,
        grant: Option<&'a AutonomyGrant>,
    ) -> IntentParts<'a> {
        IntentParts {
            governance,
            caller,
            proposal,
            classified,
            grant,
            grant_id: grant.and(proposal.applicable_grant_id),
            event_id,
            nonce: nonce(state, caller, event_id),
            digests: BindingDigests::of(governance, proposal, classified, grant),
            rules: RulesDigests::of(governance),
        }
    }

    /// Builds the intent. The fields for the landing request, the results of checks, earlier declines and measurements
    /// stay empty, and `compose` fills them in.
    #[rustfmt::skip]
    fn build(&self) -> Intent {
        let IntentParts { governance, caller, proposal, classified, digests, rules, .. } = self;
        Intent {
            intent_canonicalization_version: CANONICALIZATION_VERSION,
            issuer_subject_id: reserved_subject(requirements::ISSUER),
            decision_subject_id: self.grant.map_or_else(|| reserved_subject(requirements::OWNER), |g| g.subject_id.clone()),
            caller_subject_id: caller.subject_id.clone(),
            proposer_subject_id: caller.subject_id.clone(),
            executor_subject_id: proposal.executor_subject_id.clone(),
            delegation_grant_digest: proposal.delegation_grant_digest,
            promotion_target_subject_id: proposal.promotion_target_subject_id.clone(),
            audience: proposal.audience.clone(),
            action: proposal.payload.class(),
            payload: proposal.payload.clone(),
            action_payload_digest: Digest::of(&proposal.payload.to_canonical()),
            required_authority_variant: classified.variant,
            action_policy_registry_digest: registry_digest(),
            classifier_decision_digest: classified.digest(),
            active_mode: governance.epoch.active_mode,
            autonomy_activation_receipt_id: governance.epoch.activation_receipt_id,
            applicable_grant_id: self.grant_id,
            applicable_grant_digest: self.grant_id.map(|id| id.0),
            tier: classified.tier,
            risk: classified.risk,
            risk_scope_digest: digests.risk_scope,
            candidate_digest: Some(digests.candidate),
            constitution_digest: rules.constitution,
            constitution_epoch: governance.constitution.constitution_epoch,
            autonomy_epoch: governance.epoch.autonomy_epoch,
            safety_kernel_digest: rules.kernel,
            quorum_policy_digest: rules.quorum_policy,
            independence_spec_digest: rules.independence_spec,
            expected_store_epoch: governance.organism_epoch,
            expected_store_version: proposal.expected_store_version,
            expected_boundary_version: proposal.expected_boundary_version,
            expected_contract_version: proposal.expected_contract_version,
            organism_repo_brain_digest: digests.organism_repo_brain,
            mission_head_block_candidate_promotion_digest: digests.mission_candidate_promotion,
            mode_grant_tier_risk_scope_budget_digest: digests.mode_grant_tier_risk_budget,
            metric_evidence_rollout_rollback_digest: digests.evidence_rollback,
            evidence: proposal.evidence.clone(),
            rollback: proposal.rollback.clone(),
            mission_id: proposal.mission_id.clone(),
            idempotency_key: self.event_id,
            nonce: self.nonce,
            expires_at: proposal.expires_at,
            effect_deadline_ms: proposal.effect_deadline_ms,
            ingress: proposal.ingress,
            effects: classified.effects.to_vec(),
            base: proposal.base.clone(),
            waived_checks: proposal.waived_checks.clone(),
            pull_request: proposal.pull_request.clone(),
            redefined_checks: Vec::new(), blocks: Vec::new(), measured: None,
            legacy_notes: Default::default(), typed_notes: Default::default(), void_receipts: Vec::new(),
            feature_level: Some(governance.feature_level).filter(|it| *it >= NOTE_LEVEL),
            contents: None, declined: None, request: None, change: None,
        }
    }
}

fn reserved_subject(constant: &str) -> SubjectId {
    SubjectId(Name::new(constant).expect("the constant must be a valid name"))
}

/// Digests that bind related fields of the intent together.
struct BindingDigests {
    candidate: Digest,
    risk_scope: Digest,
    organism_repo_brain: Digest,
    mission_candidate_promotion: Digest,
    mode_grant_tier_risk_budget: Digest,
    evidence_rollback: Digest,
}

impl BindingDigests {
    fn of(
        governance: &Governance,
        proposal: &ActionProposal,
        classified: &Classification,
        grant: Option<&AutonomyGrant>,
    ) -> BindingDigests {
        let candidate = proposal.payload.candidate_digest();
        let risk_scope = Digest::of(&(classified.risk, proposal.payload.resource()).to_canonical());
        let resource = proposal.payload.resource();
        let promotion = proposal.promotion_target_subject_id.clone();
        let mission = proposal.mission_id.clone();
        let rollback = proposal.rollback.digest(&proposal.payload);
        BindingDigests {
            candidate,
            risk_scope,
            organism_repo_brain: digest_of(&(governance.organism_id, resource.realm().as_bytes().to_vec())),
            mission_candidate_promotion: digest_of(&(mission, candidate, promotion)),
            mode_grant_tier_risk_budget: digest_of(&(
                governance.epoch.active_mode,
                grant.and(proposal.applicable_grant_id).map(|id| id.0),
                classified.tier,
                risk_scope,
                grant.map(|g| g.budget),
            )),
            evidence_rollback: digest_of(&(proposal.evidence.clone(), rollback)),
        }
    }
}

fn digest_of(value: &impl Canonical) -> Digest {
    Digest::of(&value.to_canonical())
}

/// Returns the intent's nonce, which gives equal proposals of one caller different intents.
fn nonce(state: &Authority, caller: &ClientIdentity, event_id: EventId) -> Digest {
    Digest::of_parts(&[
        b"redlatch/v1/intent-nonce\0",
        &state.clock.tick.0.to_be_bytes(),
        &event_id.0.0,
        caller.subject_id.as_str().as_bytes(),
    ])
}
