//! Background tasks of a node. They exchange signed tree heads with the peers, and store a snapshot
//! once a majority has signed its head.
//!
//! Several tree heads normally share one message. If a receipt waits for a tree head, it is exchanged at once.
//!
//! Applying entries never waits for these tasks. Each of them runs until the process ends.

use std::sync::Arc;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::world::{self, Monotonic};
use redlatch_proto::v1;
use redlatch_store::{Engine, StorageFault};
use redlatch_types::note::Note;
use redlatch_types::receipt::Receipt;
use tokio::sync::watch;
use tonic::Status;

use crate::alarm::FatalCause;
use crate::apply::machine::WitnessProgress;
use crate::apply::snapshot;
use crate::peer::connections::PeerSession;
use crate::peer::wire;
use crate::shared::SharedNode;

/// Most tree heads in one message.
pub(crate) const HEADS_MAX: usize = 64;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(300);
/// Tree heads are sent again after this time, even without a new one, because the peer may have
/// restarted.
const RESEND_INTERVAL: Duration = Duration::from_secs(2);
const CHAIN_DEADLINE: Duration = Duration::from_secs(10);

/// Shortest time between two messages with tree heads, because each message
/// costs both nodes more than a whole command. An awaited head is sent without this delay.
const SEND_INTERVAL: Duration = Duration::from_millis(100);
/// How long this node delays its answer to a peer, in order to sign an awaited tree head first.
const AWAITED_HEAD_TIMEOUT: Duration = Duration::from_millis(100);
/// Pause before an awaited tree head is requested again. It doubles up to `SEND_INTERVAL` while no
/// head gets a majority, because that may last for hours.
const AWAITED_HEAD_PAUSE: Duration = Duration::from_millis(10);

/// The pauses between the messages to one peer while a receipt waits for a tree head.
struct AwaitedPause {
    /// Size of the highest tree head with a majority at the last message.
    cosigned: u64,
    /// The length of the next pause.
    next: Duration,
}

impl AwaitedPause {
    fn new() -> AwaitedPause {
        AwaitedPause { cosigned: 0, next: AWAITED_HEAD_PAUSE }
    }

    /// How long to wait before the next message. `requested` is the size of the tree head that the last
    /// message asked for, if it asked for one. `cosigned` is the size of the highest head with a
    /// majority now.
    ///
    /// There is a pause only if the requested head still has no majority, and so must be requested again. If a receipt
    /// has begun to wait only during the last message, the next message leaves at once.
    fn after(&mut self, requested: Option<u64>, cosigned: u64) -> Duration {
        if cosigned != self.cosigned {
            *self = AwaitedPause { cosigned, ..AwaitedPause::new() };
        }
        if requested.is_none_or(|size| size <= cosigned) {
            return Duration::ZERO;
        }
        let pause = self.next;
        self.next = (pause * 2).min(SEND_INTERVAL);
        pause
    }
}

/// Sends this node's signed tree heads to one peer until the peer leaves the roster. If the peer comes
/// back, a new task starts.
pub(crate) async fn offer_tree_heads<E: Engine>(shared: Arc<SharedNode<E>>, session: PeerSession) {
    let peer = session.peer;
    let mut signed = shared.cosigner.watch_signed();
    let mut own_witnessed = shared.cosigner.watch_own_witnessed();
    let mut demand = shared.cosigner.watch_tree_head_demand();
    let cosigned = shared.cosigner.watch_cosigned();
    let mut awaited_pause = AwaitedPause::new();
    let mut acknowledged_size = 0;
    while shared.connections.is_current(session) {
        let signed_size = *signed.borrow_and_update();
        own_witnessed.borrow_and_update();
        let demanded_size = *demand.borrow_and_update();
        let sent_at = Monotonic::now();
        let requested = (demanded_size > *cosigned.borrow()).then_some(demanded_size);
        if signed_size > 0 {
            let from = acknowledged_size + 1;
            match send_tree_heads(&shared, peer, from, requested.is_some()).await {
                Ok(()) => acknowledged_size = signed_size,
                Err(status) => {
                    tracing::debug!(peer, %status, "the peer did not accept the heads");
                    world::sleep(RETRY_PAUSE).await;
                    continue;
                }
            }
        }
        let pause = awaited_pause.after(requested, *cosigned.borrow());
        if shared.cosigner.is_tree_head_awaited() {
            if !pause.is_zero() {
                world::sleep(pause).await;
            }
            continue;
        }
        let until_next_send = SEND_INTERVAL.saturating_sub(sent_at.elapsed());
        let reason_to_send = async {
            tokio::select! {
                biased;
                changed = demand.changed() => changed,
                changed = own_witnessed.changed() => changed,
                changed = signed_after_pause(&mut signed, until_next_send) => changed,
            }
        };
        let waited = world::timeout(world::poll_pause(RESEND_INTERVAL), reason_to_send).await;
        if matches!(waited, Ok(Err(_))) {
            // The channel has closed, so the cosigner is gone.
            return;
        }
    }
}

