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
use redlatch_base::{Role, config, world};
use redlatch_client::config::ClientConfig;
use redlatch_client::config::RepositoryAddress;
use redlatch_client::{Failure, authenticator};
use redlatch_model::config::Listen;
use redlatch_types::records::{GenesisV1, ORGANISM_REALM, RosterV1};
use tokio::net::TcpSocket;

use super::keys;
use super::shape::{HostOf, Shape};
use crate::found::configs as processes;
use crate::found::configs::stops::{self, all_refs, own_resources};
use crate::found::configs::{Addresses, Pins, ProcessFiles, runner, verifiers};
use crate::found::plan::SentinelRules;

/// The folder of a process, and the paths that its configuration file uses.
pub struct ProcessFolder {
    folder: PathBuf,
    /// Relative path from this folder to the organism's folder.
    up: PathBuf,
}

impl ProcessFolder {
    /// The folder `parts` in the folder `organism`.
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
pub(super) fn write(folder: &Path, genesis: &GenesisV1, pins: Pins, shape: &Shape) -> Result<(), Failure> {
    let roster = &genesis.roster;
    let crew = shape.crew.len() + shape.more_runners.len();
    let mut ports = Ports::free(roster.nodes.len(), roster.verifiers.len(), crew)?;
    if let Some(host_of) = shape.host_of {
        ports.move_to_hosts(roster, host_of);
    }
    let writer =
        Writer { addresses: addresses(genesis, &ports), folder, genesis, pins, ports, forge: shape.forge.as_ref() };
    writer.nodes()?;
    writer.verifiers()?;
    writer.stops()?;
    writer.clients(shape)
}

/// The addresses at which the processes reach each other.
fn addresses(genesis: &GenesisV1, ports: &Ports) -> Addresses {
    let verifiers = genesis.roster.verifiers.iter().zip(&ports.verifiers);
    Addresses {
        peers: node_addresses(genesis, ports, |listen| listen.peers),
        nodes: node_addresses(genesis, ports, |listen| listen.clients),
        verifiers: verifiers
            .map(|(verifier, [ballots, _])| (verifier.verifier_id.to_string(), ballots.to_string()))
            .collect(),
        sentinel: ports.sentinel[0].to_string(),
        red_line: ports.actuator[0].to_string(),
        hold_line: ports.actuator[1].to_string(),
    }
}

/// One of the listen addresses of each node, by node name.
fn node_addresses(genesis: &GenesisV1, ports: &Ports, pick: fn(&Listen) -> SocketAddr) -> BTreeMap<String, String> {
    let nodes = genesis.roster.nodes.iter().zip(&ports.nodes);
    nodes.map(|(node, listen)| (node.name.to_string(), pick(listen).to_string())).collect()
}

/// Settings that all configuration files share.
struct Writer<'a> {
    folder: &'a Path,
    genesis: &'a GenesisV1,
    pins: Pins,
    ports: Ports,
    addresses: Addresses,
    /// The URL of the repository and the login there, if it is on a forge.
    forge: Option<&'a (String, verifiers::GitHost)>,
}

