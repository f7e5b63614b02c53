//! The alarm that ends a process. Any task can raise it with a cause. The main task waits for the first cause, and
//! then exits.

use std::fmt::Display;
use std::sync::Arc;

use tokio::sync::watch;

/// The error of an operation that did not happen because the process must exit. Other crates get this value only from
/// an alarm, so they cannot return it unless the alarm is raised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MustExit(());

impl MustExit {
    /// Creates the error without raising an alarm. `StoredState` returns it if a panic may have left its state half
    /// changed.
    pub(crate) fn after_panic() -> MustExit {
        MustExit(())
    }
}

/// Holds the first fatal cause and wakes the tasks that wait for it. Clones share one cause.
#[derive(Debug)]
pub struct Alarm<C> {
    process: &'static str,
    cause: Arc<watch::Sender<Option<C>>>,
}

impl<C> Clone for Alarm<C> {
    fn clone(&self) -> Alarm<C> {
        Alarm { process: self.process, cause: Arc::clone(&self.cause) }
    }
}

impl<C: Clone + Display> Alarm<C> {
    /// The alarm of a process. `process` names it in the log, for example `sentinel`.
    #[must_use]
    pub fn new(process: &'static str) -> Alarm<C> {
        Alarm { process, cause: Arc::new(watch::Sender::new(None)) }
    }

    /// Records `cause`, unless there is already a cause.
    pub fn raise(&self, cause: C) {
        self.cause.send_if_modified(|first| {
            let is_first = first.is_none();
            if is_first {
                tracing::error!(%cause, "this {} must stop", self.process);
                *first = Some(cause);
            }
            is_first
        });
    }

    /// Records `cause`, unless there is already a cause. Returns the error for the caller.
    pub fn stop(&self, cause: C) -> MustExit {
        self.raise(cause);
        MustExit(())
    }

    /// Returns an error if the alarm is raised.
    pub fn check(&self) -> Result<(), MustExit> {
        if self.is_raised() { Err(MustExit(())) } else { Ok(()) }
    }

    /// The cause, if there is one.
    #[must_use]
    pub fn cause(&self) -> Option<C> {
        self.cause.borrow().clone()
    }

    /// Whether there is a cause.
    #[must_use]
    pub fn is_raised(&self) -> bool {
        self.cause.borrow().is_some()
    }

    /// Waits for the first cause.
    pub async fn raised(&self) -> C {
        let mut cause = self.cause.subscribe();
        loop {
            if let Some(cause) = cause.borrow_and_update().clone() {
                return cause;
            }
            // The sender belongs to `self`, so it cannot close during this wait.
            if cause.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;

    use super::*;

    #[test]
    fn keeps_the_first_cause_for_late_waiters() {
        let alarm = Alarm::new("node");
        assert_eq!(alarm.cause(), None);
        alarm.raise("first");
        alarm.clone().raise("second");
        assert_eq!(block_on(alarm.raised()), "first");
    }
}
