//! The read calls of the API: outcomes, signed statuses, receipts, single leaves, rosters,
//! resources, rollbacks and the work of git gates. `service.rs` checks the caller, and then calls these functions.
//!
//! If stale state could mislead the caller, the node first calls `read_point`, which makes the read linearizable.

use std::time::Duration;

use redlatch_base::build_id::build_id;
use redlatch_base::world;
use redlatch_model::view::{self, StatusQuery};
use redlatch_model::{builds, gates};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_store::Engine;
use redlatch_types::event::{Event, Reply};
use redlatch_types::policy::RequiredSigners;
use redlatch_types::proven;
use redlatch_types::records::CallPayload;
use redlatch_types::{Canonical, Envelope, EventId, IntentDigest, ResourceId, RosterEpoch, SubjectId};
use tokio::sync::watch;
use tonic::Status;

use super::{NodeContext, digest, submit};
use crate::answer;

/// Time limit for a read point.
const READ_POINT_DEADLINE: Duration = Duration::from_secs(2);
/// Most links of the chain of rosters in one answer, as `authority.proto` says.
const LINKS_MAX: usize = 64;

/// Returns the reply that the journal gave when it first accepted the command with this event id. Searches the applied
/// state first, and then the journal's leaves.
pub(super) async fn outcome<E: Engine>(
    context: &NodeContext<E>,
    request: v1::OutcomeRequest,
) -> Result<v1::OutcomeResponse, Status> {
    let subject: SubjectId =
        request.subject.parse().map_err(|_| NoAnswer::Invalid.status("`subject` is not a valid name"))?;
    let event = EventId(digest("event_id", &request.event_id)?);
    // "No outcome yet" must not come from a stale state.
    read_point(context).await?;
    let in_state = context.raft.read(|state| {
        let subject_outcomes = state.authority.idempotency.get(&subject)?;
        subject_outcomes.get(&event).map(|first| first.accepted.clone())
    });
    if let Some(accepted) = in_state {
        return Ok(v1::OutcomeResponse { reply: Some(Reply::Accepted(accepted).to_canonical()), position: None });
    }
    let archived = submit::archived_outcome(context, &subject, &event)?;
    Ok(v1::OutcomeResponse {
        reply: archived.as_ref().map(|first| Reply::Accepted(first.accepted.clone()).to_canonical()),
        position: archived.map(|it| it.position),
    })
}

/// Returns a status that this node has signed. The call always needs a read point. Otherwise a deposed leader could
/// report from an old state that a stopped scope is free.
pub(super) async fn status<E: Engine>(
    context: &NodeContext<E>,
    request: &v1::StatusRequest,
) -> Result<v1::StatusResponse, Status> {
    let question = StatusQuery {
        nonce: digest("nonce", &request.nonce)?,
        intent: request
            .intent_digest
            .as_deref()
            .map(|bytes| digest("intent_digest", bytes).map(IntentDigest))
            .transpose()?,
    };
    read_point(context).await?;
    let node_id = context.raft.node_id();
    let scope_and_status = context.raft.read(|state| {
        let pending_reds = context.pending_reds.scopes(&state.authority);
        let size = state.log.frontier.size();
        let status = view::status(&state.authority, size, node_id, question, &pending_reds)?;
        Some((state.authority.scope()?, builds::signable(&state.authority, build_id(), status)))
    });
    let (scope, status) = scope_and_status
        .ok_or_else(|| NoAnswer::Unavailable.status("the journal has no genesis yet; try again later"))?;
    let envelope =
        Envelope::try_sign(scope, &context.record_key, &status).map_err(|it| NoAnswer::Unavailable.status(it.0))?;
    Ok(v1::StatusResponse { status: envelope.to_canonical() })
}

/// Waits until this node has applied everything that was committed when the call began.
pub(super) async fn read_point<E: Engine>(context: &NodeContext<E>) -> Result<(), Status> {
    context.raft.read_point(READ_POINT_DEADLINE).await.map(drop).map_err(answer::read_point_status)
}

