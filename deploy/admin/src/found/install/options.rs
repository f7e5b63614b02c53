//! The options of `redlatch install`, and the check that each given option has an effect on the installed party.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use clap::Args;
use redlatch_base::exit::ExitCode;
use redlatch_client::config::is_unset;
use redlatch_client::{Failure, environment};

use super::public_file::PublicFile;
use crate::firewall::IpRange;
use crate::found::configs::RepositorySource;
use crate::found::configs::verifiers::GitHost;
use crate::found::enrolment::{self, PartyRole};
use crate::found::provider::{ProviderSection, REVIEWER, WORKER};

/// Options of `redlatch install`.
#[derive(Args, Clone, Default)]
pub struct Install {
    /// The bundle or the act that the root has signed, or the file that `redlatch admit` has written.
    #[arg(value_name = "FILE")]
    pub bundle: PathBuf,
    /// Folder in which this host was enrolled. The command finds an admitted party, and a verifier beside a node, in
    /// the folders below the default.
    #[arg(long, value_name = "DIR", default_value = "/etc/redlatch")]
    pub folder: PathBuf,
    /// Folder in which the process stores its data. Default: the one of its unit; for a party that only uses the
    /// command-line tool, `state` in --folder.
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// The file's fingerprint, as its sender reads it out. Without this option the command asks.
    #[arg(long, value_name = "TEXT")]
    pub fingerprint: Option<String>,
    /// As a person of a founding, also agree to the beginning of the journal, as `redlatch found agree` does.
    #[arg(long)]
    pub agree: bool,
    /// IP address on which the process accepts calls from other hosts, for example 0.0.0.0 in a container. Default: the
    /// enrolled address.
    #[arg(long, value_name = "IP")]
    pub listen: Option<IpAddr>,
    /// A repository that a verifier judges, or a runner service or a brain uses, and the path or URL from which it fetches candidates; may be
    /// repeated. For a git gate, the repository that it protects.
    #[arg(long, value_name = "NAME=PATH-OR-URL", value_parser = repository)]
    pub repository: Vec<RepositorySource>,
    /// A verifier fetches added repositories only below this URL or folder; may be repeated. Default: beside each
    /// --repository. Other services use their login there.
    #[arg(long, value_name = "PREFIX")]
    pub fetch_from: Vec<String>,
    /// File with the access token for these places, if they use HTTPS.
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// File with the private key for these places, if they use ssh.
    #[arg(long, value_name = "FILE")]
    pub ssh_key: Option<PathBuf>,
    /// File with the public keys of these ssh servers. It replaces the list of the service's account.
    #[arg(long, value_name = "FILE")]
    pub known_hosts: Option<PathBuf>,
    /// PEM file with the authority that issued their certificates. Default: the authorities of the system.
    #[arg(long, value_name = "PEM")]
    pub authority: Option<PathBuf>,
    /// Also install a git gate in this bare repository.
    #[arg(long, value_name = "PATH")]
    pub repo: Option<PathBuf>,
    /// Also connect a git gate to its repository on a forge, as `redlatch gate connect URL` does.
    #[arg(long, value_name = "URL", requires = "connect_options",
        conflicts_with_all = ["repo", "token_file", "ssh_key", "authority"])]
    pub connect: Option<String>,
    /// The options of `redlatch gate connect`, such as --token-file FILE --admin-token-file FILE.
    #[arg(last = true, value_name = "OPTIONS", requires = "connect")]
    pub connect_options: Vec<String>,
    /// Certificate of your company's authority for an admitted party. Default: the party signs its own.
    #[arg(long, value_name = "PEM")]
    pub certificate: Option<PathBuf>,
    /// Make this agent a worker service: claude, codex, gemini, a file NAME.toml, or a command.
    #[arg(long, value_name = "PROVIDER", requires = "repository")]
    pub worker: Option<String>,
    /// Make this agent a reviewer service, with the same choices.
    #[arg(long, value_name = "PROVIDER", requires = "repository")]
    pub reviewer: Option<String>,
    /// File with the API key of that provider.
    #[arg(long, value_name = "FILE")]
    pub key_file: Option<PathBuf>,
    /// Address of the brain's service. The tool and the console ask it, and a worker gets its notes there.
    #[arg(long, value_name = "HOST:PORT", value_parser = brain_address)]
    pub brain: Option<String>,
    /// Give an effector this file with definitions, or this script; may be repeated.
    #[arg(long, value_name = "FILE")]
    pub action: Vec<PathBuf>,
    /// Give an effector this credential, under the file's name; may be repeated.
    #[arg(long, value_name = "FILE")]
    pub credential: Vec<PathBuf>,
    /// Give a sentinel or an actuator a firewall that follows the roster, and also accepts this IP address, range or host
    /// name; may be repeated. Name all machines of people, git gates, runners and effectors.
    #[arg(long, value_name = "ADDRESS", value_parser = allowed_address)]
    pub allow: Vec<String>,
    /// Give a sentinel or an actuator no firewall, because your network keeps agents away from it.
    #[arg(long, conflicts_with = "allow")]
    pub no_firewall: bool,
}

