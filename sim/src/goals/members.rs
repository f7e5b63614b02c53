//! Goals about members: a temporary helper, an agent that leaves, a person's second key, and verifiers with
//! another policy. The function for a goal looks at the present state, and returns the next step towards that goal.

use redlatch_journal::Authority;
use redlatch_journal::authority::Governance;
use redlatch_journal::development::authenticator::SoftAuthenticator;
use redlatch_types::limits::DAY_MS;
use redlatch_types::records::{
    ActionPayload, ActorKind, ClientIdentity, EnrolledKey, KeyPayload, NodeSeat, RosterNode, RosterVerifier,
    SubjectPayload, Text, TlsAdmission,
};
use redlatch_types::{Bytes, Digest, PublicKey, SubjectId};

use super::NextStep;
use crate::organism::{OFFICER, Organism, PERSON, REPOSITORY, agent_name, roster_node};
use crate::process::{clients_address, peers_address};

/// The next step for a temporary helper, who is enrolled, gets another key and leaves.
pub(super) fn helper(organism: &Organism, governance: &Governance, number: u64) -> NextStep {
    let [first, second] = [1, 2].map(|key| client(organism, number, key));
    let change = match governance.subjects.get(&first.subject_id) {
        None => SubjectPayload::Enrol(first),
        Some(enrolled) if enrolled.revoked_at.is_some() => return NextStep::Done,
        Some(enrolled) if enrolled.public_key == first.public_key => SubjectPayload::Rotate(second),
        Some(enrolled) => SubjectPayload::Revoke(enrolled.subject_id.clone()),
    };
    NextStep::Change(ActionPayload::SubjectChange(Box::new(change)))
}

/// The next step for a person who is enrolled, gets a second computer and leaves.
pub(super) fn leaver(organism: &Organism, governance: &Governance, number: u64) -> NextStep {
    let [person, laptop] = [format!("leaver-{number}"), format!("leaver-{number}-laptop")].map(|name| ClientIdentity {
        public_key: organism.party_key(&name).public_key(),
        subject_id: subject(&name),
        actor_kind: ActorKind::Human,
        ..client(organism, number, 0)
    });
    let change = match governance.subjects.get(&person.subject_id) {
        None => SubjectPayload::Enrol(person),
        Some(enrolled) if enrolled.revoked_at.is_some() => return NextStep::Done,
        Some(_) if governance.subjects.contains_key(&laptop.subject_id) => SubjectPayload::Revoke(person.subject_id),
        Some(_) => SubjectPayload::Enrol(ClientIdentity { person: Some(person.subject_id), ..laptop }),
    };
    NextStep::Change(ActionPayload::SubjectChange(Box::new(change)))
}

/// The next step towards revoking an agent's key.
pub(super) fn dismissal(governance: &Governance, agent: u64) -> NextStep {
    let Some(enrolled) = governance.enrolled(&subject(&agent_name(agent))) else {
        return NextStep::Done;
    };
    let change = SubjectPayload::Revoke(enrolled.subject_id.clone());
    NextStep::Change(ActionPayload::SubjectChange(Box::new(change)))
}

/// The identity record of the helper with this `number`. `key` says which of the helper's keys the record has.
pub(crate) fn client(organism: &Organism, number: u64, key: u64) -> ClientIdentity {
    let name = format!("helper-{number}");
    ClientIdentity {
        public_key: organism.party_key(&format!("{name} {key}")).public_key(),
        subject_id: subject(&name),
        actor_kind: ActorKind::Agent,
        app_host_identity: Text::lossy("simulated"),
        enrollment_evidence: Digest::of(b"evidence"),
        scopes: vec![REPOSITORY.parse().expect("a constant name is valid")],
        issuer: subject(OFFICER),
        created_at: 0,
        revoked_at: None,
        person: None,
        admission: None,
    }
}

/// An admission whose enrolment names these keys. Its TLS key is empty, because the simulated world has no TLS.
pub(crate) fn admission(organism: &Organism, role: &str, name: &str, keys: &[PublicKey]) -> TlsAdmission {
    let keys: Vec<String> = keys.iter().map(|it| format!(r#""key":"{it}""#)).collect();
    let enrolment = format!(r#"{{"role":"{role}","name":"{name}",{},"tls_key":""}}"#, keys.join(","));
    TlsAdmission {
        tls_key: Bytes::default(),
        expires_at: organism.genesis.created_at + DAY_MS,
        enrolment: Bytes(enrolment.into_bytes()),
        address: Text::default(),
        peer_address: Text::default(),
    }
}

/// The roster entry of a node that joins as a learner. The other processes learn its addresses from its admission.
pub(crate) fn newcomer(organism: &Organism, number: u64) -> RosterNode {
    let node = roster_node(organism.seed, number);
    let admission = TlsAdmission {
        address: Text::lossy(&clients_address(number)),
        peer_address: Text::lossy(&peers_address(number)),
        ..admission(organism, "node", node.name.as_str(), &[node.log_key, node.cosigner_key, node.record_key])
    };
    RosterNode { seat: NodeSeat::Learner, admission: Some(Box::new(admission)), ..node }
}

/// The next step for a person's second authenticator, which is enrolled, replaced and revoked.
pub(super) fn spare_key(organism: &Organism, governance: &Governance, number: u64) -> NextStep {
    let [first, second] = [1, 2].map(|key| spare_authenticator_key(organism, number, key));
    // Returns `None` if the key is not enrolled yet, and `Some(false)` if it is revoked.
    let is_valid = |key: &EnrolledKey| {
        let enrolled = governance.human_keys.get(&key.id());
        enrolled.map(|it| it.key.revoked_at.is_none())
    };
    let change = match (is_valid(&first), is_valid(&second)) {
        (None, _) => KeyPayload::Enrol(first),
        (Some(true), _) => KeyPayload::Rotate { old_id: first.id(), key: second },
        (Some(false), Some(true)) => KeyPayload::Revoke(second.id()),
        (Some(false), _) => return NextStep::Done,
    };
    NextStep::Change(ActionPayload::KeyChange(Box::new(change)))
}

fn spare_authenticator_key(organism: &Organism, number: u64, key: u64) -> EnrolledKey {
    let secret = organism.seed.bytes(&format!("spare {number} {key}")).0;
    let authenticator = SoftAuthenticator::ed_dsa(secret, secret[..16].to_vec(), 0);
    let enrolled = authenticator.enrolled(subject(PERSON), 0);
    enrolled.expect("an Ed25519 key is valid")
}

/// The next step towards giving all verifiers the policy with this number. After that change the quorum has no key, so
/// the last step activates a new key.
pub(super) fn verifiers(organism: &Organism, state: &Authority, governance: &Governance, number: u64) -> NextStep {
    let policy_digest = Digest::of_parts(&[b"policy", &number.to_be_bytes()]);
    let seats = &governance.roster.verifiers;
    if seats.iter().all(|it| it.policy_digest == policy_digest) {
        let is_key_missing = governance.quorum_key.is_none();
        let confirmations = is_key_missing.then(|| organism.next_key(state)).flatten();
        return confirmations.map_or(NextStep::Done, |it| NextStep::Key(Box::new(it)));
    }
    let with_policy = |verifier: &RosterVerifier| RosterVerifier { policy_digest, ..verifier.clone() };
    NextStep::Change(ActionPayload::VerifierSetChange(seats.iter().map(with_policy).collect()))
}

fn subject(name: &str) -> SubjectId {
    name.parse().expect("the name is valid")
}
