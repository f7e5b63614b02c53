//! Follows the journal from any node, leaf by leaf.

use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_link::nodes::{CallError, Nodes};
use redlatch_proto::v1::JournalLeaf;
use tonic::Streaming;

use crate::failure::Failure;

/// Pause before a stream is opened again.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How long a node may send nothing before another one is used. The node may be stuck or behind.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(1);

/// Reads the journal from a position on.
pub struct Tail {
    nodes: Nodes,
    next: u64,
    /// Whether to wait for new leaves at the end of the journal.
    follow: bool,
    stream: Option<Streaming<JournalLeaf>>,
    /// When the stream was opened, or delivered its last leaf.
    last_message: Monotonic,
}

/// The result of waiting for the next leaf.
pub enum TailPoll {
    /// The next leaf.
    Leaf(JournalLeaf),
    /// A node answers, but has no new leaf.
    NoNewLeaf,
    /// No node answers.
    Unreachable(CallError),
}

impl Tail {
    /// Starts at position `next`. When this reader switches to another node, other users of `nodes` are not affected.
    pub fn new(nodes: &Nodes, next: u64) -> Tail {
        Tail { nodes: nodes.with_own_preference(), next, follow: true, stream: None, last_message: Monotonic::now() }
    }

    /// Like [`Tail::new`], but stops at the current end of the journal.
    pub fn until_end(nodes: &Nodes, next: u64) -> Tail {
        Tail { follow: false, ..Tail::new(nodes, next) }
    }

    /// The next position to read.
    pub fn position(&self) -> u64 {
        self.next
    }

    /// The next leaf, or `None` if no leaf arrives before the deadline `until`.
    ///
    /// # Errors
    /// [`Failure`] for an error that a retry cannot fix.
    pub async fn next(&mut self, until: Monotonic) -> Result<Option<JournalLeaf>, Failure> {
        match self.poll(until).await? {
            TailPoll::Leaf(leaf) => Ok(Some(leaf)),
            TailPoll::NoNewLeaf | TailPoll::Unreachable(_) => Ok(None),
        }
    }

    /// Like [`Tail::next`], but also says whether a node answers. If a stream ends or is quiet for too long, continues
    /// on another node at the same position.
    ///
    /// # Errors
    /// [`Failure`] for an error that a retry cannot fix.
    pub async fn poll(&mut self, until: Monotonic) -> Result<TailPoll, Failure> {
        let mut last_outage = None;
        loop {
            let left = until.since(Monotonic::now());
            if left.is_zero() {
                return Ok(last_outage.map_or(TailPoll::NoNewLeaf, TailPoll::Unreachable));
            }
            let stream = match &mut self.stream {
                Some(stream) => stream,
                None => match self.nodes.journal(self.next, self.follow, left).await {
                    Ok(stream) => {
                        self.last_message = Monotonic::now();
                        last_outage = None;
                        self.stream.insert(stream)
                    }
                    Err(error @ CallError::Unavailable(_)) => {
                        last_outage = Some(error);
                        world::sleep(RETRY_PAUSE.min(left)).await;
                        continue;
                    }
                    Err(other) => return Err(other.into()),
                },
            };
            let silence_left = SILENCE_TIMEOUT.saturating_sub(self.last_message.elapsed());
            match world::timeout(left.min(silence_left), stream.message()).await {
                Ok(Ok(Some(leaf))) => {
                    self.last_message = Monotonic::now();
                    self.next = leaf.position.saturating_add(1);
                    return Ok(TailPoll::Leaf(leaf));
                }
                // The end of the journal, and new leaves are not wanted.
                Ok(Ok(None)) if !self.follow => return Ok(TailPoll::NoNewLeaf),
                // The caller's deadline has passed.
                Err(_) if left <= silence_left => return Ok(TailPoll::NoNewLeaf),
                // The node has sent nothing for `SILENCE_TIMEOUT`.
                Err(_) => self.switch_node(),
                // The stream has ended or failed.
                Ok(_) => {
                    self.switch_node();
                    world::sleep(RETRY_PAUSE.min(left)).await;
                }
            }
        }
    }

    /// Switches to another node.
    fn switch_node(&mut self) {
        self.stream = None;
        self.nodes.prefer_next_node();
    }
}
