//! Checks whether an action is well formed, and whether the kernel and the constitution allow it in the current state.
//! Most violations are refused as `KernelFloor`.
//!
//! The check runs when the intent is frozen, and again at PREPARE and COMMIT, because the state can change. Changes
//! inside the journal are also checked at their activation.

use redlatch_types::event::Event;
use redlatch_types::limits::{
    ADMISSION_LEVEL, APPROVAL_LEVEL, CREDENTIAL_ID_LEN_MAX, GRANTS_MAX, HUMAN_KEYS_MAX, SCOPES_MAX, STOP_LEVEL,
    SUBJECTS_MAX, TEAM_LEVEL,
};
use redlatch_types::records::{
    ActionPayload, ActorKind, AttestationClass, AutonomyGrant, ClientIdentity, Constitution, EnrolledKey, GrantPayload,
    KeyPayload, LandPayload, ModePayload, ORGANISM_REALM, OutcomeKind, PromotionPayload, RepeatRule, ResolvePayload,
    SubjectPayload, SwapPayload, Tier,
};
use redlatch_types::sign::check_key;
use redlatch_types::{Digest, HumanKeyId, PublicKey, Refusal};

use super::deciders::OrganismAfter;
use super::{bundled, class, requirements, roster};
use crate::authority::{Authority, EffectStage, Governance, TransactionStage};
use crate::evidence;
use crate::evolve::evolve;
use crate::guard::{ensure, governance, require};
use crate::persons::can_hold_keys;
use crate::planted::Bug;
use crate::stops::decide::rollback;
use crate::webauthn::CredentialKey;

/// Refuses `payload`, proposed by `proposer`, unless it is well formed and allowed now.
pub(super) fn check_payload(
    state: &Authority,
    governance: &Governance,
    proposer: &ClientIdentity,
    payload: &ActionPayload,
) -> Result<(), Refusal> {
    bundled::check_admissions(state, governance, payload)?;
    let is_allowed = match payload {
        ActionPayload::Land(land) => return check_landing(land),
        ActionPayload::ReleasePromote(swap)
        | ActionPayload::BlockRatify(swap)
        | ActionPayload::BlockArchive(swap)
        | ActionPayload::ExternalEffect(swap) => return check_swap(swap),
        ActionPayload::Call(guarded) => {
            // Builds below `TEAM_LEVEL` refuse a call that says anything about repeats as an invalid call.
            let mentions_repeats = guarded.call.repeat_rule != RepeatRule::Unstated || guarded.call.is_again;
            let fits_level = governance.feature_level >= TEAM_LEVEL || !mentions_repeats;
            ensure(guarded.is_valid() && fits_level, Refusal::UnlandableCandidate)?;
            return check_swap(&guarded.swap);
        }
        ActionPayload::ConstitutionAmend(amend) => {
            let next = &amend.constitution;
            requirements::is_valid_amendment(governance, next)
                && (ends_after_its_start(state, next) || Bug::EndedOnArrival.planted())
                && leaves_enough_persons(&OrganismAfter { constitution: next, ..OrganismAfter::unchanged(governance) })
        }
        ActionPayload::BlockChange(it) => return requirements::with_block(governance, it).map(drop),
        ActionPayload::EvidenceChange(rule) => {
            return evidence::with_rule(governance, rule.as_deref()).map(drop);
        }
        ActionPayload::ModeActivate(mode) => return check_mode_change(governance, mode),
        ActionPayload::GrantChange(change) => {
            return check_grant_change(state, governance, proposer, change);
        }
        ActionPayload::SubjectChange(change) => {
            check_subject_change(governance, proposer, change)?;
            return check_parts(state, proposer, change, payload);
        }
        ActionPayload::KeyChange(change) => return check_key_change(governance, proposer, change),
        ActionPayload::RosterChange(change) => roster::after(governance, change).is_some(),
        ActionPayload::VerifierSetChange(verifiers) => roster::with_verifiers(governance, verifiers).is_some(),
        // The fence checks which stops are in force. This check only requires at least one, in ascending order.
        ActionPayload::ResetFrozen(reset) => !reset.grounds.is_empty() && reset.grounds.windows(2).all(|w| w[0] < w[1]),
        ActionPayload::ResolveEffect(resolve) => return check_resolution(state, resolve),
        ActionPayload::AdoptHead(moved) => return crate::gates::check_adoption(state, moved),
    };
    ensure(is_allowed, Refusal::KernelFloor)
}

