//! Tests of collected heads: majorities and forks.

use std::cell::Cell;

use redlatch_types::OrganismId;
use redlatch_types::checkpoint::DeploymentStage;
use redlatch_types::note::KeyName;
use redlatch_types::sign::SigningKey;

use super::*;

fn origin() -> Origin {
    Origin { stage: DeploymentStage::Development, organism: OrganismId(Digest::of(b"o")), history: 0 }
}

fn log_key(node: u64) -> SigningKey {
    SigningKey::from_seed([u8::try_from(node).expect("small"); 32])
}

fn cosigner_key(node: u64) -> SigningKey {
    SigningKey::from_seed([u8::try_from(node).expect("small") + 100; 32])
}

fn cosigner_name(node: u64) -> KeyName {
    origin().cosigner_name(&format!("n{node}")).expect("a name")
}

fn witness(n: u8) -> (KeyName, SigningKey) {
    let name = origin().cosigner_name(&format!("v{n}")).expect("a name");
    (name, SigningKey::from_seed([200 + n; 32]))
}

fn witness_key(n: u8) -> VerifierKey {
    let (name, key) = witness(n);
    VerifierKey::new(name, Algorithm::Cosignature, key.public_key()).expect("a key")
}

fn keys() -> TreeHeadKeys {
    let voter = |node| {
        let log = log_key(node).public_key();
        let cosigner = cosigner_key(node).public_key();
        let log = VerifierKey::new(origin().log_name(), Algorithm::Ed25519, log).expect("a key");
        let cosigner = VerifierKey::new(cosigner_name(node), Algorithm::Cosignature, cosigner).expect("a key");
        (node, NodeVerifierKeys { log, cosigner })
    };
    TreeHeadKeys {
        origin: origin(),
        nodes: (1..=4).map(voter).collect(),
        voters: (1..=3).collect(),
        witnesses: (1..=4).map(witness_key).collect(),
    }
}

fn keys_of(voters: &[u64]) -> TreeHeadKeys {
    TreeHeadKeys { voters: voters.iter().copied().collect(), ..keys() }
}

fn head(node: u64, size: u64, root: Digest) -> SignedTreeHead {
    let text = keys().text(size, &root);
    SignedTreeHead {
        node,
        size,
        root,
        time_ms: 7_000 + size,
        log_signature: SignatureLine::by_log(origin().log_name(), &log_key(node), &text),
        cosignature: SignatureLine::by_cosigner(
            cosigner_name(node),
            &cosigner_key(node),
            &text,
            (7_000 + size) / 1_000,
        )
        .expect("a time"),
    }
}

/// A tree of the given size, with one invented root per size.
struct InventedTree(u64);

fn root(size: u64) -> Digest {
    Digest::of(&size.to_be_bytes())
}

impl OwnTree for InventedTree {
    fn size(&self) -> u64 {
        self.0
    }
    fn root_at(&self, size: u64) -> Option<Digest> {
        (size <= self.0).then(|| root(size))
    }
}

fn collector() -> TreeHeadCollector {
    TreeHeadCollector::new(keys())
}

#[test]
fn a_head_needs_both_signatures_of_a_voter() {
    let keys = keys();
    let good = head(2, 5, root(5));
    assert_eq!(keys.verify(&good), Ok(()));
    assert_eq!(keys.verify(&SignedTreeHead { node: 9, ..good.clone() }), Err(BadTreeHead::NotANode));
    for bad in [
        SignedTreeHead { node: 3, ..good.clone() },
        SignedTreeHead { size: 6, ..good.clone() },
        SignedTreeHead { root: root(6), ..good.clone() },
        SignedTreeHead { time_ms: 99_000, ..good.clone() },
        SignedTreeHead { log_signature: head(3, 5, root(5)).log_signature, ..good.clone() },
        SignedTreeHead { cosignature: head(3, 5, root(5)).cosignature, ..good.clone() },
    ] {
        assert_eq!(keys.verify(&bad), Err(BadTreeHead::Signature), "{bad:?}");
    }
}

