//! Delivers REDs to the actuator and to all nodes, and beats and test pulses to the actuator.
//! A test pulse takes the same path as a RED, but stops nothing.
//!
//! Each delivery is one attempt. The outbox decides when to try again. The answer of a node proves
//! nothing: the sentinel reads latches and ends of stops from the journal, with receipts.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::key_value::Store;
use redlatch_base::transport::{self, Dialer, Link, ListenerKind, NotTrusted, TransportError, TransportFailure};
use redlatch_base::{PeerIdentity, Role, client_type, failpoint, world};
use redlatch_proto::v1;
use redlatch_proto::v1::authority_client::AuthorityClient;
use redlatch_proto::v1::red_line_client::RedLineClient;
use redlatch_types::command::RawCommand;
use redlatch_types::records::Roster;
use redlatch_types::{Canonical, Digest, Envelope, NodeId, OutboxEpoch};
use redlatch_watch::outbox::{OutboxPosition, RedDelivery, RedReceiver};

use crate::context::SentinelContext;
use crate::metrics::{CallOutcome, SentinelMetrics};

/// Time limit for one call.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Time limit for a beat. It is short, because the next beat follows soon.
const BEAT_TIMEOUT: Duration = Duration::from_secs(1);

type NodeClient = client_type!(AuthorityClient);
type ActuatorClient = client_type!(RedLineClient);

/// The actuator's name in the metrics.
const ACTUATOR: &str = "actuator";

/// Clients for all receivers of REDs.
pub(crate) struct DeliveryClients {
    dialer: Dialer,
    /// `host:port` of each node, by its name.
    addresses: BTreeMap<String, String>,
    /// Clients for the nodes of the roster in force that have an address.
    nodes: RwLock<BTreeMap<NodeId, NamedNodeClient>>,
    actuator: ActuatorClient,
}

#[derive(Clone)]
struct NamedNodeClient {
    name: String,
    client: NodeClient,
}

/// The actuator's answer to a beat.
pub(crate) struct ActuatorAnswer {
    /// The last RED that the actuator has stored.
    pub(crate) last_red: OutboxPosition,
    /// The signed REDs of former sentinels.
    pub(crate) former_reds: Vec<Vec<u8>>,
}

/// Why a call has no usable answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DeliveryError {
    /// Receiver and sentinel do not accept each other's certificates.
    NotTrusted(NotTrusted),
    /// The call took too long.
    TimedOut,
    /// Any other reason.
    Failed,
}

impl DeliveryClients {
    /// Creates clients for the actuator and for every node with an address. Does not connect yet.
    pub(crate) fn new(
        dialer: &Dialer,
        roster: &Roster,
        nodes: &BTreeMap<String, String>,
        actuator: &str,
    ) -> Result<DeliveryClients, TransportError> {
        let clients = clients(dialer, roster, nodes)?;
        let link = link(dialer, Role::Actuator, roster.actuator.name.as_str(), actuator)?;
        Ok(DeliveryClients {
            dialer: dialer.clone(),
            addresses: nodes.clone(),
            nodes: RwLock::new(clients),
            actuator: RedLineClient::with_interceptor(link.channel(), link.interceptor()),
        })
    }

    /// Delivers to the nodes of this roster from now on.
    pub(crate) fn set_roster(&self, roster: &Roster) {
        match clients(&self.dialer, roster, &self.addresses) {
            Ok(clients) => *self.nodes.write().unwrap_or_else(PoisonError::into_inner) = clients,
            Err(error) => {
                tracing::error!(%error, "cannot use the new roster: REDs still go to the previous nodes")
            }
        }
    }

    fn node(&self, node: NodeId) -> Option<NamedNodeClient> {
        let nodes = self.nodes.read().unwrap_or_else(PoisonError::into_inner);
        nodes.get(&node).cloned()
    }

    /// The names of all possible receivers: every node with an address, and the actuator.
    pub(crate) fn targets(&self) -> impl Iterator<Item = &str> {
        self.addresses.keys().map(String::as_str).chain([ACTUATOR])
    }

    /// Sends consecutive REDs to the actuator. Returns the last RED that the actuator has stored.
    async fn send_reds(&self, segment: &[Envelope]) -> Result<OutboxPosition, DeliveryError> {
        let request = v1::RedRequest { segment: segment.iter().map(Canonical::to_canonical).collect() };
        let mut client = self.actuator.clone();
        let answer = read_answer(world::timeout(CALL_TIMEOUT, client.red(request)).await, "RED")?;
        parse_position(answer.acknowledged_outbox_epoch, &answer.outbox_root)
    }

    /// Sends a beat to the actuator.
    pub(crate) async fn send_beat(&self, beat: &Envelope) -> Result<ActuatorAnswer, DeliveryError> {
        let request = v1::BeatRequest { beat: beat.to_canonical() };
        let mut client = self.actuator.clone();
        let answer = world::timeout(BEAT_TIMEOUT, client.beat(request)).await;
        let answer = read_answer(answer, "beat")?;
        let last_red = parse_position(answer.acknowledged_outbox_epoch, &answer.outbox_root)?;
        Ok(ActuatorAnswer { last_red, former_reds: answer.former_reds })
    }

