//! Follows the journal from outside the cluster, for the verifiers, the sentinel and the actuator. The *reader*
//! (`Follower`) reads leaves in order, and proves those that the caller needs.
//!
//! A *leaf* is one committed event. A *receipt* proves with signatures of the nodes that a leaf is in the journal. A
//! *latch* is the leaf that records a stop. The *governance* is the rules and members in force, such as the roster and
//! the constitution. The *trust* is the governance that the reader knows, with the policy that receipts must meet. A
//! *change* is a leaf that changes the governance.
//!
//! ```text
//!   any node ── leaves, unproven ─▶ wanted? ── receipt of the nodes ─▶ ProvenEvent ─▶ the caller's core
//!   a majority ── signed, fresh statuses ─▶ ReadPoint: how far to read, and which latches must be known
//! ```
//!
//! The reader trusts no single node. A node can show leaves late or not at all, but it cannot forge a proven one.
//! Latches are numbered without gaps. So if a reader has proven every latch up to the number in a [`ReadPoint`], it has
//! missed no latch. If a node sends an invalid receipt, the reader continues with the next node.
//!
//! The reader always applies leaves that change the [`Trust`]. After a proven change of the roster it continues with
//! the nodes of the new roster, under their policy. If a node has no configured or admitted address, the reader cannot
//! call it, but still accepts its cosignatures.
//!
//! The proof of some leaves (a reset, a roster) may have to wait for witnesses. A later stop must not wait for that, so
//! the reader *defers* such a leaf and reads on. A deferred leaf holds up no other leaf, with one exception: a change
//! of the governance waits until the earlier deferred changes are applied.
//!
//! No leaf blocks the reader for ever:
//!
//! - A change that does not follow from the known governance means that an earlier change was left out. The reader
//!   reads again from another node. Once it has asked all nodes, it skips the change.
//! - If no node can prove a leaf, its receipt may be signed by a roster whose change was left out. The reader then
//!   reads again from the last known change.
//! - A node may send invented leaves without end, or send slowly. So each node gets a limited time, its *turn*, to send
//!   all its leaves. After that, the reader asks the next node.
//!
//! If the journal is lost, the root recovers it with an act that begins a new *history*. When the reader sees a head of
//! a later history, it searches for the act that began that history.

mod catch_up;
mod compare;
mod deferred;
mod history;
mod later;
mod replacement;
mod trust;

use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_base::routine::Plan;
use redlatch_base::transport::{Dialer, TransportError};
use redlatch_base::world::{self, Monotonic};
use redlatch_proto::v1;
use redlatch_types::event::Event;
use redlatch_types::in_force::{Applied, GovernanceInForce};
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
pub use trust::{StoredTrust, Trust, TrustError};

use crate::nodes::{CallError, EndWatch, Nodes};

/// The routine of a service that follows the journal.
pub const FOLLOWING: Plan = Plan::new("following", "follow the journal");
/// Timeout for the first leaf of an answer, and for each further leaf.
const CALL_DEADLINE: Duration = Duration::from_secs(3);
/// Timeout for a majority to cosign a head that includes a given leaf.
const RECEIPT_DEADLINE: Duration = Duration::from_secs(5);
/// Most events in one batch.
const BATCH_MAX: usize = 64;
/// Most leaves that are read for one batch, needed or not. So no stream goes on for ever.
const LEAVES_PER_READ_MAX: usize = 4_096;
/// The initial length of a node's turn. Each time a turn expires, the next turn is twice as long, until the reader has
/// caught up. So an honest node finally gets enough time to send all remaining leaves, however long the journal is.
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
    /// The new trust, if it has changed. If it belongs to a later history than the previous trust, the leaves that the
    /// recovery has lost are void. The process must then store the trust and restart.
    pub trust: Option<Box<Trust>>,
    /// Whether the node has no more leaves now.
    pub at_end: bool,
}

impl Batch {
    /// Whether the reader has gone back before the `stored` position, or is at least `leaves` past it. In both cases
    /// the caller should store the new position.
    pub fn is_outside(&self, stored: u64, leaves: u64) -> bool {
        !(stored..stored.saturating_add(leaves)).contains(&self.next)
    }
}

/// Follows the journal from a position.
pub struct Follower {
    dialer: Dialer,
    /// `host:port` by the name of the node.
    addresses: BTreeMap<String, String>,
    /// The nodes to read from. This client has its own preferred node, so switching nodes here does not affect `nodes`.
    reader: Nodes,
    /// The same nodes, for callers.
    nodes: Nodes,
    /// Looks for a later history of the journal.
    search: HistorySearch,
    /// Looks for a way to apply an act of the root that replaces parties, if earlier changes cannot be proven.
    replacement: ReplacementSearch,
    trust: Trust,
    /// Whether the trust has changed since the last batch.
    trust_changed: bool,
    /// Position of the first unread leaf.
    next: u64,
    /// Leaves before `next` that are not proven yet.
    deferred: Deferred,
    /// Failures of a proven change that does not follow from the known governance.
    rejected_change: FailureCount,
    /// Failures of a leaf that no node can prove.
    unprovable_leaf: FailureCount,
    /// The read point that this reader has not reached yet, and when it was requested.
    pending_point: Option<(ReadPoint, Monotonic)>,
    /// The time and the position at which the current node's turn began. `None` between turns.
    turn_began: Option<(Monotonic, u64)>,
    turn_limit: Duration,
    /// The leaves from this position on may be invented, because their node used up its turn. It is the start of the
    /// first turn that has expired since the reader last caught up.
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

