//! Tests each rule with assertions that break only this rule. The submodules flip every bit of a
//! valid assertion and check the examples of the specification.

mod properties;
mod vectors;

use std::collections::BTreeSet;

use super::*;
use crate::development::authenticator::{SoftAuthenticator, client_data};

pub(super) const RP_ID: &str = "ops.redlatch.test";
pub(super) const ORIGIN: &str = "https://ops.redlatch.test";

/// Flags of the authenticator data, with their names in WebAuthn §6.1: user present, user verified,
/// backup eligible, backup state, attested credential data, extension data.
pub(super) const UP: u8 = 0x01;
pub(super) const UV: u8 = 0x04;
pub(super) const BE: u8 = 0x08;
pub(super) const BS: u8 = 0x10;
pub(super) const AT: u8 = 0x40;
pub(super) const ED: u8 = 0x80;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Algorithm {
    Es256,
    EdDsa,
}

/// One assertion and its credential. A test can change each part alone.
#[derive(Clone)]
pub(super) struct Case {
    pub(super) credential_id: Vec<u8>,
    pub(super) enrolled_id: Vec<u8>,
    pub(super) rp_id: String,
    pub(super) flags: u8,
    pub(super) counter: u32,
    pub(super) trailing: Vec<u8>,
    pub(super) client_data: Vec<u8>,
    pub(super) last_counter: u32,
    pub(super) backup_eligible: bool,
    pub(super) origins: Vec<&'static str>,
    /// Changes the authenticator data before it is signed.
    pub(super) edit_data: fn(&mut Vec<u8>),
    /// Changes the finished signature.
    pub(super) edit_signature: fn(Vec<u8>) -> Vec<u8>,
}

pub(super) fn challenge() -> Digest {
    Digest::of(b"the challenge")
}

impl Case {
    pub(super) fn good() -> Case {
        Case {
            credential_id: vec![1, 2, 3],
            enrolled_id: vec![1, 2, 3],
            rp_id: RP_ID.to_owned(),
            flags: UP | UV,
            counter: 5,
            trailing: Vec::new(),
            client_data: client_data(ORIGIN, &challenge()),
            last_counter: 4,
            backup_eligible: false,
            origins: vec!["https://other.test", ORIGIN],
            edit_data: |_| {},
            edit_signature: |signature| signature,
        }
    }

    pub(super) fn altered(change: impl FnOnce(&mut Case)) -> Case {
        let mut case = Case::good();
        change(&mut case);
        case
    }

    /// Client data with `text` in place of `was`.
    pub(super) fn with_client_data(was: &str, text: &str) -> Case {
        let good = String::from_utf8(Case::good().client_data).unwrap();
        assert!(good.contains(was), "{good} has no {was}");
        Case::altered(|case| case.client_data = good.replace(was, text).into_bytes())
    }

    fn authenticator_data(&self) -> Vec<u8> {
        let mut data = Digest::of(self.rp_id.as_bytes()).0.to_vec();
        data.push(self.flags);
        data.extend_from_slice(&self.counter.to_be_bytes());
        data.extend_from_slice(&self.trailing);
        (self.edit_data)(&mut data);
        data
    }

    /// Signs the case with a key of this kind, and verifies the assertion.
    pub(super) fn verdict_for(&self, algorithm: Algorithm) -> Result<VerifiedAssertion, AssertionRefused> {
        let id = self.credential_id.clone();
        let authenticator = match algorithm {
            Algorithm::Es256 => SoftAuthenticator::es256(&[9; 32], id, 0).unwrap(),
            Algorithm::EdDsa => SoftAuthenticator::ed_dsa([9; 32], id, 0),
        };
        let answer = authenticator.sign(self.authenticator_data(), self.client_data.clone());
        let signature = (self.edit_signature)(answer.signature.clone());
        let credential = Credential {
            id: &self.enrolled_id,
            key: &authenticator.public_key().unwrap(),
            rp_id: RP_ID,
            origins: &self.origins,
            counter: self.last_counter,
            backup_eligible: self.backup_eligible,
        };
        let assertion = Assertion { signature: &signature, ..answer.as_assertion() };
        verify(&credential, &challenge(), &assertion)
    }

    /// The result, which must be equal for both algorithms.
    pub(super) fn verdict(&self) -> Result<VerifiedAssertion, AssertionRefused> {
        let first = self.verdict_for(Algorithm::Es256);
        assert_eq!(first, self.verdict_for(Algorithm::EdDsa));
        first
    }
}

