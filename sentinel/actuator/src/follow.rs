//! The actuator's two background tasks: `repeat_commands`, and `JournalReader`.
//!
//! ```text
//!   when due ─▶ tick ─▶ commands again
//!   journal  ─▶ frozen intents, proven events ─▶ HOLD and attempts
//!            ─▶ at its end: compare with a majority ─▶ read again, if something was left out
//!                                                   ─▶ narrow HOLD, if it is wider than the stops in force
//! ```

use std::sync::Arc;
use std::time::Duration;

use rand_chacha::ChaCha20Rng;
use rand_core::RngCore;
use redlatch_base::Ignore;
use redlatch_base::key_value::Store;
use redlatch_base::routine::Routine;
use redlatch_base::world::{self, Monotonic};
use redlatch_link::follow::{EventBatch, EventInterest, FollowedEvent, Follower, SyncState, freeze_leaf_key};
use redlatch_service::alarm::MustExit;
use redlatch_service::diagnostics::Condition;
use redlatch_service::pins::ExpectedParty;
use redlatch_types::event::Event;
use redlatch_types::proven::ProvenEvent;
use redlatch_types::records::Intent;
use redlatch_types::{Canonical, Digest, IntentDigest, SignatureScope};

use crate::alarm::FatalCause;
use crate::context::{ActuatorContext, PendingStopWork};
use crate::planted::Bug;

/// Longest pause between two checks for due commands.
const MAX_REPEAT_PAUSE: Duration = Duration::from_secs(1);
/// Pause between two reads of the journal while a stop is in progress.
const READ_PAUSE_BUSY: Duration = Duration::from_millis(30);
/// Pause between two reads while no stop is in progress.
const READ_PAUSE_IDLE: Duration = Duration::from_millis(300);
/// Shortest time after which the leaves of incomplete stops are read again. An event may have arrived
/// before its latch, or a latch may wait for its frozen intent.
const REREAD_INTERVAL_MIN: Duration = Duration::from_secs(2);
/// How often a majority is asked for the stops in force while HOLD may be too wide.
const COMPARE_INTERVAL: Duration = Duration::from_millis(500);
/// How often a majority is asked while HOLD is not too wide. Asking is still necessary, because the node
/// from which the actuator reads may hide a latch.
const COMPARE_INTERVAL_IDLE: Duration = Duration::from_secs(5);
/// Time limit for the answers of the nodes.
const NODE_TIMEOUT: Duration = Duration::from_secs(3);
/// After this many leaves the position is stored, even without a relevant leaf.
const LEAVES_PER_SAVE: u64 = 1_024;

/// Repeats commands when they are due.
pub(crate) async fn repeat_commands<S: Store>(context: Arc<ActuatorContext<S>>) {
    while let Ok(due) = context.repeat_due_commands().await {
        let wait = due.unwrap_or(MAX_REPEAT_PAUSE).min(MAX_REPEAT_PAUSE);
        // Check the commands after a timeout as well as after a notification.
        world::timeout(wait, context.rescheduled.notified()).await.ignore("the timeout only ends the wait");
    }
}

/// The events that the actuator needs, and whether it needs their proof.
fn wanted(event: &Event) -> EventInterest {
    match event {
        Event::Frozen { .. } => EventInterest::Unproven,
        Event::RedLatched { .. }
        | Event::RedChained { .. }
        | Event::SafetyIntentStored { .. }
        | Event::SafetyPrepared { .. }
        | Event::LatchCommitting { .. }
        | Event::SafetyCommitted { .. }
        | Event::EpochPublished { .. }
        | Event::SafetyTerminal { .. }
        | Event::OutboxAcknowledged { .. }
        | Event::StopsReset { .. }
        | Event::RootActed { .. } => EventInterest::Proof,
        _ => EventInterest::No,
    }
}

