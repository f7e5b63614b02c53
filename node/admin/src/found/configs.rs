//! The configuration of each process, from addresses, files and pins.
//!
//! ```text
//!   development: free loopback ports, one folder ─┐
//!   production: plan and certificates of a bundle ┴▶ Addresses, ProcessFiles ─▶ node.toml, verifier.toml …
//! ```
//!
//! `redlatch init --dev` and `redlatch install` use the same functions.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use redlatch_client::Failure;
use redlatch_client::config::{ClientConfig, MissionSources, is_unset};
use redlatch_gate::config::GateConfig;
use redlatch_link::config;
use redlatch_link::exit::ExitCode;
use redlatch_link::transport::Tls;
use redlatch_model::config::{
    ArchiveConfig, DiskConfig, KeyFiles, Listen, NodeConfig, TimingConfig,
};
use redlatch_service::logs::Logs;
use redlatch_types::Digest;

use super::bundle::Bundle;
use super::enrolment::{Enrolment, PartyRole};
use super::plan::Plan;
use super::{certificates, genesis};
use crate::found::init::{stops, verifiers};

/// Pinned public keys of all seats: the section `[tls.pins]`.
pub(crate) type Pins = BTreeMap<String, Vec<String>>;

/// The files of one process, as its configuration names them.
pub(crate) struct ProcessFiles {
    /// Folder of the store, or of a client's state.
    pub(crate) data: PathBuf,
    pub genesis: PathBuf,
    pub(crate) policy: PathBuf,
    /// Folder with the signing keys.
    pub keys: PathBuf,
    /// The list of allowed builds. Empty if every build may run.
    pub(crate) builds: PathBuf,
    pub tls: Tls,
}

/// The addresses at which the processes reach each other, as `host:port`.
pub(crate) struct Addresses {
    /// Nodes, for other nodes, by name.
    pub peers: BTreeMap<String, String>,
    /// Nodes, for all other callers, by name.
    pub nodes: BTreeMap<String, String>,
    /// Verifiers by name.
    pub verifiers: BTreeMap<String, String>,
    pub sentinel: String,
    /// The actuator, for the sentinel.
    pub(crate) red_line: String,
    /// The actuator, for gates and operators.
    pub(crate) hold_line: String,
}

impl Addresses {
    /// The addresses of a production organism: the enrolled hosts, with the ports of docs/operate/deployment.md.
    fn of_plan(plan: &Plan) -> Addresses {
        let only = |role, port| {
            let addresses = seat_addresses(plan, role, port);
            addresses.into_values().next().unwrap_or_default()
        };
        Addresses {
            peers: seat_addresses(plan, PartyRole::Node, port::NODE_PEERS),
            nodes: seat_addresses(plan, PartyRole::Node, port::NODE_CLIENTS),
            verifiers: seat_addresses(plan, PartyRole::Verifier, port::VERIFIER),
            sentinel: only(PartyRole::Sentinel, port::SENTINEL),
            red_line: only(PartyRole::Actuator, port::RED_LINE),
            hold_line: only(PartyRole::Actuator, port::HOLD_LINE),
        }
    }
}

/// The ports of production hosts, as in docs/operate/deployment.md.
mod port {
    pub(super) const NODE_PEERS: u16 = 7400;
    pub(super) const NODE_CLIENTS: u16 = 7401;
    pub(super) const NODE_DIAGNOSTICS: u16 = 7402;
    pub(super) const VERIFIER: u16 = 7500;
    pub(super) const VERIFIER_DIAGNOSTICS: u16 = 7501;
    pub(super) const SENTINEL: u16 = 7600;
    pub(super) const SENTINEL_DIAGNOSTICS: u16 = 7601;
    pub(super) const RED_LINE: u16 = 7700;
    pub(super) const HOLD_LINE: u16 = 7701;
    pub(super) const ACTUATOR_DIAGNOSTICS: u16 = 7702;
    pub(super) const GATE_DIAGNOSTICS: u16 = 7802;
}

/// `host:port` of all seats with this role, by name.
fn seat_addresses(plan: &Plan, role: PartyRole, port: u16) -> BTreeMap<String, String> {
    let seats = plan.parties.iter().filter(|party| party.role == role);
    seats
        .map(|party| (party.name.clone(), format!("{}:{port}", party.address)))
        .collect()
}

