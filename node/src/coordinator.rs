//! The coordinator, a background task that works while this node leads. It proposes the next command for every
//! intent that has not ended.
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
//! persons decide, it also asks the verifiers for their advice. What it records in [`DecisionProgress`] is
//! only shown to people, and is deleted when this node stops leading.

mod advice;
mod approvals;
mod ballot;
mod confirmations;
mod hints;
mod inputs;
mod parties;
mod progress;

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
use redlatch_raft::proposal_queues::{CommandClass, CommittedCommand, ProposeError};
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
pub(crate) use inputs::DecisionInputs;
pub(crate) use parties::{DecisionParty, PartyClients, WitnessAnswer};
pub(crate) use progress::{DecisionProgress, counted_vote, unopened_vote};

/// How often the state is checked while no entry is applied and no step ends.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Time limit for one step.
const STEP_DEADLINE: Duration = Duration::from_secs(10);
/// Pause before a step is retried after a refusal, or after an attempt without an outcome.
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// Most decisions in progress. Ballots on day-to-day work, which can take minutes, are counted apart from all other
/// steps. The steps of a decided intent start even beyond this limit.
const RUNNING_STEPS_MAX: usize = 32;
/// Most commands that one task proposes after a decision: PREPARE, COMMIT, Activate, and one of them
/// again if it came too early.
const COMMANDS_MAX: usize = 4;

/// The next step of an intent that the coordinator must take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DueStep {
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

impl DueStep {
    /// Whether this is the step that decides the intent.
    fn decides(self) -> bool {
        matches!(self, DueStep::Ballot | DueStep::Approvals(_))
    }
}

/// The running step of an intent.
struct RunningStep {
    due: DueStep,
    is_work_ballot: bool,
    task: JoinHandle<()>,
    /// Set once the step has ended, with any outcome.
    ended: Arc<AtomicBool>,
}

/// The steps that wait for their next try, and since when.
type PausedSteps = BTreeMap<IntentDigest, (DueStep, Monotonic)>;

