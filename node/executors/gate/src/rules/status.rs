//! Judges the nodes' signed statuses before git may move a ref. One node that reports a stop denies
//! the push, against any majority. Only a majority can permit the push, because a single node
//! cannot prove that the journal has recorded the gate's claim of the move.
//!
//! The gate asks each *voter*, which is a node with a vote in Raft. A voter's *status* says whether
//! a stop covers the intent, and whether the journal has an open claim for it.

use std::collections::BTreeMap;

use redlatch_types::records::{EffectState, NodeStatement, ScopeState};
use redlatch_types::{NodeId, Refusal, RosterEpoch};

use super::token::Token;
use crate::planted::Bug;
use crate::refusal::Refused;

/// What the gate compares the voters' statuses with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Question {
    /// The fencing token of the push: the commit marker that authorizes it.
    pub token: Token,
    /// The roster that this gate knows.
    pub roster: RosterEpoch,
    /// How many voters are a majority.
    pub majority: usize,
}

/// Which answers the gate still waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Waiting {
    /// All voters, because a single node may know of a stop.
    ForAll,
    /// A majority, because the wait for all is over.
    ForMajority,
    /// None: all voters have answered or failed, or the time is up.
    Over,
}

/// What follows from the answers so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Judgement {
    /// Wait for more answers.
    Wait,
    /// The ref may move while the statuses are fresh.
    Permit,
    /// The ref must not move.
    Deny(Refused),
    /// Too few voters answered.
    NoMajority,
}

/// Judges the statuses received so far. The caller has checked their signatures and nonces, and that
/// the token is of the current history. A node in an earlier history has missed a recovery, so its
/// status counts like no answer.
pub fn judge(question: &Question, statuses: &BTreeMap<NodeId, NodeStatement>, waiting: Waiting) -> Judgement {
    let statuses =
        statuses.values().filter(|it| it.history >= question.token.history || Bug::EarlierHistoryAnswers.planted());
    if let Some(refusal) = statuses.clone().find_map(|it| denial(question, it)) {
        return Judgement::Deny(refusal);
    }
    let permitting = statuses.clone().filter(|it| permits(question, it)).count();
    let not_outstanding = statuses.count() - permitting;
    match waiting {
        // Even with a permitting majority, wait: one of the remaining voters may know of a stop.
        Waiting::ForAll => Judgement::Wait,
        _ if permitting >= question.majority => Judgement::Permit,
        Waiting::ForMajority => Judgement::Wait,
        Waiting::Over if not_outstanding >= question.majority => Judgement::Deny(Refused::NotOutstanding),
        Waiting::Over => Judgement::NoMajority,
    }
}

/// Returns a refusal if this status alone denies the push.
fn denial(question: &Question, status: &NodeStatement) -> Option<Refused> {
    match status.scope {
        ScopeState::Latched | ScopeState::RedHeld => {
            return Some(Refused::Journal(Refusal::RedLatched));
        }
        ScopeState::Frozen => return Some(Refused::Journal(Refusal::Frozen)),
        ScopeState::Free => {}
    }
    // A recovery that this gate does not know yet has voided the permission.
    if status.history > question.token.history {
        return Some(Refused::EndedHistory);
    }
    (status.roster_epoch > question.roster).then_some(Refused::StaleRoster)
}

