//! Connections to the other nodes. Each peer has two: `control` for short calls, and `bulk` for large
//! transfers. So large transfers never delay heartbeats and votes. Every answer has a deadline, because a blocked
//! connection reports no error by itself.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;

use redlatch_base::identity::{PeerIdentity, Role};
use redlatch_base::transport::{self, Dialer, Directory, Link, ListenerKind, TransportError};
use redlatch_base::world;
use redlatch_proto::v1;
use redlatch_types::records::{Roster, RosterNode};
use redlatch_types::{Name, NodeId, OrganismId, RosterEpoch};
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status};

use crate::peer::history::HistoryGuard;

/// A client for one peer.
pub type PeerRpcClient = redlatch_base::client_type!(v1::peer_client::PeerClient);

/// Most bytes of one message between nodes. It has room for an append of
/// `APPEND_BYTES_MAX` and one more entry of 1 MiB.
pub const MESSAGE_BYTES_MAX: usize = 8 << 20;

/// The key in a call's metadata whose value is the number of the called node. `redlatch doctor` omits it.
const CALLEE_KEY: &str = "redlatch-callee";

/// Why a peer cannot be called.
#[derive(Debug, thiserror::Error)]
pub enum PeerAddressError {
    /// The configuration names no address for a node of the roster.
    #[error("no address for node {0}")]
    Missing(NodeId),
    /// The address cannot be used.
    #[error("address of node {node}: {source}")]
    Unusable {
        /// The node with this address.
        node: NodeId,
        /// The reason.
        source: TransportError,
    },
    /// The node's name in the roster cannot be part of an identity.
    #[error("the name of node {0} cannot be used in a certificate")]
    Name(NodeId),
}

/// Checks the configured addresses of the other nodes in a roster. A missing address is an error only if
/// `is_first_start` is set.
pub fn check_peers(
    own_id: NodeId,
    roster: &Roster,
    addresses: &BTreeMap<String, String>,
    is_first_start: bool,
) -> Result<(), PeerAddressError> {
    for node in roster.nodes.iter().filter(|node| node.node_id != own_id) {
        let id = node.node_id;
        match addresses.get(node.name.as_str()) {
            Some(address) => {
                transport::check_address(address).map_err(|source| PeerAddressError::Unusable { node: id, source })?
            }
            None if is_first_start => return Err(PeerAddressError::Missing(id)),
            None => {}
        }
    }
    Ok(())
}

/// Connections to the nodes of the roster, and to removed nodes that openraft still uses. An address comes
/// from this node's configuration, or else from the peer's admission in the journal. A peer is identified by its pinned
/// key, and not by its address.
#[derive(Debug)]
pub struct PeerConnections {
    own_id: u64,
    organism: OrganismId,
    addresses: BTreeMap<String, String>,
    dialer: Dialer,
    peers: RwLock<BTreeMap<u64, PeerChannels>>,
    next_session_number: AtomicU64,
    /// The history of this node's journal. Peers must have the same one.
    pub(crate) history: HistoryGuard,
}

/// The time from connecting to a peer until the peer is dropped. A peer that comes back gets a new
/// session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerSession {
    /// The peer.
    pub(crate) peer: u64,
    number: u64,
}

/// The result of following a new roster.
pub(crate) struct ConnectionUpdate {
    pub(crate) new_sessions: Vec<PeerSession>,
    /// Why some nodes cannot be called.
    pub(crate) errors: Vec<PeerAddressError>,
}

#[derive(Debug)]
struct PeerChannels {
    session: PeerSession,
    /// The name in the peer's certificate.
    name: Name,
    address: String,
    /// For heartbeats, votes, clock readings, tree heads and read points.
    control: Link,
    /// For entries, snapshots and leaves.
    bulk: Link,
}

impl PeerConnections {
    /// Prepares connections to all other nodes of the roster. They are opened at the first call.
    pub(crate) fn new(
        own_id: u64,
        organism: OrganismId,
        roster: &Roster,
        addresses: BTreeMap<String, String>,
        dialer: Dialer,
        history: HistoryGuard,
    ) -> Result<PeerConnections, PeerAddressError> {
        let connections = PeerConnections {
            own_id,
            organism,
            addresses,
            dialer,
            peers: RwLock::default(),
            next_session_number: AtomicU64::new(0),
            history,
        };
        let directory = connections.dialer.directory();
        directory.learn_roster(roster);
        let latest_roster = directory.roster();
        for node in roster.nodes.iter().filter(|node| node.node_id.0 != own_id) {
            // A node that may have left needs no address. That holds for all nodes of the genesis' roster, because an
            // empty disk begins with that roster however old it is.
            let may_have_left = roster.roster_epoch == RosterEpoch(1)
                || latest_roster.as_ref().is_some_and(|it| it.node(node.node_id).is_none());
            match connections.dial(node) {
                Ok(channels) => _ = connections.write().insert(node.node_id.0, channels),
                Err(PeerAddressError::Missing(_)) if may_have_left => {}
                Err(error) => return Err(error),
            }
        }
        Ok(connections)
    }

