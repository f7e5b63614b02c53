//! Executes rollback orders. If a stop revokes a landing, the journal orders the gate to move the ref back.
//!
//! ```text
//!   ask every voter ─▶ orders that a majority reports ─▶ check the receipt of each order
//!      ─▶ move the ref back by compare-and-swap ─▶ report the signed outcome
//! ```
//!
//! The gate stores no progress. An order stays open until the journal has its outcome. A gate that
//! was killed between move and report sees from the ref that the move is done, and reports it.

use std::collections::BTreeSet;
use std::time::Duration;

use redlatch_base::key_value::Store;
use redlatch_link::nodes::OpenRollback;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::{EffectOutcome, OutcomeKind, RollbackOrder, RollbackPlan, Text};
use redlatch_types::{Bytes, Envelope, Refusal};

use crate::gate::Gate;
use crate::refusal::{GateError, GateRefusal};
use crate::repository::RefStore;
use crate::rollbacks;
use crate::rules::rollback_step::{RollbackStep, fence_for_rollback, is_for_gate, reason, rollback_step};
use crate::state::GateState;

/// How often the gate tries to move a ref that another process moves at the same time.
const MOVE_ATTEMPTS_MAX: usize = 3;

impl Gate {
    /// Asks the voters for the open rollback orders of this gate. Returns the latest effect first.
    ///
    /// # Errors
    /// [`GateError::Unavailable`] if no majority of the voters answers in time.
    pub async fn rollbacks(&self) -> Result<Vec<OpenRollback>, GateError> {
        self.wait_for_rollbacks(Duration::ZERO).await
    }

    /// Like [`Gate::rollbacks`]. But a voter that has no open order may delay its answer until its next journal entry,
    /// for at most `wait`.
    pub async fn wait_for_rollbacks(&self, wait: Duration) -> Result<Vec<OpenRollback>, GateError> {
        let mut orders = self.wait_for_orders(wait).await?;
        // This subject may also execute effects in other repositories.
        orders.retain(|rollback| is_for_gate(&self.parts.identity, &rollback.order));
        Ok(orders)
    }

    /// The open rollback orders of this gate's subject, in all realms.
    pub(crate) async fn orders(&self) -> Result<Vec<OpenRollback>, GateError> {
        self.wait_for_orders(Duration::ZERO).await
    }

    async fn wait_for_orders(&self, wait: Duration) -> Result<Vec<OpenRollback>, GateError> {
        let voters = self.roster_view.voters.keys();
        let majority = self.roster().majority();
        let voters = voters.map(String::as_str);
        let subject = &self.parts.identity.subject;
        let within = self.parts.time_limits.freshness;
        let nodes = &self.roster_view.nodes;
        let questions = Vec::from_iter(voters.map(|name| nodes.wait_for_rollbacks(name, subject, wait, within)));
        let request = rollbacks::agreed_orders(questions.into_iter(), majority, within.saturating_add(wait));
        let voter_count = self.roster_view.voters.len();
        request.await.map_err(|error| error.to_gate_error(voter_count, "what the executor must undo"))
    }

    /// Checks the receipt of a rollback order. Returns the number of the history that contains the order.
    async fn history_of(&self, order: &RollbackOrder) -> Result<u64, GateError> {
        let unproven = GateRefusal::OrderNotProven;
        let proven = self.fetch_proven_event(order.transaction_id, &unproven).await?;
        let is_ours = proven.origin().organism == self.parts.identity.organism;
        match proven.event() {
            Event::RollbackOrdered { order: found } if **found == *order && is_ours => Ok(proven.origin().history),
            _ => Err(unproven.into()),
        }
    }

    /// Reports the outcome of a rollback, and the resource's current `head`. The inner `Result` is the journal's
    /// answer.
    pub(crate) async fn report_rollback(
        &self,
        order: &RollbackOrder,
        outcome: OutcomeKind,
        head: Vec<u8>,
        detail: &str,
    ) -> Result<Result<Acceptance, Refusal>, GateError> {
        self.submit_outcome(&EffectOutcome {
            transaction_id: order.transaction_id,
            marker: order.marker,
            claim_digest: order.digest(),
            outcome,
            detail: Text::lossy(detail),
            observed_head: Bytes(head),
            result: None,
        })
        .await
    }

    /// Signs an outcome for the current organism epoch, and submits it.
    pub(crate) async fn submit_outcome(
        &self,
        record: &EffectOutcome,
    ) -> Result<Result<Acceptance, Refusal>, GateError> {
        let envelope = Envelope::sign(self.fetch_scope().await?, &self.parts.key, record);
        self.submit(RawCommand::ReportOutcome(envelope)).await
    }
}

