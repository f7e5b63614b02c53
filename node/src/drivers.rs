//! Background tasks that latch pending REDs, advance state time, and abort transactions that can no longer commit.
//!
//! ```text
//!   withhold_cosignatures     every node   withholds cosignatures while a RED is pending or the clock is off
//!   latch_or_forward_reds     leader       latches the pending REDs
//!                             follower     forwards them to every peer
//!   receive_forwarded         every node   keeps REDs that peers forward
//!   depose_faulty_leader      follower     deposes a leader that does not latch the pending REDs
//!   request_ticks             leader       a tick when one is due, at most about every 10 s
//!   abort_void_transactions   leader       aborts transactions that can no longer commit
//! ```
//!
//! Each task reads from the applied state what to do, and a repeated command has no effect. So an old and a new leader
//! may both propose the same command.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use redlatch_base::Ignore;
use redlatch_base::routine::RoutinePlan;
use redlatch_base::world::{self, Monotonic};
use redlatch_journal::{Authority, Command, State, admit, decide};
use redlatch_model::deadlines::{is_tick_due, ticks_on_demand};
use redlatch_model::view;
use redlatch_raft::cosign::WithholdReason;
use redlatch_raft::depose::STATE_TIME_STALL_MAX;
use redlatch_raft::proposal_queues::{CommandClass, ProposeError, QueueLengths};
use redlatch_service::running::RunningService;
use redlatch_store::Engine;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use redlatch_types::records::AbortReason;
use redlatch_types::{Canonical, Digest, TransactionId};
use tokio::sync::Notify;

use crate::admissions;
use crate::context::NodeContext;

/// Longest time without a tick while one is due.
pub const TICK_IDLE_MAX: Duration = Duration::from_secs(10);
/// How often the leader looks for work.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Pause before a pending RED is proposed again.
const RED_RETRY_PAUSE: Duration = Duration::from_millis(250);
/// Time limit for one proposed command.
const STEP_DEADLINE: Duration = Duration::from_secs(10);

/// All reasons for which the leader aborts a transaction. A withdrawal is not among them, because
/// only the proposer can withdraw.
const VOID_REASONS: [AbortReason; 6] = [
    AbortReason::RedLatched,
    AbortReason::Frozen,
    AbortReason::EpochFenced,
    AbortReason::StaleHead,
    AbortReason::GrantEnded,
    AbortReason::Expired,
];

/// Starts the tasks. They run until the service stops.
pub(crate) fn start<E: Engine>(context: &Arc<NodeContext<E>>, running: &mut RunningService) {
    let tick_wanted = Arc::new(Notify::new());
    running.spawn(withhold_cosignatures(Arc::clone(context)));
    running.spawn(latch_or_forward_reds(Arc::clone(context)));
    running.spawn(receive_forwarded(Arc::clone(context), Arc::clone(&tick_wanted)));
    running.spawn(depose_faulty_leader(Arc::clone(context)));
    running.spawn(request_ticks(Arc::clone(context), tick_wanted));
    running.spawn(abort_void_transactions(Arc::clone(context)));
    running.spawn(admissions::keep_transport_updated(Arc::clone(context)));
    running.spawn(admissions::complete_joinings(Arc::clone(context)));
}

/// Tells the cosigner whether to withhold cosignatures, and updates that whenever the state or the
/// pending REDs change.
async fn withhold_cosignatures<E: Engine>(context: Arc<NodeContext<E>>) {
    let mut applied_positions = context.raft.watch_applied_position();
    let mut last_hold = WithholdReason::None;
    loop {
        applied_positions.borrow_and_update();
        let (clock, pending_reds) =
            context.raft.read(|state| (state.authority.clock, context.pending_reds.prune(&state.authority)));
        context.clock.compare(clock.tick, clock.state_time);
        let hold = if pending_reds > 0 {
            WithholdReason::RedHeld
        } else if context.clock.is_fit() {
            WithholdReason::None
        } else {
            WithholdReason::ClockUnfit
        };
        if hold != last_hold {
            tracing::warn!(?hold, "the reason to withhold cosignatures has changed");
            // Only a fault of the store makes this fail. That ends the process anyway.
            if context.raft.set_withhold_reason(hold).await.is_err() {
                return;
            }
            last_hold = hold;
        }
        tokio::select! {
            biased;
            changed = applied_positions.changed() => if changed.is_err() { return },
            () = context.pending_reds.changed_for_cosigning() => {}
        }
    }
}

