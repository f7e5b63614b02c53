//! Renders the configuration files of one party, for `redlatch install` and for a development organism.
//!
//! ```text
//!   init --dev: free loopback ports, one folder ─┐
//!   install: a bundle, or an admission ──────────┴▶ OrganismSettings, HostSettings ─▶ render ─▶ ROLE.toml
//! ```

mod process;
pub(crate) mod runner;
pub(crate) mod stops;
pub(crate) mod verifiers;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use redlatch_base::config;
use redlatch_base::exit::ExitCode;
use redlatch_base::log_config::Logs;
use redlatch_base::transport::Tls;
use redlatch_client::Failure;
use redlatch_client::config::{ClientConfig, MissionSources, RepositoryAddress, is_unset};
use redlatch_gate::config::GateConfig;
use redlatch_model::config::{ArchiveConfig, DiskConfig, KeyFiles, Listen, NodeConfig, TimingConfig};
use redlatch_types::Digest;
use redlatch_types::records::Genesis;
use serde::Serialize;

use super::bundle::Bundle;
use super::enrolment::{Enrolment, PartyRole};
use super::plan::{Plan, SentinelRules};
use super::provider::ProviderSection;
use super::{certificates, genesis};
pub(crate) use crate::services::{EFFECTOR_FILE, FORGE_FILE};
pub(crate) use process::{MemberAddresses, ProcessFiles};
use verifiers::{ChosenRepositories, GitHost};

/// The configuration of the brain's service.
pub(crate) const BRAIN_FILE: &str = "brain.toml";

/// Pinned public keys of all roster members: the section `[tls.pins]`.
pub(crate) type MemberPins = BTreeMap<String, Vec<String>>;

impl MemberAddresses {
    /// The addresses of a production organism: the enrolled hosts, with the ports of docs/operate/deployment.md.
    fn of_plan(plan: &Plan) -> MemberAddresses {
        let only_address = |role, port| {
            let addresses = member_addresses(plan, role, port);
            addresses.into_values().next().unwrap_or_default()
        };
        MemberAddresses {
            peers: member_addresses(plan, PartyRole::Node, port::NODE_PEERS),
            nodes: member_addresses(plan, PartyRole::Node, port::NODE_CLIENTS),
            verifiers: member_addresses(plan, PartyRole::Verifier, port::VERIFIER),
            sentinel: only_address(PartyRole::Sentinel, port::SENTINEL),
            red_line: only_address(PartyRole::Actuator, port::RED_LINE),
            hold_line: only_address(PartyRole::Actuator, port::HOLD_LINE),
        }
    }
}

/// The ports of production hosts, as in docs/operate/deployment.md.
pub(crate) mod port {
    use super::PartyRole;

    pub(crate) const NODE_PEERS: u16 = 7400;
    pub(crate) const NODE_CLIENTS: u16 = 7401;
    pub(super) const NODE_DIAGNOSTICS: u16 = 7402;
    pub(crate) const VERIFIER: u16 = 7500;
    pub(super) const VERIFIER_DIAGNOSTICS: u16 = 7501;
    pub(crate) const SENTINEL: u16 = 7600;
    pub(super) const SENTINEL_DIAGNOSTICS: u16 = 7601;
    pub(crate) const RED_LINE: u16 = 7700;
    pub(crate) const HOLD_LINE: u16 = 7701;
    pub(super) const ACTUATOR_DIAGNOSTICS: u16 = 7702;
    pub(crate) const GATE_DIAGNOSTICS: u16 = 7802;
    pub(super) const RUNNER_DIAGNOSTICS: u16 = 7902;
    pub(super) const BRAIN: u16 = 7950;
    pub(super) const BRAIN_DIAGNOSTICS: u16 = 7952;

    /// The usual ports of a party with this role.
    pub(crate) fn of(role: PartyRole) -> &'static [u16] {
        match role {
            PartyRole::Node => &[NODE_PEERS, NODE_CLIENTS, NODE_DIAGNOSTICS],
            PartyRole::Verifier => &[VERIFIER, VERIFIER_DIAGNOSTICS],
            PartyRole::Sentinel => &[SENTINEL, SENTINEL_DIAGNOSTICS],
            PartyRole::Actuator => &[RED_LINE, HOLD_LINE, ACTUATOR_DIAGNOSTICS],
            PartyRole::Gate => &[GATE_DIAGNOSTICS],
            PartyRole::Runner => &[RUNNER_DIAGNOSTICS],
            PartyRole::Brain => &[BRAIN, BRAIN_DIAGNOSTICS],
            PartyRole::Agent | PartyRole::Operator | PartyRole::Person => &[],
        }
    }
}