    /// Whether a change of the governance is deferred because its proof is still missing.
    fn awaits_change(&self) -> bool {
        // Exclude a rejected change: it is deferred too, but not for lack of a proof. `u64::MAX` means any position.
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
    /// [`CallError`] if reading failed before there was anything to return. The next call asks another node.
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

    /// Like [`Follower::read_on`], but avoids polling at the end of the journal. There the reader keeps a stream to
    /// every node open. While none of the streams delivers a leaf, this returns an empty batch without calling a node.
    /// The caller must still compare the reader's position with a majority.
    ///
    /// # Errors
    /// [`CallError`] if reading failed before there was anything to return. The next call asks another node.
    pub async fn read_on_change(&mut self, wanted: impl Fn(&Event) -> Wanted) -> Result<Batch, CallError> {
        let from = self.next;
        if self.is_idle() && self.end_watch.as_ref().is_some_and(|it| it.is_quiet_at(from)) {
            return Ok(self.batch(Vec::new(), true));
        }
        let batch = self.read_on(wanted).await?;
        let found_no_new_leaf = batch.at_end && self.next == from;
        if found_no_new_leaf && self.end_watch.as_ref().is_none_or(|it| it.needs_restart(from)) {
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

    /// Handles a failed read by switching to another node.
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
    /// begins after the leaf that failed.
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

    /// Reads new leaves from one node, and adds the wanted events to `news`. Returns `true` if the node has no more
    /// leaves, or if the reader has reached a pending read point and must be compared with it. Returns `false` if the
    /// caller should read on.
    async fn read(
        &mut self,
        wanted: &impl Fn(&Event) -> Wanted,
        news: &mut Vec<(u64, FollowedEvent)>,
    ) -> Result<bool, CallError> {
        let nodes = self.reader.clone();
        // With `false`, the stream ends at the node's last leaf instead of waiting for more.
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
                    // The stream has ended before the pending read point. This node may be cut off from its leader and
                    // never get the missing leaves, so ask another node.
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

    /// Processes one leaf. Proves it if the caller wants a proof or if it is a new change of the governance, and then
    /// applies it to the trust. Does not wait for a proof that may need witnesses.
    async fn process_leaf(
        &mut self,
        nodes: &Nodes,
        leaf: &v1::JournalLeaf,
        wanted: &impl Fn(&Event) -> Wanted,
        receipt_wait: Duration,
    ) -> Result<LeafResult, CallError> {
        let Ok(event) = Event::from_canonical(&leaf.leaf) else {
            // A later build wrote this event. Skip it: if the event forbids anything, the nodes enforce that.
            tracing::warn!(position = leaf.position, "skipping an event of a later build");
            return Ok(LeafResult::Done(None));
        };
        let changes_governance = GovernanceInForce::is_changed_by(&event);
        match wanted(&event) {
            Wanted::No if !changes_governance => return Ok(LeafResult::Done(None)),
            Wanted::Unproven if !changes_governance => {
                return Ok(LeafResult::Done(Some(FollowedEvent::Unproven(Box::new(event)))));
            }
            // A change of the governance needs a proof even if the caller wants none.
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
        // Most changes must be applied in order, so they wait while an earlier change is deferred.
        let needs_order = GovernanceInForce::needs_order(&event) && !is_applied;
        if needs_order && self.deferred.blocks(leaf.position) {
            // If the blocked leaf is an act that replaces parties, `replacement.rs` tries to unblock it.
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
            // This leaf changes the roster, so the present heads may be signed by nodes that the reader does not trust
            // yet. Fetch the *link* instead: the stored receipt of this change, which the previous roster has signed.
            let link = nodes.roster_link(roster.roster_epoch, CALL_DEADLINE).await;
            if let Ok(link) = link {
                return self.check(leaf, &link);
            }
        }
        proven
    }

    /// Applies an event that may change the trust. Returns `true` if the event was applied or changes nothing.
    ///
    /// If the event does not follow from the present trust, an earlier change is missing. The function then rewinds the
    /// reader and returns an error, so that another node is asked. Once all nodes were asked in vain, it returns
    /// `false`.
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

    /// Fetches the receipt of a leaf, and returns the proven event. If the receipt does not meet the reader's policy,
    /// it may still count as the receipt of a later roster.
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
    /// The leaf is fully processed. Holds its event if the caller needs it.
    Done(Option<FollowedEvent>),
    /// The leaf's proof is not available yet. Or the leaf is a change that does not follow from the known governance,
    /// although all nodes were asked.
    Deferred(DeferredKind),
    /// The leaf changes the governance in force, and an earlier change is deferred.
    Blocked,
}

fn misbehaved(what: String) -> CallError {
    CallError::Misbehaved { node: "a node".to_owned(), what }
}

/// Lets the admitted subjects connect to this process, except revoked ones. A revoked gate may still connect, because
/// it needs the actuator for its rollbacks.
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
