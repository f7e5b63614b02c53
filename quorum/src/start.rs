//! Why a verifier does not start, or stops while it runs. Each reason has a message, an exit code and a hint.

use redlatch_ballot::rules::InvalidBallotRules;
use redlatch_ballot::verifier::StartFault;
use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_base::key_value::StoreError;
use redlatch_base::setup::SetupFailure;
use redlatch_base::transport::TransportError;
use redlatch_service::passphrase::PassphraseError;
use redlatch_service::running::ServiceFailure;

use crate::alarm::FatalCause;
use crate::store::StorageError;
use crate::vault::VaultError;

/// Why a verifier does not start, or has stopped.
#[derive(Debug, thiserror::Error)]
pub enum StartFailure {
    /// The configuration, or a file that it names, cannot be used.
    #[error(transparent)]
    Setup(#[from] SetupFailure),
    /// The passphrase of the key shares cannot be read.
    #[error("passphrase {key}: {source}")]
    Passphrase {
        /// The configuration key that names the file or credential.
        key: &'static str,
        /// The reason.
        source: PassphraseError,
    },
    /// The genesis does not name four distinct verifiers with valid keys.
    #[error("the genesis: {0}")]
    BallotRules(#[from] InvalidBallotRules),
    /// The certificate does not name a verifier of the roster.
    #[error("the certificate names {0}, which is no verifier of the roster")]
    NotAVerifier(String),
    /// The roster names another vote key for this verifier.
    #[error("the vote key is not the one in the roster")]
    WrongKey,
    /// The roster names another witness key for this verifier.
    #[error("the witness key is not the one in the roster")]
    WrongWitnessKey,
    /// The process cannot listen or connect.
    #[error(transparent)]
    Transport(#[from] TransportError),
    /// The store cannot be used.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The store is incomplete, or was rolled back or copied. It has forgotten votes and used nonces, so a verifier
    /// that votes from it could vote twice.
    #[error("this verifier must not vote from its store: {0}")]
    Start(#[from] StartFault),
    /// The verifier stopped while it ran.
    #[error("this verifier had to stop: {0}")]
    Fatal(FatalCause),
}

impl StartFailure {
    /// The failure for a setting that cannot be used.
    pub(crate) fn setting(key: &'static str, what: impl Into<String>) -> StartFailure {
        SetupFailure::setting(key, what).into()
    }
}

impl From<StoreError> for StartFailure {
    fn from(error: StoreError) -> StartFailure {
        StartFailure::Storage(StorageError::Store(error))
    }
}

impl From<ServiceFailure<FatalCause>> for StartFailure {
    fn from(ended: ServiceFailure<FatalCause>) -> StartFailure {
        match ended {
            ServiceFailure::Fatal(cause) => StartFailure::Fatal(cause),
            ServiceFailure::Server(error) => StartFailure::Transport(error),
        }
    }
}

impl ProcessError for StartFailure {
    fn code(&self) -> ExitCode {
        use StartFailure as F;
        match self {
            F::Setup(error) => error.code(),
            F::BallotRules(_) => ExitCode::Usage,
            F::Passphrase { source, .. } => source.code(),
            F::NotAVerifier(_) | F::WrongKey | F::WrongWitnessKey => ExitCode::Refused,
            F::Transport(error) => error.code(),
            F::Storage(StorageError::Store(error)) => error.code(),
            F::Storage(StorageError::Vault(VaultError::WrongPassphrase)) => ExitCode::Refused,
            F::Storage(_) => ExitCode::Error,
            F::Start(_) | F::Fatal(FatalCause::RolledBack { .. }) => ExitCode::Refused,
            F::Fatal(_) => ExitCode::Error,
        }
    }

    fn hint(&self) -> Option<String> {
        use StartFailure as F;
        let hint = match self {
            F::Setup(error) => return error.hint(),
            F::Passphrase { source, .. } => return source.hint(),
            F::Transport(error) => return error.hint(),
            F::Storage(StorageError::Store(error)) => return error.hint(),
            F::NotAVerifier(_) => "use the certificate of a verifier that the genesis names",
            F::WrongKey => "keys.vote must be the key that the genesis names for this verifier",
            F::WrongWitnessKey => "keys.witness must be the key that the genesis names for this verifier",
            F::Start(_) | F::Fatal(FatalCause::RolledBack { .. }) => {
                "delete nothing: a verifier whose store has forgotten votes must be replaced, never reset"
            }
            F::Storage(StorageError::Vault(VaultError::WrongPassphrase)) => {
                "use the passphrase with which the store was created; nothing has changed"
            }
            F::Storage(_) => "do not restore a backup: replace this verifier by a new one",
            _ => return None,
        };
        Some(hint.to_owned())
    }
}