#[test]
fn a_head_needs_signatures_of_different_voters() {
    let (mut collector, tree) = (collector(), InventedTree(5));
    collector.record(head(1, 5, root(5)), &tree).expect("the head must not contradict another");
    collector.record(head(1, 5, root(5)), &tree).expect("the head must not contradict another");
    assert_eq!(collector.find_majorities(&tree), Ok(false), "two heads of one node must count once");
    collector.record(head(3, 5, root(5)), &tree).expect("the head must not contradict another");
    assert_eq!(collector.find_majorities(&tree), Ok(true));
    let cosigned = collector.cosigned().expect("a majority has signed");
    assert_eq!((cosigned.size, cosigned.root), (5, root(5)));
    assert_eq!(keys().cosigners(&cosigned.note), 2);
}

#[test]
fn heads_ahead_of_the_tree_wait_for_it() {
    let mut collector = collector();
    for node in [2, 3] {
        collector.record(head(node, 9, root(9)), &InventedTree(5)).expect("the head must not contradict another");
    }
    assert_eq!(collector.find_majorities(&InventedTree(5)), Ok(false));
    assert_eq!(collector.find_majorities(&InventedTree(9)), Ok(true));
}

#[test]
fn detects_two_histories_in_any_order() {
    // Compared with the own tree, at once and later.
    assert!(collector().record(head(2, 5, root(50)), &InventedTree(5)).is_err());
    let mut later = collector();
    later.record(head(2, 5, root(50)), &InventedTree(3)).expect("the own tree does not reach this head yet");
    let fork = later.find_majorities(&InventedTree(5)).expect_err("the own tree must contradict the head now");
    assert_eq!((fork.expected, fork.found.root), (root(5), root(50)));
    // Two peers contradict each other beyond the own tree.
    let mut ahead = collector();
    ahead.record(head(2, 9, root(9)), &InventedTree(3)).expect("the first");
    assert!(ahead.record(head(3, 9, root(90)), &InventedTree(3)).is_err());
}

#[test]
fn keeps_a_requested_head_below_a_higher_one() {
    let (mut collector, tree) = (collector(), InventedTree(9));
    collector.keep_collecting(5);
    for node in [1, 2] {
        collector.record(head(node, 9, root(9)), &tree).expect("the head must not contradict another");
    }
    assert_eq!(collector.find_majorities(&tree), Ok(true));
    for node in [1, 2] {
        collector.record(head(node, 5, root(5)), &tree).expect("the head must not contradict another");
        collector.record(head(node, 6, root(6)), &tree).expect("the head must not contradict another");
    }
    assert_eq!(collector.find_majorities(&tree), Ok(false), "a lower head must not replace a higher one");
    assert_eq!(collector.cosigned_at(5, &tree).map(|head| head.root), Some(root(5)));
    assert_eq!(collector.cosigned_at(6, &tree), None, "only the requested lower head is kept");
}

#[test]
fn bounds_the_heads_of_one_node_beyond_the_own_tree() {
    let mut collector = collector();
    for size in 10..10 + 3 * AHEAD_PER_NODE_MAX as u64 {
        collector.record(head(2, size, root(size)), &InventedTree(5)).expect("the head must not contradict another");
    }
    let kept = collector.tree_heads.values().flat_map(BTreeMap::values).filter(|signers| signers.contains_key(&2));
    assert_eq!(kept.count(), AHEAD_PER_NODE_MAX);
}

fn record_heads(collector: &mut TreeHeadCollector, size: u64, nodes: &[u64], tree: &InventedTree) {
    for node in nodes {
        collector.record(head(*node, size, root(size)), tree).expect("the head must not contradict another");
    }
}

#[test]
fn counts_a_learner_once_the_roster_makes_it_a_voter() {
    let (mut collector, tree) = (collector(), InventedTree(5));
    record_heads(&mut collector, 5, &[1, 4], &tree);
    assert_eq!(collector.find_majorities(&tree), Ok(false), "the signature of a learner must not count");
    collector.follow(keys_of(&[1, 4]));
    assert_eq!(collector.find_majorities(&tree), Ok(true));
    let note = collector.cosigned().expect("a majority has signed").note.clone();
    assert_eq!(keys_of(&[1, 4]).cosigners(&note), 2);
}

#[test]
fn a_head_has_the_log_signature_of_every_signer() {
    let (mut collector, tree) = (collector(), InventedTree(5));
    record_heads(&mut collector, 5, &[1, 2, 3], &tree);
    assert_eq!(collector.find_majorities(&tree), Ok(true));
    let mut without_first = keys_of(&[2, 3]);
    without_first.nodes.remove(&1);
    let note = &collector.cosigned().expect("a majority has signed").note;
    assert_eq!(without_first.tree_head_in(note).map(|it| it.node), Ok(2));
}