/// Parses a value of `--allow`.
fn allowed_address(text: &str) -> Result<String, &'static str> {
    let text = text.trim().to_lowercase();
    let is_valid = IpRange::parse(&text).is_some() || enrolment::check_address(&text).is_ok();
    is_valid.then_some(text).ok_or("write an IP address, a range like 192.0.2.0/24, or a host name, without a port")
}

fn brain_address(text: &str) -> Result<String, String> {
    redlatch_base::transport::check_address(text).map(|()| text.to_owned()).map_err(|it| it.to_string())
}

/// How a party's service reaches its git servers.
pub(super) struct FetchProtocols {
    pub(super) uses_https: bool,
    pub(super) uses_ssh: bool,
}

impl Install {
    /// Finds the given options that have no effect on this party. Scripts may pass some options to all hosts, so each
    /// of those only adds a warning to the result. Any other option without effect is an error.
    pub(super) fn check(&self, role: PartyRole, public: &PublicFile) -> Result<Vec<String>, Failure> {
        use PartyRole::{Actuator, Brain, Gate, Person, Sentinel, Verifier};
        const HTTPS: &str = "a service with an HTTPS URL in --repository or --fetch-from";
        const SSH: &str = "a service with an ssh URL in --repository or --fetch-from";
        let is_admitted = matches!(public, PublicFile::Admission(_));
        let is_effector = public.is_for_effector();
        let is_gate = role == Gate && !is_effector;
        let has_provider = self.worker.is_some() || self.reviewer.is_some();
        let fetches = self.fetches(role);
        let FetchProtocols { uses_https, uses_ssh } = self.protocols(role)?;
        let has_url = self.repository.iter().any(|it| !is_unset(&it.source));
        let has_login = self.token_file.is_some() || self.ssh_key.is_some() || self.authority.is_some();
        let listens = role.is_roster_member() || role == Brain || is_effector;
        let repository_count = self.repository.len();
        let asks_brain = !role.is_roster_member() && !matches!(role, Gate | Brain);
        // Each row: the option, whether it is given, whether it has an effect, and which party it is for.
        let warning_rows = [
            ("--listen", self.listen.is_some(), listens, "a party that accepts calls"),
            (
                "--repository",
                repository_count > 0,
                fetches || !role.is_roster_member(),
                "a party that uses a repository",
            ),
            ("a second --repository", repository_count > 1, role != Gate, "a party that is not an executor"),
            ("the URL in --repository", has_url, role != Gate, "other parties (a git gate takes --repo or --connect)"),
            (
                "--fetch-from",
                !self.fetch_from.is_empty(),
                role == Verifier || (fetches && has_login),
                "a verifier or a service's login",
            ),
            ("--token-file", self.token_file.is_some(), uses_https, HTTPS),
            ("--authority", self.authority.is_some(), uses_https, HTTPS),
            ("--ssh-key", self.ssh_key.is_some(), uses_ssh, SSH),
            ("--brain", self.brain.is_some(), asks_brain, "a caller of the brain"),
        ];
        let error_rows = [
            ("--agree", self.agree, role == Person && !is_admitted, "a person of a founding"),
            ("--known-hosts", self.known_hosts.is_some(), uses_ssh || self.connect.is_some(), SSH),
            ("--allow", !self.allow.is_empty(), matches!(role, Sentinel | Actuator), "a sentinel or an actuator"),
            ("--repo", self.repo.is_some(), is_gate, "a git gate"),
            ("--connect", self.connect.is_some(), is_gate, "a git gate"),
            ("--certificate", self.certificate.is_some(), is_admitted, "an admitted party"),
            ("--key-file", self.key_file.is_some(), has_provider, "--worker and --reviewer"),
            ("--action", !self.action.is_empty(), is_effector, "an effector"),
            ("--credential", !self.credential.is_empty(), is_effector, "an effector"),
        ];
        let no_effect_text = |(option, is_given, has_effect, user): (&str, bool, bool, &str)| {
            (is_given && !has_effect).then(|| format!("{option} is only for {user}, and has no effect on this {role}"))
        };
        match error_rows.into_iter().find_map(no_effect_text) {
            Some(text) => Err(Failure::new(ExitCode::Usage, text).hint("repeat the command without this option")),
            None => {
                Ok(warning_rows.into_iter().filter_map(no_effect_text).map(|it| format!("warning: {it}")).collect())
            }
        }
    }

