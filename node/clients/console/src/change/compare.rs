//! Asks git for the commits, files and lines between two commits.
//!
//! A page opens the `CommitRange` of a landing. That fetches both commits into the console's clone, and gives a
//! `Comparison`, whose methods run git in that clone.

use std::collections::BTreeSet;
use std::path::Path;

use redlatch_client::git::{GitError, ObjectId};
use redlatch_client::{ExitCode, Failure};
use redlatch_types::Bytes;
use redlatch_types::records::{ActionPayload, CheckRule, GitRef, Intent, Text};

use super::clones::{self, BareClone};
use super::diff::{self, FileChange, FilePatch};
use crate::ConsoleContext;
use crate::request::{UrlQuery, invalid};

/// How many commits are read at a time.
pub(super) const COMMITS_MAX: usize = 100;
/// Largest commit object that is read. That object holds the author and the message, and not the files.
const COMMIT_BYTES_MAX: u64 = 64 << 10;
/// Largest file, and largest patch of one file.
pub(super) const FILE_BYTES_MAX: u64 = 128 << 20;

/// With these options no setting, attribute or program can change a comparison.
const EXACT_DIFF_OPTIONS: [&str; 4] = ["--no-color", "--no-ext-diff", "--no-textconv", "--ignore-submodules=none"];

/// The move of a branch from the commit `old` to the commit `new`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CommitRange {
    pub(crate) branch: GitRef,
    /// Empty if there is nothing to compare with.
    pub(crate) old: Bytes,
    pub(crate) new: Bytes,
}

/// A range whose commits are fetched.
pub(crate) struct Comparison {
    pub(super) range: CommitRange,
    pub(crate) repository: BareClone,
    /// The named checks of the ref.
    pub(super) checks: Vec<CheckRule>,
}

/// What a commit says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CommitDescription {
    pub(super) id: String,
    /// The id of the first parent. Empty if the commit has no parent.
    pub(super) parent: String,
    pub(crate) author: String,
    pub(super) committer: String,
    pub(super) message: String,
}

impl CommitDescription {
    pub(crate) fn title(&self) -> &str {
        self.message.lines().next().unwrap_or_default()
    }
}

/// How many commits a branch loses and gains when it moves.
pub(super) struct CommitCounts {
    pub(super) lost: usize,
    pub(super) gained: usize,
}

/// Which part of a file's patch to read.
#[derive(Clone, Copy)]
pub(super) struct PatchWindow {
    /// How many rows to skip, because the page shows them already.
    pub(super) skip: usize,
    /// Whether to read all unchanged lines too.
    pub(super) is_whole: bool,
    pub(super) bytes_max: u64,
}

impl PatchWindow {
    /// The window for lines that the person has asked to load. It allows the largest patch.
    pub(super) fn on_demand(skip: usize, is_whole: bool) -> PatchWindow {
        PatchWindow { skip, is_whole, bytes_max: FILE_BYTES_MAX }
    }
}

impl CommitRange {
    /// `None` unless the intent lands or adopts a commit.
    pub(crate) fn of_intent(intent: &Intent) -> Option<CommitRange> {
        let (ActionPayload::Land(land) | ActionPayload::AdoptHead(land)) = &intent.payload else {
            return None;
        };
        (!land.new.0.is_empty()).then(|| CommitRange {
            branch: land.resource.clone(),
            old: land.base_commit(intent.base.as_ref()).clone(),
            new: land.new.clone(),
        })
    }

    pub(crate) fn of_query(query: &UrlQuery) -> Result<CommitRange, Failure> {
        let id =
            |name| hex::decode(query.get::<String>(name)?.unwrap_or_default()).map(Bytes).map_err(|_| invalid(name));
        Ok(CommitRange {
            branch: GitRef {
                repository: query.require("repository")?,
                reference: Text::lossy(&query.require::<String>("ref")?),
            },
            old: id("old")?,
            new: id("new")?,
        })
    }

    pub(crate) fn query(&self) -> UrlQuery {
        let branch =
            UrlQuery::default().with("repository", &self.branch.repository).with("ref", &self.branch.reference);
        branch.with("old", hex::encode(&self.old.0)).with("new", hex::encode(&self.new.0))
    }

    /// Fetches both commits, and checks their content against their ids.
    ///
    /// # Errors
    /// [`Failure`] if the remote does not have the commits, or if git fails or takes too long.
    pub(super) async fn open(&self, context: &ConsoleContext) -> Result<Comparison, Failure> {
        let no_commit = || Failure::new(ExitCode::Refused, "the intent does not name a commit");
        let (_, format) = ObjectId::of_bytes(&self.new.0).ok_or_else(no_commit)?;
        let repository = BareClone::of(context, &self.branch.repository, format)?;
        for id in [&self.new, &self.old].into_iter().filter(|it| !it.0.is_empty()) {
            let id = ObjectId::parse(&hex::encode(&id.0), format).ok_or_else(no_commit)?;
            repository.fetch_commit_or_time_out(&id).await?;
            let (_, is_cut) = repository.read(&["cat-file", "commit", &id.to_string()], COMMIT_BYTES_MAX).await?;
            if is_cut {
                let text = format!("the description of commit {id} is too long to show it here");
                return Err(Failure::new(ExitCode::Refused, text));
            }
            repository.git.commit(&id, format)?;
        }
        let view = context.live();
        let checks = view.rules.iter().flat_map(|rules| rules.constitution.possible_checks_of(&self.branch));
        Ok(Comparison { range: self.clone(), repository, checks: checks.cloned().collect() })
    }

