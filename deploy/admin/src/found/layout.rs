//! Says how many servers a founding plan needs, which losses it survives, and what it gives up. People read these texts
//! before the root signs the plan.
//!
//! Parties with the same address share a server. Two addresses may also lead to one server, so the number of servers is
//! a lower bound.

use std::collections::{BTreeMap, BTreeSet};

use super::check::{can_decide, tolerances};
use super::enrolment::{Enrolment, PartyRole};
use super::plan::Plan;

#[derive(Clone, Copy, Default)]
struct SeatCounts {
    nodes: usize,
    verifiers: usize,
}

/// Counts the nodes and verifiers in each failure domain. Domains with neither are left out.
fn domains(plan: &Plan) -> BTreeMap<&str, SeatCounts> {
    let mut domains: BTreeMap<&str, SeatCounts> = BTreeMap::new();
    for node in plan.of_role(PartyRole::Node) {
        domains.entry(&node.domain).or_default().nodes += 1;
    }
    for verifier in plan.of_role(PartyRole::Verifier) {
        domains.entry(&verifier.domain).or_default().verifiers += 1;
    }
    domains
}

/// Three labelled sentences about the server at `address`: which seats it runs, what still works if it is lost, and
/// what an intruder there can do.
fn shared_server_risks(plan: &Plan, address: &str, seats: &[&Enrolment]) -> [(&'static str, String); 3] {
    let count = |role| seats.iter().filter(|it| it.role == role).count();
    let votes = count(PartyRole::Verifier);
    let has_sentinel = count(PartyRole::Sentinel) > 0;
    let has_actuator = count(PartyRole::Actuator) > 0;
    let parties_elsewhere = Vec::from_iter(plan.parties.iter().filter(|it| it.address != address));
    let loss = if has_sentinel {
        "nothing lands, and no RED can be raised"
    } else if has_actuator || votes > 1 {
        "nothing lands, and a RED still latches"
    } else if can_decide(plan.of_role(PartyRole::Node).count(), &parties_elsewhere) {
        "decisions and stops go on"
    } else {
        "verifiers decide nothing, and persons can still approve and stop"
    };
    let intruder_powers = [
        (count(PartyRole::Node) > 0, "has one node".to_owned()),
        (votes > 0, format!("has {votes} of the 3 votes that decide")),
        (has_sentinel, "can ignore an order to stop".to_owned()),
        (has_actuator, "can hide a stop from the hold line".to_owned()),
    ];
    let intruder_powers =
        Vec::from_iter(intruder_powers.into_iter().filter_map(|(has, text)| has.then_some(text))).join(", ");
    [
        ("server", format!("{address} runs {}", Vec::from_iter(seats.iter().map(|it| it.party())).join(", "))),
        ("without it", loss.to_owned()),
        ("an intruder", format!("{intruder_powers}, and can cause a stop")),
    ]
}

/// Describes the layout, as pairs of label and sentence. The plan must already have passed `check::problems`.
pub(super) fn summary(plan: &Plan) -> Vec<(&'static str, String)> {
    if plan.is_one_server() {
        let costs = "one server: its loss needs a restore, and an intruder there can forge any decision";
        return vec![("servers", costs.to_owned())];
    }
    let domains = domains(plan);
    let all_nodes = plan.of_role(PartyRole::Node).count();
    // Lists the domains whose numbers of nodes and verifiers pass `test`.
    let domains_where = |test: &dyn Fn(SeatCounts) -> bool| {
        Vec::from_iter(domains.iter().filter(|(_, counts)| test(**counts)).map(|(name, _)| *name)).join(", ")
    };
    let servers = plan.servers();
    let stop_path = plan.of_role(PartyRole::Sentinel).chain(plan.of_role(PartyRole::Actuator));
    let on_own_server = stop_path.filter(|party| servers[party.address.as_str()].len() == 1);
    let on_own_server = Vec::from_iter(on_own_server.map(|it| format!("the {}", it.role)));
    let other_servers = if on_own_server.is_empty() {
        "for the runners".to_owned()
    } else {
        format!("each for {} and a runner", on_own_server.join(", "))
    };
    let server_count = format!(
        "at least {}: {} for nodes and verifiers, and one {other_servers}",
        domains.len() + on_own_server.len() + 1,
        domains.len()
    );
    let shared_servers = servers.iter().filter(|(_, seats)| seats.len() > 1);
    // Each row: the label, the sentence, and the domains for which the sentence is true.
    let sentences = [
        (
            "survives",
            "the journal goes on without any one of the domains",
            domains_where(&|counts| 2 * counts.nodes < all_nodes),
        ),
        (
            "survives",
            "decisions go on without any one of the domains",
            tolerances(plan).domains.may_be_missing.join(", "),
        ),
        (
            "gives up",
            "a node and a verifier can fail or be taken over together in",
            domains_where(&|counts| counts.nodes > 0 && counts.verifiers > 0),
        ),
    ];
    let true_sentences = sentences.into_iter().filter(|(_, _, names)| !names.is_empty());
    [("servers", server_count)]
        .into_iter()
        .chain(shared_servers.flat_map(|(address, seats)| shared_server_risks(plan, address, seats)))
        .chain(true_sentences.map(|(label, text, names)| (label, format!("{text} {names}"))))
        .collect()
}

/// Warns of each way in which the plan is less safe than the standard layout of seven servers.
pub(super) fn warnings(plan: &Plan) -> Vec<String> {
    if plan.is_one_server() {
        return Vec::new();
    }
    let domains = domains(plan);
    let all_nodes = plan.of_role(PartyRole::Node).count();
    let mut warnings = Vec::new();
    let mut needed = tolerances(plan).domains.needed;
    needed.retain(|it| domains.contains_key(it.as_str()));
    if !needed.is_empty() {
        warnings.push(format!(
            "verifiers decide nothing while one of the domains {} is down, even for a restart",
            needed.join(", ")
        ));
    }
    for (name, SeatCounts { nodes, verifiers }) in &domains {
        if *verifiers > 1 {
            warnings.push(format!(
                "without the domain {name} even persons cannot land or replace a verifier: protect its disks"
            ));
            warnings.push(format!(
                "an attacker in the domain {name} has {verifiers} of the 3 votes that decide: give each verifier its own domain"
            ));
        }
        if 2 * nodes > all_nodes {
            warnings.push(format!("the domain {name} has most nodes: its loss needs a recovery by the root"));
        }
    }
    let mut used: BTreeSet<&str> = domains.into_keys().collect();
    for party in plan.of_role(PartyRole::Sentinel).chain(plan.of_role(PartyRole::Actuator)) {
        if !used.insert(&party.domain) {
            warnings.push(format!(
                "{} shares the domain {}: a fault there can also prevent a stop",
                party.party(),
                party.domain
            ));
        }
    }
    warnings
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::found::check::problems;
    use crate::found::check::tests::complete;

    /// A plan with one letter for the domain of n1 to n3, v1 to v4, the sentinel and the actuator.
    pub(in crate::found) fn placed(letters: &str) -> Plan {
        let mut plan = complete();
        plan.parties.iter_mut().zip(letters.chars()).for_each(|(party, letter)| party.domain = letter.to_string());
        plan
    }

    /// Like [`placed`], with one server for each domain.
    fn on_servers(letters: &str) -> Plan {
        let mut plan = placed(letters);
        plan.parties.iter_mut().for_each(|it| it.address.clone_from(&it.domain));
        plan.parties[6].port_offset = 10;
        plan
    }

    #[test]
    fn says_what_each_of_three_servers_costs() {
        let plan = on_servers("abcabcbac");
        assert_eq!(problems(&plan), [""; 0]);
        let lines = summary(&plan);
        let expected = [
            "at least 4",
            "a runs node/n1, verifier/v1, sentinel/sentinel",
            "no RED can be raised",
            "can ignore an order to stop",
            "b runs node/n2, verifier/v2, verifier/v4",
            "nothing lands",
            "has 2 of the 3 votes",
            "c runs",
            "a RED still latches",
            "hold line",
        ];
        for (index, text) in expected.into_iter().enumerate() {
            assert!(lines[index].1.contains(text), "{text}: {lines:?}");
        }
    }

    #[test]
    fn refuses_seats_that_may_not_share_a_server() {
        let refuses = |plan: &Plan, reason: &str| assert!(problems(plan).concat().contains(reason), "{reason}");
        refuses(&on_servers("abcabcbaa"), "a host of its own");
        refuses(&on_servers("abbabcbac"), "a host of its own");
        let mut plan = on_servers("abcabcbac");
        plan.parties[6].port_offset = 0;
        refuses(&plan, "another --port-offset");
        plan.parties[6].domain = "d".to_owned();
        refuses(&plan, "the same --domain");
    }

    #[test]
    fn six_servers_are_the_fewest_and_decide_only_while_all_run() {
        let plan = placed("abcabcaef");
        assert_eq!(problems(&plan), [""; 0]);
        assert_ne!(problems(&placed("abaababef")), [""; 0]);
        let shown = format!("{:?} {:?}", summary(&plan), warnings(&plan));
        for text in
            ["at least 6", "journal goes on without any one of the domains a, b, c\"", "a, b, c is down", "a has 2"]
        {
            assert!(shown.contains(text), "{text}: {shown}");
        }
        assert!(!shown.contains("decisions go on"), "{shown}");
    }

    #[test]
    fn seven_servers_decide_without_one_domain() {
        let plan = placed("abcabcdef");
        let shown = format!("{:?}", summary(&plan));
        for text in
            ["at least 7", "decisions go on without any one of the domains a, b, c, d\"", "together in a, b, c\""]
        {
            assert!(shown.contains(text), "{text}: {shown}");
        }
        assert_eq!(warnings(&plan), [""; 0]);
    }

    #[test]
    fn warns_of_crowded_nodes_and_of_a_shared_stop_path() {
        for (letters, text) in
            [("aacabcdef", "a has most nodes"), ("abcabcdaf", "sentinel shares"), ("abcabcdee", "actuator shares")]
        {
            assert!(warnings(&placed(letters)).concat().contains(text), "{letters}");
        }
    }
}
