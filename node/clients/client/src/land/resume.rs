//! Checks that the intent of an earlier attempt is the landing that the command line asks for.

use redlatch_journal::IndexKey;
use redlatch_link::exit::ExitCode;
use redlatch_link::nodes::CallError;
use redlatch_types::event::Event;
use redlatch_types::records::{GitRef, LandPayload};
use redlatch_types::{Canonical, IntentDigest, Refusal};

use crate::client::Client;
use crate::failure::{Failure, refused};
use crate::git::ObjectId;

/// Fetches a frozen intent and returns its landing.
///
/// # Errors
/// [`Failure`] if there is no such intent, or if it does not move this branch to this commit.
pub(super) async fn frozen_landing(
    client: &Client,
    intent: IntentDigest,
    branch: &GitRef,
    commit: &ObjectId,
) -> Result<LandPayload, Failure> {
    let leaf = match client.leaf(&IndexKey::Frozen(intent)).await {
        Ok((_, leaf)) => leaf,
        Err(CallError::Absent(_)) => {
            return Err(refused(Refusal::UnknownIntent)
                .hint("take the digest from redlatch intent list, or leave out --intent"));
        }
        Err(other) => return Err(other.into()),
    };
    let frozen = match Event::from_canonical(&leaf) {
        Ok(Event::Frozen(_, _, frozen, _)) if frozen.digest() == intent => frozen,
        _ => {
            let text = format!("cannot read intent {intent} in the journal");
            return Err(
                Failure::new(ExitCode::Error, text).hint("install the same version of redlatch as on the nodes")
            );
        }
    };
    let Some(land) = frozen.payload.land() else {
        let text = format!("intent {intent} lands no commit: its action is {}", frozen.action);
        return Err(Failure::new(ExitCode::Usage, text));
    };
    if land.resource == *branch && land.new.0 == commit.bytes() {
        return Ok(land.clone());
    }
    let GitRef { repository, reference } = &land.resource;
    let text = format!(
        "intent {intent} lands commit {} on {reference} of {repository}, not commit {commit} on {} of {}",
        hex::encode(&land.new.0),
        branch.reference,
        branch.repository
    );
    Err(Failure::new(ExitCode::Usage, text).hint("name the commit and the branch of the intent, or leave out --intent"))
}
