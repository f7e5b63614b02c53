//! What a running check shows before it has a result: its time, its output so far, and whether it is in its setup.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use redlatch_base::world::Monotonic;
use redlatch_proto::v1;

use super::LiveLog;

tokio::task_local! {
    /// The progress of the check that this task runs.
    pub(crate) static PROGRESS: Arc<LiveProgress>;
}

/// The progress of one job, which can run several programs.
pub(crate) struct LiveProgress {
    begun: Monotonic,
    is_in_setup: AtomicBool,
    log: Arc<LiveLog>,
}

impl LiveProgress {
    /// For a job that begins now. The checkout before a setup counts as a part of that setup.
    pub(crate) fn new(has_setup: bool) -> LiveProgress {
        LiveProgress { begun: Monotonic::now(), is_in_setup: AtomicBool::new(has_setup), log: Arc::default() }
    }

    /// Notes that the job starts a program. Returns the log for the program's masked output.
    pub(super) fn start(&self, is_setup: bool) -> Arc<LiveLog> {
        self.is_in_setup.store(is_setup, Ordering::Relaxed);
        if !self.log.tail().bytes.is_empty() {
            let what = if is_setup { "setup" } else { "command" };
            self.log.add(format!("\nredlatch: a new run of the {what} begins\n").as_bytes());
        }
        Arc::clone(&self.log)
    }

    pub(crate) fn is_in_setup(&self) -> bool {
        self.is_in_setup.load(Ordering::Relaxed)
    }

    /// The report for the leader, without the job's id.
    pub(crate) fn report(&self) -> v1::JobProgress {
        let running_ms = u64::try_from(self.begun.elapsed().as_millis()).unwrap_or(u64::MAX);
        v1::JobProgress { id: Vec::new(), running_ms, log_end: self.log.tail().bytes }
    }
}
