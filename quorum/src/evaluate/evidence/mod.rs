//! Evaluator `evidence`: checks signed statements about the candidate, made with keys that the operator has configured.
//!
//! ```text
//!   digests in the intent ─ fetch the files ─▶ gate receipt       ─▶ passed, by a configured runner?
//!                                           ─▶ in-toto attestation ─▶ of a required type?
//! ```
//!
//! A candidate needs a minimum number of gate receipts, one for each named check, and one attestation of each
//! required type. The evaluator rejects the candidate if a configured key has signed a failure, or if evidence is
//! missing, unreadable or altered. Statements by other keys are ignored.

mod attestations;
mod checks;
mod receipts;
mod settings;

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::BoxFuture;
use redlatch_link::attestation;
use redlatch_types::records::ActionClass;
use redlatch_types::records::GateReceipt;
use redlatch_types::{Name, OrganismId, PublicKey, SignatureScope};

use super::git::{LandingRefs, ObjectId, Quarantine};
use super::{Evaluator, EvaluatorError, EvaluatorInput, EvaluatorReport};
pub use attestations::AttestationRequirement;
use receipts::ReceiptRules;
pub use settings::{AttestationConfig, EvidenceConfig};

/// Maximum number of evidence files that one intent may list.
const FILES_MAX: usize = 16;

/// The evaluator.
pub struct EvidenceEvaluator {
    quarantine: Arc<Quarantine>,
    organism: OrganismId,
    receipts: ReceiptRules,
    attestations: Vec<AttestationRequirement>,
}

struct PassedReceipt {
    signer: PublicKey,
    receipt: GateReceipt,
}

/// What a valid file proves.
enum ClassifiedEvidence<'a> {
    Receipt(Box<PassedReceipt>),
    /// An attestation of a required type. The sentence is for the report.
    Attestation {
        predicate_type: &'a str,
        sentence: String,
    },
    /// The file proves nothing and is ignored. The sentence says why.
    NotCounted(String),
}

impl EvidenceEvaluator {
    /// Requires at least `receipts_min` passed receipts by keys of `runners`, and one attestation for each requirement.
    pub fn new(
        quarantine: Arc<Quarantine>,
        organism: OrganismId,
        runners: BTreeSet<PublicKey>,
        receipts_min: usize,
        attestations: Vec<AttestationRequirement>,
    ) -> EvidenceEvaluator {
        EvidenceEvaluator {
            quarantine,
            organism,
            receipts: ReceiptRules { runners, admitted_runners: false, constitution_runners: false, min: receipts_min },
            attestations,
        }
    }

    async fn judge(&self, input: &EvaluatorInput) -> Result<EvaluatorReport, EvaluatorError> {
        let Some(land) = input.intent().payload.land() else {
            return Ok(EvaluatorReport::rejecting("this evaluator judges landings only"));
        };
        let digests = &input.intent().evidence;
        if digests.len() > FILES_MAX {
            return Ok(EvaluatorReport::rejecting(format!("more than {FILES_MAX} evidence files")));
        }
        let commit = ObjectId::new(&land.new.0).ok_or("the candidate is not a full object id")?;
        let landing = LandingRefs { candidate: &commit, evidence: digests };
        let candidate_digest = land.candidate_digest();
        // Receipts must be signed in the organism epoch in which the intent was frozen. So an act of the root that
        // starts a new epoch voids earlier receipts.
        let scope = SignatureScope { organism_id: self.organism, organism_epoch: input.intent().expected_store_epoch };
        let mut report = EvaluatorReport::default();
        let mut passed = Vec::new();
        let mut attested = BTreeSet::new();
        for digest in digests {
            let bytes = match self.quarantine.evidence(landing, digest).await {
                Ok(bytes) => bytes,
                Err(trouble @ EvaluatorError::Trouble(_)) => return Err(trouble),
                Err(EvaluatorError::Unusable(reason)) => {
                    report.objections.push(reason);
                    continue;
                }
            };
            let found = if attestation::is_json(&bytes) {
                attestations::classify(&self.attestations, &bytes, &commit)
            } else {
                self.receipts.classify(&bytes, scope, &candidate_digest, input)
            };
            match found {
                Ok(ClassifiedEvidence::Receipt(accepted)) => {
                    let PassedReceipt { signer, receipt } = &*accepted;
                    report
                        .observations
                        .push(format!("check \"{}\" passed on runner {signer}: {}", receipt.gate_id, receipt.command));
                    passed.push(*accepted);
                }
                Ok(ClassifiedEvidence::Attestation { predicate_type, sentence }) => {
                    attested.insert(predicate_type);
                    report.observations.push(sentence);
                }
                Ok(ClassifiedEvidence::NotCounted(sentence)) => report.observations.push(sentence),
                Err(reason) => report.objections.push(format!("evidence {digest}: {reason}")),
            }
        }
        report.objections.extend(self.receipts.missing(passed.len()));
        if !input.checks.is_empty() {
            checks::judge(&self.quarantine, input, land, landing, &passed, &mut report).await?;
        }
        let kinds = self.attestations.iter().map(|it| it.predicate_type.as_str());
        let missing = kinds.filter(|kind| !attested.contains(kind));
        let sentences = missing.map(|kind| format!("no valid {kind}; one is needed"));
        report.objections.extend(sentences);
        Ok(report)
    }
}

impl Evaluator for EvidenceEvaluator {
    fn name(&self) -> Name {
        Name::new("evidence").expect("a name")
    }

    fn judges(&self, class: ActionClass) -> bool {
        class == ActionClass::Land
    }

    fn reads_history(&self) -> bool {
        false
    }

    fn evaluate<'a>(&'a self, input: &'a EvaluatorInput) -> BoxFuture<'a, Result<EvaluatorReport, EvaluatorError>> {
        Box::pin(self.judge(input))
    }
}
