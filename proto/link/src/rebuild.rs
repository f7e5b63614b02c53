//! Builds the commit of a landing request. Gates, runners and verifiers all use this code, and must get the same commit.
//!
//! Git merges the trees without a checkout, so no code from the repository runs. Everything else that is new in the
//! commit, such as its date, comes from the request. The request can name a commit message by its digest. The gate then
//! supplies that message, and runners and verifiers read it from the candidate.
//!
//! As in `git rebase --onto`, the commits from `upstream` to the tip are put on top of `onto`. `upstream` is `onto`
//! itself, or the result of `graft`.

mod batch;

use std::collections::BTreeSet;
use std::process::Output;

use futures::future::BoxFuture;
use redlatch_types::limits::{LATEST_LEVEL, NOTE_LEVEL};
use redlatch_types::records::{CheckRule, LandingMethod, RequestedLanding, RollbackOrder, UndoneLanding, path_matcher};
use redlatch_types::{Bytes, Digest};

use redlatch_base::text::cut_list;

use crate::trailers::{Trailers, paragraphs};

/// Most commits of one change.
const COMMITS_MAX: usize = 1_000;
/// Most conflicting files that an error lists.
const NAMED_MAX: usize = 20;
/// Author and committer of a merge.
const OWN_IDENTITY: &str = "redlatch <redlatch@localhost>";
/// Settings for every call of git, so that a repository's own configuration cannot change the result. The commit graph,
/// which `git gc` writes, is off: with it, some versions of git ignore `--right-only` if `--topo-order` is given too.
const SETTINGS: [&str; 3] = ["merge.renames=true", "merge.directoryRenames=conflict", "core.commitGraph=false"];

/// A repository without a working tree that has the commits of a request.
pub trait Objects: Sync {
    /// Runs git with this standard input. Returns its exit status and output, or the reason why it could not run.
    fn git<'a>(&'a self, arguments: &'a [&'a str], input: &'a [u8]) -> BoxFuture<'a, Result<Output, String>>;
}

/// Why there is no commit.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BuildError {
    /// The change does not apply.
    #[error("{0}")]
    Conflict(String),
    /// The commit on which the change would be put already contains the change.
    #[error("the branch has the change already")]
    Empty,
    /// The candidate differs from the built commit. Holds the id of the built commit.
    #[error("the gate has not built the requested change: the request gives commit {0}")]
    OtherCommit(String),
    /// Git has failed.
    #[error("cannot build the requested change: {0}")]
    Git(String),
}

/// Builds or checks the commit for one request, on top of the commit `onto`.
#[derive(Clone)]
pub struct Rebuild<'a> {
    objects: &'a dyn Objects,
    request: &'a RequestedLanding,
    onto: String,
    tip: String,
    reapplies_undone: bool,
    /// The feature level whose rules the build follows.
    level: u64,
    /// The supplied commit message. Before its use, it is compared with the digest in the request.
    message: Vec<u8>,
    /// The commit that is being checked.
    candidate: Option<String>,
}

/// The parts of a commit that are needed to copy it. A copy does not keep the commit's signature.
struct CommitParts {
    tree: String,
    parent: Option<String>,
    author: Vec<u8>,
    /// Name and address, without the date.
    committer: Vec<u8>,
    encoding: Option<Vec<u8>>,
    message: Vec<u8>,
}

/// The last commit of a rebase.
struct RebasedTip {
    commit: String,
    tree: String,
}

struct GitTestResult {
    /// Whether the exit code was 0, and not 1.
    is_yes: bool,
    stdout: Vec<u8>,
}

