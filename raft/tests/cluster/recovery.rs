//! Nodes whose stores were restored from a backup with an act of the root. They begin the new
//! history of the journal together, and nodes of the old one take no part.

use std::time::Duration;

use redlatch_base::world::timeout;
use redlatch_raft::alarm::FatalCause;
use redlatch_raft::node::StartError;
use redlatch_raft::planted::Bug;
use redlatch_raft::seed::seed;
use redlatch_store::SimDisk;
use redlatch_types::policy::RequiredSigners;
use redlatch_types::receipt::verify_for;
use redlatch_types::{Envelope, NodeId};

use super::world::{Cluster, StoppedCluster, run, try_run};
use redlatch_kit::{MAIN, NO_COMMIT, World, development_genesis, recovery_act};

const LONG: Duration = Duration::from_secs(20);
const HOUR_MS: u64 = 3_600_000;

/// The leaves of the lost journal, and the act of the root that keeps them.
struct Backup {
    leaves: Vec<Vec<u8>>,
    act: Envelope,
}

impl Backup {
    fn new() -> Backup {
        let mut world = World::new();
        world.land(MAIN, NO_COMMIT, 1);
        let act = recovery_act(&world, |_| {}).envelope().clone();
        Backup { leaves: world.leaves, act }
    }

    /// A disk that was restored from this backup.
    fn restore(&self) -> SimDisk {
        let disk = SimDisk::new();
        let engine = disk.open().expect("the disk opens");
        let leaves = self.leaves.iter().cloned().map(Ok);
        let seeded = seed(&engine, leaves, &[], &self.act, &mut |_| {});
        assert_eq!(seeded.expect("the act keeps these leaves").history, 1);
        drop(engine);
        disk
    }

    /// Three restored nodes that have begun the new history.
    async fn begin(&self) -> Cluster {
        let mut cluster = Cluster::empty(development_genesis);
        for id in 1..=3 {
            cluster.add_with_disk(id, self.restore());
        }
        cluster.checkpoint().await;
        cluster.wait_until_equal().await;
        cluster
    }
}

#[test]
fn restored_nodes_begin_the_new_history_together() {
    run(50, async {
        let backup = Backup::new();
        let mut cluster = Cluster::empty(development_genesis);
        for id in [1, 2] {
            cluster.add_with_disk(id, backup.restore());
        }
        for id in [1, 2] {
            cluster.node(id).await;
        }
        madsim::time::sleep(LONG).await;
        for id in [1, 2] {
            let node = cluster.node(id).await;
            assert_eq!(node.unconfirmed_by(), [NodeId(3)]);
            assert_eq!(node.leader(), None, "the third host is not restored yet");
        }
        cluster.add_with_disk(3, backup.restore());
        cluster.checkpoint().await;

        // Readers who know only the genesis follow into the new history. Each node shows the way.
        for id in 1..=3 {
            let node = cluster.node(id).await;
            let is_proven = || node.chain().expect("readable").len() == 1;
            cluster.until("the act is proven", is_proven).await;
        }
        let node = cluster.node(3).await;
        let links = node.chain().expect("readable");
        let trust = cluster.trust().follow(&links[0], RequiredSigners::Nodes);
        let trust = trust.expect("the act must follow from the genesis");
        let receipt = node.wait_receipt(backup.leaves.len() as u64, RequiredSigners::Nodes, LONG).await;
        let receipt = receipt.expect("a majority signs the act");
        verify_for(&receipt, trust.policy(), RequiredSigners::Nodes).expect("it verifies");

        // All of them restart. One clock is wrong now.
        for id in 1..=3 {
            cluster.power_loss(id).await;
        }
        cluster.set_clock_back(3, HOUR_MS);
        for id in 1..=3 {
            cluster.boot(id);
        }
        cluster.checkpoint().await;
        cluster.wait_until_equal().await;
    });
}

/// The nodes of a journal that has not heard of the new history.
fn old_history() -> StoppedCluster {
    run(51, async {
        let cluster = Cluster::start().await;
        cluster.checkpoint().await;
        cluster.wait_until_equal().await;
        cluster.stop().await
    })
}

async fn meet_a_node_of(old: StoppedCluster) {
    let cluster = Backup::new().begin().await;
    let late = 1 + cluster.leader().await % 3;
    let others: Vec<u64> = (1..=3).filter(|id| *id != late).collect();
    let terms = || {
        let nodes = others.iter().filter_map(|id| cluster.running(*id));
        nodes.map(|node| node.metrics().term).collect::<Vec<_>>()
    };
    let before = terms();
    // This candidate names no history, like every node of the first one.
    for id in &others {
        let refused = cluster.vote_as(late, *id).await;
        assert_eq!(refused, Some(tonic::Code::FailedPrecondition));
    }
    cluster.power_loss(late).await;
    cluster.replace_disk(late, old.disk(late));
    cluster.boot(late);
    let ended = cluster.refusal(late).await.to_string();
    assert!(ended.contains("history 1 of the journal"), "{ended}");
    assert_eq!(terms(), before);
}

#[test]
fn a_node_of_the_old_history_changes_no_term_and_ends() {
    run(52, meet_a_node_of(old_history()));
}

#[test]
fn finds_nodes_that_accept_any_history() {
    let met = try_run(52, Some(Bug::AnyHistoryJoins), meet_a_node_of(old_history()));
    assert!(met.is_err(), "the old node must change a term");
}

async fn restore_hosts_again() {
    let backup = Backup::new();
    let cluster = backup.begin().await;
    // One host: the others remember its votes.
    cluster.power_loss(2).await;
    cluster.replace_disk(2, backup.restore());
    cluster.boot(2);
    let refused = cluster.refusal(2).await;
    assert!(matches!(refused, StartError::RolledBack { .. }), "{refused}");
    // Two hosts are a majority. Only the third one remembers.
    for id in 1..=3 {
        cluster.power_loss(id).await;
    }
    for id in [1, 2] {
        cluster.replace_disk(id, backup.restore());
        cluster.boot(id);
    }
    for id in [1, 2] {
        cluster.node(id).await;
    }
    madsim::time::sleep(LONG).await;
    for id in [1, 2] {
        assert_eq!(cluster.node(id).await.leader(), None);
    }
    cluster.boot(3);
    for id in [1, 2] {
        let cause = timeout(LONG, cluster.node(id).await.fatal()).await;
        assert!(matches!(cause, Ok(FatalCause::RolledBack(_))), "{cause:?}");
    }
}

#[test]
fn hosts_that_are_restored_twice_begin_no_second_log() {
    run(53, restore_hosts_again());
}

#[test]
fn finds_restored_disks_that_take_part_unconfirmed() {
    let restored = try_run(53, Some(Bug::RestoredUnconfirmed), restore_hosts_again());
    assert!(restored.is_err(), "the two hosts must begin a second log");
}
