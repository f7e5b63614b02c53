//! The *watch* is the service's task that reads the organism's *facts* (served paths, subjects, missions) from the
//! nodes.
//! It reads them before each answer, and otherwise once a second. It also asks for an ingest when a branch has moved.
//!
//! A call gets facts from a read that began after its arrival. So a revocation or narrower paths hold for the next answer,
//! and nothing is answered without a majority of the nodes. Calls that arrive together share one read.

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

use super::backend::{Disk, Source};
use super::runtime::Runtime;
use crate::organism::{Facts, Reader, journal_head};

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
pub(super) struct Current {
    pub(super) facts: Facts,
    /// By repository: the commit that the journal has on the default branch.
    pub(super) landed: BTreeMap<String, String>,
}

type Reply = oneshot::Sender<Arc<Current>>;

/// The handle with which a call asks the [`Watch`] for current facts.
#[derive(Clone)]
pub(super) struct Asker(mpsc::Sender<Reply>);

impl Asker {
    /// Waits for the next read, and returns its result. `None` if the nodes have not confirmed the facts.
    pub(super) async fn current(&self) -> Option<Arc<Current>> {
        let (reply, current) = oneshot::channel();
        self.0.send(reply).await.ok()?;
        current.await.ok()
    }
}

/// What the watch knows about a default branch.
struct Branch {
    /// The journal's position and the ref for which `landed` was looked up. While both stay the same, `landed` is
    /// current.
    asked: (u64, String),
    /// The commit that the journal has on the branch.
    landed: Option<String>,
    /// When the watch last asked for an ingest.
    refreshed: Monotonic,
}

pub(super) struct Watch {
    client: Client,
    reader: Reader,
    runtime: Arc<Runtime<Disk>>,
    condition: Condition,
    build_alarm: BuildAlarm,
    waiting: mpsc::Receiver<Reply>,
    branches: BTreeMap<String, Branch>,
}

impl Watch {
    pub(super) fn new(
        client: &Client,
        runtime: Arc<Runtime<Disk>>,
        condition: Condition,
        build_alarm: BuildAlarm,
    ) -> (Watch, Asker) {
        let (asker, waiting) = mpsc::channel(WAITING_MAX);
        let client = client.with_deadline(NODES_TIMEOUT);
        (
            Watch {
                client,
                reader: Reader::default(),
                runtime,
                condition,
                build_alarm,
                waiting,
                branches: BTreeMap::new(),
            },
            Asker(asker),
        )
    }

    pub(super) async fn run(mut self) {
        let mut replies: Vec<Reply> = Vec::new();
        loop {
            match self.read().await {
                Ok(current) => {
                    self.condition.met();
                    let current = Arc::new(current);
                    replies
                        .drain(..)
                        .for_each(|it| it.send(Arc::clone(&current)).ignore("the receiver has stopped waiting"));
                }
                Err(reason) => {
                    self.condition.unmet(reason);
                    // Dropping the senders makes each waiting call get `None`.
                    replies.clear();
                }
            }
            // `recv_many` returns 0 at once if every `Asker` is dropped. Sleep then, or this loop would spin.
            if world::timeout(POLL_INTERVAL, self.waiting.recv_many(&mut replies, WAITING_MAX)).await == Ok(0) {
                world::sleep(POLL_INTERVAL).await;
            }
        }
    }

    async fn read(&mut self) -> Result<Current, String> {
        let client = self.client.for_call().await.map_err(|it| it.text)?;
        if let Some(warning) = self.build_alarm.update(client.rosters().roster()) {
            tracing::warn!("{warning}");
        }
        let facts = self.reader.read(&self.client).await.map_err(|it| it.text)?;
        self.runtime.backend().position.store(facts.position, Ordering::Relaxed);
        let sources = facts
            .repositories
            .iter()
            .map(|(name, it)| (name.clone(), Source { url: it.url.clone(), paths: it.paths.clone() }));
        self.runtime.serve(sources.collect());
        let mut landed = BTreeMap::new();
        for name in facts.repositories.keys() {
            landed.extend(self.follow(name, facts.position).await?.map(|it| (name.clone(), it)));
        }
        Ok(Current { facts, landed })
    }

    /// Returns the commit that the journal has on the default branch of the repository `name`. Asks for an ingest if a
    /// landing or a rollback has changed that commit, or if the interval between fetches has passed.
    async fn follow(&mut self, name: &str, position: u64) -> Result<Option<String>, String> {
        // The default branch is unknown until the first ingest has looked it up.
        let Some(reference) = self.runtime.backend().branch(name) else {
            return Ok(None);
        };
        let first = || Branch { asked: Default::default(), landed: None, refreshed: Monotonic::now() };
        let branch = self.branches.entry(name.to_owned()).or_insert_with(first);
        let asked = (position, reference);
        let landed_before = branch.landed.clone();
        if branch.asked != asked {
            branch.landed = journal_head(&self.client, name, &asked.1).await.map_err(|it| it.text)?;
            branch.asked = asked;
        }
        // Without a snapshot in memory, there is no interval, and so no regular fetch.
        let interval = self.runtime.published(name).ok().map(|it| match &branch.landed {
            Some(landed) if *landed != it.snapshot.snapshot.commit().to_string() => LAGGING_INTERVAL,
            _ => FETCH_INTERVAL,
        });
        if branch.landed != landed_before || interval.is_some_and(|it| branch.refreshed.elapsed() >= it) {
            branch.refreshed = Monotonic::now();
            self.runtime.refresh(name);
        }
        Ok(branch.landed.clone())
    }
}
