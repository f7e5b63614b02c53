//! Reads the journal for the demo: leaf by leaf from any node, or completely from one node.

use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_client::tail::Tail;
use redlatch_link::nodes::Nodes;
use redlatch_proto::v1::JournalLeaf;
use redlatch_types::Canonical;
use redlatch_types::event::Event;

/// How long a node may take to send its whole journal, and each leaf of it.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// An event, and its position in the journal.
pub(super) struct EventAt {
    pub(super) at: u64,
    pub(super) event: Event,
}

#[derive(PartialEq)]
pub(super) struct DemoLeaf {
    pub(super) event: Event,
    bytes: Vec<u8>,
}

/// Reads the journal from a position on.
pub(super) struct DemoJournal(Tail);

impl DemoJournal {
    /// Starts at position `next`.
    pub(super) fn new(nodes: Nodes, next: u64) -> DemoJournal {
        DemoJournal(Tail::new(&nodes, next))
    }

    /// The next position to read.
    pub(super) fn position(&self) -> u64 {
        self.0.position()
    }

    /// The next leaf, or `None` if there is none within `wait`.
    ///
    /// # Errors
    /// [`Failure`] if a node answers with an error that a retry cannot fix, or if a leaf is not an event.
    pub(super) async fn next(&mut self, wait: Duration) -> Result<Option<EventAt>, Failure> {
        let leaf = self.0.next(Monotonic::now().plus(wait)).await?;
        leaf.map(|leaf| Ok(EventAt { at: leaf.position, event: decode(&leaf)? })).transpose()
    }
}

/// Every leaf of the first node that answers, in order, with its bytes.
///
/// # Errors
/// [`Failure`] if the stream breaks or a leaf is not an event.
pub(super) async fn read_all_leaves(nodes: &Nodes) -> Result<Vec<DemoLeaf>, Failure> {
    let from = 0;
    let follow = false;
    let mut stream = nodes.journal(from, follow, READ_TIMEOUT).await?;
    let mut leaves = Vec::new();
    loop {
        let leaf = world::timeout(READ_TIMEOUT, stream.message()).await;
        match leaf {
            Ok(Ok(Some(leaf))) => leaves.push(DemoLeaf { event: decode(&leaf)?, bytes: leaf.leaf }),
            Ok(Ok(None)) => return Ok(leaves),
            Ok(Err(status)) => return Err(broken(status.message())),
            Err(late) => return Err(broken(&late.to_string())),
        }
    }
}

fn decode(leaf: &JournalLeaf) -> Result<Event, Failure> {
    Event::from_canonical(&leaf.leaf).map_err(|fault| broken(&format!("leaf {} is no event: {fault}", leaf.position)))
}

fn broken(why: &str) -> Failure {
    Failure::new(ExitCode::Error, format!("the journal cannot be read: {why}"))
}
