//! Gives every node the whole journal.
//!
//! A node that installs a snapshot skips the leaves below it, and fetches them from
//! its peers. They are right if they lead to the root of the applied state. The snapshot has proven that state once, so
//! it does not matter who has signed the snapshot, or who has left since.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use redlatch_base::routine::{Routine, RoutinePlan, Routines};
use redlatch_base::world;
use redlatch_journal::IndexKey;
use redlatch_proto::v1;
use redlatch_store::{Durability, Engine, StorageFault, WriteBatch};
use redlatch_types::event::Event;
use redlatch_types::tree::{Frontier, NodeIndex};
use redlatch_types::{Canonical, Digest, NodeId, merkle};
use tonic::Status;

use crate::alarm::FatalCause;
use crate::apply::record::LeafGap;
use crate::archive::{self, Archive};
use crate::shared::SharedNode;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(300);
const LEAVES_DEADLINE: Duration = Duration::from_secs(10);
const LEAVES_PER_FETCH_MAX: u64 = 4_096;
const LEAVES_PER_FETCH_MIN: u64 = 64;
/// Overdue for as long as leaves are missing.
const CATCH_UP: RoutinePlan = RoutinePlan { patience: Duration::ZERO, ..RoutinePlan::new("history", "") };

/// The number of leaves that this node has, or 0 while it has a gap.
pub(crate) fn whole_size<E: Engine>(shared: &SharedNode<E>) -> u64 {
    // Read the size first: a snapshot records its gap before it raises the size.
    let size = shared.machine.applied_position().size;
    if shared.machine.gap().is_some() { 0 } else { size }
}

/// Asks every peer. Returns the nodes, this one included, that answer and have the whole journal.
pub(crate) async fn nodes_with_whole_journal<E: Engine>(shared: &SharedNode<E>) -> BTreeSet<NodeId> {
    // A peer below this node's snapshot may need that snapshot, and then has a gap.
    let needed = (*shared.machine.watch_snapshot_size().borrow()).max(1);
    let ask = async |peer| {
        let connections = &shared.connections;
        let mut client = connections.control(peer).ok()?;
        let message = v1::HeadsRequest { sender: shared.own_id, ..v1::HeadsRequest::default() };
        let answer =
            connections.call(peer, ANSWER_TIMEOUT, message, |request| async move { client.heads(request).await });
        // During an upgrade, a peer may not say how much it has.
        answer.await.ok()?.whole_size.is_none_or(|it| it >= needed).then_some(peer)
    };
    let peers = join_all(shared.connections.peers().into_iter().map(ask)).await;
    let own = (whole_size(shared) >= needed).then_some(shared.own_id);
    peers.into_iter().flatten().chain(own).map(NodeId).collect()
}

/// Fills each gap. Runs until the process ends.
pub(crate) async fn fetch_missing_leaves<E: Engine>(shared: Arc<SharedNode<E>>, routines: Routines) {
    let mut snapshots = shared.machine.watch_snapshot_size();
    loop {
        if shared.machine.gap().is_some()
            && let Err(fault) = fill_gap(&shared, &routines.add(CATCH_UP, "")).await
        {
            return shared.alarm.raise(FatalCause::Storage(fault));
        }
        if snapshots.changed().await.is_err() {
            return;
        }
    }
}

