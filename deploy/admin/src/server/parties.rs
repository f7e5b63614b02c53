//! The fixed set of parties that `redlatch server` runs on one server, and how each is enrolled and installed.
//!
//! Besides the seats of the roster and two runners, there are the git gate, an operator, the console, the service
//! `watcher` for metrics, and a subject for each person and agent.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use redlatch_base::file::{self, Access};
use redlatch_client::{Failure, Reporter};
use redlatch_types::records::ONE_SERVER_DOMAIN;

use super::host::{self, BUNDLE, FORGE_AUTHORITY, PARTIES_FOLDER, RELAY_TOKEN, SANDBOX, server_file};
use super::settings::{ServerSettings, invalid_settings};
use crate::found::enrolment::{self, Enrolment, PartyRole};
use crate::found::{self, Enrol, Install, RepositorySource, configs};
use crate::instance::Instance;
use crate::invite::CONSOLE_FOLDER;

pub(super) const RUNNERS: [&str; 2] = ["r1", "r2"];
/// The agent that stands for every forge account that is not mapped to a subject. Such accounts ask for landings in its
/// name.
pub(super) const GUEST: &str = "guest";
/// Distance between the ports of two parties with one role.
const PORT_STEP: usize = 10;

pub(super) struct ServerParty {
    pub(super) role: PartyRole,
    pub(super) name: String,
    pub(super) folder: PathBuf,
    pub(super) port_offset: u16,
}

/// The parties that have a unit `redlatch-ROLE@NAME`.
pub(super) fn instances() -> Vec<ServerParty> {
    let groups: [(PartyRole, &[&str]); 5] = [
        (PartyRole::Node, &["n1", "n2", "n3"]),
        (PartyRole::Verifier, &["v1", "v2", "v3", "v4"]),
        (PartyRole::Sentinel, &["sentinel"]),
        (PartyRole::Actuator, &["actuator"]),
        (PartyRole::Runner, &RUNNERS),
    ];
    let mut parties = Vec::new();
    for (role, names) in groups {
        for (name, port_offset) in names.iter().zip((0..).step_by(PORT_STEP)) {
            parties.push(ServerParty { port_offset, ..ServerParty::new(role, name, &format!("{role}@{name}")) });
        }
    }
    parties
}

/// The parties that only need a `client.toml`.
pub(super) fn clients() -> [ServerParty; 3] {
    [(PartyRole::Operator, "operator"), (PartyRole::Operator, "console"), (PartyRole::Agent, "watcher")]
        .map(|(role, name)| ServerParty::new(role, name, name))
}

pub(super) fn gate(settings: &ServerSettings) -> ServerParty {
    ServerParty::new(PartyRole::Gate, "relay", &format!("gate-{}", settings.repository_name()))
}

/// A person or an agent who has no machine of their own.
pub(super) fn subject(role: PartyRole, name: &str) -> ServerParty {
    ServerParty::new(role, name, &format!("server/subjects/{role}-{name}"))
}

/// Every party of the genesis.
pub(super) fn all(settings: &ServerSettings) -> Result<Vec<ServerParty>, Failure> {
    let mut parties = instances();
    parties.extend(clients());
    parties.extend([gate(settings), subject(PartyRole::Agent, GUEST)]);
    parties.extend(settings.person.iter().map(|it| subject(PartyRole::Person, it)));
    let accounts = settings.accounts().map_err(Failure::usage)?;
    parties.extend(accounts.iter().map(|(_, agent)| subject(PartyRole::Agent, agent.as_str())));
    let mut names = BTreeSet::new();
    for party in &parties {
        if !names.insert(party.name.clone()) {
            return Err(Failure::usage(format!("two parties would have the name {}: choose another", party.name)));
        }
    }
    Ok(parties)
}

impl ServerParty {
    fn new(role: PartyRole, name: &str, folder: &str) -> ServerParty {
        ServerParty { role, name: name.to_owned(), folder: Path::new(PARTIES_FOLDER).join(folder), port_offset: 0 }
    }

