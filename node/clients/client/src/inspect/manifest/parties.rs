//! The manifest's facts about the parties: which are live, and which binaries they say they run.

use redlatch_proto::v1;

use crate::answer::{Fact, OrganismStatus};
use crate::escape;
use crate::in_force::InForce;
use crate::inspect::health::{PartyCondition, PartyHealth, ServiceObservations, parties};

/// The facts `live` and `not_live`, and the binary of each party. If `rules` is `None`, the first two are unknown, and
/// only the nodes' binaries are listed.
pub(super) fn facts(status: &OrganismStatus, rules: Option<&InForce>, observed: &ServiceObservations) -> Vec<Fact> {
    let all = parties(status, rules, observed);
    let lists = [("live", true), ("not_live", false)].map(|(name, are_live)| {
        let unknown = Fact::unknown(name, "nodes");
        let listed = Vec::from_iter(all.iter().filter(|it| is_live(it) == are_live).map(describe));
        match rules {
            None => unknown,
            Some(_) if listed.is_empty() => unknown.without_revision("none".to_owned()),
            Some(_) => unknown.without_revision(listed.join(", ")),
        }
    });
    lists.into_iter().chain(all.iter().map(|it| binary(it, status, observed))).collect()
}

/// A party is live only if it has just answered, or has just called a node. A seat in the roster is not enough.
fn is_live(party: &PartyHealth) -> bool {
    matches!(party.condition, PartyCondition::Running | PartyCondition::Impaired)
}

fn describe(party: &PartyHealth) -> String {
    match party.condition {
        PartyCondition::Running => party.id(),
        _ => escape::line(&format!("{} ({})", party.id(), party.state)),
    }
}

/// The fact about the binary that a party says it runs: its version as the value, and its build as the digest.
///
/// The report of a service counts only if it is live, because the leader keeps the last report even of a party that has
/// died.
fn binary(party: &PartyHealth, status: &OrganismStatus, observed: &ServiceObservations) -> Fact {
    let id = party.id();
    let unknown = Fact::unknown(&format!("binary:{id}"), &id);
    let reported = if party.role == "node" {
        let node = status.answering().find(|it| it.name == party.name);
        node.map(|node| v1::Binary { version: node.version.clone(), build_id: node.build_id.clone() })
    } else {
        observed.reports.get(&id).filter(|_| is_live(party)).and_then(|it| it.binary.clone())
    };
    let Some(reported) = reported else { return unknown };
    let Ok(digest) = reported.build_id.parse() else { return unknown };
    let version = if reported.version.is_empty() { "no version reported" } else { &reported.version };
    Fact { revision: None, ..unknown.with_value(escape::line(version), 0, Some(digest)) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::answer::NodeStatusView;
    use crate::inspect::manifest::assemble;

    #[test]
    fn only_an_observed_party_is_live_and_shows_its_binary() {
        let rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).unwrap();
        let build_id = "ab".repeat(32);
        let node = NodeStatusView {
            name: "n1".to_owned(),
            build_id: build_id.clone(),
            clock_fit: true,
            ..NodeStatusView::default()
        };
        let status = OrganismStatus { nodes: vec![node], ..OrganismStatus::default() };
        let [running, dead] = [0, 1].map(|it| format!("verifier/{}", rules.roster.verifiers[it].verifier_id));
        let binary = Some(v1::Binary { version: "2.0.0".to_owned(), build_id: build_id.clone() });
        let report = v1::PartyReport { binary, ..Default::default() };
        let observed = ServiceObservations {
            last_calls: [(running.clone(), 0), (dead.clone(), 180_000)].into(),
            reports: [(running.clone(), report.clone()), (dead.clone(), report)].into(),
            knows_all_calls: true,
            ..ServiceObservations::default()
        };
        let manifest = assemble(&status, Some(&rules), &observed, 1);
        assert_eq!(manifest.fresh("live"), Some(format!("node/n1, {running}").as_str()));
        assert!(manifest.fresh("not_live").unwrap().contains(&format!("{dead} (silent for 3 min)")));
        let shown = |party: &str| {
            let fact = manifest.facts.iter().find(|it| it.name == format!("binary:{party}")).unwrap();
            fact.value.as_deref().zip(fact.digest.as_deref())
        };
        assert_eq!(shown(&running), Some(("2.0.0", build_id.as_str())));
        assert_eq!(shown("node/n1"), Some(("no version reported", build_id.as_str())));
        assert_eq!(shown(&dead), None);
    }
}
