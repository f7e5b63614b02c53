//! Finds the commit with which a candidate is compared, and shows other evaluators the difference.

use redlatch_types::records::{BlockScopeV1, BlockV1, SovereignActionIntentV1};

use super::command::GitFault;
use super::{LandingRefs, ObjectId, Quarantine, walk};
use crate::evaluate::Case;

/// Most bytes of the list of the files in a candidate.
pub(super) const LISTING_BYTES_MAX: u64 = 64 << 20;

/// What a candidate adds, as text.
pub(in crate::evaluate) struct Patch {
    /// The messages of the new commits, oldest first.
    pub(in crate::evaluate) messages: String,
    /// The difference. No file counts as binary, because one byte could then hide its content.
    pub(in crate::evaluate) diff: String,
    pub(in crate::evaluate) paths: Vec<String>,
}

impl Quarantine {
    /// The commit at which a new branch leaves the branch that its intent names, or else the default branch. `None` if
    /// there is none or if anyone can push to that branch. The whole tree then counts as changed. The candidate must be
    /// fetched.
    ///
    /// Without named checks the journal accepts any branch as a base, so the proposer's choice does not count.
    pub(in crate::evaluate) async fn fork_point(&self, case: &Case, new: &ObjectId) -> Option<ObjectId> {
        let named = case.intent().base_optional.as_ref();
        let named = named.filter(|_| !case.checks.is_empty());
        let reference = match named {
            Some(named) => named.reference.to_string(),
            None if case.protection.is_some() => self.default_branch(new.format()).await?,
            None => "HEAD".to_owned(),
        };
        if case.is_free(&reference) {
            return None;
        }
        let present = self.branch(new.format(), &reference).await.ok()?;
        let head = match named {
            Some(named) => ObjectId::new(&named.head.0)?,
            None => present,
        };
        let arguments = ["merge-base", &head.to_string(), &new.to_string()].map(str::to_owned);
        let found = self.git(new.format()).await.ok()?.run("merge-base", &arguments).await.ok()?;
        ObjectId::of_line(&found.stdout)
    }

    /// The paths in which a landing differs from the base of its checks.
    pub(in crate::evaluate) async fn paths_against_base(
        &self,
        intent: &SovereignActionIntentV1,
        landing: LandingRefs<'_>,
        base: &[u8],
    ) -> Result<Vec<String>, String> {
        let paths = async {
            let mut objects = self.candidate(landing).await?;
            if let Some(named) = &intent.base_optional {
                self.branch(landing.candidate.format(), named.reference.as_str()).await?;
            }
            let paths = walk::differing_paths(&mut objects, ObjectId::new(base).as_ref(), landing.candidate).await?;
            self.keep(objects);
            Ok(paths)
        };
        paths.await.map_err(|fault: GitFault| fault.to_string())
    }

    /// The blocks in a fetched candidate, which differs from its base in these paths.
    ///
    /// # Errors
    /// A sentence that says why git does not list the files.
    pub(in crate::evaluate) async fn resolve_blocks(
        &self,
        blocks: &[BlockV1],
        new: &ObjectId,
        changed: &[String],
    ) -> Result<Vec<BlockScopeV1>, String> {
        if blocks.is_empty() {
            return Ok(Vec::new());
        }
        let git = self.git(new.format()).await.map_err(|it| it.to_string())?;
        let listing = git.read("ls-tree", &["ls-tree", "-r", "-z", &new.to_string()], LISTING_BYTES_MAX).await;
        let listing = listing.map_err(|it| it.to_string())?.ok_or("the candidate has too many files")?;
        let listing = String::from_utf8_lossy(&listing);
        Ok(blocks.iter().map(|it| it.resolve(changed, &listing)).collect())
    }

    /// The messages and the difference of a landing. `None` if they have more than `bytes_max` bytes.
    pub(in crate::evaluate) async fn patch(
        &self,
        case: &Case,
        landing: LandingRefs<'_>,
        old: Option<ObjectId>,
        bytes_max: u64,
    ) -> Result<Option<Patch>, String> {
        let patch = async {
            let new = landing.candidate;
            let mut objects = self.candidate(landing).await?;
            let old = match old {
                Some(old) => Some(old),
                None => self.fork_point(case, new).await,
            };
            let paths = walk::differing_paths(&mut objects, old.as_ref(), new).await?;
            self.keep(objects);
            let git = self.git(new.format()).await?;
            let range = old.as_ref().map_or(new.to_string(), |old| format!("{old}..{new}"));
            let log = ["log", "--reverse", "--format=commit %H%n%B", &range, "--"];
            let Some(messages) = git.read("log", &log, bytes_max).await? else {
                return Ok(None);
            };
            let empty_tree = new.format().id_of("tree", b"");
            let old = old.or(empty_tree).ok_or(GitFault::Unreadable("diff-tree"))?;
            let diff = [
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
            let diff = git.read("diff-tree", &diff, bytes_max - messages.len() as u64).await?;
            let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
            Ok(diff.map(|diff| Patch { messages: text(&messages), diff: text(&diff), paths }))
        };
        patch.await.map_err(|fault: GitFault| fault.to_string())
    }
}
