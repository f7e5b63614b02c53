//! Streams the journal's leaves in order, from this node's disk, and can wait for new ones.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;

use futures::Stream;
use redlatch_base::PeerIdentity;
use redlatch_proto::v1::{JournalLeaf, JournalRequest};
use redlatch_raft::machine::AppliedPosition;
use redlatch_store::Engine;
use tokio::sync::watch;
use tonic::Status;

use super::NodeContext;
use super::access::{self, RequiredAccess};
use crate::answer;

/// Most leaves that one read from disk returns.
const LEAVES_PER_READ: u64 = 256;

/// The stream of one call.
pub(super) type LeafResponses = Pin<Box<dyn Stream<Item = Result<JournalLeaf, Status>> + Send>>;

struct LeafStream<E: Engine> {
    context: Arc<NodeContext<E>>,
    caller: PeerIdentity,
    /// Position of the next leaf to read.
    next: u64,
    /// Whether to wait for new leaves at the end.
    follow: bool,
    /// Leaves that are read, and not sent yet.
    ready: VecDeque<JournalLeaf>,
    /// Changes when the node applies an entry.
    applied_positions: watch::Receiver<AppliedPosition>,
}

/// Leaves from the requested position on. With `follow` the stream continues until the caller
/// disconnects or is revoked, or the node stops.
pub(super) fn leaves<E: Engine>(
    context: &Arc<NodeContext<E>>,
    caller: PeerIdentity,
    request: &JournalRequest,
) -> LeafResponses {
    let stream = LeafStream {
        context: Arc::clone(context),
        caller,
        next: request.from,
        follow: request.follow,
        ready: VecDeque::new(),
        applied_positions: context.raft.watch_applied_position(),
    };
    Box::pin(futures::stream::try_unfold(stream, |mut stream| async move {
        let leaf = stream.next_leaf().await?;
        Ok(leaf.map(|leaf| (leaf, stream)))
    }))
}

impl<E: Engine> LeafStream<E> {
    /// The next leaf. `None` at the end.
    async fn next_leaf(&mut self) -> Result<Option<JournalLeaf>, Status> {
        loop {
            if let Some(leaf) = self.ready.pop_front() {
                return Ok(Some(leaf));
            }
            self.applied_positions.borrow_and_update();
            self.read_ahead()?;
            if !self.ready.is_empty() {
                continue;
            }
            if !self.follow || self.applied_positions.changed().await.is_err() {
                return Ok(None);
            }
        }
    }

    fn read_ahead(&mut self) -> Result<(), Status> {
        let leaves = self
            .context
            .raft
            .leaves(self.next, self.next.saturating_add(LEAVES_PER_READ))
            .map_err(|fault| answer::storage_status(&fault))?;
        // Check the access after the read, so that the caller gets no leaf that follows its own revocation.
        if !self.caller.role.is_in_roster() {
            self.context.raft.read(|state| access::check(&state.authority, &self.caller, RequiredAccess::Enrolled))?;
        }
        for leaf in leaves {
            self.ready.push_back(JournalLeaf { position: self.next, leaf });
            self.next += 1;
        }
        Ok(())
    }
}