/// Signs the tree heads that wait for this node's hardware token.
pub(crate) async fn sign_queued_tree_heads<E: Engine>(shared: Arc<SharedNode<E>>) {
    while shared.alarm.cause().is_none() {
        if let Err(fault) = shared.cosigner.sign_next_queued().await {
            shared.alarm.raise(FatalCause::Storage(fault));
        }
    }
}

/// Waits for `pause`, and then until this node has signed a new tree head.
async fn signed_after_pause(signed: &mut watch::Receiver<u64>, pause: Duration) -> Result<(), watch::error::RecvError> {
    world::sleep(pause).await;
    signed.changed().await
}

/// Waits until this node has signed a tree head of at least `size`, because a peer's receipt waits for it.
pub(crate) async fn sign_awaited<E: Engine>(shared: &SharedNode<E>, size: u64) {
    let mut signed = shared.cosigner.watch_signed();
    let reached = signed.wait_for(|signed| *signed >= size);
    world::timeout(AWAITED_HEAD_TIMEOUT, reached)
        .await
        .ignore("after a timeout the answer lacks the head, and the peer asks again");
}

/// Sends the tree heads of at least size `from`, and takes the peer's heads from the answer. If `awaited`
/// is set, the peer answers after it has signed the newest of them.
async fn send_tree_heads<E: Engine>(shared: &SharedNode<E>, peer: u64, from: u64, awaited: bool) -> Result<(), Status> {
    let mut heads = shared.cosigner.recent(from);
    // If there are too many tree heads, keep the newest, because they cover the most leaves.
    heads.drain(..heads.len().saturating_sub(HEADS_MAX));
    let message = v1::HeadsRequest {
        sender: shared.own_id,
        heads: heads.iter().map(wire::tree_head_out).collect(),
        witnessed: witnessed_out(shared),
        awaited,
    };
    let connections = &shared.connections;
    let mut client = connections.control(peer)?;
    let answer = connections.call(peer, ANSWER_TIMEOUT, message, |request| async move { client.heads(request).await });
    let answer = answer.await?;
    let heads = answer.heads.into_iter().take(HEADS_MAX).map(wire::tree_head_in);
    shared.cosigner.receive(heads.collect::<Result<_, _>>()?);
    witnessed_in(shared, &answer.witnessed);
    Ok(())
}

/// Returns the highest tree head that witnesses have signed, as text for a peer. Empty if there is no such head.
pub(crate) fn witnessed_out<E: Engine>(shared: &SharedNode<E>) -> String {
    let tree_head = shared.cosigner.witnessed();
    tree_head.map_or_else(String::new, |tree_head| tree_head.note.to_string())
}

/// Records a peer's witnessed tree head. Known and invalid heads are ignored.
pub(crate) fn witnessed_in<E: Engine>(shared: &SharedNode<E>, text: &str) {
    if text.is_empty() || text == witnessed_out(shared) {
        return;
    }
    let accepted = Note::parse(text).map(|note| shared.cosigner.receive_witnessed(&note));
    if !matches!(accepted, Ok(Ok(()))) {
        tracing::debug!("ignored a peer's invalid witnessed head");
    }
}

