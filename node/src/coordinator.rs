//! The coordinator, a background task that works while this node leads. It proposes the next command for every *live*
//! intent, that is, every intent that has not ended. An intent is first frozen (stored), then decided, then committed.
//!
//! ```text
//!   stage of the intent               next command
//!   Frozen, the quorum decides        Authorize, after a ballot of the verifiers and the sentinel's GREEN
//!   Frozen, persons or policy decide  AuthorizeHuman or AuthorizePolicy, with approvals or receipts, and GREEN
//!   Authorized                        Prepare
//!   Prepared                          Commit
//!   Committed, a change to the        Activate, once it is due
//!     organism itself
//! ```
//!
//! The coordinator proposes a command only after it has read the previous step as applied, because
//! each step needs a journal entry of its own. It keeps nothing else, so a new leader continues from
//! the applied state. Repeated commands have no effect, so an old leader can do no harm. The
//! coordinator needs no trust, because verifiers and journal check everything that it sends. While
//! persons decide, it also asks the verifiers for their advice. What it records in [`Progress`] is
//! only shown to people, and is deleted when this node stops leading.

mod advice;
mod approvals;
mod ballot;
mod confirmations;
mod hints;
mod parties;
mod progress;
mod support;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::build_id::build_id;
use redlatch_base::world::{self, JoinHandle, Monotonic};
use redlatch_journal::authority::{EffectStage, IntentStage, TransactionStage};
use redlatch_journal::{Authority, Command, decide, majority};
use redlatch_model::builds;
use redlatch_raft::proposal_queues::{Class, Committed, ProposeError};
use redlatch_service::logs::INTENT_ID;
use redlatch_store::Engine;
use redlatch_types::command::RawCommand;
use redlatch_types::records::{ActionPayload, AuthorityVariant, Intent};
use redlatch_types::{Canonical, IntentDigest, NodeId, Refusal, TransactionId};
use tokio::sync::Notify;

use crate::context::NodeContext;
use crate::held_work;
use crate::majority::WaitingChange;

use advice::AdviceRequests;
pub(crate) use ballot::long_ballot_ms;
pub(crate) use hints::hint_about_pack;
pub(crate) use parties::{Party, PartyClients, WitnessAnswer};
pub(crate) use progress::{Progress, counted_vote, unopened_vote};
pub(crate) use support::Support;

/// How often the state is checked while no entry is applied and no step ends.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Time limit for one step.
const STEP_DEADLINE: Duration = Duration::from_secs(10);
/// Pause before a step is retried after a refusal, or after an attempt without an outcome.
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// Most decisions in progress in each of two *lanes*. One lane is for ballots on day-to-day work, which can take
/// minutes, and the other is for all other steps. The steps of a decided intent start even if their lane is full.
const RUNNING_STEPS_MAX: usize = 32;
/// Most commands that one task proposes after a decision: PREPARE, COMMIT, Activate, and one of them
/// again if it came too early.
const COMMANDS_MAX: usize = 4;

/// The next step of an intent that the coordinator must take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Due {
    /// A ballot of the verifiers.
    Ballot,
    /// A decision by persons or by policy, with the approvals or receipts that callers have sent.
    Approvals(AuthorityVariant),
    /// PREPARE.
    Prepare,
    /// COMMIT.
    Commit,
    /// Activate.
    Activate,
}

impl Due {
    /// Whether this is the step that decides the intent.
    fn decides(self) -> bool {
        matches!(self, Due::Ballot | Due::Approvals(_))
    }
}

/// The running step of an intent.
struct Running {
    due: Due,
    /// Whether it is a ballot on day-to-day work.
    is_slow: bool,
    task: JoinHandle<()>,
    /// Set once the step has ended, with any outcome.
    ended: Arc<AtomicBool>,
}

/// The steps that wait for their next try, and since when.
type PausedSteps = BTreeMap<IntentDigest, (Due, Monotonic)>;

/// A guard that is dropped at the end of a step. It marks the step as ended and wakes the coordinator, so the next step
/// does not wait for [`POLL_INTERVAL`].
struct EndSignal {
    ended: Arc<AtomicBool>,
    wake: Arc<Notify>,
}

