//! Follows the journal from outside the cluster, for the verifiers, the sentinel and the actuator. A [`Follower`] reads
//! leaves in order, and proves those that the caller needs.
//!
//! ```text
//!   any node ── leaves, unproven ─▶ wanted? ── receipt of the nodes ─▶ ProvenEvent ─▶ the caller's core
//!   a majority ── signed, fresh statuses ─▶ ReadPoint: how far to read, and which latches must be known
//! ```
//!
//! The follower trusts no single node. A node can show leaves late or not at all, but it cannot forge a proven one.
//! Latches are numbered without gaps. So if a follower has proven every latch up to the number in a [`ReadPoint`], it
//! has missed no latch. If a node sends an invalid receipt, the follower continues with the next node.
//!
//! The follower always applies changes of the governance, such as a new roster or constitution, to its
//! [`FollowerTrust`]. After a proven change of the roster it continues with the nodes of the new roster, under their
//! policy. If a node has no configured or admitted address, the follower cannot call it, but still accepts its
//! cosignatures.
//!
//! The proof of some leaves (a reset, a roster) may have to wait for witnesses. A later stop must not wait for that, so
//! the follower defers such a leaf and reads on. A deferred leaf holds up no other leaf, with one exception: a change
//! of the governance waits until the earlier deferred changes are applied.
//!
//! No leaf blocks the follower for ever:
//!
//! - If a change does not follow from the known governance, an earlier change was left out. The follower reads again
//!   from another node. Once it has asked all nodes, it skips the change.
//! - If no node can prove a leaf, its receipt may be signed by a roster whose change was left out. The follower then
//!   reads again from the last known change.
//! - A node may send invented leaves without end, or send slowly. So each node gets a time slice to send all its
//!   leaves. After that, the follower asks the next node.
//!
//! If the root recovers a lost journal, a new history begins. When the follower sees a tree head of a later history, it
//! searches for the root's act that began it.

mod catch_up;
mod compare;
mod deferred;
mod history;
mod later_roster;
mod replacement;
mod trust;

use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_base::routine::RoutinePlan;
use redlatch_base::transport::{Dialer, TransportError};
use redlatch_base::world::{self, Monotonic};
use redlatch_proto::v1;
use redlatch_types::event::Event;
use redlatch_types::in_force::{GovernanceInForce, GovernanceUpdate};
use redlatch_types::policy::{NotMet, RequiredSigners};
use redlatch_types::proven::NotProven;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::receipt::{Receipt, ReceiptError};
use redlatch_types::records::ActorKind;
use redlatch_types::{Canonical, IntentDigest};

pub use catch_up::catch_up_and_check;
pub use compare::{ProvenLatches, ReadPoint, SyncState};
use deferred::{DeferredKind, DeferredLeaves};
use history::HistorySearch;
use replacement::ReplacementSearch;
pub use trust::{FollowerTrust, StoredTrust, TrustError};

use crate::nodes::{CallError, EndWatch, Nodes};

/// The routine of a service that follows the journal.
pub const FOLLOWING: RoutinePlan = RoutinePlan::new("following", "follow the journal");
/// Timeout for the first leaf of an answer, and for each further leaf.
const CALL_DEADLINE: Duration = Duration::from_secs(3);
/// Timeout for a majority to cosign a tree head that includes a given leaf.
const RECEIPT_DEADLINE: Duration = Duration::from_secs(5);
/// Most events in one batch.
const BATCH_MAX: usize = 64;
/// Most leaves that are read for one batch, needed or not. So no stream goes on for ever.
const LEAVES_PER_READ_MAX: usize = 4_096;
/// The initial length of a node's time slice. It doubles each time a slice expires, until the follower has caught up.
/// So an honest node finally gets enough time to send all remaining leaves, however long the journal is.
const TIME_SLICE_MIN: Duration = Duration::from_secs(5);