/// Reads the journal for one actuator.
pub(crate) struct JournalReader<S> {
    pub(crate) context: Arc<ActuatorContext<S>>,
    pub(crate) follower: Follower,
    pub(crate) rng: ChaCha20Rng,
    /// The readiness condition that HOLD has been compared with the journal's stops in force.
    pub(crate) condition: Condition,
    following: Routine,
    /// The position that was last stored.
    saved_position: u64,
    /// The organism and its epoch when the process started. An act of the root raises the epoch, unless the act
    /// only adds builds or repositories. The process then exits.
    scope: SignatureScope,
    /// The number of the journal's history when the process started. A recovery raises it.
    history: u64,
    /// What the roster pins for the sentinel.
    sentinel: ExpectedParty,
    last_reread: Monotonic,
    reread_interval: Duration,
    /// Whether the node had more leaves after the last read.
    has_more: bool,
    last_comparison: Option<Monotonic>,
    /// Whether a stop has not started, because no node has sent the frozen intent of its latch.
    lacks_intent: bool,
}

impl<S: Store> JournalReader<S> {
    pub(crate) fn new(
        context: Arc<ActuatorContext<S>>,
        follower: Follower,
        sentinel: ExpectedParty,
        rng: ChaCha20Rng,
        condition: Condition,
        following: Routine,
    ) -> JournalReader<S> {
        JournalReader {
            saved_position: follower.position(),
            scope: follower.trust().scope(),
            history: follower.trust().history(),
            sentinel,
            context,
            follower,
            rng,
            condition,
            following,
            last_reread: Monotonic::now(),
            reread_interval: REREAD_INTERVAL_MIN,
            has_more: false,
            last_comparison: None,
            lacks_intent: false,
        }
    }

    /// Reads the journal until the actuator exits.
    pub(crate) async fn run(mut self) {
        let mut is_notified = false;
        while let Ok(pause) = self.read_once(is_notified).await {
            // Read on after a timeout as well as after a notification.
            is_notified = world::timeout(pause, self.context.journal_changed.notified()).await.is_ok();
        }
    }

    /// Reads once. Returns the pause before the next read.
    async fn read_once(&mut self, is_notified: bool) -> Result<Duration, MustExit> {
        let PendingStopWork { could_narrow, has_active_stop } = self.context.pending_work().await;
        if !has_active_stop && !self.lacks_intent {
            self.reread_interval = REREAD_INTERVAL_MIN;
        } else if self.last_reread.elapsed() >= self.reread_interval {
            self.reread().await;
        }
        self.has_more = false;
        let is_idle = !(is_notified || has_active_stop || self.lacks_intent);
        let read = if is_idle {
            self.follower.read_batch_if_changed(wanted).await
        } else {
            self.follower.read_batch(wanted).await
        };
        match read {
            Ok(batch) => {
                self.following.succeeded();
                self.has_more = !batch.at_end;
                self.apply_batch(&batch).await?;
                if batch.at_end {
                    self.compare_with_majority(could_narrow).await?;
                }
            }
            Err(error) => {
                // The error names a node, so it would be new to the routine's log on every read.
                tracing::debug!(%error, "cannot read the next leaves of the journal yet");
                self.following.note(Err("no node sends the next leaves"));
            }
        }
        let has_active_stop = self.context.pending_work().await.has_active_stop;
        Ok(if self.has_more || has_active_stop { READ_PAUSE_BUSY } else { READ_PAUSE_IDLE })
    }

    /// Begins a new pass over the journal: goes back to the first incomplete stop, and reads from another node.
    ///
    /// A pass has a time limit, `reread_interval`, because one node could otherwise stall the reader with endless
    /// leaves. But the next step of a stop is at the end of the journal. So if a pass has not reached the end, the
    /// limit doubles. It returns to its minimum when all stops are complete.
    async fn reread(&mut self) {
        self.last_reread = Monotonic::now();
        if self.has_more && !Bug::RereadsEarly.planted() {
            self.reread_interval *= 2;
        }
        // If an intent is still missing, `apply_event` sets this flag again when it reads the latch.
        self.lacks_intent = false;
        if let Some(first) = self.context.first_incomplete_leaf().await {
            self.follower.reread(first);
        }
    }

