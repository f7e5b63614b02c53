//! Finds the base commit, with which a candidate is compared. Also gives the evaluators the difference
//! between base and candidate: as changed paths, as touched blocks, or as the text of a patch.

use redlatch_types::records::{BlockScope, Intent, RepositoryBlock};

use super::command::GitFault;
use super::{LandingRefs, ObjectId, Quarantine, walk};
use crate::evaluate::{EvaluatorError, EvaluatorInput};

/// Maximum size of the listing of all files in a commit.
pub(super) const LISTING_BYTES_MAX: u64 = 64 << 20;

/// What a candidate adds, as text.
pub(in crate::evaluate) struct Patch {
    /// The messages of the new commits, oldest first.
    pub(in crate::evaluate) messages: String,
    /// The diff. Every file is shown as text. Otherwise one byte could make a file look binary, and hide its content.
    pub(in crate::evaluate) diff: String,
    pub(in crate::evaluate) paths: Vec<String>,
}

impl Quarantine {
    /// Returns the base for a landing that creates a branch: the commit at which the candidate `new` forks from an
    /// existing branch. That is the branch that the intent names as its base, or else the default branch. The caller
    /// must have fetched the candidate.
    ///
    /// Returns `None` if no such commit is found, or if the existing branch is not protected. The whole tree then
    /// counts as changed.
    ///
    /// If the landing has no named checks, the base in the intent is ignored, because the journal then lets the
    /// proposer name any branch.
    pub(in crate::evaluate) async fn fork_point(
        &self,
        input: &EvaluatorInput,
        new: &ObjectId,
    ) -> Result<Option<ObjectId>, EvaluatorError> {
        self.repairing(new.format(), || self.find_fork_point(input, new)).await
    }

    async fn find_fork_point(&self, input: &EvaluatorInput, new: &ObjectId) -> Result<Option<ObjectId>, GitFault> {
        let named_base = input.intent().base.as_ref();
        let named_base = named_base.filter(|_| !input.checks.is_empty());
        let reference = match named_base {
            Some(base) => Some(base.reference.to_string()),
            // Only some refs are protected, so the test below needs the real name of the default branch.
            None if input.protection.is_some() => self.default_branch(new.format()).await?,
            None => Some("HEAD".to_owned()),
        };
        let Some(reference) = reference.filter(|it| !input.is_unprotected(it)) else {
            return Ok(None);
        };
        let fetched_tip = match self.branch(new.format(), &reference).await {
            Err(GitFault::NotFetched(_)) => return Ok(None),
            fetched => fetched?,
        };
        let Some(tip) = named_base.map_or(Some(fetched_tip), |it| ObjectId::new(&it.head.0)) else {
            return Ok(None);
        };
        let arguments = ["merge-base", &tip.to_string(), &new.to_string()].map(str::to_owned);
        match self.git(new.format()).await?.run("merge-base", &arguments).await {
            // The commits have no common ancestor, or the branch has never had the named tip.
            Err(GitFault::Failed { .. }) => Ok(None),
            found => Ok(ObjectId::of_line(&found?.stdout)),
        }
    }

    /// The paths in which a landing differs from the base of its checks.
    pub(in crate::evaluate) async fn paths_against_base(
        &self,
        intent: &Intent,
        landing: LandingRefs<'_>,
        base: &[u8],
    ) -> Result<Vec<String>, EvaluatorError> {
        let paths = || async {
            let mut objects = self.candidate_reader(landing).await?;
            // Fetch the branch of a named base, so that the clone has the base commit.
            if let Some(named_base) = &intent.base {
                self.branch(landing.candidate.format(), named_base.reference.as_str()).await?;
            }
            let paths = walk::differing_paths(&mut objects, ObjectId::new(base).as_ref(), landing.candidate).await?;
            self.release_reader(objects);
            Ok(paths)
        };
        self.repairing(landing.candidate.format(), paths).await
    }

    /// Computes, for each block, the hash of its files in the fetched candidate `new`, and whether the landing touches
    /// the block. `changed` lists the paths in which the candidate differs from its base.
    ///
    /// # Errors
    /// A sentence that says why git could not list the files.
    pub(in crate::evaluate) async fn resolve_blocks(
        &self,
        blocks: &[RepositoryBlock],
        new: &ObjectId,
        changed: &[String],
    ) -> Result<Vec<BlockScope>, EvaluatorError> {
        if blocks.is_empty() {
            return Ok(Vec::new());
        }
        let git = self.git(new.format()).await?;
        let listing = git.read("ls-tree", &["ls-tree", "-r", "-z", &new.to_string()], LISTING_BYTES_MAX).await;
        let listing = listing?.ok_or("the candidate has too many files")?;
        let listing = String::from_utf8_lossy(&listing);
        Ok(blocks.iter().map(|it| it.resolve(changed, &listing)).collect())
    }

    /// Returns the commit messages and the diff of a landing, or `None` if together they exceed `bytes_max` bytes.
    /// `old` is the tip of the branch before the landing, and is `None` for a new branch.
    pub(in crate::evaluate) async fn patch(
        &self,
        input: &EvaluatorInput,
        landing: LandingRefs<'_>,
        old: Option<ObjectId>,
        bytes_max: u64,
    ) -> Result<Option<Patch>, EvaluatorError> {
        let new = landing.candidate;
        self.clone_with_candidate(landing).await?;
        let old = match old {
            Some(old) => Some(old),
            None => self.fork_point(input, new).await?,
        };
        let patch = || async {
            let mut objects = self.candidate_reader(landing).await?;
            let paths = walk::differing_paths(&mut objects, old.as_ref(), new).await?;
            self.release_reader(objects);
            let git = self.git(new.format()).await?;
            let range = old.as_ref().map_or(new.to_string(), |old| format!("{old}..{new}"));
            let log = ["log", "--reverse", "--format=commit %H%n%B", &range, "--"];
            let Some(messages) = git.read("log", &log, bytes_max).await? else {
                return Ok(None);
            };
            let empty_tree = new.format().id_of("tree", b"");
            let old = old.clone().or(empty_tree).ok_or(GitFault::Unreadable("diff-tree"))?;
            let diff_arguments = [
                "-c",
                "core.quotePath=false",
                "diff-tree",
                "-r",
                "-p",
                "--text",
                "--no-renames",
                &old.to_string(),
                &new.to_string(),
            ];
            let diff = git.read("diff-tree", &diff_arguments, bytes_max - messages.len() as u64).await?;
            let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
            Ok(diff.map(|diff| Patch { messages: text(&messages), diff: text(&diff), paths }))
        };
        self.repairing(new.format(), patch).await
    }
}
