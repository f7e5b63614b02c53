//! Explains to a person why the leader has refused their signed approval or decline, and what they can do.

use redlatch_journal::webauthn::AssertionRefused;
use redlatch_proto::v1;
use redlatch_types::records::Text;
use redlatch_types::{HumanKeyId, Refusal};

use crate::failure::Failure;
use crate::intent::watch::failure_of_code;

/// The hint for an approval that is refused because of a stop.
pub(crate) const STOPPED_PERSON: &str =
    "if a RED names you, you cannot approve: see redlatch red show, and ask another person";

/// The failure for an answer that the leader refused. `key` has signed the answer.
pub(crate) fn failure(response: &v1::SupportResponse, key: &HumanKeyId) -> Failure {
    let mut failure = failure_of_code(&response.refusal);
    if let Ok(Refusal::Frozen | Refusal::RedLatched) = response.refusal.parse() {
        return failure.hint(STOPPED_PERSON);
    }
    // If the authenticator's signature is at fault, `reason` has the form `CODE: SENTENCE`. Otherwise it is empty.
    let Some((code, _)) = response.reason.split_once(": ") else {
        return failure;
    };
    let reason = Text::lossy(&response.reason);
    failure.text = if code == response.refusal {
        format!("refused: {reason}")
    } else {
        format!("refused: {}: {reason}", Text::lossy(&response.refusal))
    };
    if code == AssertionRefused::CounterNotGreater.code() {
        return failure.hint(format!(
            "revoke the key with redlatch propose key revoke {key}, or approve again if it has no copy"
        ));
    }
    if code == AssertionRefused::EligibilityChanged.code() {
        return failure
            .hint(format!("replace the key with redlatch propose key rotate {key} FILE; persons must approve that"));
    }
    failure
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;

    use super::*;

    fn shown(refusal: Refusal, reason: &str) -> String {
        let response = v1::SupportResponse {
            refusal: refusal.code().to_owned(),
            reason: reason.to_owned(),
            ..v1::SupportResponse::default()
        };
        failure(&response, &HumanKeyId(Digest::ZERO)).to_string()
    }

    #[test]
    fn says_exactly_why_an_assertion_does_not_count() {
        let refused = AssertionRefused::WrongOrigin;
        let reason = format!("{}: {refused}", refused.code());
        let text = shown(Refusal::BadAssertion, &reason);
        assert!(text.contains("bad_assertion: wrong_origin: The origin"), "{text}");
    }

    #[test]
    fn warns_about_a_copy_of_a_key_whose_counter_did_not_grow() {
        let refused = AssertionRefused::CounterNotGreater;
        let reason = format!("{}: {refused}", refused.code());
        let text = shown(Refusal::CounterNotGreater, &reason);
        for part in ["another copy of it may exist", "redlatch propose key revoke 00"] {
            assert!(text.contains(part), "{text}");
        }
    }

    #[test]
    fn a_stopped_person_learns_what_remains() {
        let text = shown(Refusal::Frozen, "frozen: The scope is frozen");
        assert!(text.contains("ask another person"), "{text}");
    }

    #[test]
    fn a_response_without_a_reason_keeps_the_refusals_own_text() {
        let text = shown(Refusal::Expired, "");
        assert!(text.contains(Refusal::Expired.what()), "{text}");
    }
}
