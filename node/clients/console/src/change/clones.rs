//! The console's own bare clone of each repository, from which pages read commits, diffs, logs and evidence. A clone
//! fetches on demand from its *source*, the path or URL of the repository behind the git gate.
//!
//! Git computes the id of every object that it fetches. So a wrong source can make a fetch fail, but cannot make the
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
    /// The sources that `--repository` gives on the command line, by the name of the repository.
    named: BTreeMap<String, String>,
    /// A lock for the folder of each clone, so that a clone fetches only one commit at a time.
    locks: Mutex<BTreeMap<PathBuf, Arc<tokio::sync::Mutex<()>>>>,
    /// The commits that a list page, such as the inbox, has tried to fetch in advance. Each commit is tried only once,
    /// because a fetch may ask the person for their ssh key.
    prefetched: Mutex<BTreeSet<String>>,
}

/// One clone. The first fetch creates it.
#[derive(Clone)]
pub(crate) struct Repository {
    pub(super) git: Git,
    format: ObjectFormat,
    folder: PathBuf,
    source: String,
    lock: Arc<tokio::sync::Mutex<()>>,
}

impl Clones {
    pub(crate) fn new(folder: PathBuf, named: Vec<(String, String)>) -> Clones {
        Clones { folder, named: named.into_iter().collect(), locks: Mutex::default(), prefetched: Mutex::default() }
    }

