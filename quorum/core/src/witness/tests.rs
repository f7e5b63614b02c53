//! Tests how a witness switches to a new history of the journal. `tests/witness.rs` has the tests within
//! one history.

use redlatch_types::OutboxEpoch;
use redlatch_types::checkpoint::DeploymentStage;
use redlatch_types::policy::{NodeKeys, WitnessKey};

use super::*;

#[path = "../../../../tests/kit/src/history.rs"]
mod history;

use history::History;

/// A number that the first history has never reached.
const LAST: u64 = 1_000;
/// Leaves of every journal here.
const SIZE: u64 = 30;

fn origin(history: u64) -> Origin {
    Origin {
        stage: DeploymentStage::Development,
        organism: redlatch_types::OrganismId(Digest::of(b"organism")),
        history,
    }
}

fn policy(history: u64) -> Policy {
    policy_of(origin(history), &[])
}

fn policy_of(origin: Origin, witnesses: &[WitnessKey]) -> Policy {
    let node = |n: u8| {
        let [log, cosigner] = history::keys(n).map(|key| key.public_key());
        NodeKeys { label: format!("n{n}"), log, cosigner }
    };
    Policy::of_roster(&origin, &[1, 2, 3].map(node), witnesses).expect("a policy")
}

/// The journal of history 0.
fn lost_journal() -> History {
    History::new(origin(0), SIZE, SIZE, [1, 2])
}

/// A journal of a later history that keeps the first leaves of [`lost_journal`].
fn recovered(history: u64, kept: u64) -> History {
    History::new(origin(history), SIZE, kept, [1, 3])
}

fn head(journal: &History, size: u64) -> JournalTreeHead {
    let root = journal.presented(size, size).old_root;
    JournalTreeHead { size, root }
}

/// The recovery into history 1 that keeps the first leaves of [`lost_journal`].
fn recovery(kept: u64, last_seen: u64) -> JournalRecovery {
    JournalRecovery {
        history: 1,
        kept: head(&lost_journal(), kept),
        last_seen: head(&lost_journal(), last_seen),
        last_number: LAST,
        outbox_epoch: OutboxEpoch(0),
        outbox_root: Digest::ZERO,
        root_acts: 0,
        earlier_acts: Vec::new(),
        subjects: Vec::new(),
        revoked_keys: Vec::new(),
    }
}

/// A witness that has cosigned this head of the lost journal, if the size is not 0.
fn witness_at(size: u64) -> Witness {
    let mut witness = Witness::default();
    if size > 0 {
        let first = lost_journal().presented(0, size);
        let answer = witness.check_tree_head(&policy(0), first).expect("a valid head");
        assert!(matches!(answer, WitnessOutcome::Cosign(Some(_))), "{answer:?}");
    }
    witness
}

/// Enters history 1, and starts again from the record.
fn enter(witness: &mut Witness, recovery: &JournalRecovery) {
    let record = witness.switch_history(recovery).expect("the act must fit");
    let record = record.expect("the history is new");
    *witness = Witness::resume(Some(&record)).expect("a valid record");
}

/// Whether a witness that has entered history 1 cosigns a head of history 0.
fn cosigns_the_old_history() -> bool {
    let mut witness = witness_at(7);
    enter(&mut witness, &recovery(10, 10));
    let answer = witness.check_tree_head(&policy(0), lost_journal().presented(7, 12));
    let (expected, found) = (origin(1), origin(0));
    let other = TreeHeadError::from(NotMet::OtherOrigin { expected, found });
    answer != Err(other.into())
}

#[test]
fn refuses_the_earlier_history_after_it_has_entered_a_new_one() {
    assert!(!cosigns_the_old_history());
    let _planted = Bug::OldHistoryWitnessed.plant();
    assert!(cosigns_the_old_history());
}

