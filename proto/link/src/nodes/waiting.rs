//! Lets an idle service wait at the nodes, so that it need not repeat its calls.
//!
//! There are two ways to wait. An idle caller can allow the leader to delay its answer until there is work (long
//! polling). A follower at the end of the journal starts an [`EndWatch`], which keeps a stream open to every node until
//! a new leaf arrives.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use redlatch_base::Ignore;
use redlatch_base::world::{self, JoinHandle, Monotonic};
use redlatch_proto::v1;
use tonic::{Request, Streaming};

use super::{ATTEMPT_TIMEOUT, Client, Nodes};

/// Metadata key by which a caller lets the leader delay its answer, in milliseconds.
const WAIT_KEY: &str = "redlatch-wait-ms";
/// How long the leader may delay an answer. An election takes longer than this, so the wait does not make a caller
/// slower to find a new leader.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// How long a node may delay its list of rollbacks. The gate asks every node, so an election does not matter.
const ROLLBACK_WAIT_MAX: Duration = Duration::from_secs(4);
/// Shortest time between the starts of two watches. A busy journal or an offline node ends each watch early.
const WATCH_INTERVAL_MIN: Duration = Duration::from_secs(5);

/// How long a caller with this much time lets the leader delay its answer.
pub(super) fn idle_wait(is_idle: bool, time_left: Duration) -> Duration {
    if is_idle && time_left > 2 * WAIT_MAX { WAIT_MAX } else { Duration::ZERO }
}

/// Turns a request for the pair of a message and an allowed wait into a request for the message, with the wait in its
/// metadata. Callers pass the wait in this way because a closure that captured it would not be `Send`.
pub(super) fn with_wait<Q>(request: Request<(Q, Duration)>) -> Request<Q> {
    let (message, wait) = request.into_inner();
    let mut request = Request::new(message);
    let milliseconds = u64::try_from(wait.as_millis()).unwrap_or_default();
    request.metadata_mut().insert(WAIT_KEY, milliseconds.into());
    request
}

/// How long the caller lets the leader delay its answer to this request: at most one second, and zero if it has not said so.
pub fn allowed_wait<Q>(request: &Request<Q>) -> Duration {
    allowed_rollback_wait(request).min(WAIT_MAX)
}

/// Like [`allowed_wait`], but at most four seconds.
pub fn allowed_rollback_wait<Q>(request: &Request<Q>) -> Duration {
    let milliseconds = request.metadata().get(WAIT_KEY).and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    Duration::from_millis(milliseconds.unwrap_or_default()).min(ROLLBACK_WAIT_MAX)
}

/// Tells a follower whether it can skip polling, because no node has a new leaf. It watches every node, so that one
/// silent node cannot hide a leaf. The watch ends at the first new leaf, or when a stream fails.
pub(crate) struct EndWatch {
    position: u64,
    started: Monotonic,
    /// Whether every node has opened its stream, and no node has sent anything.
    is_quiet: Arc<AtomicBool>,
    task: JoinHandle<()>,
}

impl EndWatch {
    /// Begins to wait for the leaf at this position.
    pub(crate) fn start(nodes: &Nodes, position: u64) -> EndWatch {
        let clients = nodes.0.peers.iter().map(|peer| peer.client.clone()).collect();
        let is_quiet = Arc::new(AtomicBool::new(false));
        let task = world::spawn(watch(clients, position, Arc::clone(&is_quiet)));
        EndWatch { position, started: Monotonic::now(), is_quiet, task }
    }

    /// Whether no node has a leaf at this position.
    pub(crate) fn is_quiet_at(&self, position: u64) -> bool {
        self.position == position && self.is_quiet.load(Ordering::Relaxed)
    }

    /// Whether a follower at this position should start another watch.
    pub(crate) fn needs_restart(&self, position: u64) -> bool {
        !self.is_quiet_at(position) && self.started.elapsed() >= WATCH_INTERVAL_MIN
    }
}

impl Drop for EndWatch {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn watch(clients: Vec<Client>, position: u64, is_quiet: Arc<AtomicBool>) {
    let opening: Vec<_> = clients.into_iter().map(|client| open_stream(client, position)).collect();
    let streams: Option<Vec<_>> = join_all(opening).await.into_iter().collect();
    let Some(streams) = streams else {
        return;
    };
    let mut messages: FuturesUnordered<_> = streams.into_iter().map(first_message).collect();
    is_quiet.store(true, Ordering::Relaxed);
    messages.next().await;
    is_quiet.store(false, Ordering::Relaxed);
}

async fn open_stream(mut client: Client, from: u64) -> Option<Streaming<v1::JournalLeaf>> {
    let opened = world::timeout(ATTEMPT_TIMEOUT, client.journal(v1::JournalRequest { from, follow: true })).await;
    Some(opened.ok()?.ok()?.into_inner())
}

async fn first_message(mut stream: Streaming<v1::JournalLeaf>) {
    stream.message().await.ignore("a leaf, an error and the end of the stream all mean that the reader must ask again");
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn only_an_idle_caller_with_enough_time_lets_the_leader_wait() {
        let allowed = |is_idle, time_left| allowed_wait(&with_wait(Request::new(((), idle_wait(is_idle, time_left)))));
        assert_eq!(allowed(true, ATTEMPT_TIMEOUT), WAIT_MAX);
        assert_eq!(allowed(false, ATTEMPT_TIMEOUT), Duration::ZERO);
        assert_eq!(allowed(true, WAIT_MAX), Duration::ZERO);
        assert_eq!(allowed_wait(&Request::new(())), Duration::ZERO, "a caller that allows no wait");
        assert_eq!(allowed_wait(&with_wait(Request::new(((), 60 * WAIT_MAX)))), WAIT_MAX);
        assert_eq!(allowed_rollback_wait(&with_wait(Request::new(((), 60 * WAIT_MAX)))), ROLLBACK_WAIT_MAX);
    }
}
