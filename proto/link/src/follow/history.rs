//! Finds the act of the root that has begun a later history of the journal, and enters that history.
//!
//! When the root recovers a lost journal, its act keeps the leaves up to some position, and begins a new *history*
//! there. The reader starts a *search* for that act when a node shows any sign of a later history. The search proceeds
//! in short *rounds*, one before each ordinary read.
//!
//! ```text
//!   head, status or leaf of a later history ─▶ read all leaves from the first one on
//!        ─▶ RootActed with a recovery: does it name the Merkle root of these leaves, and follow from the known root?
//!        ─▶ have the nodes of the act signed for it? ─▶ Trust in the new history ─▶ the process restarts
//! ```
//!
//! The known nodes may all be lost, and the earlier history cannot prove a leaf of the new one. So only the signature of
//! the offline root counts, and every node with an address is asked.
//!
//! Any node can falsely claim a later history. So the search must never delay the ordinary reading for long, and each
//! round reads only a part of the leaves. If no node shows the act, the search pauses.

use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_base::transport::{Dialer, Service, TransportError};
use redlatch_base::world::{self, Monotonic};
use redlatch_proto::v1;
use redlatch_types::PublicKey;
use redlatch_types::in_force::{KeptLeaves, NewHistory};
use redlatch_types::policy::RequiredSigners;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::receipt::Receipt;

use super::{CALL_DEADLINE, Follower, RECEIPT_DEADLINE, Trust, misbehaved};
use crate::nodes::{CallError, Member, Nodes};

/// Longest time that one round of the search takes.
const ROUND_TIME_MAX: Duration = Duration::from_secs(1);
/// Fewest leaves that a node must send in that time. Otherwise the next node is asked.
const LEAVES_PER_ROUND_MIN: u64 = 16;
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
        let member = |(name, address): (&String, &String)| Member {
            name: name.clone(),
            address: address.clone(),
            // The search asks for no status, so it needs no key.
            record_key: PublicKey([0; 32]),
        };
        let addresses = dialer.directory().addresses(Service::Node, addresses);
        let members: Vec<Member> = addresses.iter().map(member).collect();
        Ok(HistorySearch { nodes: Nodes::new(dialer, &members)?, leaves: None, failures: 0, last_failed: None })
    }

    /// Whether a search is in progress.
    pub(super) fn is_running(&self) -> bool {
        self.leaves.is_some()
    }

    /// Updates the list of nodes to ask, so that it includes the nodes that were admitted in the meantime.
    pub(super) fn follow(&mut self, dialer: &Dialer, addresses: &BTreeMap<String, String>) {
        if let Ok(search) = HistorySearch::new(dialer, addresses)
            && dialer.directory().roster().is_some_and(|it| it.has_admissions())
        {
            self.nodes = search.nodes;
        }
    }
}

/// How a round of the search ended.
enum Round {
    /// The node has more leaves.
    Unfinished,
    /// The node has no more leaves, and has shown no later history.
    NothingFound,
    /// This leaf begins a later history.
    Begun(Box<NewHistory>, Vec<u8>),
}

impl Follower {
    /// Starts the search, unless it is in progress or has just failed.
    pub(super) fn seek_later_history(&mut self) {
        let last_failed = self.search.last_failed;
        let is_paused = last_failed.is_some_and(|at| at.elapsed() < SEARCH_PAUSE);
        if self.search.leaves.is_none() && !is_paused {
            tracing::info!("a node shows a later history of the journal; comparing its leaves");
            self.search.leaves = Some(self.trust.kept_leaves());
            self.search.failures = 0;
        }
    }

