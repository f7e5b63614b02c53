//! Writes the configuration files of a development organism: one for each process, on free loopback ports.
//!
//! All paths in them are relative, so a copy of the organism uses its own files.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::ops::Range;
use std::path::{Path, PathBuf};

use rand_core::RngCore;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_base::transport::Tls;
use redlatch_base::world;
use redlatch_client::{Failure, authenticator};
use redlatch_model::config::Listen;
use redlatch_types::records::{Genesis, ORGANISM_REALM};
use tokio::net::TcpSocket;

use super::keys::PartyKeys;
use super::options::InitOptions;
use super::party::subfolder;
use crate::found::configs::stops::{all_refs, own_resources};
use crate::found::configs::verifiers::GitHost;
use crate::found::configs::{
    self, HostSettings, MemberAddresses, NodePorts, OrganismSettings, ProcessFiles, RepositorySource, RunnerService,
};
use crate::found::enrolment::{Enrolment, PartyRole};
use crate::found::plan::SentinelRules;

/// The folder of a process, and the paths that its configuration file uses.
pub struct ProcessFolder {
    folder: PathBuf,
    /// Relative path from this folder to the organism's folder.
    up: PathBuf,
}

impl ProcessFolder {
    /// The folder at the relative path `parts`, such as `nodes/n1`, below the folder `organism`.
    pub fn new(organism: &Path, parts: &str) -> ProcessFolder {
        ProcessFolder { folder: organism.join(parts), up: parts.split('/').map(|_| "..").collect() }
    }

    /// Full path of a file in this folder.
    pub(crate) fn full_path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// Path of a file in this folder, as its configuration file names it.
    pub(crate) fn own_file(&self, name: &str) -> PathBuf {
        Path::new(".").join(name)
    }

    /// Path of a file in the organism's folder, as the configuration file names it.
    pub(crate) fn shared_file(&self, name: &str) -> PathBuf {
        self.up.join(name)
    }
}

/// Writes all configuration files below `folder`, which must be an absolute path.
///
/// # Errors
/// [`Failure`] if there are too few free ports, or if a file cannot be written.
pub(super) fn write(folder: &Path, genesis: &Genesis, keys: &PartyKeys, options: &InitOptions) -> Result<(), Failure> {
    let mut scopes = genesis.subjects.iter().flat_map(|subject| &subject.scopes);
    let repository = scopes.next().map(ToString::to_string).unwrap_or_default();
    let mut hosts = Vec::new();
    for party in keys.parties().map(|it| &it.enrolment) {
        let folder = ProcessFolder::new(folder, &subfolder(party));
        let settings = settings(party, &folder, &repository, options)?;
        hosts.push(DevHost { party, folder, settings });
    }
    let organism_settings = OrganismSettings {
        genesis,
        addresses: addresses(&hosts),
        pins: configs::pins(hosts.iter().map(|it| it.party))?,
        repositories: &[repository],
        sentinel_rules: development_rules(genesis),
        plan: None,
        number: 0,
        node_ports: NodePorts::USUAL,
        effector_port: None,
    };
    for host in &hosts {
        for (name, text) in
            configs::render(host.party, host.files(&organism_settings), &organism_settings, &host.settings)?
        {
            file::create_file(&host.folder.full_path(name), text.as_bytes(), Access::Private)?;
        }
    }
    Ok(())
}

/// A party in its folder, which stands in for a production host.
struct DevHost<'a> {
    party: &'a Enrolment,
    folder: ProcessFolder,
    settings: HostSettings,
}

impl DevHost<'_> {
    fn files(&self, organism_settings: &OrganismSettings<'_>) -> ProcessFiles {
        ProcessFiles {
            data: self.settings.data.clone(),
            genesis: self.folder.shared_file("genesis.cbor"),
            policy: self.folder.shared_file("trust-policy.txt"),
            keys: PathBuf::from("."),
            builds: PathBuf::new(),
            tls: Tls {
                organism: organism_settings.genesis.organism_id().to_string(),
                certificate: self.folder.own_file("tls.pem"),
                key: self.folder.own_file("tls.key"),
                authority: self.folder.shared_file("authority/ca.pem"),
                pins: organism_settings.pins.clone(),
                roster: PathBuf::new(),
            },
        }
    }

    /// The address of the listener with this index, as `host:port`.
    fn address(&self, index: usize) -> String {
        SocketAddr::new(self.settings.listen, self.settings.ports[index]).to_string()
    }
}

/// Chooses the settings that `redlatch install` takes from its options in production, and reserves the party's ports.
fn settings(
    party: &Enrolment,
    folder: &ProcessFolder,
    repository: &str,
    options: &InitOptions,
) -> Result<HostSettings, Failure> {
    let role = party.role;
    let data = folder.own_file(if role.is_roster_member() { "data" } else { "state" });
    let runs_service = role == PartyRole::Runner || options.agent_services.iter().any(|it| it.name == party.name);
    let sandbox = options.sandbox.clone().filter(|_| runs_service);
    let has_diagnostics = role.is_roster_member() || role == PartyRole::Gate || sandbox.is_some();
    let listeners = match role {
        PartyRole::Node | PartyRole::Actuator => 2,
        PartyRole::Verifier | PartyRole::Sentinel => 1,
        _ => 0,
    };
    let source = match &options.forge {
        Some(forge) => PathBuf::from(&forge.url),
        None => folder.shared_file(&format!("repositories/{repository}.git")),
    };
    let knows_source = role == PartyRole::Verifier || options.sandbox.is_some();
    let prefix = folder.shared_file("repositories/").display().to_string();
    let mut git_hosts = vec![GitHost { prefix, ..GitHost::default() }];
    git_hosts.extend(options.forge.as_ref().map(|it| it.host.clone()));
    let has_authenticator = folder.full_path(authenticator::FILE).exists();
    Ok(HostSettings {
        runner: sandbox.map(|sandbox| RunnerService { data: data.clone(), sandbox }),
        data,
        listen: match options.host_of {
            Some(host_of) if role.is_roster_member() => host_of(&party.name),
            _ => Ipv4Addr::LOCALHOST.into(),
        },
        ports: free_addresses(listeners)?.iter().map(SocketAddr::port).collect(),
        diagnostics: if has_diagnostics { free_addresses(1)?.pop() } else { None },
        repositories: if knows_source {
            vec![RepositorySource { name: repository.to_owned(), source }]
        } else {
            Vec::new()
        },
        git_hosts,
        brain: String::new(),
        authenticator: if has_authenticator { folder.own_file(authenticator::FILE) } else { PathBuf::new() },
        provider: None,
    })
}