/// Configures the node `name`.
pub(crate) fn node(
    name: &str,
    files: ProcessFiles,
    addresses: &Addresses,
    listen: Listen,
) -> NodeConfig {
    let mut peers = addresses.peers.clone();
    peers.remove(name);
    NodeConfig {
        data: files.data,
        genesis: files.genesis,
        number: 0,
        rejoin: false,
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
        logs: Logs {
            filter: "info,openraft=warn".to_owned(),
            ..Logs::default()
        },
        tls: files.tls,
    }
}

/// Configures the command-line tool for one subject.
pub(crate) fn client(files: ProcessFiles, addresses: &Addresses) -> ClientConfig {
    ClientConfig {
        genesis: files.genesis,
        policy: files.policy,
        signing_key: files.keys.join("signing.key"),
        nodes: addresses.nodes.clone(),
        verifiers: BTreeMap::new(),
        sentinel: addresses.sentinel.clone(),
        actuator: addresses.hold_line.clone(),
        authenticator: PathBuf::new(),
        state: files.data,
        backup: PathBuf::new(),
        missions: MissionSources::default(),
        tls: files.tls,
    }
}

/// Configures the command-line tool for an operator, who can also recover a lost journal.
pub(crate) fn operator(files: ProcessFiles, addresses: &Addresses) -> ClientConfig {
    ClientConfig {
        verifiers: addresses.verifiers.clone(),
        ..client(files, addresses)
    }
}

/// Configures the gate of a repository, based on the client configuration of its subject.
pub(crate) fn gate(
    client: ClientConfig,
    repository: String,
    diagnostics: SocketAddr,
) -> GateConfig {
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

/// What only the host of a party knows.
pub(crate) struct HostSettings {
    /// Folder of the process's store, or of a client's state.
    pub(crate) data: PathBuf,
    /// The address on which a seat accepts calls from other hosts.
    pub(crate) listen: IpAddr,
    /// The repository that a verifier judges or a gate protects. Without it, the first one of the plan.
    pub repository: Option<Repository>,
}

/// A repository, as the option `--repository` names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Repository {
    pub name: String,
    /// Path or URL from which a verifier fetches candidates.
    pub(crate) source: PathBuf,
}

/// Prints the configuration files of a production party, each with its name.
///
/// # Errors
/// [`Failure`] if a key in the plan is invalid, or if the plan does not have the chosen repository.
pub(crate) fn print(
    party: &Enrolment,
    bundle: &Bundle,
    host: &HostSettings,
) -> Result<Vec<(&'static str, String)>, Failure> {
    let addresses = Addresses::of_plan(&bundle.plan);
    let files = files(party, bundle, host)?;
    let name = party.name.as_str();
    let public = |port| SocketAddr::new(host.listen, port);
    let local = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let (file, text) = match party.role {
        PartyRole::Node => {
            let listen = Listen {
                peers: public(port::NODE_PEERS),
                clients: public(port::NODE_CLIENTS),
                diagnostics: local(port::NODE_DIAGNOSTICS),
            };
            let made = node(name, files, &addresses, listen);
            ("node.toml", config::print(&made)?)
        }
        PartyRole::Verifier => {
            let listen = [public(port::VERIFIER), local(port::VERIFIER_DIAGNOSTICS)];
            let candidates = verifiers::Candidates {
                repository: repository(&bundle.plan, host)?,
                source: source(host),
            };
            let signed = &bundle.genesis;
            let made = verifiers::config(name, files, &addresses, signed, candidates, listen);
            ("verifier.toml", with_advice(&config::print(&made)?, host))
        }
        PartyRole::Sentinel => {
            let listen = [public(port::SENTINEL), local(port::SENTINEL_DIAGNOSTICS)];
            let rules = bundle.plan.sentinel.clone();
            let made = stops::sentinel(files, &addresses, rules, listen);
            ("sentinel.toml", config::print(&made)?)
        }
        PartyRole::Actuator => {
            let (red, hold) = (public(port::RED_LINE), public(port::HOLD_LINE));
            let listen = [red, hold, local(port::ACTUATOR_DIAGNOSTICS)];
            let made = stops::actuator(files, &addresses, listen);
            ("actuator.toml", config::print(&made)?)
        }
        PartyRole::Gate => {
            let client = client(files, &addresses);
            let text = config::print(&client)?;
            let repository = repository(&bundle.plan, host)?;
            let gate = gate(client, repository, local(port::GATE_DIAGNOSTICS));
            let gate = with_checksum(&config::print(&gate)?);
            return Ok(vec![
                ("client.toml", with_checksum(&text)),
                ("gate.toml", gate),
            ]);
        }
        PartyRole::Operator => {
            let made = operator(files, &addresses);
            ("client.toml", config::print(&made)?)
        }
        PartyRole::Agent | PartyRole::Runner | PartyRole::Person => {
            let made = client(files, &addresses);
            ("client.toml", config::print(&made)?)
        }
    };
    Ok(vec![(file, with_checksum(&text))])
}