/// Every reason with the cases that are refused for exactly this reason.
fn refusals() -> Vec<(AssertionRefused, Case)> {
    use AssertionRefused::*;
    let altered = |change: fn(&mut Case)| Case::altered(change);
    let with_client_data = Case::with_client_data;
    let challenge_text = {
        let text = String::from_utf8(Case::good().client_data).unwrap();
        text.split('"').nth(7).unwrap().to_owned()
    };
    let with_challenge = |text: String| with_client_data(&challenge_text, &text);
    vec![
        (OtherCredential, altered(|c| c.credential_id = vec![1, 2, 4])),
        (OtherCredential, altered(|c| c.credential_id = vec![1, 2])),
        (OtherCredential, altered(|c| c.credential_id = vec![])),
        (TooLong, with_client_data("false}", &format!("false{}}}", " ".repeat(CLIENT_DATA_LEN_MAX)))),
        (
            TooLong,
            altered(|c| {
                c.flags |= ED;
                c.trailing = [vec![0xa1, 0x61, 0x61, 0x59, 0x04, 0x00], vec![0; 1024]].concat();
            }),
        ),
        (ClientDataMalformed, altered(|c| c.client_data = Vec::new())),
        (ClientDataMalformed, altered(|c| c.client_data.insert(0, 0xff))),
        (ClientDataMalformed, with_client_data("}", "},")),
        (ClientDataMalformed, with_client_data("\"type\"", "\"kind\"")),
        (ClientDataMalformed, with_client_data("\"challenge\"", "\"Challenge\"")),
        (ClientDataMalformed, with_client_data("\"origin\"", "\"orig\"")),
        (ClientDataMalformed, with_client_data("\"webauthn.get\"", "true")),
        (ClientDataMalformed, with_client_data(&format!("\"{ORIGIN}\""), "null")),
        (ClientDataMalformed, with_client_data("false", "null")),
        (ClientDataMalformed, with_client_data("false", "\"false\"")),
        (ClientDataMalformed, with_client_data("false", "0")),
        (DuplicateName, with_client_data("false}", "false,\"type\":\"webauthn.get\"}")),
        (DuplicateName, with_client_data("false}", "false,\"\\u0074ype\":1}")),
        (DuplicateName, with_client_data("false}", "false,\"x\":{\"y\":1,\"y\":1}}")),
        (WrongType, with_client_data("webauthn.get", "webauthn.create")),
        (WrongType, with_client_data("webauthn.get", "payment.get")),
        (WrongType, with_client_data("webauthn.get", "webauthn.get ")),
        (WrongType, with_client_data("webauthn.get", "")),
        (ChallengeMalformed, with_challenge(format!("{challenge_text}="))),
        (ChallengeMalformed, with_challenge(challenge_text.clone() + "AA")),
        (ChallengeMalformed, with_challenge(challenge_text[..42].to_owned())),
        (ChallengeMalformed, with_challenge(String::new())),
        (ChallengeMalformed, with_challenge(stray_bits(&challenge_text))),
        (ChallengeMalformed, with_challenge(format!("+{}", &challenge_text[1..]))),
        (ChallengeMalformed, with_challenge(format!("{} ", &challenge_text[..42]))),
        (WrongChallenge, with_challenge(format!("{}A", &challenge_text[..42]))),
        (WrongChallenge, with_challenge("A".repeat(43))),
        (WrongOrigin, with_client_data(ORIGIN, "https://ops.redlatch.test.evil.example")),
        (WrongOrigin, with_client_data(ORIGIN, "http://ops.redlatch.test")),
        (WrongOrigin, with_client_data(ORIGIN, "https://OPS.redlatch.test:444")),
        (WrongOrigin, with_client_data(ORIGIN, "https://OPS.redlatch.test")),
        (WrongOrigin, with_client_data(ORIGIN, "https://ops.redlatch.test/")),
        (WrongOrigin, with_client_data(ORIGIN, "https://redlatch.test")),
        (WrongOrigin, with_client_data(ORIGIN, "null")),
        (WrongOrigin, with_client_data(ORIGIN, "")),
        (WrongOrigin, altered(|c| c.origins.clear())),
        (WrongOrigin, altered(|c| c.origins.truncate(1))),
        (CrossOrigin, with_client_data("false", "true")),
        (TopOrigin, with_client_data("false}", "false,\"topOrigin\":\"https://top.test\"}")),
        (TopOrigin, with_client_data("false}", "false,\"topOrigin\":null}")),
        (TopOrigin, with_client_data("false}", &format!("false,\"topOrigin\":\"{ORIGIN}\"}}"))),
        (AuthenticatorDataTruncated, altered(|c| c.edit_data = |data| data.truncate(36))),
        (AuthenticatorDataTruncated, altered(|c| c.edit_data = |data| data.truncate(32))),
        (AuthenticatorDataTruncated, altered(|c| c.edit_data = |data| data.truncate(31))),
        (AuthenticatorDataTruncated, altered(|c| c.edit_data = Vec::clear)),
        (WrongRelyingParty, altered(|c| c.rp_id = "redlatch.test".to_owned())),
        (WrongRelyingParty, altered(|c| c.rp_id = ORIGIN.to_owned())),
        (UserNotPresent, altered(|c| c.flags = UV)),
        (UserNotPresent, altered(|c| c.flags = 0)),
        (UserNotVerified, altered(|c| c.flags = UP)),
        (AttestedCredential, altered(|c| c.flags |= AT)),
        (
            AttestedCredential,
            altered(|c| {
                c.flags |= AT;
                c.trailing = [vec![0; 16], vec![0, 1, 9], vec![0xa0]].concat();
            }),
        ),
        (BackedUpIneligible, altered(|c| c.flags |= BS)),
        (
            BackedUpIneligible,
            altered(|c| {
                c.flags |= BS;
                c.backup_eligible = true;
            }),
        ),
        (EligibilityChanged, altered(|c| c.flags |= BE)),
        (EligibilityChanged, altered(|c| c.backup_eligible = true)),
        (SignatureMalformed, altered(|c| c.edit_signature = |_| Vec::new())),
        (SignatureMalformed, altered(|c| c.edit_signature = |signature| [signature, vec![0]].concat())),
        (SignatureMalformed, altered(|c| c.edit_signature = |signature| signature[..signature.len() - 1].to_vec())),
        (
            BadSignature,
            altered(|c| {
                c.edit_signature = |mut signature| {
                    // The changed byte is inside r (ES256) or R (EdDSA). So the encoding stays
                    // valid.
                    signature[10] ^= 1;
                    signature
                };
            }),
        ),
        (CounterNotGreater, altered(|c| c.last_counter = 5)),
        (CounterNotGreater, altered(|c| c.last_counter = 6)),
        (CounterNotGreater, altered(|c| c.counter = 0)),
        (CounterNotGreater, altered(|c| c.last_counter = u32::MAX)),
    ]
}