/// Checks the further actions that a change of a subject bundles: the amendment with the first rules of an
/// added repository, or the passkeys and the grant of an admission. Each part of an admission is checked in the state
/// that the earlier parts lead to.
fn check_parts(
    state: &Authority,
    proposer: &ClientIdentity,
    change: &SubjectPayload,
    payload: &ActionPayload,
) -> Result<(), Refusal> {
    let SubjectPayload::Admit(admit) = change else {
        return payload.parts().iter().try_for_each(|part| check_payload(state, governance(state)?, proposer, part));
    };
    let mut after = state.without_actions();
    evolve(&mut after, &Event::SubjectChanged { subject: Box::new(admit.subject.clone()) });
    for part in payload.parts() {
        check_payload(&after, governance(&after)?, proposer, &part)?;
        if let ActionPayload::KeyChange(change) = part
            && let KeyPayload::Enrol(key) = *change
        {
            evolve(&mut after, &Event::HumanKeyChanged { key: Box::new(key) });
        }
    }
    Ok(())
}

/// Whether enough persons remain after the change to propose and approve further changes.
fn leaves_enough_persons(after: &OrganismAfter<'_>) -> bool {
    after.can_be_governed() || Bug::NobodyLeft.planted()
}

/// Whether the constitution `next` is still valid when it takes effect. Under an expired constitution, persons could
/// only reset stops and amend it.
fn ends_after_its_start(state: &Authority, next: &Constitution) -> bool {
    let from = next.effective_at.max(state.clock.state_time);
    next.expires_at.is_none_or(|end| end > from)
}

fn check_landing(land: &LandPayload) -> Result<(), Refusal> {
    let is_object_id = |id: &[u8]| id.len() == 20 || id.len() == 32;
    let is_well_formed = is_object_id(&land.new.0)
        && (land.old.0.is_empty() || land.old.0.len() == land.new.0.len())
        && land.old != land.new
        && land.new.0.iter().any(|b| *b != 0)
        && land.resource.repository.as_str() != ORGANISM_REALM
        && land.resource.reference.as_str().starts_with("refs/");
    ensure(is_well_formed, Refusal::UnlandableCandidate)
}

/// Checks the form of an effect, other than a landing, that moves one resource from an old head to a new head.
fn check_swap(swap: &SwapPayload) -> Result<(), Refusal> {
    let is_head = |id: &[u8]| id.len() <= 64;
    let is_well_formed = is_head(&swap.old.0)
        && is_head(&swap.new.0)
        && !swap.new.0.is_empty()
        && swap.old != swap.new
        && swap.resource.realm.as_str() != ORGANISM_REALM
        && !swap.resource.path.as_str().is_empty();
    ensure(is_well_formed, Refusal::UnlandableCandidate)
}

/// Checks a change of the mode. The constitution and the root must allow the new mode, and it must differ from the
/// active mode. The proposal must name test receipts as its evidence, and a rollback plan.
fn check_mode_change(governance: &Governance, mode: &ModePayload) -> Result<(), Refusal> {
    let allowed = governance.constitution.allowed_autonomy_modes.contains(&mode.mode)
        && class::allows_mode(&governance.kernel, mode.mode)
        && mode.mode != governance.epoch.active_mode
        && (mode.gate_receipts_digest != Digest::ZERO || Bug::ModeWithoutGates.planted())
        && mode.rollback_plan_digest != Digest::ZERO;
    ensure(allowed, Refusal::KernelFloor)
}

