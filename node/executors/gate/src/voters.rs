//! Asks several voting nodes the same question, and collects their answers.
//!
//! The gate does this whenever it must not rely on one node alone.

use std::future::Future;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use redlatch_base::world::{self, Monotonic};
use redlatch_link::nodes::CallError;

use crate::refusal::GateError;

/// Once a majority has answered, the other voters have until this time. It is measured from the question, and not from
/// the majority's answers.
const STRAGGLER_WAIT: Duration = Duration::from_millis(250);

/// Fewer than a majority of the voters answered. Holds the number of answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoMajority(pub usize);

impl NoMajority {
    /// Converts to the error of a gate that asked `all` voters about `what`.
    pub fn to_gate_error(self, all: usize, what: &str) -> GateError {
        let answered = self.0;
        GateError::Unavailable(format!("status_missing: only {answered} of {all} nodes answered when asked {what}"))
    }
}

/// Collects one answer per voter. Waits for a majority, and for the others until
/// [`STRAGGLER_WAIT`] after the start.
///
/// # Errors
/// [`NoMajority`] if no majority answers `within` that time.
pub(crate) async fn answers<T>(
    questions: impl Iterator<Item = impl Future<Output = Result<T, CallError>>>,
    majority: usize,
    within: Duration,
) -> Result<Vec<T>, NoMajority> {
    let begun = Monotonic::now();
    let mut requests: FuturesUnordered<_> = questions.collect();
    let mut answers = Vec::new();
    loop {
        let wait = if answers.len() >= majority { STRAGGLER_WAIT } else { within };
        let time_left = wait.saturating_sub(begun.elapsed());
        let Ok(Some(answer)) = world::timeout(time_left, requests.next()).await else {
            break;
        };
        // A failed call adds nothing.
        answers.extend(answer);
    }
    if answers.len() < majority {
        return Err(NoMajority(answers.len()));
    }
    Ok(answers)
}
