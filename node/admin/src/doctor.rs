//! `redlatch doctor`: says what is wrong on this host, and what to do about it.
//!
//! ```text
//!   configurations in the folder ─▶ files, folders, addresses ─┐
//!                └─▶ processes that they call, in parallel ────┴▶ facts ─▶ judge ─▶ findings, the worst first
//! ```
//!
//! It changes nothing. It also works before the journal has begun, and while all other hosts are down.

pub(crate) mod configuration;
mod host;
mod judge;
mod peers;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::Args;
use futures::future::join_all;
use redlatch_client::Failure;
use redlatch_client::answer::{AskedPeer, Decimal, Diagnosis, Severity, Trouble};
use redlatch_link::transport::Credentials;
use redlatch_link::{Role, world};
use redlatch_terminal::Done;
use redlatch_terminal::output::{self, Format};

use configuration::{Called, Configuration};
use judge::{Contact, HostFacts, PeerFacts};

/// Something is wrong.
const EXIT_TROUBLES: u8 = 1;

/// Options of `redlatch doctor`.
#[derive(Args)]
pub struct Doctor {
    /// Folder with the configuration of this host.
    #[arg(long, value_name = "DIR", default_value = "/etc/redlatch")]
    folder: PathBuf,
}

/// Runs `redlatch doctor`.
pub async fn run(arguments: &Doctor, format: Format) -> Done {
    let folder = &arguments.folder;
    let mut troubles = Vec::new();
    let mut configurations = Vec::new();
    for (name, found) in configuration::find(folder) {
        match found {
            Ok(configuration) => configurations.push(configuration),
            Err(failure) => troubles.push(unreadable(name, &failure)),
        }
    }
    if configurations.is_empty() && troubles.is_empty() {
        troubles.push(not_installed(folder));
    }
    let (hosts, peers) = examine(&configurations).await;
    let now_ms = world::now_unix_ms();
    troubles.extend(hosts.iter().flat_map(|it| judge::host(it, now_ms)));
    troubles.extend(peers.iter().filter_map(judge::peer));
    troubles.sort();
    troubles.dedup();
    let healthy = troubles.is_empty();
    let diagnosis = Diagnosis {
        folder: folder.display().to_string(),
        healthy,
        troubles,
        peers: peers.into_iter().map(asked_peer).collect(),
    };
    output::print(format, &diagnosis, text)?;
    Ok(if healthy { 0 } else { EXIT_TROUBLES })
}

/// Gathers all facts. Everything that may take time happens at the same time.
async fn examine(configurations: &[Configuration]) -> (Vec<HostFacts>, Vec<PeerFacts>) {
    let mut hosts = Vec::new();
    // Several configurations of a host may call the same process.
    let mut called: BTreeMap<Called, Option<Credentials>> = BTreeMap::new();
    for configuration in configurations {
        let (facts, credentials) = host::inspect(configuration);
        hosts.push(facts);
        let own_role = credentials.as_ref().map(|it| it.identity().role);
        let calls = match &credentials {
            Some(own) => configuration.current_calls(own).await,
            None => configuration.calls(),
        };
        let calls = calls.into_iter();
        for process in calls.filter(|it| is_admitted(own_role, it.role)) {
            let known = called.entry(process).or_default();
            *known = known.take().or_else(|| credentials.clone());
        }
    }
    let peers = called.into_iter().map(|(it, own)| peers::ask(it, own));
    let own = configurations.iter().map(host::ask);
    let (peers, own) = futures::join!(join_all(peers), join_all(own));
    for (facts, (readiness, start)) in hosts.iter_mut().zip(own) {
        facts.readiness = readiness;
        facts.start = start;
    }
    (hosts, peers)
}

/// Whether a process admits callers with this role. The actuator's hold line admits only gates and operators, but the
/// configuration of every subject names it.
fn is_admitted(caller: Option<Role>, called: Role) -> bool {
    called != Role::Actuator || !matches!(caller, Some(Role::Client | Role::Runner))
}

