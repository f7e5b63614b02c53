//! `redlatch install`: writes the complete configuration of one party on its host.
//!
//! ```text
//!   bundle ─▶ fingerprint compared ─┐
//!   NAME.enrol, keys/, tls/tls.key ─┴▶ .install/ (all files, checked) ─▶ renamed into the folder, `bundle` last
//! ```
//!
//! The file of an admission takes the place of the bundle. A later admission renews the certificate.
//!
//! A command that was cut off leaves no file `bundle`, so a repeat writes everything again. A repeat of an installed
//! bundle writes only what is missing.

pub(crate) mod public_file;

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::net::{IpAddr, Ipv4Addr, TcpListener, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use clap::Args;
use rcgen::{KeyPair, PublicKeyData};
use redlatch_client::answer::InstalledParty;
use redlatch_client::{Failure, Reporter, environment};
use redlatch_link::config::ENV_PREFIX;
use redlatch_link::exit::ExitCode;
use redlatch_link::file::{self, Access};
use redlatch_link::keys::load_key;
use redlatch_link::setup;

use super::admission::AdmissionFile;
use super::configs::{self, HostSettings, Repository};
use super::enrolment::{self, Enrolment, PartyRole};
use super::init::runner::Sandbox;
use super::provider::{Provider, REVIEWER, WORKER};

use crate::Advised;
use crate::found::init;
use crate::found::init::verifiers::GitHost;
use public_file::{CERTIFICATE, PublicFile};

/// Default folder of a process's store.
const DATA: &str = "/var/lib/redlatch/data";
/// Folder in which all files are prepared.
const STAGING: &str = ".install";
/// Ending of the new version of a configuration file that a person has changed.
const NEW_VERSION: &str = ".new";
/// What the operator of a new brain does next.
const START_BRAIN: &str = "systemctl enable --now --no-block redlatch-brain; it serves nothing until persons approve \
    redlatch propose brain --path PATTERN";

/// Options of `redlatch install`.
#[derive(Args, Default)]
pub struct Install {
    /// The bundle that the root has signed, or the file that `redlatch admit` has written.
    #[arg(value_name = "FILE")]
    pub bundle: PathBuf,
    /// Folder in which this host was enrolled. All files are written there.
    #[arg(long, value_name = "DIR", default_value = "/etc/redlatch")]
    pub folder: PathBuf,
    /// Folder in which the process stores its data. Default: /var/lib/redlatch/data; for a party that only uses the
    /// command-line tool, `state` in --folder.
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// The file's fingerprint, as its sender reads it out. Without this option the command asks.
    #[arg(long, value_name = "TEXT")]
    pub fingerprint: Option<String>,
    /// IP address on which the process accepts calls from other hosts, for example 0.0.0.0 in a container. Default: the
    /// enrolled address.
    #[arg(long, value_name = "IP")]
    pub listen: Option<IpAddr>,
    /// A repository that a verifier judges, or a runner service or a brain uses, and the path or URL from which it fetches candidates; may be
    /// repeated. For a gate, the repository that it protects.
    #[arg(long, value_name = "NAME=PATH-OR-URL", value_parser = repository)]
    pub repository: Vec<Repository>,
    /// A verifier fetches added repositories only below this URL or folder; may be repeated. Default: beside each
    /// --repository.
    #[arg(long, value_name = "PREFIX")]
    pub fetch_from: Vec<String>,
    /// File with the token for these places, if they use HTTPS.
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// File with the private key for these places, if they use ssh.
    #[arg(long, value_name = "FILE")]
    pub ssh_key: Option<PathBuf>,
    /// PEM file with the authority that issued their certificates. Default: the authorities of the system.
    #[arg(long, value_name = "PEM")]
    pub authority: Option<PathBuf>,
    /// Also install an admitted gate in this bare repository.
    #[arg(long, value_name = "PATH")]
    pub repo: Option<PathBuf>,
    /// Also connect an admitted gate to its repository on a forge, as `redlatch gate connect URL` does.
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
}

impl Install {
    /// Whether an option sets something in a configuration file.
    fn has_settings(&self) -> bool {
        self.data.is_some()
            || self.listen.is_some()
            || !self.repository.is_empty()
            || !self.fetch_from.is_empty()
            || self.worker.is_some()
            || self.reviewer.is_some()
    }

    /// The provider of an agent that runs as a service.
    fn provider(&self, role: PartyRole) -> Result<Option<Provider>, Failure> {
        match (role, &self.worker, &self.reviewer) {
            (_, None, None) => Ok(None),
            (PartyRole::Agent, Some(choice), None) => Provider::read(WORKER, choice, &environment::text).map(Some),
            (PartyRole::Agent, None, Some(choice)) => Provider::read(REVIEWER, choice, &environment::text).map(Some),
            _ => Err(Failure::new(ExitCode::Usage, "--worker and --reviewer each need an agent of their own")
                .hint("enrol each service with redlatch enrol agent NAME")),
        }
    }

    /// The places from which a verifier fetches, each with the login that fits it.
    fn git_hosts(&self) -> Result<Vec<GitHost>, Failure> {
        let mut prefixes: BTreeSet<&str> = self.fetch_from.iter().map(String::as_str).collect();
        if prefixes.is_empty() {
            let sources = self.repository.iter().filter_map(|it| it.source.to_str());
            let beside = |it: &str| it.trim_end_matches('/').rfind(['/', ':']);
            prefixes.extend(sources.filter_map(|it| it.get(..=beside(it)?)));
        }
        let host = |prefix: &str| {
            let is_http = prefix.starts_with("https://") || prefix.starts_with("http://");
            let login = |file: &Option<PathBuf>, fits: bool| {
                file.as_deref().filter(|_| fits).map_or(Ok(PathBuf::new()), absolute)
            };
            let end = if prefix.ends_with(['/', ':']) { "" } else { "/" };
            Ok(GitHost {
                prefix: format!("{prefix}{end}"),
                token_file: login(&self.token_file, is_http)?,
                ssh_key: login(&self.ssh_key, !is_http && prefix.contains(':'))?,
                authority: login(&self.authority, is_http)?,
            })
        };
        prefixes.into_iter().map(host).collect()
    }
}

/// Parses `NAME=PATH-OR-URL`. Makes a path absolute, because the process runs in another folder.
fn repository(text: &str) -> Result<Repository, String> {
    let (name, source) = text.split_once('=').unwrap_or((text, ""));
    let source = match source.is_empty() || source.contains(':') {
        true => PathBuf::from(source),
        false => std::path::absolute(source).map_err(|error| error.to_string())?,
    };
    Ok(Repository { name: name.to_owned(), source })
}

/// What `install` has done.
#[derive(Debug)]
pub struct Installed {
    /// The files, and the advice.
    pub party: Advised<InstalledParty>,
    /// Why the party's process rejects its configuration. The files stay.
    pub problem: Option<Failure>,
}

/// Writes the configuration of this host's party. Without a fingerprint in the request, `confirm` gets the name of the
/// file's sender, and says whether the sender reads out the reported fingerprint.
///
/// # Errors
/// [`Failure`] if the file is not for this host, or if the fingerprints differ. Nothing has changed then.
pub fn install(
    request: &Install,
    reporter: &Reporter,
    confirm: impl FnOnce(&str) -> Result<bool, Failure>,
) -> Result<Installed, Failure> {
    let public = PublicFile::read(&request.bundle)?;
    let installation = Installation::new(request, &public)?;
    installation.confirm(reporter, confirm)?;
    let files = installation.write()?;
    let check = installation.check_by_process();
    let kept = |name| format!("{name} was changed by hand and is kept; compare it with {name}{NEW_VERSION}");
    let advice = files.kept.iter().map(kept).collect();
    let answer = InstalledParty {
        party: installation.party.party(),
        organism: public.genesis().organism_name.to_string(),
        fingerprint: public.fingerprint(),
        folder: installation.folder.display().to_string(),
        written: files.written,
        kept: files.kept,
        checked: check.as_ref().map(Result::is_ok),
    };
    let problem = check.and_then(Result::err).map(|problem| {
        let text = format!("{} cannot start yet: {problem}", answer.party);
        Failure::new(ExitCode::Usage, text).hint("correct what the message names, then repeat this command")
    });
    let next = format!("next: {}", installation.next_step());
    let party = Advised { answer, advice }.and_if(problem.is_none(), next);
    Ok(Installed { party, problem })
}

/// One party on its host, and the file that it installs.
struct Installation<'a> {
    arguments: &'a Install,
    public: &'a PublicFile,
    party: Enrolment,
    provider: Option<Provider>,
    /// Absolute path of the party's folder.
    folder: PathBuf,
    /// Absolute path of the process's data.
    data: PathBuf,
    /// Whether exactly this file is already installed.
    is_repeat: bool,
    /// Whether the file renews the admission of a party that is installed.
    is_renewal: bool,
}