/// Latches the pending REDs while this node leads. Otherwise forwards them to the peers. So it is
/// enough if the sentinel reaches any one node.
async fn latch_or_forward_reds<E: Engine>(context: Arc<NodeContext<E>>) {
    let routine = context.routines.add(RoutinePlan::new("latching", "record a RED"), "");
    loop {
        let Some(command) = context.pending_reds.command() else {
            routine.succeeded();
            world::timeout(world::poll_pause(POLL_INTERVAL), context.pending_reds.changed_for_latching())
                .await
                .ignore("the timeout only ends the wait");
            continue;
        };
        if context.raft.leads() {
            let proposed = context.raft.propose(CommandClass::Red, command, STEP_DEADLINE).await;
            tracing::info!(latched = proposed.is_ok(), "proposed the pending REDs");
            routine.note(proposed.map(drop));
            world::sleep(RED_RETRY_PAUSE).await;
        } else {
            // Wait before forwarding. Usually the leader has received the REDs as well and latches them meanwhile, so
            // that nothing is left to forward.
            let waited = world::timeout(RED_RETRY_PAUSE, wait_until_leader(&context)).await;
            if waited.is_err()
                && let Some(command) = context.pending_reds.command()
            {
                context.raft.forward_reds(&command).await;
            }
            routine.succeeded();
        }
    }
}

/// Waits until this node leads. A new leader must latch its REDs before it commits client commands.
async fn wait_until_leader<E: Engine>(context: &NodeContext<E>) {
    loop {
        let changed = context.raft.watch_leadership();
        if context.raft.leads() {
            return;
        }
        changed.await;
    }
}

/// Deposes a leader that does not latch the pending REDs, or does not move state time forward.
async fn depose_faulty_leader<E: Engine>(context: Arc<NodeContext<E>>) {
    const { assert!(TICK_IDLE_MAX.as_secs() < STATE_TIME_STALL_MAX.as_secs()) };
    let unlatched = |state: &State| context.pending_reds.unlatched(&state.authority);
    context.raft.watch_leader(unlatched).await;
}

/// Keeps the REDs that peers forward. A peer also forwards a tick if the leader has not proposed a due
/// tick, and this node then proposes a tick. Peers need not be trusted: a RED needs the sentinel's signature, and a
/// tick needs the signatures of a majority.
async fn receive_forwarded<E: Engine>(context: Arc<NodeContext<E>>, tick_wanted: Arc<Notify>) {
    loop {
        let command = context.raft.forwarded_reds().await;
        match admit(&command) {
            Ok(Command::LatchRed(segment)) => {
                context.raft.read(|state| context.pending_reds.add(&segment, &state.authority))
            }
            // The clock readings in the peer's tick can be as old as the last tick. So drop that tick, and let
            // `request_ticks` get a new one with fresh readings.
            Ok(Command::Tick { .. }) if context.raft.read(|state| ticks_on_demand(&state.authority)) => {
                tick_wanted.notify_one();
            }
            Ok(Command::Tick { .. }) if should_propose_tick(&context) => {
                // One poll of the future passes the tick to the proposer. Do not wait for the
                // outcome, because the next message may be a RED.
                let proposed = context.raft.propose(CommandClass::Safety, command, STEP_DEADLINE);
                let _ = proposed.now_or_never();
            }
            _ => {}
        }
    }
}

/// Whether this node should propose a forwarded tick now.
fn should_propose_tick<E: Engine>(context: &NodeContext<E>) -> bool {
    let behind_ms = context.clock.now_ms().saturating_sub(context.raft.applied_position().state_time_ms);
    is_tick_overdue(Duration::from_millis(behind_ms), context.raft.metrics().queues)
}

/// Whether to propose a forwarded tick while state time is `behind` this node's clock. The tick
/// must be overdue, because peers could otherwise fill the journal with ticks. The queue of safety
/// commands must be empty: an isolated leader does not empty it, and forwarded ticks would grow it
/// without limit.
fn is_tick_overdue(behind: Duration, queues: QueueLengths) -> bool {
    behind >= TICK_IDLE_MAX && queues.safety == 0
}

