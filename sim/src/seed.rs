//! The source of all random choices in a simulated run.
//!
//! Each user of randomness gets a separate stream that depends only on the seed and on the string
//! `purpose`. So taking one more random number in one place does not change the numbers anywhere else.

use std::ops::RangeInclusive;

use rand_chacha::ChaCha20Rng;
use rand_core::{RngCore, SeedableRng};
use redlatch_types::{Digest, SigningKey};

/// The seed of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seed(pub u64);

impl Seed {
    /// 32 bytes for one purpose.
    pub fn bytes(self, purpose: &str) -> Digest {
        Digest::of_parts(&[b"redlatch-sim", &self.0.to_be_bytes(), purpose.as_bytes()])
    }

    /// The key of one party.
    pub fn key(self, party: &str) -> SigningKey {
        SigningKey::from_seed(self.bytes(&format!("key {party}")).0)
    }

    /// A random stream for one purpose.
    pub fn rng(self, purpose: &str) -> Rng {
        Rng(ChaCha20Rng::from_seed(self.bytes(purpose).0))
    }
}

/// A random stream.
#[derive(Clone, Debug)]
pub struct Rng(ChaCha20Rng);

impl Rng {
    /// A number in `[0, below)`. 0 if the range is empty.
    pub fn below(&mut self, below: u64) -> u64 {
        self.0.next_u64().checked_rem(below).unwrap_or_default()
    }

    /// A number in `[from, to)`.
    pub fn between(&mut self, from: u64, to: u64) -> u64 {
        from + self.below(to.saturating_sub(from))
    }

    /// A number in the range.
    pub fn within(&mut self, range: RangeInclusive<u64>) -> u64 {
        self.between(*range.start(), range.end() + 1)
    }

    /// True with a probability of `chance` percent.
    pub fn percent(&mut self, chance: u64) -> bool {
        self.below(100) < chance
    }

    /// A random element. `None` if there are none.
    pub fn one_of<T: Clone>(&mut self, items: &[T]) -> Option<T> {
        let at = usize::try_from(self.below(items.len() as u64)).unwrap_or_default();
        items.get(at).cloned()
    }

    /// 32 random bytes.
    pub fn digest(&mut self) -> Digest {
        let mut bytes = [0; 32];
        self.0.fill_bytes(&mut bytes);
        Digest(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_seeds_and_purposes_draw_equal_values() {
        let draw = |seed, purpose| Seed(seed).rng(purpose).digest();
        assert_eq!(draw(1, "faults"), draw(1, "faults"));
        assert_ne!(draw(1, "faults"), draw(2, "faults"));
        assert_ne!(draw(1, "faults"), draw(1, "workload"));
        assert_ne!(Seed(1).key("n1").public_key(), Seed(1).key("n2").public_key());
    }

    #[test]
    fn draws_stay_in_their_range() {
        let mut rng = Seed(3).rng("range");
        assert!((0..200).all(|_| (5..8).contains(&rng.between(5, 8))));
        assert_eq!((rng.below(0), rng.one_of::<u8>(&[])), (0, None));
        assert!(!rng.percent(0) && rng.percent(100));
    }
}
