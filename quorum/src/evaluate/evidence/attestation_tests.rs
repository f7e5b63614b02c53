//! Tests attestations from build systems, and forged ones.

use base64::prelude::{BASE64_STANDARD, Engine};
use redlatch_link::attestation::{PAYLOAD_TYPE, STATEMENT, message_to_sign};
use redlatch_types::SigningKey;
use serde_json::json;

use super::*;

const TESTS: &str = "https://in-toto.io/attestation/test-result/v0.1";
const PROVENANCE: &str = "https://slsa.dev/provenance/v1";

fn key(n: u8) -> SigningKey {
    SigningKey::from_seed([n; 32])
}

fn keys(of: &[u8]) -> BTreeSet<PublicKey> {
    of.iter().map(|n| key(*n).public_key()).collect()
}

fn commit() -> ObjectId {
    ObjectId::new(&[0xab; 20]).expect("an id")
}

/// Test results by key 1 or 2, provenance by key 3.
fn required() -> [AttestationRequirement; 2] {
    [AttestationRequirement::new(TESTS, keys(&[1, 2])), AttestationRequirement::new(PROVENANCE, keys(&[3]))]
}

fn statement(kind: &str, subject: Value, predicate: Value) -> Value {
    json!({
        "_type": STATEMENT,
        "subject": subject,
        "predicateType": kind,
        "predicate": predicate,
        "later": "unknown members are ignored",
    })
}

fn passed() -> Value {
    let subject = json!([{ "digest": { "gitCommit": "ab".repeat(20) } }]);
    statement(TESTS, subject, json!({ "result": "PASSED" }))
}

fn sealed_as(payload_type: &str, payload: &str, signers: &[u8]) -> Vec<u8> {
    let message = message_to_sign(payload_type, payload.as_bytes());
    let signatures = signers.iter().map(|n| {
        // `keyid` is only a hint. A wrong one has no effect.
        json!({ "keyid": "1", "sig": BASE64_STANDARD.encode(key(*n).sign(&message).0) })
    });
    let envelope = json!({
        "payload": BASE64_STANDARD.encode(payload),
        "payloadType": payload_type,
        "signatures": signatures.collect::<Vec<_>>(),
    });
    envelope.to_string().into_bytes()
}

fn sealed(statement: &Value, signers: &[u8]) -> Vec<u8> {
    sealed_as(PAYLOAD_TYPE, &statement.to_string(), signers)
}

/// The predicate type that the file satisfies, or why it does not count or rejects.
fn classified(required: &[AttestationRequirement], bytes: &[u8]) -> Result<String, String> {
    match classify(required, bytes, &commit()) {
        Ok(ClassifiedEvidence::Attestation { predicate_type: kind, .. }) => Ok(kind.to_owned()),
        Ok(ClassifiedEvidence::NotCounted(text)) => Err(format!("nothing: {text}")),
        Ok(ClassifiedEvidence::Receipt(passed)) => panic!("no receipt: {}", passed.signer),
        Err(text) => Err(format!("against: {text}")),
    }
}

#[track_caller]
fn refuses(bytes: &[u8], says: &str) {
    let text = classified(&required(), bytes).expect_err(says);
    assert!(text.contains(says), "{says}: {text}");
}

#[test]
fn counts_an_attestation_only_with_a_key_of_its_type() {
    assert_eq!(classified(&required(), &sealed(&passed(), &[2])).unwrap(), TESTS);
    let subject = json!([{ "digest": { "gitCommit": "ab".repeat(20) } }]);
    let provenance = statement(PROVENANCE, subject, json!({ "buildDefinition": {} }));
    let found = classified(&required(), &sealed(&provenance, &[3]));
    assert_eq!(found.unwrap(), PROVENANCE);
    refuses(&sealed(&provenance, &[1]), "nothing: ignored a https://slsa.dev");
    refuses(&sealed(&passed(), &[3]), "nothing: ignored a https://in-toto.io");
    refuses(&sealed(&passed(), &[9]), "nothing: ignored an attestation");
    refuses(&sealed(&passed(), &[]), "nothing: ignored an attestation");
    let mut unknown = passed();
    unknown["predicateType"] = "https://example.com/other/v1".into();
    refuses(&sealed(&unknown, &[1]), "nothing: ignored a https://example.com");
}

