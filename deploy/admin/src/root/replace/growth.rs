//! `--grow`: checks that a drafted act really moves the organism from one server to separate servers. The journal
//! cannot check this, because it knows only the names of failure domains, and not which parties share a server.

use std::collections::BTreeSet;

use redlatch_client::Failure;
use redlatch_types::limits::FAILURE_DOMAINS_MIN;
use redlatch_types::records::Roster;

use crate::found::configs::MemberAddresses;

/// Refuses a roster whose seats, at these addresses, are not on separate servers.
pub(super) fn check_separate(roster: &Roster, addresses: &MemberAddresses) -> Result<(), Failure> {
    let node_hosts = Vec::from_iter(addresses.nodes.values().map(|it| host(it)));
    let has_most_nodes = |server: &&str| 2 * node_hosts.iter().filter(|it| *it == server).count() >= node_hosts.len();
    let server_domain_pairs = BTreeSet::from_iter(roster.verifiers.iter().map(|verifier| {
        (addresses.verifiers.get(verifier.verifier_id.as_str()).map(|address| host(address)), &verifier.failure_domain)
    }));
    let servers = BTreeSet::from_iter(server_domain_pairs.iter().map(|(server, _)| server));
    let domains = BTreeSet::from_iter(server_domain_pairs.iter().map(|(_, domain)| domain));
    let listeners = Vec::from_iter(addresses.nodes.values().chain(addresses.verifiers.values()));
    let mistakes = [
        (node_hosts.iter().any(has_most_nodes), "one server would have most nodes"),
        (servers.len() < server_domain_pairs.len(), "one server would have verifiers of two failure domains"),
        ((domains.len() as u64) < FAILURE_DOMAINS_MIN, "the verifiers would be in fewer than three failure domains"),
        (host(&addresses.sentinel) == host(&addresses.hold_line), "sentinel and actuator would share a server"),
        (BTreeSet::from_iter(&listeners).len() < listeners.len(), "two parties would have the same port"),
    ];
    match mistakes.iter().find(|(is_made, _)| *is_made) {
        Some((_, text)) => Err(Failure::usage(format!("the organism cannot grow: {text}"))
            .hint("enrol the parties as in docs/operate/layouts.md, and name each one that moves with --replace")),
        None => Ok(()),
    }
}

fn host(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// One letter for the server of n1 to n3, v1 to v4, the sentinel and the actuator, and for each verifier's domain.
    fn check(servers: &str, domains: &str) -> Result<(), Failure> {
        let mut roster = redlatch_kit::genesis_of_init().roster;
        for (seat, domain) in roster.verifiers.iter_mut().zip(domains.chars()) {
            seat.failure_domain = domain.to_string().parse().expect("a name");
        }
        let at = |index: usize| format!("{}:{index}", &servers[index..=index]);
        let verifiers = roster.verifiers.iter().zip(3..).map(|(it, index)| (it.verifier_id.to_string(), at(index)));
        let addresses = MemberAddresses {
            peers: BTreeMap::new(),
            nodes: (0..3).map(|index| (format!("n{index}"), at(index))).collect(),
            verifiers: verifiers.collect(),
            sentinel: at(7),
            red_line: String::new(),
            hold_line: at(8),
        };
        check_separate(&roster, &addresses)
    }

    #[test]
    fn grows_only_to_separate_servers() {
        check("abcabcbac", "abcb").expect("three servers");
        check("abcabcdef", "abcd").expect("seven servers");
        for (servers, domains, reason) in [
            ("abbabcbac", "abcb", "most nodes"),
            ("abcaaaaac", "abcd", "two failure domains"),
            ("abcabcbac", "abbb", "fewer than three"),
            ("abcabcbaa", "abcb", "sentinel and actuator"),
        ] {
            assert!(check(servers, domains).expect_err(reason).text.contains(reason), "{reason}");
        }
    }
}
