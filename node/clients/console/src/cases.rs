//! Counts the cases of agents and reviewers whenever a page asks. The first count may read the whole journal, so it
//! outlives its request. Later counts read only new leaves.

use std::sync::Arc;
use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_client::answer::Autonomy;
use redlatch_journal::evidence::Ledger;
use redlatch_terminal::Common;
use tokio::sync::{Notify, watch};

/// How long a page waits for a new count.
const COUNT_TIMEOUT: Duration = Duration::from_secs(1);
/// Shortest pause between two counts, however many pages ask.
const COUNT_PAUSE: Duration = Duration::from_millis(500);
/// An older count says nothing about the present.
const COUNT_AGE_MAX: Duration = Duration::from_secs(10);

pub(crate) type Count = Result<Autonomy, Failure>;

/// The latest count, for all pages.
#[derive(Default)]
pub(crate) struct SharedCases {
    wanted: Notify,
    latest: watch::Sender<Option<(Monotonic, Arc<Count>)>>,
}

impl SharedCases {
    /// Asks for a new count. `None` if that takes long, and there is no recent one.
    pub(crate) async fn current(&self) -> Option<Arc<Count>> {
        let mut counts = self.latest.subscribe();
        self.wanted.notify_one();
        let _ = world::timeout(COUNT_TIMEOUT, counts.changed()).await;
        let (at, count) = counts.borrow().clone()?;
        (at.elapsed() <= COUNT_AGE_MAX).then_some(count)
    }

    /// Counts on demand until the process ends.
    pub(crate) async fn follow(self: Arc<Self>, common: Common) {
        let mut ledger = Ledger::default();
        loop {
            self.wanted.notified().await;
            let count = async { common.client("approver")?.autonomy(&mut ledger, None).await }.await;
            self.latest.send_replace(Some((Monotonic::now(), Arc::new(count))));
            world::sleep(COUNT_PAUSE).await;
        }
    }
}