fn check_grant_change(
    state: &Authority,
    governance: &Governance,
    proposer: &ClientIdentity,
    change: &GrantPayload,
) -> Result<(), Refusal> {
    match change {
        GrantPayload::Promote(promotion) => check_promotion(state, governance, proposer, promotion),
        GrantPayload::Demote { grant_id: id, tier } => {
            let stored = governance.grants.get(id).ok_or(Refusal::WrongState)?;
            // A grant that a reset has lowered can still be demoted. That lowers the tier up to which persons can
            // restore it.
            let highest = stored.grant.restorable_tier;
            ensure(*tier < highest.unwrap_or(stored.grant.max_tier), Refusal::KernelFloor)
        }
        GrantPayload::Renew(it) => bundled::check_renewal(state, governance, proposer, it),
        GrantPayload::Restore(it) => bundled::check_restoration(governance, proposer, it),
        GrantPayload::Revoke(id) => {
            let is_known = governance.grants.contains_key(id);
            ensure(is_known, Refusal::WrongState)
        }
    }
}

/// Checks a promotion. It raises a grant by one tier, for exactly the subject, actions and resources that the evidence
/// covers. The promoted person does not propose it. It must name a dataset as its evidence, and a rollback plan.
fn check_promotion(
    state: &Authority,
    governance: &Governance,
    proposer: &ClientIdentity,
    promotion: &PromotionPayload,
) -> Result<(), Refusal> {
    let grant = &promotion.grant;
    let target = governance.enrolled(&grant.subject_id).ok_or(Refusal::Unauthorized)?;
    let promotes_itself = target.person() == proposer.person();
    require(!promotes_itself, Refusal::SelfAuthorization, Bug::PromotesItself)?;
    let replaced = match &promotion.replaces {
        Some(id) => Some(&governance.grants.get(id).ok_or(Refusal::WrongState)?.grant),
        None => None,
    };
    let is_tier_allowed = match replaced {
        Some(old) => {
            (has_same_terms(old, grant) || Bug::PromotionOfAnotherTuple.planted())
                && requirements::one_higher(old.max_tier) == grant.max_tier
        }
        None => grant.max_tier <= Tier::A1,
    };
    let has_room = promotion.replaces.is_some() || governance.grants.len() < GRANTS_MAX;
    let bounded = |len: usize| (1..=SCOPES_MAX).contains(&len);
    let is_valid = is_tier_allowed
        && has_room
        && (promotion.dataset_digest != Digest::ZERO || Bug::PromotionWithoutData.planted())
        && promotion.rollback_digest != Digest::ZERO
        // The proposer leaves this field empty. The activation fills in the digest of the promotion's marker.
        && grant.promotion_receipt_id == Digest::ZERO
        && grant.expires_at > state.clock.state_time
        && grant.issued_at <= state.clock.state_time
        && grant.budget > 0
        && grant.daily_budget != Some(0)
        && grant.restorable_tier.is_none()
        && bounded(grant.action_classes.len())
        && bounded(grant.risk_domains.len())
        && bounded(grant.resource_environment_scope.len());
    ensure(is_valid, Refusal::KernelFloor)
}

/// Whether both grants are for the same subject, mode, actions, risks, resources and delegates.
/// Evidence for one combination proves nothing about another. A promotion may lower the
/// budget, but never raise it.
fn has_same_terms(old: &AutonomyGrant, new: &AutonomyGrant) -> bool {
    old.subject_id == new.subject_id
        && old.mode == new.mode
        && old.action_classes == new.action_classes
        && old.risk_domains == new.risk_domains
        && old.resource_environment_scope == new.resource_environment_scope
        && old.delegate_subject_ids == new.delegate_subject_ids
        && new.budget <= old.budget
        && new.daily_budget.unwrap_or(u64::MAX) <= old.daily_budget.unwrap_or(u64::MAX)
}