/// Names of files, relative to the party's folder.
#[derive(Debug, Default, PartialEq)]
struct InstalledFiles {
    written: Vec<String>,
    /// Configuration files that a person has changed.
    kept: Vec<String>,
}

impl<'a> Installation<'a> {
    /// Finds the party of this host. Changes nothing.
    ///
    /// # Errors
    /// [`Failure`] if the bundle is not for this host, or if the host has data of another organism.
    fn new(arguments: &'a Install, public: &'a PublicFile) -> Result<Installation<'a>, Failure> {
        let folder = absolute(&arguments.folder)?;
        let is_repeat = file::read_if_exists(&folder.join(public.name()))? == Some(public.to_bytes());
        let is_admission = matches!(public, PublicFile::Admission(_));
        let is_installed = ["bundle", "admission"].iter().any(|it| folder.join(it).exists());
        let is_renewal = is_admission && is_installed && !is_repeat;
        if is_renewal {
            check_same_organism(&folder, public)?;
        }
        let party = own_party(&folder, is_repeat || is_renewal)?;
        public.check_party(&party)?;
        if (arguments.repo.is_some() || arguments.connect.is_some()) && !(is_admission && party.role == PartyRole::Gate)
            || arguments.certificate.is_some() && !is_admission
        {
            return Err(Failure::new(
                ExitCode::Usage,
                "--connect or --repo is only for an admitted gate, and --certificate for an admitted party",
            )
            .hint("repeat the command without this option"));
        }
        let is_service = party.role.has_seat() || matches!(party.role, PartyRole::Gate | PartyRole::Brain);
        let data = match &arguments.data {
            Some(data) => absolute(data)?,
            None if is_service => DATA.into(),
            None => folder.join("state"),
        };
        if !is_repeat {
            public.check_validity(&party)?;
        }
        if !is_repeat && !is_renewal && !init::is_empty(&data)? {
            let text = format!("{} has the data of another installation", data.display());
            return Err(Failure::new(ExitCode::Refused, text).hint(
                "install the bundle that this host has, or choose an empty folder with --data; delete the data only if \
                 its organism has never begun",
            ));
        }
        Ok(Installation {
            provider: arguments.provider(party.role)?,
            arguments,
            public,
            party,
            folder,
            data,
            is_repeat,
            is_renewal,
        })
    }

    /// Compares the file's fingerprint with the one that its sender reads out. Does not ask again for an installed file.
    fn confirm(&self, reporter: &Reporter, ask: impl FnOnce(&str) -> Result<bool, Failure>) -> Result<(), Failure> {
        let (fingerprint, sender) = (self.public.fingerprint(), self.public.sender());
        let organism = &self.public.genesis().organism_name;
        reporter.notice(format!("organism     {organism}\nfingerprint  {fingerprint}"));
        let is_same = match &self.arguments.fingerprint {
            Some(given) => digits(given) == digits(&fingerprint),
            None => self.is_repeat || ask(sender)?,
        };
        if is_same {
            return Ok(());
        }
        let text = format!("the fingerprint is not the one that {sender} reads out: nothing was installed");
        Err(Failure::new(ExitCode::Refused, text)
            .hint(format!("get the file again from {sender}, and compare the fingerprint by voice")))
    }

    /// All files with their content.
    fn files(&self) -> Result<Vec<(&'static str, Vec<u8>)>, Failure> {
        let host = HostSettings {
            runner: Some((self.arguments.data.as_deref().map_or(Ok(DATA.into()), absolute)?, Sandbox::default())),
            provider: self.provider.clone(),
            data: self.data.clone(),
            listen: self.listen_address()?,
            repositories: self.arguments.repository.clone(),
            git_hosts: self.arguments.git_hosts()?,
            diagnostics: None,
            brain_port: None,
            authenticator: PathBuf::new(),
        };
        self.public.files(&self.party, &self.folder, &host, self.arguments.certificate.as_deref())
    }

    /// The address on which a seat accepts calls. An enrolled host name must lead to an address of this host.
    fn listen_address(&self) -> Result<IpAddr, Failure> {
        let host = self.party.address.trim_matches(['[', ']']);
        let known = self.arguments.listen.or_else(|| host.parse().ok());
        if let Some(address) = known {
            return Ok(address);
        }
        if self.party.role == PartyRole::Brain
            || matches!(self.public, PublicFile::Admission(it) if it.record.effector_port.is_some())
        {
            return Ok(Ipv4Addr::UNSPECIFIED.into());
        }
        if !self.party.role.has_seat() || self.is_renewal && !self.arguments.has_settings() {
            return Ok(Ipv4Addr::LOCALHOST.into());
        }
        let addresses = (host, 0).to_socket_addrs().into_iter().flatten();
        let mut reachable = addresses.filter(|it| !it.ip().is_loopback());
        // The system binds only its own addresses.
        let own = reachable.find(|it| TcpListener::bind(it).is_ok());
        own.map(|it| it.ip()).ok_or_else(|| {
            let text = format!("the enrolled host name {host} leads to no address of this host");
            Failure::new(ExitCode::Usage, text)
                .hint("name the address on which the process shall listen with --listen, for example --listen 0.0.0.0")
        })
    }

    /// Prepares and checks all files, then moves them into the folder.
    ///
    /// # Errors
    /// [`Failure`]. Before the first file is moved, nothing has changed.
    fn write(&self) -> Result<InstalledFiles, Failure> {
        let staging = Staging::create(&self.folder)?;
        let mut files = InstalledFiles::default();
        let mut moves = Vec::new();
        for (name, bytes) in self.files()? {
            let Some(target) = self.target(name, &bytes)? else {
                continue;
            };
            let staged = staging.0.join(name);
            file::replace_file(&staged, &bytes, Access::Public)?;
            moves.push((staged, self.folder.join(&target)));
            match target == name {
                true => files.written.push(target),
                false => files.kept.push(name.to_owned()),
            }
        }
        for (staged, target) in moves {
            std::fs::rename(&staged, &target).map_err(|error| {
                let text = format!("cannot write {}: {error}", target.display());
                Failure::new(ExitCode::Error, text).hint("repeat the command: it continues")
            })?;
            file::sync_folder(&target)?;
        }
        Ok(files)
    }

    /// The name under which a file is written. `None` if the existing file stays.
    fn target(&self, name: &str, bytes: &[u8]) -> Result<Option<String>, Failure> {
        let Some(existing) = file::read_if_exists(&self.folder.join(name))? else {
            return Ok(Some(name.to_owned()));
        };
        let is_config = name.ends_with(".toml");
        let is_wanted = match name {
            CERTIFICATE => self.is_renewal || self.arguments.certificate.is_some(),
            "tls/roster.cbor" | "admission" => true,
            _ => is_config && self.arguments.has_settings(),
        };
        Ok(if existing == bytes || self.is_renewal && !is_wanted {
            None
        } else if is_config && configs::is_edited(&existing) {
            Some(format!("{name}{NEW_VERSION}"))
        } else if self.is_repeat && !is_wanted {
            // Certificate and trust policy may be newer than the file.
            None
        } else {
            Some(name.to_owned())
        })
    }

    /// Lets the process check its configuration, or lets the gate install or connect itself. Returns its message if it
    /// rejects the configuration, and `None` if its program is not on this host.
    fn check_by_process(&self) -> Option<Result<(), String>> {
        let role = self.party.role;
        let (name, words): (String, Vec<&OsStr>) = match &self.arguments.repo {
            Some(repo) => {
                ("redlatch".to_owned(), vec!["gate".as_ref(), "install".as_ref(), "--repo".as_ref(), repo.as_ref()])
            }
            None if self.arguments.connect.is_some() => {
                ("redlatch".to_owned(), vec!["gate".as_ref(), "connect".as_ref()])
            }
            None if role.has_seat() || role == PartyRole::Brain => {
                (format!("redlatch-{role}"), vec!["config".as_ref(), "check".as_ref()])
            }
            None => return None,
        };
        let this_executable = std::env::current_exe().ok();
        let beside = this_executable.map(|it| it.with_file_name(&name));
        let program = beside.filter(|it| it.is_file());
        let mut command = Command::new(program.unwrap_or_else(|| name.into()));
        // `REDLATCH_` variables are meant for this command.
        let own_variables = std::env::vars_os().map(|(name, _)| name);
        for name in own_variables.filter(|it| it.to_string_lossy().starts_with(ENV_PREFIX)) {
            command.env_remove(name);
        }
        command
            .args((role == PartyRole::Brain).then_some("serve"))
            .arg("--config")
            .arg(self.folder.join(format!("{role}.toml")))
            .args(words);
        if let Some(url) = &self.arguments.connect {
            // It keeps the terminal, because it asks before it changes the forge.
            let status = command.arg(url).args(&self.arguments.connect_options).stdout(Stdio::null()).status();
            let is_connected = status.is_ok_and(|it| it.success());
            return Some(is_connected.then_some(()).ok_or_else(|| "redlatch gate connect has failed".to_owned()));
        }
        let output = command.stdin(Stdio::null()).output().ok()?;
        Some(match output.status.success() {
            true => Ok(()),
            false => Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
        })
    }

    /// What an admitted party does next.
    fn next_step_after_admission(&self, file: &AdmissionFile) -> String {
        let (folder, role) = (self.folder.display(), self.party.role);
        match role {
            PartyRole::Gate if file.record.effector_port.is_some() => match self.is_renewal {
                true => "systemctl reload redlatch-effector".to_owned(),
                false => format!(
                    "put definitions in {folder}/actions, and credentials in {folder}/credentials; then: systemctl enable --now redlatch-effector"
                ),
            },
            PartyRole::Gate if self.is_renewal => "systemctl reload 'redlatch-gate@*' 'redlatch-relay*'".to_owned(),
            PartyRole::Gate if self.arguments.connect.is_some() => {
                "a running relay finds this gate by itself; if none runs: systemctl enable --now redlatch-relay"
                    .to_owned()
            }
            PartyRole::Gate if self.arguments.repo.is_some() => {
                format!(
                    "the hooks are installed; systemctl enable --now redlatch-gate@{}",
                    file.record.repositories.first().map_or("REPOSITORY", String::as_str)
                )
            }
            PartyRole::Gate => {
                format!(
                    "redlatch --config {folder}/gate.toml gate install --repo PATH, or for a forge: gate connect URL"
                )
            }
            PartyRole::Brain if self.is_renewal => "systemctl reload redlatch-brain".to_owned(),
            PartyRole::Brain => START_BRAIN.to_owned(),
            PartyRole::Runner if !self.is_renewal => "systemctl enable --now redlatch-runner".to_owned(),
            _ if self.folder.join("runner.toml").exists() => {
                "systemctl try-reload-or-restart redlatch-runner".to_owned()
            }
            _ if role.has_seat() && self.is_renewal => format!("systemctl reload redlatch-{role}"),
            _ if role.has_seat() => format!("systemctl enable --now --no-block redlatch-{role}"),
            _ => format!("export REDLATCH_CONFIG={folder}/client.toml; redlatch status"),
        }
    }

    /// What the operator of a worker or reviewer does next.
    fn next_step_of_service(&self, provider: &Provider) -> String {
        let files = provider.key_files().map(|(variable, file)| (variable, self.folder.join(file)));
        let missing = files.filter(|(_, file)| !file.exists()).map(|(variable, file)| {
            format!("install -m 600 -o redlatch-runner FILE_WITH_{variable} {}; ", file.display())
        });
        let verb = if self.is_repeat || self.is_renewal { "restart" } else { "enable --now" };
        format!("{}systemctl {verb} --no-block redlatch-runner; redlatch doctor", missing.collect::<String>())
    }

    fn next_step(&self) -> String {
        if let Some(provider) = &self.provider {
            return self.next_step_of_service(provider);
        }
        if let PublicFile::Admission(file) = self.public {
            return self.next_step_after_admission(file);
        }
        let folder = self.folder.display();
        match self.party.role {
            PartyRole::Node | PartyRole::Verifier | PartyRole::Sentinel | PartyRole::Actuator => {
                format!(
                    "systemctl enable --now --no-block redlatch-{}; when all hosts run, an operator runs redlatch found \
                     start",
                    self.party.role
                )
            }
            PartyRole::Operator => format!(
                "when the processes of all hosts run: redlatch --config {folder}/client.toml found start {folder}/bundle"
            ),
            PartyRole::Gate => format!(
                "when the organism has started: redlatch --config {folder}/gate.toml gate install --repo PATH, or for a forge: gate connect URL"
            ),
            PartyRole::Person => format!(
                "when the processes of all hosts run: redlatch --config {folder}/client.toml found agree {folder}/bundle"
            ),
            PartyRole::Runner => {
                "when an operator has started the organism: systemctl enable --now redlatch-runner".to_owned()
            }
            PartyRole::Brain => format!("when an operator has started the organism: {START_BRAIN}"),
            PartyRole::Agent => {
                format!("when an operator has started the organism: redlatch --config {folder}/client.toml status")
            }
        }
    }
}

