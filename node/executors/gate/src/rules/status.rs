//! Judges the nodes' signed statuses before git may move a ref. One node that reports a stop denies
//! the push, against any majority. Only a majority can permit the push, because a single node
//! cannot prove that the journal has recorded the gate's claim of the move.

use std::collections::BTreeMap;

use redlatch_types::records::{EffectState, NodeStatement, ScopeState};
use redlatch_types::{NodeId, Refusal, RosterEpoch};

use super::token::FencingToken;
use crate::planted::Bug;
use crate::refusal::GateRefusal;

/// What the gate compares the voters' statuses with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExpectedStatus {
    /// The fencing token of the push: the commit marker that authorizes it.
    pub token: FencingToken,
    /// The roster that this gate knows.
    pub roster: RosterEpoch,
    /// How many voters are a majority.
    pub majority: usize,
}

/// Which answers the gate still waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitPhase {
    /// All voters, because a single node may know of a stop.
    ForAll,
    /// A majority, because the wait for all is over.
    ForMajority,
    /// None: all voters have answered or failed, or the time is up.
    Over,
}

/// What follows from the answers so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StatusDecision {
    /// Wait for more answers.
    Wait,
    /// The ref may move while the statuses are fresh.
    Permit,
    /// The ref must not move.
    Deny(GateRefusal),
    /// Too few voters answered.
    NoMajority,
}

/// Judges the statuses received so far. The caller has checked their signatures and nonces, and that
/// the token is of the current history. A node in an earlier history has missed a recovery, so its
/// status counts like no answer.
pub fn judge(
    expected: &ExpectedStatus,
    statuses: &BTreeMap<NodeId, NodeStatement>,
    phase: WaitPhase,
) -> StatusDecision {
    let statuses = statuses
        .values()
        .filter(|status| status.history >= expected.token.history || Bug::EarlierHistoryAnswers.planted());
    if let Some(refusal) = statuses.clone().find_map(|it| denial(expected, it)) {
        return StatusDecision::Deny(refusal);
    }
    let permitting = statuses.clone().filter(|it| permits(expected, it)).count();
    let not_outstanding = statuses.count() - permitting;
    match phase {
        // Even with a permitting majority, wait: one of the remaining voters may know of a stop.
        WaitPhase::ForAll => StatusDecision::Wait,
        _ if permitting >= expected.majority => StatusDecision::Permit,
        WaitPhase::ForMajority => StatusDecision::Wait,
        WaitPhase::Over if not_outstanding >= expected.majority => StatusDecision::Deny(GateRefusal::NotOutstanding),
        WaitPhase::Over => StatusDecision::NoMajority,
    }
}

/// Returns a refusal if this status alone denies the push.
fn denial(expected: &ExpectedStatus, status: &NodeStatement) -> Option<GateRefusal> {
    match status.scope {
        ScopeState::Latched | ScopeState::RedHeld => {
            return Some(GateRefusal::Journal(Refusal::RedLatched));
        }
        ScopeState::Frozen => return Some(GateRefusal::Journal(Refusal::Frozen)),
        ScopeState::Free => {}
    }
    // A recovery that this gate does not know yet has voided the permission.
    if status.history > expected.token.history {
        return Some(GateRefusal::EndedHistory);
    }
    (status.roster_epoch > expected.roster).then_some(GateRefusal::StaleRoster)
}

/// Whether the status confirms that the journal has the claim and that nothing stops it.
fn permits(expected: &ExpectedStatus, status: &NodeStatement) -> bool {
    status.scope == ScopeState::Free
        && status.effect == EffectState::Claimed
        && status.marker == expected.token.marker
        && status.history == expected.token.history
        && status.roster_epoch == expected.roster
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::Mode;
    use redlatch_types::*;

    use super::*;

    fn expected() -> ExpectedStatus {
        ExpectedStatus {
            token: FencingToken { history: 1, marker: MarkerNumber(7) },
            roster: RosterEpoch(1),
            majority: 2,
        }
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

    fn judged(statuses: &[NodeStatement], phase: WaitPhase) -> StatusDecision {
        let by_node = statuses.iter().zip(1..).map(|(it, n)| (NodeId(n), it.clone()));
        judge(&expected(), &by_node.collect(), phase)
    }

    #[test]
    fn waits_for_all_nodes_and_then_for_a_majority() {
        use WaitPhase::{ForAll, ForMajority, Over};
        let table = [
            (0, ForAll, StatusDecision::Wait),
            (2, ForAll, StatusDecision::Wait),
            (3, ForAll, StatusDecision::Wait),
            (1, ForMajority, StatusDecision::Wait),
            (2, ForMajority, StatusDecision::Permit),
            (3, Over, StatusDecision::Permit),
            (2, Over, StatusDecision::Permit),
            (1, Over, StatusDecision::NoMajority),
            (0, Over, StatusDecision::NoMajority),
        ];
        for (count, phase, expected) in table {
            let statuses = vec![free(); count];
            assert_eq!(judged(&statuses, phase), expected, "{count} {phase:?}");
        }
    }

    #[test]
    fn one_signed_stop_overrules_the_majority() {
        type Change = fn(&mut NodeStatement);
        let stops: [(Change, GateRefusal); 5] = [
            (|it| it.scope = ScopeState::Latched, GateRefusal::Journal(Refusal::RedLatched)),
            (|it| it.scope = ScopeState::RedHeld, GateRefusal::Journal(Refusal::RedLatched)),
            (|it| it.scope = ScopeState::Frozen, GateRefusal::Journal(Refusal::Frozen)),
            (|it| it.history = 2, GateRefusal::EndedHistory),
            (|it| it.roster_epoch = RosterEpoch(2), GateRefusal::StaleRoster),
        ];
        for (change, expected) in stops {
            for phase in [WaitPhase::ForAll, WaitPhase::ForMajority, WaitPhase::Over] {
                for place in 0..3 {
                    let mut statuses = vec![free(); 3];
                    statuses[place] = with(change);
                    assert_eq!(judged(&statuses, phase), StatusDecision::Deny(expected.clone()), "{phase:?} {place}");
                }
            }
        }
        // A stop counts even from a node that does not know the effect.
        let latched = with(|it| {
            it.scope = ScopeState::Latched;
            it.effect = EffectState::NotOutstanding;
        });
        assert!(matches!(judged(&[latched], WaitPhase::ForAll), StatusDecision::Deny(_)));
    }

    #[test]
    fn a_node_of_an_earlier_history_cannot_deny_a_push() {
        let earlier = with(|it| {
            it.history = 0;
            it.scope = ScopeState::Latched;
        });
        let statuses = [free(), earlier, free()];
        assert_eq!(judged(&statuses, WaitPhase::ForMajority), StatusDecision::Permit);
        let _planted = Bug::EarlierHistoryAnswers.plant();
        assert_ne!(judged(&statuses, WaitPhase::ForMajority), StatusDecision::Permit);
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
            assert_ne!(judged(&mix, WaitPhase::Over), StatusDecision::Permit);
            let mix = [free(), free(), other];
            assert_eq!(judged(&mix, WaitPhase::Over), StatusDecision::Permit);
        }
        let reported = with(|it| it.effect = EffectState::NotOutstanding);
        let mix = [free(), reported.clone(), reported];
        assert_eq!(judged(&mix, WaitPhase::Over), StatusDecision::Deny(GateRefusal::NotOutstanding));
        let behind = with(|it| it.history = 0);
        assert_eq!(judged(&[behind.clone(), behind], WaitPhase::Over), StatusDecision::NoMajority);
    }
}
