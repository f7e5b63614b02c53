//! Calls nodes, verifiers, sentinel and actuator over mutual TLS, as the product's own clients do,
//! and signs commands.
//!
//! Every call blocks. Each caller has its own runtime.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::keys::load_key;
use redlatch_base::transport::{Credentials, Dialer, Link, Tls};
use redlatch_base::{PeerIdentity, Role, client_type, world};
use redlatch_link::nodes::{self, Nodes};
use redlatch_proto::v1;
use redlatch_proto::v1::authority_client::AuthorityClient;
use redlatch_proto::v1::founding_client::FoundingClient;
use redlatch_proto::v1::hold_line_client::HoldLineClient;
use redlatch_proto::v1::peer_client::PeerClient;
use redlatch_proto::v1::sentinel_client::SentinelClient;
use redlatch_proto::v1::verifier_client::VerifierClient;
use redlatch_types::command::RawCommand;
use redlatch_types::records::{
    ActionPayload, ActionProposal, CommandHeader, Genesis, GitRef, LandPayload, NodeStatement, PermitBeat, RedRecord,
    RedScope, RedVerdict, RollbackPlan, Text, Withdrawal,
};
use redlatch_types::{
    Bytes, Canonical, Digest, Envelope, EventId, IntentDigest, Name, OutboxEpoch, Signed, SigningKey, SubjectId,
};
use tokio::runtime::Runtime;

use crate::cluster::Cluster;
use crate::home::{self, Home};
use crate::identity::{issued, pins};

/// A client of a node's public service.
pub type AuthorityCalls = client_type!(AuthorityClient);
/// A client of the service that begins a journal.
pub type FoundingCalls = client_type!(FoundingClient);
/// A client of a node's service for its peers.
pub type PeerCalls = client_type!(PeerClient);
/// A client of a verifier.
pub type VerifierCalls = client_type!(VerifierClient);
/// A client of the sentinel.
pub type SentinelCalls = client_type!(SentinelClient);

/// A client of the actuator's hold line.
pub type HoldLineCalls = client_type!(HoldLineClient);

/// Lifetime of the commands and intents in tests, in state time.
const HOUR_MS: u64 = 3_600_000;

/// A caller with its own certificate.
pub struct Caller {
    runtime: Runtime,
    dialer: Dialer,
    genesis: Genesis,
    organism: PathBuf,
    /// The nodes' listeners for clients, by node.
    addresses: BTreeMap<String, String>,
    /// The nodes' listeners for their peers, by node.
    peer_addresses: BTreeMap<String, String>,
}

impl Caller {
    /// Creates a caller with a certificate that `init` stored in a folder of the organism, for
    /// example `clients/agent`.
    pub fn of(home: &impl Home, folder: &str) -> Caller {
        let organism = home::genesis(&home.organism_folder()).organism_id();
        Caller::with(home, &issued(&home.organism_folder(), organism, folder))
    }

    /// Creates a caller with any certificate. It knows the nodes by their pinned keys.
    pub fn with(home: &impl Home, tls: &Tls) -> Caller {
        let organism = home.organism_folder();
        let addresses = |listener: &str| {
            let address = |node: &str| home::address(&home::node_config(&organism, node), listener);
            let pair = |node: &str| (node.to_owned(), address(node).to_string());
            Cluster::names().map(pair).into_iter().collect()
        };
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
        Caller {
            runtime: runtime.expect("a runtime"),
            dialer: Dialer::new(credentials(&organism, tls)),
            genesis: home::genesis(&organism),
            addresses: addresses("clients"),
            peer_addresses: addresses("peers"),
            organism,
        }
    }

    /// Runs one call to its end.
    pub fn run<T>(&self, call: impl Future<Output = T>) -> T {
        self.runtime.block_on(call)
    }