    /// Sends a test pulse to the actuator. The journal shows whether the pulse arrives.
    pub(crate) async fn send_pulse(&self, pulse: &Envelope) {
        let request = v1::ProveRequest { pulse: pulse.to_canonical() };
        let mut client = self.actuator.clone();
        let answer = world::timeout(CALL_TIMEOUT, client.prove(request)).await;
        read_answer(answer, "test pulse").ignore("a failed call is logged already; the pulse is sent again");
    }

    /// Sends a command to one node. The answer is only counted in the metrics, because a node keeps a RED as
    /// pending as soon as it has checked it, whatever it answers. A node without an address is skipped and not counted.
    async fn submit(&self, node: NodeId, command: &RawCommand, metrics: &SentinelMetrics) {
        let Some(NamedNodeClient { name, mut client }) = self.node(node) else {
            return;
        };
        let request = v1::SubmitRequest { command: command.to_canonical(), receipt_wait_ms: 0 };
        let answer = world::timeout(CALL_TIMEOUT, client.submit(request)).await;
        metrics.count_delivery(&name, CallOutcome::of(&read_answer(answer, &name)));
    }
}

/// The connection for REDs to a party of the organism. It stays open when a certificate expires.
/// Does not connect yet.
pub(crate) fn link(dialer: &Dialer, role: Role, name: &str, address: &str) -> Result<Link, TransportError> {
    let refuse = |_| TransportError::NotAnAddress(address.to_owned());
    let peer = PeerIdentity::new(dialer.identity().organism, role, name).map_err(refuse)?;
    dialer.red_line(address, &peer)
}

fn clients(
    dialer: &Dialer,
    roster: &Roster,
    addresses: &BTreeMap<String, String>,
) -> Result<BTreeMap<NodeId, NamedNodeClient>, TransportError> {
    dialer.directory().learn_roster(roster);
    let addresses = dialer.directory().addresses(ListenerKind::Node, addresses);
    let mut clients = BTreeMap::new();
    for node in &roster.nodes {
        if let Some(address) = addresses.get(node.name.as_str()) {
            let link = link(dialer, Role::Node, node.name.as_str(), address)?;
            let client = AuthorityClient::with_interceptor(link.channel(), link.interceptor());
            clients.insert(node.node_id, NamedNodeClient { name: node.name.to_string(), client });
        }
    }
    Ok(clients)
}

/// Returns the message of a successful call, or logs why the call failed. `what` identifies the call in the log.
fn read_answer<T>(
    answer: Result<Result<tonic::Response<T>, tonic::Status>, world::DeadlinePassed>,
    what: &str,
) -> Result<T, DeliveryError> {
    match answer {
        Ok(Ok(answer)) => Ok(answer.into_inner()),
        Ok(Err(status)) => {
            tracing::debug!(what, status = transport::status_text(&status), "not delivered");
            match transport::classify_failure(&status) {
                TransportFailure::NotTrusted(reason) => Err(DeliveryError::NotTrusted(reason)),
                TransportFailure::NeverConnected | TransportFailure::CutOff => Err(DeliveryError::Failed),
            }
        }
        Err(late) => {
            tracing::debug!(what, %late, "not delivered");
            Err(DeliveryError::TimedOut)
        }
    }
}

/// The actuator's last stored RED, from its answer.
fn parse_position(number: u64, hash: &[u8]) -> Result<OutboxPosition, DeliveryError> {
    let hash = hash.try_into().map_err(|_| DeliveryError::Failed)?;
    Ok(OutboxPosition { number: OutboxEpoch(number), hash: Digest(hash) })
}

/// Starts a delivery in a task of its own, so that a silent receiver does not delay the others.
/// The actuator's answer is checked against `acknowledged`, the last RED that it has acknowledged so far.
pub(crate) fn dispatch<S: Store>(context: Arc<SentinelContext<S>>, acknowledged: OutboxEpoch, delivery: RedDelivery) {
    world::spawn(deliver(context, acknowledged, delivery));
}

async fn deliver<S: Store>(context: Arc<SentinelContext<S>>, acknowledged: OutboxEpoch, delivery: RedDelivery) {
    match delivery.to {
        RedReceiver::Actuator => {
            failpoint::reach("sentinel.to-actuator");
            let answer = context.delivery_clients.send_reds(&delivery.segment).await;
            context.metrics.count_delivery(ACTUATOR, CallOutcome::of(&answer));
            if let Ok(last_red) = answer {
                context.handle_actuator_answer(acknowledged, last_red).await.ignore("the next pulse asks again");
            }
        }
        RedReceiver::Node(node) => {
            if !delivery.segment.is_empty() {
                failpoint::reach("sentinel.to-node");
                let command = RawCommand::LatchRed(delivery.segment);
                context.delivery_clients.submit(node, &command, &context.metrics).await;
            }
            for acknowledgement in delivery.acknowledgements {
                failpoint::reach("sentinel.close");
                let command = RawCommand::AcknowledgeOutbox(acknowledgement);
                context.delivery_clients.submit(node, &command, &context.metrics).await;
            }
            context.journal_changed.notify_one();
        }
    }
}
