//! `redlatch gate install`: installs the gate in a bare repository, and checks such an installation.
//!
//! The gate consists of git hooks, and of the git settings that they need. A test push shows whether git asks the gate.

mod forge;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::file::{self, Access, FileError};
use redlatch_client::checks::LOG_ARCHIVES;
use redlatch_client::git::Git;
use redlatch_gate::GateError;
use redlatch_gate::push::BRANCHES;
use redlatch_terminal::output::note;

use super::account::ReceivingAccount;
use super::installed::{self, HEADER_LINE, HOOKS, HOOKS_PATH};
use super::probe::probe;
use super::proc_receive;
use super::repository::BareRepository;
use super::script::{program, quoted, script};

/// Git settings that the gate needs. They are set in the repository, so no other configuration file is relied on.
const SETTINGS: [(&str, &str); 9] = [
    // Relative, so that the hooks move with the repository. Without this setting, hooks of the account or of the system
    // could replace them.
    (HOOKS_PATH, "hooks"),
    // With this setting, git refuses every push if it does not find the gate's hooks or may not execute them.
    (proc_receive::SETTING, "refs"),
    ("receive.advertisePushOptions", "true"),
    ("receive.denyDeletes", "true"),
    ("receive.denyNonFastForwards", "true"),
    ("receive.shallowUpdate", "false"),
    ("receive.fsckObjects", "true"),
    ("transfer.fsckObjects", "true"),
    // By default, git does not sync refs and loose objects. A power failure could then undo a landing reported as done.
    ("core.fsync", "committed,reference"),
];

/// Git settings on which no decision depends, so [`check`] does not require them. Each value is added after the
/// existing values of its key, and does not replace them.
const OPTIONAL_SETTINGS: [(&str, &str); 3] = [
    // Lets git's protocol 0 fetch a landed commit by its id, as protocol 2 always does.
    ("uploadpack.allowReachableSHA1InWant", "true"),
    // A push neither lists the archives of logs nor reads them.
    ("receive.hideRefs", LOG_ARCHIVES),
    // During a push, git keeps the new objects in a temporary folder, and treats the repository as an alternate store
    // of that folder. Without this setting, git would therefore read all refs a second time.
    ("core.alternateRefsPrefixes", BRANCHES),
];

/// Installs the gate, and checks that git asks it.
///
/// # Errors
/// [`GateError`]. Hooks of other programs are never overwritten.
pub(crate) async fn install(repository: &Path, config: &Path) -> Result<(), GateError> {
    forge::refuse(repository)?;
    let opened = BareRepository::open(repository)?;
    let folder = &opened.folder;
    ReceivingAccount::of(folder)?.check_version().await?;
    let config = absolute(config)?;
    let program = program()?;
    let hooks = folder.join("hooks");
    fs::create_dir_all(&hooks).map_err(|source| io_error("create", &hooks, source))?;
    for hook in HOOKS {
        refuse_foreign(&hooks.join(hook))?;
    }
    let git = Git::of_directory(folder);
    for (key, value) in SETTINGS {
        git.run(&["config", "--local", "--replace-all", key, value])?;
    }
    for (key, value) in OPTIONAL_SETTINGS {
        git.run(&["config", "--local", "--replace-all", key, value, &format!("^{value}$")])?;
    }
    for hook in HOOKS {
        write_hook(&hooks.join(hook), &script(hook, &program, &config)?)?;
    }
    check(repository, &config).await
}

/// Checks that all hooks and settings are as [`install`] leaves them, and that git asks the gate.
pub(crate) async fn check(repository: &Path, config: &Path) -> Result<(), GateError> {
    forge::refuse(repository)?;
    let repository = BareRepository::open(repository)?;
    for hook in HOOKS {
        let text = installed::find(&repository.folder, hook)?;
        if !uses_configuration(&text, config)? {
            let text = format!("hook {hook} does not use the configuration {}", config.display());
            return Err(Failure::new(ExitCode::Error, text).hint("run redlatch gate install again").into());
        }
    }
    for (key, value) in SETTINGS {
        let found = setting(&repository.folder, key)?;
        if key == HOOKS_PATH && Path::new(&found).is_absolute() {
            // An earlier release wrote this absolute path. It is correct, because the hooks were found.
            note("redlatch: the gate does not move with this repository yet: run redlatch gate install again");
        } else if found != value {
            return Err(wrong_setting(key));
        }
    }
    Ok(probe(&repository).await.map_err(|fault| fault.failure)?)
}

/// Whether a hook's `text` uses this configuration file. Also accepts the path with its links resolved, because earlier
/// releases wrote it that way.
fn uses_configuration(text: &str, config: &Path) -> Result<bool, GateError> {
    let resolved = config.canonicalize().unwrap_or_else(|_| config.to_owned());
    let named = quoted(&absolute(config)?)?;
    let resolved = quoted(&resolved)?;
    Ok(text.contains(&named) || text.contains(&resolved))
}

/// The value of a setting in the repository's own configuration, or an empty string.
fn setting(repository: &Path, key: &str) -> Result<String, GateError> {
    let git = Git::of_directory(repository);
    Ok(git.line(&["config", "--local", "--includes", "--default", "", key])?)
}

fn wrong_setting(what: &str) -> GateError {
    let text = format!("git setting {what} does not have the value that the git gate needs");
    Failure::new(ExitCode::Error, text).hint("run redlatch gate install again").into()
}

/// Fails if the hook exists, and redlatch did not write it.
fn refuse_foreign(hook: &Path) -> Result<(), GateError> {
    match fs::read_to_string(hook) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        Ok(text) if text.contains(HEADER_LINE) => Ok(()),
        _ => {
            let text = format!("{} exists, and redlatch did not write it", hook.display());
            Err(Failure::new(ExitCode::Usage, text)
                .hint("if no forge manages this repository, move that hook away, then run redlatch gate install again")
                .into())
        }
    }
}

/// Replaces a hook atomically. The new file is made executable before it gets the hook's name, because git silently
/// skips a hook that is not executable.
fn write_hook(path: &Path, text: &str) -> Result<(), GateError> {
    let temporary = path.with_extension("new");
    file::replace_file(&temporary, text.as_bytes(), Access::Public).map_err(Failure::from)?;
    fs::set_permissions(&temporary, fs::Permissions::from_mode(0o755))
        .map_err(|source| io_error("change", &temporary, source))?;
    fs::rename(&temporary, path).map_err(|source| io_error("rename into", path, source))?;
    Ok(file::sync_folder(path).map_err(Failure::from)?)
}

/// The absolute path of an existing file, without resolving links.
fn absolute(path: &Path) -> Result<PathBuf, GateError> {
    let absolute = std::path::absolute(path).ok().filter(|it| it.exists());
    absolute.ok_or_else(|| {
        let missing = FileError::Missing { path: path.to_owned() };
        Failure::from(missing).into()
    })
}

fn io_error(verb: &'static str, path: &Path, source: std::io::Error) -> GateError {
    let path = path.to_owned();
    Failure::from(FileError::Io { verb, path, source }).into()
}