/// A guard that is dropped at the end of a step. It sets `ended` and wakes the coordinator, so the next step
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
    let mut running: BTreeMap<IntentDigest, RunningStep> = BTreeMap::new();
    let mut paused = PausedSteps::new();
    let mut advice = AdviceRequests::default();
    let mut hints = hints::PrefetchHints::default();
    let wake = Arc::new(Notify::new());
    loop {
        applied_positions.borrow_and_update();
        if context.raft.leads() {
            stop_ended_ballots(&context, &mut running);
            start_due_steps(&context, &parties, &mut running, &mut paused, &wake);
            advice.start_due(&context, &parties);
            let due_hints =
                context.raft.read(|state| hints.take_due(&state.authority, &parties.repositories_with_packs()));
            due_hints.iter().for_each(|hint| parties.prefetch(hint));
        } else if !running.is_empty() || !paused.is_empty() || !advice.is_empty() {
            // This node has stopped leading, so drop all work.
            advice.stop();
            running.values().for_each(|it| it.task.abort());
            running.clear();
            paused.clear();
            context.progress.forget();
            context.decision_inputs().forget();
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
fn stop_ended_ballots<E: Engine>(context: &NodeContext<E>, running: &mut BTreeMap<IntentDigest, RunningStep>) {
    let ended: Vec<IntentDigest> = context.raft.read(|state| {
        let deciding = running.iter().filter(|(_, it)| it.due.decides());
        let ended = deciding.filter(|(digest, _)| has_ended(&state.authority, digest));
        ended.map(|(digest, _)| *digest).collect()
    });
    for digest in ended {
        if let Some(step) = running.remove(&digest) {
            step.task.abort();
        }
    }
}

/// Whether an intent has ended, or has expired without a decision.
fn has_ended(authority: &Authority, digest: &IntentDigest) -> bool {
    let now = authority.clock.state_time;
    let live = authority.intents.get(digest);
    live.is_none_or(|tracked| tracked.stage == IntentStage::Frozen && tracked.intent.expires_at <= now)
}

/// Starts all steps that are due and not running.
fn start_due_steps<E: Engine>(
    context: &Arc<NodeContext<E>>,
    parties: &Arc<PartyClients>,
    running: &mut BTreeMap<IntentDigest, RunningStep>,
    paused: &mut PausedSteps,
    wake: &Arc<Notify>,
) {
    // Look for ended steps before the state is read. The state then includes what they have done.
    let mut ended = BTreeMap::new();
    running.retain(|digest, step| {
        let has_ended = step.ended.load(Ordering::Acquire);
        if has_ended {
            ended.insert(*digest, step.due);
        }
        !has_ended
    });
    let due = context.raft.read(|state| {
        let mut inputs = context.decision_inputs();
        inputs.prune(&state.authority);
        find_due_steps(&state.authority, &inputs)
    });
    update_pauses(paused, ended, &due);
    for (digest, due) in due {
        let is_undecidable = due.decides() && context.progress.is_over(&digest);
        let is_busy = running.contains_key(&digest) || paused.contains_key(&digest);
        if is_undecidable || is_busy {
            continue;
        }
        let is_work_ballot = due == DueStep::Ballot
            && context.raft.read(|state| {
                let live = state.authority.intents.get(&digest);
                live.is_some_and(|it| it.intent.action.is_operational())
            });
        let same_kind = running.values().filter(|step| step.is_work_ballot == is_work_ballot);
        if due.decides() && same_kind.count() >= RUNNING_STEPS_MAX {
            continue;
        }
        let context = Arc::clone(context);
        let parties = Arc::clone(parties);
        let ended = Arc::new(AtomicBool::new(false));
        let signal = EndSignal { ended: Arc::clone(&ended), wake: Arc::clone(wake) };
        let task = world::spawn(async move {
            let _signal = signal;
            match due {
                DueStep::Ballot => ballot::run(Arc::clone(&context), parties, digest).await,
                DueStep::Approvals(variant) => {
                    approvals::run(Arc::clone(&context), parties, digest, variant).await;
                }
                DueStep::Prepare | DueStep::Commit | DueStep::Activate => {}
            }
            // This does nothing if the intent is still undecided.
            propose_next_steps(&context, digest).await;
        });
        running.insert(digest, RunningStep { due, is_work_ballot, task, ended });
    }
}

/// Pauses each step whose task has ended while the step is still due. The pause lasts for `RETRY_PAUSE`, or until
/// another step of the intent is due.
fn update_pauses(
    paused: &mut PausedSteps,
    ended: BTreeMap<IntentDigest, DueStep>,
    due: &BTreeMap<IntentDigest, DueStep>,
) {
    let ended = ended.into_iter();
    paused.extend(ended.map(|(digest, step)| (digest, (step, Monotonic::now()))));
    paused.retain(|digest, (step, since)| due.get(digest) == Some(&*step) && since.elapsed() < RETRY_PAUSE);
}

/// The next step of every live intent. Leaves out intents that wait for a caller, an executor, time, or the
/// raise of a held organism's level.
fn find_due_steps(authority: &Authority, inputs: &DecisionInputs) -> BTreeMap<IntentDigest, DueStep> {
    let now = authority.clock.state_time;
    // If the boot policy refuses this node's build, skip external actions, but still advance changes of the organism.
    // Otherwise persons could neither reset a stop nor add the build to the roster.
    let is_build_refused = builds::refuses_node(authority, build_id());
    let live = authority
        .unfinished_intents()
        .filter(|(_, tracked)| !(is_build_refused && tracked.intent.action.is_external()));
    live.filter_map(|(digest, tracked)| {
        let due = match &tracked.stage {
            IntentStage::Frozen
                if tracked.intent.expires_at <= now || held_work::delays_decision(authority, tracked) =>
            {
                None
            }
            IntentStage::Frozen => decision_step(authority, inputs, digest, &tracked.intent),
            IntentStage::Authorized(_) | IntentStage::InTransaction(_) => decided_step(authority, digest),
        };
        Some((*digest, due?))
    })
    .collect()
}

/// The next step of a decided intent. `None` if it is undecided, or waits for an executor or time.
fn decided_step(authority: &Authority, digest: &IntentDigest) -> Option<DueStep> {
    let now = authority.clock.state_time;
    let live = authority.intents.get(digest)?;
    match &live.stage {
        IntentStage::Frozen => None,
        IntentStage::Authorized(permit) => (permit.capability.expires_at > now).then_some(DueStep::Prepare),
        IntentStage::InTransaction(id) => transaction_step(authority, id, &live.intent),
    }
}

/// How to decide an intent. `None` while approvals or receipts are missing.
fn decision_step(
    authority: &Authority,
    inputs: &DecisionInputs,
    digest: &IntentDigest,
    intent: &Intent,
) -> Option<DueStep> {
    let variant = intent.required_authority_variant;
    let enough = match variant {
        AuthorityVariant::AgentQuorum => return Some(DueStep::Ballot),
        // A review only collects approvals, and is never decided.
        AuthorityVariant::Human if intent.is_review() => false,
        AuthorityVariant::Human => inputs.approvers(authority, digest) as u64 >= authority.approvals_needed(*digest),
        AuthorityVariant::Policy => !inputs.receipts(digest).is_empty(),
    };
    enough.then_some(DueStep::Approvals(variant))
}

/// The next step after PREPARE: COMMIT, and then the activation if the intent changes the organism. `None` if neither
/// is due.
fn transaction_step(authority: &Authority, id: &TransactionId, intent: &Intent) -> Option<DueStep> {
    match &authority.transactions.get(id)?.stage {
        TransactionStage::Prepared => Some(DueStep::Commit),
        TransactionStage::Committed { marker, effect: EffectStage::Unclaimed } => {
            let now = authority.clock.state_time;
            let due = !intent.action.is_external()
                && intent.payload.activates_at() <= now
                && now < marker.effect_deadline
                && !is_blocked(authority, id);
            due.then_some(DueStep::Activate)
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
fn next_command(authority: &Authority, digest: &IntentDigest) -> Option<RawCommand> {
    match &authority.intents.get(digest)?.stage {
        IntentStage::Frozen => None,
        IntentStage::Authorized(permit) => {
            Some(RawCommand::Prepare { intent_digest: *digest, capability_id: permit.capability.id() })
        }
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
            // `next_command` does not check that the step is due.
            decided_step(&state.authority, &digest)?;
            next_command(&state.authority, &digest)
        });
        let Some(command) = command else { return };
        if !propose(context, digest, &command).await {
            return;
        }
    }
}

/// Proposes a command and records a refusal. Returns whether the intent's next step can follow now.
async fn propose<E: Engine>(context: &NodeContext<E>, digest: IntentDigest, command: &RawCommand) -> bool {
    let proposed = context.raft.propose(CommandClass::Client, command.to_canonical(), STEP_DEADLINE).await;
    match proposed.map(|it: CommittedCommand| it.outcome.reply) {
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
