//! Why a sentinel does not start or has to exit. Each reason has its own text, exit code and
//! advice.

use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_base::key_value::StoreError;
use redlatch_base::setup::SetupFailure;
use redlatch_base::transport::TransportError;
use redlatch_service::pins::{NOT_PINNED_HINT, PinsError};
use redlatch_service::running::ServiceFailure;
use redlatch_types::pins::NotPinned;
use redlatch_watch::verdict::CorruptMemory;

use crate::alarm::FatalCause;
use crate::store::StoredDataError;

/// Why a sentinel does not run.
#[derive(Debug, thiserror::Error)]
pub enum StartFailure {
    /// The configuration, or a file that it names, cannot be used.
    #[error(transparent)]
    Setup(#[from] SetupFailure),
    /// The certificate does not belong to the roster's sentinel.
    #[error("the certificate names {0}, which is not the sentinel of the roster")]
    NotTheSentinel(String),
    /// The key differs from the roster.
    #[error("the sentinel's key is not the one in the roster")]
    WrongKey,
    /// A sentinel with another key created the store.
    #[error("the data folder is that of a sentinel with another key")]
    OtherSentinelsStore,
    /// The process cannot determine its build or policy.
    #[error(transparent)]
    Pins(#[from] PinsError),
    /// The roster pins another build list or policy.
    #[error(transparent)]
    NotPinned(#[from] NotPinned),
    /// The network cannot be used.
    #[error(transparent)]
    Transport(#[from] TransportError),
    /// The store cannot be used.
    #[error(transparent)]
    Store(#[from] StoredDataError),
    /// The stored judgements cannot be read. If the sentinel ran without them, it could allow an intent that it has
    /// withheld before.
    #[error("this sentinel must not judge from its store: {0}")]
    Judgements(#[from] CorruptMemory),
    /// The sentinel had to stop.
    #[error("this sentinel had to stop: {0}")]
    Fatal(FatalCause),
}

impl StartFailure {
    /// A setting that cannot be used.
    pub(crate) fn setting(key: &'static str, what: impl Into<String>) -> StartFailure {
        SetupFailure::setting(key, what).into()
    }
}

impl From<StoreError> for StartFailure {
    fn from(error: StoreError) -> StartFailure {
        StartFailure::Store(StoredDataError::Store(error))
    }
}

impl From<ServiceFailure<FatalCause>> for StartFailure {
    fn from(failure: ServiceFailure<FatalCause>) -> StartFailure {
        match failure {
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
            F::NotTheSentinel(_) => ExitCode::Refused,
            F::WrongKey | F::OtherSentinelsStore => ExitCode::Refused,
            F::Pins(error) => error.code(),
            F::NotPinned(_) => ExitCode::Refused,
            F::Transport(error) => error.code(),
            F::Store(StoredDataError::Store(error)) => error.code(),
            F::Store(_) => ExitCode::Error,
            F::Judgements(_) => ExitCode::Refused,
            F::Fatal(_) => ExitCode::Error,
        }
    }

    fn hint(&self) -> Option<String> {
        use StartFailure as F;
        let hint = match self {
            F::Setup(error) => return error.hint(),
            F::Pins(error) => return error.hint(),
            F::NotPinned(_) => NOT_PINNED_HINT,
            F::Transport(error) => return error.hint(),
            F::Store(StoredDataError::Store(error)) => return error.hint(),
            F::NotTheSentinel(_) => "give it the certificate of the sentinel that the roster names",
            F::WrongKey => "keys.sentinel must be the key that the genesis names, or the last act of the root",
            F::OtherSentinelsStore => {
                "a sentinel that replaces another needs an empty folder; keep the old folder as evidence"
            }
            F::Judgements(_) => {
                "do not delete anything; the offline root must replace this sentinel: redlatch root draft"
            }
            _ => return None,
        };
        Some(hint.to_owned())
    }
}
