//! Reads the files that a node's configuration names, and checks that they belong together.

use redlatch_base::setup::{self, SetupFailure};
use redlatch_base::transport::{Credentials, check_address};
use redlatch_base::{PeerIdentity, Role};
use redlatch_model::config::NodeConfig;
use redlatch_model::settings::NodeSigningKeys;
use redlatch_raft::config::openraft_config;
use redlatch_raft::connections::check_peers;
use redlatch_raft::node::StartError;
use redlatch_service::store::is_new;
use redlatch_types::records::Roster;
use redlatch_types::{Envelope, Name, NodeId, OrganismId, PublicKey};

use crate::start::StartFailure;

/// The files of one node.
pub struct NodeFiles {
    /// The node's certificate and key, the certificate authority, and the pinned keys of others.
    pub credentials: Credentials,
    /// The genesis, signed by the root.
    pub genesis: Envelope,
    /// The organism of the genesis.
    pub organism: OrganismId,
    /// The node's signing keys.
    pub keys: NodeSigningKeys,
    /// The node's number.
    pub node_id: NodeId,
    /// The node's name in certificate and roster.
    pub name: Name,
    /// Whether the genesis names other keys for this node. Then only an act of the root can have
    /// given the node these keys.
    pub has_other_keys: bool,
}

impl NodeFiles {
    /// Reads all files that the configuration names.
    ///
    /// # Errors
    /// [`StartFailure`] with the first file that is missing or contradicts the others.
    pub fn read(config: &NodeConfig) -> Result<NodeFiles, StartFailure> {
        config.check()?;
        let credentials = Credentials::load(&config.tls)?;
        let signed = setup::read_genesis(&config.genesis)?;
        let keys = config.read_keys()?;
        let organism = signed.record().organism_id();
        setup::check_organism(organism, &credentials)?;
        let identity = credentials.identity();
        let NodeIdentity { node_id, name } =
            node_identity(&signed.record().roster, &identity, config.number, keys.record.public_key())?;
        let roster = &signed.record().roster;
        let has_other_keys = roster.node(node_id).is_some_and(|node| !keys.are_of(node));
        // Only the first start of a founding node needs an address for every node of the genesis. A node that joins or
        // returns later learns from the others which nodes have left. A node with other keys cannot start from the
        // genesis at all, and an error about a missing address must not hide that.
        let is_founding_node = config.number == 0 && !config.rejoin;
        let is_first_start = is_new(&config.data) && !has_other_keys && is_founding_node;
        check_peers(node_id, roster, &config.peers, is_first_start).map_err(StartError::from)?;
        for address in config.verifiers.values() {
            check_address(address)?;
        }
        if !config.sentinel.is_empty() {
            check_address(&config.sentinel)?;
        }
        openraft_config(config.timing.into()).map_err(|error| StartError::Timing(error.to_string()))?;
        Ok(NodeFiles { credentials, genesis: signed.envelope().clone(), organism, keys, node_id, name, has_other_keys })
    }
}

pub(crate) struct NodeIdentity {
    pub(crate) node_id: NodeId,
    pub(crate) name: Name,
}

/// Returns the number and the name of the node with this certificate.
///
/// The genesis lists the founding nodes, so they can leave the setting `number` at 0. A node that joins later gets its
/// number from that setting. A replacement can have the name of a founding node, but not its key.
///
/// # Errors
/// - [`StartFailure::NotANode`] for a certificate of another role, or if the number is unknown.
/// - [`SetupFailure::Setting`] if the genesis gives this node another number, or gives the number
///   to another node.
pub(crate) fn node_identity(
    roster: &Roster,
    identity: &PeerIdentity,
    number: u64,
    record_key: PublicKey,
) -> Result<NodeIdentity, StartFailure> {
    let not_a_node = || StartFailure::NotANode(identity.short());
    if identity.role != Role::Node {
        return Err(not_a_node());
    }
    let number_conflict = |what: String| StartFailure::from(SetupFailure::setting("number", what));
    let in_genesis = roster.nodes.iter().find(|it| it.name.as_str() == identity.name);
    match in_genesis {
        Some(node) if number == 0 || number == node.node_id.0 => {
            Ok(NodeIdentity { node_id: node.node_id, name: node.name.clone() })
        }
        Some(node) if node.record_key == record_key => {
            Err(number_conflict(format!("{number}, but the genesis names {} as node {}", node.name, node.node_id)))
        }
        None if number == 0 => Err(not_a_node()),
        // A node that joins later, or a replacement with the name of a founding node.
        _ => match roster.node(NodeId(number)) {
            Some(other) => Err(number_conflict(format!(
                "{number} is {} in the genesis; choose a number that no node has ever had",
                other.name
            ))),
            None => {
                let name = Name::new(&identity.name).map_err(|_| not_a_node())?;
                Ok(NodeIdentity { node_id: NodeId(number), name })
            }
        },
    }
}

#[cfg(test)]
mod tests {
    use redlatch_base::exit::{ExitCode, ProcessError};
    use redlatch_types::Digest;

    use super::*;

    fn number_of(role: Role, name: &str, number: u64) -> Result<u64, ExitCode> {
        let organism = OrganismId(Digest::ZERO);
        let identity = PeerIdentity::new(organism, role, name).expect("a name");
        let roster = redlatch_kit::development_genesis().roster;
        let key_of_n2 = roster.nodes[1].record_key;
        let node = node_identity(&roster, &identity, number, key_of_n2);
        node.map(|it| it.node_id.0).map_err(|error| error.code())
    }

    #[test]
    fn a_replacement_with_another_key_keeps_the_name_under_an_unused_number() {
        assert_eq!(number_of(Role::Node, "n1", 4), Ok(4));
        assert_eq!(number_of(Role::Node, "n1", 3), Err(ExitCode::Usage));
    }

    #[test]
    fn a_node_gets_its_genesis_number_or_an_unused_one() {
        assert_eq!(number_of(Role::Node, "n2", 0), Ok(2));
        assert_eq!(number_of(Role::Node, "n2", 2), Ok(2));
        assert_eq!(number_of(Role::Node, "n4", 4), Ok(4));
        assert_eq!(number_of(Role::Node, "n4", 0), Err(ExitCode::Refused));
        assert_eq!(number_of(Role::Node, "n4", 3), Err(ExitCode::Usage));
        assert_eq!(number_of(Role::Node, "n2", 4), Err(ExitCode::Usage));
        assert_eq!(number_of(Role::Verifier, "n4", 4), Err(ExitCode::Refused));
    }
}
