//! Checks admissions, added repositories, and the renewal and restoration of grants. `payload.rs` is the main caller.
//!
//! Such an action can *bundle* several changes, so that persons approve them at once: a new subject with its passkeys
//! and its first grant, for example. Each part must pass the checks that it would pass as an action of its own.
//!
//! An admission contains the newcomer's *public file* (`enrolment`), which states its role, name and keys. Persons
//! compare the fingerprint of that file.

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

/// Refuses an action with an admission that has expired or lasts too long, or whose public file is too large or names
/// another party or other keys.
pub(super) fn check_admissions(
    state: &Authority,
    governance: &Governance,
    payload: &ActionPayload,
) -> Result<(), Refusal> {
    let now = state.clock.state_time;
    let admission_is_valid = |admission: Option<&TlsAdmission>, role: &str, name: &str, keys: &[PublicKey]| {
        admission.is_none_or(|it| {
            (1..=ADMISSION_TTL_MS_MAX).contains(&it.expires_at.saturating_sub(now))
                && it.enrolment.0.len() <= ENROLMENT_BYTES_MAX
                && (it.describes(role, name, keys) || Bug::FingerprintUnchecked.planted())
        })
    };
    let node_admission_is_valid = |it: &RosterNode, admission| {
        admission_is_valid(admission, "node", it.name.as_str(), &[it.log_key, it.cosigner_key, it.record_key])
    };
    let is_sound = if let Some(it) = subject_of(governance, payload) {
        let role = if it.actor_kind == ActorKind::Human { "person" } else { it.actor_kind.word() };
        admission_is_valid(it.admission.as_deref(), role, it.subject_id.as_str(), &[it.public_key])
    } else if let ActionPayload::RosterChange(change) = payload {
        match &**change {
            RosterPayload::Join(it) => node_admission_is_valid(it, it.admission.as_deref()),
            RosterPayload::Readmit(id, admission) => {
                let node = governance.roster.node(*id);
                node.is_some_and(|it| node_admission_is_valid(it, Some(admission)))
            }
            RosterPayload::Promote(_) | RosterPayload::Remove(_) | RosterPayload::Builds(_) => true,
        }
    } else if let ActionPayload::VerifierSetChange(seats) = payload {
        let mut changed = seats.iter().filter(|it| !governance.roster.verifiers.contains(it));
        changed.all(|it| {
            let keys = [it.vote_key, it.witness_key];
            admission_is_valid(it.admission.as_deref(), "verifier", it.verifier_id.as_str(), &keys)
        })
    } else {
        true
    };
    ensure(is_sound, Refusal::KernelFloor)
}

/// Returns the subject's record as the action would set it, if the action can set the subject's key or admission.
/// `None` for all other actions, also for a mere change of scopes.
fn subject_of(governance: &Governance, payload: &ActionPayload) -> Option<ClientIdentity> {
    let ActionPayload::SubjectChange(change) = payload else {
        return None;
    };
    let record = change.record(|id| governance.enrolled(id));
    record.filter(|_| !matches!(**change, SubjectPayload::Rescope(..)))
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
    subject_of(governance, payload).is_some_and(|subject| {
        checks.any(|it| it.runners.contains(&subject.subject_id))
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
        && grants.all(|it| it.grant.subject_id == *id && it.replaces.is_none())
}

/// Whether the repository can be added. It must be new, and it must be the only scope of its gate. Each listed subject
/// must have room for the repository among its scopes.
pub(super) fn repository_can_be_added(governance: &Governance, added: &RepositoryPayload) -> bool {
    let name = &added.repository.name;
    let can_get_scope = |id| {
        let subject = governance.enrolled(id);
        subject.is_some_and(|it| it.scopes.len() < SCOPES_MAX && !it.scopes.contains(name))
    };
    name.as_str() != ORGANISM_REALM
        && !added.repository.url.as_str().is_empty()
        && !governance.repositories.contains_key(name)
        && governance.repositories.len() < REPOSITORIES_MAX
        && added.gate.actor_kind == ActorKind::Gate
        && added.gate.scopes == [name.clone()]
        && added.subjects.windows(2).all(|it| it[0] < it[1])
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
        Event::SubjectChanged(Box::new(subject))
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
    let stored = grant_of_another(governance, proposer, &renewal.grant_id, &renewal.subject_id)?;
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
    for it in grants {
        let grant = &grant_of_another(governance, proposer, &it.grant_id, &it.subject_id)?.grant;
        let is_restorable_tier =
            grant.max_tier < it.tier && grant.restorable_tier.is_some_and(|highest| it.tier <= highest);
        require(is_restorable_tier, Refusal::KernelFloor, Bug::RestoredTooHigh)?;
    }
    let is_valid = !grants.is_empty()
        && grants.windows(2).all(|it| it[0].grant_id < it[1].grant_id)
        && restoration.dataset_digest != Digest::ZERO
        && restoration.rollback_digest != Digest::ZERO;
    ensure(is_valid, Refusal::KernelFloor)
}

/// Returns the grant `id`. Refuses unless the grant belongs to `subject`, and `subject` and the proposer belong to
/// different persons.
fn grant_of_another<'a>(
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