    /// Connects to the nodes of a new roster, and disconnects from nodes that are neither in it nor in `still_used`.
    pub(crate) fn follow(&self, roster: &Roster, still_used: &BTreeSet<u64>) -> ConnectionUpdate {
        self.dialer.directory().learn_roster(roster);
        let addresses = self.addresses();
        let mut new_sessions = Vec::new();
        let mut errors = Vec::new();
        for node in roster.nodes.iter().filter(|node| node.node_id.0 != self.own_id) {
            let id = node.node_id.0;
            let address = addresses.get(node.name.as_str());
            let is_current = |connection: &PeerChannels| {
                connection.name == node.name && address.is_none_or(|now| *now == connection.address)
            };
            let is_connected = self.read().get(&id).is_some_and(is_current);
            if is_connected {
                continue;
            }
            match self.dial(node) {
                Ok(channels) => {
                    new_sessions.push(channels.session);
                    self.write().insert(id, channels);
                }
                Err(error) => errors.push(error),
            }
        }
        self.write().retain(|id, _| roster.node(NodeId(*id)).is_some() || still_used.contains(id));
        ConnectionUpdate { new_sessions, errors }
    }

    /// Returns the name and a client of every node with a known address, whether it is in the roster or not.
    pub(crate) fn configured_nodes(&self) -> Vec<(String, PeerRpcClient)> {
        let dial = |(name, address): (&String, &String)| {
            let identity = PeerIdentity::new(self.organism, Role::Node, name.as_str()).ok()?;
            let link = self.dialer.channel(address, &identity).ok()?;
            Some((name.clone(), client(&link)))
        };
        self.addresses().iter().filter_map(dial).collect()
    }

    /// The keys and addresses of the admitted parties, as far as this node knows them.
    pub(crate) fn directory(&self) -> &Directory {
        self.dialer.directory()
    }

    fn addresses(&self) -> BTreeMap<String, String> {
        self.directory().addresses(ListenerKind::Peer, &self.addresses)
    }

    fn dial(&self, node: &RosterNode) -> Result<PeerChannels, PeerAddressError> {
        let id = node.node_id;
        let addresses = self.addresses();
        let address = addresses.get(node.name.as_str());
        let address = address.ok_or(PeerAddressError::Missing(id))?;
        let identity =
            PeerIdentity::new(self.organism, Role::Node, node.name.as_str()).map_err(|_| PeerAddressError::Name(id))?;
        let link = || {
            let channel = self.dialer.channel(address, &identity);
            channel.map_err(|source| PeerAddressError::Unusable { node: id, source })
        };
        let session = PeerSession { peer: id.0, number: self.next_session_number.fetch_add(1, Ordering::Relaxed) };
        Ok(PeerChannels { session, name: node.name.clone(), address: address.clone(), control: link()?, bulk: link()? })
    }

    /// Peers with a connection, in ascending order.
    pub fn peers(&self) -> Vec<u64> {
        self.read().keys().copied().collect()
    }

    /// The current sessions.
    pub(crate) fn sessions(&self) -> Vec<PeerSession> {
        self.read().values().map(|channels| channels.session).collect()
    }

    /// Whether the peer of this session has not been dropped since.
    pub(crate) fn is_current(&self, session: PeerSession) -> bool {
        self.session(session.peer) == Some(session)
    }

    /// Nodes of the roster without a connection.
    pub(crate) fn missing(&self, roster: &Roster) -> Vec<NodeId> {
        let peers = self.read();
        let others = roster.nodes.iter().map(|node| node.node_id);
        others.filter(|node| node.0 != self.own_id && !peers.contains_key(&node.0)).collect()
    }

    /// The name of a peer with a connection.
    pub(crate) fn name(&self, peer: u64) -> Option<Name> {
        self.read().get(&peer).map(|channels| channels.name.clone())
    }

    /// A client for short calls.
    ///
    /// # Errors
    /// `NOT_FOUND` if there is no connection to the peer.
    pub fn control(&self, peer: u64) -> Result<PeerRpcClient, Status> {
        self.read().get(&peer).map(|channels| client(&channels.control)).ok_or_else(no_connection)
    }

    /// The current session with a peer.
    pub(crate) fn session(&self, peer: u64) -> Option<PeerSession> {
        self.read().get(&peer).map(|channels| channels.session)
    }

    /// A client for long transfers.
    ///
    /// # Errors
    /// `NOT_FOUND` if there is no connection to the peer.
    pub fn bulk(&self, peer: u64) -> Result<PeerRpcClient, Status> {
        self.read().get(&peer).map(|channels| client(&channels.bulk)).ok_or_else(no_connection)
    }

    /// Makes one call to a peer and waits at most `deadline` for its answer. The peer must have the
    /// same history of the journal.
    ///
    /// # Errors
    /// The peer's status, `DEADLINE_EXCEEDED`, or `FAILED_PRECONDITION` for another history.
    pub(crate) async fn call<T, Q, F>(
        &self,
        peer: u64,
        deadline: Duration,
        message: Q,
        call: impl FnOnce(Request<Q>) -> F,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let mut request = Request::new(message);
        self.add_call_metadata(peer, request.metadata_mut());
        let answer = answer_to(deadline, request, call).await;
        self.history.check_answer(answer).map(Response::into_inner)
    }

