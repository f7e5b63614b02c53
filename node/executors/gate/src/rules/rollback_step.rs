//! Decides the next step of a rollback. A stop can demand that a landing be undone. The
//! journal then orders the gate to move the ref back. The gate reports the landing as undone only
//! if the ref has its old commit again.

use redlatch_types::records::{OutcomeKind, RollbackOrder, RollbackPlan};

use super::binding::GateIdentity;
use super::token::{AcceptedMove, FencingToken};

/// The next step of a rollback.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RollbackStep {
    /// Move the ref back, by compare-and-swap.
    MoveBack,
    /// Report this outcome. The gate does not move the ref.
    Ended(OutcomeKind),
}

/// Returns the next step if the ref has the commit `tip`. Empty bytes mean that the ref does not
/// exist. After [`OutcomeKind::Failed`], the journal keeps the ref stopped for people to repair.
pub fn rollback_step(order: &RollbackOrder, tip: &[u8]) -> RollbackStep {
    if tip == order.old.0 {
        // The ref was moved back already, or the push never moved it.
        return RollbackStep::Ended(OutcomeKind::Done);
    }
    match order.plan {
        RollbackPlan::MoveRefBack if tip == order.new.0 => RollbackStep::MoveBack,
        // A revert cannot undo the creation of a branch, because a forge does not delete a protected branch.
        RollbackPlan::Revert if tip == order.new.0 && !order.old.0.is_empty() => RollbackStep::MoveBack,
        // Either the ref has moved on, or the plan leaves it to people.
        RollbackPlan::MoveRefBack | RollbackPlan::Revert | RollbackPlan::FreezeRef => {
            RollbackStep::Ended(OutcomeKind::Failed)
        }
    }
}

/// Explains to people why a rollback has this outcome. There is no text for a failed attempt to
/// move the ref: the gate then reports no outcome, and tries again.
pub fn reason(order: &RollbackOrder, outcome: OutcomeKind, tip: &[u8]) -> String {
    let landed = hex::encode(&order.new.0);
    match outcome {
        OutcomeKind::Done if tip != order.old.0 => "the ref has the same files as before the landing".to_owned(),
        OutcomeKind::Done => "the ref has the same commit as before the landing".to_owned(),
        OutcomeKind::OutcomeUnknown => "the ref is a symbolic ref; it is frozen".to_owned(),
        OutcomeKind::Failed if tip == order.new.0 => {
            format!("the rollback plan `{}` does not move the ref; it is frozen", order.plan.word())
        }
        OutcomeKind::Failed if tip.is_empty() => {
            format!("the ref was deleted after it had moved to {landed}; it is frozen")
        }
        OutcomeKind::Failed => format!("the ref moved on from {landed} to {}; it is frozen", hex::encode(tip)),
    }
}

/// Whether the order is for this gate and its repository.
pub fn is_for_gate(identity: &GateIdentity, order: &RollbackOrder) -> bool {
    let git = order.resource.git_ref();
    git.is_some_and(|git_ref| git_ref.repository == identity.repository)
        && order.executor_subject_id == identity.subject
}

