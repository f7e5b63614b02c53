//! Follows the journal from outside the cluster. Reads leaves in order, and proves those that the caller needs.
//!
//! A *leaf* is one committed event. A *receipt* proves with signatures of the nodes that a leaf is in the journal. A
//! *latch* is the leaf that records a stop.
//!
//! ```text
//!   any node ── leaves, unproven ─▶ wanted? ── receipt, node group ─▶ ProvenEvent ─▶ the caller's core
//!   a majority ── signed, fresh statuses ─▶ ReadPoint: how far to read, and which latches must be known
//! ```
//!
//! The reader trusts no single node. A node can show leaves late or not at all, but it cannot forge a proven one.
//! Latches are numbered without gaps. So a reader that has proven every latch up to that of a [`ReadPoint`] has missed
//! none. If a receipt of a node is invalid, the reader continues with the next node.
//!
//! The reader always applies leaves that change the [`Trust`]. After a proven change of the roster it continues with
//! the nodes of the new roster, under their policy. It does not call a node without a configured or admitted
//! address, but the cosignatures of that node count.
//!
//! The proof of some leaves (a reset, a roster) may have to wait for witnesses. The stop path does not wait for it: the
//! reader *defers* such a leaf and reads on. Only a change of the governance in force waits, and only for earlier
//! deferred changes.
//!
//! No leaf blocks the reader for ever:
//!
//! - A change that does not follow from the known governance means that an earlier change was left out. The reader
//!   reads again from another node. Once it has asked all nodes, it skips the change.
//! - A leaf that no node can prove may rest on a roster that was left out. The reader then reads again from the last
//!   known change.
//! - A node may send invented leaves without end, or send slowly. So each node has a limited *turn* to reach the end.
//!
//! After the loss of the journal the root begins a new history of it. The reader notices heads of a later history, and
//! looks for the act that has begun it.

mod catch_up;
mod compare;
mod deferred;
mod history;
mod later;
mod replacement;
mod trust;

use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_base::transport::{Dialer, TransportError};
use redlatch_base::world::{self, Monotonic};
use redlatch_proto::v1;
use redlatch_types::event::Event;
use redlatch_types::in_force::{Applied, InForceV1};
use redlatch_types::policy::{NotMet, RequiredSigners};
use redlatch_types::proven::NotProven;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::receipt::{Receipt, ReceiptError};
use redlatch_types::records::ActorKind;
use redlatch_types::{Canonical, IntentDigest};

pub use catch_up::catch_up_and_check;
pub use compare::{ProvenLatches, ReadPoint, SyncState};
use deferred::{Deferred, DeferredKind};
use history::HistorySearch;
use replacement::ReplacementSearch;
pub use trust::{Trust, TrustError, TrustV1};

use crate::nodes::{CallError, EndWatch, Nodes};

/// Timeout for the first leaf of an answer, and for each further leaf.
const CALL_DEADLINE: Duration = Duration::from_secs(3);
/// Timeout for a majority to cosign a head above a leaf.
const RECEIPT_DEADLINE: Duration = Duration::from_secs(5);
/// Most events in one batch.
const BATCH_MAX: usize = 64;
/// Most leaves that are read for one batch, needed or not. So no stream goes on for ever.
const LEAVES_PER_READ_MAX: usize = 4_096;
/// The first turn of a node. Each expired turn doubles the next one, until the reader has caught up. So one honest node
/// finally shows the whole rest, however long the journal is.
const TURN_MIN: Duration = Duration::from_secs(5);

/// What the caller needs of a leaf.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wanted {
    /// Nothing.
    No,
    /// Its content without proof. The caller checks it in another way.
    Unproven,
    /// A proof.
    Proof,
}

/// An event that the caller needs.
#[derive(Clone, Debug)]
pub enum FollowedEvent {
    /// Unproven.
    Unproven(Box<Event>),
    /// Proven.
    Proven(Box<ProvenEvent>),
}

