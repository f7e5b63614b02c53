//! Reads the leaves of the journal as events, for `redlatch journal tail`. The leaves are not verified.

use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::Monotonic;
use redlatch_proto::v1::JournalLeaf;
use redlatch_types::Canonical;
use redlatch_types::event::Event;

use crate::answer::LeafView;
use crate::client::Client;
use crate::describe;
use crate::failure::Failure;
use crate::progress::Progress;
use crate::tail::{Tail, TailPoll};

/// How many leaves are read if the caller names no position.
const DEFAULT_LEAVES: u64 = 20;
/// How long to wait without any answer before reporting it.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(3);

/// Reads the leaves of the journal, from a position on.
pub struct LeafReader {
    client: Client,
    tail: Tail,
    follow: bool,
}

impl Client {
    /// Starts reading at position `from`, or at the latest few leaves if `from` is `None`. If `follow` is true, the
    /// reader waits for new leaves at the end of the journal.
    pub async fn leaves(&self, from: Option<u64>, follow: bool) -> Result<LeafReader, Failure> {
        let client = self.for_call().await?;
        let from = match from {
            Some(from) => from,
            None => {
                let size = client.signed_status().await?.record().tree_size;
                size.saturating_sub(DEFAULT_LEAVES)
            }
        };
        let tail = if follow { Tail::new(&client.nodes, from) } else { Tail::until_end(&client.nodes, from) };
        Ok(LeafReader { client, tail, follow })
    }
}

impl LeafReader {
    /// Returns the next leaf. At the end of the journal, waits for a new leaf if `follow` was set, and otherwise
    /// returns `None`.
    ///
    /// # Errors
    /// [`Failure`] if this build cannot read the leaf. Without `follow`, also if no node answers.
    pub async fn next(&mut self) -> Result<Option<LeafView>, Failure> {
        // Each leaf gets the full deadline, however many leaves there are.
        let timeout = if self.follow { SILENCE_TIMEOUT } else { self.client.deadline() };
        // Whether the nodes are silent, and the user was told so. Each silence is reported only once.
        let mut is_silent = false;
        loop {
            match self.tail.poll(Monotonic::now().plus(timeout)).await? {
                TailPoll::Leaf(leaf) => return read(&leaf).map(Some),
                TailPoll::NoNewLeaf if self.follow => is_silent = false,
                TailPoll::NoNewLeaf => return Ok(None),
                TailPoll::Unreachable(error) if self.follow => {
                    if !is_silent {
                        self.client.report(Progress::NoNode(error.to_string()));
                    }
                    is_silent = true;
                }
                TailPoll::Unreachable(error) => {
                    let next = self.tail.position();
                    return Err(Failure::from(error).hint(format!("continue with --from {next}")));
                }
            }
        }
    }
}

fn read(leaf: &JournalLeaf) -> Result<LeafView, Failure> {
    let event = Event::from_canonical(&leaf.leaf).map_err(|fault| {
        let text = format!("this version of redlatch cannot read leaf {}: {fault}", leaf.position);
        Failure::new(ExitCode::Error, text).hint("install the version that the nodes run")
    })?;
    Ok(LeafView { position: leaf.position.into(), event_view: describe::event_view(&event) })
}
