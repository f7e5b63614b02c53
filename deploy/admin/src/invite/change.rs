//! Works out which change of the organism the served console must propose next for an invited person. Does no I/O.
//!
//! A person who uses the served console needs two things in the journal: a passkey, with which the person approves, and
//! a client subject, whose key the console holds and uses to sign the person's commands.

use std::collections::BTreeSet;

use redlatch_client::in_force::InForce;
use redlatch_client::{ExitCode, Failure};
use redlatch_types::records::{
    ActionPayload, ActorKind, AdmitPayload, ClientIdentity, EnrolledKey, KeyPayload, ORGANISM_REALM, SubjectPayload,
    Text,
};
use redlatch_types::{Digest, Name, PublicKey, SubjectId};

use super::store::{Invitation, InvitedRole};
use crate::admit::repositories;

/// Returns the next change to propose, or `None` if everything that the person needs is in force.
///
/// A new person needs one change, which admits the person together with the passkey. A person who is already enrolled
/// needs up to two: first the new passkey, and then a client with `console_key`.
pub(super) fn of_person(
    invitation: &Invitation,
    passkey: &EnrolledKey,
    console_key: PublicKey,
    rules: &InForce,
) -> Result<Option<ActionPayload>, Failure> {
    let name = &passkey.subject_id;
    let refused = |text: String| Failure::new(ExitCode::Refused, text);
    if rules.constitution.relying_party_of(passkey).is_none() {
        return Err(refused(format!("the constitution does not list {}", passkey.app_host_identity))
            .hint("add it to the relying parties with redlatch propose constitution"));
    }
    let client = |subject_id: SubjectId, scopes| ClientIdentity {
        actor_kind: ActorKind::Human,
        public_key: console_key,
        app_host_identity: Text::lossy("redlatch invite"),
        enrollment_evidence: Digest::of(passkey.fingerprint().as_bytes()),
        scopes,
        issuer: subject_id.clone(),
        created_at: invitation.created_at,
        revoked_at: None,
        person: (subject_id != *name).then(|| name.clone()),
        admission: None,
        subject_id,
    };
    let find = |id: &SubjectId| rules.subjects.iter().find(|it| it.subject_id == *id);
    let is_active_client_of_person = |subject: &ClientIdentity| {
        subject.actor_kind == ActorKind::Human && subject.person() == name && subject.revoked_at.is_none()
    };
    let Some(person) = find(name) else {
        return Ok(Some(admit(client(name.clone(), scopes(invitation, rules)?), vec![passkey.clone()])));
    };
    if !is_active_client_of_person(person) {
        return Err(refused(format!("the organism has or had another party named {name}")).hint("choose a new name"));
    }
    if !invitation.repositories.is_empty() && scopes(invitation, rules)? != person.scopes {
        return Err(refused(format!("{name} is enrolled with other scopes"))
            .hint("invite without --repository; redlatch propose subject scopes changes them"));
    }
    if rules.human_keys.iter().all(|it| it.id() != passkey.id()) {
        let change = if invitation.replaces_passkey { end_lost_passkey(passkey, rules)? } else { None };
        return Ok(Some(ActionPayload::KeyChange(Box::new(change.unwrap_or(KeyPayload::Enrol(passkey.clone()))))));
    }
    if rules.subjects.iter().any(|subject| is_active_client_of_person(subject) && subject.public_key == console_key) {
        return Ok(None);
    }
    // The new client needs a name that no subject has ever had, because a name is never used twice.
    let names = std::iter::once(format!("{name}-phone")).chain((2..).map(|it: u32| format!("{name}-phone-{it}")));
    let unused = names.map_while(|it| it.parse::<SubjectId>().ok()).find(|it| find(it).is_none());
    let unused = unused.ok_or_else(|| refused(format!("the name {name}-phone is too long")))?;
    Ok(Some(admit(client(unused, person.scopes.clone()), Vec::new())))
}

/// The change that ends the person's lost passkey. `None` if the person has no passkey for this console.
///
/// If an owner rule needs that passkey, no other person may approve its replacement. Then this only revokes it, so that a
/// thief cannot use it while the root acts.
fn end_lost_passkey(passkey: &EnrolledKey, rules: &InForce) -> Result<Option<KeyPayload>, Failure> {
    let is_at_console = |key: &&EnrolledKey| {
        key.subject_id == passkey.subject_id && key.relying_party == passkey.relying_party && key.revoked_at.is_none()
    };
    match Vec::from_iter(rules.human_keys.iter().filter(is_at_console))[..] {
        [] => Ok(None),
        [lost] if rules.closed_owner_rules(Some(lost.id())) != rules.closed_owner_rules(None) => {
            Ok(Some(KeyPayload::Revoke(lost.id())))
        }
        [lost] => Ok(Some(KeyPayload::Rotate {
            old_id: lost.id(),
            key: EnrolledKey { scopes: lost.scopes.clone(), ..passkey.clone() },
        })),
        _ => Err(Failure::new(
            ExitCode::Refused,
            format!("{} has several passkeys for this console", passkey.subject_id),
        )
        .hint("end the lost one with redlatch propose key revoke KEY, and invite again without --lost")),
    }
}

fn admit(subject: ClientIdentity, human_keys: Vec<EnrolledKey>) -> ActionPayload {
    let admitted = AdmitPayload { subject, human_keys, grant: None };
    ActionPayload::SubjectChange(Box::new(SubjectPayload::Admit(Box::new(admitted))))
}

/// The scopes of the invited person: the realms that the inviter has named, or else all of them.
fn scopes(invitation: &Invitation, rules: &InForce) -> Result<Vec<Name>, Failure> {
    let named = named_realms(invitation, rules)?;
    Ok(Vec::from_iter(if named.is_empty() { realms(invitation, rules) } else { named }))
}

/// The realms in which the newcomer could act. Only a person can get `organism`.
fn realms(invitation: &Invitation, rules: &InForce) -> BTreeSet<Name> {
    let mut realms = repositories(rules);
    realms.extend(Name::new(ORGANISM_REALM).ok().filter(|_| invitation.role == InvitedRole::Person));
    realms
}

/// The repositories and realms that the inviter has named.
pub(super) fn named_realms(invitation: &Invitation, rules: &InForce) -> Result<BTreeSet<Name>, Failure> {
    let known = realms(invitation, rules);
    let find = |name: &String| {
        let found = known.iter().find(|it| it.as_str() == name).cloned();
        found.ok_or_else(|| Failure::usage(format!("the organism has no repository named {name}")))
    };
    invitation.repositories.iter().map(find).collect()
}
