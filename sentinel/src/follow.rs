//! The sentinel's background tasks: beats, test pulses, metrics, repeated deliveries, and reading the journal.
//! `process` starts them. A *beat* is a signed sign of life. A *test pulse* takes the same path as a RED, but
//! stops nothing. A task's `condition` is its part of the readiness check.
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
use redlatch_link::follow::{Batch, FollowedEvent, Follower, ProvenLatches, SyncState, Wanted};
use redlatch_link::nodes::Nodes;
use redlatch_proto::v1::PartyReport;
use redlatch_service::alarm::Stopping;
use redlatch_service::diagnostics::Condition;
use redlatch_service::pins::ExpectedParty;
use redlatch_types::event::Event;
use redlatch_types::limits::PROOF_TEST_AGE_MS_MAX;
use redlatch_types::proven::ProvenEvent;
use redlatch_watch::outbox::Memory;
use tokio::sync::watch;

use crate::alarm::FatalCause;
use crate::context::SentinelContext;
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
/// this task first *inherits* those: it raises them again if the journal lacks them.
///
/// If the actuator has lost a RED that it had stored, the condition stays unmet until the next start. The
/// actuator's disk went back in time, and people must find out why.
pub(crate) async fn beat<S: Store>(context: Arc<SentinelContext<S>>, condition: Condition) {
    let mut has_inherited = false;
    loop {
        let (Ok(stored), Ok(beat)) = (context.stored().await, context.beat().await) else {
            return;
        };
        let Ok(beat) = beat else {
            // Signing has failed. Skipping the beat is safe, because without beats the actuator denies everything.
            world::sleep(BEAT_INTERVAL).await;
            continue;
        };
        let beat_result = context.delivery_clients.beat(&beat).await;
        context.metrics.beat_result(CallOutcome::of(&beat_result));
        if !has_inherited && let Ok((_, former_reds)) = &beat_result {
            let Ok(is_done) = context.inherit_reds(former_reds).await else {
                return;
            };
            has_inherited = is_done;
        }
        match beat_result {
            Ok(_) if !has_inherited => {
                condition.unmet("the former sentinel's REDs were not yet compared with the journal")
            }
            Ok((head, _)) => match context.handle_actuator_answer(stored, head).await {
                Ok(Some(forgotten)) => condition.unmet(forgotten.to_string()),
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
pub(crate) async fn prove<S: Store>(context: Arc<SentinelContext<S>>, condition: Condition) {
    while let Ok((pulse, age)) = context.pulse().await {
        match age {
            Some(age) if age <= PROOF_TEST_AGE_MS_MAX => condition.met(),
            Some(age) => condition.unmet(format!(
                "the last test pulse that reached the journal was sent {} s ago; nothing positive is decided",
                age / 1_000
            )),
            None => condition.unmet("no test pulse has reached the journal yet"),
        }
        if let Some(pulse) = pulse {
            context.delivery_clients.prove(&pulse).await;
            context.news.notify_one();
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
    while let Ok(unsound_reason) = context.update_metrics().await {
        report.send_replace(context.metrics.report(unsound_reason.as_deref()));
        match unsound_reason {
            None => condition.met(),
            Some(why) => condition.unmet(why),
        }
        world::sleep(world::poll_pause(METRICS_INTERVAL)).await;
    }
}

/// Repeats deliveries when they are due.
pub(crate) async fn repeat<S: Store>(context: Arc<SentinelContext<S>>) {
    while let Ok(due) = context.repeat_due_deliveries().await {
        let wait = due.unwrap_or(MAX_REPEAT_PAUSE).min(MAX_REPEAT_PAUSE);
        // Check the deliveries after a timeout as well as after a notification.
        world::timeout(wait, context.rescheduled.notified()).await.ignore("the timeout only ends the wait");
    }
}

/// The events that the sentinel needs, always with their proof.
fn wanted(event: &Event) -> Wanted {
    match event {
        Event::RedLatched(..)
        | Event::RedChained(..)
        | Event::SafetyTerminal(..)
        | Event::OutboxAcknowledged(..)
        | Event::GroundsReset(..)
        | Event::SubjectChanged(..)
        | Event::RootActed(..)
        | Event::StopPathProven(..)
        | Event::Authorized(..) => Wanted::Proof,
        _ => Wanted::No,
    }
}

/// Asks each watched node to sign a nonce. An answer counts as its heartbeat.
async fn ask_nodes<S: Store>(context: &Arc<SentinelContext<S>>, nodes: &Nodes) -> Result<(), Stopping> {
    for (node, signal) in context.watched_nodes().await? {
        let nonce = context.draw().await?;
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
pub(crate) async fn journal<S: Store>(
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
            if ask_nodes(&context, follower.nodes()).await.is_err() {
                return;
            }
        }
        let mut is_busy = context.waits_for_journal().await;
        let read =
            if is_busy || is_notified { follower.read_on(wanted).await } else { follower.read_on_change(wanted).await };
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
                    match compare(&context, &mut follower).await {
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
                // The error names a node, so it would be new to the routine's log in every round.
                tracing::debug!(%error, "cannot read the next leaves of the journal yet");
                following.note(Err("no node sends the next leaves"));
            }
        }
        let pause = if is_busy { READ_PAUSE_BUSY } else { world::poll_pause(READ_PAUSE_IDLE) };
        // Read on after a timeout as well as after a notification.
        is_notified = world::timeout(pause, context.news.notified()).await.is_ok();
    }
}

/// The proven events of a batch.
fn proven_events(batch: &Batch) -> Vec<&ProvenEvent> {
    let proven = batch.news.iter().filter_map(|(_, news)| match news {
        FollowedEvent::Proven(event) => Some(&**event),
        FollowedEvent::Unproven(_) => None,
    });
    proven.collect()
}

/// Splits the events into groups, and keeps their order. Consecutive decisions form one group, so that they can
/// share a disk sync. Every other event is a group of its own.
fn grouped_events<'a, 'b>(events: &'a [&'b ProvenEvent]) -> Vec<&'a [&'b ProvenEvent]> {
    let is_decision = |it: &ProvenEvent| matches!(it.event(), Event::Authorized(_));
    let groups = events.chunk_by(|earlier, later| is_decision(earlier) && is_decision(later));
    groups.collect()
}

/// Applies the events and the new roster of a batch, and stores the read position if necessary. Ends the process
/// if the journal has begun a new history, or if an act of the root has raised the organism epoch.
async fn apply_batch<S: Store>(
    context: &Arc<SentinelContext<S>>,
    batch: &Batch,
    saved_position: &mut u64,
) -> Result<(), Stopping> {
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
        Some(trust) => context.follow(trust).await?,
        None => false,
    };
    let must_save =
        batch.trust.is_some() || !batch.news.is_empty() || batch.is_outside(*saved_position, LEAVES_PER_SAVE);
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
async fn compare<S: Store>(context: &Arc<SentinelContext<S>>, follower: &mut Follower) -> Result<bool, Stopping> {
    let nonce = context.draw().await?;
    let point = match follower.read_point(nonce, COMPARE_TIMEOUT).await {
        Ok(point) => point,
        Err(error) => {
            tracing::debug!(%error, "no majority to compare with");
            return Ok(false);
        }
    };
    context.state_time(point.state_time).await?;
    context.check_journal_size(point.size).await?;
    let (known, at) = context.known().await?;
    let up_to = known.latches;
    let sync_state = follower.compare(&point, Some(ProvenLatches { up_to, at }));
    if sync_state != SyncState::CaughtUp {
        return Ok(false);
    }
    context.compare_remembered(Memory::Journal, known.watermark).await?;
    Ok(true)
}