/// Events that the caller needs, in order.
#[derive(Clone, Debug)]
pub struct Batch {
    /// The events, each with its position.
    pub news: Vec<(u64, FollowedEvent)>,
    /// Position of the first leaf that is unread or deferred. A restart must begin there.
    pub next: u64,
    /// The new trust, if it has changed. If its history is later than before, the lost leaves do not count any more. The
    /// process must then store the trust and restart.
    pub trust: Option<Box<Trust>>,
    /// Whether the node has no more leaves now.
    pub at_end: bool,
}

impl Batch {
    /// Whether the reader has gone back before a stored position, or is at least `leaves` past it.
    pub fn is_outside(&self, stored: u64, leaves: u64) -> bool {
        !(stored..stored.saturating_add(leaves)).contains(&self.next)
    }
}

/// Follows the journal from a position.
pub struct Follower {
    dialer: Dialer,
    /// `host:port` by the name of the node.
    addresses: BTreeMap<String, String>,
    /// The nodes to read from. This client has its own preferred node.
    reader: Nodes,
    /// The same nodes, for callers.
    nodes: Nodes,
    /// Looks for a later history of the journal.
    search: HistorySearch,
    replacement: ReplacementSearch,
    trust: Trust,
    /// Whether the trust has changed since the last batch.
    trust_changed: bool,
    next: u64,
    /// Leaves before `next` that are not proven yet.
    deferred: Deferred,
    /// Failures of a proven change that does not follow from the known governance.
    rejected_change: FailureCount,
    /// Failures of a leaf that no node can prove.
    unprovable_leaf: FailureCount,
    /// The read point that this reader has not reached yet, and when it was requested.
    pending_point: Option<(ReadPoint, Monotonic)>,
    /// Since which time and position the present node has sent leaves without reaching the end.
    turn_began: Option<(Monotonic, u64)>,
    turn_limit: Duration,
    /// The position at which the first expired turn began, since the reader has last caught up.
    doubted_from: Option<u64>,
    /// Tells [`Follower::read_on_change`] that no node has a new leaf.
    end_watch: Option<EndWatch>,
}

/// How often a leaf has failed.
#[derive(Clone, Copy, Debug, Default)]
struct FailureCount {
    position: u64,
    count: usize,
}

impl FailureCount {
    /// Counts a failure at this position. Returns how many there were in a row.
    fn record(&mut self, position: u64) -> usize {
        let earlier = if self.position == position { self.count } else { 0 };
        let count = earlier.saturating_add(1);
        *self = FailureCount { position, count };
        count
    }
}

impl Follower {
    /// Creates a reader that begins at leaf `next`.
    ///
    /// # Errors
    /// [`TransportError::NotAnAddress`] for an address or name that cannot be dialled.
    pub fn new(
        dialer: &Dialer,
        addresses: &BTreeMap<String, String>,
        trust: Trust,
        next: u64,
    ) -> Result<Follower, TransportError> {
        let nodes = Nodes::of_roster(dialer, &trust.in_force().roster, addresses)?;
        learn_subjects(dialer, &trust);
        Ok(Follower {
            dialer: dialer.clone(),
            addresses: addresses.clone(),
            reader: nodes.with_own_preference(),
            nodes,
            search: HistorySearch::new(dialer, addresses)?,
            replacement: ReplacementSearch::default(),
            trust,
            trust_changed: false,
            next,
            deferred: Deferred::default(),
            rejected_change: FailureCount::default(),
            unprovable_leaf: FailureCount::default(),
            pending_point: None,
            turn_began: None,
            turn_limit: TURN_MIN,
            doubted_from: None,
            end_watch: None,
        })
    }

    /// The trust and the governance in force, as of the last leaf read.
    pub fn trust(&self) -> &Trust {
        &self.trust
    }

    /// The nodes of the roster in force that have an address.
    pub fn nodes(&self) -> &Nodes {
        &self.nodes
    }

    /// The first unread leaf.
    pub fn position(&self) -> u64 {
        self.next
    }