/// What the caller needs of a leaf.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventInterest {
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
pub struct EventBatch {
    /// The events, each with its position.
    pub events: Vec<(u64, FollowedEvent)>,
    /// Position of the first leaf that is unread or deferred. A restart must begin there.
    pub next: u64,
    /// The new trust, if it has changed. If it belongs to a later history than the previous trust, the leaves that the
    /// recovery has lost are void. The process must then store the trust and restart.
    pub trust: Option<Box<FollowerTrust>>,
    /// Whether the node has no more leaves now.
    pub at_end: bool,
}

impl EventBatch {
    /// Whether the follower has gone back before the `stored` position, or is at least `leaves` past it. In both cases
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
    /// This client has its own preferred node, so switching nodes here does not affect `nodes`.
    nodes_to_read: Nodes,
    /// The same nodes, for callers.
    nodes: Nodes,
    history_search: HistorySearch,
    /// Looks for a way to apply an act of the root that replaces parties, if earlier changes cannot be proven.
    replacement_search: ReplacementSearch,
    trust: FollowerTrust,
    /// Whether the trust has changed since the last batch.
    trust_changed: bool,
    /// Position of the first unread leaf.
    next: u64,
    /// Leaves before `next` that are not proven yet.
    deferred: DeferredLeaves,
    /// Failures of a proven change that does not follow from the known governance.
    rejected_change: FailureCount,
    /// Failures of a leaf that no node can prove.
    unprovable_leaf: FailureCount,
    pending_point: Option<PendingReadPoint>,
    /// `None` between the slices of two nodes.
    time_slice: Option<TimeSlice>,
    slice_length: Duration,
    /// The leaves from this position on may be invented, because their node used up its time slice. It is the start of
    /// the first slice that has expired since the follower last caught up.
    maybe_invented_from: Option<u64>,
    /// Tells [`Follower::read_batch_if_changed`] that no node has a new leaf.
    end_watch: Option<EndWatch>,
}

/// A read point that the follower has not reached yet.
#[derive(Clone, Copy)]
struct PendingReadPoint {
    point: ReadPoint,
    requested_at: Monotonic,
}

/// The limited time in which one node must send all its leaves.
#[derive(Clone, Copy)]
struct TimeSlice {
    began_at: Monotonic,
    first_position: u64,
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
    /// Creates a follower that begins at leaf `next`.
    ///
    /// # Errors
    /// [`TransportError::NotAnAddress`] for an address or name that cannot be dialled.
    pub fn new(
        dialer: &Dialer,
        addresses: &BTreeMap<String, String>,
        trust: FollowerTrust,
        next: u64,
    ) -> Result<Follower, TransportError> {
        let nodes = Nodes::of_roster(dialer, &trust.in_force().roster, addresses)?;
        learn_subjects(dialer, &trust);
        Ok(Follower {
            dialer: dialer.clone(),
            addresses: addresses.clone(),
            nodes_to_read: nodes.with_own_preference(),
            nodes,
            history_search: HistorySearch::new(dialer, addresses)?,
            replacement_search: ReplacementSearch::default(),
            trust,
            trust_changed: false,
            next,
            deferred: DeferredLeaves::default(),
            rejected_change: FailureCount::default(),
            unprovable_leaf: FailureCount::default(),
            pending_point: None,
            time_slice: None,
            slice_length: TIME_SLICE_MIN,
            maybe_invented_from: None,
            end_watch: None,
        })
    }

    /// The trust and the governance in force, as of the last leaf read.
    pub fn trust(&self) -> &FollowerTrust {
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
        self.time_slice = None;
        self.nodes_to_read.prefer_next_node();
    }

