//! Faults of a store, and the record that makes the first fault final.

use std::future::Future;
use std::sync::{Mutex, PoisonError};

use tokio::sync::oneshot;

/// The value of `what` in a [`StorageFault::damaged_log`].
const WRITE_AHEAD_LOG: &str = "write-ahead log";

/// Why the store cannot be used. Every fault except `Archive` ends the process, and nothing is retried.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StorageFault {
    /// The operating system refused a read, a write or a sync.
    #[error("the disk failed while {during}: {detail}")]
    Io {
        /// What the store was doing.
        during: &'static str,
        /// The message of the system or of the engine.
        detail: String,
    },
    /// The data on disk is not what was written.
    #[error("the store is damaged ({what}): {detail}")]
    Corrupt {
        /// The damaged record or file.
        what: String,
        /// How the store noticed it.
        detail: String,
    },
    /// The volume has no room left.
    #[error("the volume of the store is full: {detail}")]
    Full {
        /// What did not fit.
        detail: String,
    },
    /// Another process has the store open.
    #[error("the store at {path} is open in another process")]
    Locked {
        /// The data directory.
        path: String,
    },
    /// A later release wrote the store in a format that this release cannot read.
    #[error("the store needs a release that reads format {needed}; this one reads up to format {readable}")]
    NewerFormat {
        /// The oldest format that a reader must know.
        needed: u32,
        /// The newest format that this release knows.
        readable: u32,
    },
    /// An earlier release wrote the store in a format that this release no longer reads.
    #[error("the store has format {found}; this release reads only format {readable} and later")]
    OlderFormat {
        /// The store's format.
        found: u32,
        /// The oldest format that this release reads.
        readable: u32,
    },
    /// Old leaves are in the archive folder, and this node cannot read them there now. The store
    /// itself works, and other nodes have the same leaves.
    #[error("leaves from {first} on are in the archive folder, and cannot be read: {detail}")]
    Archive {
        /// Position of the first leaf of the unreadable bundle.
        first: u64,
        /// What is wrong with the folder.
        detail: String,
    },
    /// The caller violated an order that the store must keep, for example with a lower vote or a
    /// hole in the log. This is a bug in redlatch. Nothing was written.
    #[error("a bug in redlatch: a write would break the order of the store: {detail}")]
    OutOfOrder {
        /// The forbidden request.
        detail: String,
    },
    /// The store has failed before, so it did not try this call.
    #[error("the store has stopped after: {first}")]
    Stopped {
        /// The fault that stopped it.
        first: Box<StorageFault>,
    },
}

impl StorageFault {
    /// Returns the fault for a damaged record of the write-ahead log, if all batches before that record can be read.
    pub fn damaged_log(detail: impl Into<String>) -> StorageFault {
        StorageFault::Corrupt { what: WRITE_AHEAD_LOG.into(), detail: detail.into() }
    }

    /// Whether this is a [`StorageFault::damaged_log`].
    pub fn is_damaged_log(&self) -> bool {
        matches!(self.first(), StorageFault::Corrupt { what, .. } if what == WRITE_AHEAD_LOG)
    }

    /// The first fault of the store: the one to report.
    pub fn first(&self) -> &StorageFault {
        match self {
            StorageFault::Stopped { first } => first.first(),
            fault => fault,
        }
    }
}

impl From<StorageFault> for std::io::Error {
    fn from(fault: StorageFault) -> Self {
        let kind = match fault.first() {
            StorageFault::Full { .. } => std::io::ErrorKind::StorageFull,
            StorageFault::Corrupt { .. } => std::io::ErrorKind::InvalidData,
            StorageFault::Locked { .. } => std::io::ErrorKind::ResourceBusy,
            _ => std::io::ErrorKind::Other,
        };
        std::io::Error::new(kind, fault)
    }
}

/// Keeps the first fault and refuses every later call. Otherwise a second fsync could report
/// success, although the kernel has dropped the data of a failed fsync.
#[derive(Debug, Default)]
pub struct FirstFault {
    state: Mutex<FirstFaultState>,
}

#[derive(Debug, Default)]
struct FirstFaultState {
    first: Option<StorageFault>,
    waiting: Vec<oneshot::Sender<StorageFault>>,
}

impl FirstFault {
    /// Starts without a fault.
    pub fn new() -> Self {
        Self::default()
    }

    /// `Ok` as long as the store has not failed.
    pub fn check(&self) -> Result<(), StorageFault> {
        match &self.lock().first {
            None => Ok(()),
            Some(first) => Err(StorageFault::Stopped { first: Box::new(first.clone()) }),
        }
    }

    /// Records `fault` if it is the first one, and wakes the waiting tasks. Returns the fault, so
    /// that the caller can return it.
    pub fn record(&self, fault: StorageFault) -> StorageFault {
        let mut state = self.lock();
        if state.first.is_none() {
            state.first = Some(fault.first().clone());
            for waiter in state.waiting.drain(..) {
                #[expect(clippy::let_underscore_must_use, reason = "the waiting task may have ended")]
                let _ = waiter.send(fault.first().clone());
            }
        }
        fault
    }

    /// Waits for the first fault. Never resolves if the store is dropped without one.
    pub fn wait(&self) -> impl Future<Output = StorageFault> + Send + use<> {
        let (tx, rx) = oneshot::channel();
        let mut state = self.lock();
        match &state.first {
            Some(first) => {
                #[expect(clippy::let_underscore_must_use, reason = "the receiver has stopped waiting")]
                let _ = tx.send(first.clone());
            }
            None => {
                state.waiting.retain(|waiter| !waiter.is_closed());
                state.waiting.push(tx);
            }
        }
        async move {
            match rx.await {
                Ok(fault) => fault,
                Err(_) => std::future::pending().await,
            }
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, FirstFaultState> {
        // The state is plain, so a panic elsewhere cannot leave it half changed.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::executor::block_on;

    use super::*;

    fn fault(detail: &str) -> StorageFault {
        StorageFault::Io { during: "testing", detail: detail.into() }
    }

    #[test]
    fn keeps_only_the_first_fault() {
        let first_fault = FirstFault::new();
        assert_eq!(first_fault.check(), Ok(()));
        first_fault.record(fault("first"));
        first_fault.record(fault("second"));
        let stopped = first_fault.check().expect_err("the fuse must refuse calls after a fault");
        assert_eq!(stopped.first(), &fault("first"));
        assert_eq!(block_on(first_fault.wait()), fault("first"));
    }

    #[test]
    fn wakes_waiting_tasks_at_the_first_fault() {
        let first_fault = FirstFault::new();
        let mut waiter = Box::pin(first_fault.wait());
        assert_eq!((&mut waiter).now_or_never(), None);
        first_fault.record(fault("first"));
        assert_eq!(block_on(waiter), fault("first"));
    }
}