#[derive(Clone, Copy)]
pub(crate) struct NodePorts {
    pub(crate) peers: u16,
    pub(crate) clients: u16,
}

impl NodePorts {
    pub(crate) const USUAL: NodePorts = NodePorts { peers: port::NODE_PEERS, clients: port::NODE_CLIENTS };
}

/// `host:port` of all roster members with this role, by name.
fn member_addresses(plan: &Plan, role: PartyRole, port: u16) -> BTreeMap<String, String> {
    let members = plan.parties.iter().filter(|party| party.role == role);
    members.map(|party| (party.name.clone(), format!("{}:{}", party.address, party.port(port)))).collect()
}

/// Configures the node `name`.
fn node(name: &str, files: ProcessFiles, addresses: &MemberAddresses, listen: Listen) -> NodeConfig {
    let mut peers = addresses.peers.clone();
    peers.remove(name);
    NodeConfig {
        data: files.data,
        genesis: files.genesis,
        number: 0,
        rejoin: false,
        quarantine: true,
        peers,
        verifiers: addresses.verifiers.clone(),
        sentinel: addresses.sentinel.clone(),
        keys: KeyFiles {
            log: files.keys.join("log.key"),
            cosigner: files.keys.join("cosigner.key"),
            record: files.keys.join("record.key"),
        },
        listen,
        timing: TimingConfig::default(),
        disk: DiskConfig::default(),
        archive: ArchiveConfig::default(),
        // openraft's informational messages are written for its developers.
        logs: Logs { filter: "info,openraft=warn".to_owned(), ..Logs::default() },
        tls: files.tls,
    }
}

/// Configures the command-line tool for one subject.
fn client(files: ProcessFiles, addresses: &MemberAddresses, host: &HostSettings) -> ClientConfig {
    ClientConfig {
        genesis: files.genesis,
        policy: files.policy,
        signing_key: files.keys.join("signing.key"),
        nodes: addresses.nodes.clone(),
        verifiers: BTreeMap::new(),
        sentinel: addresses.sentinel.clone(),
        actuator: addresses.hold_line.clone(),
        brain: host.brain.clone(),
        authenticator: host.authenticator.clone(),
        state: files.data,
        backup: PathBuf::new(),
        missions: MissionSources::default(),
        tls: files.tls,
        repositories: sources(host),
    }
}

/// Configures the gate of a repository, based on the client configuration of its subject.
fn gate(client: ClientConfig, repository: String, diagnostics: SocketAddr) -> GateConfig {
    GateConfig {
        repository,
        state: client.state,
        genesis: client.genesis,
        policy: client.policy,
        signing_key: client.signing_key,
        nodes: client.nodes,
        hold_line: client.actuator,
        diagnostics: diagnostics.to_string(),
        tls: client.tls,
        ..GateConfig::default()
    }
}

/// What only a party's host knows, or its administrator chooses.
pub(crate) struct HostSettings {
    /// Folder of the process's store, or of a client's state.
    pub(crate) data: PathBuf,
    /// The address on which the process accepts calls from other hosts.
    pub(crate) listen: IpAddr,
    /// The repositories that a verifier judges, or the one that a gate protects. If the list is empty, the
    /// organism's first repository is used.
    pub repositories: Vec<RepositorySource>,
    /// The git hosts from which a verifier fetches the repositories that persons add later.
    pub(crate) git_hosts: Vec<GitHost>,
    /// The address for diagnostics, if it is not the usual one.
    pub(crate) diagnostics: Option<SocketAddr>,
    /// The ports on which the process accepts calls, in the order of its `[listen]`. Empty for the usual ports.
    pub(crate) ports: Vec<u16>,
    /// `host:port` of the brain's service, for its callers. Can be empty.
    pub(crate) brain: String,
    /// A person's software authenticator. Empty in production.
    pub(crate) authenticator: PathBuf,
    /// `None` if the party has no runner service.
    pub(crate) runner: Option<RunnerService>,
    /// If set, the agent runs this provider as a worker or reviewer.
    pub(crate) provider: Option<ProviderSection>,
}

#[derive(Clone)]
pub(crate) struct RunnerService {
    pub(crate) data: PathBuf,
    pub(crate) sandbox: runner::SandboxSection,
}

impl HostSettings {
    /// The addresses on which the process accepts calls. They have the host's `ports` if there are exactly `N`, and
    /// otherwise the usual ports.
    fn listeners<const N: usize>(&self, usual_ports: [u16; N]) -> [SocketAddr; N] {
        let ports = <[u16; N]>::try_from(self.ports.as_slice()).unwrap_or(usual_ports);
        ports.map(|port| SocketAddr::new(self.listen, port))
    }

