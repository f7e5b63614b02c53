//! Checks gate receipts: signed results of a runner about a candidate.

use std::collections::BTreeSet;

use redlatch_types::records::GateReceipt;
use redlatch_types::{Canonical, Digest, Envelope, PublicKey, SignatureScope};

use super::{ClassifiedEvidence, EvaluatorInput, PassedReceipt};

/// Says whose receipts this verifier accepts, and how many receipts a landing needs.
pub(super) struct ReceiptRules {
    /// Keys of the configured runners.
    pub(super) runners: BTreeSet<PublicKey>,
    /// Whether the runners that persons have admitted count too.
    pub(super) admitted_runners: bool,
    /// Whether the runners of the constitution's checks count too.
    pub(super) constitution_runners: bool,
    /// Minimum number of passed receipts.
    pub(super) min: usize,
}

impl ReceiptRules {
    /// Checks what a file proves about a candidate. A receipt is ignored if its signer is not an accepted runner, or if
    /// the signer's key has been revoked or replaced, or if a stop has voided the receipt.
    ///
    /// # Errors
    /// Returns a reason to reject if the file is not a receipt of this organism and epoch. Also returns a reason if an
    /// accepted runner has signed a receipt that is about another candidate or did not pass.
    pub(super) fn classify(
        &self,
        bytes: &[u8],
        scope: SignatureScope,
        candidate: &Digest,
        input: &EvaluatorInput,
    ) -> Result<ClassifiedEvidence<'static>, String> {
        let envelope = Envelope::from_canonical(bytes).map_err(|_| "it is not a signed record")?;
        let signed = envelope.open::<GateReceipt>().map_err(|error| error.to_string())?;
        if *signed.scope() != scope {
            return Err("it was signed for another organism or epoch".to_owned());
        }
        let receipt = signed.record();
        let key = signed.key();
        let is_admitted = self.admitted_runners && input.admitted_runners.contains(key);
        let is_named = self.constitution_runners && input.checks.iter().any(|(_, keys)| keys.contains(key));
        if !self.runners.contains(key) && !is_admitted && !is_named {
            return Ok(ClassifiedEvidence::NotCounted(format!("ignored a receipt: {key} is not a configured runner")));
        }
        if input.invalid_keys.contains(key) {
            return Ok(ClassifiedEvidence::NotCounted(format!(
                "ignored a receipt by {key}: its runner is revoked or has another key"
            )));
        }
        // The journal itself voids the results of named checks, regardless of the runner's clock.
        let is_of_named_check = receipt.check.is_some() && !input.checks.is_empty();
        if !is_of_named_check
            && input.intent().void_receipts.iter().any(|voided| voided.covers(key, receipt.generated_at_clock))
        {
            return Ok(ClassifiedEvidence::NotCounted(format!(
                "ignored a receipt by {key}: a stop has named its runner, so attest again after the reset"
            )));
        }
        receipt.check(candidate).map_err(|error| error.to_string())?;
        Ok(ClassifiedEvidence::Receipt(Box::new(PassedReceipt { signer: *key, receipt: receipt.clone() })))
    }

    /// The reason to reject, if there are too few passed receipts.
    pub(super) fn missing(&self, passed: usize) -> Option<String> {
        (passed < self.min).then(|| {
            let needed = self.min;
            format!("configured runners have passed too few checks: {passed} of {needed}")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evaluate::testing::{candidate, key, land_case, passed_receipt, scope};

    #[test]
    fn ignores_the_receipts_of_a_revoked_runner() {
        let (runner, candidate) = (key(7), candidate(&[1; 20]));
        let bytes = Envelope::sign(scope(), &runner, &passed_receipt(candidate)).to_canonical();
        let receipts = ReceiptRules {
            runners: BTreeSet::from([runner.public_key()]),
            min: 1,
            admitted_runners: false,
            constitution_runners: false,
        };
        let classify = |ended: &BTreeSet<PublicKey>| {
            let case = EvaluatorInput { invalid_keys: ended.clone(), ..land_case(&[], &[1; 20], Vec::new()) };
            receipts.classify(&bytes, scope(), &candidate, &case)
        };
        let other = BTreeSet::from([key(8).public_key()]);
        assert!(matches!(classify(&other), Ok(ClassifiedEvidence::Receipt(..))));
        let Ok(ClassifiedEvidence::NotCounted(sentence)) = classify(&receipts.runners) else {
            panic!("a receipt of a revoked runner must not count");
        };
        assert!(sentence.contains("its runner is revoked"), "{sentence}");
    }

    #[test]
    fn an_admitted_runner_counts_only_if_the_operator_allows_it() {
        let (runner, candidate) = (key(7), candidate(&[1; 20]));
        let bytes = Envelope::sign(scope(), &runner, &passed_receipt(candidate)).to_canonical();
        let case = EvaluatorInput {
            admitted_runners: BTreeSet::from([runner.public_key()]),
            ..land_case(&[], &[1; 20], Vec::new())
        };
        for admitted_runners in [true, false] {
            let receipts =
                ReceiptRules { runners: BTreeSet::new(), min: 1, admitted_runners, constitution_runners: false };
            let kind = receipts.classify(&bytes, scope(), &candidate, &case);
            assert_eq!(matches!(kind, Ok(ClassifiedEvidence::Receipt(..))), admitted_runners);
        }
    }
}
