//! `redlatch install`: writes the complete configuration of one party on its host.
//!
//! ```text
//!   bundle ─▶ fingerprint compared ─┐
//!   NAME.enrol, keys/, tls/tls.key ─┴▶ .install/ (all files, checked) ─▶ renamed into the folder, `bundle` last
//! ```
//!
//! A command that was cut off leaves no file `bundle`, so a repeat writes everything again. A repeat of an installed
//! bundle writes only what is missing.

use std::io::{self, BufRead, IsTerminal, Write};
use std::net::{IpAddr, Ipv4Addr, TcpListener, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use clap::Args;
use rcgen::{KeyPair, PublicKeyData};
use redlatch_client::Failure;
use redlatch_client::answer::InstalledParty;
use redlatch_link::config::ENV_PREFIX;
use redlatch_link::exit::ExitCode;
use redlatch_link::file::{self, Access};
use redlatch_link::keys::load_key;
use redlatch_link::world;
use redlatch_terminal::Done;
use redlatch_terminal::output::{self, Format, note};
use redlatch_types::Canonical;

use super::bundle::Bundle;
use super::certificates;
use super::configs::{self, HostSettings, Repository};
use super::enrolment::{self, Enrolment, PartyRole};
use super::plan::Plan;
use crate::found::init;

/// Default folder of a process's store.
const DATA: &str = "/var/lib/redlatch/data";
/// Folder in which all files are prepared.
const STAGING: &str = ".install";
/// Ending of the new version of a configuration file that a person has changed.
const NEW_VERSION: &str = ".new";

/// Options of `redlatch install`.
#[derive(Args)]
pub struct Install {
    /// The bundle that the root has signed.
    bundle: PathBuf,
    /// Folder in which this host was enrolled. All files are written there.
    #[arg(long, value_name = "DIR", default_value = "/etc/redlatch")]
    folder: PathBuf,
    /// Folder in which the process stores its data. Default: /var/lib/redlatch/data; for a party that only uses the
    /// command-line tool, `state` in --folder.
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// The bundle's fingerprint, as the root's holder reads it out. Without this option the command asks.
    #[arg(long, value_name = "TEXT")]
    fingerprint: Option<String>,
    /// IP address on which the process accepts calls from other hosts, for example 0.0.0.0 in a container. Default: the
    /// enrolled address.
    #[arg(long, value_name = "IP")]
    listen: Option<IpAddr>,
    /// The repository that a verifier judges, and the path or URL from which it fetches candidates. For a gate, the
    /// repository that it protects.
    #[arg(long, value_name = "NAME=PATH-OR-URL", value_parser = repository)]
    repository: Option<Repository>,
}

/// Parses `NAME=PATH-OR-URL`. Makes a path absolute, because the process runs in another folder.
fn repository(text: &str) -> Result<Repository, String> {
    let (name, source) = text.split_once('=').unwrap_or((text, ""));
    let source = match source.is_empty() || source.contains(':') {
        true => PathBuf::from(source),
        false => std::path::absolute(source).map_err(|error| error.to_string())?,
    };
    Ok(Repository {
        name: name.to_owned(),
        source,
    })
}

/// Runs `redlatch install`.
pub fn run(arguments: &Install, format: Format) -> Done {
    let bundle = Bundle::read(&arguments.bundle)?;
    let installation = Installation::new(arguments, &bundle)?;
    installation.confirm()?;
    let files = installation.write()?;
    let check = installation.check_by_process();
    let answer = InstalledParty {
        party: installation.party.party(),
        organism: bundle.plan.organism.clone(),
        fingerprint: bundle.fingerprint(),
        folder: installation.folder.display().to_string(),
        written: files.written,
        kept: files.kept,
        checked: check.as_ref().map(Result::is_ok),
    };
    output::print(format, &answer, table)?;
    for name in &answer.kept {
        note(&format!(
            "{name} was changed by hand and is kept; compare it with {name}{NEW_VERSION}"
        ));
    }
    if let Some(Err(problem)) = check {
        let text = format!("{} cannot start yet: {problem}", answer.party);
        return Err(Failure::new(ExitCode::Usage, text)
            .hint("correct what the message names, then repeat this command"));
    }
    note(&format!("next: {}", installation.next_step()));
    Ok(0)
}

fn table(answer: &InstalledParty) -> String {
    let written = match answer.written.is_empty() {
        true => "nothing: this bundle is already installed".to_owned(),
        false => answer.written.join(", "),
    };
    let checked = match answer.checked {
        Some(true) => "the process accepts its configuration",
        Some(false) => "the process rejects its configuration",
        None => "not checked: no service of this party is installed here",
    };
    output::lines(&[
        ("party", answer.party.clone()),
        ("organism", answer.organism.clone()),
        ("folder", answer.folder.clone()),
        ("written", written),
        ("check", checked.to_owned()),
    ])
}

/// One party on its host, and the bundle that it installs.
struct Installation<'a> {
    arguments: &'a Install,
    bundle: &'a Bundle,
    party: Enrolment,
    /// Absolute path of the party's folder.
    folder: PathBuf,
    /// Absolute path of the process's data.
    data: PathBuf,
    /// Whether exactly this bundle is already installed.
    is_repeat: bool,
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
    fn new(arguments: &'a Install, bundle: &'a Bundle) -> Result<Installation<'a>, Failure> {
        let folder = absolute(&arguments.folder)?;
        let installed = file::read_if_exists(&folder.join("bundle"))?;
        let is_repeat = installed == Some(bundle.envelope.to_canonical());
        let party = own_party(&folder, is_repeat)?;
        check_enrolled(&party, &bundle.plan)?;
        let is_service = party.role.has_seat() || party.role == PartyRole::Gate;
        let data = match &arguments.data {
            Some(data) => absolute(data)?,
            None if is_service => DATA.into(),
            None => folder.join("state"),
        };
        if !is_repeat {
            check_certificate(&party, bundle)?;
        }
        if !is_repeat && !init::is_empty(&data)? {
            let text = format!("{} has the data of another installation", data.display());
            return Err(Failure::new(ExitCode::Refused, text).hint(
                "install the bundle that this host has, or choose an empty folder with --data; delete the data only if \
                 its organism has never begun",
            ));
        }
        Ok(Installation {
            arguments,
            bundle,
            party,
            folder,
            data,
            is_repeat,
        })
    }

    /// Compares the bundle's fingerprint with the one that the root's holder reads out. Does not ask again for an
    /// installed bundle.
    fn confirm(&self) -> Result<(), Failure> {
        let fingerprint = self.bundle.fingerprint();
        let organism = &self.bundle.plan.organism;
        note(&format!(
            "organism     {organism}\nfingerprint  {fingerprint}"
        ));
        let is_same = match &self.arguments.fingerprint {
            Some(given) => digits(given) == digits(&fingerprint),
            None => self.is_repeat || ask()?,
        };
        if is_same {
            return Ok(());
        }
        let text = "the fingerprint is not the one that the root's holder reads out: nothing was installed";
        Err(Failure::new(ExitCode::Refused, text).hint(
            "get the bundle again from the root's holder, and compare the fingerprint by voice",
        ))
    }

    /// All files with their content. `bundle` is the last one, so it exists only after a complete installation.
    fn files(&self) -> Result<Vec<(&'static str, Vec<u8>)>, Failure> {
        let bundle = self.bundle;
        let policy = init::policy(&bundle.genesis)?.to_string();
        let certificate = certificate(bundle, &self.party)?;
        let mut files = vec![
            ("genesis.cbor", bundle.record.genesis.to_canonical()),
            ("trust-policy.txt", policy.into_bytes()),
            ("tls/ca.pem", bundle.record.authority.0.clone()),
            ("tls/tls.pem", certificate.to_vec()),
        ];
        if let Some(builds) = configs::builds(&bundle.plan, self.party.role) {
            files.push(("builds.txt", builds.into_bytes()));
        }
        let host = HostSettings {
            data: self.data.clone(),
            listen: self.listen_address()?,
            repository: self.arguments.repository.clone(),
        };
        let configs = configs::print(&self.party, bundle, &host)?;
        files.extend(
            configs
                .into_iter()
                .map(|(name, text)| (name, text.into_bytes())),
        );
        files.push(("bundle", bundle.envelope.to_canonical()));
        Ok(files)
    }

    /// The address on which a seat accepts calls. An enrolled host name must lead to an address of this host.
    fn listen_address(&self) -> Result<IpAddr, Failure> {
        let host = self.party.address.trim_matches(['[', ']']);
        let known = self.arguments.listen.or_else(|| host.parse().ok());
        if let Some(address) = known {
            return Ok(address);
        }
        if !self.party.role.has_seat() {
            return Ok(Ipv4Addr::LOCALHOST.into());
        }
        let addresses = (host, 0).to_socket_addrs().into_iter().flatten();
        let mut reachable = addresses.filter(|it| !it.ip().is_loopback());
        // The system binds only its own addresses.
        let own = reachable.find(|it| TcpListener::bind(it).is_ok());
        own.map(|it| it.ip()).ok_or_else(|| {
            let text = format!("the enrolled host name {host} leads to no address of this host");
            Failure::new(ExitCode::Usage, text).hint(
                "name the address on which the process shall listen with --listen, for example --listen 0.0.0.0",
            )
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
        let has_settings = self.arguments.data.is_some()
            || self.arguments.listen.is_some()
            || self.arguments.repository.is_some();
        Ok(if existing == bytes {
            None
        } else if is_config && configs::is_edited(&existing) {
            Some(format!("{name}{NEW_VERSION}"))
        } else if self.is_repeat && !(is_config && has_settings) {
            // Certificate and trust policy may be newer than the bundle.
            None
        } else {
            Some(name.to_owned())
        })
    }

    /// Lets the process check its configuration. Returns its message if it rejects the configuration, and `None` if its
    /// program is not on this host.
    fn check_by_process(&self) -> Option<Result<(), String>> {
        let role = self.party.role;
        if !role.has_seat() {
            return None;
        }
        let name = format!("redlatch-{role}");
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
            .arg("--config")
            .arg(self.folder.join(format!("{role}.toml")))
            .args(["config", "check"])
            .stdin(Stdio::null());
        let output = command.output().ok()?;
        Some(match output.status.success() {
            true => Ok(()),
            false => Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
        })
    }

    fn next_step(&self) -> String {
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
                "when the organism has started: redlatch --config {folder}/gate.toml gate install --repo PATH"
            ),
            PartyRole::Person => format!(
                "when the processes of all hosts run: redlatch --config {folder}/client.toml found agree {folder}/bundle"
            ),
            PartyRole::Agent | PartyRole::Runner => format!(
                "when an operator has started the organism: redlatch --config {folder}/client.toml status"
            ),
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
    let mut found: Vec<PathBuf> = files
        .filter(|it| it.extension().is_some_and(|ending| ending == "enrol"))
        .collect();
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

/// Checks that the organism was founded with exactly this enrolment.
fn check_enrolled(party: &Enrolment, plan: &Plan) -> Result<(), Failure> {
    let name = party.party();
    let refuse = |text: String, hint: &str| Err(Failure::new(ExitCode::Refused, text).hint(hint));
    match plan.parties.iter().find(|it| it.party() == name) {
        Some(enrolled) if enrolled == party => Ok(()),
        Some(_) => refuse(
            format!(
                "{}.enrol differs from what the root has signed for {name}",
                party.name
            ),
            "restore the file that was sent to the root's holder, or have a new bundle signed with this one",
        ),
        None => refuse(
            format!("the bundle is for other hosts: it does not name {name}"),
            "get the bundle of this host's organism from the root's holder",
        ),
    }
}

/// The certificate of a party in the bundle, as PEM.
fn certificate<'a>(bundle: &'a Bundle, party: &Enrolment) -> Result<&'a [u8], Failure> {
    let name = party.party();
    let mut all = bundle.record.certificates.iter();
    let own = all.find(|it| it.party.as_str() == name);
    own.map(|it| it.certificate.as_ref()).ok_or_else(|| {
        let text = format!("the bundle has no certificate for {name}");
        Failure::new(ExitCode::Refused, text).hint("ask the root's holder for a complete bundle")
    })
}

