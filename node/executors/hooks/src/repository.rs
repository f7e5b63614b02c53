//! The bare repository that a git gate protects. The hooks and the gate's service read and move its refs through this
//! file, and check pushed objects here.
//!
//! A repository is refused if its files could make git read other objects than those that the ids name.

use std::ffi::OsString;
use std::io::ErrorKind::{NotADirectory, NotFound};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use redlatch_base::Ignore;
use redlatch_base::exit::Failure;
use redlatch_base::file::FileError;
use redlatch_client::checks::LOG_ARCHIVES;
use redlatch_client::environment::{self, together};
use redlatch_client::git::{Git, GitError, ObjectFormat, ObjectId, listed_refs};
use redlatch_client::queue_driver::GatedRepository;
use redlatch_gate::comparison::Refs;
use redlatch_gate::push::{BRANCHES, CANDIDATES, EVIDENCE, LOGS};
use redlatch_gate::rules::binding::ListedContents;
use redlatch_gate::rules::settle::PushLiveness;
use redlatch_gate::state::PusherId;
use redlatch_gate::{Gate, GateError, GateRefusal};
use redlatch_types::Digest;
use redlatch_types::records::{RollbackOrder, Text};

use super::update::LandingUpdate;
use super::{installed, pass, pusher};

/// Files that make a repository show other objects than its own, or fewer. Each entry has the file's path, and the
/// description for the refusal.
const UNSAFE_FILES: [(&str, &str); 6] = [
    ("info/grafts", "info/grafts"),
    ("shallow", "shallow"),
    ("objects/info/alternates", "objects/info/alternates"),
    ("objects/info/http-alternates", "objects/info/http-alternates"),
    ("commondir", "a common directory elsewhere"),
    ("config.worktree", "a second configuration file"),
];

/// A candidate's submodules are compared with those of at most this many protected branches.
const COMPARED_BRANCHES_MAX: usize = 64;

/// The gate packs its own refs when more than this many are loose.
const LOOSE_REFS_MAX: usize = 32;

/// By default git syncs neither refs nor loose objects, so a power loss could empty them, or take a landing back.
const SYNC: &str = "core.fsync=loose-object,reference";

/// How long git may take to read evidence or a log.
const BLOB_TIMEOUT: Duration = Duration::from_secs(60);

/// Variables that git sets for a hook, mainly about the location of received objects.
#[derive(Clone, Debug, Default)]
pub(crate) struct HookEnvironment {
    /// `GIT_DIR`.
    pub(crate) directory: Option<OsString>,
    /// `GIT_QUARANTINE_PATH`.
    pub(crate) quarantine: Option<OsString>,
    /// `GIT_OBJECT_DIRECTORY`.
    pub(crate) objects: Option<OsString>,
    /// `GIT_ALTERNATE_OBJECT_DIRECTORIES`.
    pub(crate) alternates: Option<OsString>,
    /// `GIT_SHALLOW_FILE`.
    pub(crate) shallow: Option<OsString>,
}

impl HookEnvironment {
    /// Reads the variables of this process.
    pub(crate) fn of_process() -> HookEnvironment {
        let variable = |name| environment::variable(name).filter(|value| !value.is_empty());
        HookEnvironment {
            directory: variable("GIT_DIR"),
            quarantine: variable("GIT_QUARANTINE_PATH"),
            objects: variable("GIT_OBJECT_DIRECTORY"),
            alternates: variable("GIT_ALTERNATE_OBJECT_DIRECTORIES"),
            shallow: variable("GIT_SHALLOW_FILE"),
        }
    }
}

/// A repository that passed the safety checks.
#[derive(Clone, Debug)]
pub(crate) struct BareRepository {
    /// Absolute path of the git directory.
    pub(crate) folder: PathBuf,
    /// Hash function for object ids.
    pub(crate) format: ObjectFormat,
    git: Git,
}

impl BareRepository {
    /// Opens a repository, without the objects of a push in progress.
    ///
    /// # Errors
    /// [`GateError`] if the repository is unsafe or git cannot read it.
    pub(crate) fn open(folder: &Path) -> Result<BareRepository, GateError> {
        let folder = absolute(folder)?;
        refuse_unsafe_files(&folder)?;
        let git = Git::of_directory(&folder);
        let listed =
            git.line(&["rev-parse", "--is-bare-repository", "--show-object-format", "--glob=refs/replace/"])?;
        let mut lines = listed.lines();
        let format = match (lines.next(), lines.next()) {
            (Some("true"), Some(format)) => ObjectFormat::of_name(format)?,
            _ => return Err(GateRefusal::UnsafeRepository("a work tree").into()),
        };
        // Each further line is a replace ref, which makes git read one object in place of another.
        if lines.next().is_some() {
            return Err(GateRefusal::UnsafeRepository("refs/replace/").into());
        }
        Ok(BareRepository { format, folder, git })
    }

