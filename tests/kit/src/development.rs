//! Development organisms with other parties than those of [`crate::parties`].

use redlatch_journal::development::authenticator::SoftAuthenticator;
use redlatch_journal::development::{DevParties, DevSubject, genesis};
use redlatch_types::Digest;
use redlatch_types::records::{ActorKind, Genesis, PinnedParty, RosterVerifier};

use crate::heads::rosters;
use crate::{ACTUATOR, AGENT, GATE, ROOT, SENTINEL, START, World, id, key, parties};

const SUBJECTS: [(&str, ActorKind); 6] = [
    ("agent", ActorKind::Agent),
    ("gate", ActorKind::Gate),
    ("operator", ActorKind::Operator),
    ("runner", ActorKind::Runner),
    ("approver", ActorKind::Human),
    ("deputy", ActorKind::Human),
];

/// A genesis with the subjects and persons that `redlatch init` creates.
pub fn genesis_of_init() -> Genesis {
    let (mut subjects, mut human_keys) = (Vec::new(), Vec::new());
    for (n, (name, actor_kind)) in (200..).zip(SUBJECTS) {
        let subject =
            DevSubject { subject_id: name.parse().expect("a name"), actor_kind, public_key: key(n).public_key() };
        if actor_kind == ActorKind::Human {
            let device = SoftAuthenticator::es256(&[n; 32], vec![n; 16], 0).expect("a key");
            let record = device.enrolled(subject.subject_id.clone(), 0);
            human_keys.push(record.expect("a record"));
        }
        subjects.push(subject);
    }
    let roster = rosters(&World::new()).roster().clone();
    genesis(DevParties {
        organism_name: "test".parse().expect("a name"),
        created_at: START,
        nonce: Digest::ZERO,
        root: key(ROOT).public_key(),
        nodes: roster.nodes,
        verifiers: roster.verifiers,
        sentinel: roster.sentinel,
        actuator: roster.actuator,
        subjects,
        repository: "demo".parse().expect("a name"),
        human_keys,
    })
}

/// The parties for tests of a verifier: `v1` to `v4` in four failure domains, and one person.
pub fn numbered_parties() -> DevParties {
    let verifier = |n: u8| RosterVerifier {
        verifier_id: id(&format!("v{n}")),
        identifier: u16::from(n),
        failure_domain: id(&format!("domain-{n}")),
        vote_key: key(20 + n).public_key(),
        witness_key: key(30 + n).public_key(),
        builds_digest: Digest::ZERO,
        policy_digest: Digest::ZERO,
        admission: None,
    };
    let pinned = |name: &str, n: u8| PinnedParty::new(id(name), key(n).public_key(), Digest::ZERO, Digest::ZERO);
    let subject =
        |name: &str, actor_kind, n| DevSubject { subject_id: id(name), actor_kind, public_key: key(n).public_key() };
    let authenticator = SoftAuthenticator::ed_dsa([15; 32], vec![15; 16], 0);
    DevParties {
        nonce: Digest::ZERO,
        verifiers: (1..=4).map(verifier).collect(),
        sentinel: pinned("sentinel", SENTINEL),
        actuator: pinned("actuator", ACTUATOR),
        subjects: vec![
            subject("agent", ActorKind::Agent, AGENT),
            subject("gate", ActorKind::Gate, GATE),
            subject("operator", ActorKind::Operator, 13),
            subject("person", ActorKind::Human, 14),
        ],
        human_keys: vec![authenticator.enrolled(id("person"), START).expect("a key")],
        ..parties()
    }
}
