//! Compares the journals of a cluster's nodes with each other, and with the answers that a client
//! got.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use redlatch_journal::State;
use redlatch_link::nodes::{CallError, Nodes, Retry, SubmitOutcome};
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::event::{Acceptance, Event, Reply};
use redlatch_types::policy::{Policy, RequiredSigners};
use redlatch_types::receipt::{Receipt, verify_for};
use redlatch_types::{Digest, EventId, IntentDigest};

use crate::caller::{Caller, Signer, random};
use crate::cluster::{Cluster, STEP_TIMEOUT};
use crate::eventually;
use crate::home::Home;

/// The journal on which all nodes agree, with the state that follows from it.
pub struct ReplayedJournal {
    /// All events in order.
    pub events: Vec<Event>,
    /// The state after the last event.
    pub state: State,
}

impl ReplayedJournal {
    /// Returns the event ids (idempotency keys) of all freezes and withdrawals.
    pub fn event_ids(&self) -> BTreeSet<EventId> {
        let origin = |event: &Event| match event {
            Event::Frozen { origination: Some(origin), .. } | Event::Withdrawn { origination: origin, .. } => {
                Some(origin.event_id)
            }
            _ => None,
        };
        self.events.iter().filter_map(origin).collect()
    }
}

/// Waits until no node is behind, and returns their journal. Checks these rules:
///
/// - All nodes have the same leaves.
/// - The replay of these leaves leads to every recorded state root.
/// - Every node reports and proves this state.
#[track_caller]
pub fn agreed_journal(home: &impl Home, caller: &Caller) -> ReplayedJournal {
    wait_until_settled(caller);
    // Ask for the states first. The nodes may add clock ticks at any time, so only leaves that are
    // read later are sure to include these states.
    let (size, digests) = wait_for_equal_states(caller);
    let replayed = Replayed::of(&wait_for_equal_leaves(caller, size));
    for (node, digest) in Cluster::names().into_iter().zip(digests) {
        assert_eq!(replayed.digests[size], digest, "the state of {node} after {size} leaves");
        assert_reported_state(caller, node, &replayed.state);
        assert_genesis_receipt(&home.organism_folder(), caller, node, &replayed.roots);
    }
    let Replayed { events, state, .. } = replayed;
    ReplayedJournal { events, state }
}

/// Waits until all nodes report a state after the same number of leaves. Returns that number, and
/// the digest of each node's state.
fn wait_for_equal_states(caller: &Caller) -> (usize, [Digest; 3]) {
    eventually("three states of one size", STEP_TIMEOUT, || {
        let [first, second, third] = Cluster::names().map(|node| caller.state_digest(node));
        let states = [first?, second?, third?];
        let (size, _) = states[0];
        if states.iter().any(|(other, _)| *other != size) {
            return None;
        }
        let size = usize::try_from(size).expect("a test has few leaves");
        Some((size, states.map(|(_, digest)| digest)))
    })
}

/// Waits until all nodes have the same leaves, at least `size_min` of them.
#[track_caller]
fn wait_for_equal_leaves(caller: &Caller, size_min: usize) -> Vec<Vec<u8>> {
    eventually("three journals of one length", STEP_TIMEOUT, || {
        let [first, second, third] = Cluster::names().map(|node| caller.leaves(node));
        for (node, other) in [("n2", &second), ("n3", &third)] {
            let mut pairs = first.iter().zip(other);
            let differ = pairs.position(|(a, b)| a != b);
            assert_eq!(differ, None, "{node} differs from n1 at this leaf");
        }
        let length = first.len();
        let is_equal = second.len() == length && third.len() == length;
        (is_equal && length >= size_min).then_some(first)
    })
}

/// The replay of a journal.
struct Replayed {
    events: Vec<Event>,
    state: State,
    /// Root of the Merkle tree after each leaf.
    roots: Vec<Digest>,
    /// Digest of the state after each leaf.
    digests: Vec<Digest>,
}

impl Replayed {
    #[track_caller]
    fn of(leaves: &[Vec<u8>]) -> Replayed {
        let mut replayed = Replayed {
            events: Vec::new(),
            state: State::new(),
            roots: Vec::new(),
            digests: vec![State::new().digest()],
        };
        for leaf in leaves {
            let event = replayed.state.replay(leaf).expect("a leaf is an event");
            if let Event::StateRoot { root } = &event {
                assert_eq!(Some(&root.authority_digest), replayed.digests.last(), "a state root is the replayed state");
            }
            replayed.events.push(event);
            replayed.roots.push(replayed.state.tree_head().root);
            replayed.digests.push(replayed.state.digest());
        }
        replayed
    }
}

