//! The simulated cluster: nodes whose disks survive a crash, and a network that the test can cut.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::{Range, RangeInclusive};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::StreamExt;
use madsim::net::NetSim;
use madsim::runtime::{Handle, NodeHandle, Runtime};
use redlatch_base::identity::{PeerIdentity, Role};
use redlatch_base::transport::{Credentials, Dialer, Limits, Listener, Routes, serve};
use redlatch_base::world::now_unix_ms;
use redlatch_journal::State;
use redlatch_model::settings::{ArchiveSettings, NodeSigningKeys, Timing};
use redlatch_proto::v1;
use redlatch_raft::config::{Entry, LogId};
use redlatch_raft::depose::UnlatchedReds;
use redlatch_raft::membership::MembershipStep;
use redlatch_raft::node::{RaftNode, RaftNodeConfig, StartError};
use redlatch_raft::planted::Bug;
use redlatch_raft::proposal_queues::{CommandClass, CommittedCommand, ProposeError, ProposerLimits};
use redlatch_raft::read_point::{ReadPoint, ReadPointError};
use redlatch_raft::shared::WallClock;
use redlatch_store::{SimDisk, SimDiskImage, SimEngine};
use redlatch_types::chain::TrustedRoster;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Acceptance;
use redlatch_types::policy::Policy;
use redlatch_types::records::{
    ActionPayload, Genesis, Grievance, GrievanceCause, NodeSeat, Rejoin, Roster, RosterNode, RosterPayload,
};
use redlatch_types::{Canonical, Digest, Envelope, NodeId};

use redlatch_kit::{self as journal, Person, ROOT, START, World, development_genesis, key};

pub(crate) type Node = RaftNode<SimEngine>;

const PROPOSE: Duration = Duration::from_secs(2);
const PATIENCE: Duration = Duration::from_secs(60);
/// All nodes that a test may start.
const NODES: RangeInclusive<u64> = 1..=7;

/// Runs one world from one seed, and returns the scenario's result.
pub(crate) fn run<T: Send + 'static>(seed: u64, scenario: impl Future<Output = T> + Send + 'static) -> T {
    match try_run(seed, None, scenario) {
        Ok(result) => result,
        Err(panic) => std::panic::resume_unwind(panic),
    }
}

/// Runs one world from one seed, with a planted fault if there is one. An error is the panic that
/// ended the world. madsim needs a thread for each world, and a planted fault is switched on for
/// one thread.
pub(crate) fn try_run<T: Send + 'static>(
    seed: u64,
    fault: Option<Bug>,
    scenario: impl Future<Output = T> + Send + 'static,
) -> std::thread::Result<T> {
    let world = std::thread::spawn(move || {
        let _planted = fault.map(Bug::plant);
        let mut runtime = Runtime::with_seed_and_config(seed, madsim::Config::default());
        runtime.set_time_limit(Duration::from_secs(600));
        runtime.block_on(scenario)
    });
    world.join()
}

/// Runs a story in one world for each seed. Returns the first seed on which it fails.
pub(crate) fn first_failure<S: Future<Output = ()> + Send + 'static>(
    fault: Option<Bug>,
    mut seeds: Range<u64>,
    story: impl Fn(u64) -> S,
) -> Option<u64> {
    seeds.find(|seed| try_run(*seed, fault, story(*seed)).is_err())
}

fn keys(id: u64) -> NodeSigningKeys {
    let id = u8::try_from(id).expect("small");
    NodeSigningKeys { log: Arc::new(key(100 + id)), cosigner: Arc::new(key(110 + id)), record: Arc::new(key(120 + id)) }
}

/// The roster's entry for a node.
pub(crate) fn roster_node(id: u64, seat: NodeSeat) -> RosterNode {
    journal::roster_node(u8::try_from(id).expect("small"), seat)
}

fn address(id: u64) -> SocketAddr {
    format!("10.0.0.{id}:5000").parse().expect("an address")
}

