//! Builds the request by which a node asks a witness to cosign a tree head of the journal.

use redlatch_types::Digest;
use redlatch_types::note::Note;

use crate::v1::WitnessRequest;

impl WitnessRequest {
    /// Builds the request to cosign `tree_head`. `proof` shows that it extends the earlier tree, which has `old_size`
    /// leaves and the root `old_root` (a consistency proof, RFC 9162 §2.1.4).
    pub fn new(old_size: u64, old_root: &Digest, proof: &[Digest], tree_head: &Note) -> WitnessRequest {
        WitnessRequest {
            old_size,
            old_root: old_root.0.to_vec(),
            proof: proof.iter().map(|hash| hash.0.to_vec()).collect(),
            head: tree_head.to_string(),
        }
    }
}
