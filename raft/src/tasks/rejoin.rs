//! Brings back a node whose disk has lost data. The node may have forgotten a vote or an
//! acknowledged entry, so it must not vote until it has received the journal again. `Rejoin` is the
//! command that records its new disk in the journal.
//!
//! ```text
//!   Hello: rolled_back ─▶ floor: a vote and a boot number above all that a majority remembers, synced
//!                      ─▶ Raft runs, but the node accepts no entries, votes for no candidate and signs no head
//!                      ─▶ Rejoin is journaled ─▶ the node receives the log ─▶ Promote ─▶ it votes again
//! ```
//!
//! `hello.rs` finds the floor, and this file sends the `Rejoin`.
//!
//! A record on disk holds the index of the `Rejoin`'s entry. Rosters from earlier entries refer to the lost
//! disk, so they give this node no vote. An operator must ask for the return, and the journal
//! decides about it.

use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_base::world;
use redlatch_proto::v1;
use redlatch_store::Engine;
use redlatch_types::command::RawCommand;
use redlatch_types::records::Rejoin;
use redlatch_types::{Canonical, Envelope, NodeId, RosterEpoch, SignatureScope};
use tonic::Status;

use crate::members::rejoined::DiskCoveredSince;
use crate::shared::SharedNode;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
const REJOIN_RETRY_PAUSE: Duration = Duration::from_millis(300);

/// Asks all peers to journal the `Rejoin`, until the leader has done so and this node has recorded
/// the entry on its disk.
pub(crate) async fn request_rejoin<E: Engine>(shared: std::sync::Arc<SharedNode<E>>) {
    // The last message of each peer. An operator must see a refusal, but not three times a second.
    let mut last_messages: BTreeMap<u64, String> = BTreeMap::new();
    while shared.rejoined.since() == DiskCoveredSince::Unknown {
        for peer in shared.connections.peers() {
            match send_rejoin(&shared, peer).await {
                Err(status) => {
                    let reason = status.message().to_owned();
                    if last_messages.get(&peer) != Some(&reason) {
                        tracing::warn!(peer, reason, "the `Rejoin` of this node is not journaled yet");
                        last_messages.insert(peer, reason);
                    }
                }
                Ok(index) => {
                    if let Err(fault) = shared.rejoined.record_entry(index).await {
                        let cause = crate::alarm::FatalCause::Storage(fault);
                        return shared.alarm.raise(cause);
                    }
                    tracing::info!(index, "rejoined as a learner; the node votes again after a promotion");
                    return;
                }
            }
        }
        world::sleep(REJOIN_RETRY_PAUSE).await;
    }
}

/// Asks one peer to journal the `Rejoin`, and returns the index of its entry. Only the leader can do that.
async fn send_rejoin<E: Engine>(shared: &SharedNode<E>, peer: u64) -> Result<u64, Status> {
    let connections = &shared.connections;
    let mut client = connections.control(peer)?;
    // The `Rejoin` must state the current epochs. This node's own state may be old or empty, so ask the peer for them.
    let hello = v1::HelloRequest { sender: shared.own_id, incarnation: shared.peer_memory.incarnation() };
    let answer = connections.call(peer, ANSWER_TIMEOUT, hello, |request| async move { client.hello(request).await });
    let answer = answer.await?;
    let scope = SignatureScope { organism_id: shared.organism, organism_epoch: answer.organism_epoch };
    let record = Rejoin {
        node_id: NodeId(shared.own_id),
        roster_epoch: RosterEpoch(answer.roster_epoch),
        incarnation: shared.peer_memory.incarnation(),
        record_key: shared.keys.record.public_key(),
    };
    let envelope = Envelope::try_sign(scope, &shared.keys.record, &record).map_err(|it| Status::unavailable(it.0))?;
    let message = v1::RejoinRequest { sender: shared.own_id, command: RawCommand::Rejoin(envelope).to_canonical() };
    let connections = &shared.connections;
    let mut client = connections.control(peer)?;
    let answer = connections.call(peer, ANSWER_TIMEOUT, message, |request| async move { client.rejoin(request).await });
    Ok(answer.await?.index)
}