/// The folder in which files are prepared. Deleted at the end, also after a failure.
struct Staging(PathBuf);

impl Staging {
    fn create(folder: &Path) -> Result<Staging, Failure> {
        let staging = Staging(folder.join(STAGING));
        // A run that was cut off may have left files there.
        staging.delete();
        file::create_private_folder(&staging.0.join("tls"))?;
        Ok(staging)
    }

    fn delete(&self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        self.delete();
    }
}

/// Finds the enrolment whose private keys are in the folder. `is_installed` means that its bundle is already installed.
fn own_party(folder: &Path, is_installed: bool) -> Result<Enrolment, Failure> {
    let mut first_problem = None;
    for file in enrolments(folder) {
        let read = enrolment::read(&file);
        match read.and_then(|party| check_keys(folder, &party, is_installed).map(|()| party)) {
            Ok(party) => return Ok(party),
            Err(problem) => {
                first_problem.get_or_insert(problem);
            }
        }
    }
    Err(first_problem.unwrap_or_else(|| {
        let text = format!("{} has no enrolment of this host", folder.display());
        Failure::new(ExitCode::Usage, text)
            .hint("name the folder of redlatch enrol with --folder, or enrol this host first")
    }))
}

/// The public files of enrolments in a folder.
fn enrolments(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let files = entries.map(|entry| entry.path());
    let mut found: Vec<PathBuf> = files.filter(|it| it.extension().is_some_and(|ending| ending == "enrol")).collect();
    found.sort();
    found
}