    /// The old and the new id in hex, as arguments for git. If there is no old commit, the id of the empty tree takes
    /// its place. Git knows that tree even if the clone has no object for it.
    fn trees(&self) -> [String; 2] {
        let empty = || ObjectId::of_bytes(&self.new.0).and_then(|(_, format)| format.id_of("tree", b""));
        let old = if self.old.0.is_empty() { empty().unwrap_or_default() } else { self.old.0.clone() };
        [hex::encode(old), hex::encode(&self.new.0)]
    }

    /// The command that shows the change in a terminal.
    pub(super) fn terminal_command(&self, context: &ConsoleContext) -> String {
        let [old, new] = self.trees();
        let quoted = |text: &str| format!("'{}'", text.replace('\'', r"'\''"));
        let diff = format!("diff --no-ext-diff --no-textconv {old} {new}");
        match clones::remote_of(context, &self.branch.repository) {
            Err(_) => format!("git {diff}"),
            Ok(path) if Path::new(&path).is_dir() => format!("git -C {} {diff}", quoted(&path)),
            Ok(url) => format!("git fetch -- {} {new} && git {diff}", quoted(&url)),
        }
    }
}

impl Comparison {
    /// The range as git's `OLD..NEW` or `OLD...NEW`. Without an old commit, returns only `NEW`, which selects the whole
    /// history.
    fn revision_range(&self, dots: &str) -> String {
        if self.range.old.0.is_empty() { hex::encode(&self.range.new.0) } else { self.range.trees().join(dots) }
    }

    pub(super) async fn commit_counts(&self) -> Result<CommitCounts, Failure> {
        let counted =
            self.repository.read_all(&["rev-list", "--count", "--left-right", &self.revision_range("...")]).await?;
        let counted = String::from_utf8_lossy(&counted);
        let counts = counted
            .trim()
            .split_once('\t')
            .and_then(|(lost, gained)| Some(CommitCounts { lost: lost.parse().ok()?, gained: gained.parse().ok()? }));
        Ok(counts.ok_or(GitError::Unreadable("rev-list"))?)
    }

    /// The commits after the first `skip`, the latest first. Returns up to [`COMMITS_MAX`] + 1 commits: the extra
    /// commit tells the caller that more follow.
    pub(super) async fn commits(&self, skip: usize) -> Result<Vec<CommitDescription>, Failure> {
        let skip = format!("--skip={skip}");
        let count = format!("--max-count={}", COMMITS_MAX + 1);
        let format = "--format=%H%n%P%n%an <%ae>%n%cn <%ce>%n%B";
        let listed = self
            .repository
            .read_all(&[
                "log",
                "-z",
                "--topo-order",
                "--encoding=none",
                format,
                &skip,
                &count,
                &self.revision_range(".."),
            ])
            .await?;
        let commit = |text: &str| {
            let mut parts = text.splitn(5, '\n');
            let [id, parents, author, committer, message] =
                [(); 5].map(|()| parts.next().unwrap_or_default().trim_end().to_owned());
            CommitDescription {
                id,
                parent: parents.split(' ').next().unwrap_or_default().to_owned(),
                author,
                committer,
                message,
            }
        };
        Ok(String::from_utf8_lossy(&listed).split_terminator('\0').map(commit).collect())
    }

    /// The files that some commit of the range adds, but that are not among the `changed` files, for example because a
    /// later commit deletes them. The diff does not show these files, but the history keeps their content.
    pub(super) async fn transient_paths(&self, changed: &[FileChange]) -> Result<BTreeSet<Vec<u8>>, Failure> {
        let listed = self
            .repository
            .read_all(&[
                "log",
                "-z",
                "--format=",
                "--name-only",
                "--no-renames",
                "--diff-filter=A",
                &self.revision_range(".."),
            ])
            .await?;
        let changed = BTreeSet::from_iter(changed.iter().map(|it| &*it.path));
        let paths = listed.split(|it| *it == 0).filter(|path| !path.is_empty() && !changed.contains(path));
        Ok(paths.map(<[u8]>::to_vec).collect())
    }

    pub(super) async fn files(&self) -> Result<Vec<FileChange>, Failure> {
        let [old, new] = self.range.trees();
        let arguments = |form| {
            [&["diff-tree", "-r", "--find-renames", "--no-abbrev", "-z", form], &EXACT_DIFF_OPTIONS[..], &[&old, &new]]
                .concat()
        };
        let raw = self.repository.read_all(&arguments("--raw")).await?;
        let counts = self.repository.read_all(&arguments("--numstat")).await?;
        Ok(diff::files(&raw, &counts).ok_or(GitError::Unreadable("diff-tree"))?)
    }

    /// The lines of one file's patch. A binary file is compared as if it were text.
    pub(super) async fn patch(&self, file: &FileChange, window: PatchWindow) -> Result<FilePatch, Failure> {
        let empty = self.repository.empty_file();
        let ids = file.blobs().map(|it| it.unwrap_or(&empty));
        let context_lines = format!("--unified={}", if window.is_whole { FILE_BYTES_MAX } else { 3 });
        let arguments = [&["diff", "--text", &context_lines], &EXACT_DIFF_OPTIONS[..], &ids].concat();
        let (patch, is_cut) = self.repository.read(&arguments, window.bytes_max).await?;
        Ok(diff::patch(&patch, is_cut, window.skip).ok_or(GitError::Unreadable("diff"))?)
    }

    /// The whole content of the file with this object id.
    pub(super) async fn content(&self, id: &str) -> Result<Vec<u8>, Failure> {
        match self.repository.read(&["cat-file", "blob", id], FILE_BYTES_MAX).await? {
            (content, false) => Ok(content),
            (_, true) => {
                Err(Failure::new(ExitCode::Refused, format!("the file has more than {} MiB", FILE_BYTES_MAX >> 20))
                    .hint(format!("in a clone, run: git cat-file blob {id}")))
            }
        }
    }
}