    /// Adds this node's history and the number of the called peer to a call's metadata.
    pub(crate) fn add_call_metadata(&self, peer: u64, metadata: &mut MetadataMap) {
        self.history.add_to(metadata);
        metadata.insert(CALLEE_KEY, peer.into());
    }

    /// Refuses a call of another history, or for another node. A new node may have the name and address
    /// of a lost node, but it has another number. If it answered for both numbers, Raft would count its disk twice.
    pub(crate) fn check_call(&self, metadata: &MetadataMap) -> Result<(), Status> {
        self.history.check(metadata)?;
        let callee = metadata.get(CALLEE_KEY).map(|value| value.to_str().unwrap_or_default().parse::<u64>());
        if callee.is_some_and(|it| it != Ok(self.own_id)) {
            return Err(Status::not_found("the call is for a node with another number"));
        }
        Ok(())
    }

    fn read(&self) -> RwLockReadGuard<'_, BTreeMap<u64, PeerChannels>> {
        // The map changes by whole values, so it stays usable after a panic elsewhere.
        self.peers.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, BTreeMap<u64, PeerChannels>> {
        self.peers.write().unwrap_or_else(PoisonError::into_inner)
    }
}

fn no_connection() -> Status {
    Status::not_found("no link to that node")
}

fn client(link: &Link) -> PeerRpcClient {
    v1::peer_client::PeerClient::with_interceptor(link.channel(), link.interceptor())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX)
}

/// Makes one call to a node of any history and waits at most `deadline` for its answer.
///
/// # Errors
/// The peer's status, or `DEADLINE_EXCEEDED`.
pub(crate) async fn call<T, Q, F>(
    deadline: Duration,
    message: Q,
    call: impl FnOnce(Request<Q>) -> F,
) -> Result<T, Status>
where
    F: Future<Output = Result<Response<T>, Status>>,
{
    let answer = answer_to(deadline, Request::new(message), call).await;
    answer.map(Response::into_inner)
}

async fn answer_to<T, Q, F>(
    deadline: Duration,
    mut request: Request<Q>,
    call: impl FnOnce(Request<Q>) -> F,
) -> Result<Response<T>, Status>
where
    F: Future<Output = Result<Response<T>, Status>>,
{
    // Tell the server the deadline, so that it can stop its work too. Only the local timeout below is reliable.
    request.set_timeout(deadline);
    match world::timeout(deadline, call(request)).await {
        Ok(answer) => answer,
        Err(_) => Err(Status::deadline_exceeded("the peer did not answer in time")),
    }
}

#[cfg(all(test, madsim))]
mod tests {
    use redlatch_base::transport::Credentials;
    use redlatch_types::Digest;
    use redlatch_types::records::NodeSeat;

    use super::*;

    fn roster(nodes: &[u8]) -> Roster {
        let nodes = nodes.iter().map(|n| redlatch_kit::roster_node(*n, NodeSeat::Voter)).collect();
        Roster { nodes, ..redlatch_kit::development_genesis().roster }
    }

    fn connections() -> PeerConnections {
        let organism = OrganismId(Digest::ZERO);
        let identity = PeerIdentity::new(organism, Role::Node, "n1").expect("a name");
        let dialer = Dialer::new(Credentials::simulated(identity));
        let addresses = (1..=3).map(|id| (format!("n{id}"), format!("10.0.0.{id}:1")));
        let connections = PeerConnections::new(
            1,
            organism,
            &roster(&[1, 2, 3]),
            addresses.collect(),
            dialer,
            HistoryGuard::new(0, None),
        );
        connections.expect("addresses")
    }

    #[test]
    fn refuses_a_call_for_another_number() {
        let connections = connections();
        let mut metadata = MetadataMap::new();
        assert!(connections.check_call(&metadata).is_ok(), "a call that names no number");
        for callee in [1, 4] {
            connections.add_call_metadata(callee, &mut metadata);
            assert_eq!(connections.check_call(&metadata).is_ok(), callee == 1);
        }
    }

    #[test]
    fn a_returning_peer_gets_a_new_session() {
        let connections = connections();
        let first: Vec<PeerSession> = connections.sessions();
        assert!(first.len() == 2 && first.iter().all(|it| connections.is_current(*it)));
        let none = BTreeSet::new();
        assert_eq!(connections.follow(&roster(&[1, 2]), &none).new_sessions, []);
        assert_eq!([true, false], [connections.is_current(first[0]), connections.is_current(first[1])]);
        let ConnectionUpdate { new_sessions: new, errors } = connections.follow(&roster(&[1, 2, 3]), &none);
        assert!(errors.is_empty() && new.len() == 1 && new[0] != first[1]);
        // The task of the old session ends, even if the peer has a new connection.
        assert!(connections.is_current(new[0]) && !connections.is_current(first[1]));
    }
}
