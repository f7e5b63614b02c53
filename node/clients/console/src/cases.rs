//! Counts the actions that persons have decided, for the track records of agents and reviewers on the autonomy page.
//!
//! The first count may read the whole journal, which can take longer than a page waits. So a background task counts
//! when a page asks, and goes on after the page's request has ended. Later counts read only new leaves.

use std::sync::Arc;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_client::answer::AutonomyReport;
use redlatch_journal::evidence::CaseLedger;
use redlatch_terminal::CommonOptions;
use tokio::sync::{Notify, watch};

/// How long a page waits for a new count.
const COUNT_TIMEOUT: Duration = Duration::from_secs(1);
/// Shortest pause between two counts, however many pages ask.
const COUNT_PAUSE: Duration = Duration::from_millis(500);
/// A count that is older than this is stale, and no page shows it.
const COUNT_AGE_MAX: Duration = Duration::from_secs(10);

/// The result of counting once: all track records, or why they could not be read.
pub(crate) type CaseCount = Result<AutonomyReport, Failure>;

#[derive(Clone)]
struct FinishedCount {
    finished_at: Monotonic,
    count: Arc<CaseCount>,
}

/// The latest count, for all pages.
#[derive(Default)]
pub(crate) struct SharedCases {
    /// Wakes the background task when a page asks for a count.
    wanted: Notify,
    latest: watch::Sender<Option<FinishedCount>>,
}

impl SharedCases {
    /// Asks for a new count, waits briefly for it, and returns the latest count. `None` if the new count is not ready
    /// in time, and no earlier count is recent enough.
    pub(crate) async fn current(&self) -> Option<Arc<CaseCount>> {
        let mut counts = self.latest.subscribe();
        self.wanted.notify_one();
        world::timeout(COUNT_TIMEOUT, counts.changed()).await.ignore("the timeout only ends the wait");
        let FinishedCount { finished_at, count } = counts.borrow().clone()?;
        (finished_at.elapsed() <= COUNT_AGE_MAX).then_some(count)
    }

    /// Counts on demand until the process ends.
    pub(crate) async fn follow(self: Arc<Self>, common: CommonOptions) {
        let mut ledger = CaseLedger::default();
        loop {
            self.wanted.notified().await;
            let count = async { common.client("approver")?.autonomy(&mut ledger, None).await }.await;
            self.latest.send_replace(Some(FinishedCount { finished_at: Monotonic::now(), count: Arc::new(count) }));
            world::sleep(COUNT_PAUSE).await;
        }
    }
}
