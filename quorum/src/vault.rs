//! Encrypts the key shares in the store. Only the operator's passphrase decrypts them.
//!
//! ```text
//!   passphrase ── Argon2id(salt, cost) ──▶ wrapping key ── decrypts ──▶ data key ── decrypts ──▶ each share
//!
//!   stored in the vault row: salt, cost, encrypted data key         cipher: XChaCha20-Poly1305
//! ```
//!
//! Each share is bound to its organism, verifier and row, so it cannot be moved. The vault is created before the first
//! boot number is stored. So a store with a boot number and without a vault has lost data.

use std::sync::{Mutex, PoisonError};

use argon2::{Algorithm, Argon2, Block, Params, Version};
use chacha20poly1305::XChaCha20Poly1305;
use chacha20poly1305::aead::{Aead, KeyInit, Payload};
use minicbor::{Decode, Encode};
use rand_chacha::ChaCha20Rng;
use rand_core::RngCore;
use redlatch_service::passphrase::Passphrase;
use redlatch_types::{Bytes, Canonical, OrganismId, VerifierId};
use zeroize::{Zeroize, Zeroizing};

const SALT_LEN: usize = 32;
const NONCE_LEN: usize = 24;
const KEY_LEN: usize = 32;
/// Upper limits for the cost in a vault row. An altered row could otherwise use up all memory or time.
const MEMORY_KIB_MAX: u32 = 1 << 20;
const PASSES_MAX: u32 = 64;

/// The cost of deriving a key from the passphrase. It is stored with the salt, so new vaults can use a higher cost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct StretchCost {
    /// Memory, in KiB.
    #[n(0)]
    pub memory_kib: u32,
    /// Passes over the memory.
    #[n(1)]
    pub passes: u32,
}

impl StretchCost {
    /// RFC 9106 §4, second recommendation, in one lane: 64 MiB, three passes.
    pub const STANDARD: StretchCost = StretchCost { memory_kib: 64 * 1024, passes: 3 };
}

/// Why the vault cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum VaultError {
    /// The passphrase does not open the data key.
    #[error("the passphrase does not decrypt this verifier's key shares")]
    WrongPassphrase,
    /// The vault row is invalid.
    #[error("the encrypted key of the key shares cannot be read")]
    Unreadable,
    /// The store has other data, and the vault row is missing.
    #[error("the store has lost the encrypted key of its key shares")]
    Gone,
    /// A share was altered, or moved to another row.
    #[error("a stored key share was altered or moved")]
    Altered,
}

/// The stored form of a vault.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub(crate) struct StoredVault {
    #[n(0)]
    salt: Bytes,
    #[n(1)]
    cost: StretchCost,
    /// The data key, encrypted with the wrapping key.
    #[n(2)]
    wrapped: Bytes,
}

/// Encrypts and decrypts the shares of one verifier. Has no `Clone`, `Debug` or serde, because it holds a secret key.
pub(crate) struct Vault {
    data_key: Zeroizing<[u8; KEY_LEN]>,
    /// Organism and verifier, as associated data of the cipher.
    owner: Vec<u8>,
    rng: Mutex<ChaCha20Rng>,
}

impl Vault {
    /// Creates a vault. The caller must store the returned row before it encrypts anything.
    ///
    /// # Errors
    /// [`VaultError::Unreadable`] if the cost is invalid.
    pub(crate) fn create(
        passphrase: &Passphrase,
        cost: StretchCost,
        organism: OrganismId,
        verifier: &VerifierId,
        mut rng: ChaCha20Rng,
    ) -> Result<(Vault, StoredVault), VaultError> {
        let mut salt = [0; SALT_LEN];
        rng.fill_bytes(&mut salt);
        let mut data_key = Zeroizing::new([0; KEY_LEN]);
        rng.fill_bytes(&mut data_key[..]);
        let owner = label(organism, verifier);
        let wrapping_key = derive_key(passphrase, &salt, cost)?;
        let wrapped = encrypt(&wrapping_key, &owner, &data_key[..], &mut rng)?;
        let stored = StoredVault { salt: Bytes(salt.to_vec()), cost, wrapped: Bytes(wrapped) };
        let rng = Mutex::new(rng);
        let vault = Vault { data_key, owner, rng };
        Ok((vault, stored))
    }