impl<'a> Rebuild<'a> {
    /// Prepares to build `request` on top of `onto`. Does not run git yet.
    pub fn new(objects: &'a dyn Objects, request: &'a RequestedLanding, onto: &Bytes) -> Rebuild<'a> {
        let tip = hex::encode(&request.head.0);
        let onto = hex::encode(&onto.0);
        Rebuild {
            objects,
            request,
            onto,
            tip,
            reapplies_undone: false,
            level: LATEST_LEVEL,
            message: Vec::new(),
            candidate: None,
        }
    }

    /// Supplies the commit message that the request names by its digest.
    #[must_use]
    pub fn with_message(&self, message: Vec<u8>) -> Rebuild<'a> {
        Rebuild { message, ..self.clone() }
    }

    /// Builds by the rules of this feature level, so that every runner and verifier accepts the commit during an upgrade.
    #[must_use]
    pub fn at_level(&self, level: u64) -> Rebuild<'a> {
        Rebuild { level, ..self.clone() }
    }

    /// Returns a builder that also applies the commits that have landed before, and that a relay has then undone.
    ///
    /// A forge never moves a ref back, so the relay undoes a landing with a revert. The undone copy stays on the
    /// branch, and git would skip the commit as already landed. A git gate uses this builder only at a feature level
    /// that sends undone work to persons.
    #[must_use]
    pub fn reapplying_undone(&self) -> Rebuild<'a> {
        Rebuild { reapplies_undone: true, ..self.clone() }
    }

    /// Builds the commit, and stores its objects.
    ///
    /// # Errors
    /// [`BuildError`] if the change does not apply, if its base is not on the branch, or if git fails.
    pub async fn commit(&self) -> Result<Bytes, BuildError> {
        self.commit_after(&self.request.base).await
    }

    /// Like [`Rebuild::commit`], for a request whose base has landed as the commit `landed`.
    ///
    /// # Errors
    /// [`BuildError`] if the change does not apply, if that commit is not on the branch, or if git fails.
    pub async fn commit_after(&self, landed: &Bytes) -> Result<Bytes, BuildError> {
        let landed = hex::encode(&landed.0);
        if self.request.method != LandingMethod::Exact && !self.contains(&self.onto, &landed).await? {
            return Err(not_on_branch(&landed));
        }
        self.build().await
    }

    /// Checks that a candidate is the built commit. The base need not be on the branch, because the candidate adds only
    /// the commits above the base. Also accepts the commit that [`Rebuild::reapplying_undone`] builds.
    ///
    /// # Errors
    /// [`BuildError::OtherCommit`], or any error of [`Rebuild::commit`].
    pub async fn check(&self, candidate: &Bytes) -> Result<(), BuildError> {
        self.restores_undone(candidate).await.map(drop)
    }

    /// Like [`Rebuild::check`]. Returns `true` if the candidate brings back undone work, that is, if only
    /// [`Rebuild::reapplying_undone`] builds it.
    ///
    /// # Errors
    /// As for [`Rebuild::check`].
    pub async fn restores_undone(&self, candidate: &Bytes) -> Result<bool, BuildError> {
        let mut rebuild = match self.request.message_digest() {
            Some(_) => self.with_message(self.read_commit(&hex::encode(&candidate.0)).await?.message),
            None => self.clone(),
        };
        rebuild.candidate = Some(hex::encode(&candidate.0));
        match rebuild.build().await {
            Ok(built) if built == *candidate => return Ok(false),
            Err(error @ BuildError::Git(_)) => return Err(error),
            Ok(_) | Err(_) => {}
        }
        let built = rebuild.reapplying_undone().build().await?;
        if built != *candidate {
            return Err(BuildError::OtherCommit(hex::encode(built.0)));
        }
        Ok(true)
    }

    async fn build(&self) -> Result<Bytes, BuildError> {
        let base = &hex::encode(&self.request.base.0);
        let onto = &self.onto;
        let tip = &self.tip;
        let commit = match self.request.method {
            LandingMethod::Exact if base == onto || self.is_fast_forward().await? => tip.clone(),
            LandingMethod::Exact => return Err(BuildError::Conflict(format!("the branch has moved to {onto}"))),
            _ if !self.contains(tip, base).await? => return Err(not_on_branch(base)),
            // The base is not on the branch, for example because it has landed under another id.
            _ if !self.contains(onto, base).await? => self.apply(&self.graft(base).await?).await?,
            // A request with a message always gets a new commit. A forge, too, makes a merge commit even where a
            // fast-forward is possible.
            _ if self.request.message_digest().is_some() => self.apply(onto).await?,
            // The branch has not moved, and the tip contains the base. So this is a fast-forward, without asking git.
            LandingMethod::Merge | LandingMethod::Rebase if base == onto && tip != onto => tip.clone(),
            LandingMethod::Merge | LandingMethod::Rebase if self.is_fast_forward().await? => tip.clone(),
            _ => self.apply(onto).await?,
        };
        hex::decode(commit).map(Bytes).map_err(|it| BuildError::Git(it.to_string()))
    }

    /// Returns the supplied message, if it has the digest in the request. `None` if the request has no such digest.
    fn requested_message(&self) -> Result<Option<Vec<u8>>, BuildError> {
        match self.request.message_digest() {
            Some(digest) if digest != Digest::of(&self.message) => {
                Err(BuildError::Conflict(format!("the commit does not have the requested message {digest}")))
            }
            named => Ok(named.map(|_| self.message.clone())),
        }
    }

    /// Whether the tip is a descendant of `onto`. Always `false` if the branch does not exist, or did not exist at the
    /// time of the request.
    async fn is_fast_forward(&self) -> Result<bool, BuildError> {
        let has_branch = !self.request.base.0.is_empty() && !self.onto.is_empty();
        Ok(has_branch && self.tip != self.onto && self.contains(&self.tip, &self.onto).await?)
    }

    /// Writes a temporary commit that has the files of `onto`, and the parents `onto` and `base`. Git then treats
    /// everything up to `base` as merged, and applies only the commits above `base`. This commit never lands.
    async fn graft(&self, base: &str) -> Result<String, BuildError> {
        let tree = self.read_commit(&self.onto).await?.tree;
        self.write_commit(&self.commit_by_redlatch(tree, ""), &[&self.onto, base]).await
    }

    /// Takes the commits of the change that `upstream` lacks, and puts them on top of `onto` by the request's method.
    /// Returns the id of the resulting commit.
    async fn apply(&self, upstream: &str) -> Result<String, BuildError> {
        match self.request.method {
            _ if self.contains(upstream, &self.tip).await? => Err(BuildError::Empty),
            LandingMethod::Squash => self.squash(upstream).await,
            LandingMethod::Merge => self.merge(self.complete_tree(upstream).await?).await,
            LandingMethod::Rebase | LandingMethod::Exact => self.rebase(upstream).await,
        }
    }

    /// Returns the digest that persons sign to approve a change. It covers the old and new object and mode of each
    /// touched path, the messages of the commits, and the files that define these checks. All parties must
    /// get the same digest, so it follows the feature `level`.
    ///
    /// # Errors
    /// [`BuildError::Git`] if git fails.
    pub async fn change_digest(&self, built: &Bytes, checks: &[&CheckRule], level: u64) -> Result<Digest, BuildError> {
        let built = &hex::encode(&built.0);
        let diff = ["diff-tree", "-r", "-z", "--raw", "--no-renames", "--ignore-submodules=none", &self.onto, built];
        let paths = self.run_git(&diff, b"").await?;
        // Leave out the message of a merge commit, because the same change needs one only on some tips of the branch.
        // If the agent has chosen that message, the request has its digest, and that digest is included.
        let last = if self.contains(built, &self.tip).await? { &self.tip } else { built };
        let mut messages = Vec::from_iter(self.request.message_digest().into_iter().flat_map(|it| it.0));
        // The author's own merge commits stay in a fast-forward, but a rebase onto a moved branch drops them.
        let filters: &[&str] = if level >= NOTE_LEVEL { &["--no-merges"] } else { &[] };
        let ids = self.list_commits(&self.onto, last, filters).await?;
        messages.extend(self.read_all(&ids, |it| Digest::of(&it.message).0).await?.concat());
        let is_defining = path_matcher(&Vec::from_iter(checks.iter().flat_map(|it| it.defining_paths.clone())));
        let files = self.run_git(&["ls-tree", "-r", "-z", built], b"").await?;
        // Each entry is `MODE TYPE ID`, a tab and the path. An entry without a tab counts as defining.
        let defining = files.split_inclusive(|it| *it == 0).filter(|entry| {
            String::from_utf8_lossy(entry)
                .split_once('\t')
                .is_none_or(|(_, path)| is_defining(path.trim_end_matches('\0')))
        });
        let [paths, messages, defining] =
            [paths, messages, Vec::from_iter(defining).concat()].map(|it| Digest::of(&it));
        Ok(Digest::of_parts(&[b"redlatch/v1/change\0", &paths.0, &messages.0, &defining.0]))
    }

    /// Rebases the change, and returns the last commit. A rebase can lose work, because it leaves out merge commits,
    /// and commits that the branch seems to have already. So its tree is compared with the tree of a merge.
    async fn rebase(&self, upstream: &str) -> Result<String, BuildError> {
        let has_merges = self.has_merges(upstream).await?;
        let rebased = match (self.merged_tree(upstream, &self.tip).await, self.pick_all(upstream).await) {
            (Err(error @ BuildError::Git(_)), _) | (_, Err(error @ BuildError::Git(_))) => return Err(error),
            (Ok(merged), Ok(RebasedTip { commit, tree })) if merged == tree => commit,
            // The rebase fails or differs, and the change contains merge commits. Land it as a merge instead.
            (merged, _) if has_merges => return self.merge(merged?).await,
            (Ok(_), Ok(_)) => return Err(ambiguous()),
            // Use the result of the rebase, even if the merge conflicts. Only the merge conflicts if later commits
            // change the work of a commit that has landed under another id.
            (_, picked) => picked?.commit,
        };
        if rebased == self.onto { Err(BuildError::Empty) } else { Ok(rebased) }
    }

    async fn has_merges(&self, upstream: &str) -> Result<bool, BuildError> {
        Ok(!self.list_commits(upstream, &self.tip, &["--merges"]).await?.is_empty())
    }

    /// Applies each commit of the change.
    async fn pick_all(&self, upstream: &str) -> Result<RebasedTip, BuildError> {
        let tree = self.read_commit(&self.onto).await?.tree;
        let ids = self.commits_to_pick(upstream).await?;
        match self.pick_batch(&ids, &tree).await {
            Some(picked) => picked,
            None => self.pick_each(ids, tree).await,
        }
    }

    /// Applies these commits one by one, beginning with the tree of the branch.
    /// This function defines the result of a rebase, and the faster `pick_batch` must give the same result.
    async fn pick_each(&self, ids: Vec<String>, mut tree: String) -> Result<RebasedTip, BuildError> {
        let mut last = self.onto.clone();
        for id in ids {
            let commit = self.read_commit(&id).await?;
            let parent = commit.parent.clone().ok_or_else(|| BuildError::Conflict(format!("{id} has no parent")))?;
            // A pick is a merge whose merge base is the commit's parent, but git 2.38 has no option to set the merge
            // base. So merge with a temporary sibling of the commit that has the current tree.
            let sibling = self.write_commit(&self.commit_by_redlatch(tree.clone(), ""), &[&parent]).await?;
            let picked = self.merged_tree(&sibling, &id).await?;
            // Drop a commit that has become empty, but keep one that was empty before.
            if picked != tree || commit.tree == self.read_commit(&parent).await?.tree {
                tree.clone_from(&picked);
                last = self.write_commit(&CommitParts { tree: picked, ..commit }, &[&last]).await?;
            }
        }
        Ok(RebasedTip { commit: last, tree })
    }

    async fn merge(&self, tree: String) -> Result<String, BuildError> {
        let default_message = match self.request.pull_request {
            Some(number) => format!("Merge pull request {number}\n"),
            None => format!("Merge commit {}\n", self.tip),
        };
        let message = self.requested_message()?.unwrap_or(default_message.into_bytes());
        self.write_commit(&CommitParts { message, ..self.commit_by_redlatch(tree, "") }, &[&self.onto, &self.tip]).await
    }

    async fn squash(&self, upstream: &str) -> Result<String, BuildError> {
        let tree = self.complete_tree(upstream).await?;
        if tree == self.read_commit(&self.onto).await?.tree {
            return Err(BuildError::Empty);
        }
        let commits = self.read_all(&self.commits_to_pick(upstream).await?, |it| it).await?;
        let tip = self.read_commit(&self.tip).await?;
        let mut squashed = match commits.first() {
            Some(first) => CommitParts {
                tree,
                author: first.author.clone(),
                message: self.squashed_message(&commits).await?,
                ..tip
            },
            None => CommitParts { tree, ..tip },
        };
        if let Some(message) = self.requested_message()? {
            squashed = CommitParts { message, encoding: None, ..squashed };
        }
        self.write_commit(&squashed, &[&self.onto]).await
    }

    /// Below feature level 12 a squash only joins the messages. A check accepts that form too, because the gate may have
    /// built the commit before the raise.
    async fn squashed_message(&self, commits: &[CommitParts]) -> Result<Vec<u8>, BuildError> {
        let joined = joined_message(commits);
        let gathered = message_with_trailers(commits).filter(|message| self.level >= NOTE_LEVEL && *message != joined);
        Ok(match (gathered, &self.candidate) {
            (Some(_), Some(candidate)) if self.read_commit(candidate).await?.message == joined => joined,
            (gathered, _) => gathered.unwrap_or(joined),
        })
    }

    /// Returns the merged tree for a merge or a squash. Fails if that tree loses the effect of a commit.
    async fn complete_tree(&self, upstream: &str) -> Result<String, BuildError> {
        let tree = self.merged_tree(upstream, &self.tip).await?;
        if self.loses_a_commit(upstream, &tree).await? {
            return Err(ambiguous());
        }
        Ok(tree)
    }

    /// Whether a merged tree differs from the result of picking the commits one by one. That happens if a commit takes
    /// back an earlier commit that has already landed under another id, and the request does not name that earlier
    /// landing as its parent.
    async fn loses_a_commit(&self, upstream: &str, merged: &str) -> Result<bool, BuildError> {
        let has_moved = self.onto != hex::encode(&self.request.base.0);
        if !has_moved
            || self.list_commits(upstream, &self.tip, &[]).await?.len() < 2
            || self.has_merges(upstream).await?
        {
            return Ok(false);
        }
        match self.pick_all(upstream).await {
            Ok(picked) => Ok(picked.tree != merged),
            Err(error @ BuildError::Git(_)) => Err(error),
            // Single commits can conflict although the whole change merges cleanly. Then check only the deletions.
            Err(_) => self.keeps_a_deleted_file(upstream, merged).await,
        }
    }

    /// Whether a merged tree has a file that a commit above `upstream` deletes, and that the tip lacks.
    async fn keeps_a_deleted_file(&self, upstream: &str, merged: &str) -> Result<bool, BuildError> {
        let deletions = ["diff-tree", "-r", "-z", "--name-only", "--no-commit-id", "--no-renames", "--diff-filter=D"];
        let ids = self.list_commits(upstream, &self.tip, &[]).await?.join("\n") + "\n";
        let deleted = self.run_git(&[&deletions[..], &["--stdin"]].concat(), ids.as_bytes()).await?;
        let only_merged = self.run_git(&[&deletions[..], &[merged, self.tip.as_str()]].concat(), b"").await?;
        let deleted = BTreeSet::from_iter(deleted.split_inclusive(|it| *it == 0));
        Ok(only_merged.split_inclusive(|it| *it == 0).any(|it| deleted.contains(it)))
    }

    /// Lists the commits of the change that have no copy on the branch, as `git rebase` would apply them. With
    /// `reapplies_undone`, a copy that a relay has undone does not count.
    async fn commits_to_pick(&self, upstream: &str) -> Result<Vec<String>, BuildError> {
        let undone = if self.reapplies_undone { self.undone_commits(upstream).await? } else { BTreeSet::new() };
        if undone.is_empty() {
            return self.list_commits(upstream, &self.tip, &["--no-merges", "--cherry-pick"]).await;
        }
        let mut unlanded = self.list_commits(upstream, &self.tip, &["--no-merges"]).await?;
        // Git marks copies, but does not say which commit each one is a copy of. So take each copy on the branch that
        // was not undone, compare it alone with the change, and drop the commits that it matches.
        for copy in self.copies(&["--left-only", &format!("{upstream}...{}", self.tip)]).await?.difference(&undone) {
            let range = format!("{copy}...{}", self.tip);
            let landed = self.copies(&["--right-only", &range, "--not", &format!("{copy}^@")]).await?;
            unlanded.retain(|it| !landed.contains(it));
        }
        Ok(unlanded)
    }

    /// The commits on one side of a range that have the same patch as a commit on the other side.
    async fn copies(&self, side: &[&str]) -> Result<BTreeSet<String>, BuildError> {
        let marked = self.run_git(&[&["rev-list", "--no-merges", "--cherry-mark"], side].concat(), b"").await?;
        Ok(String::from_utf8_lossy(&marked).lines().filter_map(|it| it.strip_prefix('=')).map(str::to_owned).collect())
    }

    /// Returns the relay's reverts that are in `upstream` but not in the tip, with the commits that they have undone.
    async fn undone_commits(&self, upstream: &str) -> Result<BTreeSet<String>, BuildError> {
        let mut undone = BTreeSet::new();
        for revert in
            self.list_commits(&self.tip, upstream, &["--basic-regexp", "--grep=^The stop with latch "]).await?
        {
            let commit = self.read_commit(&revert).await?;
            let Some(UndoneLanding { old, .. }) = RollbackOrder::reverted_by(&String::from_utf8_lossy(&commit.message))
            else {
                continue;
            };
            // `old` is the commit before the undone landing. An agent can write such a message too, so check the claim:
            // a real revert has `old` as an ancestor, and has the same files as `old`.
            let old = hex::encode(old.0);
            let is_known =
                self.run_git_test(&["rev-parse", "--quiet", "--verify", &format!("{old}^0")], b"").await?.is_yes;
            let is_full_commit_id = is_known && old.len() == revert.len();
            if is_full_commit_id
                && self.contains(&revert, &old).await?
                && self.read_commit(&old).await?.tree == commit.tree
            {
                let listed = self.run_git(&["rev-list", &format!("{old}...{revert}")], b"").await?;
                undone.extend(String::from_utf8_lossy(&listed).lines().map(str::to_owned));
            }
        }
        Ok(undone)
    }

    /// Lists the commits of `last` that `excluded` lacks, the oldest first.
    async fn list_commits(&self, excluded: &str, last: &str, filters: &[&str]) -> Result<Vec<String>, BuildError> {
        // A built commit has the date of its request, which is old if the request has waited. Such dates make git end
        // the search for `excluded..last` too early, so that it also lists landed commits. With three dots, git finds
        // the merge bases first.
        let range = format!("{excluded}...{last}");
        let limit = format!("--max-count={}", COMMITS_MAX + 1);
        let arguments = ["rev-list", "--topo-order", "--reverse", "--right-only", &limit, &range];
        let listed = self.run_git(&[&arguments[..], filters].concat(), b"").await?;
        let ids = Vec::from_iter(String::from_utf8_lossy(&listed).lines().map(str::to_owned));
        let too_many = || BuildError::Conflict(format!("the change has more than {COMMITS_MAX} commits"));
        (ids.len() <= COMMITS_MAX).then_some(ids).ok_or_else(too_many)
    }

    async fn merged_tree(&self, ours: &str, theirs: &str) -> Result<String, BuildError> {
        let arguments = ["merge-tree", "--write-tree", "-z", "--name-only", "--no-messages", ours, theirs];
        let GitTestResult { is_yes: is_clean, stdout: listed } = self.run_git_test(&arguments, b"").await?;
        let listed = String::from_utf8_lossy(&listed);
        let parts = Vec::from_iter(listed.split_terminator('\0').map(str::to_owned));
        match &parts[..] {
            [] => Err(BuildError::Git("merge-tree has printed no tree".to_owned())),
            [tree, ..] if is_clean => Ok(tree.clone()),
            [_, files @ ..] => {
                let files = cut_list(files.iter().cloned(), NAMED_MAX).join(", ");
                Err(BuildError::Conflict(format!("the commit conflicts with the branch in {files}")))
            }
        }
    }

    async fn contains(&self, newer: &str, older: &str) -> Result<bool, BuildError> {
        if newer == older {
            return Ok(true);
        }
        Ok(self.run_git_test(&["merge-base", "--is-ancestor", older, newer], b"").await?.is_yes)
    }

    /// The time of the request in git's format, with a leading space. Every built commit has this committer date.
    fn date(&self) -> String {
        format!(" {} +0000", self.request.requested_at / 1_000)
    }

    fn commit_by_redlatch(&self, tree: String, message: &str) -> CommitParts {
        let author = format!("{OWN_IDENTITY}{}", self.date()).into();
        CommitParts {
            tree,
            parent: None,
            author,
            committer: OWN_IDENTITY.into(),
            encoding: None,
            message: message.into(),
        }
    }

    async fn read_commit(&self, id: &str) -> Result<CommitParts, BuildError> {
        let bytes = self.run_git(&["cat-file", "commit", id], b"").await?;
        CommitParts::parse(&bytes).ok_or_else(|| BuildError::Conflict(format!("commit {id} is malformed")))
    }

    /// The lines for author, committer and encoding.
    fn headers(&self, commit: &CommitParts) -> Vec<u8> {
        let mut bytes = b"author ".to_vec();
        bytes.extend([&commit.author, &b"\ncommitter "[..], &commit.committer, self.date().as_bytes()].concat());
        bytes.extend(commit.encoding.iter().flat_map(|it| [&b"\nencoding "[..], it].concat()));
        bytes.push(b'\n');
        bytes
    }

    fn encode(&self, commit: &CommitParts, parents: &[&str]) -> Vec<u8> {
        let parents = String::from_iter(parents.iter().map(|it| format!("parent {it}\n")));
        [format!("tree {}\n{parents}", commit.tree).as_bytes(), &self.headers(commit), b"\n", &commit.message].concat()
    }

    async fn write_commit(&self, commit: &CommitParts, parents: &[&str]) -> Result<String, BuildError> {
        let bytes = self.encode(commit, parents);
        let id = self.run_git(&["hash-object", "-t", "commit", "-w", "--stdin"], &bytes).await?;
        Ok(String::from_utf8_lossy(id.trim_ascii()).into_owned())
    }

    /// Runs a command of git for which exit code 1 means "no". Any exit code except 0 and 1 is an error.
    async fn run_git_test(&self, arguments: &[&str], input: &[u8]) -> Result<GitTestResult, BuildError> {
        // With this setting, git 2.43 and later use the branch's `.gitattributes` in merges. Earlier versions read no
        // attributes.
        let attributes = format!("attr.tree={}", self.onto);
        let settings = Vec::from_iter(SETTINGS.into_iter().chain([attributes.as_str()]).flat_map(|it| ["-c", it]));
        let output = self.objects.git(&[&settings, arguments].concat(), input).await.map_err(BuildError::Git)?;
        match output.status.code() {
            Some(code @ (0 | 1)) => Ok(GitTestResult { is_yes: code == 0, stdout: output.stdout }),
            _ => {
                let reason = String::from_iter(String::from_utf8_lossy(&output.stderr).lines().take(1));
                let command = arguments.first().unwrap_or(&"");
                Err(BuildError::Git(format!("git {command} has ended with {}: {reason}", output.status)))
            }
        }
    }

    async fn run_git(&self, arguments: &[&str], input: &[u8]) -> Result<Vec<u8>, BuildError> {
        let GitTestResult { is_yes: has_worked, stdout: output } = self.run_git_test(arguments, input).await?;
        has_worked.then_some(output).ok_or_else(|| BuildError::Git(format!("git {} has failed", arguments.join(" "))))
    }
}