    /// Runs a call in the background.
    pub fn spawn<T: Send + 'static>(
        &self,
        call: impl Future<Output = T> + Send + 'static,
    ) -> tokio::task::JoinHandle<T> {
        self.runtime.spawn(call)
    }

    /// Connects to all nodes.
    pub fn nodes(&self) -> Nodes {
        self.members(&self.addresses)
    }

    /// Connects to a single node.
    pub fn only_node(&self, node: &str) -> Nodes {
        let one = [(node.to_owned(), self.addresses[node].clone())];
        self.members(&one.into_iter().collect())
    }

    fn members(&self, addresses: &BTreeMap<String, String>) -> Nodes {
        let members = nodes::members(&self.genesis.roster, addresses);
        let _runtime = self.runtime.enter();
        Nodes::new(&self.dialer, &members).expect("addresses of the organism")
    }

    /// Returns a client of a node's public service.
    pub fn authority(&self, node: &str) -> AuthorityCalls {
        let link = self.link(node, &self.addresses[node]);
        AuthorityClient::with_interceptor(link.channel(), link.interceptor())
    }

    /// Returns a client of the service that begins a journal.
    pub fn founding(&self, node: &str) -> FoundingCalls {
        let link = self.link(node, &self.addresses[node]);
        FoundingClient::with_interceptor(link.channel(), link.interceptor())
    }

    /// Returns a client of a node's service for its peers. `listener` is `peers`, where the node
    /// offers this service, or `clients`, where it must not.
    pub fn peer(&self, node: &str, listener: &str) -> PeerCalls {
        let addresses = match listener {
            "peers" => &self.peer_addresses,
            "clients" => &self.addresses,
            _ => panic!("a node has no listener {listener}"),
        };
        let link = self.link(node, &addresses[node]);
        PeerClient::with_interceptor(link.channel(), link.interceptor())
    }

    fn link(&self, node: &str, address: &str) -> Link {
        self.link_to(Role::Node, node, address)
    }

    fn link_to(&self, role: Role, name: &str, address: &str) -> Link {
        let organism = self.genesis.organism_id();
        let peer = PeerIdentity::new(organism, role, name).expect("a name");
        let _runtime = self.runtime.enter();
        self.dialer.channel(address, &peer).expect("an address")
    }

    /// Returns a client of a verifier. The caller's certificate decides which calls the verifier
    /// accepts.
    pub fn verifier(&self, verifier: &str) -> VerifierCalls {
        let address = home::verifier_address(&self.organism, verifier);
        self.verifier_at(verifier, &address.to_string())
    }

    /// Like [`Caller::verifier`], for a verifier that listens at another address than its
    /// configuration says.
    pub fn verifier_at(&self, verifier: &str, address: &str) -> VerifierCalls {
        let link = self.link_to(Role::Verifier, verifier, address);
        VerifierClient::with_interceptor(link.channel(), link.interceptor())
    }

    /// Returns a client of the sentinel, as nodes use it.
    pub fn sentinel(&self) -> SentinelCalls {
        let config = self.organism.join("sentinel/sentinel.toml");
        let address = home::address(&config, "service").to_string();
        let link = self.link_to(Role::Sentinel, "sentinel", &address);
        SentinelClient::with_interceptor(link.channel(), link.interceptor())
    }

    /// Returns a client of the actuator, as gates use it.
    pub fn actuator(&self) -> HoldLineCalls {
        let config = self.organism.join("actuator/actuator.toml");
        let address = home::address(&config, "hold").to_string();
        let link = self.link_to(Role::Actuator, "actuator", &address);
        HoldLineClient::with_interceptor(link.channel(), link.interceptor())
    }

    /// Asks the actuator for a permit beat, its signed list of everything that is stopped. Returns
    /// `None` if the actuator does not answer.
    pub fn permit_beat(&self) -> Option<PermitBeat> {
        let nonce = random().0.to_vec();
        let mut actuator = self.actuator();
        let asked = self.run(actuator.permit(v1::PermitRequest { nonce }));
        let answer = asked.ok()?.into_inner();
        let beat = Envelope::from_canonical(&answer.permit_beat).expect("an envelope");
        Some(PermitBeat::from_canonical(&beat.body.0).expect("a permit beat"))
    }

    /// Asks one node for its signed status. Returns `None` if there is no answer in time.
    pub fn status(&self, node: &str, within: Duration) -> Option<Signed<NodeStatement>> {
        let nodes = self.only_node(node);
        let asked = self.run(nodes.status(node, random(), None, within));
        asked.ok()
    }

    /// Returns all leaves of one node.
    pub fn leaves(&self, node: &str) -> Vec<Vec<u8>> {
        let nodes = self.only_node(node);
        self.run(async {
            let mut stream = nodes.existing_leaves(0, STREAM_TIMEOUT).await.expect("a stream");
            let mut leaves = Vec::new();
            while let Some(leaf) = stream.message().await.expect("a leaf") {
                assert_eq!(leaf.position, leaves.len() as u64, "leaves come in order");
                leaves.push(leaf.leaf);
            }
            leaves
        })
    }

    /// Returns a node's report about the cluster and itself. `None` if the node does not answer.
    pub fn cluster_report(&self, node: &str) -> Option<v1::ClusterResponse> {
        let nodes = self.only_node(node);
        self.run(nodes.cluster(node, Duration::from_secs(5))).ok()
    }

    /// Returns the digest of a node's state, and the number of leaves that it includes.
    pub fn state_digest(&self, node: &str) -> Option<(u64, Digest)> {
        let nodes = self.only_node(node);
        let request = v1::ClusterRequest { state_digest: true, ..v1::ClusterRequest::default() };
        let shown = self.run(nodes.cluster_with(node, request, Duration::from_secs(5)));
        let state = shown.ok()?.state_digest.expect("it was asked for");
        let digest = state.digest.try_into().expect("32 bytes");
        Some((state.tree_size, Digest(digest)))
    }
}

/// Builds credentials with the organism's pins, but without the pin for this certificate's own
/// identity. The nodes must detect a wrong key.
pub fn credentials(organism: &Path, tls: &Tls) -> Credentials {
    let load = |tls: &Tls| Credentials::load(tls).expect("a certificate of the test");
    let mut tls = tls.clone();
    tls.pins = pins(organism);
    let unpinned = Tls { pins: BTreeMap::new(), ..tls.clone() };
    tls.pins.remove(&load(&unpinned).identity().short());
    load(&tls)
}