/// While this node leads, causes a tick when no client sends a command, if this node or a peer needs a tick.
async fn request_ticks<E: Engine>(context: Arc<NodeContext<E>>, tick_wanted: Arc<Notify>) {
    let mut last_tick = None;
    let mut changed_at = Monotonic::now();
    let mut is_wanted = false;
    let routine = context.routines.add(RoutinePlan::new("ticks", "advance the journal's time"), "");
    loop {
        let is_asked = world::timeout(POLL_INTERVAL, tick_wanted.notified()).await.is_ok();
        // Watch the tick's number rather than state time, which can stand still despite ticks, for example after the
        // clocks were set back.
        let tick = context.raft.read(|state| state.authority.clock.tick);
        if last_tick != Some(tick) {
            last_tick = Some(tick);
            changed_at = Monotonic::now();
            is_wanted = false;
        }
        let is_idle_too_long = changed_at.elapsed() + POLL_INTERVAL >= TICK_IDLE_MAX;
        // A peer asks only once, so remember a justified request until the next tick.
        is_wanted |= is_asked && (is_idle_too_long || should_propose_tick(&context));
        if context.raft.leads() && (is_wanted || (is_idle_too_long && needs_tick(&context))) {
            // The leader adds a tick to every batch of client commands. So send a command that
            // changes nothing: the journal refuses to abort a transaction that does not exist.
            let no_op = RawCommand::Abort { transaction_id: TransactionId(Digest::ZERO), reason: AbortReason::Expired };
            routine
                .note(context.raft.propose(CommandClass::Client, no_op.to_canonical(), STEP_DEADLINE).await.map(drop));
        } else {
            routine.succeeded();
        }
    }
}

/// Whether the leader needs a tick. If ticks are on demand, a leader with an unfit clock always needs a tick: only a
/// tick can make the clock fit again, and an unfit clock cannot tell whether a deadline has passed.
fn needs_tick<E: Engine>(context: &NodeContext<E>) -> bool {
    if !context.raft.read(|state| ticks_on_demand(&state.authority)) {
        return context.raft.read(|state| view::needs_ticks(&state.authority));
    }
    let now_ms = context.clock.now_ms();
    // Keep state time current during a stop. The commands of a stop do not wait for a tick, and an attempt at the stop
    // that began with an old state time would expire at once.
    let is_due = |authority: &Authority| is_tick_due(authority, now_ms) || authority.pending_latches().next().is_some();
    !context.clock.is_fit() || ends_with_work(context) || context.raft.read(|it| is_due(&it.authority))
}

/// Whether the journal's last leaf is neither a tick nor a test pulse, or its last entry has advanced an intent or
/// a mission.
///
/// One more tick then follows, because some leaves get no signed tree head of their own, and because a mission's next
/// step may have to wait for the next entry.
fn ends_with_work<E: Engine>(context: &NodeContext<E>) -> bool {
    let leaf = context.raft.leaf(context.raft.applied_position().size.saturating_sub(1));
    let event = leaf.ok().flatten().and_then(|it| Event::from_canonical(&it).ok());
    !matches!(event, Some(Event::Ticked { .. } | Event::StopPathProven { .. }))
        || context.raft.read(|state| !state.authority.stepped.is_empty())
}

/// Aborts prepared transactions that can no longer commit. That frees their resources.
async fn abort_void_transactions<E: Engine>(context: Arc<NodeContext<E>>) {
    let routine = context.routines.add(RoutinePlan::new("aborts", "abort a void transaction"), "");
    loop {
        world::sleep(world::poll_pause(POLL_INTERVAL)).await;
        routine.note(propose_aborts(&context).await);
    }
}

async fn propose_aborts<E: Engine>(context: &NodeContext<E>) -> Result<(), ProposeError> {
    if !context.raft.leads() {
        return Ok(());
    }
    for (id, reason) in context.raft.read(|state| void_transactions(&state.authority)) {
        tracing::info!(transaction = %id, ?reason, "aborting a transaction that can no longer commit");
        context
            .raft
            .propose(
                CommandClass::Client,
                RawCommand::Abort { transaction_id: id, reason }.to_canonical(),
                STEP_DEADLINE,
            )
            .await?;
    }
    Ok(())
}

/// Prepared transactions whose abort the journal would accept, each with the valid reason.
pub fn void_transactions(authority: &Authority) -> Vec<(TransactionId, AbortReason)> {
    authority
        .prepared_transactions()
        .map(|prepared| prepared.id)
        .filter_map(|id| {
            let accepted = |reason: &&AbortReason| {
                let command = Command::Abort { transaction: *id, reason: (*reason).clone() };
                decide(authority, &command).reply.is_ok()
            };
            let reason = VOID_REASONS.iter().find(accepted)?;
            Some((*id, reason.clone()))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proposes_a_forwarded_tick_only_if_overdue_and_no_other_waits() {
        let empty = QueueLengths::default();
        assert!(is_tick_overdue(TICK_IDLE_MAX, empty));
        let too_early = TICK_IDLE_MAX.saturating_sub(Duration::from_millis(1));
        assert!(!is_tick_overdue(too_early, empty));
        let one_waits = QueueLengths { safety: 1, ..empty };
        assert!(!is_tick_overdue(TICK_IDLE_MAX, one_waits));
    }
}
