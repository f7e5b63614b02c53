//! `redlatch install`: writes the complete configuration of one party on its host.
//!
//! ```text
//!   bundle ─▶ fingerprint compared ─┐
//!   NAME.enrol, keys/, tls/tls.key ─┴▶ .install/ (all files, checked) ─▶ renamed into the folder, `bundle` last
//! ```
//!
//! A founding party installs the bundle. A party that joins later installs an admission, and a party that replaces a
//! lost one installs the root's act. A new admission for an installed party renews its certificate.
//!
//! An interrupted command leaves no file `bundle`, so running it again writes everything again. A run with the file
//! that is already installed writes only what is missing or what the options change.

mod allow;
pub(crate) mod options;
pub(crate) mod public_file;
pub(crate) mod service;

use std::ffi::OsStr;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use rcgen::{KeyPair, PublicKeyData};
use redlatch_base::Ignore;
use redlatch_base::config::ENV_PREFIX;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_base::keys::{COMMAND_TIMEOUT, open_key};
use redlatch_base::setup;
use redlatch_client::answer::InstalledParty;
use redlatch_client::{Failure, Reporter, escape};
use redlatch_types::records::ORGANISM_REALM;

use super::admission::AdmissionFile;
use super::configs::runner::SandboxSection;
use super::configs::{self, HostSettings, RunnerService, port};
use super::enrolment::{self, Enrolment, PartyRole};
use super::provider::ProviderSection;
use super::system::{HostSystem, VERIFIER_SUBFOLDER, is_empty, sibling_program};
use crate::Advised;
use crate::instance::with_unit_of;
use allow::FirewallRequest;
pub use options::Install;
use options::absolute;
use public_file::{CERTIFICATE, PublicFile};
use service::ServiceSetup;

/// Default folder of a process's store.
const DEFAULT_DATA: &str = "/var/lib/redlatch/data";
/// Folder in which all files are prepared.
const STAGING_FOLDER: &str = ".install";
/// Ending of the new version of a configuration file that a person has changed.
const NEW_VERSION_SUFFIX: &str = ".new";
/// What the operator of a new gate does next.
const PROTECT_ADVICE: &str = "repeat this command with --repo PATH, or for a forge with --connect URL";
/// What the operator of a new brain does next.
const START_BRAIN_ADVICE: &str = "systemctl enable --now --no-block redlatch-brain; it serves nothing until persons approve \
    redlatch propose brain --path PATTERN; callers and workers add --brain HOST:7950 to their install";

/// What `install` has done.
#[derive(Debug)]
pub struct InstallOutcome {
    /// The files, and the advice.
    pub party: Advised<InstalledParty>,
    /// Why the party's process rejects its configuration, or why its firewall has failed. The files stay.
    pub problem: Option<Failure>,
}

/// Writes the configuration of this host's party. If the request has no fingerprint, calls `confirm` with the name of
/// the file's sender. `confirm` returns whether that sender reads out the fingerprint that this function has reported.
///
/// # Errors
/// [`Failure`] if the file is not for this host, or if the fingerprints differ. Nothing has changed then.
pub fn install(
    request: &Install,
    reporter: &Reporter,
    confirm: impl FnOnce(&str) -> Result<bool, Failure>,
) -> Result<InstallOutcome, Failure> {
    let public = PublicFile::read(&request.bundle)?;
    let system = HostSystem::local();
    let HostRequests { main: request, verifier: beside } = requests(&system, request, &public);
    system.create_account(&absolute(&request.folder)?)?;
    let installation = PartyInstallation::new(&system, &request, &public)?;
    let beside = beside.as_ref().map(|request| PartyInstallation::new(&system, request, &public)).transpose()?;
    installation.confirm(reporter, confirm)?;
    let mut installed = installation.finish(reporter)?;
    if let Some(InstallOutcome { party, problem }) = beside.map(|it| it.finish(reporter)).transpose()? {
        let below = |name: &String| Path::new(VERIFIER_SUBFOLDER).join(name).display().to_string();
        let answer = &mut installed.party.answer;
        answer.written.extend(party.answer.written.iter().map(below));
        answer.kept.extend(party.answer.kept.iter().map(below));
        // `false` is less than `true`, so the result is `false` if the check of either party has failed.
        answer.checked = answer.checked.into_iter().chain(party.answer.checked).min();
        installed.party.advice.extend(party.advice);
        installed.problem = installed.problem.or(problem);
    }
    Ok(installed)
}

