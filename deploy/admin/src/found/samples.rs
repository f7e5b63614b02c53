//! A founding plan for tests, with the parties of a whole organism.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use rcgen::{KeyPair, PublicKeyData};
use redlatch_journal::development::authenticator::SoftAuthenticator;
use redlatch_types::records::{AttestationClass, EnrolledKey, Text};
use redlatch_types::{Canonical, Digest, Envelope, SigningKey};

use super::authority::{AuthorityFiles, CertificateAuthority};
use super::bundle::Bundle;
use super::configs::stops::own_resources;
use super::enrolment::{self, Enrolment, PartyRole};
use super::plan::{self, Passkey, Plan, SentinelRules};
use super::{certificates, genesis};

/// When the organism is created: 2026-12-24, in milliseconds since 1970.
pub(crate) const CREATED_AT: u64 = 1_798_070_400_000;

const SITE: &str = "ops.example";

/// The private signing key of a party in [`plan()`]. `party` is its position in the list of parties, from 1. `purpose`
/// is the index of the key among its role's `key_names`.
pub(crate) fn signing_key(party: u8, purpose: u8) -> SigningKey {
    SigningKey::from_seed([100 + 3 * party + purpose; 32])
}

/// An enrolment whose signing keys are derived from `number`. Only a seat of the roster gets an address, a failure
/// domain and a build.
pub(crate) fn party(number: u8, role: PartyRole, name: &str) -> Enrolment {
    let keys = role.key_names().iter().zip(0..);
    let keys = keys.map(|(purpose, at)| {
        let key = signing_key(number, at).public_key();
        ((*purpose).to_owned(), key.to_string())
    });
    let only_for_seat = |text: String| if role.is_roster_member() { text } else { String::new() };
    let tls = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
    Enrolment {
        version: enrolment::VERSION,
        role,
        name: name.to_owned(),
        address: only_for_seat(format!("{name}.example")),
        domain: only_for_seat(format!("site-{name}")),
        port_offset: 0,
        build: only_for_seat("0a".repeat(32)),
        keys: keys.collect(),
        tls_key: BASE64_STANDARD.encode(tls.subject_public_key_info()),
    }
}

fn passkey(number: u8, person: &str) -> Passkey {
    let authenticator = SoftAuthenticator::ed_dsa([number; 32], vec![number], 0);
    let subject = person.parse().expect("a name");
    let key = EnrolledKey {
        attestation_class: AttestationClass::Hardware,
        relying_party: Some(Text::lossy(SITE)),
        ..authenticator.enrolled(subject, 0).expect("a valid key")
    };
    Passkey {
        person: person.to_owned(),
        device: format!("key {number}"),
        record: BASE64_STANDARD.encode(key.to_canonical()),
    }
}

/// A plan that can be signed. Its TLS keys are new in each call.
pub(crate) fn plan() -> Plan {
    let parties = [
        (PartyRole::Node, "n1"),
        (PartyRole::Node, "n2"),
        (PartyRole::Node, "n3"),
        (PartyRole::Verifier, "v1"),
        (PartyRole::Verifier, "v2"),
        (PartyRole::Verifier, "v3"),
        (PartyRole::Verifier, "v4"),
        (PartyRole::Sentinel, "sentinel"),
        (PartyRole::Actuator, "actuator"),
        (PartyRole::Agent, "agent"),
        (PartyRole::Gate, "gate"),
        (PartyRole::Runner, "runner"),
        (PartyRole::Operator, "operator"),
        (PartyRole::Person, "anna"),
        (PartyRole::Person, "ben"),
        (PartyRole::Person, "cleo"),
    ];
    let parties = parties.iter().zip(1..);
    let passkeys = ["anna", "ben", "cleo"].into_iter().zip(1..);
    Plan {
        version: plan::VERSION,
        organism: "acme".to_owned(),
        approvals: 1,
        repositories: vec!["shop".to_owned()],
        passkey_classes: vec!["hardware".to_owned()],
        certificate_days: 365,
        boot_policy: None,
        relying_parties: BTreeMap::from([(SITE.to_owned(), vec![format!("https://{SITE}")])]),
        builds: BTreeMap::new(),
        sentinel: SentinelRules {
            allowed: [&["shop:refs/heads/".to_owned()][..], &own_resources()].concat(),
            forbidden: Vec::new(),
            demotes: true,
        },
        evidence_rule: None,
        parties: parties.map(|((role, name), number)| party(number, *role, name)).collect(),
        passkeys: passkeys.map(|(person, number)| passkey(number, person)).collect(),
    }
}

/// The signed bundle of a plan, with a new authority.
pub(crate) fn bundle(plan: &Plan, root: &SigningKey) -> Bundle {
    let genesis = genesis::of(plan, root.public_key(), CREATED_AT, Digest::ZERO);
    let genesis = genesis.expect("a genesis");
    let files = AuthorityFiles::generate("test authority").expect("an authority");
    let authority = CertificateAuthority::of_pem(&files.certificate, &files.key).expect("an authority");
    let issued = certificates::issue(&authority, &genesis, plan).expect("certificates");
    let signed_genesis = Envelope::sign(genesis.scope(), root, &genesis);
    let authority = files.certificate.into_bytes();
    Bundle::sign(root, signed_genesis, plan, authority, issued).expect("a bundle")
}