    /// Opens a stored vault.
    pub(crate) fn open(
        stored: &StoredVault,
        passphrase: &Passphrase,
        organism: OrganismId,
        verifier: &VerifierId,
        rng: ChaCha20Rng,
    ) -> Result<Vault, VaultError> {
        let owner = label(organism, verifier);
        let wrapping_key = derive_key(passphrase, &stored.salt.0, stored.cost)?;
        let opened = decrypt(&wrapping_key, &owner, &stored.wrapped.0).ok_or(VaultError::WrongPassphrase)?;
        let mut data_key = Zeroizing::new([0; KEY_LEN]);
        if opened.len() != data_key.len() {
            return Err(VaultError::Unreadable);
        }
        data_key.copy_from_slice(&opened);
        let rng = Mutex::new(rng);
        Ok(Vault { data_key, owner, rng })
    }

    /// Encrypts a share for its row.
    ///
    /// # Errors
    /// [`VaultError::Unreadable`] if the share is too long for the cipher.
    pub(crate) fn encrypt(&self, row: &[u8], share: &[u8]) -> Result<Vec<u8>, VaultError> {
        let mut rng = self.rng.lock().unwrap_or_else(PoisonError::into_inner);
        encrypt(&self.data_key, &self.associated_data(row), share, &mut rng)
    }

    /// Decrypts the share in a row.
    pub(crate) fn decrypt(&self, row: &[u8], bytes: &[u8]) -> Result<Zeroizing<Vec<u8>>, VaultError> {
        decrypt(&self.data_key, &self.associated_data(row), bytes).ok_or(VaultError::Altered)
    }

    fn associated_data(&self, row: &[u8]) -> Vec<u8> {
        [&self.owner[..], row].concat()
    }
}

/// Encodes organism and verifier as the first part of the cipher's associated data. The row's key follows it. The label
/// has the same length for all rows of one verifier, so the boundary between the two parts is unambiguous.
fn label(organism: OrganismId, verifier: &VerifierId) -> Vec<u8> {
    let owner = (organism, verifier.clone()).to_canonical();
    [&b"redlatch/v1/share-vault\0"[..], &owner].concat()
}

fn derive_key(passphrase: &Passphrase, salt: &[u8], cost: StretchCost) -> Result<Zeroizing<[u8; KEY_LEN]>, VaultError> {
    if cost.memory_kib > MEMORY_KIB_MAX || cost.passes > PASSES_MAX {
        return Err(VaultError::Unreadable);
    }
    let params = Params::new(cost.memory_kib, cost.passes, 1, Some(KEY_LEN)).map_err(|_| VaultError::Unreadable)?;
    let mut memory = vec![Block::default(); params.block_count()];
    let argon2 = Argon2::new(Algorithm::Argon2id, Version::V0x13, params);
    let mut key = Zeroizing::new([0; KEY_LEN]);
    let stretched = argon2.hash_password_into_with_memory(passphrase.bytes(), salt, &mut key[..], &mut memory);
    memory.iter_mut().for_each(Zeroize::zeroize);
    stretched.map_err(|_| VaultError::Unreadable)?;
    Ok(key)
}

/// Encrypts `plain`, and returns the nonce followed by the ciphertext. A random nonce of 24 bytes does not repeat.
fn encrypt(
    key: &[u8; KEY_LEN],
    associated_data: &[u8],
    plain: &[u8],
    rng: &mut ChaCha20Rng,
) -> Result<Vec<u8>, VaultError> {
    let mut nonce = [0; NONCE_LEN];
    rng.fill_bytes(&mut nonce);
    let payload = Payload { msg: plain, aad: associated_data };
    let ciphertext =
        XChaCha20Poly1305::new(key.into()).encrypt(&nonce.into(), payload).map_err(|_| VaultError::Unreadable)?;
    Ok([&nonce[..], &ciphertext].concat())
}