#[test]
fn drops_a_head_without_a_majority_of_the_new_roster() {
    let (mut collector, tree) = (collector(), InventedTree(6));
    record_heads(&mut collector, 5, &[1, 2], &tree);
    assert_eq!(collector.find_majorities(&tree), Ok(true));
    collector.follow(keys_of(&[1, 2, 3, 4]));
    assert_eq!(collector.cosigned(), None, "two of four are no majority");
    record_heads(&mut collector, 5, &[3], &tree);
    assert_eq!(collector.find_majorities(&tree), Ok(true), "three of four are a majority");
    // A removed node is in no note, because a policy of the new roster does not know its log key.
    collector.follow(keys_of(&[2, 3]));
    record_heads(&mut collector, 6, &[1, 2, 3], &tree);
    assert_eq!(collector.find_majorities(&tree), Ok(true));
    let note = &collector.cosigned().expect("a majority has signed").note;
    assert_eq!(keys_of(&[1]).cosigners(note), 0);
    assert_eq!(keys_of(&[2, 3]).cosigners(note), 2);
}

#[test]
fn a_majority_of_the_previous_roster_proves_the_next_one() {
    let (mut collector, tree) = (collector(), InventedTree(9));
    collector.follow(keys_of(&[2, 3, 4]));
    collector.expect_roster_change(PendingRosterChange {
        epoch: RosterEpoch(2),
        position: 5,
        size: 7,
        previous_keys: keys_of(&[1, 2, 3, 4]),
    });
    record_heads(&mut collector, 7, &[2, 3], &tree);
    assert_eq!(collector.find_majorities(&tree), Ok(true), "two of three are a majority");
    assert!(collector.take_proven_changes(&tree).is_empty(), "two of the four previous voters are no majority");
    // A head below the leaf proves nothing. The head of the entry is kept until the last node signs
    // it.
    record_heads(&mut collector, 6, &[1, 2, 3, 4], &tree);
    record_heads(&mut collector, 9, &[2, 3], &tree);
    assert_eq!(collector.find_majorities(&tree), Ok(true));
    assert!(collector.take_proven_changes(&tree).is_empty());
    record_heads(&mut collector, 7, &[1], &tree);
    let proven = collector.take_proven_changes(&tree);
    assert_eq!(proven.len(), 1);
    let ProvenRosterChange { change, tree_head: head } = &proven[0];
    assert_eq!((change.epoch, head.size), (RosterEpoch(2), 7));
    assert_eq!(change.previous_keys.cosigners(&head.note), 3);
    assert!(collector.pending_changes().is_empty());
}

#[test]
fn recognizes_only_identical_heads() {
    let (mut collector, tree) = (collector(), InventedTree(5));
    record_heads(&mut collector, 5, &[1], &tree);
    let own_head = head(1, 5, root(5));
    assert!(collector.has_tree_head(&own_head));
    let mut forged = own_head.clone();
    forged.cosignature.signature[8] ^= 1;
    for other in [forged, head(2, 5, root(5)), head(1, 6, root(6))] {
        assert!(!collector.has_tree_head(&other));
    }
}

#[test]
fn adds_signatures_to_a_head_that_has_a_majority() {
    let (mut collector, tree) = (collector(), InventedTree(5));
    record_heads(&mut collector, 5, &[1, 2], &tree);
    assert_eq!(collector.find_majorities(&tree), Ok(true));
    assert_eq!(collector.find_majorities(&tree), Ok(false));
    record_heads(&mut collector, 5, &[3], &tree);
    assert_eq!(collector.find_majorities(&tree), Ok(true), "a new signature must update the head");
    let note = &collector.cosigned().expect("a majority has signed").note;
    assert_eq!(keys().cosigners(note), 3);
}

