//! Starts a whole stop path for a test: the cluster, the sentinel and the actuator, with clients
//! for all callers.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Mutex;

use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng;
use redlatch_actuator::{ActuatorParts, ActuatorProcess};
use redlatch_base::Ignore;
use redlatch_base::transport::Dialer;
use redlatch_base::{Role, client_type};
use redlatch_fakes::certificates::Identities;
use redlatch_fakes::cluster::Cluster;
use redlatch_kit::token::Token;
use redlatch_proto::v1;
use redlatch_proto::v1::hold_line_client::HoldLineClient;
use redlatch_proto::v1::red_line_client::RedLineClient;
use redlatch_proto::v1::sentinel_client::SentinelClient;
use redlatch_sentinel::policies;
use redlatch_sentinel::rules::{RulesConfig, rules};
use redlatch_sentinel::signals::{SignalConfig, signals};
use redlatch_sentinel::{CounterFile, SentinelParts, SentinelProcess};
use redlatch_service::diagnostics::{Readiness, Registry};
use redlatch_service::store::{SimDisk, SimStore};
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::pins::ReportedPins;
use redlatch_types::records::*;
use redlatch_types::*;
use tokio::net::TcpSocket;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tonic::Status;

use crate::cluster::{self, OPERATOR};
use crate::wait_until;
use crate::world::journal::{ACTUATOR, ROOT, SENTINEL};
use crate::world::{key, policy};

/// Three nodes, and two more that may join.
const NODES: u64 = 5;

pub(crate) type Sentinel = client_type!(SentinelClient);
pub(crate) type RedLine = client_type!(RedLineClient);
pub(crate) type HoldLine = client_type!(HoldLineClient);

/// The verifiers of the genesis.
const VERIFIERS: [&str; 4] = ["va", "vb", "vc", "vd"];

/// A running process.
pub(crate) struct RunningParty {
    stop: oneshot::Sender<()>,
    ended: JoinHandle<String>,
}

impl RunningParty {
    /// Stops the process. Returns the reason for its end.
    pub(crate) async fn stop(self) -> String {
        self.stop.send(()).ignore("the receiver has stopped waiting");
        self.ended.await.unwrap()
    }

    /// Waits until the process ends by itself. Returns the reason.
    pub(crate) async fn ended(self) -> String {
        self.ended.await.unwrap()
    }
}

pub(crate) struct Parties {
    pub(crate) cluster: Cluster,
    pub(crate) identities: Identities,
    pub(crate) nodes: BTreeMap<String, String>,
    pub(crate) sentinel_disk: SimDisk,
    pub(crate) actuator_disk: SimDisk,
    /// The keys with which both processes start.
    pub(crate) sentinel_key: u8,
    pub(crate) actuator_key: u8,
    /// The token for the key of the next process that starts.
    pub(crate) token: Option<Token>,
    /// The policy digest that both processes report. `None` for the pinned one.
    pub(crate) policy_digest: Option<Digest>,
    /// The actuator's address for the sentinel.
    pub(crate) red_line: SocketAddr,
    /// A proxy through which the sentinel reaches the RED line. `None` for a direct connection.
    pub(crate) red_line_proxy: Option<SocketAddr>,
    /// The actuator's metrics.
    pub(crate) actuator_metrics: Registry,
    /// The actuator's address for gates.
    pub(crate) hold_line: SocketAddr,
    /// The sentinel's address.
    pub(crate) service: SocketAddr,
    /// How many processes were started. Each gets other random values.
    starts: u64,
    /// Verifiers that report an empty memory to the sentinel as soon as it starts.
    pub(crate) verifiers: Vec<&'static str>,
    /// The file of the sentinel's counter.
    pub(crate) counter: Option<PathBuf>,
    /// The signals that the sentinel watches.
    pub(crate) signals: Vec<SignalConfig>,
}

/// Keeps the ports of [`reserve_port`] reserved until the test ends.
static RESERVED: Mutex<Vec<TcpSocket>> = Mutex::new(Vec::new());