/// The configuration of a start.
#[derive(Clone)]
struct Boot {
    disk: SimDisk,
    may_rejoin: bool,
    genesis: fn() -> Genesis,
    /// The clocks' time at the start. It equals the state time of the genesis.
    began_ms: u64,
    archive: Option<ArchiveSettings>,
}

async fn node(id: u64, boot: Boot, started: Started) {
    let genesis = (boot.genesis)();
    let organism = genesis.organism_id();
    let identity = PeerIdentity::new(organism, Role::Node, format!("n{id}")).expect("a name");
    let credentials = Credentials::simulated(identity);
    let others = NODES.filter(|other| *other != id);
    let opened = RaftNode::open(RaftNodeConfig {
        routines: Default::default(),
        node_id: NodeId(id),
        name: journal::id(&format!("n{id}")),
        engine: boot.disk.open().expect("the disk opens"),
        genesis: Envelope::sign(genesis.scope(), &key(ROOT), &genesis),
        keys: keys(id),
        peers: others.map(|other| (format!("n{other}"), address(other).to_string())).collect(),
        may_rejoin: boot.may_rejoin,
        dialer: Dialer::new(credentials.clone()),
        clock: WallClock::new(move || START + now_unix_ms() - boot.began_ms),
        timing: Timing::default(),
        limits: ProposerLimits::default(),
        archive: boot.archive,
    })
    .await
    .expect("the node opens");
    let listener = Listener::bind(address(id), &credentials, &[Role::Node], Limits::default());
    let listener = listener.await.expect("the address is free");
    let peer_service = opened.peer_service(std::future::pending());
    let routes = Routes::new().service(peer_service);
    madsim::task::spawn(serve(listener, routes, std::future::pending()));
    let fatal = opened.fatal();
    let outcome = tokio::select! {
        biased;
        cause = fatal => Err(StartError::Consensus(cause.to_string())),
        outcome = opened.start() => outcome,
    };
    started.lock().expect("no panic").insert(id, outcome);
    std::future::pending::<()>().await;
}

type Started = Arc<Mutex<BTreeMap<u64, Result<Node, StartError>>>>;

/// The disks of a development organism after a power loss of all nodes. Other worlds can continue
/// from there.
#[derive(Clone)]
pub(crate) struct StoppedCluster {
    disks: BTreeMap<u64, SimDiskImage>,
    /// How long the organism had existed.
    age_ms: u64,
}

impl StoppedCluster {
    /// A copy of a node's disk.
    pub(crate) fn disk(&self, id: u64) -> SimDisk {
        let disk = SimDisk::new();
        disk.rollback(&self.disks[&id]);
        disk
    }
}

/// Three nodes, and the nodes that join later.
pub(crate) struct Cluster {
    handles: BTreeMap<u64, NodeHandle>,
    boots: Arc<Mutex<BTreeMap<u64, Boot>>>,
    started: Started,
    genesis: fn() -> Genesis,
    began_ms: u64,
    /// Where the nodes have their archive folders.
    archives: Option<PathBuf>,
}

impl Cluster {
    /// Starts all three nodes and waits until each has applied the genesis.
    pub(crate) async fn start() -> Cluster {
        Cluster::of(development_genesis, None).after_genesis().await
    }

    /// Like [`Cluster::start`]. Each node moves as many leaves as possible to a folder in `archives`.
    pub(crate) async fn start_with_archives(archives: &Path) -> Cluster {
        let cluster = Cluster::of(development_genesis, Some(archives.to_owned()));
        cluster.after_genesis().await
    }

    async fn after_genesis(self) -> Cluster {
        let cluster = self;
        for id in 1..=3 {
            let node = cluster.node(id).await;
            cluster.until("genesis is applied", || node.applied_position().size > 0).await;
        }
        cluster
    }

    /// Starts all three nodes of a production organism, and waits for nothing.
    pub(crate) fn production() -> Cluster {
        Cluster::of(journal::production_genesis, None)
    }

