//! Finds the act of the root that has begun a later history of the journal, and enters that history.
//!
//! When the root recovers a lost journal, its act keeps the leaves up to some position, and begins a new history
//! there. The follower searches for that act when a node shows any sign of a later history. The search takes one short
//! step before each ordinary read.
//!
//! ```text
//!   tree head, status or leaf of a later history ─▶ read all leaves from the first one on
//!        ─▶ RootActed with a recovery: does it name the Merkle root of these leaves, and follow from the known root?
//!        ─▶ have the nodes of the act signed for it? ─▶ trust in the new history ─▶ the process restarts
//! ```
//!
//! The known nodes may all be lost, and the earlier history cannot prove a leaf of the new one. So only the signature of
//! the offline root counts, and every node with an address is asked.
//!
//! Any node can falsely claim a later history. So the search must never delay the ordinary reading for long, and each
//! step reads only a part of the leaves. If no node shows the act, the search pauses.

use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_base::transport::{Dialer, ListenerKind, TransportError};
use redlatch_base::world::{self, Monotonic};
use redlatch_proto::v1;
use redlatch_types::PublicKey;
use redlatch_types::in_force::{KeptLeaves, NewHistory};
use redlatch_types::policy::RequiredSigners;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::receipt::Receipt;

use super::{CALL_DEADLINE, Follower, FollowerTrust, RECEIPT_DEADLINE, misbehaved};
use crate::nodes::{CallError, ClusterMember, Nodes};

/// Longest time that one step of the search takes.
const STEP_TIME_MAX: Duration = Duration::from_secs(1);
/// Fewest leaves that a node must send in that time. Otherwise the next node is asked.
const LEAVES_PER_STEP_MIN: u64 = 16;
/// Pause after a search in which no node has shown the act.
const SEARCH_PAUSE: Duration = Duration::from_secs(10);

/// The search for a later history.
pub(super) struct HistorySearch {
    /// Every node with an address. A recovery may have replaced all nodes of the known roster.
    nodes: Nodes,
    /// The leaves that were read so far. `None` if no search is in progress.
    leaves: Option<KeptLeaves>,
    /// How many nodes have not shown the act in this search.
    failures: usize,
    /// When the last search ended without the act.
    last_failed: Option<Monotonic>,
}

impl HistorySearch {
    /// Creates the state with no search in progress. Does not connect to any node.
    ///
    /// # Errors
    /// [`TransportError::NotAnAddress`] for an address or name that cannot be dialled.
    pub(super) fn new(dialer: &Dialer, addresses: &BTreeMap<String, String>) -> Result<HistorySearch, TransportError> {
        let member = |(name, address): (&String, &String)| ClusterMember {
            name: name.clone(),
            address: address.clone(),
            // The search asks for no status, so it needs no key.
            record_key: PublicKey([0; 32]),
        };
        let addresses = dialer.directory().addresses(ListenerKind::Node, addresses);
        let members: Vec<ClusterMember> = addresses.iter().map(member).collect();
        Ok(HistorySearch { nodes: Nodes::new(dialer, &members)?, leaves: None, failures: 0, last_failed: None })
    }

    /// Whether a search is in progress.
    pub(super) fn is_running(&self) -> bool {
        self.leaves.is_some()
    }

    /// Adds the nodes that were admitted in the meantime.
    pub(super) fn update_nodes(&mut self, dialer: &Dialer, addresses: &BTreeMap<String, String>) {
        if let Ok(search) = HistorySearch::new(dialer, addresses)
            && dialer.directory().roster().is_some_and(|it| it.has_admissions())
        {
            self.nodes = search.nodes;
        }
    }
}

/// How a step of the search ended.
enum SearchStepOutcome {
    /// The node has more leaves.
    Unfinished,
    /// The node has no more leaves, and has shown no later history.
    NothingFound,
    /// This leaf begins a later history.
    Found { history: Box<NewHistory>, leaf: Vec<u8> },
}

impl Follower {
    /// Starts the search, unless it is in progress or has just failed.
    pub(super) fn start_history_search(&mut self) {
        let last_failed = self.history_search.last_failed;
        let is_paused = last_failed.is_some_and(|at| at.elapsed() < SEARCH_PAUSE);
        if self.history_search.leaves.is_none() && !is_paused {
            tracing::info!("a node shows a later history of the journal; comparing its leaves");
            self.history_search.leaves = Some(self.trust.kept_leaves());
            self.history_search.failures = 0;
        }
    }

