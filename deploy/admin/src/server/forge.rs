//! The steps of `redlatch server` that deal with the repository on its forge: asking for tokens, deriving the first
//! rules from the repository's files, and protecting the repository.
//!
//! There are two tokens. The token of the relay's own forge account is stored on this server. The token of the
//! repository's administrator sets up or removes the protection, and is never written to a disk.

use std::io::Write;
use std::path::Path;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use redlatch_base::file::{self, Access, FileError};
use redlatch_client::git::Git;
use redlatch_client::propose::{CHECK_SECONDS, Check, Protection};
use redlatch_client::{Failure, Reporter};
use redlatch_types::records::{CheckOptions, PullRequestRules, TestProtection};
use tempfile::{NamedTempFile, TempDir};
use zeroize::Zeroizing;

use super::Dialogue;
use super::host::{self, FORGE_AUTHORITY, PARTIES_FOLDER, RELAY_TOKEN, server_file};
use super::parties::{self, GUEST, RUNNERS};
use super::settings::{ServerSettings, invalid_settings};
use crate::check::survey::{CheckCommands, ProjectSurvey};
use crate::found::configs::runner::SandboxSection;
use crate::found::configs::verifiers::GitHost;
use crate::found::install::service::git_settings;
use crate::found::one_server::RepositoryRules;
use crate::found::system::{UnixAccount, run};
use crate::found::{Install, PartyRole};
use crate::invite::CONSOLE_FOLDER;
use crate::services::{FORGE_FILE, binary};

/// The owners of the two tokens, as `ask_token` names them in its question.
pub(super) const RELAY: &str = "the relay's account";
pub(super) const ADMINISTRATOR: &str = "the repository's administrator";

pub(super) fn ask_token(dialogue: &impl Dialogue, owner: &str) -> Result<Zeroizing<String>, Failure> {
    let token = dialogue.ask_secret(&format!("token of {owner}"), "\n")?;
    if token.is_empty() || !token.chars().all(|it| it.is_ascii_graphic()) {
        return Err(Failure::usage(format!("the token of {owner} is empty, or has blanks")));
    }
    Ok(token)
}

pub(super) fn store_token(token: &str) -> Result<(), Failure> {
    Ok(file::replace_file(&server_file(RELAY_TOKEN), token.as_bytes(), Access::Private)?)
}

/// Replaces the token of each git gate that is connected to this forge.
pub(super) fn give_token_to_gates(settings: &ServerSettings, token: &str) -> Result<(), Failure> {
    // Skip the git gates of other forges, which would send this token to the wrong server. `forge_url` is the opening
    // quote, scheme and host of this forge's URL, as they appear in a gate's configuration.
    let forge_url = format!("\"{}/", Vec::from_iter(settings.url().split('/').take(3)).join("/"));
    for folder in host::entries(PARTIES_FOLDER) {
        let config = std::fs::read_to_string(folder.join(FORGE_FILE)).unwrap_or_default();
        // A relay's token alternates between two files. Replace the file that the configuration names.
        for path in ["git.token", "git.token.2"].map(|it| folder.join(it)) {
            if config.contains(&forge_url) && config.contains(&format!("\"{}\"", path.display())) {
                relay_account()?.store(&path, token.as_bytes())?;
            }
        }
    }
    Ok(())
}

/// Fetches the tip of the default branch, which also tests the URL and the token.
pub(super) fn fetch(settings: &ServerSettings, token: &str) -> Result<TempDir, Failure> {
    fetch_with(settings, token, "--depth=1")
}

/// Clones the repository into the subfolder `clone` of a new temporary folder, and returns the temporary folder.
/// `option` is one more option for `git clone`.
pub(super) fn fetch_with(settings: &ServerSettings, token: &str, option: &str) -> Result<TempDir, Failure> {
    let folder = tempfile::tempdir().map_err(FileError::io("create a folder in", Path::new("/tmp")))?;
    let clone = folder.path().join("clone");
    file::create_private_folder(&clone)?;
    let login = BASE64_STANDARD.encode(format!("x-access-token:{token}"));
    // The token goes into the environment, because other accounts could read it on a command line.
    let mut git = Git::in_folder(&clone)
        .for_remote()
        .with("GIT_CONFIG_COUNT", "1")
        .with("GIT_CONFIG_KEY_0", "http.extraHeader")
        .with("GIT_CONFIG_VALUE_0", format!("Authorization: Basic {login}"));
    if server_file(FORGE_AUTHORITY).exists() {
        git = git.with("GIT_SSL_CAINFO", server_file(FORGE_AUTHORITY));
    }
    let url = settings.url();
    git.run(&["-c", "http.followRedirects=false", "clone", "-q", "--bare", option, "--template=", url, "."]).map_err(
        |error| {
            Failure::usage(format!("cannot fetch {url}: {error}"))
                .hint("check the token, and the URL with its ending .git; name a private authority with --authority")
        },
    )?;
    Ok(folder)
}

pub(super) struct CheckWithSandbox {
    pub(super) check: Check,
    pub(super) sandbox: SandboxSection,
}

