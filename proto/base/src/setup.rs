//! What every service reads and checks before it starts: genesis, trust policy, keys and settings.

use std::path::{Path, PathBuf};

use redlatch_types::policy::Policy;
use redlatch_types::records::Genesis;
use redlatch_types::{Canonical, Envelope, OrganismId, Signed, SigningKey};

use crate::exit::{ExitCode, ProcessError};
use crate::file::{self, FileError};
use crate::keys::{self, KeyError};
use crate::text;
use crate::transport::Credentials;

/// Why a configuration, or a file that it names, cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum SetupFailure {
    /// A setting is missing or cannot be used.
    #[error("`{key}`: {what}")]
    Setting {
        /// The dotted key of the setting.
        key: &'static str,
        /// The problem.
        what: String,
    },
    /// A file cannot be read.
    #[error("{what}: {source}")]
    File {
        /// The file's purpose.
        what: &'static str,
        /// The reason.
        source: FileError,
    },
    /// A signing key cannot be read.
    #[error("key {key}: {source}")]
    Key {
        /// The dotted key of the setting.
        key: &'static str,
        /// The reason.
        source: KeyError,
    },
    /// The genesis file is not a signed genesis.
    #[error("{} is not a genesis signed by the root it names", path.display())]
    NotAGenesis {
        /// The file.
        path: PathBuf,
    },
    /// Certificate and genesis belong to different organisms.
    #[error("the genesis starts organism {genesis}, but the certificate belongs to {certificate}")]
    WrongOrganism {
        /// The organism of the genesis.
        genesis: OrganismId,
        /// The organism of the certificate.
        certificate: OrganismId,
    },
    /// The trust policy is for another journal.
    #[error("the trust policy is for another organism than the genesis")]
    OtherPolicy,
}

impl SetupFailure {
    /// A setting that cannot be used.
    pub fn setting(key: &'static str, what: impl Into<String>) -> SetupFailure {
        SetupFailure::Setting { key, what: what.into() }
    }
}

impl ProcessError for SetupFailure {
    fn code(&self) -> ExitCode {
        use SetupFailure as F;
        match self {
            F::Setting { .. } | F::NotAGenesis { .. } => ExitCode::Usage,
            F::File { source, .. } => source.code(),
            F::Key { source, .. } => source.code(),
            F::WrongOrganism { .. } | F::OtherPolicy => ExitCode::Refused,
        }
    }

    fn hint(&self) -> Option<String> {
        use SetupFailure as F;
        let hint = match self {
            F::Setting { .. } => "`config print` shows every key and its value",
            F::File { source, .. } => return source.hint(),
            F::Key { source, .. } => return source.hint(),
            F::NotAGenesis { .. } => "`redlatch install` and `redlatch dev` write it as genesis.cbor",
            F::WrongOrganism { .. } | F::OtherPolicy => {
                "certificates, keys, genesis and trust policy must come from the same organism"
            }
        };
        Some(hint.to_owned())
    }
}

/// Checks that each of these settings, given as key and path, is set. The error names the first empty path's key.
pub fn require_paths<'a>(paths: impl IntoIterator<Item = (&'static str, &'a PathBuf)>) -> Result<(), SetupFailure> {
    let mut paths = paths.into_iter();
    match paths.find(|(_, path)| path.as_os_str().is_empty()) {
        Some((key, _)) => Err(SetupFailure::setting(key, "not set")),
        None => Ok(()),
    }
}

/// Reads the signing key that a setting names. The key may be in a token, and then it can fail to sign.
pub fn read_key(key: &'static str, path: &Path) -> Result<SigningKey, SetupFailure> {
    keys::open_key(path, keys::SERVICE_TIMEOUT).map_err(|source| SetupFailure::Key { key, source })
}

/// Reads a file that a setting names. `what` says what it should hold.
pub fn read_file(what: &'static str, path: &Path) -> Result<Vec<u8>, SetupFailure> {
    file::read_file(path).map_err(|source| SetupFailure::File { what, source })
}

/// Reads a genesis file and checks that the root it names has signed it.
pub fn read_genesis(path: &Path) -> Result<Signed<Genesis>, SetupFailure> {
    let bytes = read_file("genesis", path)?;
    let envelope = Envelope::from_canonical(&bytes).ok();
    let genesis = envelope.and_then(|envelope| signed_genesis(&envelope));
    genesis.ok_or_else(|| SetupFailure::NotAGenesis { path: path.to_owned() })
}

/// Reads the trust policy that receipts must meet.
pub fn read_policy(path: &Path) -> Result<Policy, SetupFailure> {
    let bytes = read_file("trust policy", path)?;
    text::trust_policy(&bytes).map_err(|error| SetupFailure::setting("policy", format!("no trust policy: {error}")))
}

/// Returns the verified genesis, after checking that certificate and trust policy belong to its organism.
///
/// # Errors
/// [`SetupFailure`] that names the part that does not fit.
pub fn own_genesis(genesis: &Envelope, credentials: &Credentials, policy: &Policy) -> Result<Genesis, SetupFailure> {
    let signed = signed_genesis(genesis).ok_or_else(|| SetupFailure::NotAGenesis { path: "genesis".into() })?;
    let organism = signed.record().organism_id();
    check_organism(organism, credentials)?;
    if policy.origin().organism != organism {
        return Err(SetupFailure::OtherPolicy);
    }
    Ok(signed.record().clone())
}

/// Checks that the certificate belongs to the organism of the genesis.
pub fn check_organism(genesis: OrganismId, credentials: &Credentials) -> Result<(), SetupFailure> {
    let certificate = credentials.identity().organism;
    if certificate == genesis {
        return Ok(());
    }
    Err(SetupFailure::WrongOrganism { genesis, certificate })
}

/// Verifies a genesis. Returns `None` unless it is signed by the root key that it names, and for the signing scope that
/// the genesis itself defines.
pub fn signed_genesis(envelope: &Envelope) -> Option<Signed<Genesis>> {
    let signed: Signed<Genesis> = envelope.open().ok()?;
    let genesis = signed.record();
    let by_root = *signed.key() == genesis.kernel.pinned_external_root_key && *signed.scope() == genesis.scope();
    by_root.then_some(signed)
}
