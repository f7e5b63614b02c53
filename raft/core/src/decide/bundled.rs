//! Checks admissions, added repositories, and the renewal and restoration of grants. `payload.rs` is the main caller.
//!
//! Such an action can contain several changes, so that persons approve them at once: a new subject with its passkeys
//! and its first grant, for example. Each part must pass the checks that it would pass as an action of its own.
//!
//! An admission's `enrolment` is the file that states the newcomer's role, name and keys. Persons compare the
//! fingerprint of that file.

use redlatch_types::event::Event;
use redlatch_types::limits::{ADMISSION_TTL_MS_MAX, ENROLMENT_BYTES_MAX, REPOSITORIES_MAX, SCOPES_MAX};
use redlatch_types::records::{
    ActionPayload, ActorKind, AdmitPayload, ClientIdentity, Constitution, ORGANISM_REALM, RenewalPayload,
    RepositoryPayload, RestorationPayload, RosterNode, RosterPayload, SubjectPayload, TlsAdmission,
};
use redlatch_types::{Digest, GrantId, PublicKey, Refusal, SubjectId};

use crate::authority::{Authority, Governance, Grant};
use crate::guard::{ensure, require};
use crate::planted::Bug;

/// Refuses an action with an admission that has expired or lasts too long, or whose enrolment file is too large or
/// names another party or other keys.
pub(super) fn check_admissions(
    state: &Authority,
    governance: &Governance,
    payload: &ActionPayload,
) -> Result<(), Refusal> {
    let now = state.clock.state_time;
    let admission_is_valid = |admission: Option<&TlsAdmission>, role: &str, name: &str, keys: &[PublicKey]| {
        admission.is_none_or(|admission| {
            (1..=ADMISSION_TTL_MS_MAX).contains(&admission.expires_at.saturating_sub(now))
                && admission.enrolment.0.len() <= ENROLMENT_BYTES_MAX
                && (admission.describes(role, name, keys) || Bug::FingerprintUnchecked.planted())
        })
    };
    let node_admission_is_valid = |node: &RosterNode, admission| {
        admission_is_valid(admission, "node", node.name.as_str(), &[node.log_key, node.cosigner_key, node.record_key])
    };
    let is_sound = if let Some(subject) = rekeyed_subject(governance, payload) {
        let role = if subject.actor_kind == ActorKind::Human { "person" } else { subject.actor_kind.word() };
        admission_is_valid(subject.admission.as_deref(), role, subject.subject_id.as_str(), &[subject.public_key])
    } else if let ActionPayload::RosterChange(change) = payload {
        match &**change {
            RosterPayload::Join(node) => node_admission_is_valid(node, node.admission.as_deref()),
            RosterPayload::Readmit { node_id: id, admission } => {
                let node = governance.roster.node(*id);
                node.is_some_and(|node| node_admission_is_valid(node, Some(admission)))
            }
            RosterPayload::Promote(_) | RosterPayload::Remove(_) | RosterPayload::Builds(_) => true,
        }
    } else if let ActionPayload::VerifierSetChange(seats) = payload {
        let mut changed = seats.iter().filter(|verifier| !governance.roster.verifiers.contains(verifier));
        changed.all(|verifier| {
            let keys = [verifier.vote_key, verifier.witness_key];
            admission_is_valid(verifier.admission.as_deref(), "verifier", verifier.verifier_id.as_str(), &keys)
        })
    } else {
        true
    };
    ensure(is_sound, Refusal::KernelFloor)
}

/// Returns the subject's record as the action would set it, if the action can set the subject's key or admission.
/// `None` for all other actions, also for a mere change of scopes.
fn rekeyed_subject(governance: &Governance, payload: &ActionPayload) -> Option<ClientIdentity> {
    let ActionPayload::SubjectChange(change) = payload else {
        return None;
    };
    let record = change.record(|id| governance.enrolled(id));
    record.filter(|_| !matches!(**change, SubjectPayload::Rescope { .. }))
}

/// Whether the action gives an admitted subject another key. Persons have admitted the old key, so only persons may
/// decide to replace it.
pub(super) fn rotates_admitted_subject(governance: &Governance, payload: &ActionPayload) -> bool {
    let ActionPayload::SubjectChange(change) = payload else {
        return false;
    };
    let SubjectPayload::Rotate(subject) = &**change else {
        return false;
    };
    governance.enrolled(&subject.subject_id).is_some_and(|it| it.admission.is_some())
}

/// Whether the action sets the record of a subject that a check or the evidence rule lists. Only persons may decide
/// such an action, because the subject's key signs evidence.
pub(super) fn sets_listed_runner(governance: &Governance, payload: &ActionPayload) -> bool {
    let mut checks = governance.constitution.all_checks();
    rekeyed_subject(governance, payload).is_some_and(|subject| {
        checks.any(|check| check.runners.contains(&subject.subject_id))
            || governance.evidence_rule().is_some_and(|it| it.lists(&subject.subject_id))
    })
}

