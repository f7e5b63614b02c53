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
    while Monotonic::now() < until {
        match state(&client.with_whole_deadline(), red, intent).await {
            Some(None) => return Err(not_undone("the intent has had no effect that a rollback could undo")),
            Some(Some(state)) if state == OutcomeKind::Done.word() => return Ok(()),
            Some(Some(state)) if state == OutcomeKind::Failed.word() => {
                return Err(not_undone("the rollback has failed, for example because later work lies on top"));
            }
            Some(Some(_)) | None => world::sleep(RETRY_PAUSE).await,
        }
    }
    Err(Failure::new(ExitCode::Indeterminate, "the stop is stored, but its rollback has no known outcome yet")
        .hint("redlatch red show follows it; a git gate with hooks needs redlatch gate watch for it"))
}

/// How every failure of a rollback begins.
pub(super) const NOT_UNDONE: &str = "the stop is stored, but nothing was undone";

/// The state of the rollback, or `Some(None)` if the stop has ordered none. `None` until the stop is complete.
async fn state(client: &Client, red: u64, intent: IntentDigest) -> Option<Option<String>> {
    // The sentinel closes its entry after a majority of the nodes has signed the end of the stop. A person's
    // certificate may not read the outbox.
    let outbox = show::outbox(client).await.ok();
    let mut entries = outbox.iter().flat_map(|it| &it.open);
    if entries.any(|it| it.outbox_epoch == Some(red.into()) && it.progress != "closed") {
        return None;
    }
    let status = node_status::of_nodes(client).await.ok().filter(|it| it.has_majority())?;
    let rollback = status.rollbacks.into_iter().rfind(|it| it.intent == intent.to_string());
    (rollback.is_some() || outbox.is_some()).then(|| rollback.map(|it| it.state))
}