/// Returns the project's first check, and the sandbox settings that runners need for it. Commands that the settings
/// leave open come from the files in the clone, and `reporter` gets the notes about them.
pub(super) fn first_check(
    settings: &ServerSettings,
    clone: &Path,
    reporter: &Reporter,
) -> Result<CheckWithSandbox, Failure> {
    let mut survey = ProjectSurvey::of(&clone.to_string_lossy());
    let setup = settings.setup.as_deref();
    let CheckCommands { command, setup } = match &settings.check {
        Some(command) => CheckCommands {
            command: command.clone(),
            setup: setup.map_or(survey.usual_commands().setup, str::to_owned),
        },
        None => survey.take_commands(setup, reporter).unwrap_or_default(),
    };
    let check = Check {
        repository: settings.repository_name(),
        name: "test".to_owned(),
        command,
        setup,
        setup_hosts: settings.setup_host.clone(),
        exempt_paths: settings.exempt.clone(),
        time_limit: CHECK_SECONDS,
        runners: RUNNERS.map(str::to_owned).into(),
        ..Check::default()
    };
    if check.command.is_empty() {
        return Err(Failure::usage("cannot tell from the repository's files how its tests run")
            .hint("name the command, such as --check \"make test\""));
    }
    let sandbox = survey.sandbox_of_service(&check);
    Ok(CheckWithSandbox { check, sandbox })
}

/// The repository's first rules. They go into the genesis, so persons need not approve them after the founding.
pub(super) fn rules(settings: &ServerSettings, check: Check, refs: Vec<String>) -> Result<RepositoryRules, Failure> {
    let check = check.with_options(CheckOptions::new(TestProtection::Report, None)).with_defaults();
    let protection = Protection { repository: settings.repository_name(), refs, submodules: false };
    Ok(RepositoryRules {
        check: check.record().map_err(Failure::usage)?,
        protection: protection.record().map_err(Failure::usage)?,
        forge: PullRequestRules {
            repository: settings.repository_name().parse().map_err(invalid_settings)?,
            accounts: settings.accounts().map_err(Failure::usage)?,
            others: GUEST.parse().ok(),
            approvals: 0,
        },
    })
}

/// Protects the repository, and installs its git gate.
pub(super) fn connect(settings: &ServerSettings, admin_token: &str, reporter: &Reporter) -> Result<(), Failure> {
    let token = token_file_in_memory(admin_token)?;
    // Give the token's file to the relay's account. If it belonged to root, `install` would copy it to /tmp, which can
    // be on a disk. No relay is running at this point, so none can read the token.
    relay_account()?.take_ownership(token.path())?;
    let files = [
        ("token-file", server_file(RELAY_TOKEN)),
        ("admin-token-file", token.path().to_owned()),
        ("authority", server_file(FORGE_AUTHORITY)),
    ];
    let files =
        files.iter().filter(|(_, path)| path.exists()).map(|(option, path)| format!("--{option}={}", path.display()));
    let kind = settings.forge.iter().map(|it| format!("--forge={it}"));
    let request = Install {
        connect: Some(settings.url().to_owned()),
        connect_options: files.chain(kind).chain(["--yes".to_owned()]).collect(),
        ..parties::gate(settings).install_request(settings)
    };
    parties::install(&request, reporter)
}

/// Runs `redlatch gate disconnect` for the git gate in `folder`, which removes redlatch's protection from its
/// repository.
pub(super) fn disconnect(folder: &Path, admin_token: &str) -> Result<(), Failure> {
    let relay = relay_account()?;
    let token = token_file_in_memory(admin_token)?;
    relay.take_ownership(token.path())?;
    let mut command = relay.command(binary("redlatch")?);
    command.arg("--config").arg(folder.join("gate.toml"));
    run(command.args(["gate", "disconnect", "--yes", "--admin-token-file"]).arg(token.path()), b"")
}

pub(super) fn relay_account() -> Result<UnixAccount, Failure> {
    host::account("redlatch-relay", "/var/lib/redlatch-gate")
}

pub(super) fn console_account() -> Result<UnixAccount, Failure> {
    host::account("redlatch-console", CONSOLE_FOLDER)
}

/// Writes the token to a temporary file in `/run`, which is in memory and not on a disk.
fn token_file_in_memory(token: &str) -> Result<NamedTempFile, FileError> {
    let written = NamedTempFile::new_in("/run").and_then(|mut file| file.write_all(token.as_bytes()).map(|()| file));
    written.map_err(FileError::io("write a file in", Path::new("/run")))
}

/// Gives the console's account a git login with the relay's token, so that the console can fetch the changes that it
/// shows.
pub(super) fn log_in_console(settings: &ServerSettings) -> Result<(), Failure> {
    let account = console_account()?;
    let folder = Path::new(PARTIES_FOLDER).join("console");
    let write_for_console = |name: &str, bytes: &[u8]| {
        let path = folder.join(name);
        file::replace_file(&path, bytes, Access::Private)?;
        account.take_ownership(&path).map(|()| path)
    };
    let authority = file::read_if_exists(&server_file(FORGE_AUTHORITY))?;
    let login = GitHost {
        prefix: settings.url().to_owned(),
        token_file: write_for_console("git.token", &file::read_private(&server_file(RELAY_TOKEN))?)?,
        authority: authority.map(|pem| write_for_console("git-ca.pem", &pem)).transpose()?.unwrap_or_default(),
        ..GitHost::default()
    };
    account
        .include_in_git(&write_for_console("gitconfig", git_settings(&login, PartyRole::Operator).as_bytes())?)
        .map(drop)
}
