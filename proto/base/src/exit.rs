//! Exit codes, and errors as people read them: what failed, and what to do next.
//!
//! ```text
//!   an error type ── ProcessError: code, hint ─▶ Failure ── report(), called by `main` ─▶ standard error, exit code
//! ```
//!
//! A library returns an error and does not exit. Each error type says which exit code and hint belong to it. `main`
//! prints the [`Failure`] and returns its code.

use std::fmt;
use std::io::Write;

use crate::Ignore;

/// How a process ends. The numbers are a public contract.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum ExitCode {
    /// The command succeeded.
    Ok = 0,
    /// It failed, and no more precise code applies.
    Error = 1,
    /// The command line or the configuration is wrong; nothing was tried.
    Usage = 2,
    /// The organism refused the request, or a peer was not authorised. Nothing happened.
    Refused = 3,
    /// No node could answer, or a needed resource is in use. Nothing happened, and a retry is safe.
    Unavailable = 4,
    /// The outcome is unknown: ask by idempotency key before a retry.
    Indeterminate = 5,
}

impl From<ExitCode> for std::process::ExitCode {
    fn from(code: ExitCode) -> Self {
        std::process::ExitCode::from(code as u8)
    }
}

/// An error as the process reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The process's exit code.
    pub code: ExitCode,
    /// One sentence: what failed, with the names involved.
    pub text: String,
    /// One sentence: what the reader can do.
    pub hint: Option<String>,
}

impl Failure {
    /// A failure without advice.
    pub fn new(code: ExitCode, text: impl Into<String>) -> Failure {
        Failure { code, text: text.into(), hint: None }
    }

    /// Adds a hint.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Failure {
        self.hint = Some(hint.into());
        self
    }

    /// Prints the failure to standard error and returns the exit code for `main`.
    ///
    /// A closed standard error does not change the exit code.
    pub fn report(&self) -> std::process::ExitCode {
        writeln!(std::io::stderr().lock(), "{self}").ignore("a closed output has no reader to tell");
        self.code.into()
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "error: {}", self.text)?;
        match &self.hint {
            Some(hint) => write!(f, "\n hint: {hint}"),
            None => Ok(()),
        }
    }
}

impl std::error::Error for Failure {}

/// An error that knows its exit code and its hint.
pub trait ProcessError: std::error::Error {
    /// The exit code for this error.
    fn code(&self) -> ExitCode {
        ExitCode::Error
    }

    /// What the reader can do.
    fn hint(&self) -> Option<String> {
        None
    }

    /// Converts this error into a failure. Its text consists of the error and all its sources, separated by colons.
    fn failure(&self) -> Failure
    where
        Self: Sized,
    {
        Failure { code: self.code(), text: chain(self), hint: self.hint() }
    }
}

impl<E: ProcessError> From<E> for Failure {
    fn from(error: E) -> Failure {
        error.failure()
    }
}

/// Joins an error with its sources. Leaves out a source if the joined text already contains its message.
pub fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(source) = next {
        let part = source.to_string();
        if !text.contains(&part) {
            text.push_str(": ");
            text.push_str(&part);
        }
        next = source.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("port 7100 is taken")]
    struct Taken(#[source] std::io::Error);

    impl ProcessError for Taken {
        fn code(&self) -> ExitCode {
            ExitCode::Unavailable
        }
        fn hint(&self) -> Option<String> {
            Some("stop the other process".into())
        }
    }

    #[test]
    fn codes_are_the_published_numbers() {
        let all = [
            ExitCode::Ok,
            ExitCode::Error,
            ExitCode::Usage,
            ExitCode::Refused,
            ExitCode::Unavailable,
            ExitCode::Indeterminate,
        ];
        assert_eq!(all.map(|code| code as u8), [0, 1, 2, 3, 4, 5]);
    }

    #[test]
    fn failure_carries_code_sources_and_hint() {
        let failure = Failure::from(Taken(std::io::Error::other("EADDRINUSE")));
        assert_eq!(failure.code, ExitCode::Unavailable);
        assert_eq!(failure.to_string(), "error: port 7100 is taken: EADDRINUSE\n hint: stop the other process");
    }
}
