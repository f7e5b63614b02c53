//! Computes a fingerprint of a node's state after every applied entry, so that an invariant can compare the nodes.
//!
//! All nodes apply the same entries. So only the state of the first node that applies an entry is hashed. The states of
//! the other nodes are compared with that state, field by field. The hash is not cryptographic: encoding each state for
//! SHA-256 would take almost a third of a run, and no attacker here chooses states that collide.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};

use redlatch_journal::Authority;
use redlatch_types::Digest;

/// Number of entries that are remembered. For an older entry the state is hashed again.
const REMEMBERED: usize = 64;

/// The states that were hashed last, by the index of their entry.
#[derive(Debug, Default)]
pub struct States {
    hashed: BTreeMap<u64, (Authority, Digest)>,
    /// How often a state was hashed.
    hash_count: u64,
}

impl States {
    /// The fingerprint of the state after the entry at `index`.
    pub fn digest(&mut self, index: u64, authority: &Authority) -> Digest {
        if let Some((known_state, digest)) = self.hashed.get(&index) {
            // A state that differs gets its canonical digest, so no collision can hide the difference.
            return if known_state == authority { *digest } else { authority.digest() };
        }
        let digest = fingerprint(authority);
        self.hash_count += 1;
        self.hashed.insert(index, (authority.clone(), digest));
        while self.hashed.len() > REMEMBERED {
            self.hashed.pop_first();
        }
        digest
    }
}

fn fingerprint(value: &impl Hash) -> Digest {
    let mut hasher = WordHasher(0);
    value.hash(&mut hasher);
    Digest::of(&hasher.finish().to_be_bytes())
}

/// Hashes one word of eight bytes in each step. Each step is a bijection, so a change of one word always changes the
/// result.
struct WordHasher(u64);

impl Hasher for WordHasher {
    fn write(&mut self, mut bytes: &[u8]) {
        while let [a, b, c, d, e, f, g, h, rest @ ..] = bytes {
            self.write_u64(u64::from_le_bytes([*a, *b, *c, *d, *e, *f, *g, *h]));
            bytes = rest;
        }
        for byte in bytes {
            self.write_u64(u64::from(*byte));
        }
    }

    #[inline(always)]
    fn write_u64(&mut self, word: u64) {
        /// 2^64 divided by the golden ratio. It is odd, so the multiplication is a bijection.
        const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;
        let product = (self.0 ^ word ^ MULTIPLIER).wrapping_mul(MULTIPLIER);
        // Mix a second time. With only one round, a change in the next word could cancel a change of the highest bits.
        let product = (product ^ (product >> 32)).wrapping_mul(MULTIPLIER);
        self.0 = product ^ (product >> 32);
    }

    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(state_time: u64) -> Authority {
        let mut authority = Authority::default();
        authority.clock.state_time = state_time;
        authority
    }

    #[test]
    fn hashes_equal_authorities_once() {
        let mut states = States::default();
        for authority in [at(1), at(1), at(1)] {
            assert_eq!(states.digest(4, &authority), fingerprint(&at(1)));
        }
        assert_eq!(states.hash_count, 1);
        assert_eq!(states.digest(4, &at(2)), at(2).digest());
        assert_eq!(states.digest(5, &at(1)), fingerprint(&at(1)));
        assert_eq!(states.hash_count, 2);
    }

    #[test]
    fn hashes_an_evicted_authority_again() {
        let mut states = States::default();
        for index in 0..=REMEMBERED as u64 {
            states.digest(index, &at(index));
        }
        let before = states.hash_count;
        assert_eq!(states.digest(0, &at(0)), fingerprint(&at(0)));
        assert_ne!(states.digest(0, &at(1)), fingerprint(&at(0)));
        assert_eq!(states.hash_count, before + 2);
        assert!(states.hashed.len() <= REMEMBERED);
    }

    #[test]
    fn every_change_of_one_or_two_bits_changes_the_fingerprint() {
        const BITS: usize = 19 * 8;
        let mut seen = std::collections::BTreeSet::from([fingerprint(&[0u8; BITS / 8])]);
        for first in 0..BITS {
            for second in first..BITS {
                let mut bytes = [0u8; BITS / 8];
                bytes[first / 8] |= 1 << (first % 8);
                bytes[second / 8] |= 1 << (second % 8);
                assert!(seen.insert(fingerprint(&bytes)), "{first} {second}");
            }
        }
    }
}