/// Cases that count, except below feature level 7, with the reason that applies there.
fn refusals_of_earlier_levels() -> Vec<(AssertionRefused, Case)> {
    use AssertionRefused::*;
    let altered = |change: fn(&mut Case)| Case::altered(change);
    vec![
        (ReservedFlags, altered(|c| c.flags |= 0x02)),
        (ReservedFlags, altered(|c| c.flags |= 0x20)),
        (ExtensionsMalformed, altered(|c| c.flags |= ED)),
        (
            ExtensionsMalformed,
            altered(|c| {
                c.flags |= ED;
                c.trailing = vec![0xa0, 0x00];
            }),
        ),
        (TrailingBytes, altered(|c| c.trailing = vec![0xa0])),
        (TrailingBytes, altered(|c| c.trailing = vec![0x00])),
    ]
}

/// Sets an unused bit in the last character. A lax decoder still reads the same 32 bytes.
fn stray_bits(text: &str) -> String {
    const ALPHABET: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let (start, last) = text.split_at(42);
    let at = ALPHABET.find(last).unwrap();
    assert_eq!(at % 4, 0, "canonical");
    format!("{start}{}", &ALPHABET[at + 1..at + 2])
}

#[test]
fn a_good_assertion_is_accepted() {
    let verified = VerifiedAssertion { counter: 5, backup_eligible: false, backed_up: false };
    assert_eq!(Case::good().verdict(), Ok(verified));
}

#[test]
fn every_rule_refuses_alone() {
    let mut reasons = BTreeSet::new();
    for (index, (reason, case)) in refusals().into_iter().enumerate() {
        assert_eq!(case.verdict(), Err(reason), "case {index}");
        reasons.insert(reason);
    }
    for (index, (reason, case)) in refusals_of_earlier_levels().into_iter().enumerate() {
        assert!(case.verdict().is_ok(), "case {index}");
        let refused = check_ignored_parts(&case.authenticator_data());
        assert_eq!(refused, Err(reason), "case {index}");
        reasons.insert(reason);
    }
    assert!(reasons.iter().eq(AssertionRefused::ALL), "every reason needs a case");
}

/// Admission checks the signature alone, and accepts no data that the whole check would refuse to
/// read.
#[test]
fn refuses_long_data_before_checking_the_signature() {
    let signer = SoftAuthenticator::ed_dsa([9; 32], vec![1], 0);
    let key = signer.public_key().unwrap();
    let data = |longer: usize| {
        let mut data = vec![0; 37];
        data[32] = UP | UV | ED;
        let body = AUTHENTICATOR_DATA_LEN_MAX - 37 - 6 + longer;
        data.extend([0xa1, 0x61, 0x61, 0x59]);
        data.extend(u16::try_from(body).unwrap().to_be_bytes());
        data.extend(vec![0; body]);
        data
    };
    for (longer, refused) in [(0, false), (1, true)] {
        let answer = signer.sign(data(longer), Vec::new());
        let signed = check_signature(&key, &answer.as_assertion());
        assert_eq!(signed == Err(AssertionRefused::TooLong), refused);
        assert_eq!(signed.is_ok(), !refused);
        let answer = signer.sign(vec![0; 37], vec![b' '; CLIENT_DATA_LEN_MAX + longer]);
        let signed = check_signature(&key, &answer.as_assertion());
        assert_eq!(signed == Err(AssertionRefused::TooLong), refused);
    }
}

