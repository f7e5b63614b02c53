//! Says how many servers a plan needs, which losses it survives, and what it gives up.
//!
//! An enrolment names a failure domain, but no server. So the number of servers is a lower bound.

use std::collections::{BTreeMap, BTreeSet};

use super::check::tolerances;
use super::enrolment::PartyRole;
use super::plan::Plan;

/// The numbers of nodes and of verifiers in each failure domain that has any.
fn domains(plan: &Plan) -> BTreeMap<&str, (usize, usize)> {
    let mut domains: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    for node in plan.of_role(PartyRole::Node) {
        let (nodes, _) = domains.entry(&node.domain).or_default();
        *nodes += 1;
    }
    for verifier in plan.of_role(PartyRole::Verifier) {
        let (_, verifiers) = domains.entry(&verifier.domain).or_default();
        *verifiers += 1;
    }
    domains
}

/// The layout of a plan without problems, as labelled sentences.
pub(super) fn summary(plan: &Plan) -> Vec<(&'static str, String)> {
    let domains = domains(plan);
    let all_nodes = plan.of_role(PartyRole::Node).count();
    let names = |test: &dyn Fn((usize, usize)) -> bool| {
        Vec::from_iter(domains.iter().filter(|(_, it)| test(**it)).map(|(name, _)| *name)).join(", ")
    };
    let servers = format!(
        "at least {}: {} for nodes and verifiers, and one each for the sentinel, the actuator and a runner",
        domains.len() + 3,
        domains.len()
    );
    let sentences = [
        ("survives", "the journal goes on without any one of the domains", names(&|(nodes, _)| 2 * nodes < all_nodes)),
        (
            "survives",
            "decisions go on without any one of the domains",
            tolerances(plan).domains.may_be_missing.join(", "),
        ),
        (
            "gives up",
            "a node and a verifier can fail or be taken over together in",
            names(&|(nodes, verifiers)| nodes > 0 && verifiers > 0),
        ),
    ];
    let true_ones = sentences.into_iter().filter(|(_, _, names)| !names.is_empty());
    [("servers", servers)]
        .into_iter()
        .chain(true_ones.map(|(label, text, names)| (label, format!("{text} {names}"))))
        .collect()
}

/// What the plan gives up, compared with seven servers.
pub(super) fn warnings(plan: &Plan) -> Vec<String> {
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
    for (name, (nodes, verifiers)) in &domains {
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
