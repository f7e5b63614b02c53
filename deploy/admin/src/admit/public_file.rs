//! Builds `NAME.admission`, the public file from which an admitted newcomer installs its host. The addresses and pins
//! in the file come from the operator's own configuration.

use std::path::Path;

use redlatch_base::{file, setup};
use redlatch_client::in_force::InForce;
use redlatch_client::{Client, Failure};
use redlatch_types::Bytes;
use redlatch_types::records::{ActorKind, TlsAdmission};

use super::{change, development};
use crate::found::admission::{AdmissionFile, EncodedAdmissionFile};
use crate::found::configs::{MemberAddresses, MemberPins};
use crate::found::contacts::{addresses, pick, pins};
use crate::found::enrolment::{Enrolment, PartyRole};

/// The file for an admitted party.
pub(super) fn of(
    client: &Client,
    folder: Option<&Path>,
    party: &Enrolment,
    rules: &InForce,
    admission: TlsAdmission,
) -> Result<AdmissionFile, Failure> {
    let config = client.config();
    let name = party.name.as_str();
    let MemberContacts { addresses, pins } = contacts(client, folder, party.role)?;
    let node = rules.roster.nodes.iter().find(|it| it.name.as_str() == name);
    let gates = rules.subjects.iter().filter(|it| it.actor_kind == ActorKind::Gate);
    // A gate gets only its own realms, and its number is the count of older gates. Any other party gets all
    // repositories, and its number is its node id, or 0 if it is not a node.
    let (repositories, number) = match gates.clone().find(|it| it.subject_id.as_str() == name) {
        Some(gate) => (gate.scopes.clone(), gates.filter(|it| it.created_at < gate.created_at).count() as u64),
        None => (rules.repositories_among(&change::repositories(rules)), node.map_or(0, |it| it.node_id.0)),
    };
    let effector_port = repositories.first().and_then(|realm| {
        let (_, port) = rules.effector_address(realm)?.rsplit_once(':')?;
        port.parse().ok()
    });
    let links = client.rosters().links().iter();
    AdmissionFile::of(EncodedAdmissionFile {
        genesis: setup::read_genesis(&config.genesis)?.envelope().clone(),
        authority: Bytes(file::read_file(&config.tls.authority)?),
        links: links.map(|it| Bytes(it.to_string().into_bytes())).collect(),
        admission,
        addresses,
        pins,
        repositories: repositories.iter().map(ToString::to_string).collect(),
        number,
        effector_port,
    })
}

pub(super) struct MemberContacts {
    addresses: MemberAddresses,
    pins: MemberPins,
}

/// The addresses and pins that a newcomer with this role needs to call the parties that have no admission, such as the
/// founding nodes. For admitted parties, the newcomer finds both in the roster.
///
/// # Errors
/// [`Failure`] if the operator's configuration lacks one of these addresses.
pub(super) fn contacts(client: &Client, folder: Option<&Path>, role: PartyRole) -> Result<MemberContacts, Failure> {
    let config = client.config();
    let roster = client.rosters().roster();
    let mut addresses = addresses(config, roster, role)?;
    if let Some(peers) = development::peers(folder)?.filter(|_| role == PartyRole::Node) {
        addresses.peers = pick("peers", &peers, addresses.nodes.keys().map(String::as_str))?;
    }
    Ok(MemberContacts { addresses, pins: pins(config, roster, |name| client.rosters().has_removed(name)) })
}
