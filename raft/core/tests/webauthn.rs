//! Checks WebAuthn assertions that `frozen/make_webauthn.py` built without redlatch.
//! `frozen/webauthn.txt` also has the verdicts of two other programs that check assertions.

use redlatch_journal::webauthn::{Assertion, AssertionRefused, Credential, CredentialKey, VerifiedAssertion, verify};

/// Reasons for which redlatch refuses assertions that the other programs accept
/// (docs/internals/approvals.md).
const STRICTER: [AssertionRefused; 5] = [
    AssertionRefused::DuplicateName,
    AssertionRefused::ChallengeMalformed,
    AssertionRefused::CrossOrigin,
    AssertionRefused::TopOrigin,
    AssertionRefused::EligibilityChanged,
];

struct Line {
    name: &'static str,
    expected: &'static str,
    /// Whether each of the other programs accepts the assertion.
    others: [bool; 2],
    /// Whether the authenticator data has or announces extensions. redlatch ignores them, and the
    /// other programs read them.
    has_extensions: bool,
    verdict: Result<VerifiedAssertion, AssertionRefused>,
}

fn from_hex(text: &str) -> Vec<u8> {
    hex::decode(text).expect("the file must be hexadecimal")
}

fn parse_line(text: &'static str) -> Line {
    let columns: Vec<&str> = text.split('|').collect();
    let [name, expected, fido2, webauthn, counter, key, challenge, rest @ ..] = &columns[..] else {
        panic!("columns are missing: {text}");
    };
    let [authenticator_data, client_data_json, signature] = rest else {
        panic!("columns are missing or too many: {text}");
    };
    let key = CredentialKey::from_cose(&from_hex(key)).expect("the keys in the file must be valid");
    let credential = Credential {
        id: &[7; 16],
        key: &key,
        rp_id: "ops.redlatch.test",
        origins: &["https://ops.redlatch.test"],
        counter: counter.parse().expect("the counter must be a number"),
        backup_eligible: false,
    };
    let assertion = Assertion {
        credential_id: &[7; 16],
        authenticator_data: &from_hex(authenticator_data),
        client_data_json: &from_hex(client_data_json),
        signature: &from_hex(signature),
    };
    let challenge = challenge.parse().expect("the challenge must be a digest");
    let data = assertion.authenticator_data;
    let announces_extensions = data.get(32).is_some_and(|flags| flags & 0x80 != 0);
    Line {
        name,
        expected,
        others: [fido2, webauthn].map(|verdict| *verdict == "accepts"),
        has_extensions: data.len() > 37 || announces_extensions,
        verdict: verify(&credential, &challenge, &assertion),
    }
}

fn lines() -> impl Iterator<Item = Line> {
    let text = include_str!("frozen/webauthn.txt").lines();
    text.filter(|text| !text.starts_with('#')).map(parse_line)
}

#[test]
fn gives_each_assertion_the_expected_verdict() {
    let mut accepted = 0;
    for parse_line in lines() {
        let verdict = match parse_line.verdict {
            Ok(_) => "accepted",
            Err(refused) => refused.code(),
        };
        assert_eq!(verdict, parse_line.expected, "{}", parse_line.name);
        accepted += usize::from(parse_line.verdict.is_ok());
    }
    assert!(accepted >= 25, "only {accepted} good assertions");
}

#[test]
fn accepts_only_what_both_other_programs_accept() {
    for parse_line in lines().filter(|it| it.verdict.is_ok() && !it.has_extensions) {
        assert_eq!(parse_line.others, [true, true], "{}", parse_line.name);
    }
}

#[test]
fn refuses_what_both_other_programs_accept_only_for_a_stricter_rule() {
    for parse_line in lines().filter(|parse_line| parse_line.others == [true, true]) {
        if let Err(refused) = parse_line.verdict {
            assert!(STRICTER.contains(&refused), "{}: {refused}", parse_line.name);
        }
    }
}
