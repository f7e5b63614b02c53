//! Reads the journal for all clients of a benchmark, and wakes each client when its event appears.
//!
//! A client waits for a key, such as its intent's digest. One reader for all clients adds only one stream to the nodes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_client::tail::Tail;
use redlatch_link::nodes::Nodes;
use redlatch_types::Canonical;
use redlatch_types::event::Event;
use tokio::sync::watch;

use crate::bench::load::AbortOnDrop;

/// How long to wait for a leaf before the next attempt.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// `Ok` if the client's event is in the journal. `Err` has the reason why the event will never appear.
pub(in crate::bench) type AwaitedOutcome = Result<(), &'static str>;

/// The outcomes that no client has taken yet.
struct UntakenOutcomes<K>(watch::Sender<BTreeMap<K, AwaitedOutcome>>);

impl<K: Ord> UntakenOutcomes<K> {
    fn new() -> UntakenOutcomes<K> {
        UntakenOutcomes(watch::Sender::new(BTreeMap::new()))
    }

    fn add(&self, key: K, outcome: AwaitedOutcome) {
        self.0.send_modify(|outcomes| {
            outcomes.insert(key, outcome);
        });
    }

    async fn take(&self, key: &K, within: Duration) -> Option<AwaitedOutcome> {
        let mut outcomes = self.0.subscribe();
        // `drop` releases the lock on the outcomes, which the removal below needs.
        let found = async { outcomes.wait_for(|it| it.contains_key(key)).await.map(drop) };
        world::timeout(within, found).await.ok()?.ok()?;
        let mut taken = None;
        self.0.send_if_modified(|outcomes| {
            taken = outcomes.remove(key);
            // Report no change, so that the removal does not wake the other clients.
            false
        });
        taken
    }
}

/// A background task that reads the journal. It ends when this value is dropped.
pub(in crate::bench) struct EventWaiter<K> {
    outcomes: Arc<UntakenOutcomes<K>>,
    _task: AbortOnDrop,
}

impl<K: Ord + Send + Sync + 'static> EventWaiter<K> {
    /// Reads from position `from` on. `select` returns the key and the outcome of an event that clients wait for.
    pub(in crate::bench) fn start(
        nodes: &Nodes,
        from: u64,
        select: fn(&Event) -> Option<(K, AwaitedOutcome)>,
    ) -> EventWaiter<K> {
        let outcomes = Arc::new(UntakenOutcomes::new());
        let task = follow(Tail::new(nodes, from), select, Arc::clone(&outcomes));
        EventWaiter { outcomes, _task: AbortOnDrop(world::spawn(task)) }
    }

    /// Waits for the outcome of a key. Returns `None` if the outcome does not arrive `within` this time.
    pub(in crate::bench) async fn wait(&self, key: &K, within: Duration) -> Option<AwaitedOutcome> {
        self.outcomes.take(key, within).await
    }
}

async fn follow<K: Ord>(
    mut leaves: Tail,
    select: fn(&Event) -> Option<(K, AwaitedOutcome)>,
    outcomes: Arc<UntakenOutcomes<K>>,
) {
    loop {
        let until = Monotonic::now().plus(READ_TIMEOUT);
        match leaves.next(until).await {
            Ok(Some(leaf)) => {
                let event = Event::from_canonical(&leaf.leaf).ok();
                if let Some((key, outcome)) = event.and_then(|it| select(&it)) {
                    outcomes.add(key, outcome);
                }
            }
            Ok(None) => {}
            // Just retry. If the error lasts, the clients time out and report that.
            Err(_) => world::sleep(READ_TIMEOUT).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A decision can be in the journal before its client knows the digest of the intent.
    #[tokio::test]
    async fn finds_an_outcome_that_came_before_the_question() {
        let outcomes = UntakenOutcomes::new();
        outcomes.add(1, Ok(()));
        outcomes.add(2, Err("aborted"));
        let minute = Duration::from_secs(60);
        assert_eq!(outcomes.take(&2, minute).await, Some(Err("aborted")));
        assert_eq!(outcomes.take(&1, minute).await, Some(Ok(())));
        assert_eq!(outcomes.take(&1, Duration::ZERO).await, None);
    }

    #[tokio::test]
    async fn wakes_the_client_that_waits() {
        let outcomes = Arc::new(UntakenOutcomes::new());
        let waiting = Arc::clone(&outcomes);
        let client = world::spawn(async move { waiting.take(&7, Duration::from_secs(60)).await });
        outcomes.add(7, Ok(()));
        assert_eq!(client.await.expect("no panic"), Some(Ok(())));
    }
}