    /// Runs one step of the search, if a search is in progress. Returns the act that has begun a later history, if
    /// this step has found and proven it. The follower is then in that history.
    pub(super) async fn step_history_search(&mut self) -> Option<ProvenEvent> {
        let mut leaves = self.history_search.leaves.take()?;
        let nodes = self.history_search.nodes.clone();
        let history = self.trust.history();
        let size_before = leaves.size();
        let step = read_leaves(&nodes, &mut leaves, history);
        let step = world::timeout(STEP_TIME_MAX, step).await;
        let outcome = match step {
            Ok(outcome) => outcome,
            Err(world::DeadlinePassed) if leaves.size() < size_before + LEAVES_PER_STEP_MIN => {
                Err(CallError::Unavailable("the node is too slow".to_owned()))
            }
            Err(world::DeadlinePassed) => Ok(SearchStepOutcome::Unfinished),
        };
        match outcome {
            Ok(SearchStepOutcome::Unfinished) => self.history_search.leaves = Some(leaves),
            Ok(SearchStepOutcome::NothingFound) => self.ask_next_node(),
            Ok(SearchStepOutcome::Found { history: new_history, leaf }) => {
                match self.enter_history(&nodes, *new_history, &leaf).await {
                    Ok(act) => return Some(act),
                    Err(error) => {
                        tracing::info!(%error, "a later history is not proven yet");
                        // Keep searching. The nodes may not have signed for the act yet, or a still later history may
                        // have replaced this one.
                        self.history_search.leaves = Some(leaves);
                    }
                }
            }
            Err(error) => {
                tracing::warn!(%error, "a node shows no valid later history of the journal");
                self.ask_next_node();
            }
        }
        None
    }

    /// Restarts the search at the first leaf, with another node. Ends the search once all nodes have been asked.
    fn ask_next_node(&mut self) {
        self.history_search.nodes.prefer_next_node();
        self.history_search.failures += 1;
        if self.history_search.failures < self.history_search.nodes.members().count() {
            self.history_search.leaves = Some(self.trust.kept_leaves());
        } else {
            self.history_search.last_failed = Some(Monotonic::now());
        }
    }

    /// Enters a history if the nodes of its first roster have signed for the act that begins it. This needs no witness,
    /// because witnesses sign in the new history only after they have entered it.
    async fn enter_history(
        &mut self,
        nodes: &Nodes,
        new_history: NewHistory,
        leaf: &[u8],
    ) -> Result<ProvenEvent, CallError> {
        let position = new_history.start.position();
        let roster_epoch = new_history.in_force.roster.roster_epoch;
        let trust = self.trust.in_history(new_history);
        let trust = trust.map_err(|fault| misbehaved(fault.to_string()))?;
        let at = v1::leaf_at::At::Position(position);
        let current_receipt = nodes.receipt_for(at, RequiredSigners::Nodes, RECEIPT_DEADLINE);
        let proven = match current_receipt.await {
            Ok(text) => prove_act(&trust, leaf, &text),
            Err(error) => Err(error),
        };
        let act = match proven {
            Ok(act) => act,
            // The roster may have changed again, so that other nodes sign the present tree heads. Fetch the stored
            // receipt of the act instead, which the act's own roster has signed.
            Err(_) => {
                let stored_receipt = nodes.roster_receipt(roster_epoch, CALL_DEADLINE).await?;
                prove_act(&trust, leaf, &stored_receipt)?
            }
        };
        tracing::warn!(history = trust.history(), position, "the journal goes on in a new history");
        self.rewind(position);
        self.trust = trust;
        self.trust_changed = true;
        self.pending_point = None;
        self.switch_to_current_roster();
        Ok(act)
    }
}

/// Reads the next leaves from one node into `leaves`. Stops when a leaf begins a history later than `history`, or when
/// the node has no more leaves.
async fn read_leaves(nodes: &Nodes, leaves: &mut KeptLeaves, history: u64) -> Result<SearchStepOutcome, CallError> {
    let unavailable = |text: &str| CallError::Unavailable(text.to_owned());
    let mut stream = nodes.existing_leaves(leaves.size(), CALL_DEADLINE).await?;
    loop {
        let leaf = stream.message().await;
        let Some(leaf) = leaf.map_err(|status| unavailable(status.message()))? else {
            return Ok(SearchStepOutcome::NothingFound);
        };
        if leaf.position != leaves.size() {
            return Err(unavailable("the node skipped leaves"));
        }
        let new_history = leaves.take(&leaf.leaf);
        let new_history = new_history.map_err(|fault| misbehaved(fault.to_string()))?;
        if let Some(new_history) = new_history.filter(|found| found.start.recovery.history > history) {
            return Ok(SearchStepOutcome::Found { history: new_history, leaf: leaf.leaf });
        }
    }
}

/// Returns the act in this leaf, if the receipt proves the leaf.
fn prove_act(trust: &FollowerTrust, leaf: &[u8], text: &str) -> Result<ProvenEvent, CallError> {
    let receipt = Receipt::parse(text.as_bytes()).map_err(|fault| misbehaved(fault.to_string()))?;
    let proven = trust.prove(&receipt);
    let proven = proven.map_err(|fault| CallError::NotYet(fault.to_string()))?;
    if receipt.leaf != leaf {
        return Err(misbehaved("the journal has another leaf there".to_owned()));
    }
    Ok(proven)
}