/// Whether the status confirms that the journal has the claim and that nothing stops it.
fn permits(question: &Question, status: &NodeStatement) -> bool {
    status.scope == ScopeState::Free
        && status.effect == EffectState::Claimed
        && status.marker == question.token.marker
        && status.history == question.token.history
        && status.roster_epoch == question.roster
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::Mode;
    use redlatch_types::*;

    use super::*;

    fn question() -> Question {
        Question { token: Token { history: 1, marker: MarkerNumber(7) }, roster: RosterEpoch(1), majority: 2 }
    }

    fn free() -> NodeStatement {
        NodeStatement {
            node_id: NodeId(1),
            nonce: Digest::ZERO,
            intent_digest: None,
            scope: ScopeState::Free,
            effect: EffectState::Claimed,
            marker: MarkerNumber(7),
            active_mode: Mode::PolicyAutonomous,
            autonomy_epoch: AutonomyEpoch(2),
            constitution_epoch: ConstitutionEpoch(1),
            roster_epoch: RosterEpoch(1),
            quorum_key_epoch: KeyEpoch(1),
            latch_epoch: LatchNumber(0),
            history: 1,
            tree_size: 9,
            tick: TickNumber(1),
            state_time: 1,
        }
    }

    fn with(change: fn(&mut NodeStatement)) -> NodeStatement {
        let mut status = free();
        change(&mut status);
        status
    }

    fn judged(statuses: &[NodeStatement], waiting: Waiting) -> Judgement {
        let by_node = statuses.iter().zip(1..).map(|(it, n)| (NodeId(n), it.clone()));
        judge(&question(), &by_node.collect(), waiting)
    }

    #[test]
    fn waits_for_all_nodes_and_then_for_a_majority() {
        use Waiting::{ForAll, ForMajority, Over};
        let table = [
            (0, ForAll, Judgement::Wait),
            (2, ForAll, Judgement::Wait),
            (3, ForAll, Judgement::Wait),
            (1, ForMajority, Judgement::Wait),
            (2, ForMajority, Judgement::Permit),
            (3, Over, Judgement::Permit),
            (2, Over, Judgement::Permit),
            (1, Over, Judgement::NoMajority),
            (0, Over, Judgement::NoMajority),
        ];
        for (count, waiting, expected) in table {
            let statuses = vec![free(); count];
            assert_eq!(judged(&statuses, waiting), expected, "{count} {waiting:?}");
        }
    }

    #[test]
    fn one_signed_stop_overrules_the_majority() {
        type Change = fn(&mut NodeStatement);
        let stops: [(Change, Refused); 5] = [
            (|it| it.scope = ScopeState::Latched, Refused::Journal(Refusal::RedLatched)),
            (|it| it.scope = ScopeState::RedHeld, Refused::Journal(Refusal::RedLatched)),
            (|it| it.scope = ScopeState::Frozen, Refused::Journal(Refusal::Frozen)),
            (|it| it.history = 2, Refused::EndedHistory),
            (|it| it.roster_epoch = RosterEpoch(2), Refused::StaleRoster),
        ];
        for (change, expected) in stops {
            for waiting in [Waiting::ForAll, Waiting::ForMajority, Waiting::Over] {
                for place in 0..3 {
                    let mut statuses = vec![free(); 3];
                    statuses[place] = with(change);
                    assert_eq!(judged(&statuses, waiting), Judgement::Deny(expected.clone()), "{waiting:?} {place}");
                }
            }
        }
        // A stop counts even from a node that does not know the effect.
        let latched = with(|it| {
            it.scope = ScopeState::Latched;
            it.effect = EffectState::NotOutstanding;
        });
        assert!(matches!(judged(&[latched], Waiting::ForAll), Judgement::Deny(_)));
    }

    #[test]
    fn a_node_of_an_earlier_history_cannot_deny_a_push() {
        let earlier = with(|it| {
            it.history = 0;
            it.scope = ScopeState::Latched;
        });
        let statuses = [free(), earlier, free()];
        assert_eq!(judged(&statuses, Waiting::ForMajority), Judgement::Permit);
        let _planted = Bug::EarlierHistoryAnswers.plant();
        assert_ne!(judged(&statuses, Waiting::ForMajority), Judgement::Permit);
    }

    #[test]
    fn counts_only_statuses_about_this_effect_and_token() {
        type Change = fn(&mut NodeStatement);
        let others: [Change; 6] = [
            |it| it.effect = EffectState::Outstanding,
            |it| it.effect = EffectState::NotOutstanding,
            |it| it.effect = EffectState::NotAsked,
            |it| it.marker = MarkerNumber(6),
            |it| it.marker = MarkerNumber(8),
            |it| it.history = 0,
        ];
        for change in others {
            let other = with(change);
            let mix = [free(), other.clone(), other.clone()];
            assert_ne!(judged(&mix, Waiting::Over), Judgement::Permit);
            let mix = [free(), free(), other];
            assert_eq!(judged(&mix, Waiting::Over), Judgement::Permit);
        }
        let reported = with(|it| it.effect = EffectState::NotOutstanding);
        let mix = [free(), reported.clone(), reported];
        assert_eq!(judged(&mix, Waiting::Over), Judgement::Deny(Refused::NotOutstanding));
        let behind = with(|it| it.history = 0);
        assert_eq!(judged(&[behind.clone(), behind], Waiting::Over), Judgement::NoMajority);
    }
}
