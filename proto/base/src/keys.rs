//! Stores Ed25519 keys in PEM files with a PKCS#8 private key (RFC 8410). Only the owner can read them.
//!
//! `openssl genpkey -algorithm ed25519` writes the same format. Keys leave this module only as [`SigningKey`]. The
//! caller decides what a key may sign.
//!
//! The key of the root or of a service can be in a PKCS #11 token. The key's file then only says where to find the key.

pub mod backup;
mod token;
mod uri;

use std::path::{Path, PathBuf};
use std::time::Duration;

use ed25519_dalek::pkcs8::spki::der::pem::LineEnding;
use ed25519_dalek::pkcs8::{DecodePrivateKey, EncodePrivateKey};
use rand_core::{CryptoRng, RngCore};
use redlatch_types::sign::CannotSign;
use redlatch_types::{Digest, Envelope, Record, SignatureScope, SigningKey};
use zeroize::Zeroizing;

use crate::exit::{ExitCode, ProcessError};
use crate::file::{self, Access, Destination, FileError};
use crate::{text, world};
pub use token::{probe_tokens, uses_tokens};
use uri::KeyReference;
pub use uri::{BadUri, TokenUri};

/// How long a command waits for a token. A person may have to touch it.
pub const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a service waits for one signature of a token.
pub const SERVICE_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(250);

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
    /// The file begins like a reference to a token, but is invalid.
    #[error("{} is not a valid reference to a key in a PKCS #11 token", .0.display())]
    BadReference(PathBuf),
    /// The file refers to a token, but the caller needs a key whose secret is in the file.
    #[error("{} refers to a PKCS #11 token: only the root, nodes, verifiers, sentinel and actuator can use one", .0.display())]
    InToken(PathBuf),
    /// The key exists already, but not in the requested token.
    #[error("{} already has a key that is not in this token", .0.display())]
    NotInToken(PathBuf),
    /// The token has failed.
    #[error(transparent)]
    Token(#[from] CannotSign),
}

impl ProcessError for CannotSign {
    fn code(&self) -> ExitCode {
        ExitCode::Unavailable
    }

    fn hint(&self) -> Option<String> {
        Some("check the token, its library and its PIN, then repeat the command".into())
    }
}

impl ProcessError for KeyError {
    fn code(&self) -> ExitCode {
        match self {
            KeyError::File(error) => error.code(),
            KeyError::NotAKey { .. } | KeyError::Utf16 { .. } => ExitCode::Usage,
            KeyError::BadReference(_) | KeyError::InToken(_) | KeyError::NotInToken(_) => ExitCode::Usage,
            KeyError::Token(error) => error.code(),
            KeyError::Unprintable => ExitCode::Error,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            KeyError::File(error) => error.hint(),
            KeyError::NotAKey { .. } => Some("a key begins with -----BEGIN PRIVATE KEY-----".into()),
            KeyError::Utf16 { .. } => Some("save it as UTF-8".into()),
            KeyError::BadReference(_) => Some("it has three lines: the URI, `id HEX` and `public-key HEX`".into()),
            KeyError::InToken(_) => Some("create a key in a file: redlatch key new --out FILE".into()),
            KeyError::NotInToken(_) => {
                Some("an existing key cannot move into a token: use an empty folder for new keys".into())
            }
            KeyError::Token(error) => error.hint(),
            KeyError::Unprintable => None,
        }
    }
}

/// Reads a key whose secret is in the file, and refuses a reference to a token. So the returned key can always sign.
///
/// # Errors
/// [`KeyError::File`] if the file is missing or not private, [`KeyError::NotAKey`] if it holds something else.
pub fn load_key(path: &Path) -> Result<SigningKey, KeyError> {
    match read(path)? {
        KeyFile::Secret(key) => Ok(key),
        KeyFile::Reference(_) => Err(KeyError::InToken(path.to_owned())),
    }
}

/// Reads a key that may be in a token. The token gets `timeout` for each signature, and need not be present yet.
///
/// # Errors
/// As [`load_key`].
pub fn open_key(path: &Path, timeout: Duration) -> Result<SigningKey, KeyError> {
    Ok(read(path)?.open(timeout))
}

/// Reads a key, or generates it if its file is missing. If `token` is given, a new key is generated in that token, and
/// an existing key must be in it. `purpose` becomes part of a new key's label in the token.
///
/// # Errors
/// As [`load_key`], [`KeyError::Token`] or [`KeyError::NotInToken`].
pub fn open_or_create_key(
    path: &Path,
    token: Option<&TokenUri>,
    purpose: &str,
    rng: &mut (impl RngCore + CryptoRng),
) -> Result<SigningKey, KeyError> {
    match (read(path), token) {
        (Err(KeyError::File(FileError::Missing { .. })), None) => create_key(path, rng),
        (Err(KeyError::File(FileError::Missing { .. })), Some(token)) => {
            create_key_in(token, purpose, &Destination::File(path.to_owned()), rng)
        }
        (Ok(found), Some(token)) if !found.is_in(token) => Err(KeyError::NotInToken(path.to_owned())),
        (found, _) => Ok(found?.open(COMMAND_TIMEOUT)),
    }
}