    /// Whether a change of the governance is deferred until its proof is there.
    fn awaits_change(&self) -> bool {
        // A rejected change is deferred too, but it has its proof. `u64::MAX` asks for a change at any position.
        self.rejected_change.count == 0 && self.deferred.blocks(u64::MAX)
    }

    /// Continues from an earlier leaf.
    pub fn rewind(&mut self, to: u64) {
        if to < self.next {
            self.next = to;
            self.deferred.forget_from(to);
        }
    }

    /// Reads again from an earlier leaf, from another node. Call this if the current node left something out.
    pub fn reread(&mut self, from: u64) {
        self.rewind(from);
        self.prefer_next_node();
    }

    /// Asks another node first from now on.
    fn prefer_next_node(&mut self) {
        self.turn_began = None;
        self.reader.prefer_next_node();
    }

    /// Reads leaves until a batch is full or the node has no more.
    ///
    /// # Errors
    /// [`CallError`] if there is nothing to return. The next call asks another node.
    pub async fn read_on(&mut self, wanted: impl Fn(&Event) -> Wanted) -> Result<Batch, CallError> {
        if let Some(act) = self.find_later_history().await {
            let position = act.index();
            let is_wanted = wanted(act.event()) != Wanted::No;
            let news = is_wanted.then(|| (position, FollowedEvent::Proven(Box::new(act))));
            return Ok(self.batch(news.into_iter().collect(), false));
        }
        Box::pin(self.approach_replacement()).await;
        let mut news = Vec::new();
        self.prove_deferred(&wanted, &mut news).await;
        match self.read(&wanted, &mut news).await {
            Ok(at_end) => Ok(self.batch(news, at_end)),
            Err(error) => {
                self.failed(&error);
                if news.is_empty() && !self.trust_changed {
                    return Err(error);
                }
                Ok(self.batch(news, false))
            }
        }
    }

    /// Like [`Follower::read_on`], but calls no node while all nodes wait with this reader for the next leaf. The caller
    /// must still compare with a majority.
    ///
    /// # Errors
    /// [`CallError`] if there is nothing to return. The next call asks another node.
    pub async fn read_on_change(&mut self, wanted: impl Fn(&Event) -> Wanted) -> Result<Batch, CallError> {
        let from = self.next;
        if self.is_idle() && self.end_watch.as_ref().is_some_and(|it| it.is_quiet_at(from)) {
            return Ok(self.batch(Vec::new(), true));
        }
        let batch = self.read_on(wanted).await?;
        if batch.at_end && self.next == from && self.end_watch.as_ref().is_none_or(|it| it.needs_restart(from)) {
            self.end_watch = Some(EndWatch::start(&self.reader, from));
        }
        Ok(batch)
    }

    /// Whether only a new leaf would give this reader work.
    fn is_idle(&self) -> bool {
        let is_reading = self.turn_began.is_some() || self.pending_point.is_some() || self.deferred.first().is_some();
        !is_reading && !self.search.is_running() && !self.seeks_replacement()
    }

    fn batch(&mut self, news: Vec<(u64, FollowedEvent)>, at_end: bool) -> Batch {
        let trust_changed = std::mem::take(&mut self.trust_changed);
        Batch {
            news,
            next: self.deferred.first().unwrap_or(self.next),
            trust: trust_changed.then(|| Box::new(self.trust.clone())),
            at_end,
        }
    }

    /// Switches to another node.
    ///
    /// If no node could prove a leaf, an earlier change of the trust may be missing. Then reading begins again at the
    /// last known change. This happens after 1, 2, 4, 8 … rounds over all nodes.
    fn failed(&mut self, error: &CallError) {
        self.prefer_next_node();
        if matches!(error, CallError::NotYet(_) | CallError::Misbehaved { .. }) {
            let failures = self.unprovable_leaf.record(self.next);
            let nodes = self.reader.members().count();
            let rounds = failures / nodes;
            if failures.is_multiple_of(nodes) && rounds.is_power_of_two() {
                self.reread(self.trust.in_force().next);
            }
        }
    }