const STREAM_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns 32 random bytes.
pub fn random() -> Digest {
    use rand_core::RngCore;
    let mut bytes = [0; 32];
    world::rng().fill_bytes(&mut bytes);
    Digest(bytes)
}

/// An enrolled subject that signs commands.
pub struct Signer {
    subject: SubjectId,
    key: SigningKey,
    genesis: Genesis,
}

impl Signer {
    /// The organism's agent, which has a grant to land.
    pub fn agent(home: &impl Home) -> Signer {
        let key = home.organism_folder().join("clients/agent/signing.key");
        Signer {
            subject: "agent".parse().expect("a name"),
            key: load_key(&key).expect("`redlatch init` creates it"),
            genesis: home::genesis(&home.organism_folder()),
        }
    }

    /// The subject that signs.
    pub fn subject(&self) -> &SubjectId {
        &self.subject
    }

    /// Freezes the landing of a commit that does not exist. Returns the encoded command.
    pub fn freeze(&self, state_time: u64, event: EventId) -> Vec<u8> {
        self.freeze_on("refs/heads/load", state_time, event)
    }

    /// Like [`Signer::freeze`], on another branch.
    pub fn freeze_on(&self, branch: &str, state_time: u64, event: EventId) -> Vec<u8> {
        let land = LandPayload {
            resource: GitRef { repository: Name::new("demo").expect("a name"), reference: Text::lossy(branch) },
            old: Bytes::default(),
            new: Bytes(random().0.to_vec()),
        };
        let audience = land.resource.repository.clone();
        let payload = ActionPayload::Land(land);
        let proposal = ActionProposal {
            applicable_grant_id: Some(self.genesis.grants[0].id()),
            executor_subject_id: Some("gate".parse().expect("a name")),
            ..ActionProposal::new(audience, payload, RollbackPlan::MoveRefBack, state_time + HOUR_MS, HOUR_MS)
        };
        let payload = Bytes(proposal.to_canonical());
        let envelope = self.envelope(state_time, event, &payload);
        RawCommand::FreezeIntent { envelope, payload }.to_canonical()
    }

    /// Withdraws an intent. Returns the encoded command.
    pub fn withdraw(&self, state_time: u64, event: EventId, intent: IntentDigest) -> Vec<u8> {
        let withdrawal = Withdrawal { intent_digest: intent, reason: Text::lossy("a test") };
        let payload = Bytes(withdrawal.to_canonical());
        let envelope = self.envelope(state_time, event, &payload);
        RawCommand::Withdraw { envelope, payload }.to_canonical()
    }

    fn envelope(&self, state_time: u64, event: EventId, payload: &Bytes) -> Envelope {
        let enrolled = self.genesis.subjects.iter();
        let mut enrolled = enrolled.filter(|subject| subject.subject_id == self.subject);
        let record = CommandHeader::new(
            event,
            self.subject.clone(),
            enrolled.next().expect("enrolled").actor_kind,
            &payload.0,
            state_time,
            state_time + HOUR_MS,
        );
        Envelope::sign(self.genesis.scope(), &self.key, &record)
    }
}

/// A chain of REDs (orders to stop something), signed with the sentinel's real key.
pub struct Outbox {
    key: SigningKey,
    genesis: Genesis,
    number: u64,
    root: Digest,
}

impl Outbox {
    /// Creates an empty outbox for the organism's sentinel.
    pub fn of(cluster: &Cluster) -> Outbox {
        let key = cluster.organism_folder().join("sentinel/signing.key");
        Outbox {
            key: load_key(&key).expect("`redlatch init` creates it"),
            genesis: cluster.genesis(),
            number: 0,
            root: Digest::ZERO,
        }
    }

    /// Adds a RED for this scope. Returns the encoded command with which a node records it.
    pub fn red(&mut self, scope: &RedScope) -> Vec<u8> {
        let scope_kind = scope.verdict_kind();
        let scope_value = scope.verdict_value();
        let verdict = RedVerdict {
            verdict_id: random(),
            scope_kind,
            scope_value,
            negative_verbs: Vec::new(),
            rollback_candidate_plan_digest: None,
            reason: Text::lossy("a test says stop"),
            issued_at: self.genesis.created_at,
        };
        let red_verdict = Bytes(verdict.to_canonical());
        let number = OutboxEpoch(self.number + 1);
        let digest = Digest::of(&red_verdict.0);
        let root = RedRecord::root_after(&self.root, number, &digest, None);
        let entry = RedRecord {
            outbox_epoch: number,
            previous_outbox_root_digest: self.root,
            red_verdict,
            source_intent_digest: None,
            signed_outbox_root_digest: root,
            protected_latest_outbox_epoch: number,
        };
        (self.number, self.root) = (number.0, root);
        let envelope = Envelope::sign(self.genesis.scope(), &self.key, &entry);
        RawCommand::LatchRed(vec![envelope]).to_canonical()
    }
}
