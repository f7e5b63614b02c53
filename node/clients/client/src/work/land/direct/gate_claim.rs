//! Checks that a branch was moved by its gate.
//!
//! Git gives the same answer to a push with and without a gate. A gate claims the effect in the journal before git
//! moves the ref. So once git accepts the push, the journal must have that claim.

use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_journal::IndexKey;
use redlatch_link::nodes::CallError;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::event::Event;
use redlatch_types::records::{GitRef, OutcomeKind};
use redlatch_types::{Canonical, TransactionId};

use crate::client::Client;
use crate::failure::Failure;

/// How long to wait for a node to show the claim.
const CLAIM_WAIT: Duration = Duration::from_secs(10);
/// Pause before asking again.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Waits until the journal shows the gate's claim of the effect. If the nodes are unreachable, keeps trying until
/// `outage_end`.
///
/// # Errors
/// [`Failure`] if there is no claim: the branch moved without its gate.
pub(super) async fn check(
    client: &Client,
    branch: &GitRef,
    transaction: TransactionId,
    outage_end: Monotonic,
) -> Result<(), Failure> {
    let mut until = Monotonic::now().plus(CLAIM_WAIT);
    loop {
        client.restart_deadline();
        match leaf(client, IndexKey::Effect(transaction)).await {
            Ok((_, leaf)) if is_let_through(Event::from_canonical(&leaf).ok().as_ref()) => {
                return Ok(());
            }
            Ok(_) | Err(CallError::Absent(_)) if until <= Monotonic::now() => {
                return Err(moved_without_gate(branch));
            }
            Ok(_) | Err(CallError::Absent(_)) => {
                // This node may be disconnected from the others. Ask another one.
                client.nodes.prefer_next_node();
                world::sleep(RETRY_PAUSE).await;
            }
            Err(CallError::Unavailable(_)) if Monotonic::now() < outage_end => {
                world::sleep(RETRY_PAUSE).await;
                until = Monotonic::now().plus(CLAIM_WAIT);
            }
            Err(other) => return Err(claim_unknown(branch, &other)),
        }
    }
}

/// The position of the leaf that records that the branch was moved. `None` if there is no such leaf, if a stop has
/// ordered a rollback of the move, or if no node can tell.
pub(super) async fn landed_at(client: &Client, transaction: TransactionId) -> Option<u64> {
    let last = leaf(client, IndexKey::Effect(transaction)).await;
    let (position, last) = last.ok()?;
    let is_done = Event::from_canonical(&last).is_ok_and(|it| is_done(&it));
    let rollback = leaf(client, IndexKey::Rollback(transaction)).await;
    (is_done && matches!(rollback, Err(CallError::Absent(_)))).then_some(position)
}

async fn leaf(client: &Client, key: IndexKey) -> Result<(u64, Vec<u8>), CallError> {
    let at = At::IndexKey(key.to_bytes());
    let leaf = client.ask(async |within| client.nodes.leaf(at, within).await);
    leaf.await
}

/// Whether the event says that the branch was moved. The gate reports that, or persons resolve it if the gate could not
/// tell.
fn is_done(last: &Event) -> bool {
    matches!(
        last,
        Event::EffectReported { outcome: OutcomeKind::Done, .. }
            | Event::EffectResolved { outcome: OutcomeKind::Done, .. }
    )
}

/// Whether the last event about the effect shows that a gate let the push through.
fn is_let_through(last: Option<&Event>) -> bool {
    match last {
        Some(Event::EffectClaimed { .. }) => true,
        // After the outcome `Failed`, the gate had not moved the ref. So a push that git accepted later has bypassed
        // the gate.
        Some(Event::EffectReported { outcome, .. } | Event::EffectResolved { outcome, .. }) => {
            *outcome != OutcomeKind::Failed
        }
        _ => false,
    }
}

fn moved_without_gate(branch: &GitRef) -> Failure {
    let GitRef { repository, reference } = branch;
    let text = format!(
        "{reference} of {repository} has moved WITHOUT its git gate: git accepted the push, but the journal has \
         no claim"
    );
    Failure::new(ExitCode::Error, text)
        .hint("no stop can hold back pushes there: run redlatch gate check --repo PATH on the repository's host")
}

fn claim_unknown(branch: &GitRef, error: &CallError) -> Failure {
    let text = format!(
        "indeterminate: {} of {} moved, but no node can show whether its git gate accepted the push: {error}",
        branch.reference, branch.repository
    );
    Failure::new(ExitCode::Indeterminate, text).hint("look for effect_claimed in the output of redlatch journal tail")
}

#[cfg(test)]
mod tests {
    use redlatch_types::{Bytes, Digest};

    use super::*;

    /// Otherwise `land --intent` would say that the branch has moved without its gate.
    #[test]
    fn believes_persons_who_resolved_an_unknown_outcome() {
        let resolved = |outcome| {
            let transaction = TransactionId(Digest::ZERO);
            Event::EffectResolved { transaction_id: transaction, outcome, observed_head: Bytes::default() }
        };
        let done = resolved(OutcomeKind::Done);
        assert!(is_done(&done) && is_let_through(Some(&done)));
        let failed = resolved(OutcomeKind::Failed);
        assert!(!is_done(&failed) && !is_let_through(Some(&failed)));
    }
}