    /// Tries to prove the deferred leaves. Stops at the first failure, because reading must go on. The next attempt
    /// begins behind the leaf that failed.
    async fn prove_deferred(&mut self, wanted: &impl Fn(&Event) -> Wanted, news: &mut Vec<(u64, FollowedEvent)>) {
        if let Some(from) = self.deferred.refill_from() {
            self.rewind(from);
        }
        for position in self.deferred.retry_order() {
            let Some(leaf) = self.deferred.leaf(position).map(<[u8]>::to_vec) else {
                continue;
            };
            let nodes = self.reader.clone();
            let shown = v1::JournalLeaf { position, leaf };
            match self.process_leaf(&nodes, &shown, wanted, Duration::ZERO).await {
                Ok(LeafResult::Done(found)) => {
                    self.deferred.remove(position);
                    news.extend(found.map(|found| (position, found)));
                }
                Ok(LeafResult::Blocked) => {}
                Ok(LeafResult::Deferred(_)) | Err(_) => {
                    self.deferred.record_failure(position);
                    self.prefer_next_node();
                    return;
                }
            }
        }
    }

    /// Reads new leaves. Returns whether the node has no more, or the comparison with a read point is due.
    async fn read(
        &mut self,
        wanted: &impl Fn(&Event) -> Wanted,
        news: &mut Vec<(u64, FollowedEvent)>,
    ) -> Result<bool, CallError> {
        let nodes = self.reader.clone();
        let mut leaves = nodes.journal(self.next, false, CALL_DEADLINE).await?;
        let batch_end = news.len() + BATCH_MAX;
        let pause_at = self.pause_position();
        let (turn_began, turn_from) = *self.turn_began.get_or_insert((Monotonic::now(), self.next));
        for _ in 0..LEAVES_PER_READ_MAX {
            if news.len() >= batch_end {
                break;
            }
            if Some(self.next) == pause_at {
                return Ok(true);
            }
            if turn_began.elapsed() >= self.turn_limit {
                self.turn_limit *= 2;
                self.doubted_from.get_or_insert(turn_from);
                self.prefer_next_node();
                break;
            }
            let unavailable = |text: String| CallError::Unavailable(text);
            let leaf = world::timeout(CALL_DEADLINE, leaves.message()).await;
            let leaf = leaf.map_err(|late| unavailable(late.to_string()))?;
            let Some(leaf) = leaf.map_err(|status| unavailable(status.message().to_owned()))? else {
                self.turn_began = None;
                if pause_at.is_some() {
                    // A majority has more leaves. This node may be cut off from its leader, and never get them.
                    self.prefer_next_node();
                }
                return Ok(true);
            };
            if leaf.position != self.next {
                return Err(unavailable("the node skipped leaves".to_owned()));
            }
            let old_epoch = self.trust.in_force().roster.roster_epoch;
            let result = self.process_leaf(&nodes, &leaf, wanted, RECEIPT_DEADLINE).await?;
            self.next = leaf.position + 1;
            match result {
                LeafResult::Deferred(kind) => self.deferred.add(leaf.position, leaf.leaf, kind),
                LeafResult::Blocked => self.deferred.add(leaf.position, leaf.leaf, DeferredKind::Change),
                LeafResult::Done(found) => news.extend(found.map(|found| (leaf.position, found))),
            }
            if self.trust.in_force().roster.roster_epoch != old_epoch {
                // Read the rest from the nodes of the new roster.
                return Ok(false);
            }
        }
        Ok(false)
    }

