//! The options of `redlatch server found`. The server stores them in `server.toml`, so that later `server` commands
//! need not repeat them. Once the root has signed the organism, only a few of them can still change.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;

use clap::Args;
use redlatch_base::file::{self, Access};
use redlatch_client::Failure;
use redlatch_types::SubjectId;
use redlatch_types::records::ORGANISM_REALM;
use serde::{Deserialize, Serialize};
use toml::Table;

use super::host::{SETTINGS, server_file};
use crate::found::BootChoice;
use crate::found::enrolment::{check_address, check_name};

const HTTPS_PORT: u16 = 443;
/// The options that can change after the founding. All other options are part of what the root has signed.
const CHANGEABLE: [&str; 6] = ["forge", "tls-certificate", "tls-key", "notify", "backup-command", "runners"];

/// Each key of the stored file is the name of its option.
#[derive(Args, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(super) struct ServerSettings {
    /// This server's name in DNS. Passkeys belong to it, so it cannot change.
    #[arg(long, value_name = "HOST")]
    pub(super) name: Option<String>,
    /// The HTTPS URL from which git clones the repository.
    #[arg(long, value_name = "URL")]
    pub(super) repository: Option<String>,
    /// A person who decides; name at least two.
    #[arg(long, value_name = "NAME")]
    pub(super) person: Vec<String>,
    /// An agent, and the number of the forge account with which it comments /land; may be repeated.
    #[arg(long, value_name = "NAME=NUMBER")]
    pub(super) agent: Vec<String>,
    /// The kind of forge. Not needed if the host's name tells it.
    #[arg(long, value_name = "KIND", value_parser = ["github", "gitlab", "gitea"])]
    pub(super) forge: Option<String>,
    /// The command that every landing must pass. Default: the usual one for the project's files.
    #[arg(long, value_name = "COMMAND")]
    pub(super) check: Option<String>,
    /// The command that installs the check's dependencies; '' for none. Default: the usual one.
    #[arg(long, value_name = "COMMAND")]
    pub(super) setup: Option<String>,
    /// A host that the setup may reach, such as a package registry; may be repeated. Default: the hosts that it
    /// uses in its trial.
    #[arg(long, value_name = "HOST[:PORT]")]
    pub(super) setup_host: Vec<String>,
    /// A file or folder that may change without persons although no check reads it; may be repeated.
    #[arg(long, value_name = "PATTERN")]
    pub(super) exempt: Vec<String>,
    /// Protect the refs that begin so; may be repeated. Default: the repository's default branch. All tags are
    /// protected too, unless a prefix below refs/tags/ names some.
    #[arg(long, value_name = "PREFIX")]
    pub(super) protect: Vec<String>,
    /// Let agents earn the right to land alone. Otherwise persons decide every action.
    #[arg(long)]
    pub(super) allow_autonomy: bool,
    /// What a node or verifier does if its build is not listed. Default: refuse, so persons approve each upgrade.
    #[arg(long, value_name = "POLICY")]
    pub(super) boot_policy: Option<BootChoice>,
    /// The console's port. Default: 443.
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..))]
    pub(super) port: Option<u16>,
    /// File with the console's certificate chain. Default: certbot gets one.
    #[arg(long, value_name = "PEM", requires = "tls_key", value_parser = absolute)]
    pub(super) tls_certificate: Option<PathBuf>,
    /// File with the key of that certificate.
    #[arg(long, value_name = "PEM", requires = "tls_certificate", value_parser = absolute)]
    pub(super) tls_key: Option<PathBuf>,
    /// Webhook that gets a link when persons must decide; '' for none.
    #[arg(long, value_name = "URL")]
    pub(super) notify: Option<String>,
    /// Shell command with which root copies the backup's folder "$1" to another machine; '' for none.
    #[arg(long, value_name = "COMMAND")]
    pub(super) backup_command: Option<String>,
    /// Where the two runners run. Default: here.
    #[arg(long, value_name = "PLACE", value_parser = ["here", "elsewhere"])]
    pub(super) runners: Option<String>,
}

/// Whether the root has signed the organism's bundle.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum FoundingPhase {
    Unsigned,
    Signed,
}

pub(super) fn absolute(text: &str) -> std::io::Result<PathBuf> {
    std::path::absolute(text)
}

impl ServerSettings {
    /// Reads the stored settings. `None` if no founding has begun on this server.
    pub(super) fn read() -> Result<Option<ServerSettings>, Failure> {
        let bytes = file::read_if_exists(&server_file(SETTINGS))?;
        bytes.map(|bytes| toml::from_str(&String::from_utf8_lossy(&bytes)).map_err(invalid_settings)).transpose()
    }

    pub(super) fn read_existing() -> Result<ServerSettings, Failure> {
        Self::read()?.ok_or_else(|| Failure::usage("this server has no organism").hint("run redlatch server found"))
    }

    pub(super) fn store(&self) -> Result<(), Failure> {
        let text = toml::to_string(self).map_err(invalid_settings)?;
        Ok(file::replace_file(&server_file(SETTINGS), text.as_bytes(), Access::Private)?)
    }

