//! Makes the commit that reverts a landing.
//!
//! A stop can order the rollback of a landing, but the rollback fails if later landings have moved the branch further.
//! The change must then be undone by a new commit, which lands like any other commit.

use redlatch_journal::IndexKey;
use redlatch_types::event::Event;
use redlatch_types::{Canonical, IntentDigest};

use super::target::no_source;
use super::{Land, rebase};
use crate::client::Client;
use crate::clone::GatedRemote;
use crate::failure::Failure;
use crate::git::{Git, GitError, ObjectFormat, ObjectId};
use crate::intent::request_end::already_contained;
use crate::push;

/// A landing that has moved its branch from `old` to `new`. The branch is now at `tip`.
struct LandingToRevert<'a> {
    old: &'a ObjectId,
    new: &'a ObjectId,
    tip: &'a ObjectId,
    format: ObjectFormat,
}

impl Client {
    /// Makes a commit in the request's source repository that reverts the landing of an intent. Returns the request that
    /// lands this commit. Refs, index and files of the source stay as they are.
    ///
    /// # Errors
    /// [`Failure`] if the branch lacks that landing, or if later landings have changed or reverted the same lines.
    pub async fn revert_request(&self, intent: IntentDigest, request: Land) -> Result<Land, Failure> {
        let client = &self.for_call().await?;
        let (signer, in_force) = client.signer().await?;
        let landing = match Event::from_canonical(&client.leaf(&IndexKey::Frozen(intent)).await?.1) {
            Ok(Event::Frozen { intent: frozen, .. }) if frozen.digest() == intent => frozen.payload.land().cloned(),
            _ => None,
        };
        let landing = landing.ok_or_else(|| Failure::usage(format!("intent {intent} is no landing")))?;
        let reference = landing.resource.reference.as_str();
        let created_the_branch =
            || Failure::usage(format!("intent {intent} has created {reference}, so no commit reverts it"));
        let (old, format) = ObjectId::of_bytes(&landing.old.0).ok_or_else(created_the_branch)?;
        let (new, _) = ObjectId::of_bytes(&landing.new.0).ok_or_else(created_the_branch)?;

        let git = Git::in_folder(&request.source).with_lazy_fetch();
        git.named_commit("HEAD").map_err(no_source)?;
        let repository = Some(&landing.resource.repository);
        let remote = GatedRemote::find(client, &signer, &in_force, &git, repository, &request.repo)?;
        let not_on_branch = || {
            Failure::usage(format!("{reference} does not have the commit of intent {intent}"))
                .hint("redlatch red show names the landings whose rollback has failed")
        };
        let tip = push::remote_tip(&git, &remote.address, reference, format)?.ok_or_else(not_on_branch)?;
        rebase::fetch(&git, &remote.address, reference, &tip, format)?;
        if !git.is_ancestor(&new, &tip).unwrap_or(false) {
            return Err(not_on_branch());
        }
        let to_revert = LandingToRevert { old: &old, new: &new, tip: &tip, format };
        let commit = to_revert.revert_commit(&git, signer.subject.subject_id.as_str(), intent, reference)?;
        Ok(Land {
            repo: remote.address,
            repository: Some(remote.name),
            reference: reference.to_owned(),
            commit: commit.to_string(),
            rebase: true,
            // Ask persons, because the reset of a stop takes away the agent's right to land alone.
            ask: true,
            ..request
        })
    }
}

impl LandingToRevert<'_> {
    /// Makes one commit on top of the tip that undoes all commits of the landing.
    fn revert_commit(
        &self,
        source: &Git,
        author: &str,
        intent: IntentDigest,
        reference: &str,
    ) -> Result<ObjectId, Failure> {
        let LandingToRevert { old, new, tip, format } = *self;
        let folder = tempfile::tempdir().map_err(GitError::Start)?;
        let mut scratch = rebase::scratch_repository(source, folder.path(), tip, old, format)?;
        for role in ["AUTHOR", "COMMITTER"] {
            scratch = scratch.with(format!("GIT_{role}_NAME"), author);
            scratch = scratch.with(format!("GIT_{role}_EMAIL"), format!("{author}@redlatch.invalid"));
        }
        // Squash the landing into one commit, so that one revert undoes all of it.
        let squashed =
            scratch.line(&["commit-tree", "-m", "landing", "-p", &old.to_string(), &format!("{new}^{{tree}}")])?;
        scratch.run(&["checkout", "-q", "--force", "--detach", &tip.to_string()])?;
        let hint = format!(
            "pull the branch, run git diff --binary {new} {old} | git apply --3way, resolve the conflicts, commit, and \
             run redlatch land --ask"
        );
        scratch
            .run(&["revert", "--no-commit", &squashed])
            .map_err(|error| rebase::conflict(&scratch, error, reference, hint))?;
        if scratch.run(&["diff-index", "--cached", "--name-only", "HEAD"])?.is_empty() {
            let hint = "if redlatch red show still offers the revert, the next landing that persons approve closes it";
            return Err(already_contained().hint(hint));
        }
        let subject = scratch.line(&["log", "-1", "--no-show-signature", "--format=%s", &new.to_string()])?;
        let message = format!("Revert \"{subject}\"\n\nThis reverts {old}..{new}, the landing of intent {intent}.");
        scratch.run(&["commit", "-q", "-m", &message])?;
        Ok(scratch.resolve("HEAD", format)?)
    }
}