struct HostRequests {
    main: Install,
    /// Set for a verifier that shares its host with a founding node, if the options say where to fetch from. The
    /// verifier then gets the options, and the node only the general ones.
    verifier: Option<Install>,
}

/// If the request has the default folder, finds the party for which the public file is, there or in a subfolder, and
/// directs the request to that party's folder.
fn requests(system: &HostSystem, request: &Install, public: &PublicFile) -> HostRequests {
    let settings = system.default_folder();
    let mut request = request.clone();
    if request.folder != settings {
        return HostRequests { main: request, verifier: None };
    }
    let is_installed = true;
    let role_in = |folder: &Path| {
        find_enrolment(folder, is_installed).ok().filter(|it| public.check_party(it).is_ok()).map(|it| it.role)
    };
    let has_source = !request.repository.is_empty() || !request.fetch_from.is_empty();
    match role_in(&settings) {
        Some(PartyRole::Node)
            if has_source && role_in(&settings.join(VERIFIER_SUBFOLDER)) == Some(PartyRole::Verifier) =>
        {
            let verifier = Install { folder: settings.join(VERIFIER_SUBFOLDER), data: None, ..request.clone() };
            let Install { folder, data, fingerprint, listen, .. } = request;
            let main = Install { folder, data, fingerprint, listen, ..Install::default() };
            return HostRequests { main, verifier: Some(verifier) };
        }
        Some(_) => {}
        None => {
            let folders = std::fs::read_dir(&settings).into_iter().flatten().flatten().map(|it| it.path());
            if let [only] = &folders.filter(|it| role_in(it).is_some()).collect::<Vec<_>>()[..] {
                request.folder.clone_from(only);
            }
        }
    }
    HostRequests { main: request, verifier: None }
}

/// The data folder of a service without the option `--data`. An installed service keeps its folder.
fn default_data(system: &HostSystem, role: PartyRole, folder: &Path) -> PathBuf {
    let installed = || {
        let config: toml::Table = std::fs::read_to_string(folder.join(format!("{role}.toml"))).ok()?.parse().ok()?;
        Some(folder.join(config.get("data").or(config.get("state"))?.as_str()?))
    };
    installed().or_else(|| system.unit_folders(role, folder).map(|it| it.data)).unwrap_or_else(|| DEFAULT_DATA.into())
}

/// One party on its host, and the file that it installs.
struct PartyInstallation<'a> {
    system: &'a HostSystem,
    service: ServiceSetup,
    arguments: &'a Install,
    public: &'a PublicFile,
    party: Enrolment,
    provider: Option<ProviderSection>,
    /// Absolute path of the party's folder.
    folder: PathBuf,
    /// Absolute path of the process's data.
    data: PathBuf,
    /// Whether exactly this file is already installed.
    is_repeat: bool,
    /// Whether the file renews the admission of a party that is installed.
    is_renewal: bool,
    /// Warnings about options that have no effect.
    warnings: Vec<String>,
}

/// Names of files, relative to the party's folder.
#[derive(Debug, Default, PartialEq)]
struct InstalledFiles {
    written: Vec<String>,
    /// Configuration files that were not overwritten, because a person has changed them.
    kept: Vec<String>,
}

