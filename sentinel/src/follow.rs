//! The sentinel's background tasks: beats, test pulses, metrics, repeated deliveries, and reading the journal.
//! `process` starts them. A task's `condition` is its part of the readiness check.
//!
//! ```text
//!   every 250 ms ─▶ beat ─▶ actuator ─▶ the last RED that it has stored
//!   every minute ─▶ test pulse ─▶ actuator ─▶ journal
//!   when due     ─▶ tick ─▶ deliveries again
//!   journal      ─▶ proven events ─▶ outbox, judge; at its end: compare with a majority
//! ```

use std::sync::Arc;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::key_value::Store;
use redlatch_base::routine::Routine;
use redlatch_base::world::{self, Monotonic};
use redlatch_link::follow::{EventBatch, EventInterest, FollowedEvent, Follower, ProvenLatches, SyncState};
use redlatch_link::nodes::Nodes;
use redlatch_proto::v1::PartyReport;
use redlatch_service::alarm::MustExit;
use redlatch_service::diagnostics::Condition;
use redlatch_service::pins::ExpectedParty;
use redlatch_types::event::Event;
use redlatch_types::limits::PROOF_TEST_AGE_MS_MAX;
use redlatch_types::proven::ProvenEvent;
use redlatch_watch::outbox::RememberingParty;
use tokio::sync::watch;

use crate::alarm::FatalCause;
use crate::context::{ReadProgress, SentinelContext};
use crate::delivery::DeliveryError;
use crate::metrics::CallOutcome;

/// How often the metrics are updated. This needs a timer, because the reported ages grow without any event.
const METRICS_INTERVAL: Duration = Duration::from_millis(250);
/// Pause between two beats. The actuator calls the sentinel silent after one second.
const BEAT_INTERVAL: Duration = Duration::from_millis(250);
/// How often the test pulses and signals are checked.
const PULSE_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Longest pause between two checks for due deliveries.
const MAX_REPEAT_PAUSE: Duration = Duration::from_secs(1);
/// Pause between two reads of the journal while the outbox waits for it.
const READ_PAUSE_BUSY: Duration = Duration::from_millis(50);
/// Pause between two reads while nothing waits.
const READ_PAUSE_IDLE: Duration = Duration::from_millis(500);
/// How often the end of the journal is compared with a majority.
const COMPARE_INTERVAL: Duration = Duration::from_secs(5);
/// Time limit for the answers of the nodes.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(3);
/// After this many leaves the position is stored, even without a relevant leaf.
const LEAVES_PER_SAVE: u64 = 1_024;

/// Sends beats until the sentinel exits. The actuator's answers contain the REDs of former sentinels, and
/// this task first raises those again if the journal lacks them.
///
/// If the actuator has lost a RED that it had stored, the condition stays unmet until the next start. The
/// actuator's disk went back in time, and people must find out why.
pub(crate) async fn send_beats<S: Store>(context: Arc<SentinelContext<S>>, condition: Condition) {
    let mut has_repeated_former_reds = false;
    loop {
        let (Ok(acknowledged), Ok(beat)) = (context.acknowledged().await, context.next_beat().await) else {
            return;
        };
        let Ok(beat) = beat else {
            // Signing has failed. Skipping the beat is safe, because without beats the actuator denies everything.
            world::sleep(BEAT_INTERVAL).await;
            continue;
        };
        let beat_result = context.delivery_clients.send_beat(&beat).await;
        context.metrics.count_beat(CallOutcome::of(&beat_result));
        if !has_repeated_former_reds && let Ok(answer) = &beat_result {
            let Ok(is_done) = context.repeat_former_reds(&answer.former_reds).await else {
                return;
            };
            has_repeated_former_reds = is_done;
        }
        match beat_result {
            Ok(_) if !has_repeated_former_reds => {
                condition.unmet("the former sentinel's REDs were not yet compared with the journal")
            }
            Ok(answer) => match context.handle_actuator_answer(acknowledged, answer.last_red).await {
                Ok(Some(actuator_rollback)) => condition.unmet(actuator_rollback.to_string()),
                Ok(None) => condition.met(),
                Err(_) => return,
            },
            Err(DeliveryError::NotTrusted(reason)) => condition.unmet(reason.to_string()),
            Err(_) => condition.unmet("the actuator does not answer"),
        }
        world::sleep(world::poll_pause(BEAT_INTERVAL)).await;
    }
}

