//! Watches an organism from outside during a chaos run: the leaves, statuses and roles of all nodes, and the branches.
//!
//! The observer writes what it sees to the run's record, with the time. At the end of the run it reads the journal of
//! each node. It judges nothing: the module `check` does that afterwards.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::client::random;
use redlatch_client::tail::{Tail, TailPoll};
use redlatch_client::{Client, Failure};
use redlatch_link::nodes::Nodes;
use redlatch_types::Canonical;
use redlatch_types::event::Event;
use redlatch_types::time::rfc3339;
use tokio::task::JoinSet;

use super::record::{RunRecord, RunRecorder, SeenLeader, SeenLeaf, SeenStatus};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a node may take to catch up at the end of a run.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(20);

/// Watches the nodes until it is dropped.
pub(super) struct ChaosObserver {
    pub(super) recorder: RunRecorder,
    client: Client,
    /// The position in the journal from which the observer reads.
    first: u64,
    _tasks: JoinSet<()>,
}

impl ChaosObserver {
    /// Begins a record, and follows the journal from a position on.
    pub(super) fn start(client: &Client, first: u64, record: RunRecord) -> Result<ChaosObserver, Failure> {
        let members = client.nodes.members();
        let nodes = members.map(|member| Ok((member.name.clone(), client.node(&member.name)?)));
        let nodes: Vec<(String, Nodes)> = nodes.collect::<Result<_, Failure>>()?;
        let recorder = RunRecorder::new(RunRecord {
            organism: client.genesis.organism_name.to_string(),
            date: rfc3339(world::now_unix_ms()),
            nodes: nodes.len(),
            ..record
        });
        let mut tasks = JoinSet::new();
        for (name, node) in &nodes {
            tasks.spawn(follow(recorder.clone(), Tail::new(node, first)));
            tasks.spawn(poll_node(recorder.clone(), name.clone(), node.clone()));
        }
        Ok(ChaosObserver { recorder, client: client.clone(), first, _tasks: tasks })
    }

    /// Reads the journal of every node that answers, and stores these journals in the record.
    pub(super) async fn read_journals(&self) {
        let size = self.recorder.read(RunRecord::size);
        // Get a client with the current list of nodes, because a node may have been replaced during the run.
        let client = &self.client.for_call().await.unwrap_or_else(|_| self.client.clone());
        let journals = client.nodes.members().map(|member| async move {
            let journal = read_journal(&client.node(&member.name).ok()?, self.first, size).await?;
            Some((member.name.clone(), journal))
        });
        let journals = join_all(journals).await.into_iter().flatten().collect();
        self.recorder.write(|record| {
            record.journals = journals;
            record.size_before_final_read = size;
        });
    }
}

/// Follows the journal of one node. Records each leaf with the current time, unless another node has shown that
/// position earlier.
async fn follow(recorder: RunRecorder, mut tail: Tail) {
    loop {
        let leaf = match tail.next(Monotonic::now().plus(ANSWER_TIMEOUT)).await {
            Ok(Some(leaf)) => leaf,
            Ok(None) => continue,
            Err(_) => {
                world::sleep(POLL_INTERVAL).await;
                continue;
            }
        };
        let is_new = recorder.read(|record| !record.leaves.contains_key(&leaf.position));
        if is_new && let Ok(event) = Event::from_canonical(&leaf.leaf) {
            let at = recorder.now();
            recorder.write(|record| {
                record.leaves.entry(leaf.position).or_insert(SeenLeaf { at, event });
            });
        }
    }
}

/// Asks one node again and again for its role and for a signed status.
async fn poll_node(recorder: RunRecorder, name: String, node: Nodes) {
    loop {
        let node_view = node.cluster(&name, ANSWER_TIMEOUT).await;
        if let Some(node_view) = node_view.ok().filter(|it| it.role == "leader") {
            let leader = SeenLeader { at: recorder.now(), node: name.clone() };
            recorder.write(|record| {
                record.leaders.entry(node_view.term).or_insert(leader);
            });
        }
        let asked = recorder.now();
        if let Ok(status) = node.status(&name, random(), None, ANSWER_TIMEOUT).await {
            let node = name.clone();
            let leaves = status.record().tree_size;
            recorder.write(|record| record.statuses.push(SeenStatus { node, asked, leaves }));
        }
        world::sleep(POLL_INTERVAL).await;
    }
}

/// Reads a node's leaves from position `first` on. If the node has fewer than `size` leaves, waits up to
/// `CATCH_UP_TIMEOUT` for it to catch up, and then returns what it has. Returns `None` if the node does not answer in
/// that time, or if a leaf cannot be decoded.
async fn read_journal(node: &Nodes, first: u64, size: u64) -> Option<BTreeMap<u64, Event>> {
    let mut tail = Tail::until_end(node, first);
    let begun = Monotonic::now();
    let mut journal = BTreeMap::new();
    loop {
        let is_late = begun.elapsed() > CATCH_UP_TIMEOUT;
        match tail.poll(Monotonic::now().plus(ANSWER_TIMEOUT)).await {
            Ok(TailPoll::Leaf(leaf)) => {
                journal.insert(leaf.position, Event::from_canonical(&leaf.leaf).ok()?);
            }
            Ok(TailPoll::NoNewLeaf) if tail.position() >= size || is_late => return Some(journal),
            _ if is_late => return None,
            _ => {
                world::sleep(POLL_INTERVAL).await;
                tail = Tail::until_end(node, tail.position());
            }
        }
    }
}

/// Records the current tip of each branch. `read` returns pairs of branch and commit, or `None` if it cannot read the
/// branches.
pub(super) async fn read_tips(recorder: &RunRecorder, read: impl AsyncFnOnce() -> Option<Vec<(String, String)>>) {
    let begun = recorder.now();
    let tips = read().await;
    let ended = recorder.now();
    recorder.write(|record| {
        for (branch, tip) in tips.into_iter().flatten() {
            record.record_tip(&branch, tip, begun, ended);
        }
    });
}
