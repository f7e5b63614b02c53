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
pub(super) async fn await_undone(client: &Client, red: u64, intent: IntentDigest, advice: &str) -> Result<(), Failure> {
    let until = Monotonic::now().plus(client.deadline());
    let not_undone = |why: &str| Failure::new(ExitCode::Error, format!("{NOT_UNDONE}: {why}")).hint(advice);
    let mut outage = None;
    while Monotonic::now() < until {
        match fetch_progress(&client.with_whole_deadline(), red, intent).await {
            Ok(RollbackProgress::Done) => return Ok(()),
            Ok(RollbackProgress::NotOrdered) => {
                return Err(not_undone("the intent has had no effect that a rollback could undo"));
            }
            Ok(RollbackProgress::Failed) => {
                return Err(not_undone("the rollback has failed, for example because later work lies on top"));
            }
            Ok(RollbackProgress::Open) => outage = None,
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

enum RollbackProgress {
    Open,
    NotOrdered,
    Done,
    Failed,
}

async fn fetch_progress(client: &Client, red: u64, intent: IntentDigest) -> Result<RollbackProgress, Failure> {
    // The sentinel closes its entry after a majority of the nodes has signed the end of the stop.
    let outbox = show::outbox(client).await?;
    if outbox.open.iter().any(|entry| entry.outbox_epoch == Some(red.into()) && entry.progress != "closed") {
        return Ok(RollbackProgress::Open);
    }
    let status = node_status::of_nodes(client).await?;
    if !status.has_majority() {
        return Err(Failure::new(ExitCode::Unavailable, "no majority of the nodes answers"));
    }
    Ok(match status.rollbacks.iter().rfind(|it| it.intent == intent.to_string()) {
        None => RollbackProgress::NotOrdered,
        Some(it) if it.state == OutcomeKind::Done.word() => RollbackProgress::Done,
        Some(it) if it.state == OutcomeKind::Failed.word() => RollbackProgress::Failed,
        Some(_) => RollbackProgress::Open,
    })
}