    /// A cluster without nodes.
    pub(crate) fn empty(genesis: fn() -> Genesis) -> Cluster {
        Cluster {
            handles: BTreeMap::new(),
            boots: Arc::default(),
            started: Started::default(),
            genesis,
            began_ms: now_unix_ms(),
            archives: None,
        }
    }

    fn of(genesis: fn() -> Genesis, archives: Option<PathBuf>) -> Cluster {
        let mut cluster = Cluster { archives, ..Cluster::empty(genesis) };
        for id in 1..=3 {
            cluster.add(id);
        }
        cluster
    }

    /// Cuts the power of all nodes.
    pub(crate) async fn stop(self) -> StoppedCluster {
        for id in self.handles.keys() {
            self.power_loss(*id).await;
        }
        let disks = self.handles.keys().map(|id| (*id, self.image(*id)));
        StoppedCluster { disks: disks.collect(), age_ms: now_unix_ms() - self.began_ms }
    }

    /// A cluster in which no node runs yet. It continues the life of a stopped one.
    pub(crate) fn resume(stopped: &StoppedCluster) -> Cluster {
        Cluster { began_ms: now_unix_ms() - stopped.age_ms, ..Cluster::empty(development_genesis) }
    }

    /// Starts a node on its disk of the stopped cluster.
    pub(crate) fn add_stopped(&mut self, id: u64, stopped: &StoppedCluster) {
        self.add_with_disk(id, stopped.disk(id));
    }

