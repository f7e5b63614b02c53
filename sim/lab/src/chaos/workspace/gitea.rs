//! Lets the week and the sweep play on a repository of a Gitea server, with a relay as the git gate. This file has the
//! command-line options for that, and passes the logins on to git and to `redlatch dev`.

use std::path::{Path, PathBuf};

use clap::Args;
use redlatch_base::file::{self, Access, FileError};
use redlatch_client::Failure;
use tokio::process::Command;

/// Git's settings in the folder of the run.
const SETTINGS_FILE: &str = "gitconfig";
/// The content of that file: a credential helper. The helper reads the token from its file at each use, so the run's
/// folder, which may be kept, has no copy of the token. Gitea ignores the user name if the password is a token.
const SETTINGS: &str = r#"[credential]
helper = "!echo username=team; echo password=$(cat \"$WEEK_TOKEN_FILE\") #"
"#;

#[derive(Args)]
pub(in crate::chaos) struct GiteaOptions {
    /// Play the week or the sweep behind a relay, in this empty repository of a Gitea. The run fills it, and protects its branch main.
    #[arg(long, value_name = "URL", requires_all = ["office", "token_file", "admin_token_file"])]
    gitea: Option<String>,
    /// File with the access token of the relay's account.
    #[arg(long, value_name = "FILE", requires = "gitea")]
    token_file: Option<PathBuf>,
    /// File with the access token of the repository's administrator. The agents and the runner use it too.
    #[arg(long, value_name = "FILE", requires = "gitea")]
    admin_token_file: Option<PathBuf>,
    /// PEM file with the authority that issued Gitea's certificate. Default: the authorities of the system.
    #[arg(long, value_name = "PEM", requires = "gitea")]
    authority: Option<PathBuf>,
}

/// A repository on Gitea. The paths are absolute, because the programs of a run run in their work trees.
pub(in crate::chaos) struct Gitea {
    pub(super) url: String,
    token_file: PathBuf,
    admin_token_file: PathBuf,
    authority: Option<PathBuf>,
}

fn absolute_path(path: &Path) -> Result<PathBuf, FileError> {
    path.canonicalize().map_err(FileError::io("find", path))
}

impl Gitea {
    /// Returns `None` without `--gitea`. The run then uses a local repository, with git hooks as the gate.
    pub(in crate::chaos) fn of(options: &GiteaOptions) -> Result<Option<Gitea>, Failure> {
        let GiteaOptions { gitea: Some(url), token_file: Some(relay), admin_token_file: Some(admin), authority } =
            options
        else {
            return Ok(None);
        };
        Ok(Some(Gitea {
            url: url.clone(),
            token_file: absolute_path(relay)?,
            admin_token_file: absolute_path(admin)?,
            authority: authority.as_deref().map(absolute_path).transpose()?,
        }))
    }

    /// Writes the file that [`Gitea::add_login`] names.
    pub(super) fn write_settings(folder: &Path) -> Result<(), FileError> {
        file::replace_file(&folder.join(SETTINGS_FILE), SETTINGS.as_bytes(), Access::Public)
    }

    /// Sets the environment of `command`, so that every git process that it starts can log in to Gitea.
    pub(super) fn add_login(&self, command: &mut Command, folder: &Path) {
        command.env("GIT_CONFIG_GLOBAL", folder.join(SETTINGS_FILE)).env("WEEK_TOKEN_FILE", &self.admin_token_file);
        // Ignore the system's git configuration. A credential helper in it would answer first, or store the token.
        command.env("GIT_CONFIG_NOSYSTEM", "1").env("GIT_TERMINAL_PROMPT", "0");
        if let Some(authority) = &self.authority {
            // Reading the system's authorities would take most of the time of each git command.
            command.env("GIT_SSL_CAINFO", authority).env("GIT_SSL_CAPATH", "/dev/null");
        }
    }

    /// Adds the options with which `redlatch dev` starts a relay. They contain `--`, so they must be the last options.
    pub(super) fn add_relay(&self, dev: &mut Command) {
        dev.arg("--repo").arg(&self.url).args(["--protect", "main", "--relay", "--token-file"]).arg(&self.token_file);
        if let Some(authority) = &self.authority {
            dev.arg("--authority").arg(authority);
        }
        dev.args(["--", "--forge", "gitea", "--yes", "--admin-token-file"]).arg(&self.admin_token_file);
    }
}