/// Generates a new key in a token, and writes the reference to `out`. That file is private, because it names a library
/// that the process will load.
///
/// # Errors
/// [`KeyError::Token`] or [`KeyError::File`]. An existing file is never overwritten.
pub fn create_key_in(
    token: &TokenUri,
    purpose: &str,
    out: &Destination,
    rng: &mut (impl RngCore + CryptoRng),
) -> Result<SigningKey, KeyError> {
    if let Some(path) = out.file().filter(|it| it.exists()) {
        return Err(FileError::Exists { path: path.to_owned() }.into());
    }
    let mut id = Digest::ZERO;
    rng.fill_bytes(&mut id.0);
    let reference = token::generate(token, id, purpose)?;
    out.create(reference.to_string().as_bytes(), Access::Private)?;
    Ok(token::open(reference, COMMAND_TIMEOUT))
}

/// Signs a record. A token signs on a blocking thread, so the caller's task can do other things meanwhile.
///
/// # Errors
/// [`CannotSign`] if the token fails.
pub async fn sign_record<T: Record + Send + 'static>(
    scope: SignatureScope,
    key: &SigningKey,
    record: T,
) -> Result<Envelope, CannotSign> {
    if !key.is_external() {
        return Envelope::try_sign(scope, key, &record);
    }
    let key = key.clone();
    world::blocking(move || Envelope::try_sign(scope, &key, &record)).await
}

/// Signs a record that must not be lost. If the key's token fails, retries without a time limit.
pub async fn sign_until_success<T: Record + Clone + Send + 'static>(
    scope: SignatureScope,
    key: &SigningKey,
    record: T,
) -> Envelope {
    loop {
        match sign_record(scope, key, record.clone()).await {
            Ok(envelope) => return envelope,
            Err(_) => world::sleep(RETRY_PAUSE).await,
        }
    }
}

enum KeyFile {
    Secret(SigningKey),
    Reference(Box<KeyReference>),
}

impl KeyFile {
    fn is_in(&self, token: &TokenUri) -> bool {
        matches!(self, KeyFile::Reference(it) if it.token.selector == token.selector)
    }

    fn open(self, timeout: Duration) -> SigningKey {
        match self {
            KeyFile::Secret(key) => key,
            KeyFile::Reference(reference) => token::open(*reference, timeout),
        }
    }
}

fn read(path: &Path) -> Result<KeyFile, KeyError> {
    let refuse = || KeyError::NotAKey { path: path.to_owned() };
    let bytes = file::read_private(path)?;
    if text::is_utf16(&bytes) {
        let path = path.to_owned();
        return Err(KeyError::Utf16 { path });
    }
    let text = std::str::from_utf8(text::without_byte_order_mark(&bytes)).map_err(|_| refuse())?;
    if text.starts_with(uri::SCHEME) {
        let reference = KeyReference::parse(text).ok_or_else(|| KeyError::BadReference(path.to_owned()))?;
        return Ok(KeyFile::Reference(Box::new(reference)));
    }
    parse_pem(text).map(KeyFile::Secret).ok_or_else(refuse)
}

/// Parses the text of a key's file. `None` if the text is not an Ed25519 private key.
pub fn parse_pem(text: &str) -> Option<SigningKey> {
    let key = ed25519_dalek::SigningKey::from_pkcs8_pem(text.trim()).ok()?;
    Some(SigningKey::from_seed(*Zeroizing::new(key.to_bytes())))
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

/// The text of a key's file.
///
/// # Errors
/// [`KeyError::Unprintable`] for a key in a token.
pub fn pem(key: &SigningKey) -> Result<Zeroizing<String>, KeyError> {
    if key.is_external() {
        return Err(KeyError::Unprintable);
    }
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
    #[cfg(not(madsim))]
    fn a_key_in_an_absent_token_opens_and_is_never_replaced_by_a_file() {
        let (folder, rng) = (tempfile::tempdir().unwrap(), &mut ChaCha20Rng::from_seed([5; 32]));
        let [plain, path] = ["plain.key", "token.key"].map(|it| folder.path().join(it));
        let token: TokenUri = "pkcs11:token=a?module-path=/absent.so".parse().unwrap();
        let public_key = create_key(&plain, rng).unwrap().public_key();
        assert!(matches!(open_or_create_key(&plain, Some(&token), "", rng), Err(KeyError::NotInToken(_))));
        assert!(matches!(open_or_create_key(&path, Some(&token), "", rng), Err(KeyError::Token(_))));
        let reference = KeyReference { token, id: Digest::ZERO, public_key };
        file::create_file(&path, reference.to_string().as_bytes(), Access::Private).unwrap();
        assert!(matches!(load_key(&path), Err(KeyError::InToken(_))));
        let key = open_or_create_key(&path, None, "", rng).unwrap();
        assert_eq!(key.public_key(), public_key);
        assert!(redlatch_types::sign::verify(&public_key, b"a", &key.sign(b"a")).is_err());
        assert!(matches!(pem(&key), Err(KeyError::Unprintable)));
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
