//! State in memory that has a copy on disk.
//!
//! A task changes the state and writes the change to disk before it acts on it. After a failed write, memory is ahead
//! of the disk. The process must then stop, and must not use the state any more. [`StoredState::lock`] ensures this: it
//! refuses once the [`Alarm`] is raised. It also refuses after a panic that may have left the state half changed.

use std::fmt::Display;
use std::ops::{Deref, DerefMut};
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::{Mutex, MutexGuard};

use crate::alarm::{Alarm, Stopping};

/// State that nobody can use any more once the process must stop.
#[derive(Debug)]
pub struct StoredState<T, C> {
    state: Mutex<T>,
    panicked: AtomicBool,
    alarm: Alarm<C>,
}

/// Access to the state. Other tasks wait until it is dropped.
#[derive(Debug)]
pub struct StateGuard<'a, T> {
    state: MutexGuard<'a, T>,
    panicked: &'a AtomicBool,
}

impl<T, C: Clone + Display> StoredState<T, C> {
    /// Protects `state` with the alarm that a failed write raises.
    pub fn new(state: T, alarm: Alarm<C>) -> StoredState<T, C> {
        StoredState { state: Mutex::new(state), panicked: AtomicBool::new(false), alarm }
    }

    /// Waits for the state.
    ///
    /// # Errors
    /// [`Stopping`] if the alarm is raised or a task panicked with the state, also during the wait.
    pub async fn lock(&self) -> Result<StateGuard<'_, T>, Stopping> {
        let state = self.state.lock().await;
        self.alarm.check()?;
        if self.panicked.load(Ordering::Acquire) {
            return Err(Stopping::after_panic());
        }
        Ok(StateGuard { state, panicked: &self.panicked })
    }
}

impl<T> Deref for StateGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.state
    }
}

impl<T> DerefMut for StateGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.state
    }
}

impl<T> Drop for StateGuard<'_, T> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.panicked.store(true, Ordering::Release);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use futures::executor::block_on;

    use super::*;

    #[test]
    fn refuses_the_state_after_a_failed_write() {
        let alarm = Alarm::new("node");
        let state = StoredState::new(7, alarm.clone());
        assert_eq!(block_on(state.lock()).map(|it| *it), Ok(7));
        let failed = alarm.stop("the disk is full");
        assert_eq!(block_on(state.lock()).map(|it| *it), Err(failed));
    }

    #[test]
    fn refuses_the_state_after_a_panic() {
        let state = StoredState::new(7, Alarm::<&str>::new("node"));
        let change = || {
            let mut guard = block_on(state.lock()).expect("usable");
            *guard = 8;
            panic!("before the write");
        };
        assert!(catch_unwind(AssertUnwindSafe(change)).is_err());
        assert!(block_on(state.lock()).is_err());
    }
}