fn not_on_branch(base: &str) -> BuildError {
    BuildError::Conflict(format!("the change is based on {base}, which is not on the branch"))
}

fn ambiguous() -> BuildError {
    BuildError::Conflict("a rebase and a merge give different results".to_owned())
}

/// A `Co-authored-by` trailer for each author except the first.
fn co_authors(commits: &[CommitParts]) -> Vec<u8> {
    let mut authors = Vec::new();
    for author in commits.iter().filter_map(|it| without_date(&it.author)) {
        if !authors.contains(&author) {
            authors.push(author);
        }
    }
    authors.iter().skip(1).flat_map(|author| [b"Co-authored-by: ", *author, b"\n"].concat()).collect()
}

/// Joins the messages of all commits, and names their other authors.
fn joined_message(commits: &[CommitParts]) -> Vec<u8> {
    let trailers = co_authors(commits);
    let parts = commits.iter().map(|it| &it.message[..]).chain([&trailers[..]]);
    Vec::from_iter(parts.filter(|it| !it.is_empty())).join(&b'\n')
}

/// Like [`joined_message`], with the trailers of all commits in the last paragraph. `None` for a single commit, whose
/// message stays as it is, and if a text is not UTF-8.
fn message_with_trailers(commits: &[CommitParts]) -> Option<Vec<u8>> {
    if commits.len() < 2 {
        return None;
    }
    let mut trailers = Trailers::default();
    let mut texts = Vec::new();
    for commit in commits {
        texts.push(trailers.take_from_message(str::from_utf8(&commit.message).ok()?));
    }
    str::from_utf8(&co_authors(commits)).ok()?.lines().for_each(|it| trailers.add(it));
    texts.push(trailers.paragraph());
    Some((paragraphs(&Vec::from_iter(texts.iter().map(String::as_str))) + "\n").into_bytes())
}