    /// Opens the repository of a hook, with the objects that are being received.
    pub(crate) fn of_hook(environment: &HookEnvironment) -> Result<BareRepository, GateError> {
        if environment.shallow.is_some() {
            return Err(GateRefusal::UnsafeRepository("a shallow push").into());
        }
        let folder = environment.directory.clone().unwrap_or_else(|| ".".into());
        let mut repository = BareRepository::open(Path::new(&folder))?;
        let object_store = repository.folder.join("objects");
        if let Some(quarantine) = quarantine(environment, &object_store)? {
            repository.git = Git::of_directory(&repository.folder)
                .with("GIT_OBJECT_DIRECTORY", &quarantine)
                .with("GIT_ALTERNATE_OBJECT_DIRECTORIES", &object_store);
        }
        Ok(repository)
    }

    /// The same repository without the objects of a push in progress.
    pub(crate) fn without_push(&self) -> BareRepository {
        BareRepository { folder: self.folder.clone(), format: self.format, git: Git::of_directory(&self.folder) }
    }

    /// Checks that a pushed commit exists and matches its id. Returns whether its submodules differ from those of
    /// `old`.
    pub(crate) fn inspect_commit(&self, old: Option<&ObjectId>, new: &ObjectId) -> Result<bool, GateError> {
        let (commit, changes_submodules) =
            together(|| self.git.commit(new, self.format), || self.git.changes_gitlinks(old, new));
        Ok(commit.and(changes_submodules)?)
    }

    /// Checks that the repository has every object that a landing adds, as git does for a push.
    pub(crate) fn check_complete(&self, landing: &LandingUpdate) -> Result<(), GateError> {
        let present = landing.old.as_ref().map_or("--all".to_owned(), ToString::to_string);
        self.git.run(&["rev-list", "--objects", "--quiet", &landing.new.to_string(), "--not", &present, "--"])?;
        Ok(())
    }

    /// Reads a loose ref from its file, without starting git. Returns `None` if only git can resolve the ref, for
    /// example a packed or symbolic ref.
    fn read_loose_ref(&self, reference: &str) -> Option<ObjectId> {
        let path = self.folder.join(reference);
        if !is_plain_ref(reference) || path.is_symlink() {
            return None;
        }
        ObjectId::parse(fs::read_to_string(path).ok()?.strip_suffix('\n')?, self.format)
    }

    fn default_branch_tip(&self) -> Option<ObjectId> {
        let link = fs::read_to_string(self.folder.join("HEAD")).unwrap_or_default();
        let loose = link.strip_prefix("ref: ").and_then(|it| self.read_loose_ref(it.trim_end()));
        loose.or_else(|| self.git.resolve("HEAD", self.format).ok())
    }

    /// Like [`BareRepository::inspect_commit`], against the default branch.
    pub(crate) fn inspect_candidate(&self, id: &ObjectId) -> Result<bool, GateError> {
        self.inspect_commit(self.default_branch_tip().as_ref(), id)
    }

    /// Checks the commit of a candidate. The push of a candidate does not say on which branch it will land. So its
    /// submodules pass if they equal those of the default branch, or of a protected branch. The landing checks them
    /// again.
    pub(crate) async fn check_candidate(&self, id: &ObjectId, gate: &Gate) -> Result<(), GateError> {
        let checked = check_submodules(self.inspect_candidate(id)?, gate).await;
        if matches!(checked, Err(GateError::Refused(GateRefusal::Gitlink))) {
            let refs = self.refs()?;
            let protections = gate.protections().await?;
            let protected = refs
                .iter()
                .filter(|(name, _)| name.starts_with(BRANCHES) && protections.iter().all(|it| it.covers(name)));
            // Compare short names first: long-lived branches tend to have shorter names than branches for one change.
            let mut protected = Vec::from_iter(protected);
            protected.sort_by_key(|(name, _)| name.len());
            let tips = protected.iter().filter_map(|(_, tip)| ObjectId::of_bytes(tip));
            for (tip, _) in tips.take(COMPARED_BRANCHES_MAX) {
                if !self.git.changes_gitlinks(Some(&tip), id)? {
                    return Ok(());
                }
            }
            if protected.len() > COMPARED_BRANCHES_MAX {
                redlatch_terminal::output::note(&format!(
                    "redlatch: compared the submodules with only {COMPARED_BRANCHES_MAX} of {} protected branches",
                    protected.len()
                ));
            }
        }
        checked
    }