#[test]
fn a_witnessed_head_needs_a_majority_and_three_different_witnesses() {
    let note_by = |nodes: &[u64], witnesses: &[u8]| {
        let text = keys().text(5, &root(5));
        let mut note = Note::new(text.clone(), head(1, 5, root(5)).log_signature).expect("a note");
        for node in nodes {
            note.add(head(*node, 5, root(5)).cosignature).expect("room");
        }
        for (n, time_s) in witnesses.iter().zip(7..) {
            let (name, key) = witness(*n);
            let line = SignatureLine::by_cosigner(name, &key, &text, time_s).expect("a time");
            note.add(line).expect("room");
        }
        note
    };
    let too_few = [note_by(&[1], &[1, 2, 3, 4]), note_by(&[1, 2, 3], &[1, 2]), note_by(&[1, 2, 3], &[1, 1, 1, 2])];
    for note in too_few {
        assert_eq!(keys().witnessed(&note), Err(BadTreeHead::Signature));
    }
    // One invalid line of a known key would make the whole receipt invalid, so it is dropped.
    let good = note_by(&[1, 2], &[1, 2, 4]);
    let mut with_invalid_line = good.clone();
    let mut invalid_line = good.signatures()[1].clone();
    invalid_line.signature[8] ^= 1;
    with_invalid_line.add(invalid_line).expect("room");
    let verified = keys().witnessed(&with_invalid_line).expect("the valid lines must suffice");
    assert_eq!((verified.size, verified.time_ms), (5, 7_000));
    let lines = |note: &Note| {
        let all = note.signatures().iter().map(ToString::to_string);
        all.collect::<std::collections::BTreeSet<_>>()
    };
    assert_eq!(lines(&verified.note), lines(&good));
    // A head that a witness shows is compared with the tree like any node's head.
    let node_head = keys().tree_head_in(&note_by(&[1, 2], &[3]));
    let mut own_head = head(1, 5, root(5));
    own_head.time_ms = 7_000;
    assert_eq!(node_head, Ok(own_head));
    assert_eq!(keys().tree_head_in(&note_by(&[2], &[])), Err(BadTreeHead::NotANode));
}

/// A tree that counts how often its roots are read.
struct CountingTree {
    size: u64,
    reads: Cell<u64>,
}

impl OwnTree for CountingTree {
    fn size(&self) -> u64 {
        self.size
    }
    fn root_at(&self, size: u64) -> Option<Digest> {
        self.reads.set(self.reads.get() + 1);
        InventedTree(self.size).root_at(size)
    }
}

/// An unsigned head. The collector does not verify signatures.
fn unsigned_head(node: u64, size: u64) -> SignedTreeHead {
    SignedTreeHead { node, size, root: root(size), ..head(1, 1, root(1)) }
}

#[test]
fn reads_each_root_of_the_own_tree_once_while_no_majority_signs() {
    let mut collector = collector();
    let mut tree = CountingTree { size: 0, reads: Cell::new(0) };
    for size in 1..=50 {
        tree.size = size;
        let recorded = collector.record(unsigned_head(1, size), &tree);
        recorded.expect("the head must not contradict another");
        assert_eq!(collector.find_majorities(&tree), Ok(false));
    }
    assert_eq!(tree.reads.get(), 50);
}

#[test]
fn bounds_the_heads_without_a_majority() {
    let mut collector = collector();
    let template = unsigned_head(1, 1);
    let count = SIZES_MAX as u64 + 10;
    collector.keep_collecting(1);
    for size in 1..=count {
        let head = SignedTreeHead { size, root: root(size), ..template.clone() };
        let recorded = collector.record(head, &InventedTree(count));
        recorded.expect("the head must not contradict another");
    }
    assert_eq!(collector.tree_heads.len(), SIZES_MAX);
    assert_eq!(collector.own_roots.len(), SIZES_MAX);
    let lowest: Vec<u64> = collector.tree_heads.keys().take(2).copied().collect();
    assert_eq!(lowest, [1, 12], "a requested head is kept");
}

#[test]
fn below_a_majority_checks_only_heads_that_are_needed_or_contradict_the_tree() {
    let (mut collector, tree) = (collector(), InventedTree(9));
    collector.keep_collecting(4);
    for node in [1, 2] {
        let recorded = collector.record(head(node, 7, root(7)), &tree);
        recorded.expect("no fork");
    }
    assert!(collector.find_majorities(&tree).expect("no fork"));
    let useful = [head(3, 4, root(4)), head(3, 5, root(6)), head(3, 8, root(8))];
    let mut received = vec![head(3, 3, root(3)), head(3, 6, root(6))];
    received.extend(useful.clone());
    assert_eq!(collector.useful_tree_heads(received, 1, &tree), useful);
}