/// The files of a production party, relative to the folder of its configuration.
fn files(party: &Enrolment, bundle: &Bundle, host: &HostSettings) -> Result<ProcessFiles, Failure> {
    let has_builds = builds(&bundle.plan, party.role).is_some();
    Ok(ProcessFiles {
        data: host.data.clone(),
        genesis: "./genesis.cbor".into(),
        policy: "./trust-policy.txt".into(),
        keys: "./keys".into(),
        builds: match has_builds {
            true => "./builds.txt".into(),
            false => PathBuf::new(),
        },
        tls: Tls {
            organism: bundle.genesis.organism_id().to_string(),
            certificate: "./tls/tls.pem".into(),
            key: "./tls/tls.key".into(),
            authority: "./tls/ca.pem".into(),
            pins: pins(bundle)?,
        },
    })
}

/// The pins of all seats. [`Bundle::read`] has checked that each certificate has the enrolled key.
fn pins(bundle: &Bundle) -> Result<Pins, Failure> {
    let seats = bundle.plan.parties.iter().filter(|it| it.role.has_seat());
    let pin = |party: &Enrolment| -> Result<(String, Vec<String>), Failure> {
        let key = Digest::of(&certificates::public_key(party)?);
        Ok((party.party(), vec![key.to_string()]))
    };
    seats.map(pin).collect()
}

/// The list of allowed builds, for processes that read one. `None` if every build may run.
pub(crate) fn builds(plan: &Plan, role: PartyRole) -> Option<String> {
    match role {
        PartyRole::Sentinel | PartyRole::Actuator => genesis::builds(plan, role),
        _ => None,
    }
}

/// The name of the repository that a verifier judges or a gate protects.
fn repository(plan: &Plan, host: &HostSettings) -> Result<String, Failure> {
    let Some(chosen) = &host.repository else {
        return Ok(plan.repositories.first().cloned().unwrap_or_default());
    };
    if plan.repositories.contains(&chosen.name) {
        return Ok(chosen.name.clone());
    }
    let text = format!("the organism has no repository named {}", chosen.name);
    Err(Failure::new(ExitCode::Usage, text).hint(format!(
        "choose one of these: {}",
        plan.repositories.join(", ")
    )))
}

fn source(host: &HostSettings) -> PathBuf {
    let chosen = host.repository.as_ref();
    chosen.map(|it| it.source.clone()).unwrap_or_default()
}

/// Adds comments to the configuration of a verifier that cannot judge anything yet.
fn with_advice(text: &str, host: &HostSettings) -> String {
    const REJECTS: &str = "evaluators = []\n";
    const GIT: &str = "[evaluate.git]\n";
    let advice = "# This verifier rejects every intent until `source` and `runner_keys` below are set. Then delete the \
                  next line.\n";
    let text = text.replacen(REJECTS, &format!("{advice}{REJECTS}"), 1);
    if !is_unset(&source(host)) {
        return text;
    }
    let source = "# Path or URL from which candidates are fetched.\n# source = \"https://git.example/app.git\"\n";
    text.replacen(GIT, &format!("{GIT}{source}"), 1)
}

/// The first lines of each configuration file that `redlatch install` writes. The checksum follows.
const HEADER: &str = "# Written by redlatch install, which keeps this file once you have changed it.\n\
                      # SHA-256 of the other lines: ";

fn with_checksum(text: &str) -> String {
    format!("{HEADER}{}\n{text}", Digest::of(text.as_bytes()))
}

/// Whether a person has changed or written this configuration file.
pub(crate) fn is_edited(file: &[u8]) -> bool {
    let text = std::str::from_utf8(file).unwrap_or_default();
    let parts = text
        .strip_prefix(HEADER)
        .and_then(|rest| rest.split_once('\n'));
    parts.is_none_or(|(digest, rest)| Digest::of(rest.as_bytes()).to_string() != digest)
}
