//! Tests of the document that external evaluators read.

use redlatch_types::{Digest, Name};

use super::*;
use crate::evaluate::testing::land_case;

fn numbers(value: &Value) -> usize {
    match value {
        Value::Number(_) => 1,
        Value::Array(items) => items.iter().map(numbers).sum(),
        Value::Object(members) => members.values().map(numbers).sum(),
        _ => 0,
    }
}

#[test]
fn writes_a_landing_without_numbers_that_could_be_rounded() {
    let case = land_case(&[2; 20], &[1; 20], vec![Digest::of(b"evidence")]);
    let document = Value::Object(of(&case));
    let intent = &document["intent"];
    assert_eq!(document["intent_digest"], case.frozen.digest().to_string());
    assert_eq!(document["grant"], Value::Null);
    assert_eq!(document["past"]["proposer_hour"]["ballots"], "0");
    assert_eq!(intent["action"], "land");
    assert_eq!(intent["executor_subject_id"], "gate");
    assert_eq!(intent["expected_boundary_version"], "1");
    assert_eq!(intent["rollback"], "move_ref_back");
    assert_eq!(intent["evidence"][0], Digest::of(b"evidence").to_string());
    let payload = &intent["payload"];
    assert_eq!(payload["resource"]["reference"], "refs/heads/main");
    assert_eq!(payload["new"], "01".repeat(20));
    assert_eq!(numbers(&document), 1, "only the version may be a number: {document}");
}

#[test]
fn writes_changes_of_the_organism_with_all_fields() {
    let grant = GrantPayload::Demote(redlatch_types::GrantId(Digest::ZERO), Tier::A1);
    let change = payload(&ActionPayload::GrantChange(Box::new(grant)));
    assert_eq!(change["demote"]["max_tier"], "A1");
    let verifier = RosterVerifier {
        verifier_id: "v2".parse().expect("a name"),
        identifier: 2,
        failure_domain: "north".parse().expect("a name"),
        vote_key: redlatch_types::PublicKey([7; 32]),
        witness_key: redlatch_types::PublicKey([8; 32]),
        builds_digest: Digest::ZERO,
        policy_digest: Digest::ZERO,
        admission_optional: None,
    };
    let change = payload(&ActionPayload::VerifierSetChange(vec![verifier]));
    assert_eq!(change["verifiers"][0]["identifier"], 2);
    assert_eq!(change["verifiers"][0]["vote_key"], "07".repeat(32));
    let scope = ResourceScope { repository: Name::new("app").expect("a name"), ref_prefix: Text::lossy("refs/heads/") };
    assert_eq!(super::scope(&scope)["ref_prefix"], "refs/heads/");
}
