//! The git calls of this process that have not ended yet. A call may rightly take long, as the first fetch of a large
//! history does, so it is not killed. But work waits for it, so a service reports it.

use std::collections::BTreeMap;
use std::io;
use std::process::{Command, Output, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_base::routine::{RoutinePlan, Routines};
use redlatch_base::world::Monotonic;

use crate::environment::blocking;

const PLAN: RoutinePlan = RoutinePlan { patience: Duration::ZERO, ..RoutinePlan::new("git", "") };
const USUAL_TIME_MAX: Duration = Duration::from_secs(60);
const INTERVAL: Duration = Duration::from_secs(5);

pub(super) static OPEN_CALLS: OpenCalls = OpenCalls::new();

struct OpenCall {
    started_at: Monotonic,
    subcommand: String,
}

/// The calls by a rising number, so the oldest comes first.
type CallsByAge = BTreeMap<u64, OpenCall>;

pub(super) struct OpenCalls(Mutex<CallsByAge>);

impl OpenCalls {
    const fn new() -> OpenCalls {
        OpenCalls(Mutex::new(BTreeMap::new()))
    }

    fn calls(&self) -> MutexGuard<'_, CallsByAge> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lists the subcommand while `call` runs.
    pub(super) fn during<T>(&self, subcommand: String, call: impl FnOnce() -> T) -> T {
        let mut calls = self.calls();
        let number = calls.last_key_value().map_or(0, |(last, _)| last + 1);
        calls.insert(number, OpenCall { started_at: Monotonic::now(), subcommand });
        drop(calls);
        let result = call();
        self.calls().remove(&number);
        result
    }

    fn check(&self, now: Monotonic) -> Result<(), String> {
        match self.calls().values().next().filter(|call| now.since(call.started_at) > USUAL_TIME_MAX) {
            Some(OpenCall { subcommand, .. }) => Err(format!("has waited more than a minute for git {subcommand}")),
            None => Ok(()),
        }
    }
}

/// Runs plain git in the caller's folder, with the caller's unchanged environment. The first argument is the subcommand.
pub(crate) fn as_caller(arguments: &[&str]) -> io::Result<Output> {
    let subcommand = arguments.first().copied().unwrap_or_default().to_owned();
    OPEN_CALLS.during(subcommand, || blocking(|| Command::new("git").args(arguments).stdin(Stdio::null()).output()))
}

/// Runs the routine that is overdue while a git call takes unusually long. It needs a task of its own, because a call
/// blocks the task that makes it.
pub async fn report_slow_calls(routines: Routines) -> ! {
    routines.add(PLAN, "").repeat(INTERVAL, || std::future::ready(OPEN_CALLS.check(Monotonic::now()))).await
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn names_the_oldest_call_once_it_is_slow_and_until_it_ends() {
        let calls = OpenCalls::new();
        let early = Monotonic::now();
        let late = early.plus(Duration::from_secs(3_600));
        let [before, after] = calls
            .during("fetch".to_owned(), || calls.during("log".to_owned(), || [early, late].map(|it| calls.check(it))));
        assert_eq!(before, Ok(()));
        assert_eq!(after, Err("has waited more than a minute for git fetch".to_owned()));
        assert_eq!(calls.check(late), Ok(()));
    }
}
