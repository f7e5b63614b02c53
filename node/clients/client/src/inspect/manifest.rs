//! Builds the organism's manifest: facts about the organism, and the agents that are connected at present.
//!
//! Each fact begins as `unknown`, and stays so if its source does not answer.

mod evidence;
mod parties;
mod work;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use redlatch_base::world;
use redlatch_proto::v1;
use redlatch_types::records::{CheckRule, Ingress, Text};
use redlatch_types::time::rfc3339;
use redlatch_types::{Canonical, Digest};

use crate::answer::{ConnectedAgent, Decimal, Fact, Manifest, NodeStatusView, OrganismStatus, json};
use crate::client::Client;
use crate::clone::{self, GatedRemote};
use crate::failure::Failure;
use crate::git::Git;
use crate::in_force::InForce;
use crate::inspect::health::ServiceObservations;
use crate::inspect::observe::{self, HealthFacts};

pub use work::{RepositoryGarden, WorkFacts};

/// How long each node, and the brain, may take.
const NODE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a repository may take to name its default branch.
const GIT_TIMEOUT: Duration = Duration::from_secs(3);
/// How many characters of an agent's activity text are sent. A node accepts 200 bytes, and a character takes at most
/// four.
const ACTIVITY_CHARS_MAX: usize = 50;

impl Client {
    /// Builds the manifest from the answers of all nodes and of the brain's service. A fact that they do not supply is
    /// `unknown`.
    ///
    /// # Errors
    /// [`Failure`] if no node accepts the caller.
    pub async fn manifest(&self) -> Result<Manifest, Failure> {
        let timeout = self.deadline().min(NODE_TIMEOUT);
        let client = &self.for_call().await?.with_deadline(timeout);
        let (facts, rules, work) =
            futures::join!(observe::facts(client), client.in_force(), Box::pin(WorkFacts::read(client)));
        let HealthFacts { mut status, observed } = facts?;
        let rules = rules.ok();
        status.judge(rules.as_ref(), &observed);
        let now_ms = world::now_unix_ms();
        Ok(assemble(&status, rules.as_ref(), &observed, now_ms).with_work(&work))
    }

    /// The manifest, with the branch that this clone lands on, and its repository's protected refs and checks.
    ///
    /// # Errors
    /// [`Failure`] if no node accepts the caller.
    pub async fn manifest_for_clone(&self, clone: &Path) -> Result<Manifest, Failure> {
        let (manifest, facts) = futures::join!(self.manifest(), of_clone(self, clone));
        let mut manifest = manifest?;
        manifest.facts.extend(facts);
        Ok(manifest.with_digest())
    }

    /// Tells the nodes what one connection of this subject is doing, so that manifests list it as present.
    ///
    /// `instance` identifies the connection. If `activity` is `None`, the connection has ended. Errors are ignored: a
    /// node that misses this call is updated by the next one.
    pub async fn announce(&self, instance: Digest, ingress: Ingress, activity: Option<&str>) {
        let connection = v1::Connection {
            instance: instance.0.to_vec(),
            ingress: ingress.word().to_owned(),
            activity: activity.unwrap_or_default().chars().take(ACTIVITY_CHARS_MAX).collect(),
            is_closed: activity.is_none(),
        };
        if let Ok(client) = self.for_call().await {
            client.nodes.presence(Some(connection), NODE_TIMEOUT).await;
        }
    }
}

impl Manifest {
    /// Sets `manifest_sha256` to the digest of the manifest's JSON, computed while that member is empty.
    fn with_digest(mut self) -> Manifest {
        self.manifest_sha256.clear();
        Manifest { manifest_sha256: Digest::of(json(&self).as_bytes()).to_string(), ..self }
    }

    /// The value of a fact, if it is fresh.
    pub fn fresh(&self, name: &str) -> Option<&str> {
        let fact = self.facts.iter().find(|fact| fact.name == name && fact.freshness == "fresh");
        fact?.value.as_deref()
    }
}

impl Fact {
    fn unknown(name: &str, source: &str) -> Fact {
        Fact {
            name: name.to_owned(),
            freshness: "unknown".to_owned(),
            value: None,
            source: source.to_owned(),
            revision: None,
            digest: None,
            age_ms: None,
        }
    }

    /// Makes the fact fresh, with a value that its source has just reported. `revision` is an epoch or the journal's
    /// size, for example. `record` is the digest of the record behind the value. If it is `None`, the value is hashed.
    fn with_value(self, value: String, revision: u64, record: Option<Digest>) -> Fact {
        Fact {
            freshness: "fresh".to_owned(),
            digest: Some(record.unwrap_or_else(|| Digest::of(value.as_bytes())).to_string()),
            value: Some(value),
            revision: Some(Decimal(revision)),
            age_ms: Some(Decimal(0)),
            ..self
        }
    }