impl Drop for EndSignal {
    fn drop(&mut self) {
        self.ended.store(true, Ordering::Release);
        self.wake.notify_one();
    }
}

/// Moves intents forward while this node leads. Runs until it is aborted.
pub(crate) async fn coordinate<E: Engine>(context: Arc<NodeContext<E>>, parties: Arc<PartyClients>) {
    let mut applied_positions = context.raft.watch_applied_position();
    let mut running: BTreeMap<IntentDigest, Running> = BTreeMap::new();
    let mut paused = PausedSteps::new();
    let mut advice = AdviceRequests::default();
    let mut hints = hints::Hints::default();
    let wake = Arc::new(Notify::new());
    loop {
        applied_positions.borrow_and_update();
        if context.raft.leads() {
            stop_ended_ballots(&context, &mut running);
            start_due_steps(&context, &parties, (&mut running, &mut paused), &wake);
            advice.start_due(&context, &parties);
            let due_hints = context.raft.read(|state| hints.take_due(&state.authority, &parties.packed()));
            due_hints.iter().for_each(|hint| parties.prefetch(hint));
        } else if !running.is_empty() || !paused.is_empty() || !advice.is_empty() {
            // This node has stopped leading, so drop all work.
            advice.stop();
            running.values().for_each(|it| it.task.abort());
            running.clear();
            paused.clear();
            context.progress.forget();
            context.support().forget();
        }
        // Wait for the next applied entry or the end of a step, but at most for `POLL_INTERVAL`. `changed` fails only
        // while the node stops, and then this task is aborted.
        let wakeup = async {
            tokio::select! {
                biased;
                _ = applied_positions.changed() => {}
                () = wake.notified() => {}
            }
        };
        world::timeout(world::poll_pause(POLL_INTERVAL), wakeup).await.ignore("the timeout only ends the wait");
    }
}

/// Stops the decisions on intents that were withdrawn or have expired, so that verifiers and
/// sentinel do no more work for them.
fn stop_ended_ballots<E: Engine>(context: &NodeContext<E>, running: &mut BTreeMap<IntentDigest, Running>) {
    let ended: Vec<IntentDigest> = context.raft.read(|state| {
        let deciding = running.iter().filter(|(_, it)| it.due.decides());
        let ended = deciding.filter(|(digest, _)| has_ended(&state.authority, digest));
        ended.map(|(digest, _)| *digest).collect()
    });
    for digest in ended {
        if let Some(it) = running.remove(&digest) {
            it.task.abort();
        }
    }
}

/// Whether an intent has ended, or has expired without a decision.
fn has_ended(authority: &Authority, digest: &IntentDigest) -> bool {
    let now = authority.clock.state_time;
    let live = authority.intents.get(digest);
    live.is_none_or(|it| it.stage == IntentStage::Frozen && it.intent.expires_at <= now)
}

/// Starts all steps that are due and not running.
fn start_due_steps<E: Engine>(
    context: &Arc<NodeContext<E>>,
    parties: &Arc<PartyClients>,
    (running, paused): (&mut BTreeMap<IntentDigest, Running>, &mut PausedSteps),
    wake: &Arc<Notify>,
) {
    // Look for ended steps before the state is read. The state then includes what they have done.
    let mut ended = BTreeMap::new();
    running.retain(|digest, it| {
        let has_ended = it.ended.load(Ordering::Acquire);
        if has_ended {
            ended.insert(*digest, it.due);
        }
        !has_ended
    });
    let due = context.raft.read(|state| {
        let mut support = context.support();
        support.prune(&state.authority);
        due(&state.authority, &support)
    });
    update_pauses(paused, ended, &due);
    for (digest, due) in due {
        let is_undecidable = due.decides() && context.progress.is_over(&digest);
        let is_busy = running.contains_key(&digest) || paused.contains_key(&digest);
        if is_undecidable || is_busy {
            continue;
        }
        let is_slow = due == Due::Ballot
            && context.raft.read(|state| {
                let live = state.authority.intents.get(&digest);
                live.is_some_and(|it| it.intent.action.is_operational())
            });
        let lane = running.values().filter(|it| it.is_slow == is_slow);
        if due.decides() && lane.count() >= RUNNING_STEPS_MAX {
            continue;
        }
        let context = Arc::clone(context);
        let parties = Arc::clone(parties);
        let ended = Arc::new(AtomicBool::new(false));
        let signal = EndSignal { ended: Arc::clone(&ended), wake: Arc::clone(wake) };
        let task = world::spawn(async move {
            let _signal = signal;
            match due {
                Due::Ballot => ballot::run(Arc::clone(&context), parties, digest).await,
                Due::Approvals(variant) => {
                    approvals::run(Arc::clone(&context), parties, digest, variant).await;
                }
                Due::Prepare | Due::Commit | Due::Activate => {}
            }
            // This does nothing if the intent is still undecided.
            propose_next_steps(&context, digest).await;
        });
        running.insert(digest, Running { due, is_slow, task, ended });
    }
}