fn decrypt(key: &[u8; KEY_LEN], associated_data: &[u8], bytes: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let (nonce, ciphertext) = bytes.split_first_chunk::<NONCE_LEN>()?;
    let payload = Payload { msg: ciphertext, aad: associated_data };
    let opened = XChaCha20Poly1305::new(key.into()).decrypt(nonce.into(), payload);
    opened.ok().map(Zeroizing::new)
}

#[cfg(test)]
mod tests {
    use rand_core::SeedableRng;
    use redlatch_types::Digest;

    use super::*;

    const CHEAP: StretchCost = StretchCost { memory_kib: 8, passes: 1 };

    fn passphrase(text: &str) -> Passphrase {
        Passphrase::new(text.into())
    }

    fn rng(seed: u8) -> ChaCha20Rng {
        ChaCha20Rng::from_seed([seed; 32])
    }

    fn organism() -> OrganismId {
        OrganismId(Digest([7; 32]))
    }

    fn new_vault() -> (Vault, StoredVault) {
        let name = "va".parse().unwrap();
        Vault::create(&passphrase("one"), CHEAP, organism(), &name, rng(1)).unwrap()
    }

    #[test]
    fn encrypts_a_share_and_decrypts_it_with_the_passphrase() {
        let (vault, stored) = new_vault();
        let share = [0xab; 64];
        let ciphertext = vault.encrypt(b"row", &share).unwrap();
        assert!(!ciphertext.windows(8).any(|bytes| bytes == &share[..8]));
        assert_ne!(ciphertext, vault.encrypt(b"row", &share).unwrap());
        let stored = StoredVault::from_canonical(&stored.to_canonical()).unwrap();
        let name = "va".parse().unwrap();
        let again = Vault::open(&stored, &passphrase("one"), organism(), &name, rng(2)).unwrap();
        assert_eq!(again.decrypt(b"row", &ciphertext).unwrap()[..], share);
    }

    #[test]
    fn refuses_another_passphrase_organism_or_verifier() {
        let (_, stored) = new_vault();
        let open = |text: &str, organism, name: &str| {
            let name = name.parse().unwrap();
            Vault::open(&stored, &passphrase(text), organism, &name, rng(2)).err()
        };
        let wrong = Some(VaultError::WrongPassphrase);
        assert_eq!(open("one", organism(), "va"), None);
        assert_eq!(open("two", organism(), "va"), wrong);
        assert_eq!(open("one", OrganismId(Digest::ZERO), "va"), wrong);
        assert_eq!(open("one", organism(), "vb"), wrong);
    }

    #[test]
    fn refuses_an_altered_or_moved_share() {
        let (vault, _) = new_vault();
        let ciphertext = vault.encrypt(b"row", b"share").unwrap();
        let altered = Some(VaultError::Altered);
        assert_eq!(vault.decrypt(b"another", &ciphertext).err(), altered);
        assert_eq!(vault.decrypt(b"row", &ciphertext[..20]).err(), altered);
        for at in 0..ciphertext.len() {
            let mut flipped = ciphertext.clone();
            flipped[at] ^= 1;
            assert_eq!(vault.decrypt(b"row", &flipped).err(), altered, "{at}");
        }
    }

    #[test]
    fn refuses_a_vault_with_an_excessive_key_derivation_cost() {
        let (_, stored) = new_vault();
        for cost in [
            StretchCost { memory_kib: MEMORY_KIB_MAX + 1, ..CHEAP },
            StretchCost { passes: PASSES_MAX + 1, ..CHEAP },
            StretchCost { passes: 0, ..CHEAP },
        ] {
            let stored = StoredVault { cost, ..stored.clone() };
            let name = "va".parse().unwrap();
            let opened = Vault::open(&stored, &passphrase("one"), organism(), &name, rng(2));
            assert_eq!(opened.err(), Some(VaultError::Unreadable));
        }
    }
}
