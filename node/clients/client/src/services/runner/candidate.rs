//! Builds, in the user's clone, the commit that would land for a change. This adds objects, and changes no ref.

use redlatch_base::exit::ExitCode;
use redlatch_link::rebuild::{BuildError, Rebuild};
use redlatch_types::records::{LandingMethod, RequestedLanding};
use redlatch_types::{Bytes, Digest};

use crate::failure::Failure;
use crate::git::{Git, GitError, ObjectId};

/// What the landing of a change on a base would put there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LocalCandidate {
    /// This commit: the change's own head, or its merge with the base.
    Commit(ObjectId),
    /// Nothing, because of this conflict.
    Conflict(String),
}

impl LocalCandidate {
    /// Puts the change that ends with `head` on `base`, as the queue does.
    ///
    /// # Errors
    /// [`Failure`] if the base has the change already, if the clone does not show a common ancestor, or if git fails.
    pub async fn of(clone: &Git, base: &ObjectId, head: &ObjectId) -> Result<LocalCandidate, Failure> {
        let names = [base, head].map(ToString::to_string);
        clone.fetch_files(&[&names[1]])?;
        let fork = match clone.line(&["merge-base", &names[0], &names[1]]) {
            Err(GitError::Failed { .. }) => {
                let failure = Failure::usage(format!("{:.12} and {:.12} have no common ancestor", names[0], names[1]));
                return Err(if clone.is_shallow() { failure.hint("run git fetch --unshallow") } else { failure });
            }
            found => hex::decode(found?).map_err(|_| GitError::Unreadable("merge-base"))?,
        };
        let request = RequestedLanding {
            request_id: Digest::ZERO,
            method: LandingMethod::Merge,
            base: Bytes(fork),
            head: Bytes(head.bytes().to_vec()),
            requested_at: redlatch_base::world::now_unix_ms(),
            pull_request: None,
            asker: None,
        };
        match Rebuild::new(clone, &request, &Bytes(base.bytes().to_vec())).commit().await {
            Ok(built) => {
                Ok(LocalCandidate::Commit(ObjectId::of_bytes(&built.0).ok_or(GitError::Unreadable("an id"))?.0))
            }
            Err(BuildError::Conflict(text)) => Ok(LocalCandidate::Conflict(text)),
            Err(BuildError::Empty) => {
                Err(Failure::usage(format!("nothing to compare: {:.12} has the change already", names[0]))
                    .hint("commit your change, or name an older base: redlatch compare HEAD~"))
            }
            Err(error) => Err(Failure::new(ExitCode::Error, error.to_string())),
        }
    }
}
