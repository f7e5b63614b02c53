//! Tests when a witness cosigns a head, and when it detects two histories.

use redlatch_ballot::witness::{CosignRefusal, Witness, WitnessOutcome, WitnessRecord};
use redlatch_kit::history;
use redlatch_types::checkpoint::{DeploymentStage, Origin};
use redlatch_types::merkle::{ProofError, empty_root};
use redlatch_types::policy::{NodeKeys, NotMet, Policy, TreeHeadError};
use redlatch_types::{Digest, OrganismId};

fn origin() -> Origin {
    Origin { stage: DeploymentStage::Development, organism: OrganismId(Digest::of(b"organism")), history: 0 }
}

fn policy() -> Policy {
    let node = |n: u8| {
        let [log, cosigner] = history::keys(n).map(|key| key.public_key());
        NodeKeys { label: format!("n{n}"), log, cosigner }
    };
    Policy::of_roster(&origin(), &[1, 2, 3].map(node), &[]).expect("a policy")
}

/// A history of the test's journal.
fn journal(size: u64, apart: u64, signers: [u8; 2]) -> history::History {
    history::History::new(origin(), size, apart, signers)
}

fn kept(step: WitnessOutcome) -> WitnessRecord {
    match step {
        WitnessOutcome::Cosign(Some(record)) | WitnessOutcome::Forked(record) => record,
        other => panic!("{other:?}"),
    }
}

#[test]
fn cosigns_only_a_head_that_continues_the_last_one() {
    let history = journal(40, 40, [1, 2]);
    let mut witness = Witness::default();
    let first = kept(witness.check_tree_head(&policy(), history.presented(0, 7)).unwrap());
    // The witness continues from its record after a restart. The same head gets the same answer
    // again.
    let mut witness = Witness::resume(Some(&first)).unwrap();
    assert_eq!(witness.size(), 7);
    let again = witness.check_tree_head(&policy(), history.presented(0, 7)).unwrap();
    let cosigned = WitnessOutcome::Cosign(None);
    assert_eq!(again, cosigned);
    // For any other start, or a smaller tree, the witness returns its last head.
    let last = WitnessOutcome::ProveFromLast(Box::new(history.head(7)));
    for (old, new) in [(0, 9), (8, 9), (0, 6), (7, 7)] {
        let step = witness.check_tree_head(&policy(), history.presented(old, new)).unwrap();
        assert_eq!(step, if new == 7 { cosigned.clone() } else { last.clone() });
    }
    for size in 8..=40 {
        let step = witness.check_tree_head(&policy(), history.presented(size - 1, size));
        kept(step.unwrap());
    }
    assert_eq!(witness.size(), 40);
}

#[test]
fn a_new_witness_asks_for_a_proof_from_the_empty_tree() {
    let history = journal(9, 9, [1, 2]);
    let mut witness = Witness::resume(None).unwrap();
    let step = witness.check_tree_head(&policy(), history.presented(4, 9));
    assert_eq!(step, Ok(WitnessOutcome::ProveFromSize(0)));
}

#[test]
fn an_invalid_proof_changes_nothing_and_accuses_no_node() {
    let history = journal(20, 20, [1, 2]);
    let mut witness = Witness::default();
    kept(witness.check_tree_head(&policy(), history.presented(0, 7)).unwrap());
    let mut broken = history.presented(7, 20);
    broken.proof[0] = Digest::ZERO;
    let mut short = history.presented(7, 20);
    short.proof.pop();
    let mut other_root = history.presented(7, 20);
    other_root.old_root = Digest::of(b"another");
    for bad in [broken, short, other_root] {
        let refused = witness.check_tree_head(&policy(), bad);
        assert!(matches!(refused, Err(CosignRefusal::Proof(_))), "{refused:?}");
    }
    // One node alone is no majority, even if it signs twice.
    let alone = journal(20, 20, [1, 1]);
    let refused = witness.check_tree_head(&policy(), alone.presented(7, 20));
    let few = TreeHeadError::NotMet(NotMet::NodesMissing { found: 1, needed: 2 });
    assert_eq!(refused, Err(CosignRefusal::Head(few)));
    assert_eq!((witness.size(), witness.contradiction()), (7, None));
    kept(witness.check_tree_head(&policy(), history.presented(7, 20)).unwrap());
}

#[test]
fn stores_two_histories_and_cosigns_no_more_heads() {
    let (one, other) = (journal(20, 5, [1, 2]), journal(20, 5, [1, 3]));
    // The second history is as long as the cosigned one, or longer.
    for (size, then) in [(7, 7), (7, 12), (8, 9), (16, 20)] {
        let mut witness = Witness::default();
        kept(witness.check_tree_head(&policy(), one.presented(0, size)).unwrap());
        let step = witness.check_tree_head(&policy(), other.presented(size, then));
        let record = kept(step.unwrap());
        let mut witness = Witness::resume(Some(&record)).unwrap();
        let (first, second) = (one.head(size), other.head(then));
        assert_eq!(witness.contradiction(), Some((&first, &second)));
        let after = witness.check_tree_head(&policy(), one.presented(size, 20));
        assert_eq!(after, Err(CosignRefusal::Forked));
    }
    // The common part of two histories is no contradiction.
    let mut witness = Witness::default();
    kept(witness.check_tree_head(&policy(), one.presented(0, 5)).unwrap());
    kept(witness.check_tree_head(&policy(), other.presented(5, 9)).unwrap());
}

#[test]
fn the_first_head_begins_at_the_empty_tree() {
    let history = journal(3, 3, [2, 3]);
    let mut presented = history.presented(0, 3);
    assert_eq!(presented.old_root, empty_root());
    presented.proof = vec![Digest::ZERO];
    let refused = Witness::default().check_tree_head(&policy(), presented);
    let long = ProofError::WrongLength { hashes: 1, expected: 0 };
    assert_eq!(refused, Err(CosignRefusal::Proof(long)));
}
