//! SHA-256 from ring, for every [`Digest`] of a program.
//!
//! On a processor without SHA instructions, ring is almost twice as fast as the crate sha2. ring also reaches the
//! platform's randomness, so the pure crates cannot depend on it.

use redlatch_types::Digest;
use ring::digest::{Context, SHA256};

/// Computes every later [`Digest`] of this process with ring. Call it at the start of a program.
pub fn use_ring() {
    Digest::compute_with(digest_of_parts);
}

fn digest_of_parts(parts: &[&[u8]]) -> Digest {
    let mut hash = Context::new(&SHA256);
    for part in parts {
        hash.update(part);
    }
    let mut digest = Digest::ZERO;
    digest.0.copy_from_slice(hash.finish().as_ref());
    digest
}

#[cfg(test)]
mod tests {
    use sha2::{Digest as _, Sha256};

    use super::*;

    #[test]
    fn agrees_with_sha2_for_every_length_and_split_of_three_blocks() {
        use_ring();
        let bytes: Vec<u8> = (0..192).collect();
        for length in 0..=bytes.len() {
            let whole = &bytes[..length];
            let expected = Digest(Sha256::digest(whole).into());
            assert_eq!(Digest::of(whole), expected, "{length} bytes");
            for at in 0..=length {
                let (first, rest) = whole.split_at(at);
                assert_eq!(Digest::of_parts(&[first, rest]), expected, "{length} bytes, split at {at}");
            }
        }
    }
}
