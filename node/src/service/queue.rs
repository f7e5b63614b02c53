//! The leader's answer about the landing queue. Only its memory knows which gates carry requests.

use std::time::Duration;

use redlatch_link::{PeerIdentity, Role};
use redlatch_model::gates;
use redlatch_proto::v1;
use redlatch_raft::engine::Engine;
use tonic::Status;

use super::NodeContext;
use super::checks::check_leads;

/// How long after its last call a gate's service counts as running.
const SILENCE_MAX: Duration = Duration::from_secs(5);

pub(super) fn queue<E: Engine>(
    context: &NodeContext<E>,
    caller: &PeerIdentity,
    request: &v1::QueueRequest,
) -> Result<v1::QueueResponse, Status> {
    check_leads(context)?;
    if request.is_carrying && caller.role == Role::Gate {
        context.carriers.note(caller);
    }
    Ok(v1::QueueResponse {
        entries: context.raft.read(|state| gates::queue(&state.authority, &request.repository)),
        carriers: context.carriers.names_within(SILENCE_MAX),
    })
}