    /// All refs.
    pub(crate) fn refs(&self) -> Result<Refs, GateError> {
        Ok(listed_refs(&self.git.run(&["for-each-ref", "--format=%(objectname)%09%(refname)"])?))
    }

    /// Moves a ref by compare-and-swap. An empty id means that the ref does not exist.
    pub(crate) fn update(&self, reference: &str, old: &[u8], new: &[u8], reason: &str) -> Result<(), GateError> {
        let old = hex::encode(old);
        let new = hex::encode(new);
        let change: &[&str] = if new.is_empty() { &["-d", reference, &old] } else { &[reference, &new, &old] };
        let update = [&["update-ref", "--no-deref", "-m", reason], change].concat();
        self.write(&update, "").map(drop)
    }

    /// Packs the gate's own refs, if many have a file each. Every push and fetch would open all these files.
    pub(crate) fn pack_refs(&self) -> Result<(), GateError> {
        let files = |prefix| fs::read_dir(self.folder.join(prefix)).map_or(0, Iterator::count);
        let loose: usize = [CANDIDATES, EVIDENCE, LOGS, LOG_ARCHIVES].map(files).iter().sum();
        if loose > LOOSE_REFS_MAX {
            // Git before 2.42 can only pack all refs. It then locks each branch for a moment, as in `git gc`.
            self.write(&["pack-refs", "--include=refs/redlatch/*"], "")
                .or_else(|_| self.write(&["pack-refs", "--all"], ""))?;
        }
        Ok(())
    }

    /// Runs a command of git that writes files, and returns its output. The files get the same access rights as the
    /// repository's other files.
    pub(crate) fn write(&self, arguments: &[&str], input: &str) -> Result<String, GateError> {
        let mode = format!("core.sharedRepository=0{:o}", self.file_mode()?);
        let mode_option: &[&str] = if self.is_shared()? { &[] } else { &["-c", &mode] };
        let arguments = [&["-c", SYNC], mode_option, arguments].concat();
        // Passing input needs a temporary file. A rollback has no input, and must work without such a file.
        let output = if input.is_empty() {
            self.git.run(&arguments)
        } else {
            self.git.run_with_input(&arguments, input.as_bytes())
        }?;
        Ok(String::from_utf8_lossy(output.trim_ascii_end()).into_owned())
    }

    /// The same repository, in the form that the landing queue and the publisher of receipts use.
    /// New files get their mode as in [`BareRepository::write`].
    pub(crate) fn gated(&self) -> Result<GatedRepository, GateError> {
        let mut settings = format!("'{SYNC}'");
        if !self.is_shared()? {
            settings += &format!(" 'core.sharedRepository=0{:o}'", self.file_mode()?);
        }
        let git = Git::of_directory(&self.folder).with("GIT_CONFIG_PARAMETERS", settings);
        Ok(GatedRepository { git, forge: None, pull_requests: None, mover: None })
    }

    /// Checks that the pushed evidence or log is small enough, and matches its id and its digest.
    pub(crate) async fn check_blob(&self, id: &ObjectId, digest: &Digest, bytes_max: u64) -> Result<(), GateError> {
        let read = ["cat-file", "blob", &id.to_string()];
        let (bytes, is_too_large) = self.git.run_limited(&read, bytes_max + 1, BLOB_TIMEOUT).await?;
        if is_too_large {
            return Err(GateRefusal::EvidenceName.into());
        }
        if self.format.id_of("blob", &bytes).as_deref() != Some(id.bytes()) {
            return Err(GitError::HashMismatch(id.to_string()).into());
        }
        if Digest::of(&bytes) != *digest {
            return Err(GateRefusal::EvidenceName.into());
        }
        Ok(())
    }

    /// Whether git holds the lock of this ref. With reftables, one lock covers all refs.
    fn is_locked(&self, reference: &Text) -> bool {
        let ref_lock = format!("{reference}.lock");
        [ref_lock.as_str(), "reftable/tables.list.lock"].iter().any(|lock| exists(&self.folder.join(lock)))
    }

    /// Whether the repository's configuration sets the access rights of its files.
    fn is_shared(&self) -> Result<bool, GateError> {
        let key = "core.sharedRepository";
        let found = self.git.line(&["config", "--default", "", key])?;
        Ok(!matches!(found.as_str(), "" | "umask" | "false" | "0"))
    }

