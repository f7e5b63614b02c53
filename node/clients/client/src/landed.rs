//! Finds out whether a commit has landed: a protected branch contains it, and no stop has undone its landing. A
//! release, for example, may use only a landed commit.
//!
//! The submodule `contents` lists what a landing adds to its branch.

mod contents;

use redlatch_types::Bytes;
use redlatch_types::records::{GitRef, RollbackOrder, UndoneLanding};

use crate::client::Client;
use crate::failure::Failure;
use crate::git::{Git, GitError, ObjectId};

impl Client {
    /// The journal's head of a protected branch, as one node shows it. `None` before its first landing.
    ///
    /// # Errors
    /// [`Failure`] if no node answers. Also fails, as a usage error, if the branch is not protected.
    pub(crate) async fn protected_head(&self, branch: &GitRef) -> Result<Option<Bytes>, Failure> {
        if !self.in_force().await?.constitution.protects(branch) {
            let text = format!(
                "{} of {} is not protected, so no commit counts as landed there",
                branch.reference, branch.repository
            );
            return Err(Failure::usage(text)
                .hint("name a protected branch, or have persons protect this one: redlatch propose protect"));
        }
        let state = self.ask(async |left| self.nodes.resource(branch.id(), left).await).await?;
        Ok(state.head.map(Bytes))
    }
}

/// The failure for a release whose commit has not landed.
pub(crate) fn not_landed(commit: &str, branch: &GitRef) -> Failure {
    let text = format!(
        "commit {commit} has not landed on {} of {}, or a stop has undone its landing",
        branch.reference, branch.repository
    );
    Failure::usage(text).hint("land it first, or name a landed one with --commit")
}

impl Git {
    /// Whether `tip` contains the commit, and no relay has undone the landing that added it. Returns false for a
    /// commit that this clone lacks.
    ///
    /// A forge moves no ref back, so a relay undoes a landing with a revert commit, and the undone commit stays an
    /// ancestor of `tip`. So this searches the messages of all later commits for such reverts.
    pub(crate) fn has_landed(&self, commit: &Bytes, tip: &Bytes) -> Result<bool, GitError> {
        if !self.contains(tip, commit)? {
            return Ok(false);
        }
        let later = format!("{}..{}", hex::encode(&commit.0), hex::encode(&tip.0));
        let messages = self.run(&["log", "-z", "--format=%B", "--basic-regexp", "--grep=^Undo ", &later, "--"])?;
        for UndoneLanding { old: before_landing, new: undone_tip } in
            String::from_utf8_lossy(&messages).split('\0').filter_map(RollbackOrder::reverted_by)
        {
            // The revert affects `commit` if the undone landing has added it. It also does if `commit` lies between
            // the landing and its revert, because such a commit has the undone files too.
            let is_ancestor_or_descendant =
                self.contains(&undone_tip, commit)? || self.contains(commit, &undone_tip)?;
            if is_ancestor_or_descendant && !self.contains(&before_landing, commit)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether `commit` is `tip` or an ancestor of `tip`. False if this clone lacks either of them.
    fn contains(&self, tip: &Bytes, commit: &Bytes) -> Result<bool, GitError> {
        let in_clone = |id: &Bytes| {
            let (id, format) = ObjectId::of_bytes(&id.0)?;
            self.commit(&id, format).is_ok().then_some(id)
        };
        match (in_clone(commit), in_clone(tip)) {
            (Some(commit), Some(tip)) => self.is_ancestor(&commit, &tip),
            _ => Ok(false),
        }
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::{ResourceRef, RollbackPlan, Text};
    use redlatch_types::{Digest, IntentDigest, LatchNumber, MarkerNumber, TransactionId};

    use super::*;
    use crate::git::ObjectFormat;

    #[test]
    fn no_commit_of_a_reverted_landing_has_landed_although_it_stays_an_ancestor() {
        let folder = tempfile::tempdir().expect("a folder");
        let git = Git::init(folder.path(), ObjectFormat::Sha1).expect("git runs");
        let commit = |message: &str| {
            let author = ["-c", "user.name=a", "-c", "user.email=a@example.org"];
            git.run(&[&author[..], &["commit", "--allow-empty", "-m", message]].concat()).expect("git runs");
            Bytes(git.named_commit("HEAD").expect("a commit").0.bytes().to_vec())
        };
        let [old, inner, new] = ["good", "bad", "worse"].map(commit);
        let order = RollbackOrder {
            transaction_id: TransactionId(Digest::ZERO),
            marker: MarkerNumber(2),
            latch_epoch: LatchNumber(1),
            compensates: TransactionId(Digest::ZERO),
            compensated_marker: MarkerNumber(1),
            intent_digest: IntentDigest(Digest::ZERO),
            executor_subject_id: "gate".parse().expect("a name"),
            plan: RollbackPlan::Revert,
            resource: ResourceRef::Organism(Text::default()),
            old: old.clone(),
            new: new.clone(),
        };
        let between = commit("the revert of a later landing");
        let (revert, later) = (commit(&order.revert_message()), commit("Undo a typo"));
        let has_landed = |commit, tip| git.has_landed(commit, tip).expect("git runs");
        assert_eq!(
            [&old, &inner, &new, &between, &revert, &later].map(|it| has_landed(it, &later)),
            [true, false, false, false, true, true]
        );
        assert!(has_landed(&inner, &new) && !has_landed(&new, &old));
        assert!(!has_landed(&new, &Bytes(vec![1; 20])));
    }
}
