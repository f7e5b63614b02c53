//! Checks in-toto attestations: statements about a commit in signed DSSE envelopes (in-toto Attestation Framework 1.0).
//!
//! ```text
//!   envelope ─▶ signed by a configured key? ─▶ statement ─▶ required type? about this commit?
//!                                                         ─▶ enough signers? does it contain the required text?
//! ```
//!
//! A payload is parsed only if a configured key has signed it. Only the subject's digest binds an attestation to the
//! commit. Names and locations in it are not compared.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_link::attestation::{DsseEnvelope, Statement};
use redlatch_types::PublicKey;
use serde_json::Value;

use super::ClassifiedEvidence;
use crate::evaluate::git::ObjectId;

/// A predicate type that contains a verdict, so that a signature alone does not mean success.
struct VerdictField {
    type_prefix: &'static str,
    json_pointer: &'static str,
    passing_value: &'static str,
}

const VERDICTS: [VerdictField; 2] = [
    VerdictField {
        type_prefix: "https://in-toto.io/attestation/test-result/",
        json_pointer: "/result",
        passing_value: "PASSED",
    },
    VerdictField {
        type_prefix: "https://slsa.dev/verification_summary/",
        json_pointer: "/verificationResult",
        passing_value: "PASSED",
    },
];

/// One kind of attestation that a candidate must have.
#[derive(Clone, Debug)]
pub struct AttestationRequirement {
    /// The exact predicate type.
    pub predicate_type: String,
    /// Keys whose signatures count.
    pub keys: BTreeSet<PublicKey>,
    /// Minimum number of different signers.
    pub signatures_min: usize,
    /// Maps a JSON pointer (RFC 6901) to the text that the predicate must have at that position.
    pub required_texts: BTreeMap<String, String>,
}

impl AttestationRequirement {
    /// Requires one signature by one of these keys. If the type contains a verdict, the verdict must be `PASSED`.
    pub fn new(predicate_type: &str, keys: BTreeSet<PublicKey>) -> AttestationRequirement {
        let verdict = VERDICTS.iter().filter(|field| predicate_type.starts_with(field.type_prefix));
        AttestationRequirement {
            predicate_type: predicate_type.to_owned(),
            keys,
            signatures_min: 1,
            required_texts: verdict
                .map(|field| (field.json_pointer.to_owned(), field.passing_value.to_owned()))
                .collect(),
        }
    }
}

/// Checks what a file proves about `commit`.
///
/// # Errors
/// Returns a reason to reject if the file is not an attestation. Also returns a reason if a configured key has signed
/// an attestation that is malformed, is about another commit, or lacks the required text.
pub(super) fn classify<'a>(
    required: &'a [AttestationRequirement],
    bytes: &[u8],
    commit: &ObjectId,
) -> Result<ClassifiedEvidence<'a>, String> {
    let envelope = DsseEnvelope::parse(bytes)?;
    envelope.check_type()?;
    let has_signer = |requirement: &AttestationRequirement| !envelope.signers(&requirement.keys).is_empty();
    if !required.iter().any(has_signer) {
        let text = "ignored an attestation: no configured key has signed it";
        return Ok(ClassifiedEvidence::NotCounted(text.to_owned()));
    }
    let statement = Statement::read(&envelope.payload)?;
    let kind = &statement.predicate_type;
    let Some(requirement) = required.iter().find(|it| it.predicate_type == *kind) else {
        return Ok(ClassifiedEvidence::NotCounted(format!("ignored a {kind}: this type is not required")));
    };
    let signers = envelope.signers(&requirement.keys).len();
    if signers < requirement.signatures_min {
        let needed = requirement.signatures_min;
        return Ok(ClassifiedEvidence::NotCounted(format!(
            "ignored a {kind}: {signers} configured keys have signed it; {needed} are needed"
        )));
    }
    if !statement.is_about(&commit.to_string())? {
        return Err(format!("the {kind} is about another commit"));
    }
    for (at, expected) in &requirement.required_texts {
        let found = statement.predicate.pointer(at);
        if found.and_then(Value::as_str) != Some(expected) {
            let found = found.map_or("nothing".to_owned(), Value::to_string);
            return Err(format!("the {kind} says {found} at {at}, not {expected}"));
        }
    }
    let sentence = format!("{kind} signed by {signers} configured keys");
    Ok(ClassifiedEvidence::Attestation { predicate_type: &requirement.predicate_type, sentence })
}

#[cfg(test)]
#[path = "attestation_tests.rs"]
mod tests;
