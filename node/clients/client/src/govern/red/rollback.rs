//! Tells whether the rollback that a stop has ordered has undone its intent.

use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_types::IntentDigest;
use redlatch_types::records::OutcomeKind;

use super::{RETRY_PAUSE, show};
use crate::client::Client;
use crate::failure::Failure;
use crate::node_status;

/// Waits until the executor has answered the rollback of `intent`, which the RED with this number has ordered.
///
/// # Errors
/// [`Failure`] if the rollback has undone nothing, or has no outcome within the client's deadline.
pub(super) async fn await_undone(
    client: &Client,
    red: u64,
    intent: IntentDigest,
    way_out: &str,
) -> Result<(), Failure> {
    let until = Monotonic::now().plus(client.deadline());
    let not_undone = |why: &str| Failure::new(ExitCode::Error, format!("{NOT_UNDONE}: {why}")).hint(way_out);
    let mut outage = None;
    while Monotonic::now() < until {
        match outcome(&client.with_whole_deadline(), red, intent).await {
            Ok(Rollback::Done) => return Ok(()),
            Ok(Rollback::NotOrdered) => {
                return Err(not_undone("the intent has had no effect that a rollback could undo"));
            }
            Ok(Rollback::Failed) => {
                return Err(not_undone("the rollback has failed, for example because later work lies on top"));
            }
            Ok(Rollback::Open) => outage = None,
            Err(failure) => outage = Some(format!(": {}", failure.text)),
        }
        world::sleep(RETRY_PAUSE).await;
    }
    let text = format!("the stop is stored, but its rollback has no known outcome yet{}", outage.unwrap_or_default());
    Err(Failure::new(ExitCode::Indeterminate, text)
        .hint("redlatch red show follows it; a git gate with hooks needs redlatch gate watch for it"))
}

/// How every failure of a rollback begins.
pub(super) const NOT_UNDONE: &str = "the stop is stored, but nothing was undone";

enum Rollback {
    Open,
    NotOrdered,
    Done,
    Failed,
}

async fn outcome(client: &Client, red: u64, intent: IntentDigest) -> Result<Rollback, Failure> {
    // The sentinel closes its entry after a majority of the nodes has signed the end of the stop.
    let outbox = show::outbox(client).await?;
    if outbox.open.iter().any(|it| it.outbox_epoch == Some(red.into()) && it.progress != "closed") {
        return Ok(Rollback::Open);
    }
    let status = node_status::of_nodes(client).await?;
    if !status.has_majority() {
        return Err(Failure::new(ExitCode::Unavailable, "no majority of the nodes answers"));
    }
    Ok(match status.rollbacks.iter().rfind(|it| it.intent == intent.to_string()) {
        None => Rollback::NotOrdered,
        Some(it) if it.state == OutcomeKind::Done.word() => Rollback::Done,
        Some(it) if it.state == OutcomeKind::Failed.word() => Rollback::Failed,
        Some(_) => Rollback::Open,
    })
}