#[derive(Debug, thiserror::Error)]
enum FillError {
    #[error(transparent)]
    Storage(#[from] StorageFault),
    #[error("{0}")]
    Unanswered(String),
    #[error("the leaves of a peer do not match the proven root")]
    OtherTree,
}

/// How far a download is. It outlasts a lost connection and a newer snapshot.
struct LeafDownload {
    frontier: Frontier,
    /// Falls after a failure, so that a slow link also gets its leaves in time.
    leaves_per_fetch: u64,
}

/// Fetches from one peer after another until the node has no gap. The leaves are written at once, but the gap on disk
/// is closed only when the root matches.
async fn fill_gap<E: Engine>(shared: &SharedNode<E>, routine: &Routine) -> Result<(), StorageFault> {
    let archive = Archive::new(shared.log_store.engine().clone());
    let mut partial_download = None;
    let mut turn = 0;
    let mut cause = String::new();
    while let Some(gap) = shared.machine.gap() {
        routine.note(Err(format!("lacks {} old leaves of the journal{cause}", gap.to - gap.from)));
        let download = match &mut partial_download {
            Some(download) => download,
            None => partial_download.insert(LeafDownload {
                frontier: frontier_at(&archive, gap.from)?,
                leaves_per_fetch: LEAVES_PER_FETCH_MAX,
            }),
        };
        let peers = Vec::from_iter(shared.connections.peers());
        let result = match peers.get(turn % peers.len().max(1)) {
            _ if download.frontier.size() >= gap.to => {
                verify_and_close_gap(shared, &archive, &download.frontier, gap).await
            }
            Some(peer) => fetch_some(shared, &archive, download, *peer, gap.to).await,
            None => Err(FillError::Unanswered("this node has no peers".to_owned())),
        };
        match result {
            Ok(()) => cause.clear(),
            Err(FillError::Storage(fault)) => return Err(fault),
            Err(error) => {
                cause = format!(": {error}");
                if matches!(error, FillError::OtherTree) {
                    partial_download = None;
                }
                turn += 1;
                world::sleep(RETRY_PAUSE).await;
            }
        }
    }
    Ok(())
}

async fn fetch_some<E: Engine>(
    shared: &SharedNode<E>,
    archive: &Archive<E>,
    download: &mut LeafDownload,
    peer: u64,
    end: u64,
) -> Result<(), FillError> {
    let from = download.frontier.size();
    let fetched = fetch_leaves(shared, peer, from, end.min(from + download.leaves_per_fetch)).await;
    let next = if fetched.is_ok() { download.leaves_per_fetch * 2 } else { download.leaves_per_fetch / 4 };
    download.leaves_per_fetch = next.clamp(LEAVES_PER_FETCH_MIN, LEAVES_PER_FETCH_MAX);
    let leaves =
        fetched.map_err(|status| FillError::Unanswered(format!("node {peer} sends none: {}", status.code())))?;
    if leaves.is_empty() {
        return Err(FillError::Unanswered(format!("node {peer} does not have them either")));
    }
    let batch = leaf_batch(archive, &mut download.frontier, leaves)?;
    Ok(archive.engine().write(batch, Durability::Buffered).await?)
}

/// Closes the gap if its leaves, followed by those that this node has applied since, give the applied root.
async fn verify_and_close_gap<E: Engine>(
    shared: &SharedNode<E>,
    archive: &Archive<E>,
    fetched: &Frontier,
    gap: LeafGap,
) -> Result<(), FillError> {
    let applied = shared.machine.read(|state| state.log.frontier.clone());
    let mut frontier = fetched.clone();
    while frontier.size() < applied.size() {
        let end = applied.size().min(frontier.size() + LEAVES_PER_FETCH_MAX);
        let own = archive.leaves(frontier.size(), end, usize::MAX)?;
        if own.is_empty() {
            return Err(FillError::Unanswered("its newest leaves are not stored yet".to_owned()));
        }
        own.iter().for_each(|leaf| frontier.append(merkle::leaf_hash(leaf), &mut Vec::new()));
    }
    if frontier.size() > applied.size() {
        return Err(FillError::Unanswered("its snapshot is not applied yet".to_owned()));
    }
    if frontier.root() != applied.root() {
        return Err(FillError::OtherTree);
    }
    shared.machine.close_gap(gap).await?;
    // The tree is complete again. Check the tree heads that could not be compared with it before.
    shared.cosigner.announce(shared.machine.applied_position().size, None);
    Ok(())
}

async fn fetch_leaves<E: Engine>(
    shared: &SharedNode<E>,
    peer: u64,
    from: u64,
    to: u64,
) -> Result<Vec<Vec<u8>>, Status> {
    let connections = &shared.connections;
    let mut client = connections.bulk(peer)?;
    let message = v1::LeavesRequest { sender: shared.own_id, from, to };
    let answer =
        connections.call(peer, LEAVES_DEADLINE, message, |request| async move { client.leaves(request).await });
    let answer = answer.await?;
    let requested = usize::try_from(to - from).unwrap_or(usize::MAX);
    if answer.leaves.len() > requested {
        return Err(Status::invalid_argument("the peer sent more leaves than requested"));
    }
    Ok(answer.leaves)
}

/// Returns the subtree roots of this node's first `size` leaves.
fn frontier_at<E: Engine>(archive: &Archive<E>, size: u64) -> Result<Frontier, StorageFault> {
    let missing = || StorageFault::Corrupt {
        what: "journal".into(),
        detail: format!("a node of the tree of {size} leaves is missing"),
    };
    archive.frontier(size)?.ok_or_else(missing)
}

/// Returns the batch that stores fetched leaves, and appends them to `frontier`.
///
/// The index must point to the last leaf of each key. Fetched leaves are older than those after the snapshot, so they
/// never overwrite a higher position.
fn leaf_batch<E: Engine>(
    archive: &Archive<E>,
    frontier: &mut Frontier,
    leaves: Vec<Vec<u8>>,
) -> Result<WriteBatch, FillError> {
    let first = frontier.size();
    let mut nodes: Vec<(NodeIndex, Digest)> = Vec::new();
    let mut index = BTreeMap::new();
    for leaf in &leaves {
        let event = Event::from_canonical(leaf).map_err(|_| FillError::OtherTree)?;
        let position = frontier.size();
        for key in IndexKey::of(&event) {
            let key = key.to_bytes();
            if archive.find(&key)?.is_none_or(|known| known < position) {
                index.insert(key, position);
            }
        }
        frontier.append(merkle::leaf_hash(leaf), &mut nodes);
    }
    let mut batch = WriteBatch::new();
    archive::put(&mut batch, first, leaves, &nodes, index);
    Ok(batch)
}