/// A free port for a party. The reserving socket stays bound and never listens. So the system gives
/// the port to nobody else, and the party can listen on it after every restart.
pub(crate) fn reserve_port() -> SocketAddr {
    let reserved = TcpSocket::new_v4().unwrap();
    reserved.set_reuseaddr(true).unwrap();
    reserved.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = reserved.local_addr().unwrap();
    RESERVED.lock().unwrap().push(reserved);
    address
}

impl Parties {
    pub(crate) async fn new() -> Parties {
        Parties::of(cluster::new()).await
    }

    pub(crate) async fn of(cluster: Cluster) -> Parties {
        let verifiers = ["va", "vb", "vc", "vd", "without-a-seat"];
        let identities = Identities::new(cluster.genesis().organism_id(), NODES, &verifiers);
        let nodes = cluster.serve_all(NODES, &identities, &[Role::Sentinel, Role::Actuator]).await;
        Parties {
            cluster,
            identities,
            nodes,
            sentinel_disk: SimDisk::new(),
            actuator_disk: SimDisk::new(),
            sentinel_key: SENTINEL,
            actuator_key: ACTUATOR,
            token: None,
            policy_digest: None,
            red_line: reserve_port(),
            red_line_proxy: None,
            actuator_metrics: Registry::new(),
            hold_line: reserve_port(),
            service: reserve_port(),
            starts: 0,
            verifiers: VERIFIERS.into(),
            counter: None,
            signals: Vec::new(),
        }
    }

    pub(crate) fn scope(&self) -> SignatureScope {
        self.cluster.genesis().scope()
    }

    fn genesis(&self) -> Envelope {
        let genesis = self.cluster.genesis();
        Envelope::sign(genesis.scope(), &key(ROOT), &genesis)
    }

    pub(crate) fn runs_as(&self, party: &PinnedParty) -> ReportedPins {
        ReportedPins {
            build: Digest::ZERO,
            builds: party.builds_digest,
            policy: self.policy_digest.unwrap_or(party.policy_digest),
        }
    }

    fn own_key(&mut self, seed: u8) -> SigningKey {
        self.token.take().map_or_else(|| key(seed), |it| it.holding(key(seed)))
    }

    fn rng(&mut self) -> ChaCha20Rng {
        self.starts += 1;
        ChaCha20Rng::seed_from_u64(self.starts)
    }

    /// Starts a sentinel that allows intents on these resources.
    pub(crate) async fn sentinel(&mut self, allowed: &str) -> (RunningParty, Readiness) {
        let config = RulesConfig { allowed: vec![allowed.to_owned()], ..RulesConfig::default() };
        self.sentinel_with_rules(config).await
    }

    pub(crate) async fn sentinel_with_rules(&mut self, config: RulesConfig) -> (RunningParty, Readiness) {
        self.try_sentinel(config).await.unwrap()
    }

    pub(crate) async fn try_sentinel(
        &mut self,
        config: RulesConfig,
    ) -> Result<(RunningParty, Readiness), redlatch_sentinel::StartFailure> {
        let readiness = Readiness::new();
        let parts = SentinelParts {
            store: open_when_free(&self.sentinel_disk).await,
            genesis: self.genesis(),
            policy: policy(self.scope()),
            key: self.own_key(self.sentinel_key),
            reported_pins: self.runs_as(&self.cluster.genesis().roster.sentinel),
            rules: rules(&config).unwrap(),
            policies: policies::read(&config.policies).unwrap().map(|text| policies::parse(&text).unwrap()),
            signals: signals(&self.signals).unwrap(),
            verdict_ttl_ms: config.verdict_ttl_ms,
            credentials: self.identities.credentials(Role::Sentinel, "sentinel"),
            address: self.service,
            nodes: self.nodes.clone(),
            actuator: self.red_line_proxy.unwrap_or(self.red_line).to_string(),
            counter: self.counter.clone().map(CounterFile::new),
            rng: self.rng(),
            metrics: Registry::new(),
            readiness: readiness.clone(),
        };
        let process = SentinelProcess::start(parts).await?;
        for name in &self.verifiers {
            self.remember(name, Vec::new()).await.ignore("a sentinel that is already stopping does not answer");
        }
        let (stop, stopped) = oneshot::channel();
        let ended = tokio::spawn(async move {
            let stopped = async { drop(stopped.await) };
            end_reason(process.run(stopped).await)
        });
        Ok((RunningParty { stop, ended }, readiness))
    }