/// Checks that the folder has exactly the enrolled keys, and that only their owner can read them. After the
/// installation, `redlatch key new` may have replaced signing keys. The TLS key still names the party then.
fn check_keys(folder: &Path, party: &Enrolment, is_installed: bool) -> Result<(), Failure> {
    let keys = folder.join("keys");
    for name in party.role.key_names() {
        let path = keys.join(format!("{name}.key"));
        let key = load_key(&path)?.public_key().to_string();
        if !is_installed && party.keys.get(*name) != Some(&key) {
            return Err(other_key(&path, party));
        }
    }
    if party.role == PartyRole::Verifier {
        file::read_private(&keys.join("share.passphrase"))?;
    }
    let path = folder.join("tls/tls.key");
    let pem = file::read_private(&path)?;
    let key = KeyPair::from_pem(&String::from_utf8_lossy(&pem)).ok();
    let key = key.map(|it| BASE64_STANDARD.encode(it.subject_public_key_info()));
    match key.as_ref() == Some(&party.tls_key) {
        true => Ok(()),
        false => Err(other_key(&path, party)),
    }
}

fn other_key(path: &Path, party: &Enrolment) -> Failure {
    let (path, name) = (path.display(), &party.name);
    let text = format!("{path} is not the key that {name}.enrol names");
    Failure::new(ExitCode::Refused, text)
        .hint("restore the key; if it is lost, enrol this host again and have a new bundle signed")
}

/// Refuses to mix the files of two organisms.
fn check_same_organism(folder: &Path, public: &PublicFile) -> Result<(), Failure> {
    let installed = setup::read_genesis(&folder.join("genesis.cbor"))?;
    let (own, other) = (installed.record().organism_id(), public.genesis().organism_id());
    if own == other {
        return Ok(());
    }
    let text = format!("the file is for organism {other}, but {} belongs to {own}", folder.display());
    Err(Failure::new(ExitCode::Refused, text).hint("for a second organism, enrol a new party in another --folder"))
}

fn absolute(path: &Path) -> Result<PathBuf, Failure> {
    std::path::absolute(path).map_err(|error| {
        let text = format!("cannot use the folder {}: {error}", path.display());
        Failure::new(ExitCode::Usage, text)
    })
}

/// A fingerprint without blanks and capitals.
fn digits(fingerprint: &str) -> String {
    let digits = fingerprint.chars().filter(|it| !it.is_whitespace());
    digits.flat_map(char::to_lowercase).collect()
}

#[cfg(test)]
mod tests;
