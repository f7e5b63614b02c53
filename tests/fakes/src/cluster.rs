//! Fake nodes in the test's process, in front of one real journal and without Raft.
//!
//! They answer with real receipts and signed statuses. A test can switch them off, and make each
//! node lie or hide leaves.

mod node;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};

use redlatch_base::Role;
use redlatch_base::transport::{Credentials, Limits, Listener, Routes, serve};
use redlatch_journal::Authority;
use redlatch_kit::{Backup, START, VERIFIERS, World, key, seal_genesis};
use redlatch_proto::v1;
use redlatch_proto::v1::authority_server::AuthorityServer;
use redlatch_types::checkpoint::{Checkpoint, Origin};
use redlatch_types::event::{Event, Reply};
use redlatch_types::merkle::leaf_hash;
use redlatch_types::note::{Note, SignatureLine};
use redlatch_types::receipt::{Receipt, TlogProof};
use redlatch_types::records::*;
use redlatch_types::tree::{Frontier, NodeIndex, inclusion_proof};
use redlatch_types::*;

use crate::certificates::Identities;
use node::Node;

/// How one node behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeBehaviour {
    /// It answers correctly.
    Truth,
    /// It never answers commands, and questions about intents, rosters and rollbacks.
    Nothing,
    /// It reports this state of the intent's scope.
    Scope(ScopeState),
    /// It reports that no effect is waiting to be carried out.
    NotOutstanding,
    /// It has no leaf of the journal yet.
    Behind,
    /// It lets no one follow the journal.
    NoStream,
    /// It shows the genesis at every position, without end, and slowly past the real end.
    EndlessLeaves,
    /// It has missed the recovery, and reports the first history.
    EarlierHistory,
    /// It returns the receipt of the genesis for every leaf.
    WrongReceipts,
}

/// The real node's answers about the applied state. A test supplies them, because this crate must
/// not depend on the node.
#[derive(Clone, Copy)]
pub struct View {
    /// Replaces a status that calls everything free and names the question.
    pub status: fn(&Authority, NodeStatement) -> NodeStatement,
    /// The governance in force.
    pub in_force: fn(&Authority) -> Option<v1::GovernanceResponse>,
    /// The open rollbacks of an executor.
    pub rollbacks: fn(&Authority, &SubjectId) -> Vec<v1::OpenRollback>,
}

