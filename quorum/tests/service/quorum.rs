//! Runs the four verifiers of a test organism on simulated disks.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::BoxFuture;
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng;
use redlatch_ballot::BallotRules;
use redlatch_ballot::coordinator::Abstention;
use redlatch_ballot::messages::{GroupKeyPackage, SealedVoteRequest};
use redlatch_base::Ignore;
use redlatch_base::transport::Dialer;
use redlatch_base::world::JoinHandle;
use redlatch_base::{PeerIdentity, Role, client_type, world};
use redlatch_fakes::certificates::Identities;
use redlatch_proto::v1;
use redlatch_proto::v1::verifier_client::VerifierClient;
use redlatch_service::diagnostics::{Readiness, Registry};
use redlatch_service::passphrase::Passphrase;
use redlatch_service::store::SimDisk;
use redlatch_types::command::Authorization;
use redlatch_types::records::*;
use redlatch_types::*;
use redlatch_verifier::evaluate::{Evaluator, EvaluatorError, EvaluatorInput, EvaluatorReport, EvaluatorSet};
use redlatch_verifier::{StartFailure, StretchCost, VerifierParts, VerifierProcess};
use tokio::sync::{oneshot, watch};

use crate::coordinator::TestCoordinator;
use crate::node::Journal;

pub(crate) use redlatch_kit::{id, key};

pub(crate) const NAMES: [&str; 4] = ["v1", "v2", "v3", "v4"];
/// Long enough for every step, unless it hangs.
pub(crate) const TEST_TIMEOUT: Duration = Duration::from_secs(60);
/// A low cost, because nobody attacks the passphrases of these tests.
const LIGHT: StretchCost = StretchCost { memory_kib: 8, passes: 1 };

pub(crate) type Client = client_type!(VerifierClient);

/// The cases that evaluators received, in order.
pub(crate) type EvaluatedCases = Arc<Mutex<Vec<EvaluatorInput>>>;

/// Blocks all evaluations while it is shut. Tests use it to keep ballots open.
#[derive(Clone)]
pub(crate) struct EvaluationBarrier {
    shut: watch::Sender<bool>,
    arrived: watch::Sender<usize>,
}

impl EvaluationBarrier {
    fn new_open() -> EvaluationBarrier {
        EvaluationBarrier { shut: watch::Sender::new(false), arrived: watch::Sender::new(0) }
    }

    pub(crate) fn shut(&self) {
        self.shut.send_replace(true);
    }

    pub(crate) fn open(&self) {
        self.shut.send_replace(false);
    }

    /// Waits until this many evaluations have started since the beginning.
    pub(crate) async fn arrived(&self, evaluations: usize) {
        let mut arrived = self.arrived.subscribe();
        let all = arrived.wait_for(|it| *it >= evaluations);
        let all = world::timeout(TEST_TIMEOUT, all).await;
        assert!(all.is_ok(), "{} arrived", *self.arrived.borrow());
    }

    async fn pass(&self) {
        self.arrived.send_modify(|it| *it += 1);
        let mut shut = self.shut.subscribe();
        shut.wait_for(|shut| !*shut).await.ignore("a dropped sender ends the wait too");
    }
}

/// Approves, or rejects with a fixed reason, when the barrier is open.
struct FixedEvaluator {
    objections: Option<&'static str>,
    evaluated_cases: EvaluatedCases,
    barrier: EvaluationBarrier,
}

impl Evaluator for FixedEvaluator {
    fn name(&self) -> Name {
        id("opinion")
    }
    fn evaluate<'a>(&'a self, case: &'a EvaluatorInput) -> BoxFuture<'a, Result<EvaluatorReport, EvaluatorError>> {
        self.evaluated_cases.lock().unwrap().push(case.clone());
        let report = match self.objections {
            None => EvaluatorReport { observations: vec!["it is good".into()], ..EvaluatorReport::default() },
            Some(reason) => EvaluatorReport::rejecting(reason),
        };
        Box::pin(async move {
            self.barrier.pass().await;
            Ok(report)
        })
    }
}

/// A running verifier.
struct Running {
    stop: oneshot::Sender<()>,
    ended: JoinHandle<Result<(), StartFailure>>,
    readiness: Readiness,
    generation: u64,
}

/// An organism with three nodes, four disks and the running verifiers.
pub(crate) struct Quorum {
    pub(crate) journal: Journal,
    pub(crate) authority: Identities,
    nodes: BTreeMap<String, String>,
    pub(crate) addresses: BTreeMap<String, String>,
    pub(crate) disks: BTreeMap<&'static str, SimDisk>,
    running: BTreeMap<&'static str, Running>,
    /// Verifiers that reject, with their reason.
    pub(crate) objections: BTreeMap<&'static str, &'static str>,
    pub(crate) evaluated_cases: EvaluatedCases,
    seed: u8,
    /// Vote keys that differ from the genesis.
    pub(crate) vote_keys: BTreeMap<&'static str, u8>,
    /// Witness keys that differ from the genesis.
    pub(crate) witness_keys: BTreeMap<&'static str, u8>,
    /// The sentinel's address, if it runs.
    pub(crate) sentinel: Option<String>,
    /// The passphrase of all verifiers.
    pub(crate) passphrase: &'static str,
    /// Passed before every evaluation.
    pub(crate) barrier: EvaluationBarrier,
}

