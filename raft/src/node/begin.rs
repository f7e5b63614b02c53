//! Begins the journal by writing the first entry of the Raft log. A development organism begins by itself. A
//! production organism begins only when [`RaftNode::begin`] is called on a node. Its other nodes get the log from
//! there. A new history of the journal begins by itself on all restored nodes.
//!
//! An empty disk can also be a wiped one. So in production it takes part only after every other
//! voter has confirmed that it remembers nothing of this disk. As a result, two wiped nodes of three never begin
//! a second journal, and they elect no leader that lacks entries. The same holds for a disk that was
//! restored from a backup, because it may have been restored before.

use std::sync::Arc;
use std::time::Duration;

use redlatch_base::world;
use redlatch_store::Engine;
use redlatch_types::NodeId;
use redlatch_types::records::OrganismKind;

use super::{RaftNode, StartError};
use crate::planted::Bug;
use crate::shared::{Raft, SharedNode};
use crate::tasks::hello;

/// How many times `begin` checks whether the first entry is on disk, before it gives up.
const ENTRY_CHECKS_MAX: u32 = 40;
/// Pause between two of these checks.
const ENTRY_PAUSE: Duration = Duration::from_millis(50);

/// Why a node does not begin the journal.
#[derive(Debug, thiserror::Error)]
pub enum BeginError {
    /// The node waits for the journal of the others: its disk is new, or the genesis does not name
    /// it.
    #[error("this node only receives the journal from other nodes")]
    ReceivesOnly,
    /// Another node may remember a journal that this disk has lost.
    #[error("not every node has confirmed the empty disk of this node yet")]
    DiskUnconfirmed,
    /// This node has voted for another one, which has not sent the first entry.
    #[error("another node began the journal, and has not sent it yet")]
    NoEntry,
    /// openraft did not write the first entry.
    #[error(transparent)]
    Consensus(#[from] StartError),
}

impl<E: Engine> RaftNode<E> {
    /// Whether the journal of this node has begun: its log has an entry, or the store was restored
    /// from a backup.
    pub fn has_begun(&self) -> bool {
        self.shared.log_store.durable().last.is_some() || self.shared.is_restored()
    }

    /// Returns the voters that have not confirmed the disk of this node yet. Until all have confirmed it, this node
    /// takes no part in elections.
    pub fn unconfirmed_by(&self) -> Vec<NodeId> {
        let voters = self.shared.unconfirmed_by();
        voters.iter().copied().map(NodeId).collect()
    }

    /// Whether this node comes back with a new disk (`Rejoin`). It then waits for the journal of the
    /// others, and does not answer their questions about their own disks (`Hello`).
    pub fn has_new_disk(&self) -> bool {
        !self.shared.machine.roster_covers_disk()
    }

    /// Begins the journal of a production organism. The caller checks first that every party has
    /// agreed. Changes nothing if the journal has begun. Several nodes may do this at once, because
    /// all write the same first entry.
    ///
    /// # Errors
    /// [`BeginError`]. A repeat is safe.
    pub async fn begin(&self) -> Result<(), BeginError> {
        if self.has_begun() {
            return Ok(());
        }
        if !self.shared.machine.counts_for_majority() {
            return Err(BeginError::ReceivesOnly);
        }
        if !self.shared.is_disk_confirmed() {
            return Err(BeginError::DiskUnconfirmed);
        }
        let begun = initialize(&self.shared, &self.raft).await;
        // Ignore an error if the log is initialized anyway, because another call may have been faster.
        if !matches!(self.raft.is_initialized().await, Ok(true)) {
            begun?;
        }
        // Wait for the entry. If this node has voted for another node, openraft has written nothing here, and that node
        // sends the entry.
        for _ in 0..ENTRY_CHECKS_MAX {
            if self.has_begun() {
                return Ok(());
            }
            world::sleep(ENTRY_PAUSE).await;
        }
        Err(BeginError::NoEntry)
    }
}

/// Prepares a node with an empty log when it starts. A development node writes the first entry at once. Other nodes
/// first have their disk confirmed, and a restored node then writes the first entry.
pub(super) async fn at_start<E: Engine>(
    shared: &Arc<SharedNode<E>>,
    raft: &Raft<E>,
    kind: OrganismKind,
) -> Result<(), StartError> {
    match kind {
        _ if shared.is_restored() && !Bug::RestoredUnconfirmed.planted() => {
            confirm_if_empty(shared, Some(raft.clone()));
        }
        OrganismKind::Development => initialize(shared, raft).await?,
        // The journal begins with `RaftNode::begin` on any node. The others get it from there.
        OrganismKind::Production => confirm_if_empty(shared, None),
    }
    Ok(())
}

/// Lets a voter with an empty log take part only after every other voter has confirmed the disk.
/// If `raft` is given, the node then writes the first entry.
fn confirm_if_empty<E: Engine>(shared: &Arc<SharedNode<E>>, raft: Option<Raft<E>>) {
    if !shared.machine.counts_for_majority() || shared.log_store.durable().last.is_some() {
        return;
    }
    let mut others = shared.seats().voters;
    others.remove(&shared.own_id);
    shared.set_unconfirmed_by(others);
    let shared = Arc::clone(shared);
    world::spawn(async move {
        hello::confirm_empty_disk(&shared).await;
        let Some(raft) = raft.filter(|_| shared.is_disk_confirmed()) else {
            return;
        };
        // This fails if another node has written the first entry meanwhile.
        if let Err(error) = initialize(&shared, &raft).await {
            tracing::debug!(%error, "this node does not write the first entry");
        }
    });
}

/// Writes the first entry of an empty log: the voters of the first roster. All nodes would write the
/// same entry, so any of them may do it. A node that joins or comes back gets its log from the
/// others.
async fn initialize<E: Engine>(shared: &SharedNode<E>, raft: &Raft<E>) -> Result<(), StartError> {
    let seats = shared.seats();
    let consensus_error = |error: &dyn std::fmt::Display| StartError::Consensus(error.to_string());
    if !shared.machine.counts_for_majority() || raft.is_initialized().await.map_err(|error| consensus_error(&error))? {
        return Ok(());
    }
    raft.initialize(seats.voters).await.map_err(|error| consensus_error(&error))
}