/// Returns the record that the gate must store before it moves the ref back. The record raises the
/// ref's fencing token, so that no earlier marker can move the ref again. Returns `None` if the
/// gate has already accepted this token or a later one.
pub fn fence_for_rollback(order: &RollbackOrder, history: u64, last: Option<&AcceptedMove>) -> Option<AcceptedMove> {
    let token = FencingToken { history, marker: order.marker };
    last.is_none_or(|last| last.token < token).then(|| AcceptedMove {
        token,
        intent: order.intent_digest,
        old: order.new.clone(),
        new: order.old.clone(),
    })
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::{GitRef, ResourceRef, Text};
    use redlatch_types::{Bytes, Digest, IntentDigest, LatchNumber, MarkerNumber, OrganismId, TransactionId};

    use super::*;
    use crate::refusal::GateRefusal;
    use crate::rules::token::check_token;

    fn order(plan: RollbackPlan) -> RollbackOrder {
        RollbackOrder {
            transaction_id: TransactionId(Digest::of(b"rollback")),
            marker: MarkerNumber(9),
            latch_epoch: LatchNumber(1),
            compensates: TransactionId(Digest::of(b"landing")),
            compensated_marker: MarkerNumber(5),
            intent_digest: IntentDigest(Digest::of(b"intent")),
            executor_subject_id: "gate".parse().unwrap(),
            plan,
            resource: ResourceRef::GitRef(GitRef {
                repository: "repo".parse().unwrap(),
                reference: Text::lossy("refs/heads/main"),
            }),
            old: Bytes(vec![1; 20]),
            new: Bytes(vec![2; 20]),
        }
    }

    fn identity() -> GateIdentity {
        GateIdentity {
            organism: OrganismId(Digest::ZERO),
            repository: "repo".parse().unwrap(),
            subject: "gate".parse().unwrap(),
        }
    }

    #[test]
    fn reports_a_rollback_as_done_only_at_the_old_head() {
        use OutcomeKind::{Done, Failed};
        let (old, new, other) = ([1; 20], [2; 20], [3; 20]);
        let table: [(RollbackPlan, &[u8], RollbackStep); 7] = [
            (RollbackPlan::MoveRefBack, &new, RollbackStep::MoveBack),
            (RollbackPlan::MoveRefBack, &old, RollbackStep::Ended(Done)),
            (RollbackPlan::MoveRefBack, &other, RollbackStep::Ended(Failed)),
            (RollbackPlan::MoveRefBack, &[], RollbackStep::Ended(Failed)),
            (RollbackPlan::FreezeRef, &new, RollbackStep::Ended(Failed)),
            (RollbackPlan::FreezeRef, &old, RollbackStep::Ended(Done)),
            (RollbackPlan::FreezeRef, &other, RollbackStep::Ended(Failed)),
        ];
        for (plan, tip, expected) in table {
            let order = order(plan);
            assert_eq!(rollback_step(&order, tip), expected, "{:?} {tip:?}", order.plan);
            if let RollbackStep::Ended(outcome) = expected {
                assert!(order.admits(outcome, &Bytes(tip.to_vec())));
            }
        }
        let mut new_branch = order(RollbackPlan::MoveRefBack);
        new_branch.old = Bytes(vec![]);
        assert_eq!(rollback_step(&new_branch, &new), RollbackStep::MoveBack);
        assert_eq!(rollback_step(&new_branch, &[]), RollbackStep::Ended(Done));
    }

    #[test]
    fn explains_a_failed_rollback_by_the_current_ref() {
        let failed = |plan, tip: &[u8]| reason(&order(plan), OutcomeKind::Failed, tip);
        let deleted = failed(RollbackPlan::MoveRefBack, &[]);
        assert!(deleted.starts_with("the ref was deleted"), "{deleted}");
        let moved_on = failed(RollbackPlan::MoveRefBack, &[3; 20]);
        assert!(moved_on.contains("moved on from 0202"), "{moved_on}");
        let left_in_place = failed(RollbackPlan::FreezeRef, &[2; 20]);
        assert!(left_in_place.contains("`freeze_ref`"), "{left_in_place}");
    }

    #[test]
    fn accepts_rollback_orders_only_for_this_gate_and_repository() {
        let order = order(RollbackPlan::MoveRefBack);
        assert!(is_for_gate(&identity(), &order));
        type Change = fn(&mut GateIdentity);
        let others: [Change; 2] = [
            |identity| identity.repository = "other".parse().unwrap(),
            |identity| identity.subject = "gate2".parse().unwrap(),
        ];
        for change in others {
            let mut other = identity();
            change(&mut other);
            assert!(!is_for_gate(&other, &order));
        }
    }

    #[test]
    fn rejects_older_tokens_after_a_rollback() {
        let order = order(RollbackPlan::MoveRefBack);
        let accepted_move = fence_for_rollback(&order, 3, None).expect("must return a record without an earlier one");
        assert_eq!((accepted_move.old.0[0], accepted_move.new.0[0]), (2, 1));
        let landing =
            AcceptedMove { token: FencingToken { history: 3, marker: MarkerNumber(5) }, ..accepted_move.clone() };
        assert_eq!(fence_for_rollback(&order, 3, Some(&landing)), Some(accepted_move.clone()));
        assert_eq!(check_token(Some(&accepted_move), &landing, &[1; 20]), Err(GateRefusal::StaleToken));
        // An order never replaces its own token or a later one.
        assert_eq!(fence_for_rollback(&order, 3, Some(&accepted_move)), None);
        assert_eq!(fence_for_rollback(&order, 2, Some(&accepted_move)), None);
    }
}
