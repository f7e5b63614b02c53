//! Fetches a frozen intent by its digest, and verifies the receipt of the leaf that has stored it.

use redlatch_base::exit::ExitCode;
use redlatch_journal::IndexKey;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::IntentDigest;
use redlatch_types::event::Event;
use redlatch_types::records::Intent;

use crate::client::Client;
use crate::failure::Failure;

/// Returns the intent with this digest, after verifying that the journal contains it.
///
/// # Errors
/// [`Failure`] if no node proves it.
pub async fn fetch_intent(client: &Client, digest: IntentDigest) -> Result<Intent, Failure> {
    let at = At::IndexKey(IndexKey::Frozen(digest).to_bytes());
    match client.proven_event(at).await?.0 {
        Event::Frozen { digest: found, intent, .. } if found == digest && intent.digest() == digest => Ok(*intent),
        other => Err(unexpected_answer(&other)),
    }
}

/// The failure for a leaf that does not fit the question.
pub(crate) fn unexpected_answer(event: &Event) -> Failure {
    let text = format!("unexpected leaf from a node: {}", event.word());
    Failure::new(ExitCode::Error, text)
}
