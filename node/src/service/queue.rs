//! The leader's answer about the landing queue. Only its memory knows which gates carry requests.

use std::time::Duration;

use redlatch_link::world::{self, Monotonic};
use redlatch_link::{PeerIdentity, Role};
use redlatch_model::gates;
use redlatch_proto::v1;
use redlatch_raft::engine::Engine;
use redlatch_types::Digest;
use tonic::Status;

use super::NodeContext;
use super::checks::check_leads;

/// How long after its last call a gate's service counts as running.
const SILENCE_MAX: Duration = Duration::from_secs(5);
/// How long a call waits for a change. A little later, its client would ask a second node.
const CHANGE_WAIT: Duration = Duration::from_millis(200);

pub(super) async fn queue<E: Engine>(
    context: &NodeContext<E>,
    caller: &PeerIdentity,
    request: &v1::QueueRequest,
) -> Result<v1::QueueResponse, Status> {
    check_leads(context)?;
    if request.is_carrying && caller.role == Role::Gate {
        context.carriers.note(caller);
    }
    let (mut applied_positions, until) = (context.raft.watch_applied_position(), Monotonic::now().plus(CHANGE_WAIT));
    loop {
        applied_positions.borrow_and_update();
        let entries = context.raft.read(|state| gates::queue(&state.authority, &request.repository));
        let (version, left) = (Digest::of(&entries.concat()).0.to_vec(), until.since(Monotonic::now()));
        let length = entries.len() as u64;
        let applied = async {
            // A long queue has many callers, and its plan takes longer.
            if length > 1 {
                world::sleep(Duration::from_millis(length)).await;
            }
            applied_positions.changed().await
        };
        if version != request.known_version
            || left.is_zero()
            || !matches!(world::timeout(left, applied).await, Ok(Ok(())))
        {
            return Ok(v1::QueueResponse { entries, carriers: context.carriers.names_within(SILENCE_MAX), version });
        }
    }
}
