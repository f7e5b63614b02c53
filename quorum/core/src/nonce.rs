//! The nonce of a signature share. Signing consumes it, because two signatures with one nonce
//! reveal the key share.
//!
//! [`Nonce`] has no `Clone`, no `Debug` and no serde, and is never written to disk. The FROST
//! library's own nonce type can be cloned, so no other file uses it.

use frost_ed25519::SigningPackage;
use frost_ed25519::round1::{SigningCommitments, SigningNonces, commit};
use frost_ed25519::round2::sign;
use rand_core::{CryptoRng, Error, RngCore};
use redlatch_types::{Bytes, Digest};

use crate::group::NotOfTheGroup;
use crate::messages::EncodedNonceCommitment;
use crate::planted::Bug;
use crate::share::KeyShare;
use crate::tally::SignerSubset;

/// A nonce pair with its public half.
pub(crate) struct Nonce {
    secret: SigningNonces,
    commitment: EncodedNonceCommitment,
}

impl Nonce {
    /// Generates a nonce pair for `subset`, the group of three signers. `context` is mixed into every random
    /// byte.
    pub(crate) fn generate(
        share: &KeyShare,
        subset: SignerSubset,
        context: &Digest,
        rng: &mut (impl RngCore + CryptoRng),
    ) -> Result<Nonce, NotOfTheGroup> {
        let mut hedged = HedgedRng { inner: rng, context: *context, blocks_generated: 0 };
        let (secret, public) = commit(share.package().signing_share(), &mut hedged);
        let commitment = EncodedNonceCommitment {
            subset,
            hiding: Bytes(public.hiding().serialize()?),
            binding: Bytes(public.binding().serialize()?),
        };
        Ok(Nonce { secret, commitment })
    }

    /// The public half.
    pub(crate) fn commitment(&self) -> &EncodedNonceCommitment {
        &self.commitment
    }

    /// The public half as points of the curve.
    pub(crate) fn points(&self) -> SigningCommitments {
        SigningCommitments::from(&self.secret)
    }

    /// Makes a signature share. This consumes the nonce, so it cannot sign again.
    pub(crate) fn sign(self, share: &KeyShare, package: &SigningPackage) -> Result<Bytes, NotOfTheGroup> {
        let share = sign(package, &self.secret, share.package())?;
        Ok(Bytes(share.serialize()))
    }
}

/// A random generator whose output also depends on a context. After a virtual machine was copied,
/// both copies have the same generator state. Their contexts differ, so their nonces differ too.
struct HedgedRng<'a, R> {
    inner: &'a mut R,
    context: Digest,
    blocks_generated: u64,
}

impl<R: RngCore + CryptoRng> RngCore for HedgedRng<'_, R> {
    fn next_u32(&mut self) -> u32 {
        let mut bytes = [0; 4];
        self.fill_bytes(&mut bytes);
        u32::from_le_bytes(bytes)
    }

    fn next_u64(&mut self) -> u64 {
        let mut bytes = [0; 8];
        self.fill_bytes(&mut bytes);
        u64::from_le_bytes(bytes)
    }

    fn fill_bytes(&mut self, dest: &mut [u8]) {
        for chunk in dest.chunks_mut(32) {
            let mut raw = zeroize::Zeroizing::new([0; 32]);
            if !Bug::NonceDerived.planted() {
                self.inner.fill_bytes(&mut raw[..]);
            }
            self.blocks_generated += 1;
            let block = zeroize::Zeroizing::new(
                Digest::of_parts(&[
                    b"redlatch/v1/nonce-hedge\0",
                    &raw[..],
                    &self.context.0,
                    &self.blocks_generated.to_be_bytes(),
                ])
                .0,
            );
            chunk.copy_from_slice(&block[..chunk.len()]);
        }
    }

    fn try_fill_bytes(&mut self, dest: &mut [u8]) -> Result<(), Error> {
        self.fill_bytes(dest);
        Ok(())
    }
}

impl<R: RngCore + CryptoRng> CryptoRng for HedgedRng<'_, R> {}

#[cfg(test)]
mod tests {
    use std::fmt::Debug;
    use std::marker::PhantomData;

    use super::Nonce;
    use crate::share::{InactiveShare, KeyShare};

    /// Tells whether `T` has `Clone` and `Debug`. The inherent methods say yes and exist only for
    /// such types. For all others, Rust calls the methods of the trait [`Without`].
    struct Probe<T>(PhantomData<T>);
    trait Without {
        fn is_clone(&self) -> bool {
            false
        }
        fn is_debug(&self) -> bool {
            false
        }
    }
    impl<T> Without for Probe<T> {}
    impl<T: Clone> Probe<T> {
        fn is_clone(&self) -> bool {
            true
        }
    }
    impl<T: Debug> Probe<T> {
        fn is_debug(&self) -> bool {
            true
        }
    }

    #[test]
    fn nonces_and_shares_can_neither_be_copied_nor_printed() {
        let nonce = Probe::<Nonce>(PhantomData);
        let share = Probe::<KeyShare>(PhantomData);
        let sealed = Probe::<InactiveShare>(PhantomData);
        assert!(!nonce.is_clone() && !nonce.is_debug());
        assert!(!share.is_clone() && !share.is_debug());
        assert!(!sealed.is_clone() && !sealed.is_debug());
        let plain = Probe::<u8>(PhantomData);
        assert!(plain.is_clone() && plain.is_debug(), "the probe must detect Clone and Debug of a plain type");
    }
}