/// Sends test pulses and checks the signals until the sentinel exits. The signals need this regular check,
/// because a signal can become stale without any input.
pub(crate) async fn send_pulses<S: Store>(context: Arc<SentinelContext<S>>, condition: Condition) {
    while let Ok(status) = context.poll_pulse().await {
        match status.age {
            Some(age) if age <= PROOF_TEST_AGE_MS_MAX => condition.met(),
            Some(age) => condition.unmet(format!(
                "the last test pulse that reached the journal was sent {} s ago; nothing positive is decided",
                age / 1_000
            )),
            None => condition.unmet("no test pulse has reached the journal yet"),
        }
        if let Some(pulse) = status.due {
            context.delivery_clients.send_pulse(&pulse).await;
            context.journal_changed.notify_one();
        }
        if context.check_signals().await.is_err() {
            return;
        }
        world::sleep(world::poll_pause(PULSE_CHECK_INTERVAL)).await;
    }
}

/// Updates the metrics, the report for callers, and the condition that says whether the outbox allows a GREEN.
pub(crate) async fn update_metrics<S: Store>(
    context: Arc<SentinelContext<S>>,
    condition: Condition,
    report: watch::Sender<PartyReport>,
) {
    while let Ok(unhealthy_reason) = context.update_metrics().await {
        report.send_replace(context.metrics.report(unhealthy_reason.as_deref()));
        match unhealthy_reason {
            None => condition.met(),
            Some(why) => condition.unmet(why),
        }
        world::sleep(world::poll_pause(METRICS_INTERVAL)).await;
    }
}

/// Repeats deliveries when they are due.
pub(crate) async fn repeat_deliveries<S: Store>(context: Arc<SentinelContext<S>>) {
    while let Ok(due) = context.repeat_due_deliveries().await {
        let wait = due.unwrap_or(MAX_REPEAT_PAUSE).min(MAX_REPEAT_PAUSE);
        // Check the deliveries after a timeout as well as after a notification.
        world::timeout(wait, context.rescheduled.notified()).await.ignore("the timeout only ends the wait");
    }
}

/// The events that the sentinel needs, always with their proof.
fn wanted(event: &Event) -> EventInterest {
    match event {
        Event::RedLatched { .. }
        | Event::RedChained { .. }
        | Event::SafetyTerminal { .. }
        | Event::OutboxAcknowledged { .. }
        | Event::StopsReset { .. }
        | Event::SubjectChanged { .. }
        | Event::RootActed { .. }
        | Event::StopPathProven { .. }
        | Event::Authorized { .. } => EventInterest::Proof,
        _ => EventInterest::No,
    }
}

/// Asks each watched node to sign a nonce. An answer counts as its heartbeat.
async fn ask_for_heartbeats<S: Store>(context: &Arc<SentinelContext<S>>, nodes: &Nodes) -> Result<(), MustExit> {
    for (node, signal) in context.watched_nodes().await? {
        let nonce = context.random_digest().await?;
        let context = Arc::clone(context);
        let nodes = nodes.clone();
        world::spawn(async move {
            let status = nodes.status(&node, nonce, None, COMPARE_TIMEOUT).await;
            if status.is_ok() {
                context
                    .handle_own_reading(signal, 0)
                    .await
                    .ignore("a heartbeat always has the value 0; this fails only if the sentinel is exiting");
            }
        });
    }
    Ok(())
}

/// Reads the journal until the sentinel exits, and regularly asks the watched nodes for a heartbeat. Updates
/// `actuator` with the actuator's pins from each new roster.
pub(crate) async fn read_journal<S: Store>(
    context: Arc<SentinelContext<S>>,
    mut follower: Follower,
    actuator: ExpectedParty,
    condition: Condition,
    following: Routine,
) {
    let mut saved_position = follower.position();
    let mut next_comparison = Monotonic::now();
    let mut next_heartbeats = Monotonic::now();
    let mut is_notified = false;
    loop {
        if Monotonic::now() >= next_heartbeats {
            next_heartbeats = Monotonic::now().plus(world::poll_pause(COMPARE_INTERVAL));
            if ask_for_heartbeats(&context, follower.nodes()).await.is_err() {
                return;
            }
        }
        let mut is_busy = context.waits_for_journal().await;
        let read = if is_busy || is_notified {
            follower.read_batch(wanted).await
        } else {
            follower.read_batch_if_changed(wanted).await
        };
        match read {
            Ok(batch) => {
                following.succeeded();
                is_busy |= !batch.at_end;
                if let Some(trust) = &batch.trust {
                    actuator.update(&trust.in_force().roster.actuator);
                }
                if apply_batch(&context, &batch, &mut saved_position).await.is_err() {
                    return;
                }
                if batch.at_end && Monotonic::now() >= next_comparison {
                    match compare_with_majority(&context, &mut follower).await {
                        Ok(true) => {
                            next_comparison = Monotonic::now().plus(world::poll_pause(COMPARE_INTERVAL));
                            condition.met();
                        }
                        Ok(false) => {}
                        Err(_) => return,
                    }
                }
            }
            Err(error) => {
                // The error names a node, so it would be new to the routine's log on every read.
                tracing::debug!(%error, "cannot read the next leaves of the journal yet");
                following.note(Err("no node sends the next leaves"));
            }
        }
        let pause = if is_busy { READ_PAUSE_BUSY } else { world::poll_pause(READ_PAUSE_IDLE) };
        // Read on after a timeout as well as after a notification.
        is_notified = world::timeout(pause, context.journal_changed.notified()).await.is_ok();
    }
}