    /// Access rights for new files, independent of this process's umask: everybody who can read the refs folder may
    /// read them.
    fn file_mode(&self) -> Result<u32, GateError> {
        let refs = self.folder.join("refs");
        let found = fs::metadata(&refs).map_err(|source| FileError::Io { verb: "read", path: refs, source });
        let mode = found.map_err(Failure::from)?.permissions().mode();
        Ok(0o600 | (mode & 0o666))
    }

    /// Checks that a landing adds only the commits, trees and lines that its intent lists.
    ///
    /// # Errors
    /// [`GateError`] if the landing contains anything else, or if git cannot tell.
    pub(crate) fn check_contents(&self, new: &ObjectId, listed: &ListedContents) -> Result<(), GateError> {
        let base = ObjectId::of_bytes(&listed.base.0).map(|(id, _)| id);
        let base = base.or_else(|| self.default_branch_tip());
        if self.git.adds_only(new, base.as_ref(), &listed.contents)? {
            Ok(())
        } else {
            Err(GateRefusal::OtherContents.into())
        }
    }

    /// Checks that the new commit is based on the branch's current tip.
    pub(crate) fn check_fast_forward(&self, landing: &LandingUpdate) -> Result<(), GateError> {
        match &landing.old {
            Some(old) if !self.git.is_ancestor(old, &landing.new)? => Err(GateRefusal::NotFastForward.into()),
            _ => Ok(()),
        }
    }
}

impl redlatch_gate::RefStore for BareRepository {
    fn tip(&self, reference: &Text) -> Result<Vec<u8>, GateError> {
        if let Some(id) = self.read_loose_ref(reference.as_str()) {
            return Ok(id.bytes().to_vec());
        }
        let format = "--format=%(objectname) %(refname) %(symref)";
        let listed = self.git.line(&["for-each-ref", format, reference.as_str()])?;
        for line in listed.lines() {
            let mut parts = line.split(' ');
            let id = parts.next().unwrap_or("");
            let name = parts.next().unwrap_or("");
            if name != reference.as_str() {
                continue;
            }
            if parts.next().is_some_and(|target| !target.is_empty()) {
                return Err(GateRefusal::AliasRef.into());
            }
            let id = ObjectId::parse(id, self.format).ok_or(GitError::Unreadable("for-each-ref"))?;
            return Ok(id.bytes().to_vec());
        }
        Ok(Vec::new())
    }

    fn swap(&self, order: &RollbackOrder) -> Result<(), GateError> {
        let Some(git) = order.resource.git_ref() else {
            return Err(GateRefusal::IntentMismatch.into());
        };
        let reason = format!("redlatch: undone for latch {}", order.latch_epoch);
        match self.update(git.reference.as_str(), &order.new.0, &order.old.0, &reason) {
            Err(error) if self.tip(&git.reference)? == order.new.0 => Err(error),
            // If another process has moved the ref, the failure is no error: the caller reads the ref again.
            Ok(()) | Err(_) => Ok(()),
        }
    }

    fn pusher(&self, id: &PusherId, reference: &Text) -> PushLiveness {
        // A relay's push goes to a forge, so no process on this machine shows whether it is over.
        if id.is_of_relay() {
            return PushLiveness::MayStillMove;
        }
        if pusher::liveness(id) == PushLiveness::Gone {
            return PushLiveness::Gone;
        }
        // Check the pass before the lock. A push that has already passed the last hook holds the ref's lock until the
        // ref has moved. Any other push is refused by that hook once its pass has expired.
        let cannot_move_ref = pass::is_expired(&self.folder, id)
            && !self.is_locked(reference)
            && installed::has_transaction_hook(&self.folder);
        if cannot_move_ref { PushLiveness::Gone } else { PushLiveness::MayStillMove }
    }

    fn remove_stale_locks(&self, id: &PusherId, reference: &Text, new: &[u8]) {
        let has_line =
            |name: &str, line: &str| fs::read_to_string(self.folder.join(name)).is_ok_and(|it| it.trim_end() == line);
        let lock = format!("{reference}.lock");
        // Git writes the new commit into the lock. A lock with other content belongs to another process, such as `git gc`.
        if pusher::liveness(id) != PushLiveness::Gone || !has_line(&lock, &hex::encode(new)) {
            return;
        }
        // Git also locks `HEAD` if it points to this ref. Errors are ignored: if a lock stays, git reports it at the
        // next push.
        if has_line("HEAD", &format!("ref: {reference}")) {
            fs::remove_file(self.folder.join("HEAD.lock"))
                .ignore("the lock may be absent, and git reports one that stays");
        }
        fs::remove_file(self.folder.join(lock)).ignore("the lock may be absent, and git reports one that stays");
    }
}