fn unreadable(file: &str, failure: &Failure) -> Trouble {
    let next = failure.hint.clone();
    Trouble {
        severity: Severity::Broken,
        place: file.to_owned(),
        what: failure.text.clone(),
        next: next.unwrap_or_else(|| format!("correct {file}")),
    }
}

fn not_installed(folder: &Path) -> Trouble {
    let next = match folder.join("keys").is_dir() {
        true => "run `redlatch install` with the bundle that the root has signed",
        false => "run `redlatch enrol` on this host, or name another folder with --folder",
    };
    Trouble {
        severity: Severity::Broken,
        place: "host".to_owned(),
        what: format!("{} has no configuration", folder.display()),
        next: next.to_owned(),
    }
}

fn asked_peer(facts: PeerFacts) -> AskedPeer {
    let (answered, build_id, clock_skew_ms) = match facts.contact {
        Contact::Answered {
            build_id,
            clock_skew_ms,
        } => (true, build_id, clock_skew_ms),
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

fn text(diagnosis: &Diagnosis) -> String {
    let mut text = match diagnosis.healthy {
        true => format!("nothing is wrong in {}\n", diagnosis.folder),
        false => {
            let rows = diagnosis.troubles.iter().flat_map(|it| {
                let severity = it.severity.word().to_owned();
                let next = format!("next: {}", it.next);
                [
                    vec![severity, it.place.clone(), it.what.clone()],
                    vec![String::new(), String::new(), next],
                ]
            });
            output::table(&["STATE", "WHERE", "WHAT"], &rows.collect::<Vec<_>>())
        }
    };
    if diagnosis.peers.is_empty() {
        return text;
    }
    let rows = diagnosis.peers.iter().map(|it| {
        let build = it.build_id.as_ref().and_then(|it| it.get(..12));
        let skew = it.clock_skew_ms.map(|it| format!("{it} ms"));
        let answers = if it.answered { "yes" } else { "no" };
        vec![
            it.name.clone(),
            it.address.clone(),
            answers.to_owned(),
            build.unwrap_or("-").to_owned(),
            skew.unwrap_or_else(|| "-".to_owned()),
        ]
    });
    let headings = ["PEER", "ADDRESS", "ANSWERS", "BUILD", "CLOCK"];
    text.push('\n');
    text.push_str(&output::table(&headings, &rows.collect::<Vec<_>>()));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn completes_without_any_configuration() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let arguments = Doctor {
            folder: folder.path().to_owned(),
        };
        let code = run(&arguments, Format::Json).await.expect("an answer");
        assert_eq!(code, EXIT_TROUBLES);
        assert!(not_installed(folder.path()).next.contains("redlatch enrol"));
    }

    #[test]
    fn asks_the_actuator_only_for_callers_that_it_admits() {
        assert!(!is_admitted(Some(Role::Client), Role::Actuator));
        assert!(is_admitted(Some(Role::Operator), Role::Actuator));
        assert!(is_admitted(Some(Role::Sentinel), Role::Actuator));
        assert!(is_admitted(Some(Role::Client), Role::Sentinel));
    }

    #[test]
    fn shows_each_finding_with_its_next_step() {
        let trouble = |severity, what: &str| Trouble {
            severity,
            place: "node.toml".to_owned(),
            what: what.to_owned(),
            next: "repair it".to_owned(),
        };
        let mut troubles = vec![trouble(Severity::Soon, "a"), trouble(Severity::Broken, "b")];
        troubles.sort();
        let shown = text(&Diagnosis {
            folder: "/etc/redlatch".to_owned(),
            healthy: false,
            troubles,
            peers: Vec::new(),
        });
        let words: Vec<&str> = shown.split_whitespace().collect();
        let found = "broken node.toml b next: repair it soon node.toml a next: repair it";
        assert!(words.join(" ").ends_with(found), "{shown}");
    }
}
