//! Tests of the links that nodes store after a recovery. The first link of the new history proves
//! the act of the root that began it.

use std::sync::Arc;

use futures::executor::block_on;
use redlatch_journal::State;
use redlatch_model::settings::NodeSigningKeys;
use redlatch_store::{SimDisk, SimEngine};
use redlatch_types::NodeId;

use super::*;
use crate::apply::base::JournalStart;
use crate::apply::snapshot;
use crate::archive::Archive;
use crate::heads::TreeHeadKeys;
use crate::heads::cosign::Cosigner;
use crate::log::config::{LogId, Membership, SnapshotMeta, StoredMembership};
use crate::log::log_store::LogStore;
use crate::members::membership::Seats;
use crate::members::rejoined::RejoinRecord;
use crate::recovery::seed::seed;
use redlatch_kit::{World, development_genesis, key, node_key, recovery_act};

/// A node that has started with a restored store, and has signed the head over the act.
fn restored_node(node: u8) -> StateMachine<SimEngine> {
    let world = World::new();
    let act = recovery_act(&world, |_| {});
    let engine = SimDisk::new().open().expect("the disk must open");
    let leaves = world.leaves.into_iter().map(Ok);
    let seeded = seed(&engine, leaves, &[], act.envelope(), &mut |_| {});
    seeded.expect("the leaves must be kept");

    let journal_start = JournalStart::open(&engine, &development_genesis());
    let journal_start = journal_start.expect("the store must be complete");
    let origin = *journal_start.trust.policy().origin();
    let name = origin.cosigner_name(&format!("n{node}")).expect("a name");
    let verifiers = TreeHeadKeys::new(origin, journal_start.trust.roster()).expect("valid keys");
    let keys = NodeSigningKeys {
        log: Arc::new(key(100 + node)),
        cosigner: Arc::new(key(110 + node)),
        record: Arc::new(key(node_key(node))),
    };
    let (archive, id) = (Archive::new(engine.clone()), NodeId(u64::from(node)));
    let cosigner = Cosigner::open(id.0, keys, verifiers, name, archive).expect("readable");
    let log_store = LogStore::open(engine.clone()).expect("a new log");
    let rejoined = Arc::new(RejoinRecord::open(engine).expect("readable"));
    let opening = StateMachine::open(&log_store, id, journal_start, Arc::new(cosigner), rejoined);
    block_on(opening).expect("the state must equal the leaves")
}

fn waits_for_proof(node: &StateMachine<SimEngine>) -> bool {
    node.inner.cosigner.has_unproven_roster_change()
}

/// The nodes start at the same time, so at first none of them can prove the act to another one.
/// Without the link, gates and nodes of the lost history never learn of the new one.
#[test]
fn waits_for_the_proof_of_the_act_if_a_peer_has_none() {
    let (one, two) = (restored_node(1), restored_node(2));
    block_on(one.store_peer_links(Vec::new())).expect("readable");
    assert!(waits_for_proof(&one));

    one.inner.cosigner.receive(two.inner.cosigner.recent(0));
    block_on(one.store_proven_links()).expect("written");
    let links = one.links().expect("readable");
    assert_eq!(links.len(), 1, "a majority has signed the act");
    assert!(!waits_for_proof(&one));

    block_on(two.store_peer_links(links.clone())).expect("written");
    assert_eq!(two.links().expect("readable"), links);
    assert!(!waits_for_proof(&two));
    let syncs = two.inner.engine.disk().syncs();
    block_on(two.store_peer_links(links)).expect("readable");
    let is_stored_again = two.inner.engine.disk().syncs() > syncs;
    assert!(!is_stored_again, "the node must keep its own link");
}

/// A snapshot of the state that this node has now. Its head has a majority.
fn snapshot_of(node: &StateMachine<SimEngine>) -> (SnapshotMeta, Vec<u8>) {
    let head = node.inner.cosigner.cosigned().expect("a majority");
    let archive = Archive::new(node.inner.engine.clone());
    let last = head.size - 1;
    let leaf = archive.leaf(last).expect("readable");
    let hashes = archive.inclusion(head.size, last).expect("readable");
    let (leaf, hashes) = (leaf.expect("stored"), hashes.expect("stored"));
    let bytes = snapshot::encode(node.read(State::to_bytes), leaf, hashes, &[], &head);
    // The state root of the act names no entry.
    let log_id = Some(LogId::new_term_index(0, 0));
    let voters = Seats::of(&node.roster()).voters;
    let membership = Membership::new_with_defaults(vec![voters.clone()], voters);
    let meta = SnapshotMeta { last_log_id: log_id, last_membership: StoredMembership::new(log_id, membership) };
    (meta, bytes)
}

/// A snapshot proves only the changes after the applied roster.
#[test]
fn waits_for_the_proof_of_the_act_after_a_snapshot() {
    let (one, two) = (restored_node(1), restored_node(2));
    one.inner.cosigner.receive(two.inner.cosigner.recent(0));
    let (meta, bytes) = snapshot_of(&one);
    block_on(one.install(&meta, bytes)).expect("the snapshot must be proven");
    assert!(waits_for_proof(&one));
    block_on(one.store_proven_links()).expect("written");
    assert_eq!(one.links().expect("readable").len(), 1);
}