/// Updates the links of the chain of rosters whenever witnesses have signed a newer tree head.
pub(crate) async fn witness_links<E: Engine>(shared: Arc<SharedNode<E>>) {
    let mut heads = shared.cosigner.watch_witnessed();
    let mut progress = WitnessProgress::new(shared.machine.first_roster().clone());
    loop {
        heads.borrow_and_update();
        if let Err(fault) = shared.machine.witness_links(&mut progress).await {
            return shared.alarm.raise(FatalCause::Storage(fault));
        }
        if heads.changed().await.is_err() {
            return;
        }
    }
}

/// Stores the pending snapshot once a majority has cosigned its tree head. Then tells openraft, which
/// purges the log up to the snapshot.
pub(crate) async fn store_snapshots<E: Engine>(shared: Arc<SharedNode<E>>) {
    let mut cosigned = shared.cosigner.watch_cosigned();
    loop {
        if let Err(fault) = store_chain(&shared).await {
            return shared.alarm.raise(FatalCause::Storage(fault));
        }
        let begun = Monotonic::now();
        match shared.machine.store_pending_snapshot().await {
            Err(fault) => return shared.alarm.raise(FatalCause::Storage(fault)),
            Ok(false) => {}
            Ok(true) => {
                log_snapshot(&shared, begun.elapsed());
                if let Some(raft) = shared.raft.get() {
                    raft.trigger().snapshot().await.ignore("another task notices if openraft has stopped");
                }
            }
        }
        let waited = world::timeout(world::poll_pause(RESEND_INTERVAL), cosigned.changed()).await;
        if matches!(waited, Ok(Err(_))) {
            return;
        }
    }
}

/// Logs the size of the stored snapshot, and how long it took to store. `redlatch bench growth`
/// reads this record.
fn log_snapshot<E: Engine>(shared: &SharedNode<E>, elapsed: Duration) {
    // A fault of the store already stops the process.
    let bytes = snapshot::stored_length(shared.log_store.engine()).ok().flatten();
    let microseconds = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX);
    tracing::info!(bytes, microseconds, "stored a snapshot");
}

/// Stores new links of the chain of rosters. If a change of the roster is still unproven, this asks the peers for their
/// links. The nodes that must sign the link may be gone, but a peer may have stored it earlier.
async fn store_chain<E: Engine>(shared: &SharedNode<E>) -> Result<(), StorageFault> {
    shared.machine.store_proven_links().await?;
    if !shared.cosigner.has_unproven_roster_change() {
        return Ok(());
    }
    for peer in shared.connections.peers() {
        match fetch_chain(shared, peer).await {
            Err(status) => tracing::debug!(peer, %status, "the peer sent no chain of rosters"),
            Ok(links) => {
                shared.machine.store_peer_links(links).await?;
                if !shared.cosigner.has_unproven_roster_change() {
                    break;
                }
            }
        }
    }
    Ok(())
}

async fn fetch_chain<E: Engine>(shared: &SharedNode<E>, peer: u64) -> Result<Vec<Receipt>, Status> {
    let connections = &shared.connections;
    let mut client = connections.bulk(peer)?;
    let message = v1::ChainRequest { sender: shared.own_id };
    let answer = connections.call(peer, CHAIN_DEADLINE, message, |request| async move { client.chain(request).await });
    let answer = answer.await?;
    let parsed = answer.links.iter().map(|link| Receipt::parse(link));
    parsed.collect::<Result<_, _>>().map_err(|error| Status::invalid_argument(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_receipt_does_not_wait_for_the_pause_of_an_earlier_one() {
        let mut pause = AwaitedPause::new();
        // The message asked for tree head 7, which now has a majority. A receipt needs head 9 since.
        assert_eq!(pause.after(Some(7), 7), Duration::ZERO);
        // No receipt waited when the message left.
        assert_eq!(pause.after(None, 7), Duration::ZERO);
        assert_eq!(pause.after(Some(9), 7), AWAITED_HEAD_PAUSE);
    }

    #[test]
    fn asks_less_and_less_often_for_a_head_without_a_majority() {
        let mut pause = AwaitedPause::new();
        let pauses: Vec<Duration> = (0..6).map(|_| pause.after(Some(9), 7)).collect();
        let expected = [10, 20, 40, 80, 100, 100].map(Duration::from_millis);
        assert_eq!(pauses, expected);
        // A new majority shows that the peers sign again.
        assert_eq!(pause.after(Some(9), 8), AWAITED_HEAD_PAUSE);
    }
}
