//! Reads the served paths, subjects and missions from the nodes: before each answer, and otherwise once a second. It
//! also asks for an ingest when a branch has moved.
//!
//! A call gets facts from a read that began after its arrival. So a revocation or narrower paths hold for the next
//! answer, and nothing is answered without a majority of the nodes. Calls that arrive together share one read.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Client;
use redlatch_service::build_alarm::BuildAlarm;
use redlatch_service::diagnostics::Condition;
use tokio::sync::{mpsc, oneshot};

use super::backend::{DiskBackend, IngestSource};
use super::runtime::Runtime;
use crate::organism::{FactsReader, JournalFacts, landed_tip};

/// How often the facts are read without a call.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long the nodes may take for one read.
const NODES_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a repository is fetched while its snapshot is of another commit than the journal has on the branch.
const LAGGING_INTERVAL: Duration = Duration::from_secs(5);
/// How often it is fetched otherwise. This is needed because the journal does not record moves of a branch that no git
/// gate protects.
const FETCH_INTERVAL: Duration = Duration::from_secs(60);
/// The most calls that are queued for the next read. Further calls wait until the queue has room.
const WAITING_MAX: usize = 256;

/// The result of one read from the nodes.
pub(super) struct CurrentFacts {
    pub(super) facts: JournalFacts,
    /// By repository: the commit that the journal has on the default branch.
    pub(super) landed: BTreeMap<String, String>,
}

type FactsReply = oneshot::Sender<Arc<CurrentFacts>>;

/// The handle with which a call asks the [`FactsWatcher`] for current facts.
#[derive(Clone)]
pub(super) struct FactsHandle(mpsc::Sender<FactsReply>);

impl FactsHandle {
    /// Waits for the next read, and returns its result. `None` if the nodes have not confirmed the facts.
    pub(super) async fn current(&self) -> Option<Arc<CurrentFacts>> {
        let (reply, current) = oneshot::channel();
        self.0.send(reply).await.ok()?;
        current.await.ok()
    }
}

struct WatchedBranch {
    /// `landed` is current while the lookup would be the same.
    last_lookup: TipLookup,
    /// The commit that the journal has on the branch.
    landed: Option<String>,
    /// When the watcher last asked for an ingest.
    refreshed: Monotonic,
}

/// The journal's position and the ref for which a tip is looked up.
#[derive(Default, PartialEq)]
struct TipLookup {
    position: u64,
    reference: String,
}

pub(super) struct FactsWatcher {
    client: Client,
    reader: FactsReader,
    runtime: Arc<Runtime<DiskBackend>>,
    condition: Condition,
    build_alarm: BuildAlarm,
    waiting: mpsc::Receiver<FactsReply>,
    branches: BTreeMap<String, WatchedBranch>,
}

impl FactsWatcher {
    pub(super) fn new(
        client: &Client,
        runtime: Arc<Runtime<DiskBackend>>,
        condition: Condition,
        build_alarm: BuildAlarm,
    ) -> (FactsWatcher, FactsHandle) {
        let (facts_handle, waiting) = mpsc::channel(WAITING_MAX);
        let client = client.with_deadline(NODES_TIMEOUT);
        (
            FactsWatcher {
                client,
                reader: FactsReader::default(),
                runtime,
                condition,
                build_alarm,
                waiting,
                branches: BTreeMap::new(),
            },
            FactsHandle(facts_handle),
        )
    }

    pub(super) async fn run(mut self) {
        let mut replies: Vec<FactsReply> = Vec::new();
        loop {
            match self.read().await {
                Ok(current) => {
                    self.condition.met();
                    let current = Arc::new(current);
                    replies
                        .drain(..)
                        .for_each(|reply| reply.send(Arc::clone(&current)).ignore("the receiver has stopped waiting"));
                }
                Err(reason) => {
                    self.condition.unmet(reason);
                    // Dropping the senders makes each waiting call get `None`.
                    replies.clear();
                }
            }
            // `recv_many` returns 0 at once if every `FactsHandle` is dropped. Sleep then, or this loop would spin.
            if world::timeout(POLL_INTERVAL, self.waiting.recv_many(&mut replies, WAITING_MAX)).await == Ok(0) {
                world::sleep(POLL_INTERVAL).await;
            }
        }
    }

    async fn read(&mut self) -> Result<CurrentFacts, String> {
        let client = self.client.for_call().await.map_err(|it| it.text)?;
        if let Some(warning) = self.build_alarm.update(client.rosters().roster()) {
            tracing::warn!("{warning}");
        }
        let facts = self.reader.read(&self.client).await.map_err(|it| it.text)?;
        self.runtime.backend().position.store(facts.position, Ordering::Relaxed);
        let sources = facts.repositories.iter().map(|(name, served)| {
            (name.clone(), IngestSource { url: served.url.clone(), paths: served.paths.clone() })
        });
        self.runtime.serve(sources.collect());
        let mut landed = BTreeMap::new();
        for name in facts.repositories.keys() {
            landed.extend(self.follow(name, facts.position).await?.map(|it| (name.clone(), it)));
        }
        Ok(CurrentFacts { facts, landed })
    }

    /// Returns the commit that the journal has on the default branch of the repository `name`. Asks for an ingest if a
    /// landing or a rollback has changed that commit, or if the interval between fetches has passed.
    async fn follow(&mut self, name: &str, position: u64) -> Result<Option<String>, String> {
        // The default branch is unknown until the first ingest has looked it up.
        let Some(reference) = self.runtime.backend().branch(name) else {
            return Ok(None);
        };
        let first = || WatchedBranch { last_lookup: TipLookup::default(), landed: None, refreshed: Monotonic::now() };
        let branch = self.branches.entry(name.to_owned()).or_insert_with(first);
        let lookup = TipLookup { position, reference };
        let landed_before = branch.landed.clone();
        if branch.last_lookup != lookup {
            branch.landed = landed_tip(&self.client, name, &lookup.reference).await.map_err(|it| it.text)?;
            branch.last_lookup = lookup;
        }
        // Without a snapshot in memory, there is no interval, and so no regular fetch.
        let interval = self.runtime.published(name).ok().map(|published| match &branch.landed {
            Some(landed) if *landed != published.snapshot.snapshot.commit().to_string() => LAGGING_INTERVAL,
            _ => FETCH_INTERVAL,
        });
        if branch.landed != landed_before || interval.is_some_and(|it| branch.refreshed.elapsed() >= it) {
            branch.refreshed = Monotonic::now();
            self.runtime.refresh(name);
        }
        Ok(branch.landed.clone())
    }
}