/// The journal, and the behaviour of the nodes. Maps are by the number of the node.
pub struct Shared {
    /// The journal.
    pub world: World,
    /// Without a view, every status says that the scope is free.
    pub view: Option<View>,
    /// Lists the work of a gate. Without it, the nodes list no work.
    pub gate_work: Option<fn(&Authority, &Name, &v1::GateWorkRequest) -> v1::GateWorkResponse>,
    /// Runs before a node applies a command, with the node's number and the caller's role.
    pub before_command: fn(&mut Shared, u64, Role, &[u8]),
    /// If set, all nodes answer commands with this reply, and do not apply them.
    pub fixed_reply: Option<Reply>,
    /// Whether the cluster decides and commits each frozen intent at once.
    pub decides: bool,
    /// Whether all nodes are switched off.
    pub is_down: bool,
    /// Whether every status reports a journal with one leaf.
    pub is_shorter: bool,
    /// A node that is not listed answers correctly.
    pub behaviours: BTreeMap<u64, NodeBehaviour>,
    /// The node that signs heads as the log.
    pub log_signer: u8,
    /// The nodes that cosign heads.
    pub cosigners: Vec<u8>,
    /// How many verifiers cosign heads too.
    pub witnesses: usize,
    /// The time of the cosignatures, in seconds. `None` means the state time.
    pub cosigned_at_s: Option<u64>,
    /// False leaves, by node and position.
    pub false_leaves: BTreeMap<(u64, u64), Vec<u8>>,
    /// A node, and a kind of event. The node shows the genesis instead of the first such leaf.
    pub hidden_kinds: Vec<(u64, &'static str)>,
    /// Every node hides its leaves from this position on. The statuses still count them.
    pub hidden_from: Option<u64>,
    /// Node and position of leaves that the node calls not cosigned yet.
    pub withheld: BTreeSet<(u64, u64)>,
    /// The answer to every question about a decision's progress.
    pub progress: v1::ProgressResponse,
    /// The proven roster changes that nodes show.
    pub links: Vec<Receipt>,
    /// The roster changes that a single node shows instead.
    pub links_of: BTreeMap<u64, Vec<Receipt>>,
    /// The rollback orders that a single node reports instead of the real ones.
    pub reported_rollbacks: BTreeMap<u64, Vec<v1::OpenRollback>>,
    /// The subjects that a single node shows instead of the real ones. `None` means that the node
    /// has no leader and does not answer.
    pub subjects_of: BTreeMap<u64, Option<Vec<ClientIdentity>>>,
    /// Transactions of all accepted claims.
    pub claims: Vec<TransactionId>,
    genesis: Genesis,
    received: BTreeMap<(&'static str, u64), usize>,
    /// The tree of the leaves at the time of the last receipt.
    tree: (Frontier, BTreeMap<NodeIndex, Digest>),
}

impl Shared {
    /// The journal's name in its present history.
    pub fn origin(&self) -> Origin {
        Origin { history: self.world.governance().history, ..redlatch_kit::sentinel::origin(self.genesis.scope()) }
    }

    /// The number of leaves.
    pub fn size(&self) -> u64 {
        self.world.leaves.len() as u64
    }

    /// Counts a request for [`Cluster::received`].
    pub fn count_request(&mut self, kind: &'static str, node: u64) {
        *self.received.entry((kind, node)).or_default() += 1;
    }

    /// The positions of all leaves of this kind.
    pub fn positions(&self, kind: &str) -> Vec<u64> {
        let events = (0u64..).zip(&self.world.events);
        let found = events.filter(|(_, event)| event.word() == kind);
        found.map(|(position, _)| position).collect()
    }

    fn leaf(&self, position: u64) -> Vec<u8> {
        self.world.leaves[usize::try_from(position).expect("a small position")].clone()
    }

    /// The receipt of a leaf under the current head.
    pub fn receipt(&mut self, index: u64) -> Receipt {
        self.extend_tree();
        if self.tree.0.root() != self.world.state.log.frontier.root() {
            // A recovery has replaced leaves.
            self.tree = Default::default();
            self.extend_tree();
        }
        let (frontier, nodes) = &self.tree;
        let (origin, size, root) = (self.origin(), frontier.size(), frontier.root());
        let text = Checkpoint { origin, size, root }.to_string();
        let line = SignatureLine::by_log(origin.log_name(), &key(100 + self.log_signer), &text);
        let mut head = Note::new(text.clone(), line).expect("a note");
        let cosigners = self.cosigners.iter().map(|n| (format!("n{n}"), 110 + n));
        let witnesses = VERIFIERS.iter().take(self.witnesses);
        let witnesses = witnesses.map(|(name, n, _)| ((*name).to_owned(), n + 10));
        let time_s = self.cosigned_at_s.unwrap_or(self.world.now() / 1_000);
        for (name, n) in cosigners.chain(witnesses) {
            let name = origin.cosigner_name(&name).expect("a name");
            let line = SignatureLine::by_cosigner(name, &key(n), &text, time_s);
            head.add(line.expect("a cosignature")).expect("a new line");
        }
        let hashes = inclusion_proof(size, index, &mut |at| nodes.get(&at).copied());
        Receipt {
            leaf: self.leaf(index),
            proof: TlogProof { index, hashes: hashes.expect("the leaf must exist"), tree_head: head },
        }
    }

    fn extend_tree(&mut self) {
        let (frontier, nodes) = &mut self.tree;
        let known = usize::try_from(frontier.size()).expect("a small tree");
        let mut added = Vec::new();
        for leaf in self.world.leaves.iter().skip(known) {
            frontier.append(leaf_hash(leaf), &mut added);
        }
        nodes.extend(added);
    }
}

/// The nodes of one organism. All clones share the journal.
#[derive(Clone)]
pub struct Cluster(Arc<Mutex<Shared>>);

impl Cluster {
    /// A journal with only this genesis. No node listens yet.
    pub fn new(genesis: Genesis) -> Cluster {
        let mut world = World::before_genesis();
        world.ok(seal_genesis(&genesis));
        Cluster(Arc::new(Mutex::new(Shared {
            world,
            view: None,
            gate_work: None,
            before_command: |_, _, _, _| {},
            fixed_reply: None,
            decides: false,
            is_down: false,
            is_shorter: false,
            behaviours: BTreeMap::new(),
            log_signer: 1,
            cosigners: vec![1, 2],
            witnesses: 0,
            cosigned_at_s: Some(START / 1_000),
            false_leaves: BTreeMap::new(),
            hidden_kinds: Vec::new(),
            hidden_from: None,
            withheld: BTreeSet::new(),
            progress: v1::ProgressResponse::default(),
            links: Vec::new(),
            links_of: BTreeMap::new(),
            reported_rollbacks: BTreeMap::new(),
            subjects_of: BTreeMap::new(),
            claims: Vec::new(),
            genesis,
            received: BTreeMap::new(),
            tree: Default::default(),
        })))
    }

    /// The same after one tick and the activation of the quorum's key.
    pub fn with_quorum_key(genesis: Genesis) -> Cluster {
        let cluster = Cluster::new(genesis);
        cluster.world(World::activate_first_key);
        cluster
    }

    /// Locks the journal and the behaviour of the nodes.
    pub fn lock(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().expect("no thread may panic with the lock")
    }

    /// Reads or changes the journal.
    pub fn world<R>(&self, with: impl FnOnce(&mut World) -> R) -> R {
        with(&mut self.lock().world)
    }

    /// The organism's genesis.
    pub fn genesis(&self) -> Genesis {
        self.lock().genesis.clone()
    }

    /// The number of leaves of this kind.
    pub fn count(&self, kind: &str) -> usize {
        self.lock().positions(kind).len()
    }

    /// How often this node received this kind of request: `status` from the actuator, `leaf` for a
    /// single leaf, `read out` for a read at the end of the journal, or a kind that the test counts.
    pub fn received(&self, kind: &'static str, node: u64) -> usize {
        self.lock().received.get(&(kind, node)).map_or(0, |it| *it)
    }

    /// Switches all nodes off or on.
    pub fn set_down(&self, is_down: bool) {
        self.lock().is_down = is_down;
    }

    /// Sets how one node behaves.
    pub fn set_behaviour(&self, node: u64, behaviour: NodeBehaviour) {
        self.lock().behaviours.insert(node, behaviour);
    }

    /// Makes this node show the genesis instead of the first leaf of this kind.
    pub fn hide_first(&self, node: u64, kind: &'static str) {
        self.lock().hidden_kinds.push((node, kind));
    }

    /// Makes this node show `leaf` at this position.
    pub fn replace_leaf(&self, node: u64, position: u64, leaf: &Event) {
        let leaf = leaf.to_canonical();
        self.lock().false_leaves.insert((node, position), leaf);
    }

    /// Lets only these nodes cosign heads. The first one also signs as the log.
    pub fn set_signers(&self, signers: &[u8]) {
        let mut shared = self.lock();
        (shared.log_signer, shared.cosigners) = (signers[0], signers.to_vec());
    }

    /// Freezes an intent of the subject `agent`, which moves the branch main to a new commit.
    pub fn freeze_landing(&self) -> IntentDigest {
        self.world(|world| world.freeze_landing(redlatch_kit::MAIN, redlatch_kit::NO_COMMIT, 7))
    }

    /// The receipt of an intent's freeze.
    pub fn freeze_receipt(&self, intent: IntentDigest) -> String {
        let mut shared = self.lock();
        let frozen = |it: &Event| matches!(it, Event::Frozen { digest, .. } if *digest == intent);
        let position = shared.world.events.iter().position(frozen);
        let position = position.expect("the intent must be frozen");
        shared.receipt(position as u64).to_string()
    }

    /// Changes the roster, and returns a receipt of the change that `signers` have cosigned. The
    /// nodes do not show the change yet. All current voters cosign later receipts.
    pub fn change_roster(&self, change: RosterPayload, signers: &[u8]) -> Receipt {
        let mut shared = self.lock();
        let change = ActionPayload::RosterChange(Box::new(change));
        shared.world.make_change(change);
        let place = shared.world.events.iter().rposition(|it| it.roster().is_some());
        shared.cosigners = signers.to_vec();
        let link = shared.receipt(place.expect("a change") as u64);
        let roster = shared.world.governance().roster;
        let voters = roster.voters().map(|it| it.node_id.0);
        shared.cosigners = voters.map(|it| u8::try_from(it).expect("small")).collect();
        link
    }

    /// A backup of the journal as it is now.
    pub fn backup(&self) -> Backup {
        Backup::of(&self.lock().world)
    }

    /// Loses all leaves after the backup, and begins history 1. Returns the receipt of the root's
    /// act. The nodes do not show it yet.
    pub fn recover(&self, backup: Backup) -> Receipt {
        let mut shared = self.lock();
        let applied = backup.recover(&mut shared.world, |_| {});
        shared.receipt(applied.first_leaf)
    }

    /// Starts one node on a free port, for callers with these roles.
    pub async fn serve(&self, id: u64, own: &Credentials, callers: &[Role]) -> SocketAddr {
        let anywhere = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let listener = Listener::bind(anywhere, own, callers, Limits::default());
        let listener = listener.await.expect("a port must be free");
        let (address, cluster) = (listener.address(), self.clone());
        let routes = Routes::new().service(AuthorityServer::new(Node { id, cluster }));
        tokio::spawn(serve(listener, routes, std::future::pending()));
        address
    }

    /// Starts the nodes from 1 to `count`. Returns their addresses by name.
    pub async fn serve_all(&self, count: u64, identities: &Identities, callers: &[Role]) -> BTreeMap<String, String> {
        let mut addresses = BTreeMap::new();
        for id in 1..=count {
            let name = format!("n{id}");
            let own = identities.credentials(Role::Node, &name);
            addresses.insert(name, self.serve(id, &own, callers).await.to_string());
        }
        addresses
    }
}