/// The receipt of a leaf. Waits at most as long as the request says.
pub(super) async fn receipt<E: Engine>(
    context: &NodeContext<E>,
    request: v1::ReceiptRequest,
) -> Result<v1::ReceiptResponse, Status> {
    let at = selector(request.leaf)?;
    let wait = Duration::from_millis(request.wait_ms.into()).min(submit::RECEIPT_WAIT_MAX);
    let begun = world::Monotonic::now();
    let position = match world::timeout(wait, wait_for_leaf(context, &at)).await {
        Ok(position) => position?,
        Err(world::DeadlinePassed) => locate(context, &at)?.ok_or_else(absent)?,
    };
    let time_left = wait.saturating_sub(begun.elapsed());
    let required_signers =
        if request.nodes_suffice { RequiredSigners::Nodes } else { required_signers_at(context, position)? };
    let receipt = context
        .raft
        .wait_receipt(position, required_signers, time_left)
        .await
        .map_err(|error| answer::receipt_status(&error))?;
    Ok(v1::ReceiptResponse { receipt: receipt.to_string() })
}

/// Which cosignatures a receipt of the leaf at this position needs.
pub(super) fn required_signers_at<E: Engine>(
    context: &NodeContext<E>,
    position: u64,
) -> Result<RequiredSigners, Status> {
    let leaf = context.raft.leaf(position);
    let leaf = leaf.map_err(|fault| answer::storage_status(&fault))?;
    let event = leaf.and_then(|leaf| Event::from_canonical(&leaf).ok());
    Ok(proven::required_signers(event.as_ref()))
}

/// Waits until this node has the leaf, and returns its position. The leaf may be missing at first, because the caller
/// may have learned of it from a faster node.
async fn wait_for_leaf<E: Engine>(context: &NodeContext<E>, at: &v1::leaf_at::At) -> Result<u64, Status> {
    let mut applied_positions = context.raft.watch_applied_position();
    loop {
        applied_positions.borrow_and_update();
        if let Some(position) = locate(context, at)? {
            return Ok(position);
        }
        if applied_positions.changed().await.is_err() {
            return Err(NoAnswer::Unavailable.status("this node is stopping; ask another node"));
        }
    }
}

/// One leaf of this node's journal. Callers act on "absent", so that answer needs a read point.
pub(super) async fn leaf<E: Engine>(
    context: &NodeContext<E>,
    request: v1::LeafRequest,
) -> Result<v1::JournalLeaf, Status> {
    let at = selector(request.leaf)?;
    let position = if let Some(position) = locate(context, &at)? {
        position
    } else {
        read_point(context).await?;
        locate(context, &at)?.ok_or_else(absent)?
    };
    let leaf = context.raft.leaf(position).map_err(|fault| answer::storage_status(&fault))?.ok_or_else(absent)?;
    Ok(v1::JournalLeaf { position, leaf })
}

fn selector(leaf: Option<v1::LeafAt>) -> Result<v1::leaf_at::At, Status> {
    leaf.and_then(|leaf| leaf.at).ok_or_else(|| NoAnswer::Invalid.status("the request names no leaf"))
}

fn absent() -> Status {
    NoAnswer::Absent.status("no such leaf in this node's journal")
}

/// The position of a leaf in this node's journal, or `None` if this node does not have the leaf.
fn locate<E: Engine>(context: &NodeContext<E>, at: &v1::leaf_at::At) -> Result<Option<u64>, Status> {
    match at {
        v1::leaf_at::At::Position(position) => {
            Ok((*position < context.raft.applied_position().size).then_some(*position))
        }
        v1::leaf_at::At::IndexKey(key) => context.raft.find(key).map_err(|fault| answer::storage_status(&fault)),
    }
}

/// The next links of the chain of rosters. Each link proves one change of the roster.
pub(super) fn rosters<E: Engine>(
    context: &NodeContext<E>,
    request: &v1::RostersRequest,
) -> Result<v1::RostersResponse, Status> {
    let chain = context.raft.chain_after(RosterEpoch(request.after));
    let chain = chain.map_err(|fault| answer::storage_status(&fault))?;
    let links = chain.iter().take(LINKS_MAX);
    Ok(v1::RostersResponse { links: links.map(ToString::to_string).collect() })
}