/// The proven events of a batch.
fn proven_events(batch: &EventBatch) -> Vec<&ProvenEvent> {
    let proven = batch.events.iter().filter_map(|(_, followed)| match followed {
        FollowedEvent::Proven(event) => Some(&**event),
        FollowedEvent::Unproven(_) => None,
    });
    proven.collect()
}

/// Splits the events into groups, and keeps their order. Consecutive decisions form one group, so that they can
/// share a disk sync. Every other event is a group of its own.
fn grouped_events<'a, 'b>(events: &'a [&'b ProvenEvent]) -> Vec<&'a [&'b ProvenEvent]> {
    let is_decision = |proven: &ProvenEvent| matches!(proven.event(), Event::Authorized { .. });
    let groups = events.chunk_by(|earlier, later| is_decision(earlier) && is_decision(later));
    groups.collect()
}

/// Applies the events and the new roster of a batch, and stores the read position if necessary. Ends the process
/// if the journal has begun a new history, or if an act of the root has raised the organism epoch.
async fn apply_batch<S: Store>(
    context: &Arc<SentinelContext<S>>,
    batch: &EventBatch,
    saved_position: &mut u64,
) -> Result<(), MustExit> {
    if let Some(trust) = &batch.trust
        && context.leave_history(trust).await?
    {
        return Err(context.alarm.stop(FatalCause::RootActed));
    }
    for group in grouped_events(&proven_events(batch)) {
        for event in group {
            tracing::debug!(event = event.event().word(), position = event.index(), "read");
        }
        match group {
            [event] => context.handle_event(event).await?,
            decisions => context.handle_decisions(decisions).await?,
        }
    }
    let root_has_acted = match &batch.trust {
        Some(trust) => context.set_trust(trust).await?,
        None => false,
    };
    let must_save =
        batch.trust.is_some() || !batch.events.is_empty() || batch.is_outside(*saved_position, LEAVES_PER_SAVE);
    context.advance_read_position(batch.next, must_save).await?;
    if must_save {
        *saved_position = batch.next;
    }
    if root_has_acted {
        return Err(context.alarm.stop(FatalCause::RootActed));
    }
    Ok(())
}

/// Compares what was read with the end of the journal at a majority of nodes. If the sentinel has
/// caught up, also compares the outbox with the last RED that the journal has latched in order. Returns `false`
/// if no majority answers, or if the sentinel still lacks leaves.
async fn compare_with_majority<S: Store>(
    context: &Arc<SentinelContext<S>>,
    follower: &mut Follower,
) -> Result<bool, MustExit> {
    let nonce = context.random_digest().await?;
    let point = match follower.read_point(nonce, COMPARE_TIMEOUT).await {
        Ok(point) => point,
        Err(error) => {
            tracing::debug!(%error, "no majority to compare with");
            return Ok(false);
        }
    };
    context.advance_state_time(point.state_time).await?;
    context.check_journal_size(point.size).await?;
    let ReadProgress { read_state, last_latch_leaf: at } = context.read_progress().await?;
    let up_to = read_state.last_proven_latch;
    let sync_state = follower.compare(&point, Some(ProvenLatches { up_to, at }));
    if sync_state != SyncState::CaughtUp {
        return Ok(false);
    }
    context.compare_remembered(RememberingParty::Journal, read_state.last_latched_red).await?;
    Ok(true)
}
