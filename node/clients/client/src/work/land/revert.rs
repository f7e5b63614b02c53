//! Makes the commit that reverts a landing, for a rollback that later landings have prevented.

use redlatch_journal::IndexKey;
use redlatch_types::event::Event;
use redlatch_types::{Canonical, IntentDigest};

use super::target::no_source;
use super::{Land, rebase};
use crate::client::Client;
use crate::clone::Remote;
use crate::failure::Failure;
use crate::git::{Git, GitError, ObjectFormat, ObjectId};
use crate::intent::request_end::already_contained;
use crate::push;

/// The commits before and after a landing, and the present head of its branch.
struct Reverted<'a> {
    old: &'a ObjectId,
    new: &'a ObjectId,
    head: &'a ObjectId,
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
            Ok(Event::Frozen(_, _, frozen, _)) if frozen.digest() == intent => frozen.payload.land().cloned(),
            _ => None,
        };
        let landing = landing.ok_or_else(|| Failure::usage(format!("intent {intent} is no landing")))?;
        let reference = landing.resource.reference.as_str();
        let created = || Failure::usage(format!("intent {intent} has created {reference}, so no commit reverts it"));
        let (old, format) = ObjectId::of_bytes(&landing.old.0).ok_or_else(created)?;
        let (new, _) = ObjectId::of_bytes(&landing.new.0).ok_or_else(created)?;

        let git = Git::in_folder(&request.source).with_lazy_fetch();
        git.named_commit("HEAD").map_err(no_source)?;
        let repository = Some(&landing.resource.repository);
        let remote = Remote::find(client, (&signer, &in_force), &git, repository, &request.repo)?;
        let absent = || {
            Failure::usage(format!("{reference} does not have the commit of intent {intent}"))
                .hint("redlatch red show names the landings whose rollback has failed")
        };
        let head = push::remote_head(&git, &remote.address, reference, format)?.ok_or_else(absent)?;
        rebase::fetch(&git, &remote.address, reference, &head, format)?;
        if !git.is_ancestor(&new, &head).unwrap_or(false) {
            return Err(absent());
        }
        let reverted = Reverted { old: &old, new: &new, head: &head, format };
        let commit = reverted.commit(&git, signer.subject.subject_id.as_str(), intent, reference)?;
        Ok(Land {
            repo: remote.address,
            repository: Some(remote.name),
            reference: reference.to_owned(),
            commit: commit.to_string(),
            rebase: true,
            // A reset takes the agent's right to land alone.
            ask: true,
            ..request
        })
    }
}

impl Reverted<'_> {
    /// One commit on the head that takes back all commits of the landing.
    fn commit(&self, source: &Git, author: &str, intent: IntentDigest, reference: &str) -> Result<ObjectId, Failure> {
        let Reverted { old, new, head, format } = *self;
        let folder = tempfile::tempdir().map_err(GitError::Start)?;
        let mut own = rebase::workplace(source, folder.path(), [head, old], format)?;
        for role in ["AUTHOR", "COMMITTER"] {
            own = own.with(format!("GIT_{role}_NAME"), author);
            own = own.with(format!("GIT_{role}_EMAIL"), format!("{author}@redlatch.invalid"));
        }
        // Squash the landing into one commit, so that one revert undoes all of it.
        let whole = own.line(&["commit-tree", "-m", "landing", "-p", &old.to_string(), &format!("{new}^{{tree}}")])?;
        own.run(&["checkout", "-q", "--force", "--detach", &head.to_string()])?;
        let hint = format!(
            "pull the branch, run git diff --binary {new} {old} | git apply --3way, resolve the conflicts, commit, and \
             run redlatch land --ask"
        );
        own.run(&["revert", "--no-commit", &whole]).map_err(|error| rebase::conflict(&own, error, reference, hint))?;
        if own.run(&["diff-index", "--cached", "--name-only", "HEAD"])?.is_empty() {
            let hint = "if redlatch red show still offers the revert, the next landing that persons approve closes it";
            return Err(already_contained().hint(hint));
        }
        let subject = own.line(&["log", "-1", "--no-show-signature", "--format=%s", &new.to_string()])?;
        let message = format!("Revert \"{subject}\"\n\nThis reverts {old}..{new}, the landing of intent {intent}.");
        own.run(&["commit", "-q", "-m", &message])?;
        Ok(own.resolve("HEAD", format)?)
    }
}
