//! Finds the hooks that git would run, and explains why git would skip one.
//!
//! Git silently skips a hook that is missing or not executable. So this module checks the same things as git: the
//! effective value of `core.hooksPath`, and access(2).

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use redlatch_base::exit::{Failure, ProcessError};
use redlatch_client::git::GitError;
use redlatch_gate::GateError;
use rustix::fs::Access;

/// The setting that tells git where the hooks are.
pub(super) const HOOKS_PATH: &str = "core.hooksPath";
/// The hook that judges a push.
pub(super) const PRE_RECEIVE: &str = "pre-receive";
/// Git calls this hook in every state of a transaction. Only in `prepared` are the refs locked but not moved yet.
pub(super) const TRANSACTION: &str = "reference-transaction";
/// The hook that reports moved refs.
pub(super) const POST_RECEIVE: &str = "post-receive";
/// The installed hooks. Each calls the subcommand of `redlatch gate` with the same name.
pub(super) const HOOKS: [&str; 4] = [PRE_RECEIVE, super::proc_receive::HOOK, TRANSACTION, POST_RECEIVE];
/// A line in each of our hooks, by which they are recognized.
pub(super) const HEADER_LINE: &str = "# Written by redlatch gate install.";

/// Why git would not run the gate's hook.
#[derive(Debug, thiserror::Error)]
pub(super) enum HookSkipped {
    /// Git uses another hooks folder.
    #[error("git looks for hooks in {folder}, not in {hooks}: core.hooksPath is set in {origin}")]
    Elsewhere {
        /// The folder that git uses.
        folder: PathBuf,
        /// The hooks folder of the repository.
        hooks: PathBuf,
        /// The file or variable that sets `core.hooksPath`, in git's words.
        origin: String,
    },
    /// The hook does not exist.
    #[error("hook {0} does not exist")]
    Missing(PathBuf),
    /// The hook was written by another program.
    #[error("hook {0} was not written by redlatch")]
    Foreign(PathBuf),
    /// Git would silently skip the hook.
    #[error("git may not execute hook {path} and skips it: {source}")]
    NotExecutable {
        /// The hook.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
}

impl ProcessError for HookSkipped {
    fn hint(&self) -> Option<String> {
        let first = match self {
            HookSkipped::Elsewhere { .. } => "remove that setting if it is not the git gate's own, then ",
            // `gate install` says what to do with a foreign hook, which may be that of a forge.
            HookSkipped::Missing(_) | HookSkipped::Foreign(_) => "",
            HookSkipped::NotExecutable { .. } => {
                "mount the volume without noexec, or move the repository to another one, then "
            }
        };
        Some(format!("{first}run redlatch gate install again"))
    }
}

/// Checks that git would run this hook, and that `gate install` wrote it. Returns the hook's text.
///
/// # Errors
/// [`GateError`] with the reason why git would skip the hook.
pub(super) fn find(repository: &Path, hook: &str) -> Result<String, GateError> {
    let HooksFolder { folder, origin } = hooks_folder(repository)?;
    let hooks = repository.join("hooks");
    if !is_same(&folder, &hooks) {
        let elsewhere = HookSkipped::Elsewhere { folder, hooks, origin };
        return Err(Failure::from(elsewhere).into());
    }
    Ok(read_own_hook(hooks.join(hook)).map_err(Failure::from)?)
}

/// Reads a hook. Fails if the hook is missing, was not written by redlatch, or is not executable.
pub(super) fn read_own_hook(path: PathBuf) -> Result<String, HookSkipped> {
    let text = match fs::read_to_string(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(HookSkipped::Missing(path));
        }
        text => text.unwrap_or_default(),
    };
    if !text.contains(HEADER_LINE) {
        return Err(HookSkipped::Foreign(path));
    }
    match rustix::fs::access(&path, Access::EXEC_OK) {
        Ok(()) => Ok(text),
        Err(error) => Err(HookSkipped::NotExecutable { path, source: error.into() }),
    }
}

/// Whether both paths name the same existing file or folder.
pub(super) fn is_same(one: &Path, other: &Path) -> bool {
    let one = one.canonicalize();
    let other = other.canonicalize();
    one.is_ok_and(|one| other.is_ok_and(|other| one == other))
}

struct HooksFolder {
    folder: PathBuf,
    /// The file or variable that sets the folder.
    origin: String,
}

/// The hooks folder that git uses. Git itself resolves included files, duplicates and environment variables. A relative
/// path starts at the repository, because git's server changes into it first.
fn hooks_folder(repository: &Path) -> Result<HooksFolder, GitError> {
    let output = Command::new("git")
        .args(["config", "--null", "--show-origin", "--type=path", "--get", HOOKS_PATH])
        .current_dir(repository)
        .env("GIT_DIR", repository)
        .env_remove("GIT_CONFIG")
        .env("LC_ALL", "C")
        .output()
        .map_err(GitError::Start)?;
    match output.status.code() {
        Some(0) => {}
        // The setting has no value.
        Some(1) => return Ok(HooksFolder { folder: repository.join("hooks"), origin: "no file".to_owned() }),
        _ => {
            let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
            let command = "config".to_owned();
            return Err(GitError::Failed { command, stderr });
        }
    }
    let text = String::from_utf8(output.stdout).map_err(|_| GitError::Unreadable("config"))?;
    let mut parts = text.split('\0');
    let (Some(origin), Some(value)) = (parts.next(), parts.next()) else {
        return Err(GitError::Unreadable("config"));
    };
    Ok(HooksFolder { folder: repository.join(value), origin: origin.to_owned() })
}

/// Checks that git asks the gate a last time before it moves a ref.
///
/// # Errors
/// [`GateError`] if the hook would not run. Early releases did not install it.
pub(crate) fn check_transaction_hook(repository: &Path) -> Result<(), GateError> {
    find(repository, TRANSACTION).map(drop)
}

/// Like [`check_transaction_hook`], as a `bool`.
pub(crate) fn has_transaction_hook(repository: &Path) -> bool {
    check_transaction_hook(repository).is_ok()
}
