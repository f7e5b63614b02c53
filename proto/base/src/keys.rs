//! Stores Ed25519 keys in PEM files with a PKCS#8 private key (RFC 8410). Only the owner can read them.
//!
//! `openssl genpkey -algorithm ed25519` writes the same format. Keys leave this module only as [`SigningKey`]. The
//! caller decides what a key may sign.

use std::path::{Path, PathBuf};

use ed25519_dalek::pkcs8::spki::der::pem::LineEnding;
use ed25519_dalek::pkcs8::{DecodePrivateKey, EncodePrivateKey};
use rand_core::{CryptoRng, RngCore};
use redlatch_types::SigningKey;
use zeroize::Zeroizing;

use crate::exit::{ExitCode, ProcessError};
use crate::file::{self, Access, Destination, FileError};
use crate::text;

/// Why a key cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// The file cannot be read or written, or others can read it.
    #[error(transparent)]
    File(#[from] FileError),
    /// The file holds something else.
    #[error("{} is not an Ed25519 private key in PKCS#8 PEM form", path.display())]
    NotAKey {
        /// The file.
        path: PathBuf,
    },
    /// An editor saved it in another encoding.
    #[error("{} is encoded in UTF-16", path.display())]
    Utf16 {
        /// The file.
        path: PathBuf,
    },
    /// The key cannot be written as PEM.
    #[error("the key cannot be written in PKCS#8 PEM form")]
    Unprintable,
}

impl ProcessError for KeyError {
    fn code(&self) -> ExitCode {
        match self {
            KeyError::File(error) => error.code(),
            KeyError::NotAKey { .. } | KeyError::Utf16 { .. } => ExitCode::Usage,
            KeyError::Unprintable => ExitCode::Error,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            KeyError::File(error) => error.hint(),
            KeyError::NotAKey { .. } => Some("a key begins with -----BEGIN PRIVATE KEY-----".into()),
            KeyError::Utf16 { .. } => Some("save it as UTF-8".into()),
            KeyError::Unprintable => None,
        }
    }
}

/// Reads a key.
///
/// # Errors
/// [`KeyError::File`] if the file is missing or not private, [`KeyError::NotAKey`] if it holds something else.
pub fn load_key(path: &Path) -> Result<SigningKey, KeyError> {
    let refuse = || KeyError::NotAKey { path: path.to_owned() };
    let bytes = file::read_private(path)?;
    if text::is_utf16(&bytes) {
        let path = path.to_owned();
        return Err(KeyError::Utf16 { path });
    }
    let text = std::str::from_utf8(text::without_byte_order_mark(&bytes)).map_err(|_| refuse())?;
    let key = ed25519_dalek::SigningKey::from_pkcs8_pem(text.trim()).map_err(|_| refuse())?;
    Ok(SigningKey::from_seed(*Zeroizing::new(key.to_bytes())))
}

/// Generates a key and writes it, durably, to a new file.
///
/// # Errors
/// [`KeyError::File`]. An existing file is never overwritten.
pub fn create_key(path: &Path, rng: &mut (impl RngCore + CryptoRng)) -> Result<SigningKey, KeyError> {
    create_key_at(&Destination::File(path.to_owned()), rng)
}

/// Like [`create_key`], for a destination that a user names. A pipe can pass the key to a program that encrypts it.
///
/// # Errors
/// [`KeyError::File`]. An existing file is never overwritten.
pub fn create_key_at(out: &Destination, rng: &mut (impl RngCore + CryptoRng)) -> Result<SigningKey, KeyError> {
    let mut seed = Zeroizing::new([0u8; 32]);
    rng.fill_bytes(seed.as_mut_slice());
    let key = SigningKey::from_seed(*seed);
    out.create(pem(&key)?.as_bytes(), Access::Private)?;
    Ok(key)
}

/// Writes a key, durably, to a new file.
///
/// # Errors
/// [`KeyError::File`]. An existing file is never overwritten.
pub fn store_key(path: &Path, key: &SigningKey) -> Result<(), KeyError> {
    Ok(file::create_file(path, pem(key)?.as_bytes(), Access::Private)?)
}

fn pem(key: &SigningKey) -> Result<Zeroizing<String>, KeyError> {
    let key = ed25519_dalek::SigningKey::from_bytes(&key.seed());
    key.to_pkcs8_pem(LineEnding::LF).map_err(|_| KeyError::Unprintable)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use rand_chacha::ChaCha20Rng;
    use rand_core::SeedableRng;

    use super::*;

    #[test]
    fn a_key_survives_the_disk_and_is_never_overwritten() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let path = folder.path().join("log.key");
        let mut rng = ChaCha20Rng::from_seed([3; 32]);
        let key = create_key(&path, &mut rng).expect("it must be created");
        assert_eq!(load_key(&path).expect("the key must load").public_key(), key.public_key());
        let again = create_key(&path, &mut rng).expect_err("exists");
        assert!(matches!(again, KeyError::File(FileError::Exists { .. })));
        assert_eq!(load_key(&path).expect("the key must load").public_key(), key.public_key());
    }

    #[test]
    fn rejects_a_key_file_that_others_can_read_or_that_holds_no_key() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let path = folder.path().join("log.key");
        create_key(&path, &mut ChaCha20Rng::from_seed([4; 32])).expect("it must be created");
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).expect("the mode must change");
        assert!(matches!(load_key(&path), Err(KeyError::File(FileError::TooOpen { .. }))));
        let other = folder.path().join("other");
        file::replace_file(&other, b"-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n", Access::Private)
            .expect("the write must succeed");
        assert!(matches!(load_key(&other), Err(KeyError::NotAKey { .. })));
    }
}