/// The addresses at which the processes reach each other.
fn addresses(hosts: &[DevHost<'_>]) -> MemberAddresses {
    // A node's listener 0 is for other nodes, and 1 for clients. The actuator's 0 is the RED line, and 1 the hold line.
    let all = |role: PartyRole, listener: usize| -> BTreeMap<String, String> {
        let members = hosts.iter().filter(|it| it.party.role == role);
        members.map(|host| (host.party.name.clone(), host.address(listener))).collect()
    };
    let only = |role, listener| all(role, listener).into_values().next().unwrap_or_default();
    MemberAddresses {
        peers: all(PartyRole::Node, 0),
        nodes: all(PartyRole::Node, 1),
        verifiers: all(PartyRole::Verifier, 0),
        sentinel: only(PartyRole::Sentinel, 0),
        red_line: only(PartyRole::Actuator, 0),
        hold_line: only(PartyRole::Actuator, 1),
    }
}

/// The rules of a development organism's sentinel. They allow actions on refs of its repositories, and changes to
/// the organism.
fn development_rules(genesis: &Genesis) -> SentinelRules {
    let scopes = genesis.subjects.iter().flat_map(|subject| &subject.scopes);
    let mut allowed = all_refs(scopes.map(|it| it.as_str()).filter(|it| *it != ORGANISM_REALM));
    allowed.extend(own_resources());
    allowed.sort();
    allowed.dedup();
    SentinelRules { allowed, forbidden: Vec::new(), demotes: true }
}

/// Ports are chosen below the range for outgoing connections. So a restarted process finds its port free, whatever
/// connections other processes have opened.
const PORT_RANGE: Range<u16> = 10_000..32_000;
/// How many ports are tried.
const TRIES_MAX: usize = 10_000;

/// Free addresses for one more node.
///
/// # Errors
/// [`Failure`] if there are too few free ports.
pub(crate) fn listen() -> Result<Listen, Failure> {
    let free = free_addresses(3)?;
    Ok(Listen { peers: free[0], clients: free[1], diagnostics: free[2] })
}

/// Finds loopback addresses with free ports. The ports differ from each other. They also differ from all ports that
/// this function has returned in the last minute, because the processes for those may not have started yet.
///
/// # Errors
/// [`Failure`] if there are too few free ports.
pub fn free_addresses(count: usize) -> Result<Vec<SocketAddr>, Failure> {
    let mut rng = world::rng();
    let mut addresses = Vec::with_capacity(count);
    let mut last_error = std::io::Error::from(ErrorKind::AddrInUse);
    for _ in 0..TRIES_MAX {
        if addresses.len() == count {
            return Ok(addresses);
        }
        let offset = rng.next_u32() % u32::from(PORT_RANGE.end - PORT_RANGE.start);
        let port = PORT_RANGE.start + u16::try_from(offset).unwrap_or_default();
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        match reserve(address) {
            Ok(()) => addresses.push(address),
            Err(error) => last_error = error,
        }
    }
    Err(no_ports(&last_error))
}

/// Reserves a free address for a minute, even if this process ends. Fails if the address is in use or reserved.
///
/// The reservation is a closed connection, which stays in the state `TIME_WAIT` on that address. During that time only
/// a socket with `SO_REUSEADDR` can bind the address. Listeners set that option, so the intended process can start. The
/// probe in this function's first line does not set it, so another call finds the address taken.
fn reserve(address: SocketAddr) -> std::io::Result<()> {
    TcpSocket::new_v4()?.bind(address)?;
    let listener = TcpListener::bind(address)?;
    // The connection fails in a new network namespace, such as that of a chaos run, whose loopback is not up yet. No
    // reservation is needed there, because the namespace has no other organism.
    if let Ok(_client) = TcpStream::connect(address) {
        // Close the listener's end first, because the end that closes first enters `TIME_WAIT`.
        drop(listener.accept()?);
    }
    Ok(())
}

fn no_ports(error: &std::io::Error) -> Failure {
    Failure::new(ExitCode::Unavailable, format!("cannot find enough free loopback ports: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chooses_distinct_ports_below_the_outgoing_range() {
        let addresses = free_addresses(22).expect("free ports");
        let ports: std::collections::BTreeSet<u16> = addresses.iter().map(SocketAddr::port).collect();
        assert_eq!(ports.len(), 22);
        assert!(ports.iter().all(|port| PORT_RANGE.contains(port)), "{ports:?}");
    }

    #[test]
    fn a_chosen_port_is_free_for_its_process_and_not_for_another_organism() {
        let address = free_addresses(1).expect("a free port")[0];
        let again = reserve(address).map_err(|it| it.kind());
        assert_eq!(again, Err(ErrorKind::AddrInUse));
        TcpListener::bind(address).expect("a listener may use it");
    }
}
