//! The Queue call: lists the open landing requests, each with its next step. Clients and git gates poll it.
//!
//! A git gate's service takes the steps of the requests. Its polls tell the leader that it runs,
//! and which steps have failed. Both facts are only in the leader's memory, so only the leader answers this call.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_base::{PeerIdentity, Role};
use redlatch_journal::queue::QueuedRequest;
use redlatch_model::gates;
use redlatch_proto::v1;
use redlatch_store::Engine;
use redlatch_types::Digest;
use redlatch_types::records::Text;
use tonic::Status;

use super::NodeContext;
use super::checks::check_leads;
use super::read::read_point;

/// How long after its last call a gate's service counts as running.
const SILENCE_MAX: Duration = Duration::from_secs(5);
/// How long a call waits for the queue to change, unless its client allows more time. If the call took a little longer,
/// the client would ask a second node.
const CHANGE_WAIT: Duration = Duration::from_millis(200);

/// The last error of each open request, as its gate has reported it.
#[derive(Default)]
pub(crate) struct StepErrors(Mutex<BTreeMap<Digest, Text>>);

impl StepErrors {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Digest, Text>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the errors of the requests that `gate` handles in `repository` with the `reported` errors. Also forgets
    /// the errors of all requests that are not in `open`.
    fn replace(&self, open: &[QueuedRequest], gate: &str, repository: &str, reported: &[v1::StepError]) {
        let is_handled_by_gate = |entry: &&QueuedRequest| {
            entry.request.executor_subject_id.as_str() == gate
                && entry.request.land.resource.repository.as_str() == repository
        };
        let mut errors = self.lock();
        errors.retain(|id, _| open.iter().any(|entry| entry.id == *id && !is_handled_by_gate(&entry)));
        for entry in open.iter().filter(is_handled_by_gate) {
            let error = reported.iter().find(|it| it.request_id == entry.id.0);
            errors.extend(error.map(|it| (entry.id, Text::lossy(&it.text))));
        }
    }

    pub(super) fn has(&self, request: &Digest) -> bool {
        self.lock().contains_key(request)
    }

    fn list(&self) -> Vec<v1::StepError> {
        self.lock()
            .iter()
            .map(|(id, text)| v1::StepError { request_id: id.0.to_vec(), text: text.to_string() })
            .collect()
    }
}

/// Returns the queue of the requested repository. If the caller already has this version of the queue, the call first
/// waits a limited time for a change. The call of a gate's service also records that it runs, and its errors.
pub(super) async fn queue<E: Engine>(
    context: &NodeContext<E>,
    caller: &PeerIdentity,
    request: &v1::QueueRequest,
    allowed_wait: Duration,
) -> Result<v1::QueueResponse, Status> {
    check_leads(context)?;
    if request.is_carrying && caller.role == Role::Gate {
        context.queue_services.note(caller);
        super::stalls::sample(context);
        if let Some(v1::StepErrors { errors }) = &request.errors {
            let step_errors = &context.step_errors;
            context
                .raft
                .read(|state| step_errors.replace(&state.authority.queue, &caller.name, &request.repository, errors));
        }
    }
    // A new leader may not have applied all requests yet. Callers that poll see them a moment later.
    if request.known_version.is_empty() && !request.is_carrying {
        read_point(context).await?;
    }
    let mut applied_positions = context.raft.watch_applied_position();
    let until = Monotonic::now().plus(allowed_wait.max(CHANGE_WAIT));
    loop {
        applied_positions.borrow_and_update();
        let leadership_changed = context.raft.watch_leadership();
        let entries = context.raft.read(|state| gates::queue(&state.authority, &request.repository));
        let version = Digest::of(&entries.concat()).0.to_vec();
        let time_left = until.since(Monotonic::now());
        let length = entries.len() as u64;
        // Yields `true` when the node applies an entry or its leadership may have changed, and `false` if it stops.
        let next_change = async {
            // A long queue has many callers, and computing its steps takes longer. So pause 1 ms for each queue entry.
            if length > 1 {
                world::sleep(Duration::from_millis(length)).await;
            }
            tokio::select! {
                biased;
                changed = applied_positions.changed() => changed.is_ok(),
                () = leadership_changed => true,
            }
        };
        let may_wait = version == request.known_version && !time_left.is_zero() && context.raft.leads();
        let should_read_again = may_wait && world::timeout(time_left, next_change).await == Ok(true);
        if !should_read_again {
            let carriers = context.queue_services.names_within(SILENCE_MAX);
            return Ok(v1::QueueResponse { entries, carriers, version, errors: context.step_errors.list() });
        }
    }
}