/// Returns a resource's head and version. If the request includes a guarded call, the answer also names the intent of
/// an earlier call that this call would repeat.
pub(super) async fn resource<E: Engine>(
    context: &NodeContext<E>,
    request: &v1::ResourceRequest,
) -> Result<v1::ResourceResponse, Status> {
    let id = digest("resource_id", &request.resource_id).map(ResourceId)?;
    let call = (!request.call.is_empty()).then(|| CallPayload::from_canonical(&request.call)).transpose();
    let call = call.map_err(|_| NoAnswer::Invalid.status("`call` is not the canonical encoding of a call"))?;
    read_point(context).await?;
    let earlier = call.and_then(|call| context.raft.read(|state| state.authority.earlier_call(&call)));
    let resource = context.raft.read(|state| {
        let resource = state.authority.resources.get(&id)?;
        Some(v1::ResourceResponse {
            head: resource.head.clone().map(|head| head.0),
            store_version: resource.store_version,
            reserved_by: resource.reserved_by.map(|id| id.0.0.to_vec()),
            block_receipts: state.authority.fresh_block_receipts(id).map(Canonical::to_canonical).collect(),
            earlier_call: None,
        })
    });
    Ok(v1::ResourceResponse { earlier_call: earlier.map(|it| it.intent.0.0.to_vec()), ..resource.unwrap_or_default() })
}

/// Waits at most `wait` for the next applied entry, because that entry may order a rollback. Returns at once if
/// `has_order` says that the caller already has a rollback to do. `stopped` ends the wait when the node shuts down.
pub(super) async fn wait_for_order<T>(
    mut applied_positions: watch::Receiver<T>,
    has_order: impl FnOnce() -> bool,
    wait: Duration,
    stopped: impl Future<Output = ()>,
) {
    // Reset the watch before `has_order` reads the state, so that no entry is missed.
    applied_positions.mark_unchanged();
    if !has_order() {
        tokio::select! {
            biased;
            () = stopped => {}
            _ = world::timeout(wait, applied_positions.changed()) => {}
        }
    }
}

/// The rollbacks that a subject must execute.
pub(super) async fn rollbacks<E: Engine>(
    context: &NodeContext<E>,
    request: &v1::RollbacksRequest,
) -> Result<v1::RollbacksResponse, Status> {
    let executor: SubjectId =
        request.executor.parse().map_err(|_| NoAnswer::Invalid.status("`executor` is not a valid name"))?;
    read_point(context).await?;
    let rollbacks = context.raft.read(|state| view::rollbacks_of(&state.authority, &executor));
    Ok(v1::RollbacksResponse { rollbacks })
}

/// What the gate of a repository has to do.
pub(super) async fn gate_work<E: Engine>(
    context: &NodeContext<E>,
    request: &v1::GateWorkRequest,
) -> Result<v1::GateWorkResponse, Status> {
    let repository =
        request.repository.parse().map_err(|_| NoAnswer::Invalid.status("`repository` is not a valid name"))?;
    read_point(context).await?;
    Ok(context.raft.read(|state| gates::work(&state.authority, &repository, request)))
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::future::{pending, ready};
    use std::pin::pin;

    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_gate_waits_only_until_an_order_an_entry_or_the_stop_of_the_node() {
        let hour = Duration::from_secs(3_600);
        let applied = watch::Sender::new(());
        assert!(wait_for_order(applied.subscribe(), || true, hour, pending()).now_or_never().is_some());
        assert!(wait_for_order(applied.subscribe(), || false, hour, ready(())).now_or_never().is_some());
        let mut waiting = pin!(wait_for_order(applied.subscribe(), || false, hour, pending()));
        assert!((&mut waiting).now_or_never().is_none());
        applied.send_replace(());
        assert!(waiting.now_or_never().is_some());
    }
}