    fn diagnostics_or(&self, usual_port: u16) -> SocketAddr {
        self.diagnostics.unwrap_or((Ipv4Addr::LOCALHOST, usual_port).into())
    }
}

/// What a host knows about its organism.
pub(crate) struct OrganismSettings<'a> {
    pub(crate) genesis: &'a Genesis,
    pub(crate) addresses: MemberAddresses,
    pub(crate) pins: MemberPins,
    /// The repositories among which a verifier or gate can choose.
    pub(crate) repositories: &'a [String],
    pub(crate) sentinel_rules: SentinelRules,
    /// The founding plan. `None` for an admitted party, and in a development organism.
    pub(crate) plan: Option<&'a Plan>,
    /// For an admitted node, its node id. For an admitted gate, the count of older gates, which is added to its
    /// diagnostics port. Otherwise 0.
    pub(crate) number: u64,
    /// Without the node's port offset.
    pub(crate) node_ports: NodePorts,
    /// If the party is an effector, the port on which it accepts calls.
    pub(crate) effector_port: Option<u16>,
}

impl OrganismSettings<'_> {
    /// The settings for a founding party.
    ///
    /// # Errors
    /// [`Failure`] if a key in the plan is invalid.
    pub(crate) fn of_bundle(bundle: &Bundle) -> Result<OrganismSettings<'_>, Failure> {
        Ok(OrganismSettings {
            genesis: &bundle.genesis,
            addresses: MemberAddresses::of_plan(&bundle.plan),
            pins: pins(bundle.plan.parties.iter())?,
            repositories: &bundle.plan.repositories,
            sentinel_rules: bundle.plan.sentinel.clone(),
            plan: Some(&bundle.plan),
            number: 0,
            node_ports: NodePorts::USUAL,
            effector_port: None,
        })
    }
}

/// A repository, as the option `--repository` names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RepositorySource {
    /// Its name in the organism.
    pub name: String,
    /// Path or URL from which a verifier fetches candidates.
    pub source: PathBuf,
}

/// The configuration files that `install` writes for a party, each with its name and a checksum.
///
/// # Errors
/// [`Failure`] if the organism does not have a chosen repository.
pub(crate) fn print(
    party: &Enrolment,
    organism: &OrganismSettings<'_>,
    host: &HostSettings,
) -> Result<Vec<(&'static str, String)>, Failure> {
    let rendered = render(party, files(party, organism, host), organism, host)?;
    Ok(rendered.into_iter().map(|(name, text)| (name, with_checksum(&text))).collect())
}

/// The name and the text of each configuration file of a party.
///
/// # Errors
/// [`Failure`] if the organism does not have a chosen repository.
pub(super) fn render(
    party: &Enrolment,
    files: ProcessFiles,
    organism: &OrganismSettings<'_>,
    host: &HostSettings,
) -> Result<Vec<(&'static str, String)>, Failure> {
    let addresses = &organism.addresses;
    let name = party.name.as_str();
    Ok(match party.role {
        PartyRole::Node => {
            let ports = organism.node_ports;
            let [peers, clients] = host.listeners([party.port(ports.peers), party.port(ports.clients)]);
            let listen =
                Listen { peers, clients, diagnostics: host.diagnostics_or(party.port(port::NODE_DIAGNOSTICS)) };
            let settings = NodeConfig { number: organism.number, ..node(name, files, addresses, listen) };
            vec![("node.toml", config::print(&settings)?)]
        }
        PartyRole::Verifier => {
            let [ballots] = host.listeners([party.port(port::VERIFIER)]);
            let diagnostics = host.diagnostics_or(party.port(port::VERIFIER_DIAGNOSTICS));
            let repositories = chosen_repositories(organism, host)?;
            let settings =
                verifiers::config(name, files, addresses, organism.genesis, repositories, ballots, diagnostics);
            vec![("verifier.toml", with_advice(&config::print(&settings)?))]
        }
        PartyRole::Sentinel => {
            let [service] = host.listeners([party.port(port::SENTINEL)]);
            let diagnostics = host.diagnostics_or(party.port(port::SENTINEL_DIAGNOSTICS));
            let settings = stops::sentinel(files, addresses, organism.sentinel_rules.clone(), service, diagnostics);
            vec![("sentinel.toml", config::print(&settings)?)]
        }
        PartyRole::Actuator => {
            let [red, hold] = host.listeners([party.port(port::RED_LINE), party.port(port::HOLD_LINE)]);
            let diagnostics = host.diagnostics_or(party.port(port::ACTUATOR_DIAGNOSTICS));
            vec![("actuator.toml", config::print(&stops::actuator(files, addresses, red, hold, diagnostics))?)]
        }
        PartyRole::Gate => {
            print_gate(ClientConfig { brain: String::new(), ..client(files, addresses, host) }, organism, host)?
        }
        PartyRole::Operator => {
            // An operator asks the verifiers during the recovery of a lost journal.
            let settings = ClientConfig { verifiers: addresses.verifiers.clone(), ..client(files, addresses, host) };
            vec![("client.toml", config::print(&settings)?)]
        }
        PartyRole::Brain => vec![(BRAIN_FILE, print_brain(files, organism, host)?)],
        PartyRole::Runner | PartyRole::Agent => print_runner(party, client(files, addresses, host), host)?,
        PartyRole::Person => vec![("client.toml", config::print(&client(files, addresses, host))?)],
    })
}