    pub(super) fn instance(&self) -> Instance {
        Instance::new(&self.role.to_string(), &self.name)
    }

    pub(super) fn enrolment_file(&self) -> PathBuf {
        self.folder.join(format!("{}.enrol", self.name))
    }

    /// Whether a restore gives the party new keys. That applies to verifiers, sentinel and actuator. They start with an
    /// empty disk, so they would not remember what their old keys have signed, and could sign twice.
    pub(super) fn is_replaced_by_restore(&self) -> bool {
        self.role.is_roster_member() && self.role != PartyRole::Node
    }

    /// Enrols the party, and returns its enrolment. The keys of an earlier attempt are reused. The enrolment file is
    /// written anew, because the server's name or the build may have changed since that attempt.
    pub(super) fn enrol(&self, settings: &ServerSettings) -> Result<Enrolment, Failure> {
        host::delete(self.enrolment_file())?;
        let is_seat = self.role.is_roster_member();
        let request = Enrol {
            role: self.role,
            name: self.name.clone(),
            folder: self.folder.clone(),
            address: is_seat.then(|| settings.host().to_owned()),
            domain: ONE_SERVER_DOMAIN.parse().ok().filter(|_| is_seat),
            program: None,
            request: None,
            token: None,
            port_offset: self.port_offset,
        };
        found::enrol(&request)?;
        enrolment::read(&self.enrolment_file())
    }

    /// The request that installs the party from its newest public file.
    pub(super) fn install_request(&self, settings: &ServerSettings) -> Install {
        let later_file = ["admission", "act"].iter().map(|it| self.folder.join(it)).find(|it| it.exists());
        let fetches = matches!(self.role, PartyRole::Verifier | PartyRole::Runner);
        let repository = RepositorySource { name: settings.repository_name(), source: settings.url().into() };
        Install {
            bundle: later_file.unwrap_or_else(|| server_file(BUNDLE)),
            folder: self.folder.clone(),
            data: (self.name == "console").then(|| Path::new(CONSOLE_FOLDER).join("state")),
            listen: self.role.is_roster_member().then_some(Ipv4Addr::UNSPECIFIED.into()),
            repository: Vec::from_iter((fetches || self.role == PartyRole::Operator).then_some(repository)),
            token_file: fetches.then(|| server_file(RELAY_TOKEN)),
            authority: Some(server_file(FORGE_AUTHORITY)).filter(|it| fetches && it.exists()),
            // The parties share this server, and sentinel and actuator are called only on it.
            no_firewall: true,
            ..Install::default()
        }
    }
}

/// Runs `install` for one party, and accepts the fingerprint of its bundle or act without asking. That file has never
/// left this server, so its fingerprint needs no comparison.
pub(super) fn install(request: &Install, reporter: &Reporter) -> Result<(), Failure> {
    found::install(request, reporter, |_| Ok(true))?.problem.map_or(Ok(()), Err)
}

/// Installs or repairs every party but the git gate.
pub(super) fn install_all(settings: &ServerSettings) -> Result<(), Failure> {
    for party in clients().into_iter().chain(instances()) {
        install(&party.install_request(settings), &Reporter::default())?;
        if party.role == PartyRole::Runner {
            add_sandbox(&party.folder.join("runner.toml"))?;
        }
    }
    Ok(())
}

/// Gives a runner the settings that the project needs, unless the administrator has edited its file.
fn add_sandbox(path: &Path) -> Result<(), Failure> {
    let text = |path: &Path| file::read_file(path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    let installed = text(path)?;
    if !configs::is_edited(installed.as_bytes()) {
        let sandbox: toml::Table = text(&server_file(SANDBOX))?.parse().map_err(invalid_settings)?;
        let section = toml::Table::from_iter([("sandbox".to_owned(), toml::Value::Table(sandbox))]);
        file::replace_file(path, configs::with_settings(installed, &section)?.as_bytes(), Access::Public)?;
    }
    Ok(())
}
