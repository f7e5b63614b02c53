//! Simulated *people*: an operator and a person who change the organism. They take each change from its proposal to its
//! effect, and continue until their [`Goal`] is reached.
//!
//! In a world without the real parties, people build the decision themselves (the upper path). With the real parties,
//! they only send its [`Basis`] to the leader (the lower path), which has to ask the real sentinel for its GREEN.
//!
//! ```text
//!   next step ─▶ propose ─▶ basis ─┬─▶ decide ─▶ prepare ─▶ commit ─────────────────────┬─▶ activate, or claim and report
//!                                  └─▶ send it to the leader, whose coordinator does that ┘
//! ```
//!
//! Like the coordinator, people propose commands directly inside the leader. They repeat the same bytes until the
//! journal answers. That is safe, because a repeated command gets its first answer again.

use std::sync::Arc;
use std::time::Duration;

use redlatch_base::Role;
use redlatch_base::world::{Monotonic, sleep};
use redlatch_journal::Authority;
use redlatch_journal::authority::{IntentStage, TransactionStage};
use redlatch_node::ingress::queue_class;
use redlatch_proto::v1::GateReceipts;
use redlatch_proto::v1::support_request::Support;
use redlatch_raft::proposal_queues::CommandClass;
use redlatch_types::command::{CommandKind, RawCommand};
use redlatch_types::event::Acceptance;
use redlatch_types::records::{
    ActionPayload, AuthorityVariant, CALLS, CallPayload, ExternalResource, GuardedCall, ResourceRef, Text,
};
use redlatch_types::{Bytes, Canonical, IntentDigest, MarkerNumber, TransactionId};

use super::Workload;
use super::coordinator::build_claim;
use crate::goals::{Goal, NextStep};
use crate::human_decisions::Basis;
use crate::organism::{PERSON, REPOSITORY, VERIFIERS};
use crate::process::Raft;
use crate::seed::Rng;
use crate::trace::Who;
use crate::world::{World, leader_of};

pub(super) const STEP_DEADLINE: Duration = Duration::from_secs(5);
/// Pause before a retry.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// How long an approval is submitted before the whole change is proposed again.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(20);

/// The name of the counter of reached goals.
const GOALS_REACHED: &str = "goals";

impl Workload {
    /// Gives people a goal. They may work on several goals at once. If two changes conflict, the later one
    /// starts again.
    pub fn goal(&self, world: &World, goal: Goal) {
        let number = {
            let mut inner = self.lock();
            inner.goals_set += 1;
            inner.goals_set
        };
        let rng = self.rng(&format!("wish {number}"));
        world.spawn(work_on_goal(self.clone(), goal, rng));
    }

    /// Number of goals that are not reached yet.
    pub fn open_goals(&self) -> u64 {
        let inner = self.lock();
        inner.goals_set - inner.counts.of(GOALS_REACHED)
    }