/// Whether any of these rollbacks needs a move or a new report, judged by the current refs.
pub fn is_due(repository: &impl RefStore, open: &[OpenRollback]) -> Result<bool, GateError> {
    for rollback in open {
        let next = inspect(repository, &rollback.order)?.next;
        if last_reported(rollback) != Some(next) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The outcome that the executor has already reported, as a step.
fn last_reported(rollback: &OpenRollback) -> Option<RollbackStep> {
    rollback.answer.parse().ok().map(RollbackStep::Ended)
}

/// A ref's current commit, and the step of its rollback that follows from it.
struct RollbackState {
    next: RollbackStep,
    tip: Vec<u8>,
}

/// Reads the order's ref. For a symbolic ref, the next step is to report an unknown outcome, which leaves it to people.
fn inspect(repository: &impl RefStore, order: &RollbackOrder) -> Result<RollbackState, GateError> {
    let Some(git) = order.resource.git_ref() else {
        return Err(GateRefusal::IntentMismatch.into());
    };
    match repository.tip(&git.reference) {
        Ok(tip) => Ok(RollbackState { next: next_step(repository, order, &tip)?, tip }),
        Err(GateError::Refused(GateRefusal::AliasRef)) => {
            Ok(RollbackState { next: RollbackStep::Ended(OutcomeKind::OutcomeUnknown), tip: Vec::new() })
        }
        Err(other) => Err(other),
    }
}

/// Like `rollback_step`, with two additions. For a revert, commits with the same files count as equal.
/// And a rollback fails if this repository cannot execute the order's plan.
fn next_step(repository: &impl RefStore, order: &RollbackOrder, tip: &[u8]) -> Result<RollbackStep, GateError> {
    let mut tip = tip;
    // A revert adds a new commit. So after a later landing was reverted, the tip is not this landing's
    // commit, but has its files. Treat such a tip as the order's commit that has the same files.
    if order.plan == RollbackPlan::Revert && tip != order.new.0 && !tip.is_empty() && !order.old.0.is_empty() {
        for commit in [&order.old.0, &order.new.0] {
            if repository.has_same_files(tip, commit)? {
                tip = commit;
                break;
            }
        }
    }
    Ok(match rollback_step(order, tip) {
        RollbackStep::MoveBack if order.plan != repository.plan() => RollbackStep::Ended(OutcomeKind::Failed),
        step => step,
    })
}

/// Executes every rollback that it can, in the order of `open`, and reports the outcomes.
/// Returns how many effects are not undone.
///
/// # Errors
/// The first [`GateError`], after it has tried all orders. The next call tries the failed ones
/// again.
pub(crate) async fn undo_all(
    gate: &Gate,
    repository: &impl RefStore,
    state: &GateState<impl Store>,
    open: &[OpenRollback],
) -> Result<usize, GateError> {
    // Skip refs that have an open claim: the claim's push may still move them.
    let claims = state.claims()?;
    let busy = |order: &RollbackOrder| {
        let resource = order.resource.id();
        claims.iter().any(|it| it.claim.resource_id == resource)
    };
    let mut not_undone = 0;
    let mut failure = None;
    // The resources on which a rollback has ended with an error. Their other reverts must wait. A revert
    // compares only files, so an earlier landing could look undone while a later landing is not undone yet.
    let mut interrupted = BTreeSet::new();
    for rollback in open {
        let resource = rollback.order.resource.id();
        let must_wait = rollback.order.plan == RollbackPlan::Revert && interrupted.contains(&resource);
        if busy(&rollback.order) || must_wait {
            not_undone += 1;
            continue;
        }
        match undo_one(gate, repository, state, rollback).await {
            Ok(is_undone) => not_undone += usize::from(!is_undone),
            Err(error) => {
                interrupted.insert(resource);
                failure = failure.or(Some(error));
            }
        }
    }
    failure.map_or(Ok(not_undone), Err)
}

/// Undoes one effect. Returns whether it is undone and the journal knows it.
async fn undo_one(
    gate: &Gate,
    repository: &impl RefStore,
    state: &GateState<impl Store>,
    rollback: &OpenRollback,
) -> Result<bool, GateError> {
    let order = &rollback.order;
    let RollbackState { mut next, mut tip } = inspect(repository, order)?;
    // This outcome is reported already, and the order is still open. There is nothing new to report.
    if last_reported(rollback) == Some(next) {
        return Ok(false);
    }
    let history = gate.history_of(order).await?;
    let resource = order.resource.id();
    for _ in 0..MOVE_ATTEMPTS_MAX {
        if next != RollbackStep::MoveBack {
            break;
        }
        if let Some(accepted_move) = fence_for_rollback(order, history, state.accepted_move(&resource)?.as_ref()) {
            state.accept_move(&resource, &accepted_move)?;
        }
        repository.swap(order)?;
        RollbackState { next, tip } = inspect(repository, order)?;
    }
    let RollbackStep::Ended(outcome) = next else {
        return Err(GateError::Unavailable("ref_busy: another process keeps moving the ref".into()));
    };
    let detail = reason(order, outcome, &tip);
    match gate.report_rollback(order, outcome, tip, &detail).await? {
        Ok(_) => {
            gate.notify(&format!("rollback of {} for latch {}: {outcome}", order.resource, order.latch_epoch));
            Ok(outcome == OutcomeKind::Done)
        }
        // A person has already reported an outcome, or a reset has ended the latch.
        Err(Refusal::UnknownTransaction) => Ok(true),
        Err(refusal) => Err(refusal.into()),
    }
}
