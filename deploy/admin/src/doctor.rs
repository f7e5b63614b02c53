//! `redlatch doctor`: says what is wrong on this host, and what to do about it.
//!
//! ```text
//!   configurations in the folder ─▶ files, folders, addresses ─┐
//!                └─▶ processes that they call, in parallel ────┴▶ facts ─▶ judge ─▶ findings, the worst first
//! ```
//!
//! The command changes nothing. It also works before the journal has begun, and while all other hosts are down.

mod access;
mod account;
pub(crate) mod configuration;
mod host;
mod judge;
mod peers;
mod shared_pages;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use futures::future::join_all;
use redlatch_base::transport::Credentials;
use redlatch_base::{Role, world};
use redlatch_client::answer::{AskedPeer, Decimal, Diagnosis, DoctorFinding, Problem, ProblemEffect, Severity};
use redlatch_client::{Client, ClientConfig, Failure};

use configuration::{Configuration, PeerEndpoint};
use host::HostInspection;
use judge::{HostFacts, PeerContact, PeerFacts};

/// How long each party may take to answer the request for the organism's status.
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);

/// Options of `redlatch doctor`.
#[derive(Args)]
pub struct Doctor {
    /// Folder with the configuration of this host.
    #[arg(long, value_name = "DIR", default_value = "/etc/redlatch")]
    pub folder: PathBuf,
}

/// Examines this host, and asks the processes that it calls.
pub async fn diagnose(request: &Doctor) -> Diagnosis {
    let folder = &request.folder;
    let mut troubles = Vec::new();
    let mut configurations = Vec::new();
    // A verifier beside a node has a folder of its own.
    for (name, found) in [folder, &folder.join("verifier")].into_iter().flat_map(|it| configuration::find(it)) {
        match found {
            Ok(configuration) => configurations.push(configuration),
            Err(failure) => troubles.push(unreadable(name, &failure)),
        }
    }
    if configurations.is_empty() && troubles.is_empty() {
        troubles.push(not_installed(folder));
    }
    let (GatheredFacts { hosts, peers }, problems, firewall) = futures::join!(
        gather_facts(&configurations),
        organism_problems(&configurations),
        crate::firewall::trouble(folder)
    );
    troubles.extend(firewall);
    troubles.extend(problems.into_iter().flatten().filter_map(trouble_of));
    let now_ms = world::now_unix_ms();
    troubles.extend(hosts.iter().flat_map(|it| judge::host(it, now_ms)));
    troubles.extend(peers.iter().filter_map(judge::peer));
    troubles.sort();
    troubles.dedup();
    Diagnosis {
        folder: folder.display().to_string(),
        healthy: troubles.is_empty(),
        troubles,
        warnings: shared_pages::warnings(),
        peers: peers.into_iter().map(asked_peer).collect(),
    }
}

/// The problems that `redlatch status` would report. `None` if this host has no usable `client.toml`, or if the request
/// fails. Other findings then give the reason.
async fn organism_problems(configurations: &[Configuration]) -> Option<Vec<Problem>> {
    let client_config = configurations.iter().find(|it| it.kind.file == "client.toml")?;
    let client = Client::open(ClientConfig::read(&client_config.path).ok()?).ok()?;
    let client = client.without_storing().with_deadline(STATUS_TIMEOUT);
    Some(client.status().await.ok()?.problems)
}

/// `None` if the organism is only degraded, and so still works.
fn trouble_of(problem: Problem) -> Option<DoctorFinding> {
    (problem.effect < ProblemEffect::Attention).then(|| DoctorFinding {
        severity: Severity::Broken,
        place: "organism".to_owned(),
        what: problem.text,
        next: problem.next,
    })
}

struct GatheredFacts {
    hosts: Vec<HostFacts>,
    peers: Vec<PeerFacts>,
}

