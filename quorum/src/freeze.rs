//! Verifies that an intent is frozen before the verifier votes on it.
//!
//! A node sends the freeze receipt and the intent's bytes. The receipt must satisfy the trust policy, its leaf must be
//! a freeze, and the bytes must match the frozen digest.

use redlatch_ballot::{FreezeProof, FrozenIntent};
use redlatch_types::Refusal;
use redlatch_types::policy::{Policy, RequiredSigners};
use redlatch_types::receipt::{self, Receipt, ReceiptError};

/// Why the verifier does not accept an intent as frozen.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FreezeError {
    /// The receipt is invalid.
    #[error(transparent)]
    Receipt(#[from] ReceiptError),
    /// The receipt does not prove the freeze of these bytes.
    #[error("{0}")]
    Other(String),
}

impl FreezeError {
    /// The refusal code for the response.
    pub(crate) fn refusal(&self) -> Refusal {
        match self {
            FreezeError::Receipt(_) => Refusal::BadSignature,
            FreezeError::Other(_) => Refusal::CandidateMismatch,
        }
    }
}

/// Returns the intent if the receipt proves that it is frozen.
pub(crate) fn verify(policy: &Policy, receipt_text: &str, intent: &[u8]) -> Result<FrozenIntent, FreezeError> {
    let receipt = Receipt::parse(receipt_text.as_bytes()).map_err(ReceiptError::from)?;
    receipt::verify_for(&receipt, policy, RequiredSigners::Nodes)?;
    let other = |error: &dyn std::fmt::Display| FreezeError::Other(error.to_string());
    let proof = FreezeProof::of_verified_leaf(&receipt.leaf).map_err(|error| other(&error))?;
    FrozenIntent::check(&proof, intent).map_err(|error| other(&error))
}