#[test]
fn follows_the_growth_only_into_a_new_history() {
    let witnesses = [4, 5, 6, 7].map(|n| WitnessKey { label: format!("v{n}"), key: history::keys(n)[1].public_key() });
    let cosigns = |witness: &mut Witness, stage, history, old_size: u64| {
        let origin = Origin { stage, ..origin(history) };
        let presented = History::new(origin, SIZE, SIZE, [1, 2]).presented(old_size, old_size + 10);
        matches!(witness.check_tree_head(&policy_of(origin, &witnesses), presented), Ok(WitnessOutcome::Cosign(_)))
    };
    let mut witness = Witness::default();
    assert!(cosigns(&mut witness, DeploymentStage::OneServer, 0, 0));
    assert!(!cosigns(&mut witness, DeploymentStage::Grown(10), 0, 10));
    enter(&mut witness, &recovery(10, 10));
    assert!(!cosigns(&mut witness, DeploymentStage::Production, 1, 10));
    assert!(cosigns(&mut witness, DeploymentStage::Grown(10), 1, 10));
}

#[test]
fn refuses_a_new_history_without_the_act_of_the_root() {
    for size in [0, 7] {
        let mut witness = witness_at(size);
        // Its configured policy may already be for the new history.
        let refused = witness.check_tree_head(&policy(1), recovered(1, 10).presented(size, 12));
        let (expected, found) = (origin(0), origin(1));
        let other = TreeHeadError::from(NotMet::OtherOrigin { expected, found });
        assert_eq!(refused, Err(other.into()));
    }
}

#[test]
fn the_first_proof_begins_at_the_last_head_that_both_histories_have() {
    for (cosigned, begin) in [(0, 0), (7, 7), (10, 10), (12, 10)] {
        let mut witness = witness_at(cosigned);
        enter(&mut witness, &recovery(10, 12));
        let journal = recovered(1, 10);
        let elsewhere = witness.check_tree_head(&policy(1), journal.presented(3, 14));
        assert_eq!(elsewhere, Ok(WitnessOutcome::ProveFromSize(begin)));
        let first = witness.check_tree_head(&policy(1), journal.presented(begin, 14));
        let Ok(WitnessOutcome::Cosign(Some(record))) = &first else {
            panic!("{cosigned}: {first:?}");
        };
        let mut witness = Witness::resume(Some(record)).expect("a valid record");
        assert_eq!(witness.size(), 14);
        let next = witness.check_tree_head(&policy(1), journal.presented(14, 20));
        assert!(matches!(next, Ok(WitnessOutcome::Cosign(Some(_)))), "{next:?}");
        // A verifier reads the act again after each restart.
        assert_eq!(witness.switch_history(&recovery(10, 12)), Ok(None));
    }
}

#[test]
fn a_new_history_must_contain_the_leaves_that_the_witness_knows() {
    for cosigned in [7, 12] {
        let mut witness = witness_at(cosigned);
        enter(&mut witness, &recovery(10, 12));
        let begin = cosigned.min(10);
        let other_leaves = recovered(1, 5).presented(begin, 14);
        let refused = witness.check_tree_head(&policy(1), other_leaves);
        assert_eq!(refused, Err(CosignRefusal::OtherBeginning(begin)));
        let right = recovered(1, 10).presented(begin, 14);
        assert!(witness.check_tree_head(&policy(1), right).is_ok());
    }
}

#[test]
fn refuses_an_act_that_contradicts_a_cosigned_head() {
    let fork = History::new(origin(0), SIZE, 5, [2, 3]);
    for (cosigned, kept, last_seen) in [(10, 10, 12), (12, 10, 12)] {
        let mut act = recovery(kept, last_seen);
        act.kept = head(&fork, kept);
        act.last_seen = head(&fork, last_seen);
        let (history, size) = (1, cosigned);
        let refused = witness_at(cosigned).switch_history(&act);
        assert_eq!(refused, Err(HistorySwitchError::OtherLeaves { history, size }));
    }
}

