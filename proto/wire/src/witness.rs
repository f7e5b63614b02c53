//! Builds the request by which a node asks a witness to cosign a head of the journal.

use redlatch_types::Digest;
use redlatch_types::note::Note;

use crate::v1::WitnessRequest;

impl WitnessRequest {
    /// Builds the request to cosign `head`. `proof` shows that `head` extends the earlier tree, which has `old_size`
    /// leaves and the root `old_root` (a consistency proof, RFC 9162 §2.1.4).
    pub fn new(old_size: u64, old_root: &Digest, proof: &[Digest], head: &Note) -> WitnessRequest {
        WitnessRequest {
            old_size,
            old_root: old_root.0.to_vec(),
            proof: proof.iter().map(|hash| hash.0.to_vec()).collect(),
            head: head.to_string(),
        }
    }
}
