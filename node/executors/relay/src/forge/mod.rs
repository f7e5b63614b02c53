//! A repository on GitHub, GitLab or Gitea: its settings, its API, and its refs.
//!
//! This file has the settings, which `gate connect` writes to `forge.toml`. The relay calls the forge's REST API
//! through `ForgeApi`, and reads and moves refs with git through `ForgeStore`.

mod api;
pub(crate) mod ci;
mod dialect;
mod existing;
mod expiry;
mod issues;
mod listing;
pub(crate) mod message;
mod method;
mod objections;
mod orders;
mod pace;
mod queue;
pub(crate) mod rehearsal;
pub(crate) mod rules;
mod store;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::ValueEnum;
use redlatch_base::config::{self, Sources};
use redlatch_base::exit::{ExitCode, Failure};
use serde::{Deserialize, Serialize};

pub(crate) use api::{ApiError, ForgeApi, TokenSource};
pub(crate) use dialect::{CommitState, CommitStatus, PullRequest};
pub(crate) use existing::ExistingRules;
pub(crate) use listing::OpenPulls;
pub(crate) use method::AllowedMethods;
pub(crate) use objections::RequiredApprovals;
pub(crate) use orders::{ForgeOrder, OrderAction, OrderSource, UnclearReason};
pub(crate) use pace::Pace;
pub(crate) use store::ForgeStore;

/// Name of the file that `gate connect` writes beside the gate's configuration.
pub(crate) const FILE: &str = "forge.toml";

/// What `redlatch status` shows for a gate without that file.
pub(crate) const DISCONNECTED: &str = "the gate is disconnected from its forge: no ref is protected, and nothing lands";

/// Whether the gate with this configuration file is connected to a forge.
pub fn is_connected(gate: &Path) -> bool {
    // Assume a connection if the folder is unreadable. Otherwise the relay would silently stop serving this gate.
    gate.with_file_name(FILE).try_exists().unwrap_or(true)
}

/// The program that hosts a repository.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ForgeKind {
    Github,
    Gitlab,
    /// Gitea or Forgejo.
    #[default]
    Gitea,
}

/// Where a repository is, and how the relay logs in. It holds no secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct ForgeConfig {
    /// The program that hosts the repository.
    pub(crate) kind: ForgeKind,
    /// The URL for git.
    pub(crate) url: String,
    /// The URL of the API.
    pub(crate) api: String,
    /// Owner and name of the repository.
    pub(crate) project: String,
    /// The file with the relay's token.
    pub(crate) token_file: PathBuf,
    /// A program that prints a token.
    pub(crate) token_command: String,
    /// The file with the relay's private ssh key.
    pub(crate) ssh_key: PathBuf,
    /// The authority that issued the forge's certificate. Empty: those of the system.
    pub(crate) authority: PathBuf,
    /// The id of the GitHub App, or 0.
    pub(crate) app_id: u64,
    /// The id of the deploy key, or 0.
    pub(crate) deploy_key_id: u64,
    /// The account of the token. An App has none.
    pub(crate) account: String,
    /// The forge's id of that account.
    pub(crate) account_id: u64,
    /// Whether GitHub left a ruleset's modification time unchanged when `gate connect` edited its bypass list. If so,
    /// the relay cannot notice such edits.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) hides_bypass_changes: bool,
    /// The prefixes of the refs that `gate connect` has protected. Empty means all refs.
    pub(crate) protected: Vec<String>,
    /// The rules that `gate connect` has set, by kind and name, each with the time of its last change if the forge has one.
    pub(crate) rules: std::collections::BTreeMap<String, String>,
}

impl ForgeConfig {
    /// The settings beside this configuration of a gate. `None` if the gate has no forge.
    pub fn beside(gate: &Path) -> Result<Option<ForgeConfig>, Failure> {
        let file = gate.with_file_name(FILE);
        Ok(file.exists().then(|| config::load(&Sources::none().file(&file))).transpose()?)
    }