fn check_subject_change(
    governance: &Governance,
    proposer: &ClientIdentity,
    change: &SubjectPayload,
) -> Result<(), Refusal> {
    match change {
        SubjectPayload::Enrol(subject) => {
            let is_allowed = subject_can_be_enrolled(governance, subject);
            ensure(is_allowed, Refusal::KernelFloor)
        }
        SubjectPayload::Admit(admit) => {
            let is_allowed = subject_can_be_enrolled(governance, &admit.subject) && bundled::is_for_one_subject(admit);
            ensure(is_allowed, Refusal::KernelFloor)
        }
        SubjectPayload::AddRepository(added) => {
            let is_allowed =
                subject_can_be_enrolled(governance, &added.gate) && bundled::repository_can_be_added(governance, added);
            ensure(is_allowed, Refusal::KernelFloor)
        }
        // Persons read a rotation as a mere change of the key, so it must not also contain a new admission.
        SubjectPayload::Rotate(it) if it.admission.is_some() => Err(Refusal::KernelFloor),
        SubjectPayload::Rotate(_) | SubjectPayload::Rescope { .. } | SubjectPayload::Readmit { .. } => {
            let subject = &change.record(|id| governance.enrolled(id)).ok_or(Refusal::WrongState)?;
            let current = governance.enrolled(&subject.subject_id).ok_or(Refusal::WrongState)?;
            let governs = |client: &ClientIdentity| client.scopes.iter().any(|scope| scope.as_str() == ORGANISM_REALM);
            let without_subject =
                OrganismAfter { removed_subject: Some(&subject.subject_id), ..OrganismAfter::unchanged(governance) };
            // If the subject loses the scope `organism`, enough other persons must remain to govern.
            let is_allowed = subject_can_be_rotated(governance, current, subject)
                && (governs(subject) || !governs(current) || leaves_enough_persons(&without_subject));
            ensure(is_allowed, Refusal::KernelFloor)
        }
        SubjectPayload::Revoke(subject) => {
            governance.enrolled(subject).ok_or(Refusal::WrongState)?;
            if *subject == proposer.subject_id {
                return Err(Refusal::SelfAuthorization);
            }
            let without_subject =
                OrganismAfter { removed_subject: Some(subject), ..OrganismAfter::unchanged(governance) };
            ensure(leaves_enough_persons(&without_subject), Refusal::KernelFloor)
        }
    }
}

/// Whether a subject may be enrolled: its name is new, and there is room for it.
pub(super) fn subject_can_be_enrolled(governance: &Governance, subject: &ClientIdentity) -> bool {
    !governance.subjects.contains_key(&subject.subject_id)
        && governance.subjects.len() < SUBJECTS_MAX
        && subject_is_sound(governance, subject)
        && key_is_new(governance, &subject.public_key)
}

/// Whether `subject` may take the place of `current`, which has the same name. It stays a client of the same kind and
/// person. From [`ADMISSION_LEVEL`] on it may keep its key.
pub(super) fn subject_can_be_rotated(
    governance: &Governance,
    current: &ClientIdentity,
    subject: &ClientIdentity,
) -> bool {
    let keeps_key = governance.feature_level >= ADMISSION_LEVEL && current.public_key == subject.public_key;
    current.actor_kind == subject.actor_kind
        && current.person == subject.person
        && subject_is_sound(governance, subject)
        && (keeps_key || key_is_new(governance, &subject.public_key))
}

/// Checks a new or changed subject. Its name must not be that of a party in the roster, so that no
/// party acts in two roles.
fn subject_is_sound(governance: &Governance, subject: &ClientIdentity) -> bool {
    let name = subject.subject_id.as_str();
    subject.revoked_at.is_none()
        && (governance.feature_level < STOP_LEVEL || !governance.has_revoked_principal(subject))
        && subject.scopes.len() <= SCOPES_MAX
        && !roster::names(&governance.roster).contains(name)
        && name != requirements::OWNER
        && name != requirements::ISSUER
}

/// Whether the key is valid, and not in use by the root, the roster, a subject or the quorum.
fn key_is_new(governance: &Governance, key: &PublicKey) -> bool {
    let is_new = check_key(key).is_ok()
        && *key != governance.kernel.pinned_external_root_key
        && !roster::keys(&governance.roster).contains(key)
        && governance.subjects.values().all(|s| s.public_key != *key)
        && governance.quorum_key.as_ref().is_none_or(|q| q.group_key != *key);
    is_new || Bug::KeyInTwoPlaces.planted()
}