fn print_gate(
    client: ClientConfig,
    organism: &OrganismSettings<'_>,
    host: &HostSettings,
) -> Result<Vec<(&'static str, String)>, Failure> {
    let text = config::print(&client)?;
    // Each gate gets another diagnostics port, because several gates may share a host.
    let port = port::GATE_DIAGNOSTICS.saturating_add(organism.number.try_into().unwrap_or(0));
    let gate = gate(client, chosen_repositories(organism, host)?.repository, host.diagnostics_or(port));
    let mut printed = vec![("client.toml", text), ("gate.toml", config::print(&gate)?)];
    if let Some(port) = organism.effector_port {
        let listen = SocketAddr::new(host.listen, port);
        let text = format!("listen = \"{listen}\"\nactions = \"./actions\"\ncredentials = \"./credentials\"\n");
        printed.push((EFFECTOR_FILE, text));
    }
    Ok(printed)
}

/// The brain's configuration file. Missing keys get the service's default.
#[derive(Serialize)]
struct BrainToml {
    data: PathBuf,
    genesis: PathBuf,
    policy: PathBuf,
    nodes: BTreeMap<String, String>,
    repositories: BTreeMap<String, RepositoryAddress>,
    listen: BTreeMap<&'static str, SocketAddr>,
    tls: Tls,
}

fn print_brain(files: ProcessFiles, organism: &OrganismSettings<'_>, host: &HostSettings) -> Result<String, Failure> {
    // Called only to refuse a repository that the organism does not have.
    chosen_repositories(organism, host)?;
    let [clients] = host.listeners([port::BRAIN]);
    let diagnostics = host.diagnostics_or(port::BRAIN_DIAGNOSTICS);
    Ok(config::print(&BrainToml {
        data: files.data,
        genesis: files.genesis,
        policy: files.policy,
        nodes: organism.addresses.nodes.clone(),
        repositories: sources(host),
        listen: BTreeMap::from([("clients", clients), ("diagnostics", diagnostics)]),
        tls: files.tls,
    })?)
}

/// The path or URL of each of the host's repositories, by name. Leaves out the repositories without a source.
fn sources(host: &HostSettings) -> BTreeMap<String, RepositoryAddress> {
    let known = host.repositories.iter().filter(|it| !is_unset(&it.source));
    let address = |repository: &RepositorySource| RepositoryAddress(repository.source.display().to_string());
    known.map(|repository| (repository.name.clone(), address(repository))).collect()
}

/// The files of a runner or an agent: `client.toml` for the tool, and `runner.toml` if the party runs a service.
fn print_runner(
    party: &Enrolment,
    client: ClientConfig,
    host: &HostSettings,
) -> Result<Vec<(&'static str, String)>, Failure> {
    let diagnostics = host.diagnostics_or(party.port(port::RUNNER_DIAGNOSTICS));
    let mut printed = vec![("client.toml", config::print(&client)?)];
    if let Some(RunnerService { data, sandbox }) = host.runner.clone() {
        let service = runner::config(ClientConfig { state: data, ..client }, sandbox, diagnostics);
        let mut text = config::print(&service)?;
        if let Some(ProviderSection { role, section }) = &host.provider {
            text += &format!("\n{}", config::print(&BTreeMap::from([(role, section)]))?);
        }
        printed.push(("runner.toml", text));
    }
    Ok(printed)
}