#[test]
fn codes_are_distinct() {
    let codes: BTreeSet<_> = AssertionRefused::ALL.iter().map(|r| r.code()).collect();
    assert_eq!(codes.len(), AssertionRefused::ALL.len());
}

#[test]
fn accepts_optional_client_data_members() {
    for case in [
        Case::with_client_data(",\"crossOrigin\":false", ""),
        Case::with_client_data("{\"type\":\"webauthn.get\",", "{ ").with_type_last(),
        Case::with_client_data("false}", "false,\"x\":[{\"y\":1.5e3},null,\"type\"]}"),
        Case::with_client_data("false}", "false,\"tokenBinding\":{\"status\":\"supported\"}}"),
        Case::with_client_data("https:", "https\\u003a"),
        Case::with_client_data(ORIGIN, "https://other.test"),
    ] {
        assert!(case.verdict().is_ok(), "{:?}", case.client_data.escape_ascii().to_string());
    }
    let longest = CLIENT_DATA_LEN_MAX - Case::good().client_data.len();
    let case = Case::with_client_data("false}", &format!("false{}}}", " ".repeat(longest)));
    assert!(case.verdict().is_ok());
}

impl Case {
    fn with_type_last(mut self) -> Case {
        self.client_data.pop();
        self.client_data.extend_from_slice(b" , \"type\" : \"webauthn.get\" } ");
        self
    }
}

#[test]
fn backup_flags_are_reported() {
    for (flags, backed_up) in [(BE, false), (BE | BS, true)] {
        let case = Case::altered(|c| {
            c.flags |= flags;
            c.backup_eligible = true;
        });
        let verified = case.verdict().unwrap();
        assert_eq!((verified.backup_eligible, verified.backed_up), (true, backed_up));
    }
}

#[test]
fn earlier_levels_read_extensions_to_the_last_byte() {
    let with = |trailing: &[u8]| {
        let case = Case::altered(|c| {
            c.flags |= ED;
            c.trailing = trailing.to_vec();
        });
        check_ignored_parts(&case.authenticator_data())
    };
    assert!(with(&[0xa0]).is_ok());
    assert!(with(b"\xa1\x63uvi\x01").is_ok());
    let longest = AUTHENTICATOR_DATA_LEN_MAX - 37 - 6;
    let bytes = [&b"\xa1\x61a\x59\x03\xd5"[..], &vec![0; longest]].concat();
    assert!(with(&bytes).is_ok());
}

#[test]
fn counters_of_an_authenticator_that_never_counts_stay_zero() {
    let judge = |last, now| {
        Case::altered(|c| (c.last_counter, c.counter) = (last, now)).verdict().map(|verified| verified.counter)
    };
    assert_eq!(judge(0, 0), Ok(0));
    assert_eq!(judge(0, 1), Ok(1));
    assert_eq!(judge(u32::MAX - 1, u32::MAX), Ok(u32::MAX));
    assert_eq!(judge(1, 0), Err(AssertionRefused::CounterNotGreater));
    assert_eq!(judge(1, 1), Err(AssertionRefused::CounterNotGreater));
}

/// A forged counter must not suggest a cloned authenticator.
#[test]
fn the_signature_is_checked_before_the_counter() {
    let case = Case::altered(|c| {
        c.counter = 1;
        c.edit_signature = |mut signature| {
            signature[10] ^= 1;
            signature
        };
    });
    assert_eq!(case.verdict(), Err(AssertionRefused::BadSignature));
}

#[test]
fn a_signature_of_the_other_algorithm_is_refused() {
    let es256 = SoftAuthenticator::es256(&[9; 32], vec![1], 0).unwrap();
    let ed_dsa = SoftAuthenticator::ed_dsa([9; 32], vec![1], 0);
    for (signer, owner) in [(&es256, &ed_dsa), (&ed_dsa, &es256)] {
        let answer = signer.sign(vec![0; 37], vec![]);
        let message = signed_bytes(&answer.as_assertion());
        let key = owner.public_key().unwrap();
        let refused = Err(AssertionRefused::SignatureMalformed);
        assert_eq!(key.verify(&message, &answer.signature), refused);
    }
}