/// Checks that the other parties would accept the certificate in the bundle now.
fn check_certificate(party: &Enrolment, bundle: &Bundle) -> Result<(), Failure> {
    let (authority, organism) = (&bundle.record.authority.0, bundle.genesis.organism_id());
    let own = certificate(bundle, party)?;
    let validity = certificates::check(authority, organism, party, own)?.validity();
    let now = world::now_unix_ms();
    let (what, at, hint) = if now >= validity.expires_at_ms {
        let hint =
            "check the clock of this host; if it is right, ask the root's holder for a new bundle";
        ("expired at", validity.expires_at_ms, hint)
    } else if now < validity.starts_at_ms {
        let hint = "set the clock of this host, then repeat the command";
        ("is not valid before", validity.starts_at_ms, hint)
    } else {
        return Ok(());
    };
    let (name, at) = (party.party(), output::time(at));
    let text = format!("the certificate of {name} {what} {at}");
    Err(Failure::new(ExitCode::Refused, text).hint(hint))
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

/// Asks whether the fingerprints are the same. Only the full word `same` counts as yes.
fn ask() -> Result<bool, Failure> {
    let stdin = io::stdin();
    if !stdin.is_terminal() {
        let text = "cannot ask for the fingerprint: standard input is not a terminal";
        return Err(Failure::new(ExitCode::Usage, text)
            .hint("pass the fingerprint that the root's holder reads out with --fingerprint"));
    }
    let question = "type `same` if the root's holder reads out the same fingerprint: ";
    let _ = write!(io::stderr().lock(), "{question}");
    let mut line = String::new();
    stdin.lock().read_line(&mut line).map_err(|error| {
        Failure::new(ExitCode::Error, format!("cannot read your answer: {error}"))
    })?;
    Ok(line.trim() == "same")
}

#[cfg(test)]
mod tests;