    /// Reads leaves until a batch is full or the node has no more.
    ///
    /// # Errors
    /// [`CallError`] if reading failed before there was anything to return. The next call asks another node.
    pub async fn read_batch(&mut self, wanted: impl Fn(&Event) -> EventInterest) -> Result<EventBatch, CallError> {
        if let Some(act) = self.step_history_search().await {
            let position = act.index();
            let is_wanted = wanted(act.event()) != EventInterest::No;
            let events = is_wanted.then(|| (position, FollowedEvent::Proven(Box::new(act))));
            return Ok(self.batch(events.into_iter().collect()));
        }
        Box::pin(self.step_replacement_search()).await;
        let mut events = Vec::new();
        self.prove_deferred(&wanted, &mut events).await;
        match self.read_from_node(&wanted, &mut events).await {
            Ok(at_end) => Ok(EventBatch { at_end, ..self.batch(events) }),
            Err(error) => {
                self.handle_failed_read(&error);
                if events.is_empty() && !self.trust_changed {
                    return Err(error);
                }
                Ok(self.batch(events))
            }
        }
    }

    /// Like [`Follower::read_batch`], but avoids polling at the end of the journal. There the follower keeps a stream
    /// to every node open. While none of the streams delivers a leaf, this returns an empty batch without calling a
    /// node. The caller must still compare the follower's position with a majority.
    ///
    /// # Errors
    /// [`CallError`] if reading failed before there was anything to return. The next call asks another node.
    pub async fn read_batch_if_changed(
        &mut self,
        wanted: impl Fn(&Event) -> EventInterest,
    ) -> Result<EventBatch, CallError> {
        let from = self.next;
        if self.is_idle() && self.end_watch.as_ref().is_some_and(|it| it.is_quiet_at(from)) {
            return Ok(EventBatch { at_end: true, ..self.batch(Vec::new()) });
        }
        let batch = self.read_batch(wanted).await?;
        let found_no_new_leaf = batch.at_end && self.next == from;
        if found_no_new_leaf && self.end_watch.as_ref().is_none_or(|it| it.needs_restart(from)) {
            self.end_watch = Some(EndWatch::start(&self.nodes_to_read, from));
        }
        Ok(batch)
    }

    /// Whether only a new leaf would give this follower work.
    fn is_idle(&self) -> bool {
        let is_reading = self.time_slice.is_some() || self.pending_point.is_some() || self.deferred.first().is_some();
        !is_reading && !self.history_search.is_running() && !self.has_replacement_search()
    }

    fn batch(&mut self, events: Vec<(u64, FollowedEvent)>) -> EventBatch {
        let trust_changed = std::mem::take(&mut self.trust_changed);
        EventBatch {
            events,
            next: self.deferred.first().unwrap_or(self.next),
            trust: trust_changed.then(|| Box::new(self.trust.clone())),
            at_end: false,
        }
    }

    /// Switches to another node.
    ///
    /// If no node could prove a leaf, an earlier change of the trust may be missing. Then reading begins again at the
    /// last known change. This happens after all nodes have failed 1, 2, 4, 8 … times.
    fn handle_failed_read(&mut self, error: &CallError) {
        self.prefer_next_node();
        if matches!(error, CallError::NotYet(_) | CallError::Misbehaved { .. }) {
            let failures = self.unprovable_leaf.record(self.next);
            let nodes = self.nodes_to_read.members().count();
            let failures_per_node = failures / nodes;
            if failures.is_multiple_of(nodes) && failures_per_node.is_power_of_two() {
                self.reread(self.trust.in_force().next);
            }
        }
    }