    async fn apply_batch(&mut self, batch: &EventBatch) -> Result<(), MustExit> {
        if let Some(trust) = batch.trust.as_deref()
            && trust.history() > self.history
        {
            // A recovery has begun a new history. Store the new trust, and exit. The next start drops all
            // state that may depend on lost leaves.
            self.context.advance_read_position(batch.next, Some(trust)).await?;
            return Err(self.context.alarm.stop(FatalCause::RootActed));
        }
        for (_, followed) in &batch.events {
            match followed {
                FollowedEvent::Unproven(event) => {
                    if let Event::Frozen { intent, .. } = &**event {
                        self.context.cache_intent((**intent).clone()).await?;
                    }
                }
                FollowedEvent::Proven(event) => self.apply_event(event).await?,
            }
        }
        if let Some(trust) = &batch.trust {
            self.sentinel.update(&trust.in_force().roster.sentinel);
            self.context.set_nodes(self.follower.nodes().clone());
            self.context.handle_epoch_in_force(trust.in_force().autonomy_epoch).await?;
        }
        let is_proven = |(_, followed): &(u64, FollowedEvent)| matches!(followed, FollowedEvent::Proven(_));
        let trust = batch.trust.as_deref();
        let is_save_due = batch.is_outside(self.saved_position, LEAVES_PER_SAVE);
        if trust.is_some() || is_save_due || batch.events.iter().any(is_proven) {
            self.context.advance_read_position(batch.next, trust).await?;
            self.saved_position = batch.next;
        }
        if trust.is_some_and(|it| it.scope() != self.scope) {
            return Err(self.context.alarm.stop(FatalCause::RootActed));
        }
        Ok(())
    }

    /// Applies a proven event. Fetches the frozen intent first, if it is needed and missing.
    async fn apply_event(&mut self, event: &ProvenEvent) -> Result<(), MustExit> {
        tracing::debug!(event = event.event().word(), position = event.index(), "read");
        let Some(missing) = self.context.handle_event(event).await? else {
            return Ok(());
        };
        match self.fetch_intent(&missing).await {
            Some(intent) => {
                self.context.cache_intent(intent).await?;
                self.context.handle_event(event).await?;
            }
            None => {
                self.lacks_intent = true;
                tracing::warn!(intent = %missing, "no node has sent this frozen intent; the stop waits for it");
            }
        }
        Ok(())
    }

    /// Asks the nodes in turn for a frozen intent. Returns `None` if no node sends an intent with this
    /// digest in time.
    async fn fetch_intent(&self, digest: &IntentDigest) -> Option<Intent> {
        let nodes = self.follower.nodes().with_own_preference();
        let started_at = Monotonic::now();
        for _ in 0..nodes.members().count() {
            let time_left = NODE_TIMEOUT.saturating_sub(started_at.elapsed());
            let answer = nodes.leaf(freeze_leaf_key(digest), time_left).await;
            if let Ok((_, leaf)) = answer
                && let Ok(Event::Frozen { intent, .. }) = Event::from_canonical(&leaf)
                && intent.digest() == *digest
            {
                return Some(*intent);
            }
            nodes.prefer_next_node();
        }
        None
    }

    /// Asks a majority for the end of the journal. If all latches up to there are known and HOLD is
    /// wider than the stops in force, narrows HOLD.
    async fn compare_with_majority(&mut self, could_narrow: bool) -> Result<(), MustExit> {
        let interval = if could_narrow {
            COMPARE_INTERVAL
        } else {
            self.condition.met();
            COMPARE_INTERVAL_IDLE
        };
        let is_early = self.last_comparison.is_some_and(|at| at.elapsed() < interval);
        // Do not wait for the interval if the reader has just caught up with the majority's previous answer.
        if is_early && !self.follower.has_reached_read_point() {
            return Ok(());
        }
        self.last_comparison = Some(Monotonic::now());
        let mut nonce = Digest::ZERO;
        self.rng.fill_bytes(&mut nonce.0);
        let point = match self.follower.read_point(nonce, NODE_TIMEOUT).await {
            Ok(point) => point,
            Err(error) => {
                tracing::debug!(%error, "no majority to ask for the live grounds");
                return Ok(());
            }
        };
        let proven_latches = self.context.proven_latches().await?;
        let sync_state = self.follower.compare(&point, Some(proven_latches));
        let can_narrow = could_narrow && sync_state == SyncState::CaughtUp;
        if can_narrow && self.context.narrow(point.size).await? {
            self.condition.met();
        }
        Ok(())
    }
}