#[test]
fn only_the_digest_binds_an_attestation_to_a_commit() {
    let about = |subject: Value| {
        let mut statement = passed();
        statement["subject"] = subject;
        sealed(&statement, &[1])
    };
    let this = "ab".repeat(20);
    let other = "cd".repeat(20);
    for subject in [
        json!([{ "digest": { "sha1": this } }]),
        json!([{ "name": "app", "digest": { "gitCommit": this, "sha256": "00" } }]),
        json!([{ "digest": { "sha256": "00" } }, { "digest": { "gitCommit": this } }]),
    ] {
        assert!(classified(&required(), &about(subject.clone())).is_ok(), "{subject}");
    }
    for subject in [
        json!([]),
        json!([{ "digest": {} }]),
        json!([{ "digest": { "gitCommit": other } }]),
        json!([{ "name": this, "digest": { "gitTree": this } }]),
        json!([{ "digest": { "gitCommit": this.to_uppercase() } }]),
        json!([{ "digest": { "gitCommit": &this[..12] } }]),
        json!([{ "digest": { "sha256": this } }]),
    ] {
        refuses(&about(subject), "against: the https://in-toto.io");
    }
    let two = json!([{ "digest": { "gitCommit": this, "sha1": other } }]);
    refuses(&about(two), "two commits at once");
    refuses(&about(json!([{ "name": this }])), "against: missing field");

    // In a SHA-256 repository, the digest `sha256` names the commit.
    let long = json!([{ "digest": { "sha256": "ab".repeat(32) } }]);
    let id = ObjectId::new(&[0xab; 32]).expect("an id");
    let required = required();
    let found = classify(&required, &about(long), &id);
    assert!(matches!(found, Ok(ClassifiedEvidence::Attestation { .. })));
}

#[test]
fn refuses_an_attestation_without_the_required_text() {
    for predicate in
        [json!({ "result": "FAILED" }), json!({ "result": "WARNED" }), json!({ "result": true }), json!({})]
    {
        let mut statement = passed();
        statement["predicate"] = predicate;
        refuses(&sealed(&statement, &[1]), "at /result, not PASSED");
    }
    let mut required = required();
    let builder = ("/runDetails/builder/id", "https://ci.example/main");
    required[1].required_texts.insert(builder.0.into(), builder.1.into());
    let mut provenance = passed();
    provenance["predicateType"] = PROVENANCE.into();
    let text = classified(&required, &sealed(&provenance, &[3])).expect_err("refused");
    assert!(text.contains("says nothing at /runDetails"), "{text}");
    provenance["predicate"] = json!({ "runDetails": { "builder": { "id": builder.1 } } });
    assert!(classified(&required, &sealed(&provenance, &[3])).is_ok());
}

#[test]
fn counts_signatures_of_different_keys_only() {
    let mut required = required();
    required[0].signatures_min = 2;
    let count = |signers: &[u8]| classified(&required, &sealed(&passed(), signers)).is_ok();
    assert!(count(&[1, 2]) && count(&[9, 2, 3, 1]));
    assert!(!count(&[1]) && !count(&[1, 1]) && !count(&[1, 3]));
}

#[test]
fn refuses_other_payload_types_and_repeated_members() {
    let text = passed().to_string();
    refuses(&sealed_as("application/json", &text, &[1]), "its payload is application/json");
    // Signed as one payload type and sent as another.
    let moved = sealed_as("application/json", &text, &[1]);
    let moved = String::from_utf8(moved).expect("text");
    let moved = moved.replace("application/json", PAYLOAD_TYPE);
    refuses(moved.as_bytes(), "nothing: ignored an attestation");
    let mut old = passed();
    old["_type"] = "https://in-toto.io/Statement/v0.1".into();
    refuses(&sealed(&old, &[1]), "against: it is https://in-toto.io/Statement/v0.1");
    let twice = text.replacen(r#""result":"PASSED""#, r#""result":"FAILED","result":"PASSED""#, 1);
    assert_ne!(twice, text);
    refuses(&sealed_as(PAYLOAD_TYPE, &twice, &[1]), "occurs twice");
    refuses(&sealed_as(PAYLOAD_TYPE, "[]", &[1]), "against: ");
    refuses(b"{}", "against: missing field");
}