    pub(crate) async fn actuator(&mut self) -> (RunningParty, Readiness) {
        self.try_actuator().await.unwrap()
    }

    pub(crate) async fn try_actuator(&mut self) -> Result<(RunningParty, Readiness), redlatch_actuator::StartFailure> {
        let readiness = Readiness::new();
        let parts = ActuatorParts {
            store: open_when_free(&self.actuator_disk).await,
            genesis: self.genesis(),
            policy: policy(self.scope()),
            key: self.own_key(self.actuator_key),
            reported_pins: self.runs_as(&self.cluster.genesis().roster.actuator),
            credentials: self.identities.credentials(Role::Actuator, "actuator"),
            red_line: self.red_line,
            hold_line: self.hold_line,
            nodes: self.nodes.clone(),
            rng: self.rng(),
            metrics: self.actuator_metrics.clone(),
            readiness: readiness.clone(),
        };
        let process = ActuatorProcess::start(parts).await?;
        let (stop, stopped) = oneshot::channel();
        let ended = tokio::spawn(async move {
            let stopped = async { drop(stopped.await) };
            end_reason(process.run(stopped).await)
        });
        Ok((RunningParty { stop, ended }, readiness))
    }

    pub(crate) fn sentinel_client(&self, role: Role, name: &str) -> Sentinel {
        let dialer = Dialer::new(self.identities.credentials(role, name));
        let peer = self.identities.peer(Role::Sentinel, "sentinel");
        let link = dialer.channel(&self.service.to_string(), &peer).unwrap();
        SentinelClient::with_interceptor(link.channel(), link.interceptor())
    }

    pub(crate) fn red_line_client(&self, role: Role, name: &str) -> RedLine {
        let dialer = Dialer::new(self.identities.credentials(role, name));
        let peer = self.identities.peer(Role::Actuator, "actuator");
        let link = dialer.channel(&self.red_line.to_string(), &peer).unwrap();
        RedLineClient::with_interceptor(link.channel(), link.interceptor())
    }

    pub(crate) fn hold_line_client(&self, role: Role, name: &str) -> HoldLine {
        let dialer = Dialer::new(self.identities.credentials(role, name));
        let peer = self.identities.peer(Role::Actuator, "actuator");
        let link = dialer.channel(&self.hold_line.to_string(), &peer).unwrap();
        HoldLineClient::with_interceptor(link.channel(), link.interceptor())
    }

    /// An order of the safety officer, not signed yet.
    pub(crate) fn order(&self, n: u8, scope: RedScope) -> RaiseOrder {
        let _ = self;
        RaiseOrder {
            order_id: Digest::of(&[n]),
            scope,
            verbs: vec![NegativeVerb::AbortPrepare],
            rollback_candidate_plan_digest: None,
            reason: Text::lossy("the test says so"),
        }
    }

    /// Orders a RED. Equal numbers make equal orders.
    pub(crate) async fn raise(&self, n: u8, scope: RedScope) -> Result<v1::RaiseResponse, Status> {
        let scope_in_force = self.cluster.world(|world| world.scope());
        let order = Envelope::sign(scope_in_force, &key(OPERATOR), &self.order(n, scope));
        self.raise_bytes(order.to_canonical()).await
    }

    pub(crate) async fn raise_bytes(&self, order: Vec<u8>) -> Result<v1::RaiseResponse, Status> {
        let mut sentinel = self.sentinel_client(Role::Operator, "operator");
        let answer = sentinel.raise(v1::RaiseRequest { order }).await;
        answer.map(tonic::Response::into_inner)
    }

    /// Reports an alarm. Returns the number of its RED.
    pub(crate) async fn alarm(&self, role: Role, name: &str, alarm: Vec<u8>) -> Result<u64, Status> {
        let mut sentinel = self.sentinel_client(role, name);
        let answer = sentinel.alarm(v1::AlarmRequest { alarm }).await?;
        Ok(answer.into_inner().outbox_epoch)
    }

