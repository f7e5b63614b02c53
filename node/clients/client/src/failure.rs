//! `Failure`, the error type of this library's calls. It says why a call has failed, and what the caller can do.

mod cause;

use std::fmt;

use redlatch_base::exit::{self, ExitCode};
use redlatch_types::event::Acceptance;
use redlatch_types::{EventId, Refusal};

pub use cause::FailureCause;

/// The failure of a call. Programs decide by `code`, `refusal` and `cause`. The texts are for people, and may change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The kind of failure. It is also the exit code of the tool.
    pub code: ExitCode,
    /// One sentence: what failed, with the names involved.
    pub text: String,
    /// One sentence: what the reader can do.
    pub hint: Option<String>,
    /// The refusal, if the journal has refused the request or would refuse it.
    pub refusal: Option<Refusal>,
    /// The cause, if a program can act on it.
    pub cause: Option<FailureCause>,
    /// The event id of the request, if the journal may have received the request. For a RED, it is the id of the order.
    pub event_id: Option<EventId>,
    /// Whether the caller has supplied that id, as it does to repeat an earlier request.
    pub is_repeat: bool,
}

/// Whose fault a failure is, in work on a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Culprit {
    /// The failure is a verdict, and any machine would give it.
    Change,
    /// The failure says nothing about the change. It must use no try, and end no request.
    Machine,
}

impl Failure {
    /// Only a refusal and a wrong input blame the change. An unknown cause is the machine's.
    pub(crate) fn culprit(&self) -> Culprit {
        if matches!(self.code, ExitCode::Refused | ExitCode::Usage) { Culprit::Change } else { Culprit::Machine }
    }

    /// A failure without a hint.
    pub fn new(code: ExitCode, text: impl Into<String>) -> Failure {
        Failure { code, text: text.into(), hint: None, refusal: None, cause: None, event_id: None, is_repeat: false }
    }

    /// The failure for a request that is wrong in itself.
    pub fn usage(text: impl Into<String>) -> Failure {
        Failure::new(ExitCode::Usage, text)
    }

    /// The failure for a refusal, with `text` in place of the refusal's general description.
    pub(crate) fn of_refusal(refusal: Refusal, text: impl Into<String>) -> Failure {
        Failure { refusal: Some(refusal), ..Failure::new(ExitCode::Refused, text) }
    }

    /// Adds a hint.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Failure {
        self.hint = Some(hint.into());
        self
    }

    /// Sets the cause.
    pub(crate) fn caused_by(self, cause: FailureCause) -> Failure {
        Failure { cause: Some(cause), ..self }
    }

    /// Whether an outage has ended the decision, so that the same proposal can succeed later.
    pub fn is_caused_by_outage(&self) -> bool {
        use FailureCause::{RosterChanged, SentinelSilent, StopPathUntested, VerifiersOffline};
        matches!(self.cause, Some(VerifiersOffline | SentinelSilent | StopPathUntested | RosterChanged))
    }

    /// Whether the same request, unchanged, may succeed later and cannot have a second effect. If an outage has ended a
    /// request that has an event id, a retry is safe only with that id.
    pub fn is_retry_safe(&self) -> bool {
        match (self.code, self.event_id) {
            (ExitCode::Unavailable, None) => true,
            (ExitCode::Unavailable | ExitCode::Indeterminate, Some(_)) => self.is_repeat,
            _ => false,
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = exit::Failure { code: self.code, text: self.text.clone(), hint: self.hint.clone() };
        shown.fmt(f)
    }
}

impl std::error::Error for Failure {}

impl<E: Into<exit::Failure>> From<E> for Failure {
    fn from(error: E) -> Failure {
        let exit::Failure { code, text, hint } = error.into();
        Failure { hint, ..Failure::new(code, text) }
    }
}

/// The failure of a call that can have an answer although it fails, such as a check that does not pass.
#[derive(Debug, thiserror::Error)]
#[error("{failure}")]
pub struct FailureWithAnswer<T> {
    /// Why the call is no success.
    pub failure: Failure,
    /// The answer. `None` if the call failed before it had an answer.
    pub answer: Option<Box<T>>,
}

impl<T> FailureWithAnswer<T> {
    /// Returns `Ok(answer)` unless there is a failure. Otherwise returns an error with both the failure and the answer.
    pub fn unless(failure: Option<Failure>, answer: T) -> Result<T, FailureWithAnswer<T>> {
        let Some(failure) = failure else {
            return Ok(answer);
        };
        let answer = Some(Box::new(answer));
        Err(FailureWithAnswer { failure, answer })
    }
}

impl<T> From<Failure> for FailureWithAnswer<T> {
    fn from(failure: Failure) -> FailureWithAnswer<T> {
        let answer = None;
        FailureWithAnswer { failure, answer }
    }
}

impl<T> From<FailureWithAnswer<T>> for Failure {
    fn from(error: FailureWithAnswer<T>) -> Failure {
        error.failure
    }
}

/// The failure for a refusal by the journal.
pub fn refused(refusal: Refusal) -> Failure {
    Failure::of_refusal(refusal, format!("refused: {refusal}")).hint(refusal.hint())
}

/// The failure for an answer that does not fit the command.
pub fn unexpected_answer(accepted: &Acceptance) -> Failure {
    let text = format!("unexpected answer from a node: {accepted:?}");
    Failure::new(ExitCode::Error, text)
}

/// The failure for an error of the operating system.
pub(crate) fn failed(what: &str, error: &std::io::Error) -> Failure {
    Failure::new(ExitCode::Error, format!("cannot {what}: {error}"))
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;

    use super::*;

    #[test]
    fn a_refusal_has_its_own_exit_code_and_hint() {
        let failure = refused(Refusal::Frozen);
        assert_eq!(failure.code, ExitCode::Refused);
        assert_eq!(failure.refusal, Some(Refusal::Frozen));
        assert!(failure.to_string().contains("frozen"), "{failure}");
        assert_eq!(failure.hint.as_deref(), Some(Refusal::Frozen.hint()));
    }

    #[test]
    fn a_request_that_was_sent_is_safe_to_retry_only_with_its_event_id() {
        let is_safe = |code, event_id, is_repeat| {
            let failure = Failure::new(code, "failed");
            Failure { event_id, is_repeat, ..failure }.is_retry_safe()
        };
        let id = Some(EventId(Digest::ZERO));
        assert!(is_safe(ExitCode::Unavailable, None, false));
        assert!(!is_safe(ExitCode::Indeterminate, None, false));
        for code in [ExitCode::Unavailable, ExitCode::Indeterminate] {
            assert!(!is_safe(code, id, false) && is_safe(code, id, true));
        }
        for code in [ExitCode::Error, ExitCode::Usage, ExitCode::Refused] {
            assert!(!is_safe(code, None, false) && !is_safe(code, id, true));
        }
    }
}