/// Pauses each step whose task has ended while the step is still due. The pause lasts for `RETRY_PAUSE`, or until
/// another step of the intent is due.
fn update_pauses(paused: &mut PausedSteps, ended: BTreeMap<IntentDigest, Due>, due: &BTreeMap<IntentDigest, Due>) {
    let ended = ended.into_iter();
    paused.extend(ended.map(|(digest, step)| (digest, (step, Monotonic::now()))));
    paused.retain(|digest, it| {
        let (step, since) = *it;
        due.get(digest) == Some(&step) && since.elapsed() < RETRY_PAUSE
    });
}

/// The next step of every live intent. Leaves out intents that wait for a caller, an executor, time, or the
/// raise of a held organism's level.
fn due(authority: &Authority, support: &Support) -> BTreeMap<IntentDigest, Due> {
    let now = authority.clock.state_time;
    // If the boot policy refuses this node's build, skip external actions, but still advance changes of the organism.
    // Otherwise persons could neither reset a stop nor add the build to the roster.
    let is_build_refused = builds::refuses_node(authority, build_id());
    let live = authority.unfinished_intents().filter(|(_, it)| !(is_build_refused && it.intent.action.is_external()));
    live.filter_map(|(digest, it)| {
        let due = match &it.stage {
            IntentStage::Frozen if it.intent.expires_at <= now || held_work::delays_decision(authority, it) => None,
            IntentStage::Frozen => decision_step(authority, support, digest, &it.intent),
            IntentStage::Authorized(_) | IntentStage::InTransaction(_) => decided_step(authority, digest),
        };
        Some((*digest, due?))
    })
    .collect()
}

/// The next step of a decided intent. `None` if it is undecided, or waits for an executor or time.
fn decided_step(authority: &Authority, digest: &IntentDigest) -> Option<Due> {
    let now = authority.clock.state_time;
    let live = authority.intents.get(digest)?;
    match &live.stage {
        IntentStage::Frozen => None,
        IntentStage::Authorized(permit) => (permit.capability.expires_at > now).then_some(Due::Prepare),
        IntentStage::InTransaction(id) => transaction_step(authority, id, &live.intent),
    }
}

/// How to decide an intent. `None` while approvals or receipts are missing.
fn decision_step(authority: &Authority, support: &Support, digest: &IntentDigest, intent: &Intent) -> Option<Due> {
    let variant = intent.required_authority_variant;
    let enough = match variant {
        AuthorityVariant::AgentQuorum => return Some(Due::Ballot),
        // A review only collects approvals, and is never decided.
        AuthorityVariant::Human if intent.is_review() => false,
        AuthorityVariant::Human => support.approvers(authority, digest) as u64 >= authority.approvals_needed(*digest),
        AuthorityVariant::Policy => !support.receipts(digest).is_empty(),
    };
    enough.then_some(Due::Approvals(variant))
}