/// An unused address that stays free until a restarted verifier needs it again. The port is below the range for
/// outgoing connections, and each test process uses ports of its own.
fn free_address() -> SocketAddr {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let own = std::process::id() % 1_000 * 20;
    let ports = std::iter::repeat_with(|| own + NEXT.fetch_add(1, Ordering::Relaxed) % 20);
    let ports = ports.map(|it| 10_000 + u16::try_from(it).unwrap());
    let mut addresses = ports.map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    let free = addresses.find(|it| TcpListener::bind(it).is_ok());
    free.unwrap()
}

impl Quorum {
    /// Starts three nodes and no verifier.
    pub(crate) async fn new() -> Quorum {
        Quorum::of(Journal::new()).await
    }

    /// Like [`Quorum::new`], with this journal.
    pub(crate) async fn of(journal: Journal) -> Quorum {
        let organism = journal.genesis().organism_id();
        let authority = Identities::new(organism, 3, &NAMES);
        let nodes = journal.cluster.serve_all(3, &authority, &[Role::Verifier]).await;
        let addresses = NAMES.iter().map(|name| ((*name).to_owned(), free_address().to_string()));
        Quorum {
            journal,
            authority,
            nodes,
            addresses: addresses.collect(),
            disks: NAMES.iter().map(|name| (*name, SimDisk::new())).collect(),
            running: BTreeMap::new(),
            objections: BTreeMap::new(),
            evaluated_cases: EvaluatedCases::default(),
            seed: 0,
            vote_keys: BTreeMap::new(),
            witness_keys: BTreeMap::new(),
            sentinel: None,
            passphrase: "correct horse battery",
            barrier: EvaluationBarrier::new_open(),
        }
    }

    /// Starts all four verifiers and waits until they have a key.
    pub(crate) async fn with_key() -> Quorum {
        let mut quorum = Quorum::new().await;
        quorum.make_key().await;
        quorum
    }

    /// Starts all four verifiers and waits until they have a key.
    pub(crate) async fn make_key(&mut self) {
        for name in NAMES {
            self.start(name).await.unwrap();
        }
        self.ready(&NAMES).await;
    }

    pub(crate) async fn start(&mut self, name: &'static str) -> Result<(), StartFailure> {
        self.seed += 1;
        let genesis = self.journal.genesis();
        let number: u8 = name[1..].parse().unwrap();
        let mut peers = self.addresses.clone();
        peers.remove(name);
        let evaluator = Arc::new(FixedEvaluator {
            objections: self.objections.get(name).copied(),
            evaluated_cases: Arc::clone(&self.evaluated_cases),
            barrier: self.barrier.clone(),
        });
        let readiness = Readiness::new();
        let parts = VerifierParts {
            store: self.disks[name].open().unwrap(),
            genesis: Envelope::sign(genesis.scope(), &key(1), &genesis),
            policy: self.journal.policy(),
            vote_key: key(self.vote_keys.get(name).copied().unwrap_or(20 + number)),
            witness_key: key(self.witness_keys.get(name).copied().unwrap_or(30 + number)),
            passphrase: Passphrase::new(self.passphrase.into()),
            stretch_cost: LIGHT,
            evaluator_set: EvaluatorSet::new(vec![evaluator], TEST_TIMEOUT),
            credentials: self.authority.credentials(Role::Verifier, name),
            address: self.addresses[name].parse().unwrap(),
            nodes: self.nodes.clone(),
            peers,
            sentinel: self.sentinel.clone(),
            rng: ChaCha20Rng::from_seed([self.seed; 32]),
            metrics: Registry::new(),
            readiness: readiness.clone(),
        };
        let process = VerifierProcess::start(parts).await?;
        let generation = process.boot_number();
        let (stop, stopped) = oneshot::channel();
        let ended = world::spawn(process.run(async move {
            stopped.await.ignore("a dropped sender ends the wait too");
        }));
        let running = Running { stop, ended, readiness, generation };
        self.running.insert(name, running);
        Ok(())
    }

    /// Waits until a verifier is not ready.
    pub(crate) async fn unready(&self, name: &'static str) {
        let readiness = &self.running[name].readiness;
        let unready = world::timeout(TEST_TIMEOUT, async {
            if readiness.is_ready() {
                readiness.changed_from(true).await;
            }
        });
        unready.await.expect("the verifier must become unready");
    }