impl Writer<'_> {
    fn files(&self, process_folder: &ProcessFolder) -> ProcessFiles {
        ProcessFiles {
            data: process_folder.own_file("data"),
            genesis: process_folder.shared_file("genesis.cbor"),
            policy: process_folder.shared_file("trust-policy.txt"),
            keys: PathBuf::from("."),
            builds: PathBuf::new(),
            tls: Tls {
                organism: self.genesis.organism_id().to_string(),
                certificate: process_folder.own_file("tls.pem"),
                key: process_folder.own_file("tls.key"),
                authority: process_folder.shared_file("authority/ca.pem"),
                pins: self.pins.clone(),
                roster: PathBuf::new(),
            },
        }
    }

    /// Name of the organism's repository.
    fn repository(&self) -> String {
        let subjects = self.genesis.subjects.iter();
        let mut scopes = subjects.flat_map(|subject| &subject.scopes);
        scopes.next().map(ToString::to_string).unwrap_or_default()
    }

    fn nodes(&self) -> Result<(), Failure> {
        for (node, listen) in self.genesis.roster.nodes.iter().zip(&self.ports.nodes) {
            let name = node.name.as_str();
            let process_folder = ProcessFolder::new(self.folder, &format!("nodes/{name}"));
            let files = self.files(&process_folder);
            let node = processes::node(name, files, &self.addresses, listen.clone());
            write_private(&process_folder.full_path("node.toml"), &config::print(&node)?)?;
        }
        Ok(())
    }

    /// Where a process finds the repository: on its forge, or else in the organism's `repositories/NAME.git`.
    fn source(&self, process_folder: &ProcessFolder) -> PathBuf {
        let own = process_folder.shared_file(&format!("repositories/{}.git", self.repository()));
        self.forge.map_or(own, |(url, _)| url.into())
    }

    fn verifiers(&self) -> Result<(), Failure> {
        let verifiers = self.genesis.roster.verifiers.iter();
        for (verifier, listen) in verifiers.zip(&self.ports.verifiers) {
            let name = verifier.verifier_id.as_str();
            let process_folder = ProcessFolder::new(self.folder, &format!("verifiers/{name}"));
            let repository = self.repository();
            let candidates = verifiers::Candidates {
                source: self.source(&process_folder),
                repository,
                more: BTreeMap::new(),
                hosts: [verifiers::GitHost {
                    prefix: process_folder.shared_file("repositories/").display().to_string(),
                    ..verifiers::GitHost::default()
                }]
                .into_iter()
                .chain(self.forge.map(|(_, host)| host.clone()))
                .collect(),
            };
            let files = self.files(&process_folder);
            let addresses = &self.addresses;
            let genesis = self.genesis;
            let made = verifiers::config(name, files, addresses, genesis, candidates, *listen);
            write_private(&process_folder.full_path("verifier.toml"), &config::print(&made)?)?;
        }
        Ok(())
    }

    fn stops(&self) -> Result<(), Failure> {
        let process_folder = ProcessFolder::new(self.folder, "sentinel");
        let made = stops::sentinel(
            self.files(&process_folder),
            &self.addresses,
            development_rules(self.genesis),
            self.ports.sentinel,
        );
        write_private(&process_folder.full_path("sentinel.toml"), &config::print(&made)?)?;
        let process_folder = ProcessFolder::new(self.folder, "actuator");
        let files = self.files(&process_folder);
        let made = stops::actuator(files, &self.addresses, self.ports.actuator);
        write_private(&process_folder.full_path("actuator.toml"), &config::print(&made)?)
    }

    fn clients(&self, shape: &Shape) -> Result<(), Failure> {
        let sandbox = shape.sandbox.as_ref();
        let mut diagnostics = self.ports.runners.iter();
        for subject in &self.genesis.subjects {
            let subfolder = format!("clients/{}", subject.subject_id);
            let process_folder = ProcessFolder::new(self.folder, &subfolder);
            let has_authenticator = process_folder.full_path(authenticator::FILE).exists();
            let files = ProcessFiles { data: process_folder.own_file("state"), ..self.files(&process_folder) };
            let configured = match keys::role(subject.actor_kind) {
                Role::Operator => processes::operator(files, &self.addresses),
                _ => processes::client(files, &self.addresses),
            };
            let repository = self.repository();
            let gated = self.source(&process_folder);
            let known = sandbox.map(|_| (repository, RepositoryAddress(gated.display().to_string())));
            let client = ClientConfig {
                repositories: known.into_iter().collect(),
                authenticator: if has_authenticator {
                    process_folder.own_file(authenticator::FILE)
                } else {
                    PathBuf::new()
                },
                ..configured
            };
            write_private(&process_folder.full_path("client.toml"), &config::print(&client)?)?;
            let is_service = keys::role(subject.actor_kind) == Role::Runner
                || shape.crew.iter().any(|(name, _)| name == subject.subject_id.as_str());
            if is_service && let Some((sandbox, address)) = sandbox.zip(diagnostics.next()) {
                let service = runner::config(client.clone(), sandbox.clone(), *address);
                write_private(&process_folder.full_path("runner.toml"), &config::print(&service)?)?;
            }
            if keys::role(subject.actor_kind) == Role::Gate {
                let gate = processes::gate(client, self.repository(), self.ports.gate);
                write_private(&process_folder.full_path("gate.toml"), &config::print(&gate)?)?;
            }
        }
        Ok(())
    }
}

/// The rules of a development organism's sentinel. They allow actions on refs of its repositories, and changes to
/// the organism.
fn development_rules(genesis: &GenesisV1) -> SentinelRules {
    let scopes = genesis.subjects.iter().flat_map(|subject| &subject.scopes);
    let mut allowed = all_refs(scopes.map(|it| it.as_str()).filter(|it| *it != ORGANISM_REALM));
    allowed.extend(own_resources());
    allowed.sort();
    allowed.dedup();
    SentinelRules { allowed, forbidden: Vec::new(), demotes: true }
}