    /// Runs one round of the search, if a search is in progress. Returns the act that has begun a later history, if
    /// this round has found and proven it. The reader is then in that history.
    pub(super) async fn find_later_history(&mut self) -> Option<ProvenEvent> {
        let mut leaves = self.search.leaves.take()?;
        let nodes = self.search.nodes.clone();
        let history = self.trust.history();
        let size_before = leaves.size();
        let round = read_leaves(&nodes, &mut leaves, history);
        let round = world::timeout(ROUND_TIME_MAX, round).await;
        let outcome = match round {
            Ok(outcome) => outcome,
            Err(world::DeadlinePassed) if leaves.size() < size_before + LEAVES_PER_ROUND_MIN => {
                Err(CallError::Unavailable("the node is too slow".to_owned()))
            }
            Err(world::DeadlinePassed) => Ok(Round::Unfinished),
        };
        match outcome {
            Ok(Round::Unfinished) => self.search.leaves = Some(leaves),
            Ok(Round::NothingFound) => self.ask_next_node(),
            Ok(Round::Begun(begun, leaf)) => match self.enter(&nodes, *begun, &leaf).await {
                Ok(act) => return Some(act),
                Err(error) => {
                    tracing::info!(%error, "a later history is not proven yet");
                    // Keep searching. The nodes may not have signed for the act yet, or a still later history may have
                    // replaced this one.
                    self.search.leaves = Some(leaves);
                }
            },
            Err(error) => {
                tracing::warn!(%error, "a node shows no valid later history of the journal");
                self.ask_next_node();
            }
        }
        None
    }

    /// Restarts the search at the first leaf, with another node. Ends the search once all nodes have been asked.
    fn ask_next_node(&mut self) {
        self.search.nodes.prefer_next_node();
        self.search.failures += 1;
        if self.search.failures < self.search.nodes.members().count() {
            self.search.leaves = Some(self.trust.kept_leaves());
        } else {
            self.search.last_failed = Some(Monotonic::now());
        }
    }

    /// Enters a history if the nodes of its first roster have signed for the act that begins it. This needs no witness,
    /// because witnesses sign in the new history only after they have entered it.
    async fn enter(&mut self, nodes: &Nodes, begun: NewHistory, leaf: &[u8]) -> Result<ProvenEvent, CallError> {
        let position = begun.start.position();
        let roster_epoch = begun.in_force.roster.roster_epoch;
        let trust = self.trust.in_history(begun);
        let trust = trust.map_err(|fault| misbehaved(fault.to_string()))?;
        let at = v1::leaf_at::At::Position(position);
        let current_receipt = nodes.receipt_for(at, RequiredSigners::Nodes, RECEIPT_DEADLINE);
        let proven = match current_receipt.await {
            Ok(text) => prove_act(&trust, leaf, &text),
            Err(error) => Err(error),
        };
        let act = match proven {
            Ok(act) => act,
            // The roster may have changed again, so that other nodes sign the present heads. Fetch the *link* instead:
            // the stored receipt of the act, which the act's own roster has signed.
            Err(_) => {
                let link = nodes.roster_link(roster_epoch, CALL_DEADLINE).await?;
                prove_act(&trust, leaf, &link)?
            }
        };
        tracing::warn!(history = trust.history(), position, "the journal goes on in a new history");
        self.rewind(position);
        self.trust = trust;
        self.trust_changed = true;
        self.pending_point = None;
        self.call_nodes_in_force();
        Ok(act)
    }
}

/// Reads the next leaves from one node into `leaves`. Stops when a leaf begins a history later than `history`, or when
/// the node has no more leaves.
async fn read_leaves(nodes: &Nodes, leaves: &mut KeptLeaves, history: u64) -> Result<Round, CallError> {
    let unavailable = |text: &str| CallError::Unavailable(text.to_owned());
    let mut shown = nodes.journal(leaves.size(), false, CALL_DEADLINE).await?;
    loop {
        let leaf = shown.message().await;
        let Some(leaf) = leaf.map_err(|status| unavailable(status.message()))? else {
            return Ok(Round::NothingFound);
        };
        if leaf.position != leaves.size() {
            return Err(unavailable("the node skipped leaves"));
        }
        let begun = leaves.take(&leaf.leaf);
        let begun = begun.map_err(|fault| misbehaved(fault.to_string()))?;
        if let Some(begun) = begun.filter(|it| it.start.recovery.history > history) {
            return Ok(Round::Begun(begun, leaf.leaf));
        }
    }
}

/// Returns the act in this leaf, if the receipt proves the leaf.
fn prove_act(trust: &Trust, leaf: &[u8], text: &str) -> Result<ProvenEvent, CallError> {
    let receipt = Receipt::parse(text.as_bytes()).map_err(|fault| misbehaved(fault.to_string()))?;
    let proven = trust.prove(&receipt);
    let proven = proven.map_err(|fault| CallError::NotYet(fault.to_string()))?;
    if receipt.leaf != leaf {
        return Err(misbehaved("the journal has another leaf there".to_owned()));
    }
    Ok(proven)
}
