//! State in memory that has a copy on disk.
//!
//! A task changes the state and writes the change to disk before it acts on it. After a failed write, memory is ahead
//! of the disk. The process must then exit, and must not use the state any more. [`StoredState::lock`] ensures this: it
//! refuses once the [`Alarm`] is raised. It also refuses after a panic that may have left the state half changed.

use std::fmt::Display;
use std::ops::{Deref, DerefMut};
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::{Mutex, MutexGuard};

use crate::alarm::{Alarm, MustExit};

/// State behind a lock that refuses all access once the process must exit.
#[derive(Debug)]
pub struct StoredState<T, C> {
    state: Mutex<T>,
    /// The queue of [`StoredState::lock_low_priority`]. Only its first task waits for `state`.
    low_priority_queue: Mutex<()>,
    panicked: AtomicBool,
    alarm: Alarm<C>,
}

/// Access to the state. Other tasks wait until it is dropped.
#[derive(Debug)]
pub struct StateGuard<'a, T> {
    state: MutexGuard<'a, T>,
    queue_guard: Option<MutexGuard<'a, ()>>,
    panicked: &'a AtomicBool,
}

impl<T, C: Clone + Display> StoredState<T, C> {
    /// Protects `state` with the alarm that a failed write raises.
    pub fn new(state: T, alarm: Alarm<C>) -> StoredState<T, C> {
        StoredState {
            state: Mutex::new(state),
            low_priority_queue: Mutex::new(()),
            panicked: AtomicBool::new(false),
            alarm,
        }
    }

    /// Waits for the state.
    ///
    /// # Errors
    /// [`MustExit`] if the alarm is raised or a task panicked with the state, also during the wait.
    pub async fn lock(&self) -> Result<StateGuard<'_, T>, MustExit> {
        let state = self.state.lock().await;
        self.alarm.check()?;
        if self.panicked.load(Ordering::Acquire) {
            return Err(MustExit::after_panic());
        }
        Ok(StateGuard { state, queue_guard: None, panicked: &self.panicked })
    }

    /// Locks the state with low priority, for work that may pile up. Such tasks wait in a queue of their own. So a
    /// caller of [`StoredState::lock`] waits for at most one of them, and overtakes all others.
    ///
    /// # Errors
    /// As [`StoredState::lock`].
    pub async fn lock_low_priority(&self) -> Result<StateGuard<'_, T>, MustExit> {
        let queue_guard = self.low_priority_queue.lock().await;
        let mut guard = self.lock().await?;
        guard.queue_guard = Some(queue_guard);
        Ok(guard)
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
    fn a_plain_lock_passes_all_tasks_that_wait_in_turn() {
        let served = StoredState::new(Vec::new(), Alarm::<&str>::new("sentinel"));
        let first = block_on(served.lock_low_priority()).expect("usable");
        let ballot = async || served.lock_low_priority().await.expect("usable").push("ballot");
        let stop = async { served.lock().await.expect("usable").push("stop") };
        let release = async move { drop(first) };
        // `join!` polls in this order, so the stop arrives last.
        block_on(async { futures::join!(ballot(), ballot(), ballot(), stop, release) });
        assert_eq!(*block_on(served.lock()).expect("usable"), ["stop", "ballot", "ballot", "ballot"]);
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
