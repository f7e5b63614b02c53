//! The console's own bare clone of each repository, from which pages read commits, diffs, logs and evidence. A clone
//! fetches on demand, and its remote is the repository behind the git gate.
//!
//! Git computes the id of every object that it fetches. So a wrong remote can make a fetch fail, but cannot make the
//! console show another change.
//! A clone has no attributes, hooks or filters, so nothing in a change can hide or run anything.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use redlatch_base::file;
use redlatch_base::world;
use redlatch_client::checks::log_archive;
use redlatch_client::git::{Git, GitError, ObjectFormat, ObjectId};
use redlatch_client::{ExitCode, Failure};
use redlatch_gate::push::{CANDIDATES, LOG_BYTES_MAX, LOGS};
use redlatch_link::fetch_checks::checked_fetch;
use redlatch_types::{Digest, Name};

use crate::ConsoleContext;

/// How long a fetch may take. The first fetch downloads the whole history.
const FETCH_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// How long a page waits for a fetch. After that, the fetch of a commit continues in the background.
const FETCH_WAIT: Duration = Duration::from_secs(20);
/// How long each other call of git may take.
const READ_TIMEOUT: Duration = Duration::from_secs(20);
/// Most bytes of a list of commits or files.
pub(super) const LIST_BYTES_MAX: u64 = 32 << 20;
/// Most commits in `Clones::prefetched`. The set is emptied when it is full.
const PREFETCHED_MAX: usize = 4_096;

/// All clones.
pub(crate) struct Clones {
    folder: PathBuf,
    /// The remotes that `--repository` gives on the command line, by the name of the repository.
    given_remotes: BTreeMap<String, String>,
    /// A lock for the folder of each clone, so that a clone fetches only one commit at a time.
    locks: Mutex<BTreeMap<PathBuf, Arc<tokio::sync::Mutex<()>>>>,
    /// The commits that a list page, such as the inbox, has tried to fetch in advance. Each commit is tried only once,
    /// because a fetch may ask the person for their ssh key.
    prefetched: Mutex<BTreeSet<String>>,
}

/// One clone. The first fetch creates it.
#[derive(Clone)]
pub(crate) struct BareClone {
    pub(super) git: Git,
    format: ObjectFormat,
    folder: PathBuf,
    remote: String,
    lock: Arc<tokio::sync::Mutex<()>>,
}

impl Clones {
    pub(crate) fn new(folder: PathBuf, given_remotes: Vec<(String, String)>) -> Clones {
        Clones {
            folder,
            given_remotes: given_remotes.into_iter().collect(),
            locks: Mutex::default(),
            prefetched: Mutex::default(),
        }
    }

    /// Records that the commit is being fetched in advance. Returns `false` if that was recorded before.
    fn record_prefetch(&self, commit: &ObjectId) -> bool {
        let mut prefetched = self.prefetched.lock().unwrap_or_else(PoisonError::into_inner);
        if prefetched.len() >= PREFETCHED_MAX {
            prefetched.clear();
        }
        prefetched.insert(commit.to_string())
    }
}

/// The path or URL of a repository. Looks in this order: the command line, the configuration, the folder of a
/// development organism, and the journal.
///
/// # Errors
/// [`Failure`] if none of them has it, or if the person may not read the repository.
pub(super) fn remote_of(context: &ConsoleContext, name: &Name) -> Result<String, Failure> {
    context.check_may_read(name.as_str())?;
    let from_config = || Some(context.common.client("approver").ok()?.config().address_of(name.as_str())?.to_owned());
    let from_development = || {
        let path = context.common.dir.as_ref()?.join(format!("repositories/{name}.git"));
        path.is_dir().then(|| path.display().to_string())
    };
    let from_journal = || {
        let view = context.live();
        let repository = view.rules.as_ref()?.repositories.iter().find(|it| it.name == *name)?;
        Some(repository.url.to_string())
    };
    let from_command_line = context.clones.given_remotes.get(name.as_str()).cloned();
    let remote = from_command_line.or_else(from_config).or_else(from_development).or_else(from_journal).ok_or_else(|| {
        Failure::new(ExitCode::Usage, format!("the console does not know where the repository {name} is")).hint(format!(
            "start it again with --repository {name}=PATH-OR-URL, or add it under [repositories] in your client.toml"
        ))
    })?;
    Ok(Path::new(&remote).canonicalize().map_or(remote, |it| it.display().to_string()))
}

/// A commit whose title a list page wants to show.
pub(crate) struct CommitTitleRequest<'a> {
    pub(crate) id: &'a [u8],
    /// Whether to fetch the commit in the background if the clone lacks it, so that a later page can show its title.
    pub(crate) should_prefetch: bool,
}