/// Whether the bundled passkeys and the bundled grant all belong to the admitted subject, and the grant replaces no
/// other grant. The number of passkeys is limited too.
pub(super) fn is_for_one_subject(admit: &AdmitPayload) -> bool {
    let id = &admit.subject.subject_id;
    let mut grants = admit.grant.iter();
    admit.human_keys.len() <= SCOPES_MAX
        && admit.human_keys.iter().all(|key| key.subject_id == *id)
        && grants.all(|promotion| promotion.grant.subject_id == *id && promotion.replaces.is_none())
}

/// Whether the repository can be added. It must be new, and it must be the only scope of its gate. Each listed subject
/// must have room for the repository among its scopes.
pub(super) fn repository_can_be_added(governance: &Governance, added: &RepositoryPayload) -> bool {
    let name = &added.repository.name;
    let can_get_scope = |id| {
        let subject = governance.enrolled(id);
        subject.is_some_and(|subject| subject.scopes.len() < SCOPES_MAX && !subject.scopes.contains(name))
    };
    name.as_str() != ORGANISM_REALM
        && !added.repository.url.as_str().is_empty()
        && !governance.repositories.contains_key(name)
        && governance.repositories.len() < REPOSITORIES_MAX
        && added.gate.actor_kind == ActorKind::Gate
        && added.gate.scopes == [name.clone()]
        && added.subjects.windows(2).all(|pair| pair[0] < pair[1])
        && added.subjects.iter().all(can_get_scope)
        && added.constitution.iter().all(|next| only_adds_first_rules(governance, added, next))
}

/// Whether the constitution `next` adds the first rules of a git repository, and changes nothing else. Any other change
/// would go unseen, because the text that persons approve shows only these rules.
fn only_adds_first_rules(governance: &Governance, added: &RepositoryPayload, next: &Constitution) -> bool {
    let name = &added.repository.name;
    let mut without_new_rules = next.clone();
    without_new_rules.protections.retain(|it| it.repository != *name);
    without_new_rules.checks.retain(|it| it.repository != *name);
    without_new_rules.change_approvals.retain(|it| it != name);
    let unchanged = Constitution { old_runtime_approval_digest: Digest::ZERO, ..governance.constitution.successor() };
    without_new_rules == unchanged && without_new_rules != *next && added.repository.effector_address().is_none()
}

/// The events that add a repository to the scopes of its subjects.
pub(super) fn scope_events(governance: &Governance, added: &RepositoryPayload, now: u64) -> Vec<Event> {
    let subjects = added.subjects.iter().filter_map(|id| governance.enrolled(id));
    let widened = |subject: &ClientIdentity| {
        let mut subject = ClientIdentity { created_at: now, ..subject.clone() };
        subject.scopes.push(added.repository.name.clone());
        subject.scopes.sort();
        Event::SubjectChanged { subject: Box::new(subject) }
    };
    subjects.map(widened).collect()
}

/// Checks the renewal of a grant. Like a promotion, it must name a dataset as its evidence, and a rollback plan.
pub(super) fn check_renewal(
    state: &Authority,
    governance: &Governance,
    proposer: &ClientIdentity,
    renewal: &RenewalPayload,
) -> Result<(), Refusal> {
    let stored = grant_of_another_person(governance, proposer, &renewal.grant_id, &renewal.subject_id)?;
    let is_valid = renewal.budget > 0
        && stored.committed.checked_add(renewal.budget).is_some()
        && renewal.daily_budget != Some(0)
        && renewal.expires_at > state.clock.state_time
        && renewal.dataset_digest != Digest::ZERO
        && renewal.rollback_digest != Digest::ZERO;
    ensure(is_valid, Refusal::KernelFloor)
}

/// Checks a restoration. No grant rises above the tier from which a reset has lowered it.
pub(super) fn check_restoration(
    governance: &Governance,
    proposer: &ClientIdentity,
    restoration: &RestorationPayload,
) -> Result<(), Refusal> {
    let grants = &restoration.grants;
    for restored in grants {
        let grant = &grant_of_another_person(governance, proposer, &restored.grant_id, &restored.subject_id)?.grant;
        let is_restorable_tier =
            grant.max_tier < restored.tier && grant.restorable_tier.is_some_and(|highest| restored.tier <= highest);
        require(is_restorable_tier, Refusal::KernelFloor, Bug::RestoredTooHigh)?;
    }
    let is_valid = !grants.is_empty()
        && grants.windows(2).all(|pair| pair[0].grant_id < pair[1].grant_id)
        && restoration.dataset_digest != Digest::ZERO
        && restoration.rollback_digest != Digest::ZERO;
    ensure(is_valid, Refusal::KernelFloor)
}

/// Returns the grant `id`. Refuses unless the grant belongs to `subject`, and `subject` and the proposer belong to
/// different persons.
fn grant_of_another_person<'a>(
    governance: &'a Governance,
    proposer: &ClientIdentity,
    id: &GrantId,
    subject: &SubjectId,
) -> Result<&'a Grant, Refusal> {
    let stored = governance.grants.get(id);
    let stored = stored.filter(|it| it.grant.subject_id == *subject).ok_or(Refusal::WrongState)?;
    let holder = governance.enrolled(subject).ok_or(Refusal::Unauthorized)?;
    require(holder.person() != proposer.person(), Refusal::SelfAuthorization, Bug::PromotesItself)?;
    Ok(stored)
}