    /// Waits until this is the only condition that a verifier misses.
    pub(crate) async fn wait_for_only_unmet(&self, name: &'static str, condition: &str) {
        let readiness = &self.running[name].readiness;
        let only = world::timeout(TEST_TIMEOUT, async {
            let unmet = || readiness.states().into_iter().filter(|it| it.unmet.is_some());
            while !unmet().map(|it| it.name).eq([condition]) {
                world::sleep(Duration::from_millis(20)).await;
            }
        });
        let only = only.await;
        assert!(only.is_ok(), "{name}: {:?}", readiness.states());
    }

    /// Waits until these verifiers are ready: boot confirmed, key in force.
    pub(crate) async fn ready(&self, names: &[&'static str]) {
        for name in names {
            let readiness = &self.running[name].readiness;
            let ready = world::timeout(TEST_TIMEOUT, async {
                if !readiness.is_ready() {
                    readiness.changed_from(false).await;
                }
            });
            ready.await.unwrap_or_else(|_| panic!("{name}: {:?}", readiness.states()));
        }
    }

    pub(crate) fn generation(&self, name: &'static str) -> u64 {
        self.running[name].generation
    }

    /// Stops a verifier. Its disk loses all writes that were not synced.
    pub(crate) async fn stop(&mut self, name: &'static str) {
        self.ask_to_stop(name).await.unwrap().unwrap();
        self.disks[name].crash();
    }

    /// Asks a verifier to stop, and returns at once.
    pub(crate) fn ask_to_stop(&mut self, name: &'static str) -> JoinHandle<Result<(), StartFailure>> {
        let running = self.running.remove(name).unwrap();
        running.stop.send(()).ignore("the receiver has stopped waiting");
        running.ended
    }

    /// Waits until a verifier stops by itself, and returns the cause.
    pub(crate) async fn ended(&mut self, name: &'static str) -> StartFailure {
        let running = self.running.remove(name).unwrap();
        let ended = world::timeout(TEST_TIMEOUT, running.ended).await.expect("the verifier must end");
        self.disks[name].crash();
        ended.unwrap().expect_err("the verifier must end with an error")
    }

    pub(crate) fn client(&self, role: Role, caller: &str, name: &str) -> Client {
        let credentials = self.authority.credentials(role, caller);
        let organism = self.journal.genesis().organism_id();
        let peer = PeerIdentity::new(organism, Role::Verifier, name).unwrap();
        let link = Dialer::new(credentials).channel(&self.addresses[name], &peer).unwrap();
        VerifierClient::with_interceptor(link.channel(), link.interceptor())
    }

    pub(crate) fn clients(&self) -> BTreeMap<VerifierId, Client> {
        let of = |name: &&str| (id(name), self.client(Role::Node, "n1", name));
        NAMES.iter().map(of).collect()
    }

    /// A coordinator with its own connections to all four verifiers.
    pub(crate) async fn coordinator(&self) -> TestCoordinator {
        let mut clients = self.clients();
        let keys = self.keys(&mut clients).await;
        let rules = BallotRules::in_force(&self.journal.in_force()).unwrap();
        TestCoordinator::new(clients, keys, rules, self.journal.genesis())
    }

    /// The public key package of any verifier that is online.
    async fn keys(&self, clients: &mut BTreeMap<VerifierId, Client>) -> GroupKeyPackage {
        for client in clients.values_mut() {
            let answer = client.key(v1::KeyRequest {}).await;
            if let Some(bytes) = answer.ok().and_then(|it| it.into_inner().public_key_package) {
                return GroupKeyPackage::from_canonical(&bytes).unwrap();
            }
        }
        panic!("a verifier must have a key");
    }

    /// Waits until a verifier has read a grant. Each attempt is a ballot on a new intent, starting with candidate
    /// `first`.
    pub(crate) async fn wait_for_grant(&self, name: &str, grant: &AutonomyGrant, first: u8) {
        let mut client = self.client(Role::Node, "n1", name);
        for new in first.. {
            let (intent, receipt) = self.journal.freeze_under(grant.id(), new.into());
            client.ballot(packet(&intent, &receipt, 1)).await.unwrap();
            let case = self.evaluated_cases.lock().unwrap().pop().unwrap();
            if let Some(known) = case.grant {
                assert_eq!(known, *grant);
                return;
            }
            world::sleep(Duration::from_millis(100)).await;
        }
        panic!("{name} must read the grant from the journal");
    }

    /// Runs one ballot to its end. A verifier that is offline counts as refusing.
    pub(crate) async fn ballot(&self, intent: &Intent, receipt: &str, term: u64) -> Result<Authorization, Abstention> {
        let coordinator = self.coordinator().await;
        coordinator.ballot(intent, receipt, term).await
    }
}

pub(crate) fn packet(intent: &Intent, receipt: &str, term: u64) -> v1::BallotRequest {
    let packet =
        SealedVoteRequest { intent: intent.to_canonical().into(), term, fresh: Digest::of(&term.to_be_bytes()) };
    v1::BallotRequest { packet: packet.to_canonical(), freeze_receipt: receipt.to_owned() }
}