    /// Asks `next_step` for the next change, and carries that change out, until `next_step` returns `Done`.
    pub(super) async fn change_until_done(&self, next_step: impl Fn(&Authority) -> NextStep, rng: &mut Rng) {
        loop {
            let leader = self.confirmed_leader().await;
            let changed = match leader.map(|raft| raft.read(|state| next_step(&state.authority))) {
                Some(NextStep::Done) => return,
                Some(NextStep::Change(payload)) => self.try_change(payload, rng).await,
                Some(NextStep::Key(confirmed)) if self.context.parties.get().is_none() => {
                    self.propose_until_answered(*confirmed).await.map(|_| ())
                }
                // Wait for a leader or for another process. Real verifiers confirm their key themselves.
                Some(NextStep::Key(_) | NextStep::Wait) | None => None,
            };
            if changed.is_none() {
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Proposes the first change towards a goal, and waits until all verifiers advise on it. No person decides it.
    pub async fn propose_until_advised(&self, goal: Goal) -> IntentDigest {
        let mut rng = self.rng("advice");
        let nodes = self.nodes(Role::Client, PERSON, None);
        let intent = loop {
            if let Some(intent) = self.freeze_change(goal, &mut rng).await {
                break intent;
            }
            sleep(RETRY_PAUSE).await;
        };
        loop {
            let progress = nodes.progress(intent, STEP_DEADLINE).await;
            if progress.is_ok_and(|it| it.advice.len() == VERIFIERS.len()) {
                return intent;
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// A person approves a guarded call on a resource of its own. Returns when the call is committed.
    pub async fn commit_call(&self, rng: &mut Rng) -> IntentDigest {
        loop {
            let payload = new_call(CALLS, rng);
            if let Some(intent) = self.propose_change(payload, rng).await
                && self.carry_out(intent, rng).await.is_some()
            {
                return intent;
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Freezes the next change towards a goal. `None` if no change is due, or if the journal refuses it.
    pub(super) async fn freeze_change(&self, goal: Goal, rng: &mut Rng) -> Option<IntentDigest> {
        let organism = &self.context.organism;
        let step = self.read_state(|state| Some(goal.next_step(organism, state)))?;
        let NextStep::Change(payload) = step else {
            return None;
        };
        self.propose_change(payload, rng).await
    }

    /// Freezes a change. `None` if the journal refuses it.
    pub(super) async fn propose_change(&self, payload: ActionPayload, rng: &mut Rng) -> Option<IntentDigest> {
        let organism = &self.context.organism;
        let proposal = self.read_state(|state| Some(organism.propose_change(state, payload, rng)))?;
        match self.propose_until_answered(proposal).await? {
            Acceptance::Frozen(intent) => Some(intent),
            _ => None,
        }
    }

    /// Returns the leader, once it has confirmed that its state is no older than this call. Without that, the stale
    /// state of a deposed leader could wrongly show that nothing is left to do.
    async fn confirmed_leader(&self) -> Option<Raft> {
        let (_, raft) = leader_of(self.machines.iter())?;
        raft.read_point(STEP_DEADLINE).await.ok()?;
        Some(raft)
    }

    /// Waits until `find` finds something in a state that is no older than this call.
    pub(super) async fn wait_for<T>(&self, mut find: impl FnMut(&Authority) -> Option<T>) -> T {
        loop {
            let leader = self.confirmed_leader().await;
            if let Some(found) = leader.and_then(|raft| raft.read(|it| find(&it.authority))) {
                return found;
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Freezes a change, decides it and puts it into effect. `None` if a step was refused.
    pub(super) async fn try_change(&self, payload: ActionPayload, rng: &mut Rng) -> Option<()> {
        let intent = self.propose_change(payload, rng).await?;
        self.carry_out(intent, rng).await
    }

    /// Decides a frozen intent and puts it into effect. `None` if a step was refused.
    pub(super) async fn carry_out(&self, intent: IntentDigest, rng: &mut Rng) -> Option<()> {
        let basis = self.basis(intent, rng).await?;
        let (transaction, marker) = if self.context.parties.get().is_some() {
            self.submit_basis(intent, basis).await?
        } else {
            self.decide_and_commit(intent, basis, rng).await?
        };
        self.take_effect(intent, transaction, marker).await
    }

    /// What the decision on an intent rests on: votes, receipts or a person's approval.
    pub(super) async fn basis(&self, intent: IntentDigest, rng: &mut Rng) -> Option<Basis> {
        let organism = &self.context.organism;
        let frozen = self.read_state(|state| Some(state.intents.get(&intent)?.intent.clone()))?;
        match frozen.required_authority_variant {
            AuthorityVariant::AgentQuorum => Some(Basis::Votes),
            AuthorityVariant::Policy => {
                let candidate = frozen.candidate_digest?;
                Some(Basis::Receipts(vec![organism.gate_receipt(candidate)]))
            }
            AuthorityVariant::Human => {
                let ask = |state: &Authority| Some(organism.ask_challenge(state, PERSON, intent, rng));
                let question = self.read_state(ask)?;
                let Acceptance::ChallengeIssued(challenge) = self.propose_until_answered(question).await? else {
                    return None;
                };
                let approval = self.read_state(|state| organism.approve(state, challenge))?;
                Some(Basis::Approval(approval))
            }
        }
    }

    /// Has the journal record a person's approval. Does nothing for another basis. `None` if the journal refuses the
    /// approval.
    pub(super) async fn record_approval(&self, basis: &Basis) -> Option<()> {
        if let Basis::Approval(approval) = basis {
            self.propose_until_answered(RawCommand::RecordApproval(Box::new(approval.clone()))).await?;
        }
        Some(())
    }

    /// Decides, prepares and commits an intent.
    async fn decide_and_commit(
        &self,
        intent: IntentDigest,
        basis: Basis,
        rng: &mut Rng,
    ) -> Option<(TransactionId, MarkerNumber)> {
        let organism = &self.context.organism;
        self.record_approval(&basis).await?;
        let decision = self.read_state(|state| organism.decide(state, intent, basis, rng))?;
        let Acceptance::Authorized(capability) = self.propose_until_answered(decision).await? else {
            return None;
        };
        let prepare = RawCommand::Prepare { intent_digest: intent, capability_id: capability };
        let Acceptance::Prepared(transaction) = self.propose_until_answered(prepare).await? else {
            return None;
        };
        match self.propose_until_answered(RawCommand::Commit(transaction)).await? {
            Acceptance::Committed(marker) => Some((transaction, marker)),
            _ => None,
        }
    }

    /// Sends the basis of a decision to the leader until the marker is written. Returns the transaction and the marker.
    ///
    /// Gives up with `None` if the basis is refused, or after `CHANGE_TIMEOUT`. The timeout is needed because a
    /// sentinel that has withheld its GREEN for an intent never changes its mind.
    async fn submit_basis(&self, intent: IntentDigest, basis: Basis) -> Option<(TransactionId, MarkerNumber)> {
        let nodes = self.nodes(Role::Client, PERSON, None);
        let support = support(intent, &basis);
        let begun = Monotonic::now();
        while begun.elapsed() < CHANGE_TIMEOUT {
            let mut refused = false;
            if let Some(support) = &support {
                let answer = nodes.support(support.clone(), STEP_DEADLINE).await;
                refused = answer.is_ok_and(|it| !it.refusal.is_empty());
            }
            sleep(RETRY_PAUSE).await;
            let marker = self.read_state(|state| marker(state, &intent));
            // A refusal is normal once the intent is decided. Before that, it means that another approval
            // came first.
            if marker.is_some() || refused && self.read_state(|it| is_undecided(it, &intent)).is_some() {
                return marker;
            }
        }
        None
    }

    /// Puts a committed intent into effect. A change of the organism is activated. Calls and promoted manifests are
    /// left to the effectors, and a landing to the real gate if it runs. This function claims and reports any other
    /// effect.
    async fn take_effect(&self, intent: IntentDigest, transaction: TransactionId, marker: MarkerNumber) -> Option<()> {
        let organism = &self.context.organism;
        let frozen = self.read_state(|state| Some(state.intents.get(&intent)?.intent.clone()))?;
        let payload = &frozen.payload;
        // Effectors carry these out.
        if payload.call().is_some() || frozen.promoted_manifest().is_some() {
            return Some(());
        }
        if payload.land().is_some() && self.context.parties.get().is_some() {
            self.wait_until_landed(&payload.resource()).await;
            return Some(());
        }
        let Some((_, head)) = payload.old_and_new_head() else {
            let activate = RawCommand::Activate(transaction);
            return self.propose_until_answered(activate).await.map(|_| ());
        };
        let claim = build_claim(&payload.resource(), transaction, marker);
        self.propose_until_answered(organism.claim(&claim)).await?;
        let report = organism.report(&claim, marker, head.clone());
        self.propose_until_answered(report).await.map(|_| ())
    }

    /// Waits until the gate has made and reported the pending effect on this resource.
    async fn wait_until_landed(&self, resource: &ResourceRef) {
        let begun = Monotonic::now();
        let has_pending_effect = |state: &Authority| Some(state.resources.get(&resource.id())?.reserved_by.is_some());
        while begun.elapsed() < CHANGE_TIMEOUT && self.read_state(has_pending_effect) != Some(false) {
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Reads the state of the node that claims to lead.
    pub(super) fn read_state<T>(&self, read_state: impl FnOnce(&Authority) -> Option<T>) -> Option<T> {
        let (_, raft) = leader_of(self.machines.iter())?;
        raft.read(|state| read_state(&state.authority))
    }

    /// Proposes a command until the journal answers. `None` if the journal refuses it.
    pub(super) async fn propose_until_answered(&self, command: RawCommand) -> Option<Acceptance> {
        let command = command.to_canonical();
        let class = CommandKind::peek(&command).map_or(CommandClass::Client, queue_class);
        loop {
            if let Some((_, raft)) = leader_of(self.machines.iter())
                && let Ok(committed) = raft.propose(class, command.clone(), STEP_DEADLINE).await
            {
                let refused = |refusal| {
                    let what = format_args!("the journal refuses a proposal: {refusal}");
                    self.context.note(Who::World, what);
                };
                return committed.outcome.reply.map_err(refused).ok();
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// A guarded call on a new resource with this prefix.
pub(super) fn new_call(prefix: &str, rng: &mut Rng) -> ActionPayload {
    let resource = ExternalResource {
        realm: REPOSITORY.parse().expect("a name"),
        path: Text::lossy(&format!("{prefix}{}", rng.digest())),
    };
    let call = GuardedCall::new("deploy".parse().expect("a name"), rng.digest(), Vec::new(), Vec::new());
    ActionPayload::Call(Box::new(CallPayload::new(resource, Bytes::default(), call)))
}

/// Works on a goal until it is reached, even after the workload has stopped.
async fn work_on_goal(load: Workload, goal: Goal, mut rng: Rng) {
    let organism = Arc::clone(&load.context.organism);
    load.change_until_done(|state| goal.next_step(&organism, state), &mut rng).await;
    let what = format_args!("people have reached the goal: {goal}");
    load.context.note(Who::World, what);
    load.count(GOALS_REACHED);
}

/// Converts a basis into the message for the leader. `None` for votes, which the leader collects itself.
fn support(intent: IntentDigest, basis: &Basis) -> Option<Support> {
    match basis {
        Basis::Approval(approval) => Some(Support::Approval(approval.to_canonical())),
        Basis::Receipts(receipts) => Some(Support::Receipts(GateReceipts {
            intent_digest: intent.0.0.to_vec(),
            receipts: receipts.iter().map(Canonical::to_canonical).collect(),
        })),
        Basis::Votes => None,
    }
}

/// The marker of an intent, if it is committed.
fn marker(state: &Authority, intent: &IntentDigest) -> Option<(TransactionId, MarkerNumber)> {
    let IntentStage::InTransaction(id) = state.intents.get(intent)?.stage else {
        return None;
    };
    match &state.transactions.get(&id)?.stage {
        TransactionStage::Committed { marker, .. } => Some((id, marker.marker)),
        TransactionStage::Prepared => None,
    }
}

/// Returns `Some` if the intent is frozen and still waits for its decision.
pub(super) fn is_undecided(state: &Authority, intent: &IntentDigest) -> Option<()> {
    (state.intents.get(intent)?.stage == IntentStage::Frozen).then_some(())
}
