//! The addresses and pins that a newcomer gets: those of the operator's configuration, corrected by the roster.

use std::collections::BTreeMap;

use redlatch_client::{ClientConfig, Failure};
use redlatch_types::records::RosterV1;

use super::act_file::admissions;
use super::configs::{Addresses, Pins};
use super::enrolment::PartyRole;

/// Addresses of sentinel, actuator and the seats without an admission, as far as a party with this role calls them.
///
/// # Errors
/// [`Failure`] if the configuration lacks one.
pub(crate) fn addresses(config: &ClientConfig, roster: &RosterV1, role: PartyRole) -> Result<Addresses, Failure> {
    let nodes = roster.nodes.iter().filter(|it| it.admission_optional.is_none()).map(|it| it.name.as_str());
    let calls_verifiers = role.has_seat() || role == PartyRole::Operator;
    let verifiers = roster.verifiers.iter().filter(|it| calls_verifiers && it.admission_optional.is_none());
    let nodes = pick("nodes", &config.nodes, nodes)?;
    Ok(Addresses {
        peers: nodes.iter().filter_map(|(name, it)| Some((name.clone(), port_below(it)?))).collect(),
        nodes,
        verifiers: pick("verifiers", &config.verifiers, verifiers.map(|it| it.verifier_id.as_str()))?,
        sentinel: roster.sentinel_admission().map_or_else(|| config.sentinel.clone(), |it| it.address.to_string()),
        red_line: String::new(),
        hold_line: roster.actuator_admission().map_or_else(|| config.actuator.clone(), |it| it.address.to_string()),
    })
}

/// Addresses of all seats of a production organism.
///
/// # Errors
/// As [`addresses`].
pub(crate) fn all_addresses(config: &ClientConfig, roster: &RosterV1) -> Result<Addresses, Failure> {
    let mut all = addresses(config, roster, PartyRole::Operator)?;
    all.red_line = port_below(&all.hold_line).unwrap_or_default();
    for (role, name, admission) in admissions(roster) {
        if role == PartyRole::Node {
            all.peers.insert(name.clone(), admission.peer_address.to_string());
            all.nodes.insert(name, admission.address.to_string());
        } else if role == PartyRole::Verifier {
            all.verifiers.insert(name, admission.address.to_string());
        }
    }
    Ok(all)
}

/// The configured pins. A replaced party has its new key.
pub(crate) fn pins(config: &ClientConfig, roster: &RosterV1, has_left: impl Fn(&str) -> bool) -> Pins {
    let mut pins = config.tls.pins.clone();
    pins.retain(|party, _| party.split_once('/').is_none_or(|(_, name)| !has_left(name)));
    for (role, name, admission) in admissions(roster) {
        pins.entry(format!("{role}/{name}")).and_modify(|it| *it = vec![admission.pin().to_string()]);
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

/// In production a node serves other nodes, and the actuator the sentinel, one port below their other callers.
fn port_below(for_clients: &str) -> Option<String> {
    let (host, port) = for_clients.rsplit_once(':')?;
    Some(format!("{host}:{}", port.parse::<u16>().ok()?.checked_sub(1)?))
}