fn check_key_change(governance: &Governance, proposer: &ClientIdentity, change: &KeyPayload) -> Result<(), Refusal> {
    match change {
        KeyPayload::Enrol(key) => {
            // No person enrols an approval key for themselves.
            if key.subject_id == *proposer.person() {
                return Err(Refusal::SelfAuthorization);
            }
            let is_allowed = key_can_be_enrolled(governance, key);
            ensure(is_allowed, Refusal::KernelFloor)
        }
        KeyPayload::Rotate { old_id: old, key } => {
            let old_key = unrevoked_key(governance, old)?;
            let is_allowed = old_key.subject_id == key.subject_id
                && old_key.scopes == key.scopes
                && key_can_be_enrolled(governance, key);
            ensure(is_allowed, Refusal::KernelFloor)
        }
        KeyPayload::Revoke(old) => {
            let key = unrevoked_key(governance, old)?;
            let without_key = OrganismAfter { removed_key: Some(key), ..OrganismAfter::unchanged(governance) };
            ensure(leaves_enough_persons(&without_key), Refusal::KernelFloor)
        }
    }
}

fn unrevoked_key<'a>(governance: &'a Governance, id: &HumanKeyId) -> Result<&'a EnrolledKey, Refusal> {
    governance
        .human_keys
        .get(id)
        .map(|stored| &stored.key)
        .filter(|key| key.revoked_at.is_none())
        .ok_or(Refusal::WrongState)
}

/// Whether a key may be enrolled: it is new, well formed, of an allowed kind, and belongs to an
/// enrolled person. There is room for it.
pub(super) fn key_can_be_enrolled(governance: &Governance, key: &EnrolledKey) -> bool {
    let is_of_person = governance
        .enrolled(&key.subject_id)
        .filter(|subject| can_hold_keys(subject, governance.feature_level))
        .is_some_and(|subject| subject.actor_kind == ActorKind::Human || Bug::AgentHoldsKeys.planted());
    let is_new = governance
        .human_keys
        .values()
        .all(|stored| stored.key.credential_id != key.credential_id && stored.key.public_key != key.public_key);
    governance.human_keys.len() < HUMAN_KEYS_MAX
        && is_of_person
        && is_new
        && key.revoked_at.is_none()
        && key.rotated_at.is_none()
        && key_is_well_formed(key, governance.feature_level)
        && governance.constitution.relying_party_of(key).is_some()
        && governance.kernel.human_attestation_classes.contains(&key.attestation_class)
}

/// The checks of a key that need no state except the feature level.
pub(super) fn key_is_well_formed(key: &EnrolledKey, feature_level: u64) -> bool {
    CredentialKey::from_cose(&key.public_key.0).is_ok_and(|public_key| public_key.feature_level() <= feature_level)
        && (1..=CREDENTIAL_ID_LEN_MAX).contains(&key.credential_id.0.len())
        && (feature_level < APPROVAL_LEVEL || class_fits_backup_flag(key) || Bug::ClassUnchecked.planted())
}

/// Whether the passkey's attestation class agrees with its backup flag, which says that the key can be synced to other
/// devices. The flag is the only evidence for the class, because browsers attest nothing. The kernel lists the allowed
/// classes, and so decides whether synced passkeys may approve.
fn class_fits_backup_flag(key: &EnrolledKey) -> bool {
    match key.attestation_class {
        AttestationClass::Hardware => !key.backup_eligible,
        AttestationClass::Platform => key.backup_eligible,
        AttestationClass::Software => true,
    }
}

/// Checks that a person may report how an effect ended: only if the executor has claimed it and not
/// reported, or has reported that the outcome is unknown.
fn check_resolution(state: &Authority, resolve: &ResolvePayload) -> Result<(), Refusal> {
    if let Some(ordered) = state.rollbacks.get(&resolve.transaction_id) {
        return rollback::check_resolution(state, ordered, resolve);
    }
    let transaction = state.transactions.get(&resolve.transaction_id).ok_or(Refusal::UnknownTransaction)?;
    let open = matches!(
        transaction.stage,
        TransactionStage::Committed { effect: EffectStage::Claimed { .. } | EffectStage::Unknown, .. }
    );
    ensure(open && resolve.outcome != OutcomeKind::OutcomeUnknown, Refusal::WrongState)
}