    /// Processes one leaf. Does not wait for a proof that may need witnesses.
    async fn process_leaf(
        &mut self,
        nodes: &Nodes,
        leaf: &v1::JournalLeaf,
        wanted: &impl Fn(&Event) -> Wanted,
        receipt_wait: Duration,
    ) -> Result<LeafResult, CallError> {
        let Ok(event) = Event::from_canonical(&leaf.leaf) else {
            // A later build wrote this event. The nodes enforce what it fences. Here it changes nothing.
            tracing::warn!(position = leaf.position, "skipping an event of a later build");
            return Ok(LeafResult::Done(None));
        };
        let changes_governance = InForceV1::is_changed_by(&event);
        match wanted(&event) {
            Wanted::No if !changes_governance => return Ok(LeafResult::Done(None)),
            Wanted::Unproven if !changes_governance => {
                return Ok(LeafResult::Done(Some(FollowedEvent::Unproven(Box::new(event)))));
            }
            Wanted::No | Wanted::Unproven | Wanted::Proof => {}
        }
        let is_applied = self.trust.in_force().has_applied(&event, leaf.position);
        if changes_governance && is_applied && wanted(&event) != Wanted::Proof {
            return Ok(LeafResult::Done(None));
        }
        if event.recovery().is_some() && !is_applied {
            self.seek_later_history();
            return Err(misbehaved("the leaf begins another history of the journal".to_owned()));
        }
        // A change may rest on an earlier deferred one.
        let needs_order = InForceV1::needs_order(&event) && !is_applied;
        if needs_order && self.deferred.blocks(leaf.position) {
            self.replacement.is_act_blocked |=
                matches!(&event, Event::RootActed(act, ..) if act.replacement().is_some());
            return Ok(LeafResult::Blocked);
        }
        let kind = if needs_order { DeferredKind::Change } else { DeferredKind::Proof };
        let needs_witnesses = event.needs_witnesses();
        let proven = self.prove_event(nodes, leaf, &event, receipt_wait).await;
        let proven = match proven {
            Ok(proven) => proven,
            Err(CallError::NotYet(_)) if needs_witnesses => return Ok(LeafResult::Deferred(kind)),
            Err(error) => return Err(error),
        };
        if self.apply_to_trust(&proven)? {
            Ok(LeafResult::Done(Some(FollowedEvent::Proven(Box::new(proven)))))
        } else {
            Ok(LeafResult::Deferred(kind))
        }
    }

    /// Proves the event of a leaf. Does not wait for witnesses.
    async fn prove_event(
        &mut self,
        nodes: &Nodes,
        leaf: &v1::JournalLeaf,
        event: &Event,
        receipt_wait: Duration,
    ) -> Result<ProvenEvent, CallError> {
        let (required_signers, receipt_wait) = if event.needs_witnesses() {
            (RequiredSigners::Quorum, Duration::ZERO)
        } else {
            (RequiredSigners::Nodes, receipt_wait)
        };
        let proven = self.prove(nodes, leaf, required_signers, receipt_wait).await;
        if let (Err(CallError::NotYet(_)), Some(roster)) = (&proven, event.roster()) {
            // The present heads may be signed by other nodes than those of the previous roster. The nodes keep a
            // receipt under that roster.
            let link = nodes.roster_link(roster.roster_epoch, CALL_DEADLINE).await;
            if let Ok(link) = link {
                return self.check(leaf, &link);
            }
        }
        proven
    }

    /// Applies an event that may change the trust. If it does not follow from the present trust, an earlier change is
    /// missing: this fails, and reading begins again, from each node in turn. Returns false if it still does not follow
    /// once all nodes were asked.
    fn apply_to_trust(&mut self, proven: &ProvenEvent) -> Result<bool, CallError> {
        match self.trust.take(proven) {
            Ok(Applied::Nothing) => Ok(true),
            Ok(applied) => {
                self.trust_changed = true;
                self.rejected_change = FailureCount::default();
                learn_subjects(&self.dialer, &self.trust);
                if matches!(applied, Applied::Roster | Applied::Root) {
                    self.call_nodes_in_force();
                }
                Ok(true)
            }
            Err(fault) => {
                let position = proven.index();
                if self.rejected_change.record(position) > self.reader.members().count() {
                    tracing::error!(position, %fault, "skipping a change that does not follow");
                    return Ok(false);
                }
                self.rewind(self.trust.in_force().next);
                Err(misbehaved(fault.to_string()))
            }
        }
    }