    /// Begins the journal on this node, once it may.
    pub(crate) async fn begin(&self, id: u64) {
        let node = self.node(id).await;
        let deadline = madsim::time::Instant::now() + PATIENCE;
        while let Err(error) = node.begin().await {
            assert!(madsim::time::Instant::now() < deadline, "{error}");
            madsim::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Starts a node on an empty disk.
    pub(crate) fn add(&mut self, id: u64) {
        self.add_with_disk(id, SimDisk::new());
    }

    /// Starts a node on this disk.
    pub(crate) fn add_with_disk(&mut self, id: u64, disk: SimDisk) {
        let archive = self
            .archives
            .as_ref()
            .map(|archives| ArchiveSettings { folder: archives.join(format!("n{id}")), keep_leaves: 0 });
        let boot = Boot { disk, archive, may_rejoin: false, genesis: self.genesis, began_ms: self.began_ms };
        self.boots.lock().expect("no panic").insert(id, boot);
        let (boots, started) = (Arc::clone(&self.boots), Arc::clone(&self.started));
        let init = move || {
            let boot = boots.lock().expect("no panic")[&id].clone();
            node(id, boot, Arc::clone(&started))
        };
        let here = Handle::current();
        let builder = here.create_node().name(format!("n{id}"));
        let handle = builder.ip(address(id).ip()).init(init).build();
        self.handles.insert(id, handle);
    }

    /// The running node.
    pub(crate) async fn node(&self, id: u64) -> Node {
        self.until("the node has started", || self.running(id).is_some()).await;
        self.running(id).expect("just seen")
    }

    pub(crate) fn running(&self, id: u64) -> Option<Node> {
        let started = self.started.lock().expect("no panic");
        started.get(&id).and_then(|outcome| outcome.as_ref().ok()).cloned()
    }

    /// The reason why the node did not start.
    pub(crate) async fn refusal(&self, id: u64) -> StartError {
        self.until("the node has tried", || self.started.lock().expect("no panic").contains_key(&id)).await;
        let outcome = self.started.lock().expect("no panic").remove(&id);
        outcome.expect("just seen").expect_err("it must not start")
    }

    /// The leader of the highest term.
    pub(crate) async fn leader(&self) -> u64 {
        let leader = || {
            let running = NODES.filter_map(|id| self.running(id));
            let leaders = running.filter(Node::leads);
            leaders.map(|node| (node.metrics().term, node.node_id().0)).max()
        };
        self.until("there is a leader", || leader().is_some()).await;
        leader().expect("just seen").1
    }

    /// A read point that the node requests from its own process, so that network faults apply.
    pub(crate) async fn read_point(&self, id: u64, deadline: Duration) -> Result<ReadPoint, ReadPointError> {
        let node = self.node(id).await;
        let asked = self.handles[&id].spawn(async move { node.read_point(deadline).await });
        asked.await.expect("the node lives")
    }

    /// Forwards a command to the peers from the node's own process.
    pub(crate) async fn forward_reds(&self, id: u64, command: Vec<u8>) {
        let node = self.node(id).await;
        let handed = self.handles[&id].spawn(async move { node.forward_reds(&command).await });
        handed.await.expect("the node lives");
    }

    /// A command that needs no signature.
    pub(crate) fn command(&self) -> Vec<u8> {
        RawCommand::Checkpoint.to_canonical()
    }

    /// Commits a command at the current leader.
    pub(crate) async fn checkpoint(&self) -> CommittedCommand {
        self.checkpoint_without(0).await
    }

    /// Like `checkpoint`, but never asks the node `except`.
    pub(crate) async fn checkpoint_without(&self, except: u64) -> CommittedCommand {
        self.commit_without(except, self.command()).await
    }

    /// Commits a command without asking the node `except`.
    async fn commit_without(&self, except: u64, command: Vec<u8>) -> CommittedCommand {
        let deadline = madsim::time::Instant::now() + PATIENCE;
        loop {
            for id in NODES.filter(|id| *id != except) {
                let Some(node) = self.running(id) else {
                    continue;
                };
                match node.propose(CommandClass::Client, command.clone(), PROPOSE).await {
                    Ok(committed) => return committed,
                    Err(ProposeError::LimitExceeded) => panic!("no other command waits"),
                    Err(_) => assert!(madsim::time::Instant::now() < deadline, "no commit"),
                }
            }
            madsim::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Ends the process and drops all unsynced data.
    pub(crate) async fn power_loss(&self, id: u64) {
        self.power_loss_keeping(id, 0).await;
    }

    /// Ends the process. Of the unsynced writes, the `kept` oldest ones survive.
    pub(crate) async fn power_loss_keeping(&self, id: u64, kept: usize) {
        Handle::current().kill(self.handles[&id].id());
        self.started.lock().expect("no panic").remove(&id);
        self.disk(id).power_loss(kept);
    }

    /// Starts the node again on its disk.
    pub(crate) fn boot(&self, id: u64) {
        Handle::current().restart(self.handles[&id].id());
    }

    /// Starts the node again. If its disk has lost data, the node comes back by `Rejoin`.
    pub(crate) fn boot_returning(&self, id: u64) {
        let mut boots = self.boots.lock().expect("no panic");
        boots.get_mut(&id).expect("known").may_rejoin = true;
        drop(boots);
        self.boot(id);
    }

    /// The node's disk, for faults of the disk.
    pub(crate) fn disk(&self, id: u64) -> SimDisk {
        self.boots.lock().expect("no panic")[&id].disk.clone()
    }

    /// The durable data of the disk.
    pub(crate) fn image(&self, id: u64) -> SimDiskImage {
        self.disk(id).image()
    }

    /// Replaces the disk's data by an older image.
    pub(crate) fn rollback(&self, id: u64, image: &SimDiskImage) {
        self.disk(id).rollback(image);
    }

    /// Replaces the disk by an empty one.
    pub(crate) fn wipe(&self, id: u64) {
        self.replace_disk(id, SimDisk::new());
    }

    /// Gives the node another disk.
    pub(crate) fn replace_disk(&self, id: u64, disk: SimDisk) {
        let mut boots = self.boots.lock().expect("no panic");
        boots.get_mut(&id).expect("known").disk = disk;
    }

    /// Sets the node's clock back, from its next start on.
    pub(crate) fn set_clock_back(&self, id: u64, ms: u64) {
        let mut boots = self.boots.lock().expect("no panic");
        boots.get_mut(&id).expect("known").began_ms += ms;
    }

    /// Cuts all links of the node.
    pub(crate) fn isolate(&self, id: u64) {
        for other in self.handles.keys().filter(|other| **other != id) {
            self.cut_link(id, *other);
        }
    }

    pub(crate) fn cut_link(&self, one: u64, other: u64) {
        NetSim::current().clog_link(self.handles[&one].id(), self.handles[&other].id());
        NetSim::current().clog_link(self.handles[&other].id(), self.handles[&one].id());
    }

    /// Restores every link.
    pub(crate) fn heal(&self) {
        for one in self.handles.values() {
            for other in self.handles.values() {
                NetSim::current().unclog_link(one.id(), other.id());
            }
        }
    }

    /// Waits until nodes 1 to 3 have applied the same entry and have equal states.
    pub(crate) async fn wait_until_equal(&self) {
        self.wait_until_equal_among(&[1, 2, 3]).await;
    }

    /// Waits until these nodes have applied the same entry and have equal states.
    pub(crate) async fn wait_until_equal_among(&self, ids: &[u64]) {
        let states = || {
            let of = |node: Node| {
                let digest = node.read(|state| (state.digest(), state.tree_head().root));
                let entry = node.applied_position().entry.map(|entry| (entry.term, entry.index));
                (entry, digest)
            };
            ids.iter().filter_map(|id| self.running(*id)).map(of).collect::<Vec<_>>()
        };
        self.until("all agree", || {
            let states = states();
            states.len() == ids.len() && states.iter().all(|state| *state == states[0])
        })
        .await;
    }

    /// Waits until `holds` returns true, while simulated time passes.
    pub(crate) async fn until(&self, what: &str, mut holds: impl FnMut() -> bool) {
        let deadline = madsim::time::Instant::now() + PATIENCE;
        while !holds() {
            assert!(madsim::time::Instant::now() < deadline, "not in time: {what}");
            madsim::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// The trust policy of the genesis' roster. It demands nodes only.
    pub(crate) fn policy(&self) -> Policy {
        let trust = TrustedRoster::of_genesis(&development_genesis()).expect("a development policy");
        trust.policy().clone()
    }

    /// Trust in the genesis, for readers that follow the chain of rosters from there.
    pub(crate) fn trust(&self) -> TrustedRoster {
        TrustedRoster::of_genesis(&development_genesis()).expect("a development policy")
    }

    /// Commits a command that must be accepted. A repeat gets the first outcome.
    pub(crate) async fn submit(&self, command: &RawCommand) -> Acceptance {
        let committed = self.commit_without(0, command.to_canonical()).await;
        committed.outcome.reply.expect("accepted")
    }

    /// The state that the leader has applied.
    pub(crate) async fn state(&self) -> State {
        let leader = self.leader().await;
        self.node(leader).await.read(State::clone)
    }

    /// The roster that the leader has applied.
    pub(crate) async fn roster(&self) -> Roster {
        let state = self.state().await;
        state.authority.governance.expect("after genesis").roster
    }

    /// Sends `target` an append of the offline node `sender`, as the leader of the next term.
    /// `make` returns term, previous log id and entries. Its argument builds log ids of that term.
    /// Returns the log id up to which the target's log agrees afterwards, or `None` if all of it
    /// agrees.
    pub(crate) async fn append_as(
        &self,
        sender: u64,
        target: u64,
        make: impl FnOnce(&dyn Fn(u64) -> LogId) -> (u64, (u64, u64), Vec<Entry>),
    ) -> Option<(u64, u64)> {
        let node = self.running(target).expect("it runs");
        let (next_term, base) = (node.metrics().term + 1, node.applied_position().entry);
        let base = base.map_or(0, |entry| entry.index);
        let log_id = |at| LogId::new_term_index(next_term, base + at);
        let (term, (before, index), entries) = make(&log_id);
        let mut client = client_of(sender, target);
        let message = v1::AppendRequest {
            sender,
            vote: Some(v1::RaftVote { term, node: Some(sender), committed: true }),
            previous: Some(v1::RaftLogId { term: before, index }),
            committed: None,
            entries: entries.iter().map(redlatch_raft::entry::encode).collect(),
            rows: Vec::new(),
        };
        // A running process sends the append. The introduction names the caller.
        let sent = self.handles[&target].spawn(async move {
            let answers = client.appends(futures::stream::iter([message])).await;
            let mut answers = answers.expect("the stream opens").into_inner();
            answers.message().await
        });
        let answer = sent.await.expect("it lives").expect("accepted").expect("answered");
        match answer.result.expect("a result") {
            v1::append_response::Result::Success(_) => None,
            v1::append_response::Result::Partial(partial) => partial.matching.map(|at| (at.term, at.index)),
            other => panic!("{other:?}"),
        }
    }

    /// Node `caller` sends `target` these appends on one stream. Returns the answers until the
    /// stream ends.
    pub(crate) async fn stream_appends(
        &self,
        caller: u64,
        target: u64,
        appends: Vec<v1::AppendRequest>,
    ) -> Vec<Result<v1::AppendResponse, tonic::Code>> {
        let mut client = client_of(caller, target);
        let sent = self.handles[&caller].spawn(async move {
            let answers = client.appends(futures::stream::iter(appends)).await;
            let answers = answers.expect("the stream opens").into_inner();
            let answers = answers.map(|answer| answer.map_err(|status| status.code()));
            answers.collect().await
        });
        sent.await.expect("it lives")
    }

    /// Node `caller` sends `target` the rejoin of node `about`, signed with that node's key.
    /// Returns the refusal, if there is one.
    pub(crate) async fn rejoin_as(&self, caller: u64, target: u64, about: u64) -> Option<tonic::Code> {
        let state = self.state().await;
        let governance = state.authority.governance.expect("after genesis");
        let record = Rejoin {
            node_id: NodeId(about),
            roster_epoch: governance.roster.roster_epoch,
            incarnation: 9,
            record_key: keys(about).record.public_key(),
        };
        let envelope = Envelope::sign(development_genesis().scope(), &keys(about).record, &record);
        let message = v1::RejoinRequest { sender: caller, command: RawCommand::Rejoin(envelope).to_canonical() };
        let mut client = client_of(caller, target);
        let sent = self.handles[&caller].spawn(async move { client.rejoin(message).await });
        sent.await.expect("it lives").err().map(|status| status.code())
    }

    /// Makes node `id` hold a RED that no leader latches, and watch its leader.
    pub(crate) async fn hold_unlatched_red(&self, id: u64) {
        let node = self.node(id).await;
        let held = |_: &State| {
            Some(UnlatchedReds {
                reds: BTreeSet::from([Digest::of(b"a RED")]),
                command: b"a LatchRed command".to_vec(),
            })
        };
        self.handles[&id].spawn(async move { node.watch_leader(held).await });
    }

    /// The node gives up the lead, as before a planned stop.
    pub(crate) async fn hand_over(&self, id: u64) {
        let node = self.node(id).await;
        self.handles[&id].spawn(async move { node.hand_over_before_stop().await }).await.expect("it lives");
    }

    /// Node `caller` asks `target` for its vote in the next term. Returns the refusal, if there is
    /// one.
    pub(crate) async fn vote_as(&self, caller: u64, target: u64) -> Option<tonic::Code> {
        let node = self.running(target).expect("it runs");
        let term = node.metrics().term + 1;
        let message = v1::VoteRequest {
            sender: caller,
            vote: Some(v1::RaftVote { term, node: Some(caller), committed: false }),
            last_log_id: Some(v1::RaftLogId { term, index: u64::MAX }),
        };
        let mut client = client_of(caller, target);
        let sent = self.handles[&caller].spawn(async move { client.vote(message).await });
        let answer = sent.await.expect("it lives");
        answer.err().map(|status| status.code())
    }

    /// Node `caller` sends `target` a complaint about node 1 that `signer` has signed. Returns the
    /// refusal, if there is one.
    pub(crate) async fn complain_as(&self, caller: u64, target: u64, signer: u64) -> Option<tonic::Code> {
        let word = Grievance {
            node_id: NodeId(signer),
            leader: NodeId(1),
            term: 1,
            cause: GrievanceCause::RedNotLatched(Digest::of(b"a RED")),
            log_term: 1,
            log_index: 1,
        };
        let message = v1::GrieveRequest {
            sender: caller,
            grievance: Envelope::sign(development_genesis().scope(), &keys(signer).record, &word).to_canonical(),
            evidence: Vec::new(),
        };
        let mut client = client_of(caller, target);
        let sent = self.handles[&caller].spawn(async move { client.grieve(message).await });
        let answer = sent.await.expect("it lives");
        answer.err().map(|status| status.code())
    }

    /// Waits until the leader's membership equals the roster.
    pub(crate) async fn wait_for_membership(&self) {
        self.until("the membership follows", || {
            let mut leaders = NODES.filter_map(|id| self.running(id)).filter(Node::leads);
            leaders.any(|node| node.metrics().step == Some(MembershipStep::MatchesRoster))
        })
        .await;
    }
}

/// A client of `target`'s peer service with the identity of node `caller`.
fn client_of(caller: u64, target: u64) -> redlatch_base::client_type!(v1::peer_client::PeerClient) {
    let identity =
        |id| PeerIdentity::new(development_genesis().organism_id(), Role::Node, format!("n{id}")).expect("a name");
    let dialer = Dialer::new(Credentials::simulated(identity(caller)));
    let link = dialer.channel(&address(target).to_string(), &identity(target));
    let link = link.expect("an address");
    v1::peer_client::PeerClient::with_interceptor(link.channel(), link.interceptor())
}

/// The persons who change the roster.
pub(crate) struct Persons {
    world: World,
    alice: Person,
}

impl Persons {
    pub(crate) fn new() -> Persons {
        Persons { world: World::before_genesis(), alice: journal::alice() }
    }

    /// Freezes, approves, commits and activates a change. Returns the number of leaves after it.
    pub(crate) async fn change(&mut self, cluster: &Cluster, change: RosterPayload) -> u64 {
        let Persons { world, alice } = self;
        world.state = cluster.state().await;
        let proposal = world.change(ActionPayload::RosterChange(Box::new(change)));
        let freeze = world.freeze_command(journal::GOVERNOR, "governor", &proposal);
        let Acceptance::Frozen(intent) = cluster.submit(&freeze).await else {
            panic!("not frozen");
        };
        let open = world.challenge_command(intent, alice);
        let Acceptance::ChallengeIssued(challenge) = cluster.submit(&open).await else {
            panic!("no challenge");
        };
        world.state = cluster.state().await;
        let approval = world.approve(challenge, alice);
        cluster.submit(&journal::record(&approval)).await;
        cluster.submit(&world.pulse(world.now())).await;
        let authorize = world.human_authorization(intent, Vec::new());
        let Acceptance::Authorized(capability) = cluster.submit(&authorize).await else {
            panic!("not authorized");
        };
        let prepare = RawCommand::Prepare { intent_digest: intent, capability_id: capability };
        let Acceptance::Prepared(transaction) = cluster.submit(&prepare).await else {
            panic!("not prepared");
        };
        cluster.submit(&RawCommand::Commit(transaction)).await;
        let activate = RawCommand::Activate(transaction).to_canonical();
        let activated = cluster.commit_without(0, activate).await;
        activated.outcome.reply.expect("activated");
        activated.positions.end
    }
}