#[test]
fn refuses_an_act_whose_numbers_lost_leaves_may_have_used() {
    let enter_with = |last_number| {
        let act = JournalRecovery { last_number, ..recovery(10, 12) };
        witness_at(22).switch_history(&act).map(|record| record.is_some())
    };
    // This witness knows ten leaves more than the act.
    assert_eq!(enter_with(20), Ok(true));
    let too_many = HistorySwitchError::TooManyLost { history: 1, last_seen: 12, size: 22 };
    assert_eq!(enter_with(19), Err(too_many));
    let _planted = Bug::LostLeavesIgnored.plant();
    assert_eq!(enter_with(19), Ok(true));
}

#[test]
fn the_margin_of_a_late_recovery_is_a_billion_leaves() {
    assert_eq!(JournalRecovery { last_number: u64::MAX, ..recovery(10, 12) }.margin(), 1_000_000_000);
}

#[test]
fn enters_several_histories_in_order() {
    let mut witness = witness_at(12);
    enter(&mut witness, &recovery(10, 12));
    let first = recovered(1, 10);
    let second =
        JournalRecovery { history: 2, kept: head(&first, 16), last_seen: head(&first, 16), ..recovery(10, 12) };
    enter(&mut witness, &second);
    // It has never seen a head of history 1. The histories have ten leaves in common.
    let answer = witness.check_tree_head(&policy(1), first.presented(10, 18));
    assert!(matches!(answer, Err(CosignRefusal::Head(_))), "{answer:?}");
    let leaves = (0..SIZE).map(|n| format!("{n}").into_bytes());
    let other = History::of(origin(2), leaves, [1, 2].map(signer));
    let answer = witness.check_tree_head(&policy(2), other.presented(3, 18));
    assert_eq!(answer, Ok(WitnessOutcome::ProveFromSize(10)));
}

fn signer(node: u8) -> history::Signer {
    history::Signer { name: format!("n{node}"), keys: history::keys(node) }
}

#[test]
fn two_histories_stay_on_record_after_a_recovery() {
    let mut witness = witness_at(7);
    let fork = History::new(origin(0), SIZE, 5, [1, 3]);
    let answer = witness.check_tree_head(&policy(0), fork.presented(7, 9));
    assert!(matches!(answer, Ok(WitnessOutcome::Forked(_))), "{answer:?}");
    enter(&mut witness, &recovery(10, 12));
    assert!(witness.contradiction().is_some());
    let answer = witness.check_tree_head(&policy(1), recovered(1, 10).presented(7, 14));
    assert_eq!(answer, Err(CosignRefusal::Forked));
}

#[test]
fn a_new_witness_cosigns_only_a_journal_that_extends_the_kept_head() {
    let new_witness = || Witness::default().with_required_tree_head(Some(head(&lost_journal(), 10)));
    let answer = |presented| new_witness().check_tree_head(&policy(0), presented);
    let fork = recovered(0, 5);
    assert_eq!(answer(fork.presented(0, 12)), Ok(WitnessOutcome::ProveFromSize(10)));
    assert_eq!(answer(fork.presented(10, 12)), Err(CosignRefusal::OtherBeginning(10)));
    assert!(matches!(answer(lost_journal().presented(10, 12)), Ok(WitnessOutcome::Cosign(Some(_)))));
    let _planted = Bug::KeptHeadIgnored.plant();
    assert!(matches!(answer(fork.presented(0, 12)), Ok(WitnessOutcome::Cosign(_))));
}

#[test]
fn a_replacement_takes_no_surviving_witness_back() {
    let mut survivor = witness_at(15).with_required_tree_head(Some(head(&lost_journal(), 10)));
    let fork = recovered(0, 10);
    assert!(matches!(
        survivor.check_tree_head(&policy(0), fork.presented(10, 20)),
        Ok(WitnessOutcome::ProveFromLast(_))
    ));
    assert!(matches!(survivor.check_tree_head(&policy(0), fork.presented(15, 20)), Ok(WitnessOutcome::Forked(_))));
}