/// Refuses a change of submodules, unless persons allow that.
pub(crate) async fn check_submodules(changes_submodules: bool, gate: &Gate) -> Result<(), GateError> {
    if changes_submodules && !gate.protections().await?.iter().all(|it| it.allows_submodules) {
        return Err(GateRefusal::Gitlink.into());
    }
    Ok(())
}

/// Whether a name is certainly valid for a ref, and so a path inside the repository.
pub(crate) fn is_plain_ref(name: &str) -> bool {
    let is_plain_part = |part: &str| {
        !part.is_empty() && part.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter))
    };
    name.starts_with("refs/") && !name.contains(".lock") && name.split(['/', '.']).all(is_plain_part)
}

fn absolute(path: &Path) -> Result<PathBuf, GateError> {
    path.canonicalize().map_err(|_| GateRefusal::UnsafeRepository("no such folder").into())
}

fn refuse_unsafe_files(folder: &Path) -> Result<(), GateError> {
    for (file, what) in UNSAFE_FILES {
        if exists(&folder.join(file)) {
            return Err(GateRefusal::UnsafeRepository(what).into());
        }
    }
    Ok(())
}

/// Whether a path exists. An unreadable entry counts as existing.
fn exists(path: &Path) -> bool {
    let is_absent = |error: io::Error| matches!(error.kind(), NotFound | NotADirectory);
    !fs::symlink_metadata(path).is_err_and(is_absent)
}

/// Git's quarantine folder for received objects, if there is one. Refuses any other object store.
/// `object_store` is the repository's own folder `objects`.
fn quarantine(environment: &HookEnvironment, object_store: &Path) -> Result<Option<PathBuf>, GateError> {
    let foreign = || GateError::from(GateRefusal::UnsafeRepository("an object store elsewhere"));
    let Some(named) = &environment.quarantine else {
        return match (&environment.objects, &environment.alternates) {
            (None, None) => Ok(None),
            _ => Err(foreign()),
        };
    };
    let folder = absolute(Path::new(named))?;
    let objects = environment.objects.as_ref().ok_or_else(foreign)?;
    let alternates = environment.alternates.as_ref().ok_or_else(foreign)?;
    let is_in_object_store = folder.parent() == Some(object_store)
        && folder.file_name().is_some_and(|name| is_quarantine(&name.to_string_lossy()));
    let variables_agree = absolute(Path::new(objects))? == folder && absolute(Path::new(alternates))? == object_store;
    if !is_in_object_store || !variables_agree {
        return Err(foreign());
    }
    refuse_alternates(&folder)?;
    Ok(Some(folder))
}

/// Whether git uses this name for its quarantine: `incoming-…` before version 2.35, `tmp_objdir-…` since then.
fn is_quarantine(name: &str) -> bool {
    ["tmp_objdir-", "incoming-"].iter().any(|prefix| name.starts_with(prefix))
}

fn refuse_alternates(quarantine: &Path) -> Result<(), GateError> {
    if quarantine.join("info").symlink_metadata().is_ok() {
        return Err(GateRefusal::UnsafeRepository("alternates in the quarantine").into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_the_quarantine_folder_of_every_git() {
        let folder = tempfile::tempdir().expect("a folder");
        let own = folder.path().canonicalize().expect("a path");
        let found = |name: &str| {
            let quarantine_folder = own.join(name);
            fs::create_dir(&quarantine_folder).expect("made");
            let environment = HookEnvironment {
                quarantine: Some(quarantine_folder.clone().into()),
                objects: Some(quarantine_folder.into()),
                alternates: Some(own.clone().into()),
                ..HookEnvironment::default()
            };
            quarantine(&environment, &own).is_ok()
        };
        assert!(found("tmp_objdir-incoming-a1b2c3") && found("incoming-a1b2c3"));
        assert!(!found("pack"));
    }

    #[test]
    fn leaves_unusual_names_of_refs_to_git() {
        assert!(is_plain_ref("refs/heads/main") && is_plain_ref("refs/tags/v1.2-rc_1"));
        for name in ["HEAD", "/refs/a", "refs/../a", "refs//a", "refs/a.lock", "refs/a.", "refs/a b", "refs/a\n"] {
            assert!(!is_plain_ref(name), "{name}");
        }
    }

    #[test]
    fn a_path_below_a_file_does_not_exist() {
        let folder = tempfile::tempdir().expect("a folder");
        let heads = folder.path().join("heads");
        assert!(!exists(&heads));
        // With reftables, `refs/heads` is a file.
        fs::write(&heads, "").expect("written");
        assert!(exists(&heads) && !exists(&heads.join("main.lock")));
    }
}