impl<'a> PartyInstallation<'a> {
    /// Finds the party of this host. Changes nothing.
    ///
    /// # Errors
    /// [`Failure`] if the bundle is not for this host, or if the host has data of another organism.
    fn new(
        system: &'a HostSystem,
        arguments: &'a Install,
        public: &'a PublicFile,
    ) -> Result<PartyInstallation<'a>, Failure> {
        let folder = absolute(&arguments.folder)?;
        let is_repeat = file::read_if_exists(&folder.join(public.name()))? == Some(public.to_bytes());
        let is_admission = matches!(public, PublicFile::Admission(_));
        let is_installed = ["bundle", "admission", "act"].iter().any(|it| folder.join(it).exists());
        let is_renewal = is_admission && is_installed && !is_repeat;
        if is_renewal {
            check_same_organism(&folder, public)?;
        }
        let party = find_enrolment(&folder, is_repeat || is_renewal)?;
        public.check_party(&party)?;
        let provider = arguments.provider(party.role)?;
        let warnings = arguments.check(party.role, public)?;
        let is_service = party.role.is_roster_member() || matches!(party.role, PartyRole::Gate | PartyRole::Brain);
        let data = match &arguments.data {
            Some(data) => absolute(data)?,
            None if is_service => default_data(system, party.role, &folder),
            None => folder.join("state"),
        };
        if !is_repeat {
            public.check_validity(&party)?;
        }
        // A second act for the same enrolment may find data: the nodes may have refused the first act, while the
        // process was already running and waiting for that act.
        let is_second_act = matches!(public, PublicFile::Act(_))
            && PublicFile::read(&folder.join(public.name())).is_ok_and(|installed| {
                installed.genesis() == public.genesis() && installed.check_party(&party).is_ok()
            });
        if !is_repeat && !is_renewal && !is_second_act && !is_empty(&data)? {
            let text = format!("{} has the data of another installation", data.display());
            return Err(Failure::new(ExitCode::Refused, text).hint(
                "install the bundle that this host has, or choose an empty folder with --data; delete the data only if \
                 its organism has never begun",
            ));
        }
        Ok(PartyInstallation {
            service: ServiceSetup::new(system, arguments, party.role, provider.as_ref())?,
            system,
            provider,
            arguments,
            public,
            party,
            folder,
            data,
            is_repeat,
            is_renewal,
            warnings,
        })
    }

    /// Writes all files, and lets the process check them.
    fn finish(&self, reporter: &Reporter) -> Result<InstallOutcome, Failure> {
        let mut files = self.write()?;
        let connect_call = self.service.connect_call()?;
        let gate_files = || self.service.gate_files(self.arguments.repo.as_deref());
        let before = gate_files();
        let check = self.check_by_process(reporter, &connect_call.options);
        files.written.extend(gate_files().iter().filter(|it| !before.contains(it)).map(|(path, _)| self.shown(path)));
        let kept = |name| format!("{name} was changed by hand and is kept; compare it with {name}{NEW_VERSION_SUFFIX}");
        let mut advice: Vec<String> =
            files.kept.iter().map(kept).chain(self.warnings.clone()).chain(self.service.data_warning()).collect();
        let request = FirewallRequest {
            role: self.party.role,
            public: self.public,
            folder: &self.folder,
            data: &self.data,
            allow: &self.arguments.allow,
            is_needed: !self.arguments.no_firewall
                && matches!(self.party.role, PartyRole::Sentinel | PartyRole::Actuator),
        };
        let firewall = request.install().map(|firewall| {
            files.written.extend(firewall.answer);
            advice.extend(firewall.advice);
        });
        let lacks_source = files.written.iter().any(|it| it == "verifier.toml") && self.arguments.repository.is_empty();
        // If the founding had no repository, all repositories are added later, and `--fetch-from` is enough.
        let are_all_added = match self.public {
            PublicFile::Bundle(bundle) => bundle.plan.repositories.is_empty(),
            PublicFile::Act(file) => {
                file.genesis.subjects.iter().flat_map(|subject| &subject.scopes).all(|it| it.as_str() == ORGANISM_REALM)
            }
            PublicFile::Admission(_) => false,
        };
        let judges_all = are_all_added && !self.arguments.fetch_from.is_empty();
        let warning = if self.arguments.fetch_from.is_empty() {
            "this verifier rejects every landing until you repeat the command with --repository or --fetch-from"
        } else {
            "this verifier judges added repositories only; a repository of the founding needs --repository"
        };
        let answer = InstalledParty {
            party: self.party.party(),
            organism: self.public.genesis().organism_name.to_string(),
            fingerprint: self.public.fingerprint(),
            folder: self.folder.display().to_string(),
            written: files.written,
            kept: files.kept,
            checked: check.as_ref().map(Result::is_ok),
        };
        let problem = check.and_then(Result::err).map(|problem| {
            let text = format!("{} cannot start yet: {problem}", answer.party);
            Failure::new(ExitCode::Usage, text).hint("correct what the message names, then repeat this command")
        });
        let problem = problem.or(firewall.err());
        let next = format!("next: {}", with_unit_of(&self.folder, &self.next_step()));
        let party = Advised { answer, advice }
            .and_if(lacks_source && !judges_all, warning)
            .and_if(problem.is_none() && !self.arguments.agree, next);
        Ok(InstallOutcome { party, problem })
    }

    /// Compares the file's fingerprint with the one that its sender reads out. Does not ask again for an installed file.
    fn confirm(&self, reporter: &Reporter, ask: impl FnOnce(&str) -> Result<bool, Failure>) -> Result<(), Failure> {
        let fingerprint = self.public.fingerprint();
        let sender = self.public.sender();
        let organism = &self.public.genesis().organism_name;
        reporter.notice(format!("organism     {organism}\nfingerprint  {fingerprint}"));
        let is_same = match &self.arguments.fingerprint {
            Some(given) => normalized(given) == normalized(&fingerprint),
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
        let role = self.party.role;
        let runner_data = match &self.arguments.data {
            Some(data) => absolute(data)?,
            None => default_data(self.system, PartyRole::Runner, &self.folder),
        };
        let has_runner_service = role == PartyRole::Runner || self.provider.is_some();
        let mut repositories = self.arguments.repository.clone();
        if role == PartyRole::Gate {
            // A gate takes only the name from this option.
            repositories.iter_mut().for_each(|it| it.source.clear());
        }
        let host = HostSettings {
            runner: has_runner_service.then(|| RunnerService { data: runner_data, sandbox: SandboxSection::default() }),
            provider: self.provider.clone(),
            data: self.data.clone(),
            listen: self.listen_address()?,
            repositories,
            git_hosts: self.service.git_hosts.clone(),
            diagnostics: self.gate_diagnostics(),
            ports: Vec::new(),
            brain: self.arguments.brain.clone().unwrap_or_default(),
            authenticator: PathBuf::new(),
        };
        self.public.files(&self.party, &self.folder, &host, self.arguments.certificate.as_deref())
    }

    /// The diagnostics address of an admitted gate, or `None` for any other party. It has the first port, from the
    /// gate's usual port on, that no other gate of this host uses. After replacements, two gates can have the same
    /// usual port.
    fn gate_diagnostics(&self) -> Option<SocketAddr> {
        let (PublicFile::Admission(file), PartyRole::Gate) = (self.public, self.party.role) else {
            return None;
        };
        let configured = |folder: PathBuf| {
            let config: toml::Table = std::fs::read_to_string(folder.join("gate.toml")).ok()?.parse().ok()?;
            Some(config.get("diagnostics")?.as_str()?.parse::<SocketAddr>().ok()?.port())
        };
        let folders = std::fs::read_dir(self.system.default_folder()).ok()?.flatten().map(|it| it.path());
        let used = Vec::from_iter(folders.filter(|it| *it != self.folder).filter_map(configured));
        let usual = port::GATE_DIAGNOSTICS.saturating_add(file.record.number.try_into().ok()?);
        (usual..u16::MAX).find(|it| !used.contains(it)).map(|it| (Ipv4Addr::LOCALHOST, it).into())
    }

    /// The address on which the process accepts calls. An enrolled host name must lead to an address of this host.
    fn listen_address(&self) -> Result<IpAddr, Failure> {
        let host = self.party.address.trim_matches(['[', ']']);
        let explicit = self.arguments.listen.or_else(|| host.parse().ok());
        if let Some(address) = explicit {
            return Ok(address);
        }
        if self.party.role == PartyRole::Brain || self.public.is_for_effector() {
            return Ok(Ipv4Addr::UNSPECIFIED.into());
        }
        if !self.party.role.is_roster_member() || (self.is_renewal && !self.arguments.has_settings()) {
            return Ok(Ipv4Addr::LOCALHOST.into());
        }
        let addresses = (host, 0).to_socket_addrs().into_iter().flatten();
        let mut reachable = addresses.filter(|it| !it.ip().is_loopback());
        // Binding succeeds only for an address of this host.
        let local = reachable.find(|it| TcpListener::bind(it).is_ok());
        local.map(|it| it.ip()).ok_or_else(|| {
            let text = format!("the enrolled host name {host} leads to no address of this host");
            Failure::new(ExitCode::Usage, text)
                .hint("name the address on which the process shall listen with --listen, for example --listen 0.0.0.0")
        })
    }

    /// Prepares and checks all files, then moves them into the folder.
    ///
    /// # Errors
    /// [`Failure`] if a file cannot be written, or if a setting is wrong. In the second case, nothing has changed.
    fn write(&self) -> Result<InstalledFiles, Failure> {
        let contents = self.files()?;
        let mut prepared = self.service.prepare()?;
        prepared.extend(self.system.write_units(&self.folder)?);
        // A verifier beside a node gets a systemd drop-in, unless it uses `DEFAULT_DATA`, which that would hide.
        if self.service.account.is_some()
            && self.folder.ends_with(VERIFIER_SUBFOLDER)
            && self.data != Path::new(DEFAULT_DATA)
        {
            prepared.extend(self.system.write_verifier_drop_in()?);
        }
        let mut files =
            InstalledFiles { written: prepared.iter().map(|it| self.shown(it)).collect(), kept: Vec::new() };
        // A gate's account owns its folder and writes the files itself. For other parties, the files are staged first.
        let owner = self.service.folder_owner();
        let _staging = owner.is_none().then(|| StagingFolder::create(&self.folder)).transpose()?;
        let mut moves = Vec::new();
        for (name, bytes) in contents {
            let Some(target) = self.target(name, &bytes)? else {
                continue;
            };
            if let Some(owner) = owner {
                owner.store(&self.folder.join(&target), &bytes)?;
            } else {
                let staged = self.folder.join(STAGING_FOLDER).join(name);
                file::replace_file(&staged, &bytes, Access::Public)?;
                moves.push((staged, self.folder.join(&target)));
            }
            if target == name { files.written.push(target) } else { files.kept.push(name.to_owned()) }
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

    /// A path for the answer: relative if it is inside the party's folder.
    fn shown(&self, path: &Path) -> String {
        path.strip_prefix(&self.folder).ok().filter(|_| path != self.folder).unwrap_or(path).display().to_string()
    }

    /// The name under which to write a file: `name` itself, or `NAME.new` if a person has edited the existing
    /// configuration. `None` if nothing is to be written.
    fn target(&self, name: &str, bytes: &[u8]) -> Result<Option<String>, Failure> {
        let Some(existing) = file::read_if_exists(&self.folder.join(name))? else {
            return Ok(Some(name.to_owned()));
        };
        let is_config = name.ends_with(".toml");
        // With `is_repeat` or `is_renewal`, the command replaces an existing file only in these cases.
        let is_wanted = match name {
            CERTIFICATE => self.is_renewal || self.arguments.certificate.is_some(),
            "tls/roster.cbor" | "admission" => true,
            _ => is_config && self.arguments.has_settings(),
        };
        Ok(if existing == bytes || (self.is_renewal && !is_wanted) {
            None
        } else if is_config && configs::is_edited(&existing) {
            Some(format!("{name}{NEW_VERSION_SUFFIX}"))
        } else if self.is_repeat && !is_wanted {
            // The installed certificate and trust policy may be newer than those in the public file.
            None
        } else {
            Some(name.to_owned())
        })
    }

    /// Lets the process check its configuration, or lets the gate install or connect itself. `Err` has the message of a
    /// failure. `None` means that nothing was checked: the role has no such check, or its program is not on this host.
    fn check_by_process(&self, reporter: &Reporter, connect_options: &[String]) -> Option<Result<(), String>> {
        let role = self.party.role;
        let repo = self.arguments.repo.as_ref().map(|repo| absolute(repo).unwrap_or_else(|_| repo.clone()));
        let (name, subcommand): (String, Vec<&OsStr>) = match &repo {
            Some(repo) => {
                ("redlatch".to_owned(), vec!["gate".as_ref(), "install".as_ref(), "--repo".as_ref(), repo.as_ref()])
            }
            None if self.arguments.connect.is_some() => {
                ("redlatch".to_owned(), vec!["gate".as_ref(), "connect".as_ref()])
            }
            None if role.is_roster_member() || role == PartyRole::Brain => {
                (format!("redlatch-{role}"), vec!["config".as_ref(), "check".as_ref()])
            }
            None => return None,
        };
        let program = sibling_program(&name);
        let mut command = self.service.folder_owner().map_or_else(|| Command::new(&program), |it| it.command(&program));
        // Remove the `REDLATCH_` variables, because they are meant for `install` itself.
        let own_variables = std::env::vars_os().map(|(name, _)| name);
        for name in own_variables.filter(|name| name.to_string_lossy().starts_with(ENV_PREFIX)) {
            command.env_remove(name);
        }
        command
            .args((role == PartyRole::Brain).then_some("serve"))
            .arg("--config")
            .arg(self.folder.join(format!("{role}.toml")))
            .args(subcommand);
        if let Some(url) = &self.arguments.connect {
            // `gate connect` needs the terminal to ask before it changes the forge. But if it runs as the gate's
            // account, it must not get root's terminal.
            if self.service.folder_owner().is_none() {
                command.stdin(Stdio::inherit()).stderr(Stdio::inherit());
            }
            let output = command.arg(url).args(connect_options).output();
            if let Ok(output) = &output
                && !output.stderr.is_empty()
            {
                reporter.notice(escape::lines(String::from_utf8_lossy(&output.stderr).trim_end()));
            }
            let is_connected = output.is_ok_and(|it| it.status.success());
            return Some(if is_connected { Ok(()) } else { Err("redlatch gate connect has failed".to_owned()) });
        }
        let output = match command.stdin(Stdio::null()).output() {
            Ok(output) => output,
            Err(error) => return repo.map(|_| Err(format!("cannot run {}: {error}", program.display()))),
        };
        Some(if output.status.success() {
            Ok(())
        } else {
            Err(String::from_utf8_lossy(&output.stderr).trim().to_owned())
        })
    }

    /// What an admitted party does next.
    fn next_step_after_admission(&self, file: &AdmissionFile) -> String {
        let folder = self.folder.display();
        let role = self.party.role;
        let is_effector = file.record.effector_port.is_some();
        match role {
            PartyRole::Gate if is_effector && self.is_renewal => "systemctl reload redlatch-effector".to_owned(),
            PartyRole::Gate if is_effector && self.folder.join("actions").exists() => {
                "systemctl enable --now redlatch-effector".to_owned()
            }
            PartyRole::Gate if is_effector => {
                "repeat this command with --action FILE, and --credential FILE for each secret".to_owned()
            }
            PartyRole::Gate if self.is_renewal => "systemctl reload 'redlatch-gate@*' 'redlatch-relay*'".to_owned(),
            PartyRole::Gate if self.folder.join(configs::FORGE_FILE).exists() => {
                "a running relay finds this git gate by itself; if none runs: systemctl enable --now redlatch-relay"
                    .to_owned()
            }
            PartyRole::Gate if self.arguments.repo.is_some() => {
                format!(
                    "the hooks are installed; systemctl enable --now redlatch-gate@{}",
                    file.record.repositories.first().map_or("REPOSITORY", String::as_str)
                )
            }
            PartyRole::Gate => PROTECT_ADVICE.to_owned(),
            PartyRole::Brain if self.is_renewal => "systemctl reload redlatch-brain".to_owned(),
            PartyRole::Brain => START_BRAIN_ADVICE.to_owned(),
            PartyRole::Runner if !self.is_renewal => "systemctl enable --now redlatch-runner".to_owned(),
            _ if self.folder.join("runner.toml").exists() => {
                "systemctl try-reload-or-restart redlatch-runner".to_owned()
            }
            _ if role.is_roster_member() && self.is_renewal => format!("systemctl reload redlatch-{role}"),
            _ if role.is_roster_member() => format!("systemctl enable --now --no-block redlatch-{role}"),
            _ => format!("export REDLATCH_CONFIG={folder}/client.toml; redlatch status"),
        }
    }

    /// What the operator of a worker or reviewer does next.
    fn next_step_of_service(&self, provider: &ProviderSection) -> String {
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
        if let PublicFile::Act(file) = self.public {
            return file.next_step(self.party.role);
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
            PartyRole::Gate if self.arguments.connect.is_some() => "systemctl enable --now redlatch-relay".to_owned(),
            PartyRole::Gate if self.arguments.repo.is_some() => {
                "systemctl enable --now redlatch-gate@REPOSITORY".to_owned()
            }
            PartyRole::Gate => format!("when the organism has started: {PROTECT_ADVICE}"),
            PartyRole::Person => format!(
                "when the processes of all hosts run: redlatch --config {folder}/client.toml found agree {folder}/bundle"
            ),
            PartyRole::Runner => {
                "when an operator has started the organism: systemctl enable --now redlatch-runner".to_owned()
            }
            PartyRole::Brain => format!("when an operator has started the organism: {START_BRAIN_ADVICE}"),
            PartyRole::Agent => {
                format!("when an operator has started the organism: redlatch --config {folder}/client.toml status")
            }
        }
    }
}

/// The folder in which files are prepared. Deleted at the end, also after a failure.
struct StagingFolder(PathBuf);

impl StagingFolder {
    fn create(folder: &Path) -> Result<StagingFolder, Failure> {
        let staging = StagingFolder(folder.join(STAGING_FOLDER));
        // A run that was cut off may have left files there.
        staging.delete();
        file::create_private_folder(&staging.0.join("tls"))?;
        Ok(staging)
    }

    fn delete(&self) {
        std::fs::remove_dir_all(&self.0).ignore("what is left does no harm, and may be gone already");
    }
}

impl Drop for StagingFolder {
    fn drop(&mut self) {
        self.delete();
    }
}

/// Finds the enrolment whose private keys are in the folder. `is_installed` means that its bundle is already installed.
fn find_enrolment(folder: &Path, is_installed: bool) -> Result<Enrolment, Failure> {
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
    let mut found: Vec<PathBuf> =
        files.filter(|file| file.extension().is_some_and(|ending| ending == "enrol")).collect();
    found.sort();
    found
}

/// Checks that the folder has exactly the enrolled keys, and that only their owner can read them. After the
/// installation, `redlatch key new` may have replaced signing keys. Only the TLS key is compared then.
fn check_keys(folder: &Path, party: &Enrolment, is_installed: bool) -> Result<(), Failure> {
    let keys = folder.join("keys");
    for name in party.role.key_names() {
        let path = keys.join(format!("{name}.key"));
        let key = open_key(&path, COMMAND_TIMEOUT)?.public_key().to_string();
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
    let key = key.map(|pair| BASE64_STANDARD.encode(pair.subject_public_key_info()));
    if key.as_ref() == Some(&party.tls_key) { Ok(()) } else { Err(other_key(&path, party)) }
}

fn other_key(path: &Path, party: &Enrolment) -> Failure {
    let path = path.display();
    let name = &party.name;
    let text = format!("{path} is not the key that {name}.enrol names");
    Failure::new(ExitCode::Refused, text)
        .hint("restore the key; if it is lost, enrol this host again and have a new bundle signed")
}

/// Refuses to mix the files of two organisms.
fn check_same_organism(folder: &Path, public: &PublicFile) -> Result<(), Failure> {
    let installed = setup::read_genesis(&folder.join("genesis.cbor"))?;
    let own = installed.record().organism_id();
    let other = public.genesis().organism_id();
    if own == other {
        return Ok(());
    }
    let text = format!("the file is for organism {other}, but {} belongs to {own}", folder.display());
    Err(Failure::new(ExitCode::Refused, text).hint("for a second organism, enrol a new party in another --folder"))
}

/// A fingerprint without blanks and capitals.
fn normalized(fingerprint: &str) -> String {
    let digits = fingerprint.chars().filter(|it| !it.is_whitespace());
    digits.flat_map(char::to_lowercase).collect()
}

#[cfg(test)]
mod tests;
