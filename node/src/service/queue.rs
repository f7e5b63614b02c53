//! The leader's answer about the landing queue. Only its memory knows which gates carry requests, and their errors.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_base::{PeerIdentity, Role};
use redlatch_journal::queue::Entry;
use redlatch_model::gates;
use redlatch_proto::v1;
use redlatch_raft::engine::Engine;
use redlatch_types::Digest;
use redlatch_types::records::Text;
use tonic::Status;

use super::NodeContext;
use super::checks::check_leads;

/// How long after its last call a gate's service counts as running.
const SILENCE_MAX: Duration = Duration::from_secs(5);
/// How long a call waits for a change, unless its client allows more. A little later, the client would ask a second node.
const CHANGE_WAIT: Duration = Duration::from_millis(200);

/// The last error of each open request, as its gate has reported it.
#[derive(Default)]
pub(crate) struct StepErrors(Mutex<BTreeMap<Digest, Text>>);

impl StepErrors {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Digest, Text>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the errors of a gate's requests in one repository, and forgets those of ended requests.
    fn replace(&self, open: &[Entry], gate: &str, repository: &str, reported: &[v1::StepError]) {
        let is_own = |it: &&Entry| {
            it.request.executor_subject_id.as_str() == gate
                && it.request.land.resource.repository.as_str() == repository
        };
        let mut errors = self.lock();
        errors.retain(|id, _| open.iter().any(|it| it.id == *id && !is_own(&it)));
        for entry in open.iter().filter(is_own) {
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

pub(super) async fn queue<E: Engine>(
    context: &NodeContext<E>,
    caller: &PeerIdentity,
    request: &v1::QueueRequest,
    allowed_wait: Duration,
) -> Result<v1::QueueResponse, Status> {
    check_leads(context)?;
    if request.is_carrying && caller.role == Role::Gate {
        context.carriers.note(caller);
        super::stalls::sample(context);
        if let Some(v1::StepErrors { errors }) = &request.errors {
            let known = &context.step_errors;
            context.raft.read(|state| known.replace(&state.authority.queue, &caller.name, &request.repository, errors));
        }
    }
    let mut applied_positions = context.raft.watch_applied_position();
    let until = Monotonic::now().plus(allowed_wait.max(CHANGE_WAIT));
    loop {
        applied_positions.borrow_and_update();
        let leadership = context.raft.watch_leadership();
        let entries = context.raft.read(|state| gates::queue(&state.authority, &request.repository));
        let version = Digest::of(&entries.concat()).0.to_vec();
        let left = until.since(Monotonic::now());
        let length = entries.len() as u64;
        let applied = async {
            // A long queue has many callers, and its plan takes longer. So pause 1 ms for each entry.
            if length > 1 {
                world::sleep(Duration::from_millis(length)).await;
            }
            tokio::select! {
                biased;
                changed = applied_positions.changed() => changed.is_ok(),
                () = leadership => true,
            }
        };
        let may_wait = version == request.known_version && !left.is_zero() && context.raft.leads();
        let looks_again = may_wait && world::timeout(left, applied).await == Ok(true);
        if !looks_again {
            let carriers = context.carriers.names_within(SILENCE_MAX);
            return Ok(v1::QueueResponse { entries, carriers, version, errors: context.step_errors.list() });
        }
    }
}