/// The files of a party, relative to the folder of its configuration.
fn files(party: &Enrolment, organism: &OrganismSettings<'_>, host: &HostSettings) -> ProcessFiles {
    let has_builds = organism.plan.is_some_and(|it| builds(it, party.role).is_some());
    let only_if = |is_there: bool, path: &str| PathBuf::from(if is_there { path } else { "" });
    ProcessFiles {
        data: host.data.clone(),
        genesis: "./genesis.cbor".into(),
        policy: "./trust-policy.txt".into(),
        keys: "./keys".into(),
        builds: only_if(has_builds, "./builds.txt"),
        tls: Tls {
            organism: organism.genesis.organism_id().to_string(),
            certificate: "./tls/tls.pem".into(),
            key: "./tls/tls.key".into(),
            authority: "./tls/ca.pem".into(),
            pins: organism.pins.clone(),
            roster: only_if(organism.plan.is_none(), "./tls/roster.cbor"),
        },
    }
}

/// The roster members' pins. For a bundle, [`Bundle::read`] has checked that each certificate has the enrolled key.
pub(super) fn pins<'a>(parties: impl Iterator<Item = &'a Enrolment>) -> Result<MemberPins, Failure> {
    let members = parties.filter(|it| it.role.is_roster_member());
    let pin = |party: &Enrolment| -> Result<(String, Vec<String>), Failure> {
        let key = Digest::of(&certificates::public_key(party)?);
        Ok((party.party(), vec![key.to_string()]))
    };
    members.map(pin).collect()
}

/// The content of `builds.txt`, the list of allowed builds. `None` if every build may run, and for all roles except
/// sentinel and actuator, because only these two read that file.
pub(crate) fn builds(plan: &Plan, role: PartyRole) -> Option<String> {
    match role {
        PartyRole::Sentinel | PartyRole::Actuator => genesis::builds(plan, role),
        _ => None,
    }
}

/// The repositories that the host has chosen. A verifier judges all of them, and a gate protects the first one. Fails
/// if the organism does not have one of them.
fn chosen_repositories(organism: &OrganismSettings<'_>, host: &HostSettings) -> Result<ChosenRepositories, Failure> {
    let known = organism.repositories;
    let mut chosen = host.repositories.iter();
    if let Some(unknown) = chosen.clone().find(|it| !known.contains(&it.name)) {
        let text = format!("the organism has no repository named {}", unknown.name);
        return Err(Failure::new(ExitCode::Usage, text).hint(match known {
            [] => "name the place of later repositories with --fetch-from".to_owned(),
            _ => format!("choose one of these: {}", known.join(", ")),
        }));
    }
    let first = chosen.next();
    Ok(ChosenRepositories {
        repository: first.map(|it| &it.name).or(known.first()).cloned().unwrap_or_default(),
        source: first.map(|it| it.source.clone()).unwrap_or_default(),
        more: chosen.map(|repository| (repository.name.clone(), repository.source.clone())).collect(),
        hosts: host.git_hosts.clone(),
    })
}

/// Adds comments to the configuration of a verifier that cannot judge anything yet.
fn with_advice(text: &str) -> String {
    const REJECTS: &str = "evaluators = []\n";
    const GIT: &str = "[evaluate.git]\n";
    if !text.contains(REJECTS) {
        return text.to_owned();
    }
    let advice = "# This verifier rejects every intent until `source` below is set. Then delete the next line.\n";
    let text = text.replacen(REJECTS, &format!("{advice}{REJECTS}"), 1);
    let source = "# Path or URL from which candidates are fetched.\n# source = \"https://git.example/app.git\"\n";
    text.replacen(GIT, &format!("{GIT}{source}"), 1)
}

/// The first lines of each configuration file that `redlatch install` writes. The checksum follows.
const HEADER: &str = "# Written by redlatch install, which keeps this file once you have changed it.\n\
                      # SHA-256 of the other lines: ";

fn with_checksum(text: &str) -> String {
    format!("{HEADER}{}\n{text}", Digest::of(text.as_bytes()))
}

/// A file from [`print()`], in which these settings replace those with the same keys.
pub(crate) fn with_settings(printed: String, settings: &toml::Table) -> Result<String, Failure> {
    if settings.is_empty() {
        return Ok(printed);
    }
    let mut all = printed.parse::<toml::Table>().map_err(|error| Failure::new(ExitCode::Error, error.to_string()))?;
    all.extend(settings.clone());
    Ok(with_checksum(&config::print(&all)?))
}

/// Whether a person has changed or written this configuration file: its checksum is missing, or does not match.
pub(crate) fn is_edited(file: &[u8]) -> bool {
    let text = std::str::from_utf8(file).unwrap_or_default();
    let parts = text.strip_prefix(HEADER).and_then(|rest| rest.split_once('\n'));
    parts.is_none_or(|(digest, rest)| Digest::of(rest.as_bytes()).to_string() != digest)
}
