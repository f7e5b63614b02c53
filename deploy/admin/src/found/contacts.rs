//! Collects the addresses and pins that a new party needs to call the nodes, verifiers, sentinel and actuator.
//!
//! A founding member has no admission, so its address and pin come from the operator's configuration. A member that has
//! joined later has an admission in the roster, which gives both.

use std::collections::BTreeMap;

use redlatch_client::{ClientConfig, Failure};
use redlatch_types::records::Roster;

use super::act_file::{AdmittedMember, admitted_members};
use super::configs::{MemberAddresses, MemberPins};
use super::enrolment::PartyRole;

/// The addresses of the sentinel, the actuator's hold line, and the nodes and verifiers that have no admission. The
/// verifiers are included only if a party with this role calls them.
///
/// # Errors
/// [`Failure`] if the configuration lacks the address of such a node or verifier.
pub(crate) fn addresses(config: &ClientConfig, roster: &Roster, role: PartyRole) -> Result<MemberAddresses, Failure> {
    let nodes = roster.nodes.iter().filter(|it| it.admission.is_none()).map(|it| it.name.as_str());
    let calls_verifiers = role.is_roster_member() || role == PartyRole::Operator;
    let verifiers = roster.verifiers.iter().filter(|verifier| calls_verifiers && verifier.admission.is_none());
    let nodes = pick("nodes", &config.nodes, nodes)?;
    Ok(MemberAddresses {
        peers: nodes.iter().filter_map(|(name, address)| Some((name.clone(), port_below(address)?))).collect(),
        nodes,
        verifiers: pick("verifiers", &config.verifiers, verifiers.map(|it| it.verifier_id.as_str()))?,
        sentinel: roster.sentinel_admission().map_or_else(|| config.sentinel.clone(), |it| it.address.to_string()),
        red_line: String::new(),
        hold_line: roster.actuator_admission().map_or_else(|| config.actuator.clone(), |it| it.address.to_string()),
    })
}

/// Addresses of all roster members of a production organism.
///
/// # Errors
/// As [`addresses`].
pub(crate) fn all_addresses(config: &ClientConfig, roster: &Roster) -> Result<MemberAddresses, Failure> {
    let mut all = addresses(config, roster, PartyRole::Operator)?;
    all.red_line = port_below(&all.hold_line).unwrap_or_default();
    for AdmittedMember { role, name, admission } in admitted_members(roster) {
        if role == PartyRole::Node {
            all.peers.insert(name.clone(), admission.peer_address.to_string());
            all.nodes.insert(name, admission.address.to_string());
        } else if role == PartyRole::Verifier {
            all.verifiers.insert(name, admission.address.to_string());
        }
    }
    Ok(all)
}

/// The pins of the configuration, without the parties that have left. If a pinned party has an admission, as after a
/// replacement, the admitted key replaces the configured pin.
pub(crate) fn pins(config: &ClientConfig, roster: &Roster, has_left: impl Fn(&str) -> bool) -> MemberPins {
    let mut pins = config.tls.pins.clone();
    pins.retain(|party, _| party.split_once('/').is_none_or(|(_, name)| !has_left(name)));
    for AdmittedMember { role, name, admission } in admitted_members(roster) {
        pins.entry(format!("{role}/{name}")).and_modify(|pin| *pin = vec![admission.pin().to_string()]);
    }
    pins
}

/// The addresses of these parties, from the section `key` of a configuration.
pub(crate) fn pick<'a>(
    key: &str,
    addresses: &BTreeMap<String, String>,
    names: impl Iterator<Item = &'a str>,
) -> Result<BTreeMap<String, String>, Failure> {
    let entry = |name: &str| match addresses.get(name) {
        Some(address) => Ok((name.to_owned(), address.clone())),
        None => Err(Failure::usage(format!("`{key}.{name}` is not set, and the newcomer needs that address"))
            .hint("run this command with the configuration of an operator")),
    };
    names.map(entry).collect()
}

/// The same address with the next lower port. In production, a node's port for other nodes is one below its port for
/// clients. Likewise, the actuator's RED line is one below its hold line.
fn port_below(for_clients: &str) -> Option<String> {
    let (host, port) = for_clients.rsplit_once(':')?;
    Some(format!("{host}:{}", port.parse::<u16>().ok()?.checked_sub(1)?))
}