    /// Whether the party runs a service that fetches from a git server.
    fn fetches(&self, role: PartyRole) -> bool {
        use PartyRole::{Brain, Runner, Verifier};
        self.worker.is_some() || self.reviewer.is_some() || matches!(role, Verifier | Runner | Brain)
    }

    pub(super) fn protocols(&self, role: PartyRole) -> Result<FetchProtocols, Failure> {
        let hosts = if self.fetches(role) { self.git_hosts()? } else { Vec::new() };
        Ok(FetchProtocols {
            uses_https: hosts.iter().any(|it| is_http(&it.prefix)),
            uses_ssh: hosts.iter().any(|it| is_ssh(&it.prefix)),
        })
    }

    /// Whether an option sets something in a configuration file.
    pub(super) fn has_settings(&self) -> bool {
        self.data.is_some()
            || self.listen.is_some()
            || !self.repository.is_empty()
            || !self.fetch_from.is_empty()
            || self.worker.is_some()
            || self.reviewer.is_some()
            || self.brain.is_some()
    }

    /// The provider that `--worker` or `--reviewer` names. `None` if neither option is given.
    pub(super) fn provider(&self, role: PartyRole) -> Result<Option<ProviderSection>, Failure> {
        match (role, &self.worker, &self.reviewer) {
            (_, None, None) => Ok(None),
            (PartyRole::Agent, Some(choice), None) => {
                ProviderSection::read(WORKER, choice, &environment::text).map(Some)
            }
            (PartyRole::Agent, None, Some(choice)) => {
                ProviderSection::read(REVIEWER, choice, &environment::text).map(Some)
            }
            _ => Err(Failure::new(ExitCode::Usage, "--worker and --reviewer each need an agent of their own")
                .hint("enrol each service with redlatch enrol agent NAME")),
        }
    }

    /// The URL prefixes or folders below which a service fetches, each with the credentials for its protocol. Without
    /// `--fetch-from`, the prefixes are the parents of the sources in `--repository`.
    pub(super) fn git_hosts(&self) -> Result<Vec<GitHost>, Failure> {
        let mut prefixes: BTreeSet<&str> = self.fetch_from.iter().map(String::as_str).collect();
        if prefixes.is_empty() {
            let sources = self.repository.iter().filter_map(|it| it.source.to_str());
            let last_separator = |source: &str| source.trim_end_matches('/').rfind(['/', ':']);
            prefixes.extend(sources.filter_map(|source| source.get(..=last_separator(source)?)));
        }
        let host = |prefix: &str| {
            // An empty path means that the login is not set.
            let login = |file: &Option<PathBuf>, fits_protocol: bool| {
                file.as_deref().filter(|_| fits_protocol).map_or(Ok(PathBuf::new()), absolute)
            };
            let end = if prefix.ends_with(['/', ':']) { "" } else { "/" };
            Ok(GitHost {
                prefix: format!("{prefix}{end}"),
                token_file: login(&self.token_file, is_http(prefix))?,
                ssh_key: login(&self.ssh_key, is_ssh(prefix))?,
                authority: login(&self.authority, is_http(prefix))?,
            })
        };
        prefixes.into_iter().map(host).collect()
    }
}

fn is_http(url: &str) -> bool {
    url.starts_with("https://") || url.starts_with("http://")
}

fn is_ssh(url: &str) -> bool {
    !is_http(url) && url.contains(':')
}

/// Parses `NAME=PATH-OR-URL`. Makes a path absolute, because the process runs in another folder.
pub(crate) fn repository(text: &str) -> Result<RepositorySource, String> {
    let (name, source) = text.split_once('=').unwrap_or((text, ""));
    let source = if source.is_empty() || source.contains(':') {
        PathBuf::from(source)
    } else {
        std::path::absolute(source).map_err(|error| error.to_string())?
    };
    Ok(RepositorySource { name: name.to_owned(), source })
}

pub(super) fn absolute(path: &Path) -> Result<PathBuf, Failure> {
    std::path::absolute(path).map_err(|error| {
        let text = format!("cannot use the folder {}: {error}", path.display());
        Failure::new(ExitCode::Usage, text)
    })
}
