//! A cache of the signatures that this process has recently found valid. `sign::verify` looks here first.
//!
//! One process meets the same signature several times: a leader checks a vote in the ballot, in the command and in the
//! journal's entry. The receipts of concurrent decisions also contain the same signed tree heads. Validity depends on
//! key, message and signature alone. All three are compared byte by byte, so a cached answer never becomes wrong.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::bytes::{PublicKey, Signature};

/// The number of slots in the cache. Each slot holds one signature.
const SIGNATURES_MAX: u16 = 4_096;

/// A signature of a longer message is checked each time. The signed bytes of records and tree heads are much shorter.
const MESSAGE_BYTES_MAX: usize = 512;

/// The cache of this process.
pub(super) static CACHE: ValidSignatures = ValidSignatures::new();

/// Signatures that have passed their check. The first two bytes of a signature select its slot. A signer who chooses
/// these bytes can only evict another signature, which is then checked again.
pub(super) struct ValidSignatures(Mutex<BTreeMap<u16, ValidSignature>>);

#[derive(PartialEq)]
struct ValidSignature {
    signature: Signature,
    key: PublicKey,
    message: Vec<u8>,
}

impl ValidSignatures {
    const fn new() -> ValidSignatures {
        ValidSignatures(Mutex::new(BTreeMap::new()))
    }

    /// Runs `check`, unless exactly these bytes have passed it before. Other threads do not wait for `check`.
    pub(super) fn check_once<E>(
        &self,
        key: &PublicKey,
        message: &[u8],
        signature: &Signature,
        check: impl FnOnce() -> Result<(), E>,
    ) -> Result<(), E> {
        if message.len() > MESSAGE_BYTES_MAX {
            return check();
        }
        let slot = u16::from_le_bytes([signature.0[0], signature.0[1]]) % SIGNATURES_MAX;
        let entry = ValidSignature { signature: *signature, key: *key, message: message.to_vec() };
        if self.slots().get(&slot) == Some(&entry) {
            return Ok(());
        }
        check()?;
        self.slots().insert(slot, entry);
        Ok(())
    }

    pub(super) fn clear(&self) {
        self.slots().clear();
    }

    /// Locks the cache, even if a panic has poisoned the lock. This is safe, because a slot never holds anything but a
    /// valid signature.
    fn slots(&self) -> MutexGuard<'_, BTreeMap<u16, ValidSignature>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sign::BadSignature;

    const PASSED: Result<(), BadSignature> = Ok(());
    const KEY: PublicKey = PublicKey([1; 32]);
    const SIGNATURE: Signature = Signature([2; 64]);

    /// Whether `valid` accepts these bytes without a check.
    fn remembers(valid: &ValidSignatures, key: &PublicKey, message: &[u8], signature: &Signature) -> bool {
        valid.check_once(key, message, signature, || Err(BadSignature)).is_ok()
    }

    #[test]
    fn remembers_a_valid_signature_only_for_its_own_key_and_message() {
        let valid = ValidSignatures::new();
        assert_eq!(valid.check_once(&KEY, b"one", &SIGNATURE, || PASSED), Ok(()));
        let mut in_the_same_slot = SIGNATURE;
        in_the_same_slot.0[63] ^= 1;
        assert!(!remembers(&valid, &KEY, b"one", &in_the_same_slot));
        assert!(!remembers(&valid, &KEY, b"two", &SIGNATURE));
        assert!(!remembers(&valid, &KEY, b"one\0", &SIGNATURE));
        assert!(!remembers(&valid, &PublicKey([3; 32]), b"one", &SIGNATURE));
        assert!(remembers(&valid, &KEY, b"one", &SIGNATURE));
    }

    #[test]
    fn does_not_remember_a_failed_check() {
        let valid = ValidSignatures::new();
        assert_eq!(valid.check_once(&KEY, b"one", &SIGNATURE, || Err(BadSignature)), Err(BadSignature));
        assert!(!remembers(&valid, &KEY, b"one", &SIGNATURE));
    }

    #[test]
    fn bounds_the_number_and_the_size_of_signed_messages() {
        let valid = ValidSignatures::new();
        let long = [0; MESSAGE_BYTES_MAX + 1];
        assert_eq!(valid.check_once(&KEY, &long, &SIGNATURE, || PASSED), Ok(()));
        assert!(valid.slots().is_empty());
        for number in 0..2 * SIGNATURES_MAX {
            let mut signature = SIGNATURE;
            signature.0[..2].copy_from_slice(&number.to_le_bytes());
            assert_eq!(valid.check_once(&KEY, b"one", &signature, || PASSED), Ok(()));
        }
        assert_eq!(valid.slots().len(), usize::from(SIGNATURES_MAX));
    }
}