    /// Like [`Fact::with_value`], for a source without revisions.
    fn without_revision(self, value: String) -> Fact {
        Fact { revision: None, ..self.with_value(value, 0, None) }
    }
}

/// Builds the manifest from a status on which `OrganismStatus::judge` has been called.
///
/// A node reports the `rules` only while it is in contact with a majority. So if `rules` is `None`, the facts from the
/// nodes count as stale.
pub fn assemble(
    status: &OrganismStatus,
    rules: Option<&InForce>,
    observed: &ServiceObservations,
    now_ms: u64,
) -> Manifest {
    let is_fresh = rules.is_some() && status.has_majority();
    let mut facts = Vec::from(of_nodes(status, is_fresh, now_ms));
    facts.extend(of_rules(rules));
    let present = merge_connections(&observed.present);
    let presence = Fact::unknown("connections", "memory of the nodes");
    facts.push(if observed.present.is_empty() {
        presence
    } else {
        presence.without_revision(present.len().to_string())
    });
    facts.extend(parties::facts(status, rules, observed));
    let manifest = Manifest {
        schema: "OrganismManifestV1".to_owned(),
        organism_id: status.organism.clone(),
        generated_at: rfc3339(now_ms),
        facts,
        present,
        problems: status.problems.clone(),
        manifest_sha256: String::new(),
    };
    manifest.with_digest()
}

/// The facts that a node can report without a majority. Their source is the most up-to-date node. Unless `is_fresh` is
/// true, they are stale, and as old as that node's last entry.
fn of_nodes(status: &OrganismStatus, is_fresh: bool, now_ms: u64) -> [Fact; 4] {
    let answering = || status.answering();
    let newest: Option<&NodeStatusView> = answering().max_by_key(|it| it.applied);
    let fact = |name, value: String| {
        let Some(node) = newest else {
            return Fact::unknown(name, "nodes");
        };
        let fact = Fact::unknown(name, &format!("node {}", node.name)).with_value(value, node.tree_size.0, None);
        if is_fresh {
            fact
        } else {
            Fact {
                freshness: "stale".to_owned(),
                age_ms: Some(Decimal(now_ms.saturating_sub(node.state_time_ms.0))),
                ..fact
            }
        }
    };
    let stops = if status.stops.is_empty() {
        "none".to_owned()
    } else {
        Vec::from_iter(status.stops.iter().map(String::as_str)).join("; ")
    };
    let builds: BTreeSet<&str> = answering().map(|it| it.build_id.as_str()).collect();
    let drift = match builds.len() {
        0 | 1 => String::new(),
        count => format!(", drift: {count} builds"),
    };
    let degraded = answering().filter(|node| !node.degraded.is_empty() || !node.disk.is_empty());
    let degraded: String = degraded.map(|it| format!(", {} degraded", it.name)).collect();
    let stop_path = if status.stop_path_proven { "proven" } else { "not proven" };
    [
        fact("state", status.state.word().to_owned()),
        fact("stops", stops),
        fact("stop_path", stop_path.to_owned()),
        fact("nodes", format!("{} of {} answer{drift}{degraded}", answering().count(), status.nodes.len())),
    ]
}

fn of_rules(rules: Option<&InForce>) -> [Fact; 7] {
    let fact = |name, fill: fn(Fact, &InForce) -> Fact| {
        let unknown = Fact::unknown(name, "journal");
        match rules {
            Some(rules) => fill(unknown, rules),
            None => unknown,
        }
    };
    fn digest(record: &impl Canonical) -> Option<Digest> {
        Some(Digest::of(&record.to_canonical()))
    }
    [
        fact("mode", |fact, rules| {
            fact.with_value(rules.epoch.active_mode.to_string(), rules.epoch.autonomy_epoch.0, digest(&rules.epoch))
        }),
        fact("constitution", |fact, rules| {
            let value = format!("named checks: {}", rules.constitution.checks.len());
            fact.with_value(value, rules.epoch.constitution_epoch.0, Some(rules.epoch.constitution_digest))
        }),
        fact("kernel", |fact, rules| {
            fact.with_value(format!("acts of the root: {}", rules.root_acts), rules.root_acts, digest(&rules.kernel))
        }),
        fact("grants", |fact, rules| {
            fact.with_value(
                rules.grants.len().to_string(),
                rules.epoch.autonomy_epoch.0,
                Some(rules.epoch.grants_digest),
            )
        }),
        fact("roster", |fact, rules| {
            let value = format!("{} voters, {} verifiers", rules.roster.voters().count(), rules.roster.verifiers.len());
            fact.with_value(value, rules.roster.roster_epoch.0, digest(&rules.roster))
        }),
        fact("feature_level", |fact, rules| {
            fact.with_value(rules.feature_level.to_string(), rules.feature_level, None)
        }),
        fact("blocks", |fact, rules| {
            let ratified = rules.constitution.blocks.iter().filter(|block| !block.is_archived()).count();
            fact.with_value(
                format!("{ratified} ratified"),
                rules.epoch.constitution_epoch.0,
                Some(rules.epoch.constitution_digest),
            )
        }),
    ]
}

