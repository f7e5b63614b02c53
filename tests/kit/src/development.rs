//! The genesis of a development organism, with the subjects and persons that `redlatch init` creates.

use redlatch_journal::development::authenticator::SoftAuthenticator;
use redlatch_journal::development::{Parties, Subject, genesis};
use redlatch_types::Digest;
use redlatch_types::records::{ActorKind, GenesisV1};

use crate::heads::rosters;
use crate::{ROOT, START, World, key};

const SUBJECTS: [(&str, ActorKind); 6] = [
    ("agent", ActorKind::Agent),
    ("gate", ActorKind::Gate),
    ("operator", ActorKind::Operator),
    ("runner", ActorKind::Runner),
    ("approver", ActorKind::Human),
    ("deputy", ActorKind::Human),
];

pub fn genesis_of_init() -> GenesisV1 {
    let (mut subjects, mut human_keys) = (Vec::new(), Vec::new());
    for (n, (name, actor_kind)) in (200..).zip(SUBJECTS) {
        let subject =
            Subject { subject_id: name.parse().expect("a name"), actor_kind, public_key: key(n).public_key() };
        if actor_kind == ActorKind::Human {
            let device = SoftAuthenticator::es256(&[n; 32], vec![n; 16], 0).expect("a key");
            let record = device.enrolled(subject.subject_id.clone(), 0);
            human_keys.push(record.expect("a record"));
        }
        subjects.push(subject);
    }
    let roster = rosters(&World::new()).roster().clone();
    genesis(Parties {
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