    /// Derives the kind of forge, the API's URL and the project from the URL that git clones. `kind` is needed only if
    /// the host's name does not reveal the forge. `api` overrides the API's usual URL.
    pub(crate) fn of_url(url: &str, kind: Option<ForgeKind>, api: Option<&str>) -> Result<ForgeConfig, Failure> {
        let usage = |text: &str| Failure::new(ExitCode::Usage, text);
        let (host, path) = match url.split_once("://") {
            Some(("https", rest)) if rest.split('/').next().is_some_and(|it| it.contains('@')) => {
                return Err(usage("the URL has a login, which would be stored and shown")
                    .hint("leave it out, and pass --token-file"));
            }
            Some(("https" | "ssh" | "file", rest)) => rest.split_once('/').unwrap_or((rest, "")),
            Some(_) => return Err(usage("the URL must begin with https:// or ssh://")),
            // The short form for ssh: `git@host:team/app`.
            None => url.split_once(':').unwrap_or(("", "")),
        };
        let project = path.trim_matches('/').trim_end_matches(".git");
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "/._-".contains(letter);
        if !project.contains('/') || !project.chars().all(is_plain) || url.starts_with('-') {
            return Err(usage("the URL names no repository")
                .hint("give the URL that git clones, such as https://git.example/team/app.git"));
        }
        // Drop the user and the port of an ssh URL, because they do not apply to the API.
        let host = if url.starts_with("https:") {
            host
        } else {
            host.rsplit('@').next().and_then(|it| it.split(':').next()).unwrap_or(host)
        };
        let kinds_by_name = [
            ("github", ForgeKind::Github),
            ("gitlab", ForgeKind::Gitlab),
            ("gitea", ForgeKind::Gitea),
            ("forgejo", ForgeKind::Gitea),
        ];
        let kind = kind.or_else(|| kinds_by_name.iter().find(|(name, _)| host.contains(name)).map(|(_, kind)| *kind));
        let kind = kind.ok_or_else(|| {
            usage(&format!("cannot tell which forge {host} is")).hint("add --forge github, gitlab or gitea")
        })?;
        let usual_api = match kind {
            ForgeKind::Github if host == "github.com" => "https://api.github.com".to_owned(),
            ForgeKind::Github => format!("https://{host}/api/v3"),
            ForgeKind::Gitlab => format!("https://{host}/api/v4"),
            ForgeKind::Gitea => format!("https://{host}/api/v1"),
        };
        // Only GitLab has groups within groups. On other forges the project is the last two parts of the path,
        // owner and name, and any earlier parts are the server's own path.
        let parts: Vec<&str> = project.split('/').collect();
        let first = if kind == ForgeKind::Gitlab && !host.is_empty() { 0 } else { parts.len() - 2 };
        Ok(ForgeConfig {
            kind,
            url: match kind {
                // GitLab redirects a URL without this ending, and the relay follows no redirect.
                ForgeKind::Gitlab => format!("{}.git", url.trim_end_matches('/').trim_end_matches(".git")),
                ForgeKind::Github | ForgeKind::Gitea => url.to_owned(),
            },
            api: api.map_or(usual_api, |given| given.trim_end_matches('/').to_owned()),
            project: parts[first..].join("/"),
            ..ForgeConfig::default()
        })
    }

    /// Whether the relay pushes with a deploy key. On Gitea the key belongs to its account.
    pub(crate) fn has_deploy_key(&self) -> bool {
        self.kind != ForgeKind::Gitea && !self.ssh_key.as_os_str().is_empty()
    }

    /// The API, with the relay's own token.
    pub(crate) fn open(&self) -> Result<Arc<ForgeApi>, Failure> {
        let token = match self.token_command.as_str() {
            "" => TokenSource::File(self.token_file.clone()),
            command => TokenSource::Command(command.to_owned()),
        };
        ForgeApi::new(self, token).map(Arc::new)
    }
}