/// All requests that may take long run concurrently.
async fn gather_facts(configurations: &[Configuration]) -> GatheredFacts {
    let mut hosts = Vec::new();
    // Several configurations of a host may call the same process.
    let mut endpoints: BTreeMap<PeerEndpoint, Option<Credentials>> = BTreeMap::new();
    for configuration in configurations {
        let HostInspection { facts, credentials } = host::inspect(configuration);
        hosts.push(facts);
        let own_role = credentials.as_ref().map(|it| it.identity().role);
        let named_peers = match &credentials {
            Some(own) => configuration.current_peers(own).await,
            None => configuration.configured_peers(),
        };
        let is_agent = is_of_agent(&configuration.path);
        let named_peers = named_peers.into_iter().filter(|peer| !is_agent || peer.role != Role::Sentinel);
        for peer in named_peers.filter(|it| may_call(own_role, it.role)) {
            // Call the process with the first usable credentials among the configurations that name it.
            let chosen = endpoints.entry(peer).or_default();
            *chosen = chosen.take().or_else(|| credentials.clone());
        }
    }
    let peers = endpoints.into_iter().map(|(peer, credentials)| peers::ask(peer, credentials));
    let local =
        configurations.iter().zip(&mut hosts).map(|(configuration, facts)| host::add_slow_facts(configuration, facts));
    let (peers, _) = futures::join!(join_all(peers), join_all(local));
    GatheredFacts { hosts, peers }
}

/// Whether a configuration lies beside the keys of an agent. The sentinel is not tried with such a configuration,
/// because the sentinel's firewall keeps agents out.
fn is_of_agent(configuration: &Path) -> bool {
    let party = redlatch_base::file::read_file(&configuration.with_file_name("keys").join("party"));
    party.is_ok_and(|it| it.starts_with(b"agent/"))
}

/// Whether a process with the role `called` accepts this caller. The configuration of every subject has the address of
/// the actuator's hold line, but only gates and operators may call it.
fn may_call(caller: Option<Role>, called: Role) -> bool {
    called != Role::Actuator || !matches!(caller, Some(Role::Client | Role::Runner))
}

fn unreadable(file: &str, failure: &Failure) -> DoctorFinding {
    let next = failure.hint.clone();
    DoctorFinding {
        severity: Severity::Broken,
        place: file.to_owned(),
        what: failure.text.clone(),
        next: next.unwrap_or_else(|| format!("correct {file}")),
    }
}

fn not_installed(folder: &Path) -> DoctorFinding {
    let next = if folder.join("keys").is_dir() {
        "run `redlatch install` with the bundle that the root has signed; on a replaced host, with its act or admission"
    } else {
        "run `redlatch enrol` on this host, or name another folder with --folder"
    };
    DoctorFinding {
        severity: Severity::Broken,
        place: "host".to_owned(),
        what: format!("{} has no configuration", folder.display()),
        next: next.to_owned(),
    }
}

fn asked_peer(facts: PeerFacts) -> AskedPeer {
    let (answered, build_id, clock_skew_ms) = match facts.contact {
        PeerContact::Answered { build_id, clock_skew_ms } => (true, build_id, clock_skew_ms),
        _ => (false, None, None),
    };
    AskedPeer {
        name: facts.name,
        address: facts.address,
        answered,
        build_id,
        clock_skew_ms: clock_skew_ms.map(Decimal),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn completes_without_any_configuration() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let arguments = Doctor { folder: folder.path().to_owned() };
        assert!(!diagnose(&arguments).await.healthy);
        assert!(not_installed(folder.path()).next.contains("redlatch enrol"));
    }

    #[test]
    fn asks_the_actuator_only_for_callers_that_it_admits() {
        assert!(!may_call(Some(Role::Client), Role::Actuator));
        assert!(may_call(Some(Role::Operator), Role::Actuator));
        assert!(may_call(Some(Role::Sentinel), Role::Actuator));
        assert!(may_call(Some(Role::Client), Role::Sentinel));
    }
}
