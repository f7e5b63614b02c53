//! Encrypts and decrypts backups with ChaCha20-Poly1305. The backup key is derived from the root's key with
//! HKDF-SHA256, so the holder of the root's key can always derive it again.
//!
//! An encrypted file is a random nonce, the ciphertext and its tag.

use rand_core::{CryptoRng, RngCore};
use redlatch_types::SigningKey;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Salt};
use zeroize::Zeroizing;

/// The context string of the key derivation. If it changed, stored backups could not be decrypted.
const PURPOSE: &[&[u8]] = &[b"redlatch server backup 1"];

/// Derives the backup key from the root's key, which must not be in a PKCS #11 token. The backup key reveals nothing
/// about the root's key.
pub fn derive_key(root: &SigningKey) -> Zeroizing<[u8; 32]> {
    let mut key = Zeroizing::new([0; 32]);
    let secret = Salt::new(HKDF_SHA256, &[]).extract(&root.seed()[..]);
    secret.expand(PURPOSE, HKDF_SHA256).and_then(|it| it.fill(&mut key[..])).expect("SHA-256 has 32 bytes");
    key
}

/// Encrypts `plain` with a new random nonce. Returns `None` if the key has the wrong length.
pub fn encrypt(key: &[u8], plain: &[u8], rng: &mut (impl RngCore + CryptoRng)) -> Option<Vec<u8>> {
    let mut nonce = [0; NONCE_LEN];
    rng.fill_bytes(&mut nonce);
    let mut bytes = plain.to_vec();
    cipher(key)?.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut bytes).ok()?;
    Some([&nonce[..], &bytes[..]].concat())
}

/// Decrypts the output of `encrypt`. Returns `None` if the key is wrong, or if any byte has changed.
pub fn decrypt(key: &[u8], encrypted: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let (nonce, rest) = encrypted.split_first_chunk::<NONCE_LEN>()?;
    let mut bytes = Zeroizing::new(rest.to_vec());
    let length = cipher(key)?.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), &mut bytes).ok()?.len();
    bytes.truncate(length);
    Some(bytes)
}

fn cipher(key: &[u8]) -> Option<LessSafeKey> {
    UnboundKey::new(&CHACHA20_POLY1305, key).ok().map(LessSafeKey::new)
}

#[cfg(test)]
mod tests {
    use rand_chacha::ChaCha20Rng;
    use rand_core::SeedableRng;

    use super::*;

    #[test]
    fn only_the_same_root_opens_an_unchanged_backup() {
        let [key, other] = [1, 2].map(|it| *derive_key(&SigningKey::from_seed([it; 32])));
        assert_eq!(key[..4], [77, 155, 144, 178]);
        let mut encrypted = encrypt(&key, b"keys", &mut ChaCha20Rng::seed_from_u64(1)).unwrap();
        assert_eq!(*decrypt(&key, &encrypted).unwrap(), b"keys");
        assert!(decrypt(&other, &encrypted).is_none() && decrypt(&key, b"short").is_none());
        encrypted[NONCE_LEN] ^= 1;
        assert!(decrypt(&key, &encrypted).is_none());
    }
}