    /// Tries to prove the deferred leaves. Stops at the first failure, because reading must go on. The next attempt
    /// begins after the leaf that failed.
    async fn prove_deferred(
        &mut self,
        wanted: &impl Fn(&Event) -> EventInterest,
        events: &mut Vec<(u64, FollowedEvent)>,
    ) {
        if let Some(from) = self.deferred.refill_from() {
            self.rewind(from);
        }
        for position in self.deferred.retry_order() {
            let Some(leaf) = self.deferred.leaf(position).map(<[u8]>::to_vec) else {
                continue;
            };
            let nodes = self.nodes_to_read.clone();
            let journal_leaf = v1::JournalLeaf { position, leaf };
            match self.process_leaf(&nodes, &journal_leaf, wanted, Duration::ZERO).await {
                Ok(LeafResult::Done(found)) => {
                    self.deferred.remove(position);
                    events.extend(found.map(|found| (position, found)));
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

    /// Reads new leaves from one node, and adds the wanted ones to `events`. Returns `true` if the node has no more
    /// leaves, or if the follower has reached a pending read point and must be compared with it. Returns `false` if the
    /// caller should read on.
    async fn read_from_node(
        &mut self,
        wanted: &impl Fn(&Event) -> EventInterest,
        events: &mut Vec<(u64, FollowedEvent)>,
    ) -> Result<bool, CallError> {
        let nodes = self.nodes_to_read.clone();
        let mut leaves = nodes.existing_leaves(self.next, CALL_DEADLINE).await?;
        let batch_end = events.len() + BATCH_MAX;
        let pause_at = self.pause_position();
        let slice = *self.time_slice.get_or_insert(TimeSlice { began_at: Monotonic::now(), first_position: self.next });
        for _ in 0..LEAVES_PER_READ_MAX {
            if events.len() >= batch_end {
                break;
            }
            if Some(self.next) == pause_at {
                return Ok(true);
            }
            if slice.began_at.elapsed() >= self.slice_length {
                self.slice_length *= 2;
                self.maybe_invented_from.get_or_insert(slice.first_position);
                self.prefer_next_node();
                break;
            }
            let unavailable = |text: String| CallError::Unavailable(text);
            let leaf = world::timeout(CALL_DEADLINE, leaves.message()).await;
            let leaf = leaf.map_err(|late| unavailable(late.to_string()))?;
            let Some(leaf) = leaf.map_err(|status| unavailable(status.message().to_owned()))? else {
                self.time_slice = None;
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
                LeafResult::Done(found) => events.extend(found.map(|found| (leaf.position, found))),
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
        wanted: &impl Fn(&Event) -> EventInterest,
        receipt_wait: Duration,
    ) -> Result<LeafResult, CallError> {
        let Ok(event) = Event::from_canonical(&leaf.leaf) else {
            // A later build wrote this event. Skip it: if the event forbids anything, the nodes enforce that.
            tracing::warn!(position = leaf.position, "skipping an event of a later build");
            return Ok(LeafResult::Done(None));
        };
        let changes_governance = GovernanceInForce::is_changed_by(&event);
        match wanted(&event) {
            EventInterest::No if !changes_governance => return Ok(LeafResult::Done(None)),
            EventInterest::Unproven if !changes_governance => {
                return Ok(LeafResult::Done(Some(FollowedEvent::Unproven(Box::new(event)))));
            }
            // A change of the governance needs a proof even if the caller wants none.
            EventInterest::No | EventInterest::Unproven | EventInterest::Proof => {}
        }
        let is_applied = self.trust.in_force().has_applied(&event, leaf.position);
        if changes_governance && is_applied && wanted(&event) != EventInterest::Proof {
            return Ok(LeafResult::Done(None));
        }
        if event.recovery().is_some() && !is_applied {
            self.start_history_search();
            return Err(misbehaved("the leaf begins another history of the journal".to_owned()));
        }
        // Most changes must be applied in order, so they wait while an earlier change is deferred.
        let needs_order = GovernanceInForce::needs_order(&event) && !is_applied;
        if needs_order && self.deferred.blocks(leaf.position) {
            // If the blocked leaf is an act that replaces parties, `replacement.rs` tries to unblock it.
            self.replacement_search.is_act_blocked |=
                matches!(&event, Event::RootActed { act, .. } if act.replacement().is_some());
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
        let proven = self.fetch_and_check_receipt(nodes, leaf, required_signers, receipt_wait).await;
        if let (Err(CallError::NotYet(_)), Some(roster)) = (&proven, event.roster()) {
            // This leaf changes the roster, so the present tree heads may be signed by nodes that the follower does not
            // trust yet. Fetch the stored receipt of this change instead, which the previous roster has signed.
            let stored_receipt = nodes.roster_receipt(roster.roster_epoch, CALL_DEADLINE).await;
            if let Ok(stored_receipt) = stored_receipt {
                return self.check_receipt(leaf, &stored_receipt);
            }
        }
        proven
    }

    /// Applies an event that may change the trust. Returns `true` if the event was applied or changes nothing.
    ///
    /// If the event does not follow from the present trust, an earlier change is missing. The function then rewinds the
    /// follower and returns an error, so that another node is asked. Once all nodes were asked in vain, it returns
    /// `false`.
    fn apply_to_trust(&mut self, proven: &ProvenEvent) -> Result<bool, CallError> {
        match self.trust.apply(proven) {
            Ok(GovernanceUpdate::Nothing) => Ok(true),
            Ok(applied) => {
                self.trust_changed = true;
                self.rejected_change = FailureCount::default();
                learn_subjects(&self.dialer, &self.trust);
                if matches!(applied, GovernanceUpdate::Roster | GovernanceUpdate::Root) {
                    self.switch_to_current_roster();
                }
                Ok(true)
            }
            Err(fault) => {
                let position = proven.index();
                if self.rejected_change.record(position) > self.nodes_to_read.members().count() {
                    tracing::error!(position, %fault, "skipping a change that does not follow");
                    return Ok(false);
                }
                self.rewind(self.trust.in_force().next);
                Err(misbehaved(fault.to_string()))
            }
        }
    }

    /// Calls the nodes of the roster in force from now on.
    fn switch_to_current_roster(&mut self) {
        self.end_watch = None;
        match Nodes::of_roster(&self.dialer, &self.trust.in_force().roster, &self.addresses) {
            Ok(nodes) => (self.nodes_to_read, self.nodes) = (nodes.with_own_preference(), nodes),
            // No node of the new roster has an address here. The previous nodes may still answer.
            Err(error) => tracing::error!(%error, "cannot call the nodes of the new roster"),
        }
        self.history_search.update_nodes(&self.dialer, &self.addresses);
    }

    /// Fetches the receipt of a leaf, and returns the proven event. If the receipt does not meet the follower's policy,
    /// it may still count as the receipt of a later roster.
    async fn fetch_and_check_receipt(
        &mut self,
        nodes: &Nodes,
        leaf: &v1::JournalLeaf,
        required_signers: RequiredSigners,
        receipt_wait: Duration,
    ) -> Result<ProvenEvent, CallError> {
        let at = v1::leaf_at::At::Position(leaf.position);
        let text = nodes.receipt_for(at, required_signers, receipt_wait).await?;
        let checked = self.check_receipt(leaf, &text);
        if matches!(checked, Err(CallError::NotYet(_)))
            && let Ok(receipt) = Receipt::parse(text.as_bytes())
            && let Some(proven) = later_roster::prove(&self.trust, nodes, &receipt).await
        {
            return self.check_leaf(leaf, &receipt, proven);
        }
        checked
    }

    /// Returns the event of a leaf, if this receipt proves it.
    fn check_receipt(&mut self, leaf: &v1::JournalLeaf, text: &str) -> Result<ProvenEvent, CallError> {
        let receipt =
            Receipt::parse(text.as_bytes()).map_err(|fault| misbehaved(ReceiptError::from(fault).to_string()))?;
        let proven = match self.trust.prove(&receipt) {
            Ok(proven) => proven,
            Err(NotProven::Receipt(ReceiptError::NotMet(why))) => {
                if let NotMet::OtherOrigin { expected, found } = why
                    && found.history > expected.history
                {
                    self.start_history_search();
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
fn learn_subjects(dialer: &Dialer, trust: &FollowerTrust) {
    let admitted = trust.in_force().admitted.iter();
    let current = admitted.filter(|(_, subject)| !subject.is_revoked || subject.kind == ActorKind::Gate);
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
