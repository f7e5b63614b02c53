//! Checks the answer of a judge, the external service that the evaluator `http` asks, and converts it to a report.

use redlatch_types::records::Text;
use redlatch_types::sign::{preimage, verify};
use redlatch_types::{Digest, PublicKey, Signature, SignatureScope};
use serde::Deserialize;

use super::exchange::JudgeReply;
use crate::evaluate::{EvaluatorInput, EvaluatorReport, json};

/// Names the record type in the signed bytes, so that a signature cannot be used for another type.
const RECORD_TYPE: &str = "http_judgement";
/// Maximum number of reasons that a judge may give.
const REASONS_MAX: usize = 30;

/// How answers are authenticated.
pub(super) enum Authentication {
    /// By mutual TLS: both ends have shown their certificates.
    Connection,
    /// By a signature with this key.
    Signature(PublicKey),
}

/// The complete answer. Unknown members are errors, because they could change the meaning of the others.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Answer {
    intent_digest: String,
    nonce: String,
    verdict: Verdict,
    reasons: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Verdict {
    Approve,
    Reject,
}

/// Returns the judge's verdict on this input.
///
/// # Errors
/// A sentence, if the answer is not authentic, answers another question, or is malformed.
pub(super) fn read(
    reply: &JudgeReply,
    authentication: &Authentication,
    input: &EvaluatorInput,
    scope: SignatureScope,
) -> Result<EvaluatorReport, String> {
    if let Authentication::Signature(key) = authentication {
        check_signature(reply, key, scope)?;
    }
    let answer: Answer = json::read(&reply.body).map_err(|fault| format!("the judge's answer is invalid: {fault}"))?;
    if answer.intent_digest != input.frozen.digest().to_string() {
        return Err("the judge answered about another intent".to_owned());
    }
    if answer.nonce != input.nonce.to_string() {
        return Err("the judge's answer was given to another question".to_owned());
    }
    if answer.reasons.len() > REASONS_MAX {
        return Err(format!("the judge gave more than {REASONS_MAX} reasons"));
    }
    let reasons = answer.reasons.iter().map(|it| Text::lossy(it).to_string());
    let reasons: Vec<String> = reasons.filter(|it| !it.trim().is_empty()).collect();
    match answer.verdict {
        Verdict::Approve if reasons.is_empty() => {
            Err("the judge approved without reasons: it must say what it checked".to_owned())
        }
        Verdict::Approve => Ok(EvaluatorReport { observations: reasons, ..EvaluatorReport::default() }),
        Verdict::Reject => {
            let mut objections = vec!["the judge rejects".to_owned()];
            objections.extend(reasons);
            Ok(EvaluatorReport { objections, ..EvaluatorReport::default() })
        }
    }
}

/// Checks that `key` has signed the reply. The signature covers the exact bytes of the body, so it does not depend on a
/// canonical form of JSON.
fn check_signature(reply: &JudgeReply, key: &PublicKey, scope: SignatureScope) -> Result<(), String> {
    let signature = reply.signature.as_deref().and_then(|it| hex::decode(it).ok());
    let signature = signature.and_then(|it| it.try_into().ok()).map(Signature);
    let signature = signature.ok_or("the judge's answer is not signed")?;
    let message = preimage(RECORD_TYPE, &scope, &Digest::of(&reply.body));
    verify(key, &message, &signature).map_err(|_| "another key has signed the judge's answer".into())
}