    /// Reports a verifier's memory to the sentinel. Returns the beat that the verifier must
    /// remember next.
    pub(crate) async fn remember(&self, name: &str, beat: Vec<u8>) -> Result<Vec<u8>, Status> {
        let mut sentinel = self.sentinel_client(Role::Verifier, name);
        let answer = sentinel.remember(v1::RememberRequest { beat }).await?;
        Ok(answer.into_inner().beat)
    }

    /// Reports a reading. Returns the numbers of the REDs for it.
    pub(crate) async fn report(
        &self,
        reporter: &str,
        name: &str,
        (lowest, highest): (i64, i64),
    ) -> Result<Vec<u64>, Status> {
        let reading = v1::Reading { name: name.to_owned(), lowest, highest, ..v1::Reading::default() };
        self.send_reading(reporter, reading).await
    }

    pub(crate) async fn send_reading(&self, reporter: &str, reading: v1::Reading) -> Result<Vec<u64>, Status> {
        let readings = vec![reading];
        // A gate reports with its own certificate.
        let role = match reporter {
            "gate" => Role::Gate,
            _ => Role::Runner,
        };
        let mut sentinel = self.sentinel_client(role, reporter);
        let answer = sentinel.report(v1::ReportRequest { readings }).await?;
        Ok(answer.into_inner().reds)
    }

    pub(crate) async fn evaluate(&self, intent: IntentDigest) -> Result<SentinelVerdict, Status> {
        let mut sentinel = self.sentinel_client(Role::Node, "n1");
        let freeze_receipt = self.cluster.freeze_receipt(intent);
        let answer = sentinel.evaluate(v1::EvaluateRequest { freeze_receipt }).await?;
        let envelope = Envelope::from_canonical(&answer.get_ref().verdict_envelope).unwrap();
        assert_eq!(envelope.key, key(self.sentinel_key).public_key());
        Ok(envelope.open::<SentinelVerdict>().unwrap().record().clone())
    }

    /// The permit beat that the actuator signs for a gate.
    pub(crate) async fn permit(&self) -> Result<PermitBeat, Status> {
        let mut line = self.hold_line_client(Role::Gate, "gate");
        let nonce = Digest::of(b"nonce");
        let request = v1::PermitRequest { nonce: nonce.0.to_vec() };
        let answer = line.permit(request).await?;
        let envelope = Envelope::from_canonical(&answer.get_ref().permit_beat).unwrap();
        assert_eq!(envelope.key, key(self.actuator_key).public_key());
        let beat = envelope.open::<PermitBeat>().unwrap().record().clone();
        assert_eq!(beat.nonce, nonce);
        Ok(beat)
    }

    pub(crate) async fn outbox(&self) -> Result<v1::OutboxResponse, Status> {
        let mut sentinel = self.sentinel_client(Role::Operator, "operator");
        let answer = sentinel.outbox(v1::OutboxRequest {}).await?;
        Ok(answer.into_inner())
    }
}

/// Scope and reason of the last RED that is not closed.
pub(crate) async fn last_red(parties: &Parties) -> (Option<RedScope>, String) {
    let outbox = parties.outbox().await.unwrap();
    let entry = &outbox.entries.last().expect("an open RED").entry;
    red_of(&Envelope::from_canonical(entry).unwrap())
}

/// Scope and reason of a signed RED.
pub(crate) fn red_of(entry: &Envelope) -> (Option<RedScope>, String) {
    let entry = entry.open::<RedRecord>().unwrap();
    let verdict = RedVerdict::from_canonical(&entry.record().red_verdict.0).unwrap();
    let scope = RedScope::from_kind_and_value(verdict.scope_kind, &verdict.scope_value);
    (scope, verdict.reason.to_string())
}

/// Why a process has ended.
fn end_reason<E: std::fmt::Display>(ended: Result<(), E>) -> String {
    ended.map_or_else(|error| error.to_string(), |()| "stopped".to_owned())
}

/// A stopped party runs in this process, so one of its tasks can hold the store a moment longer.
async fn open_when_free(disk: &SimDisk) -> SimStore {
    let mut store = None;
    wait_until("the disk is free", || {
        store = disk.open().ok();
        std::future::ready(store.is_some())
    })
    .await;
    store.unwrap()
}
