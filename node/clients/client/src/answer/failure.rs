//! The JSON object that a command prints with `-o json` if it fails, and its conversion from a `Failure`.

use redlatch_base::exit::ExitCode;
use serde::{Deserialize, Serialize};

use crate::failure::{Failure, FailureCause};

/// What every command prints with `-o json` if it fails.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct FailureAnswer {
    /// The failure.
    pub error: FailureView,
}

/// A failure, for programs.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct FailureView {
    /// The refusal code of the journal, or else `error`, `usage`, `refused`, `unavailable` or `indeterminate`.
    pub code: String,
    /// The exit code of the command.
    pub exit_code: u32,
    /// What failed, for people.
    pub cause: String,
    /// What to do, for people.
    pub hint: Option<String>,
    /// The event id of the request, which the journal may have accepted. For `red raise`, this is the order id.
    pub event_id: Option<String>,
    /// Whether the same command line may succeed later and cannot have a second effect. If this member is `false` after
    /// an outage, the hint says how to repeat the command.
    pub retry_is_safe: bool,
    /// Whether a check has run and failed. `code` cannot tell this, because it is `check_missing` both for a failed
    /// check and for a check that has not run.
    #[serde(default)]
    pub check_failed: bool,
}

impl From<&Failure> for FailureAnswer {
    fn from(failure: &Failure) -> FailureAnswer {
        let exit_word = match failure.code {
            ExitCode::Ok | ExitCode::Error => "error",
            ExitCode::Usage => "usage",
            ExitCode::Refused => "refused",
            ExitCode::Unavailable => "unavailable",
            ExitCode::Indeterminate => "indeterminate",
        };
        let error = FailureView {
            code: failure.refusal.map_or(exit_word, |it| it.code()).to_owned(),
            exit_code: (failure.code as u8).into(),
            cause: failure.text.clone(),
            hint: failure.hint.clone(),
            event_id: failure.event_id.map(|it| it.to_string()),
            retry_is_safe: failure.is_retry_safe(),
            check_failed: failure.cause == Some(FailureCause::CheckFailed),
        };
        FailureAnswer { error }
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::Refusal;

    use super::*;
    use crate::failure::refused;

    #[test]
    fn tells_a_failed_check_from_a_missing_one() {
        let missing = refused(Refusal::CheckMissing);
        let failed = missing.clone().caused_by(FailureCause::CheckFailed);
        assert_eq!([missing, failed].map(|it| FailureAnswer::from(&it).error.check_failed), [false, true]);
    }
}