fn write_private(path: &Path, text: &str) -> Result<(), Failure> {
    Ok(file::create_file(path, text.as_bytes(), Access::Private)?)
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
    let ports = Ports::free(1, 0, 0)?;
    ports.nodes.into_iter().next().ok_or_else(|| {
        let none = std::io::Error::from(ErrorKind::AddrInUse);
        no_ports(&none)
    })
}

/// Free addresses for every process.
struct Ports {
    nodes: Vec<Listen>,
    /// Addresses for ballots and diagnostics of each verifier.
    verifiers: Vec<[SocketAddr; 2]>,
    /// Addresses of the sentinel: for nodes and operators, and for diagnostics.
    sentinel: [SocketAddr; 2],
    /// Addresses of the actuator: RED line, hold line and diagnostics.
    actuator: [SocketAddr; 3],
    /// Address for diagnostics of the gate's service.
    gate: SocketAddr,
    /// The diagnostics of each runner, worker and reviewer.
    runners: Vec<SocketAddr>,
}

impl Ports {
    /// Gives each listener the address of its host. Diagnostics stay on the loopback address.
    fn move_to_hosts(&mut self, roster: &RosterV1, host_of: HostOf) {
        for (node, listen) in roster.nodes.iter().zip(&mut self.nodes) {
            listen.peers.set_ip(host_of(node.name.as_str()));
            listen.clients.set_ip(host_of(node.name.as_str()));
        }
        for (verifier, [ballots, _]) in roster.verifiers.iter().zip(&mut self.verifiers) {
            ballots.set_ip(host_of(verifier.verifier_id.as_str()));
        }
        self.sentinel[0].set_ip(host_of(roster.sentinel.name.as_str()));
        for line in &mut self.actuator[..2] {
            line.set_ip(host_of(roster.actuator.name.as_str()));
        }
    }

    /// Finds free ports.
    fn free(nodes: usize, verifiers: usize, crew: usize) -> Result<Ports, Failure> {
        let addresses = free_addresses(3 * nodes + 2 * verifiers + 7 + crew)?;
        let (of_nodes, rest) = addresses.split_at(3 * nodes);
        let (of_verifiers, rest) = rest.split_at(2 * verifiers);
        let listen = |three: &[SocketAddr]| Listen { peers: three[0], clients: three[1], diagnostics: three[2] };
        Ok(Ports {
            nodes: of_nodes.chunks_exact(3).map(listen).collect(),
            verifiers: of_verifiers.chunks_exact(2).map(|two| [two[0], two[1]]).collect(),
            sentinel: [rest[0], rest[1]],
            actuator: [rest[2], rest[3], rest[4]],
            gate: rest[5],
            runners: rest[6..].to_vec(),
        })
    }
}

/// Finds loopback addresses with free ports. They differ from each other, and from those of every call in the last
/// minute, whose processes may not have started yet.
///
/// # Errors
/// [`Failure`] if there are too few free ports.
pub fn free_addresses(count: usize) -> Result<Vec<SocketAddr>, Failure> {
    let mut rng = world::rng();
    let mut addresses = Vec::with_capacity(count);
    let mut last = std::io::Error::from(ErrorKind::AddrInUse);
    for _ in 0..TRIES_MAX {
        if addresses.len() == count {
            return Ok(addresses);
        }
        let offset = rng.next_u32() % u32::from(PORT_RANGE.end - PORT_RANGE.start);
        let port = PORT_RANGE.start + u16::try_from(offset).unwrap_or_default();
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        match reserve(address) {
            Ok(()) => addresses.push(address),
            Err(error) => last = error,
        }
    }
    Err(no_ports(&last))
}

/// Reserves a free address for a minute, also beyond the end of this process. It leaves a connection in the state
/// `TIME_WAIT` there. Then only a socket with `SO_REUSEADDR` can bind the address. Listeners have that option, and the
/// probe in the first line does not.
fn reserve(address: SocketAddr) -> std::io::Result<()> {
    TcpSocket::new_v4()?.bind(address)?;
    let listener = TcpListener::bind(address)?;
    // A new network namespace, such as that of a chaos run, has no loopback yet, and no other organism either.
    if let Ok(_client) = TcpStream::connect(address) {
        // The end that closes first gets that state.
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