    /// Returns these settings, overridden by each option that is set in `given`.
    ///
    /// Until the root has signed, a command line with both `--name` and `--repository` replaces all stored settings.
    /// After that, only the `CHANGEABLE` options may differ.
    pub(super) fn updated(&self, given: &ServerSettings, phase: FoundingPhase) -> Result<ServerSettings, Failure> {
        let is_signed = phase == FoundingPhase::Signed;
        let table = |settings: &ServerSettings| Table::try_from(settings).map_err(invalid_settings);
        let defaults = table(&ServerSettings::default())?;
        let starts_again = !is_signed && given.name.is_some() && given.repository.is_some();
        let mut merged = if starts_again { Table::new() } else { table(self)? };
        let given_options = table(given)?.into_iter().filter(|(key, value)| defaults.get(key) != Some(value));
        for (key, value) in given_options {
            if is_signed && merged.get(&key) != Some(&value) && !CHANGEABLE.contains(&key.as_str()) {
                return Err(Failure::usage(format!("--{key} differs from the founding of this server"))
                    .hint("leave it out; redlatch invite, propose and root draft change a founded organism"));
            }
            merged.insert(key, value);
        }
        let updated: ServerSettings = merged.try_into().map_err(invalid_settings)?;
        updated.validate().map_err(Failure::usage)?;
        Ok(updated)
    }

    fn validate(&self) -> Result<(), String> {
        if self.name.is_none() || self.repository.is_none() || self.person.len() < 2 {
            return Err("a founding needs --name, --repository, and --person for at least two persons".to_owned());
        }
        check_address(self.host())?;
        if self.host().parse::<IpAddr>().is_ok() || !self.host().contains('.') {
            return Err("--name must be a full name in DNS, because passkeys need one".to_owned());
        }
        if !self.url().starts_with("https://") || self.url().contains('@') || self.url().split('/').count() < 5 {
            return Err("--repository must be a URL like https://git.example/team/app.git, without a login".to_owned());
        }
        if self.repository_name() == ORGANISM_REALM {
            return Err(format!("a repository cannot be named {ORGANISM_REALM}"));
        }
        self.person.iter().chain([&self.repository_name()]).try_for_each(|it| check_name(it))?;
        let accounts = self.accounts()?;
        if BTreeSet::from_iter(accounts.iter().map(|(number, _)| number)).len() < accounts.len() {
            return Err("two agents have the same forge account".to_owned());
        }
        // These values are written into a systemd unit without quoting, so each must be one plain word.
        let paths = self.tls_files().map(|it| it.display().to_string());
        let mut words = paths.iter().chain(&self.notify).chain(&self.repository);
        match words
            .find(|word| word.chars().any(|character| !character.is_ascii_graphic() || "\"'\\$".contains(character)))
        {
            Some(word) => Err(format!("{word:?} must be ASCII, without blanks, quotes, \\ and $")),
            None => Ok(()),
        }
    }

    /// The values of `--agent`, as pairs of the forge account's number and the agent's name, sorted by number.
    pub(super) fn accounts(&self) -> Result<Vec<(u64, SubjectId)>, String> {
        let parse = |text: &str| {
            let (name, number) = text.split_once('=').filter(|(name, _)| check_name(name).is_ok())?;
            Some((number.parse::<u64>().ok()?, name.parse::<SubjectId>().ok()?))
        };
        let accounts =
            self.agent.iter().map(|agent| parse(agent).ok_or_else(|| format!("--agent {agent} is not NAME=NUMBER")));
        Ok(Vec::from_iter(accounts.collect::<Result<BTreeSet<_>, _>>()?))
    }

    pub(super) fn host(&self) -> &str {
        self.name.as_deref().unwrap_or_default()
    }

    pub(super) fn url(&self) -> &str {
        self.repository.as_deref().unwrap_or_default().trim_end_matches('/')
    }

    /// The repository's name in the organism.
    pub(super) fn repository_name(&self) -> String {
        self.url().trim_end_matches(".git").rsplit('/').next().unwrap_or_default().to_lowercase()
    }

    pub(super) fn console_port(&self) -> u16 {
        self.port.unwrap_or(HTTPS_PORT)
    }

    pub(super) fn origin(&self) -> String {
        match self.console_port() {
            HTTPS_PORT => format!("https://{}", self.host()),
            port => format!("https://{}:{port}", self.host()),
        }
    }

    /// The console's certificate and its key.
    pub(super) fn tls_files(&self) -> [PathBuf; 2] {
        [(&self.tls_certificate, "fullchain"), (&self.tls_key, "privkey")].map(|(given, name)| {
            given.clone().unwrap_or_else(|| format!("/etc/letsencrypt/live/{}/{name}.pem", self.host()).into())
        })
    }

    pub(super) fn has_runners(&self) -> bool {
        self.runners.as_deref() != Some("elsewhere")
    }
}

pub(super) fn invalid_settings(error: impl std::fmt::Display) -> Failure {
    Failure::usage(format!("the server's settings are invalid: {error}"))
}