    /// Calls the nodes of the roster in force from now on.
    fn call_nodes_in_force(&mut self) {
        self.end_watch = None;
        match Nodes::of_roster(&self.dialer, &self.trust.in_force().roster, &self.addresses) {
            Ok(nodes) => (self.reader, self.nodes) = (nodes.with_own_preference(), nodes),
            // No node of the new roster has an address here. The previous nodes may still answer.
            Err(error) => tracing::error!(%error, "cannot call the nodes of the new roster"),
        }
        self.search.follow(&self.dialer, &self.addresses);
    }

    async fn prove(
        &mut self,
        nodes: &Nodes,
        leaf: &v1::JournalLeaf,
        required_signers: RequiredSigners,
        receipt_wait: Duration,
    ) -> Result<ProvenEvent, CallError> {
        let at = v1::leaf_at::At::Position(leaf.position);
        let text = nodes.receipt_for(at, required_signers, receipt_wait).await?;
        let checked = self.check(leaf, &text);
        if matches!(checked, Err(CallError::NotYet(_)))
            && let Ok(receipt) = Receipt::parse(text.as_bytes())
            && let Some(proven) = later::prove(&self.trust, nodes, &receipt).await
        {
            return self.check_leaf(leaf, &receipt, proven);
        }
        checked
    }

    /// Returns the event of a leaf, if this receipt proves it.
    fn check(&mut self, leaf: &v1::JournalLeaf, text: &str) -> Result<ProvenEvent, CallError> {
        let receipt =
            Receipt::parse(text.as_bytes()).map_err(|fault| misbehaved(ReceiptError::from(fault).to_string()))?;
        let proven = match self.trust.prove(&receipt) {
            Ok(proven) => proven,
            Err(NotProven::Receipt(ReceiptError::NotMet(why))) => {
                if let NotMet::OtherOrigin { expected, found } = why
                    && found.history > expected.history
                {
                    self.seek_later_history();
                }
                return Err(CallError::NotYet(why.to_string()));
            }
            Err(fault) => return Err(misbehaved(fault.to_string())),
        };
        self.check_leaf(leaf, &receipt, proven)
    }

    /// Returns the proven event, if its receipt is for this leaf.
    fn check_leaf(
        &mut self,
        leaf: &v1::JournalLeaf,
        receipt: &Receipt,
        proven: ProvenEvent,
    ) -> Result<ProvenEvent, CallError> {
        if proven.index() != leaf.position {
            return Err(misbehaved("the receipt is for another leaf".to_owned()));
        }
        if receipt.leaf != leaf.leaf {
            // The receipt proves that the shown leaf is false. Read this position again, even if the leaf was deferred.
            self.rewind(leaf.position);
            return Err(misbehaved("the journal has another leaf there".to_owned()));
        }
        Ok(proven)
    }
}

/// The result of processing one leaf.
enum LeafResult {
    /// Nothing is left to do, with the event if the caller needs it.
    Done(Option<FollowedEvent>),
    /// The leaf needs a proof that is not there yet, or does not follow on any node.
    Deferred(DeferredKind),
    /// The leaf changes the governance in force, and an earlier change is deferred.
    Blocked,
}

fn misbehaved(what: String) -> CallError {
    CallError::Misbehaved { node: "a node".to_owned(), what }
}

/// Lets the admitted subjects connect to this process. A revoked gate still needs the actuator for its rollbacks.
fn learn_subjects(dialer: &Dialer, trust: &Trust) {
    let admitted = trust.in_force().admitted.iter();
    let current = admitted.filter(|(_, it)| !it.is_revoked || it.kind == ActorKind::Gate);
    dialer.directory().learn_subjects(current.map(|(id, it)| (id, *it)));
}

/// Returns the key under which every node indexes the leaf that froze an intent.
pub fn freeze_leaf_key(intent: &IntentDigest) -> v1::leaf_at::At {
    /// The first byte of such keys.
    const FROZEN: u8 = 3;
    let mut key = vec![FROZEN];
    key.extend_from_slice(&intent.0.0);
    v1::leaf_at::At::IndexKey(key)
}
