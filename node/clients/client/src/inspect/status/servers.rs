//! Finds the parties of the roster whose addresses have the same host, for `redlatch status`.

use std::collections::BTreeMap;

use redlatch_types::records::{Roster, TlsAdmission};

use crate::config::ClientConfig;

/// Maps each host that has several parties to these parties.
///
/// The address in a party's admission overrides the address in the client's configuration, because a party can move to
/// another host.
pub(super) fn shared(config: &ClientConfig, roster: &Roster) -> BTreeMap<String, Vec<String>> {
    let mut servers: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut add = |party: String, admission: Option<&TlsAdmission>, configured: Option<&String>| {
        let address = admission.map(|it| it.address.as_str()).or(configured.map(String::as_str));
        if let Some((host, _)) = address.and_then(|it| it.rsplit_once(':')) {
            servers.entry(host.to_owned()).or_default().push(party);
        }
    };
    for node in &roster.nodes {
        add(format!("node/{}", node.name), node.admission.as_deref(), config.nodes.get(node.name.as_str()));
    }
    for verifier in &roster.verifiers {
        let name = verifier.verifier_id.as_str();
        add(format!("verifier/{name}"), verifier.admission.as_deref(), config.verifiers.get(name));
    }
    add(format!("sentinel/{}", roster.sentinel.name), roster.sentinel_admission().as_ref(), Some(&config.sentinel));
    add(format!("actuator/{}", roster.actuator.name), roster.actuator_admission().as_ref(), Some(&config.actuator));
    servers.retain(|_, parties| parties.len() > 1);
    servers
}

#[cfg(test)]
mod tests {
    use redlatch_types::Bytes;
    use redlatch_types::records::Text;

    use super::*;

    #[test]
    fn a_seat_that_has_moved_no_longer_shares_its_configured_server() {
        let mut roster = redlatch_kit::genesis_of_init().roster;
        let nodes = [(roster.nodes[0].name.to_string(), "a:7401".to_owned())].into();
        let config = ClientConfig { nodes, sentinel: "a:7600".to_owned(), ..ClientConfig::default() };
        assert_eq!(shared(&config, &roster)["a"].len(), 2);
        roster.nodes[0].admission = Some(Box::new(TlsAdmission {
            tls_key: Bytes(Vec::new()),
            expires_at: 0,
            enrolment: Bytes(Vec::new()),
            address: Text::lossy("b:7401"),
            peer_address: Text::default(),
        }));
        assert!(shared(&config, &roster).is_empty());
    }
}
