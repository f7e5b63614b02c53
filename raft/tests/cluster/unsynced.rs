//! A leader sends entries to its followers before its own fsync ends. These tests stop nodes between
//! the two: the disk hangs or is slow, and the power fails.

use std::ops::Range;
use std::time::Duration;

use redlatch_base::world::timeout;
use redlatch_raft::planted::Bug;
use redlatch_raft::proposal_queues::CommandClass;
use redlatch_types::NodeId;
use redlatch_types::records::{NodeSeat, Roster};

use super::promises::{Promises, last_synced, synced_log};
use super::world::{Cluster, first_failure};

const LONG: Duration = Duration::from_secs(20);
/// How long the leader's disk hangs after its followers have stored an entry. It is shorter than the
/// leader's lease, so that the leader restarts before an election.
const HANG: Duration = Duration::from_millis(300);
/// The time of one fsync of a slow disk. It is shorter than the deadline of an append.
const SLOW: Duration = Duration::from_millis(90);
const SEEDS: Range<u64> = 50..62;

/// How many unsynced writes survive the power loss on this seed.
fn kept(seed: u64) -> usize {
    usize::try_from(seed % 3).expect("small")
}

/// The other nodes store an entry while the leader's disk hangs. Then the leader loses power and
/// starts again at once.
async fn lose_an_unsynced_entry(cluster: &Cluster, promises: &mut Promises, kept: usize) {
    promises.commit(cluster).await;
    cluster.wait_until_equal().await;
    let leader = cluster.leader().await;
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    let (disk, before) = (cluster.disk(leader), last_synced(cluster, leader));
    disk.block_syncs();
    let (proposer, command) = (cluster.node(leader).await, cluster.command());
    let mut write = madsim::task::spawn(async move { proposer.propose(CommandClass::Red, command, LONG).await });
    let has_entry = |id: &u64| last_synced(cluster, *id) > before;
    cluster.until("the other nodes store the entry", || others.iter().all(has_entry)).await;
    let answer = timeout(HANG, &mut write).await;
    assert!(answer.is_err(), "answered before the fsync: {answer:?}");
    // Two other voters are a majority without the leader's copy. One voter and a learner are not.
    let all_vote = cluster.roster().await.voters().count() == 3;
    for id in 1..=3 {
        let applied = cluster.node(id).await.applied_position().entry;
        let applied = applied.map(|entry| entry.index);
        assert_eq!(applied > before, all_vote && id != leader, "node {id} has applied {applied:?}");
    }
    promises.compare_logs(cluster);
    cluster.power_loss_keeping(leader, kept).await;
    disk.release_syncs();
    cluster.boot(leader);
    cluster.node(leader).await;
    promises.commit(cluster).await;
    cluster.wait_until_equal().await;
    promises.compare_logs(cluster);
}

async fn leaders_lose_unsynced_entries(kept: usize) {
    let (cluster, mut promises) = (Cluster::start().await, Promises::default());
    for _ in 0..3 {
        lose_an_unsynced_entry(&cluster, &mut promises, kept).await;
    }
    promises.check(&cluster).await;
}

#[test]
fn a_leader_that_loses_unsynced_entries_starts_again_at_once() {
    let failed = first_failure(None, SEEDS, |seed| leaders_lose_unsynced_entries(kept(seed)));
    assert_eq!(failed, None);
}

/// Two voters and a learner: a node has rejoined with a new disk. The journal permits no fewer
/// voters. Without its leader such a cluster elects no other one.
async fn one_of_two_voters_loses_unsynced_entries(kept: usize) {
    let (cluster, mut promises) = (Cluster::start().await, Promises::default());
    promises.commit(&cluster).await;
    cluster.wait_until_equal().await;
    let learner = 1 + cluster.leader().await % 3;
    cluster.power_loss(learner).await;
    cluster.wipe(learner);
    cluster.boot_returning(learner);
    let seat = |roster: &Roster| roster.node(NodeId(learner)).map(|node| node.seat);
    while seat(&cluster.roster().await) != Some(NodeSeat::Learner) {
        promises.commit(&cluster).await;
    }
    cluster.wait_for_membership().await;
    for _ in 0..2 {
        lose_an_unsynced_entry(&cluster, &mut promises, kept).await;
    }
    promises.check(&cluster).await;
}

#[test]
fn one_of_two_voters_starts_again_without_its_unsynced_entries() {
    let failed = first_failure(None, SEEDS, |seed| one_of_two_voters_loses_unsynced_entries(kept(seed)));
    assert_eq!(failed, None);
}

/// The node with the slow disk.
#[derive(Clone, Copy, Debug)]
enum SlowNode {
    Leader,
    Follower,
}

/// One node is cut off, so each write needs the disks of the two others. One of these is slow. The
/// power fails everywhere right after an answer.
async fn write_with_a_slow_disk(slow: SlowNode) {
    let (cluster, mut promises) = (Cluster::start().await, Promises::default());
    promises.commit(&cluster).await;
    cluster.wait_until_equal().await;
    let leader = cluster.leader().await;
    let (follower, cut_off) = (1 + leader % 3, 1 + (leader + 1) % 3);
    cluster.isolate(cut_off);
    let slow_disk = cluster.disk(match slow {
        SlowNode::Leader => leader,
        SlowNode::Follower => follower,
    });
    slow_disk.set_sync_delay(Box::new(|| SLOW));
    for _ in 0..5 {
        let entry = promises.commit_without(cut_off, &cluster).await;
        for id in [leader, follower] {
            let is_synced = synced_log(&cluster, id).contains_key(&entry);
            assert!(is_synced, "node {id} has not synced {entry:?}: {slow:?}");
        }
    }
    for id in 1..=3 {
        cluster.power_loss(id).await;
    }
    slow_disk.set_sync_delay(Box::new(|| Duration::ZERO));
    cluster.heal();
    for id in 1..=3 {
        cluster.boot(id);
    }
    promises.check(&cluster).await;
}

#[test]
fn an_acknowledged_entry_is_synced_if_the_leader_is_slow() {
    let story = |_| write_with_a_slow_disk(SlowNode::Leader);
    assert_eq!(first_failure(None, SEEDS, story), None);
}

#[test]
fn an_acknowledged_entry_is_synced_if_a_follower_is_slow() {
    let story = |_| write_with_a_slow_disk(SlowNode::Follower);
    assert_eq!(first_failure(None, SEEDS, story), None);
}

#[test]
fn finds_promises_of_unsynced_entries() {
    for slow in [SlowNode::Leader, SlowNode::Follower] {
        let story = |_| write_with_a_slow_disk(slow);
        let found = first_failure(Some(Bug::PromisesUnsynced), SEEDS, story);
        assert!(found.is_some(), "no seed finds the fault: {slow:?}");
    }
}