    /// Records that the commit is being fetched in advance. Returns `false` if that was recorded before.
    fn is_first_prefetch(&self, commit: &ObjectId) -> bool {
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
pub(super) fn source(context: &ConsoleContext, name: &Name) -> Result<String, Failure> {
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
    let from_command_line = context.clones.named.get(name.as_str()).cloned();
    let source = from_command_line.or_else(from_config).or_else(from_development).or_else(from_journal).ok_or_else(|| {
        Failure::new(ExitCode::Usage, format!("the console does not know where the repository {name} is")).hint(format!(
            "start it again with --repository {name}=PATH-OR-URL, or add it under [repositories] in your client.toml"
        ))
    })?;
    Ok(Path::new(&source).canonicalize().map_or(source, |it| it.display().to_string()))
}

/// Returns the subject (the first line of the message) of each commit that the clone of the repository `name` already
/// has, by commit id. `None` if `commits` is empty, or if the clone cannot be used.
///
/// Each entry of `commits` is a commit id and a flag. If the flag is set and the clone lacks the commit, a fetch starts
/// in the background, so that a later call finds the commit.
pub(crate) async fn subjects(
    context: &ConsoleContext,
    name: &str,
    commits: &[(&[u8], bool)],
) -> Option<BTreeMap<String, String>> {
    let (_, format) = ObjectId::of_bytes(commits.first()?.0)?;
    let repository = Repository::of(context, &name.parse().ok()?, format).ok()?;
    let log =
        ["log", "--no-walk", "--ignore-missing", "--encoding=none", "--format=%H %<(300,trunc)%s"].map(str::to_owned);
    let ids = commits.iter().filter(|(it, _)| it.len() * 2 == format.digits()).map(|(it, _)| hex::encode(it));
    let listed = repository.list(&Vec::from_iter(log.into_iter().chain(ids))).await.unwrap_or_default();
    let listed = String::from_utf8_lossy(&listed);
    let lines = listed.lines().filter_map(|it| it.split_once(' '));
    let subjects = BTreeMap::from_iter(lines.map(|(id, subject)| (id.to_owned(), subject.trim_end().to_owned())));
    let wanted =
        commits.iter().filter(|(_, is_wanted)| *is_wanted).filter_map(|(it, _)| Some(ObjectId::of_bytes(it)?.0));
    let missing = Vec::from_iter(
        wanted.filter(|it| !subjects.contains_key(&it.to_string()) && context.clones.is_first_prefetch(it)),
    );
    world::spawn(async move {
        for commit in missing {
            // Drop the error: the page of the intent fetches again, and shows why the fetch fails.
            if repository.fetch_commit(&commit).await.is_err() {
                break;
            }
        }
    });
    Some(subjects)
}

impl Repository {
    /// The clone of the repository `name`. Does not create the clone, and fetches nothing.
    ///
    /// # Errors
    /// As [`source`].
    pub(crate) fn of(context: &ConsoleContext, name: &Name, format: ObjectFormat) -> Result<Repository, Failure> {
        let clones = &context.clones;
        let source = source(context, name)?;
        // A name may contain a slash, so the folder is named after the digest of the name.
        let folder = clones.folder.join(format!("{}-{}.git", Digest::of(name.as_str().as_bytes()), format.digits()));
        let mut locks = clones.locks.lock().unwrap_or_else(PoisonError::into_inner);
        let lock = Arc::clone(locks.entry(folder.clone()).or_default());
        Ok(Repository { git: Git::of_directory(&folder), format, folder, source, lock })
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
    pub(super) async fn list<S: AsRef<OsStr>>(&self, arguments: &[S]) -> Result<Vec<u8>, Failure> {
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
    pub(super) async fn obtain(&self, commit: &ObjectId) -> Result<(), Failure> {
        if self.has(commit).await {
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
    pub(crate) async fn stored(&self, prefix: &str, digest: &Digest) -> Result<Vec<u8>, Failure> {
        let reference = format!("{prefix}{digest}");
        self.file(&reference, &reference, digest).await
    }

    /// The log of a check. Looks under the log's own ref first, and then in the archive of logs.
    pub(crate) async fn log(&self, digest: &Digest) -> Result<Vec<u8>, Failure> {
        let failure = match self.stored(LOGS, digest).await {
            Ok(log) => return Ok(log),
            Err(failure) => failure,
        };
        let archive = log_archive(digest);
        let archived = self.file(&archive, &format!("{archive}:{digest}"), digest).await;
        archived.map_err(|it| Failure { text: format!("{}; in the archive: {}", failure.text, it.text), ..failure })
    }

    /// Reads the git object `name`, whose content must match `digest`. If the clone lacks that content, fetches
    /// `reference` and reads again.
    async fn file(&self, reference: &str, name: &str, digest: &Digest) -> Result<Vec<u8>, Failure> {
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
        if self.list(&["cat-file", "-e", &self.empty_file()]).await.is_ok() {
            return Ok(());
        }
        file::create_private_folder(&self.folder)?;
        let format = match self.format {
            ObjectFormat::Sha1 => "--object-format=sha1",
            ObjectFormat::Sha256 => "--object-format=sha256",
        };
        self.list(&["init", "--quiet", "--bare", "--template=", format]).await?;
        self.list(&["hash-object", "-w", "--stdin"]).await?;
        Ok(())
    }

    /// The object id of the empty file. New and deleted files are compared with it.
    pub(super) fn empty_file(&self) -> String {
        hex::encode(self.format.id_of("blob", b"").unwrap_or_default())
    }

    /// Whether the clone has the commit with all its objects. Skips the history that earlier fetches have brought.
    async fn has(&self, commit: &ObjectId) -> bool {
        self.list(&["rev-list", "--quiet", "--objects", &commit.to_string(), "--not", "--glob=refs/fetched"])
            .await
            .is_ok()
    }

    /// Like [`Repository::obtain`], but waits until the fetch has ended.
    pub(crate) async fn fetch_commit(&self, commit: &ObjectId) -> Result<(), Failure> {
        let _only_fetch = self.lock.lock().await;
        if self.has(commit).await {
            return Ok(());
        }
        self.create().await?;
        // Keep the commit under a ref, because git tells the source what the clone has by listing its refs. The ref is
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
        fetched.map_err(|it| Failure::from(it).hint("name the gated repository with --repository NAME=PATH-OR-URL"))
    }

    /// Runs `git fetch` from the source. Only the person's own git settings say how to connect. If the console was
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
        arguments.extend(["--end-of-options", &self.source, refspec]);
        self.git.for_remote().run_limited(&arguments, LIST_BYTES_MAX, within).await.map(drop)
    }
}