/// Returns the first line of the message of each commit that the clone of the repository `name` already has, by commit
/// id. `None` if `commits` is empty, or if the clone cannot be used.
pub(crate) async fn commit_titles(
    context: &ConsoleContext,
    name: &str,
    commits: &[CommitTitleRequest<'_>],
) -> Option<BTreeMap<String, String>> {
    let (_, format) = ObjectId::of_bytes(commits.first()?.id)?;
    let repository = BareClone::of(context, &name.parse().ok()?, format).ok()?;
    let log =
        ["log", "--no-walk", "--ignore-missing", "--encoding=none", "--format=%H %<(300,trunc)%s"].map(str::to_owned);
    let ids = commits.iter().map(|it| it.id).filter(|id| id.len() * 2 == format.digits()).map(hex::encode);
    let listed = repository.read_all(&Vec::from_iter(log.into_iter().chain(ids))).await.unwrap_or_default();
    let listed = String::from_utf8_lossy(&listed);
    let lines = listed.lines().filter_map(|it| it.split_once(' '));
    let titles = BTreeMap::from_iter(lines.map(|(id, title)| (id.to_owned(), title.trim_end().to_owned())));
    let wanted = commits.iter().filter(|it| it.should_prefetch).filter_map(|it| ObjectId::of_bytes(it.id));
    let mut missing = Vec::new();
    for (commit, _) in wanted {
        if !titles.contains_key(&commit.to_string()) && context.clones.record_prefetch(&commit) {
            missing.push(commit);
        }
    }
    world::spawn(async move {
        for commit in missing {
            // Drop the error: the page of the intent fetches again, and shows why the fetch fails.
            if repository.fetch_commit(&commit).await.is_err() {
                break;
            }
        }
    });
    Some(titles)
}

impl BareClone {
    /// The clone of the repository `name`. Does not create the clone, and fetches nothing.
    ///
    /// # Errors
    /// As [`remote_of`].
    pub(crate) fn of(context: &ConsoleContext, name: &Name, format: ObjectFormat) -> Result<BareClone, Failure> {
        let clones = &context.clones;
        let remote = remote_of(context, name)?;
        // A name may contain a slash, so the folder is named after the digest of the name.
        let folder = clones.folder.join(format!("{}-{}.git", Digest::of(name.as_str().as_bytes()), format.digits()));
        let mut locks = clones.locks.lock().unwrap_or_else(PoisonError::into_inner);
        let lock = Arc::clone(locks.entry(folder.clone()).or_default());
        Ok(BareClone { git: Git::of_directory(&folder), format, folder, remote, lock })
    }

    /// Runs git in the clone. Returns the output, and whether it was cut off at `bytes_max`.
    pub(super) async fn read<S: AsRef<OsStr>>(
        &self,
        arguments: &[S],
        bytes_max: u64,
    ) -> Result<(Vec<u8>, bool), Failure> {
        Ok(self.git.run_limited(arguments, bytes_max, READ_TIMEOUT).await?)
    }

    /// Runs git in the clone, and returns the whole output. Fails if the output exceeds `LIST_BYTES_MAX`.
    pub(super) async fn read_all<S: AsRef<OsStr>>(&self, arguments: &[S]) -> Result<Vec<u8>, Failure> {
        match self.read(arguments, LIST_BYTES_MAX).await? {
            (listed, false) => Ok(listed),
            (_, true) => Err(Failure::new(
                ExitCode::Refused,
                format!("the list of its files or commits has more than {} MiB", LIST_BYTES_MAX >> 20),
            )),
        }
    }

    /// The bare repository.
    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Whether old commits are missing.
    pub(super) fn is_shallow(&self) -> bool {
        self.folder.join("shallow").exists()
    }

    /// Fetches a commit with its history, unless the clone has it. Stops waiting and fails after `FETCH_WAIT`, while
    /// the fetch continues in the background.
    pub(super) async fn fetch_commit_or_time_out(&self, commit: &ObjectId) -> Result<(), Failure> {
        if self.has_commit(commit).await {
            return Ok(());
        }
        let repository = self.clone();
        let commit = commit.clone();
        let fetching = world::spawn(async move { repository.fetch_commit(&commit).await });
        match world::timeout(FETCH_WAIT, fetching).await {
            Ok(Ok(fetched)) => fetched,
            _ => Err(Failure::new(ExitCode::Unavailable, "the console is still fetching the repository")
                .hint("load the page again in a moment")),
        }
    }

    /// Returns a file of evidence, or a log that is not archived yet. The git gate keeps each such file under a ref
    /// whose name is `prefix` followed by the file's digest.
    ///
    /// # Errors
    /// [`Failure`] if the repository does not deliver a file with this digest.
    pub(crate) async fn stored_file(&self, prefix: &str, digest: &Digest) -> Result<Vec<u8>, Failure> {
        let reference = format!("{prefix}{digest}");
        self.read_or_fetch(&reference, &reference, digest).await
    }

    /// The log of a check. Looks under the log's own ref first, and then in the archive of logs.
    pub(crate) async fn log(&self, digest: &Digest) -> Result<Vec<u8>, Failure> {
        let failure = match self.stored_file(LOGS, digest).await {
            Ok(log) => return Ok(log),
            Err(failure) => failure,
        };
        let archive = log_archive(digest);
        let archived = self.read_or_fetch(&archive, &format!("{archive}:{digest}"), digest).await;
        archived.map_err(|archive_failure| Failure {
            text: format!("{}; in the archive: {}", failure.text, archive_failure.text),
            ..failure
        })
    }

    /// Reads the git object `name`, whose content must match `digest`. If the clone lacks that content, fetches
    /// `reference` and reads again.
    async fn read_or_fetch(&self, reference: &str, name: &str, digest: &Digest) -> Result<Vec<u8>, Failure> {
        let read = async || {
            let (content, _) = self.read(&["cat-file", "blob", name], LOG_BYTES_MAX).await.ok()?;
            (Digest::of(&content) == *digest).then_some(content)
        };
        if let Some(content) = read().await {
            return Ok(content);
        }
        self.create().await?;
        self.fetch(&[], &format!("+{reference}:{reference}"), FETCH_WAIT).await?;
        read()
            .await
            .ok_or_else(|| Failure::new(ExitCode::Error, format!("the content of {name} does not match its digest")))
    }

    /// Creates the clone, unless it exists. The last step writes a git object for the empty file, so a clone that has
    /// this object is complete.
    async fn create(&self) -> Result<(), Failure> {
        // Two runs of `git init` in one folder can fail. The clone's own lock would make a page wait for a long fetch.
        static CREATION: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
        let _only_creation = CREATION.lock().await;
        if self.read_all(&["cat-file", "-e", &self.empty_file()]).await.is_ok() {
            return Ok(());
        }
        file::create_private_folder(&self.folder)?;
        let format = match self.format {
            ObjectFormat::Sha1 => "--object-format=sha1",
            ObjectFormat::Sha256 => "--object-format=sha256",
        };
        self.read_all(&["init", "--quiet", "--bare", "--template=", format]).await?;
        self.read_all(&["hash-object", "-w", "--stdin"]).await?;
        Ok(())
    }

    /// The object id of the empty file. New and deleted files are compared with it.
    pub(super) fn empty_file(&self) -> String {
        hex::encode(self.format.id_of("blob", b"").unwrap_or_default())
    }

    /// Whether the clone has the commit with all its objects. Skips the history that earlier fetches have brought.
    async fn has_commit(&self, commit: &ObjectId) -> bool {
        self.read_all(&["rev-list", "--quiet", "--objects", &commit.to_string(), "--not", "--glob=refs/fetched"])
            .await
            .is_ok()
    }

    /// Like [`BareClone::fetch_commit_or_time_out`], but waits until the fetch has ended.
    pub(crate) async fn fetch_commit(&self, commit: &ObjectId) -> Result<(), Failure> {
        let _only_fetch = self.lock.lock().await;
        if self.has_commit(commit).await {
            return Ok(());
        }
        self.create().await?;
        // Keep the commit under a ref, because git tells the remote what the clone has by listing its refs. The ref is
        // named after the first two hex digits of the id, so there are at most 256 such refs.
        let local_ref = format!("refs/fetched/{:.2}", commit.to_string());
        let refspec = format!("+{commit}:{local_ref}");
        let fetched = match self.fetch(&[], &refspec, FETCH_TIMEOUT).await {
            // Some servers refuse a fetch by commit id. So try the ref that the git gate keeps for each commit that has
            // not landed.
            Err(first @ GitError::Failed { .. }) => {
                match self.fetch(&[], &format!("+{CANDIDATES}{commit}:{local_ref}"), FETCH_TIMEOUT).await {
                    Ok(()) => Ok(()),
                    // The fetch may have failed on a malformed commit in the history. The diff needs no history, so
                    // fetch this commit alone.
                    Err(_) => self.fetch(&["--depth=1"], &refspec, FETCH_TIMEOUT).await.or(Err(first)),
                }
            }
            other => other,
        };
        fetched
            .map_err(|error| Failure::from(error).hint("name the gated repository with --repository NAME=PATH-OR-URL"))
    }

    /// Runs `git fetch` from the remote. Only the person's own git settings say how to connect. If the console was
    /// started inside a repository, that repository's settings are ignored, because they can name programs to run.
    async fn fetch(&self, options: &[&str], refspec: &str, within: Duration) -> Result<(), GitError> {
        let mut arguments = checked_fetch(&[
            "--quiet",
            "--update-shallow",
            "--no-tags",
            "--no-recurse-submodules",
            "--no-write-fetch-head",
        ]);
        arguments.extend(options);
        arguments.extend(["--end-of-options", &self.remote, refspec]);
        self.git.for_remote().run_limited(&arguments, LIST_BYTES_MAX, within).await.map(drop)
    }
}