/// Whether Jujutsu has stored an unresolved conflict in the commit with these bytes. Its tree is then no version of the
/// project.
pub fn has_conflict(commit: &[u8]) -> bool {
    commit.split(|it| *it == b'\n').take_while(|it| !it.is_empty()).any(|it| it.starts_with(b"jj:trees "))
}

/// Name and address of an author or committer.
fn without_date(identity: &[u8]) -> Option<&[u8]> {
    Some(&identity[..=identity.iter().rposition(|it| *it == b'>')?])
}

impl CommitParts {
    fn parse(bytes: &[u8]) -> Option<CommitParts> {
        let end = bytes.windows(2).position(|it| it == b"\n\n").unwrap_or(bytes.len());
        let header = |name: &str| bytes[..end].split(|it| *it == b'\n').find_map(|it| it.strip_prefix(name.as_bytes()));
        let id = |name| Some(hex::encode(hex::decode(header(name)?).ok()?));
        Some(CommitParts {
            tree: id("tree ")?,
            parent: id("parent "),
            author: header("author ")?.to_vec(),
            committer: without_date(header("committer ")?)?.to_vec(),
            encoding: header("encoding ").map(<[u8]>::to_vec),
            message: bytes.get(end + 2..).unwrap_or_default().to_vec(),
        })
    }
}