/// The facts about the repository of a clone.
async fn of_clone(client: &Client, folder: &Path) -> [Fact; 3] {
    let sources = [("landing_ref", "repository"), ("protected_refs", "journal"), ("checks", "journal")];
    let unknown = sources.map(|(name, source)| Fact::unknown(name, source));
    let git = Git::in_folder(folder);
    let Ok((signer, rules)) = client.signer().await else { return unknown };
    let Ok(GatedRemote { name, address }) = GatedRemote::find(client, &signer, &rules, &git, None, "") else {
        return unknown;
    };
    let git = git.within(GIT_TIMEOUT);
    let [mut branch, protected, checks] = unknown;
    let protection = rules.constitution.protection_of(&name);
    if let Ok(clone::RemoteBranch { name: default, .. }) =
        world::blocking(move || clone::branch(&git, &address, |it| protection.covers(it))).await
    {
        branch = branch.without_revision(default);
    }
    let refs = |prefixes: &[Text]| match prefixes {
        [] => "all branches and tags".to_owned(),
        _ => Vec::from_iter(prefixes.iter().map(|it| format!("{it}*"))).join(", "),
    };
    let describe = |check: &CheckRule| {
        let command = if check.terms.ci.is_some() { "the forge's CI" } else { check.command.as_str() };
        format!("{} on {}: {command}", check.name, refs(&check.ref_prefixes))
    };
    let lines = Vec::from_iter(rules.constitution.checks.iter().filter(|it| it.repository == name).map(describe));
    let epoch = rules.epoch.constitution_epoch.0;
    [
        branch,
        protected.with_value(refs(&rules.constitution.protection_of(&name).ref_prefixes), epoch, None),
        checks.with_value(if lines.is_empty() { "none".to_owned() } else { lines.join("\n") }, epoch, None),
    ]
}

/// Merges the nodes' lists of connections. If several nodes list the same connection, keeps the most recent entry.
fn merge_connections(lists: &[Vec<v1::Present>]) -> Vec<ConnectedAgent> {
    let listed = lists.iter().flatten().filter_map(|entry| {
        let connection = entry.connection.as_ref()?;
        Some(ConnectedAgent {
            subject: entry.subject.clone(),
            instance: hex::encode(connection.instance.get(..6)?),
            ingress: connection.ingress.clone(),
            activity: connection.activity.clone(),
            age_ms: Decimal(entry.age_ms),
            time_to_live_ms: Decimal(entry.time_to_live_ms),
        })
    });
    let mut present: Vec<ConnectedAgent> = listed.collect();
    present.sort_by_key(|agent| (agent.subject.clone(), agent.instance.clone(), agent.age_ms));
    present.dedup_by_key(|agent| (agent.subject.clone(), agent.instance.clone()));
    present
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn knows_nothing_without_answers() {
        let facts = assemble(&OrganismStatus::default(), None, &ServiceObservations::default(), 1).facts;
        assert!(facts.iter().all(|it| *it == Fact::unknown(&it.name, &it.source)), "{facts:#?}");
    }

    #[test]
    fn the_word_of_a_lone_node_is_as_old_as_its_last_entry() {
        let node = NodeStatusView { state_time_ms: Decimal(1_000), ..NodeStatusView::default() };
        let status = OrganismStatus { nodes: vec![node], ..OrganismStatus::default() };
        let manifest = assemble(&status, None, &ServiceObservations::default(), 61_000);
        let stops = &manifest.facts[1];
        assert_eq!((stops.value.as_deref(), stops.freshness.as_str()), (Some("none"), "stale"));
        assert_eq!(stops.age_ms, Some(Decimal(60_000)));
        assert_eq!(manifest.fresh("stops"), None);
    }

    #[test]
    fn lists_a_connection_once_with_its_latest_activity() {
        let heard = |activity: &str, age_ms| {
            let connection =
                v1::Connection { instance: vec![1; 32], activity: activity.to_owned(), ..Default::default() };
            vec![v1::Present { connection: Some(connection), age_ms, ..Default::default() }]
        };
        let present = merge_connections(&[heard("status", 9_000), heard("land", 5), heard("wait", 700)]);
        assert_eq!(Vec::from_iter(present.iter().map(|it| it.activity.as_str())), ["land"]);
    }
}
