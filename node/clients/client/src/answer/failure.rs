//! A failure in JSON.

use redlatch_link::exit::ExitCode;
use serde::{Deserialize, Serialize};

use crate::failure::Failure;

/// What every command prints with `-o json` if it fails.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Failed {
    pub error: FailureView,
}

/// A [`Failure`] for programs.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct FailureView {
    /// The refusal code of the journal, or else the word for the exit code.
    pub code: String,
    pub exit_code: u32,
    pub cause: String,
    pub hint: Option<String>,
    pub event_id: Option<String>,
    pub retry_is_safe: bool,
}

impl From<&Failure> for Failed {
    fn from(failure: &Failure) -> Failed {
        let word = match failure.code {
            ExitCode::Ok | ExitCode::Error => "error",
            ExitCode::Usage => "usage",
            ExitCode::Refused => "refused",
            ExitCode::Unavailable => "unavailable",
            ExitCode::Indeterminate => "indeterminate",
        };
        let error = FailureView {
            code: failure.refusal.map_or(word, |it| it.code()).to_owned(),
            exit_code: (failure.code as u8).into(),
            cause: failure.text.clone(),
            hint: failure.hint.clone(),
            event_id: failure.event_id.map(|it| it.to_string()),
            retry_is_safe: failure.is_retry_safe(),
        };
        Failed { error }
    }
}