/// Waits until all nodes have applied the same log.
pub fn wait_until_settled(caller: &Caller) {
    eventually("all nodes have applied one log", STEP_TIMEOUT, || {
        let reports = Cluster::names().map(|node| caller.cluster_report(node));
        let positions = reports.map(|it| it.map(|it| (it.last_log, it.applied, it.tree_size)));
        let [Some(first), Some(second), Some(third)] = positions else {
            return None;
        };
        let (last_log, applied, _) = first;
        (first == second && second == third && last_log == applied).then_some(())
    });
}

/// Checks the numbers that a node reports about its state.
#[track_caller]
fn assert_reported_state(caller: &Caller, node: &str, state: &State) {
    let report = caller.cluster_report(node).expect("the process must answer");
    let authority = &state.authority;
    let governance = authority.governance.as_ref().expect("after genesis");
    // The nodes may have added a clock tick after the leaves were read.
    let replayed_time = authority.clock.state_time;
    assert!(report.state_time_ms >= replayed_time, "{node}: {report:?}");
    let replayed = (authority.intents.len() as u64, governance.epoch.autonomy_epoch.0);
    let reported = (report.live_intents, report.autonomy_epoch);
    assert_eq!(reported, replayed, "{node}");
    assert_eq!(report.degraded, "", "{node}");
}

/// Checks that the node's receipt of the genesis belongs to a tree root of the replay.
#[track_caller]
fn assert_genesis_receipt(organism: &Path, caller: &Caller, node: &str, roots: &[Digest]) {
    let text = caller.run(caller.only_node(node).receipt_for(
        At::Position(0),
        RequiredSigners::Nodes,
        Duration::from_secs(30),
    ));
    let receipt = Receipt::parse(text.expect("a majority cosigns").as_bytes()).expect("a receipt");
    let policy = std::fs::read(organism.join("trust-policy.txt")).expect("`redlatch init` creates it");
    let policy = Policy::parse(&policy).expect("a policy");
    let verified = verify_for(&receipt, &policy, RequiredSigners::Nodes).expect("it must be valid");
    let size = usize::try_from(verified.size).expect("small");
    if let Some(root) = roots.get(size - 1) {
        assert_eq!(*root, verified.root, "the tree of {node} at {size} leaves");
    }
}

/// The idempotency keys of all commands that were acknowledged to a client.
pub type Acknowledged = Vec<EventId>;

/// Freezes and withdraws intents in turn, up to `commands_max` commands or until the nodes do not
/// answer within `timeout`. Adds the event id of each acknowledged command to `acknowledged`.
pub async fn load(
    nodes: Nodes,
    signer: std::sync::Arc<Signer>,
    acknowledged: std::sync::Arc<std::sync::Mutex<Acknowledged>>,
    timeout: Duration,
    commands_max: usize,
) {
    let mut state_time = None;
    let mut frozen: Option<IntentDigest> = None;
    for _ in 0..commands_max {
        let time = match state_time {
            Some(time) => time,
            None => match nodes.fetch_any_status(random(), timeout).await {
                Ok(status) => *state_time.insert(status.record().state_time),
                Err(_) => return,
            },
        };
        let event = EventId(random());
        let command = match frozen {
            Some(intent) => signer.withdraw(time, event, intent),
            None => signer.freeze(time, event),
        };
        let Ok(submitted) = submit(&nodes, &signer, event, &command, timeout).await else {
            return;
        };
        match submitted.reply {
            Reply::Accepted(accepted) => {
                acknowledged.lock().expect("no thread may panic with the lock").push(event);
                frozen = match accepted {
                    Acceptance::Frozen(digest) => Some(digest),
                    _ => None,
                };
            }
            // State time stands still while the nodes have no work, and then jumps. So read it
            // again.
            Reply::Refused(_) => (state_time, frozen) = (None, None),
        }
    }
}

/// Submits a client's command. The journal recognizes a repeat by its idempotency key.
pub async fn submit(
    nodes: &Nodes,
    signer: &Signer,
    event: EventId,
    command: &[u8],
    within: Duration,
) -> Result<SubmitOutcome, CallError> {
    let again = Retry::ByKey { subject: signer.subject().clone(), event };
    nodes.submit(command, &again, within, Duration::ZERO).await
}
