//! The configuration files of the sentinel and the actuator: `sentinel.toml` and `actuator.toml`.
//!
//! This tool does not depend on the crates of the two processes, so it has its own types for their files. Each
//! process's command `config check` validates the files. Missing keys get the default of the process.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use redlatch_base::transport::Tls;
use redlatch_client::config::is_unset;
use redlatch_types::records::{CALLS, DEMOTION_SIGNAL, ORGANISM_REALM, RELEASES};
use redlatch_types::sentinel_rules::EVERY_ADDED;
use serde::Serialize;

use super::process::{MemberAddresses, ProcessFiles};
use crate::found::plan::SentinelRules;

/// The sentinel's configuration file.
#[derive(Serialize)]
pub(crate) struct SentinelToml {
    data: PathBuf,
    genesis: PathBuf,
    policy: PathBuf,
    #[serde(skip_serializing_if = "is_unset")]
    builds: PathBuf,
    actuator: String,
    nodes: BTreeMap<String, String>,
    keys: SentinelKeys,
    listen: SentinelListen,
    rules: SentinelRules,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    signals: Vec<SignalEntry>,
    tls: Tls,
}

/// An entry of `[[signals]]`.
#[derive(Default, Serialize)]
pub(crate) struct SignalEntry {
    name: &'static str,
}

/// The signals of a sentinel with these rules: the demotion signal if `demotes` is set, and otherwise none.
pub(crate) fn signals(rules: &SentinelRules) -> Vec<SignalEntry> {
    Vec::from_iter(rules.demotes.then_some(SignalEntry { name: DEMOTION_SIGNAL }))
}

#[derive(Serialize)]
struct SentinelKeys {
    sentinel: PathBuf,
}

#[derive(Serialize)]
struct SentinelListen {
    service: SocketAddr,
    diagnostics: SocketAddr,
}

/// The actuator's configuration file.
#[derive(Serialize)]
pub(crate) struct ActuatorToml {
    data: PathBuf,
    genesis: PathBuf,
    policy: PathBuf,
    #[serde(skip_serializing_if = "is_unset")]
    builds: PathBuf,
    nodes: BTreeMap<String, String>,
    keys: ActuatorKeys,
    listen: ActuatorListen,
    tls: Tls,
}

#[derive(Serialize)]
struct ActuatorKeys {
    actuator: PathBuf,
}

#[derive(Serialize)]
struct ActuatorListen {
    red: SocketAddr,
    hold: SocketAddr,
    diagnostics: SocketAddr,
}

/// The parts of the organism itself that people may change.
const OWN_PARTS: [&str; 8] = ["constitution", "effects", "grants", "grounds", "keys", "mode", "roster/", "subjects"];

/// The organism's own resources, written as rules of the sentinel. The sentinel must allow them, because resets and
/// changes of the rules act on them.
pub(crate) fn own_resources() -> [String; 8] {
    OWN_PARTS.map(|part| format!("{ORGANISM_REALM}:{part}"))
}

/// The sentinel's rules that allow every branch and tag of these repositories, and of those that persons add. They also allow
/// the calls and releases of every effector that persons admit.
pub(crate) fn all_refs<'a>(repositories: impl Iterator<Item = &'a str>) -> Vec<String> {
    let starts = repositories.map(|it| format!("{it}:")).chain([EVERY_ADDED.to_owned()]);
    starts
        .flat_map(|start| ["heads", "tags"].map(|kind| format!("{start}refs/{kind}/")))
        .chain([CALLS, RELEASES].map(|it| format!("{EVERY_ADDED}{it}")))
        .collect()
}

/// Configures the sentinel. The other parties call it at `service`.
pub(crate) fn sentinel(
    files: ProcessFiles,
    addresses: &MemberAddresses,
    rules: SentinelRules,
    service: SocketAddr,
    diagnostics: SocketAddr,
) -> SentinelToml {
    SentinelToml {
        data: files.data,
        genesis: files.genesis,
        policy: files.policy,
        builds: files.builds,
        actuator: addresses.red_line.clone(),
        nodes: addresses.nodes.clone(),
        keys: SentinelKeys { sentinel: files.keys.join("signing.key") },
        listen: SentinelListen { service, diagnostics },
        signals: signals(&rules),
        // The sentinel's section `[rules]` has no key `demotes`, and `false` is not written. `signals` above has
        // this setting.
        rules: SentinelRules { demotes: false, ..rules },
        tls: files.tls,
    }
}

/// Configures the actuator. `red` and `hold` are the listen addresses of its RED line and its hold line.
pub(crate) fn actuator(
    files: ProcessFiles,
    addresses: &MemberAddresses,
    red: SocketAddr,
    hold: SocketAddr,
    diagnostics: SocketAddr,
) -> ActuatorToml {
    ActuatorToml {
        data: files.data,
        genesis: files.genesis,
        policy: files.policy,
        builds: files.builds,
        nodes: addresses.nodes.clone(),
        keys: ActuatorKeys { actuator: files.keys.join("signing.key") },
        listen: ActuatorListen { red, hold, diagnostics },
        tls: files.tls,
    }
}
