//! Two helpers for the commands of this crate. One attaches advice for the user to a command's answer. The other ends a
//! command that the user has not confirmed.

use redlatch_client::{ExitCode, Failure};

/// An answer, and what people must know or do next.
#[derive(Debug, PartialEq)]
pub struct Advised<T> {
    /// The answer.
    pub answer: T,
    /// Texts for people. The next step is the last one.
    pub advice: Vec<String>,
}

impl<T> Advised<T> {
    pub(crate) fn new(answer: T) -> Advised<T> {
        let advice = Vec::new();
        Advised { answer, advice }
    }

    pub(crate) fn and(mut self, text: impl Into<String>) -> Advised<T> {
        self.advice.push(text.into());
        self
    }

    pub(crate) fn and_if(self, applies: bool, text: impl Into<String>) -> Advised<T> {
        if applies { self.and(text) } else { self }
    }
}

/// Fails unless the user has confirmed the call. `verb` says what the call has not done, for example `signed`.
pub(crate) fn check_confirmed(is_confirmed: bool, verb: &str) -> Result<(), Failure> {
    if is_confirmed {
        return Ok(());
    }
    let text = format!("not confirmed: nothing was {verb}");
    Err(Failure::new(ExitCode::Refused, text))
}