/// The next step after PREPARE: COMMIT, and then the activation if the intent changes the organism. `None` if neither
/// is due.
fn transaction_step(authority: &Authority, id: &TransactionId, intent: &Intent) -> Option<Due> {
    match &authority.transactions.get(id)?.stage {
        TransactionStage::Prepared => Some(Due::Commit),
        TransactionStage::Committed { marker, effect: EffectStage::Unclaimed } => {
            let now = authority.clock.state_time;
            let due = !intent.action.is_external()
                && intent.payload.activates_at() <= now
                && now < marker.effect_deadline
                && !is_blocked(authority, id);
            due.then_some(Due::Activate)
        }
        TransactionStage::Committed { .. } => None,
    }
}

/// Whether the journal would refuse an activation, for example because of a stop. The coordinator
/// then does not propose it. The refusal `too_early` is ignored: it only means that the COMMIT was in the
/// last entry, so the next entry can activate.
fn is_blocked(authority: &Authority, id: &TransactionId) -> bool {
    let reply = decide(authority, &Command::Activate(*id)).reply;
    !matches!(reply, Ok(_) | Err(Refusal::TooEarly))
}

/// The voters after this intent, if it changes them and its next step is due.
fn next_voters(authority: &Authority, digest: &IntentDigest) -> Option<BTreeSet<NodeId>> {
    decided_step(authority, digest)?;
    let ActionPayload::RosterChange(change) = &authority.intents.get(digest)?.intent.payload else {
        return None;
    };
    majority::voters_after(&authority.governance.as_ref()?.roster, change)
}

/// The command for the next step of a decided intent.
fn next(authority: &Authority, digest: &IntentDigest) -> Option<RawCommand> {
    match &authority.intents.get(digest)?.stage {
        IntentStage::Frozen => None,
        IntentStage::Authorized(permit) => Some(RawCommand::Prepare { intent_digest: *digest, capability_id: permit.capability.id() }),
        IntentStage::InTransaction(id) => match &authority.transactions.get(id)?.stage {
            TransactionStage::Prepared => Some(RawCommand::Commit(*id)),
            TransactionStage::Committed { .. } => Some(RawCommand::Activate(*id)),
        },
    }
}

/// Proposes every step of a decided intent that is due, in order. The outcome of a command arrives
/// after this node has applied it, so the next step can follow at once.
async fn propose_next_steps<E: Engine>(context: &NodeContext<E>, digest: IntentDigest) {
    for _ in 0..COMMANDS_MAX {
        let mut waiting = WaitingChange::default();
        while let Some(voters) = context.raft.read(|state| next_voters(&state.authority, &digest))
            && !waiting.is_safe(context, &voters, None).await
        {
            world::sleep(RETRY_PAUSE).await;
        }
        let command = context.raft.read(|state| {
            // `next` does not check that the step is due.
            decided_step(&state.authority, &digest)?;
            next(&state.authority, &digest)
        });
        let Some(command) = command else { return };
        if !propose(context, digest, &command).await {
            return;
        }
    }
}

/// Proposes a command and records a refusal. Returns whether the intent's next step can follow now.
async fn propose<E: Engine>(context: &NodeContext<E>, digest: IntentDigest, command: &RawCommand) -> bool {
    let proposed = context.raft.propose(Class::Client, command.to_canonical(), STEP_DEADLINE).await;
    match proposed.map(|it: Committed| it.outcome.reply) {
        Ok(Ok(accepted)) => {
            tracing::info!({ INTENT_ID } = %digest, ?accepted, "applied a step of the intent");
            return true;
        }
        // The previous step was in the same entry. The next entry can take this step.
        Ok(Err(Refusal::TooEarly)) => return true,
        Ok(Err(refusal)) => {
            tracing::warn!({ INTENT_ID } = %digest, %refusal, "the journal refused a step of the intent");
            context.progress.refused(&digest, refusal);
        }
        Err(ProposeError::NotLeader { .. }) => {}
        Err(error) => {
            tracing::warn!({ INTENT_ID } = %digest, %error, "a step of the intent has no outcome yet; trying again");
        }
    }
    false
}

#[cfg(test)]
mod tests;
