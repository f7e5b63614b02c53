//! Why an actuator does not start or has to exit. Each reason has its own text, exit code and
//! advice.

use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_base::key_value::StoreError;
use redlatch_base::setup::SetupFailure;
use redlatch_base::transport::TransportError;
use redlatch_service::pins::{NOT_PINNED_HINT, PinsError};
use redlatch_service::running::ServiceFailure;
use redlatch_types::pins::NotPinned;

use crate::alarm::FatalCause;
use crate::store::StoredDataError;

/// Why an actuator does not run.
#[derive(Debug, thiserror::Error)]
pub enum StartFailure {
    /// The configuration, or a file that it names, cannot be used.
    #[error(transparent)]
    Setup(#[from] SetupFailure),
    /// The certificate does not belong to the roster's actuator.
    #[error("the certificate names {0}, which is not the actuator of the roster")]
    NotTheActuator(String),
    /// The key differs from the roster.
    #[error("the actuator's key is not the one in the roster")]
    WrongKey,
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
    /// The actuator had to stop.
    #[error("this actuator had to stop: {0}")]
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
            F::NotTheActuator(_) | F::WrongKey => ExitCode::Refused,
            F::Pins(error) => error.code(),
            F::NotPinned(_) => ExitCode::Refused,
            F::Transport(error) => error.code(),
            F::Store(StoredDataError::Store(error)) => error.code(),
            F::Store(StoredDataError::Unreadable(_)) => ExitCode::Error,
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
            F::NotTheActuator(_) => "give it the certificate of the actuator that the roster names",
            F::WrongKey => "keys.actuator must be the key that the genesis names, or the last act of the root",
            _ => return None,
        };
        Some(hint.to_owned())
    }
}
