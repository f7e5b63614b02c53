//! Runs three complete nodes of `redlatch-raft` in one simulated world. madsim simulates the
//! network, and the disks lose unsynced data in a crash. Tests with real sockets and processes are
//! elsewhere.
#![cfg(madsim)]

mod cluster {
    mod appends;
    mod installation;
    mod membership;
    mod promises;
    mod recovery;
    mod unsynced;
    pub(crate) mod world;
}

use std::time::Duration;

use cluster::world::{Cluster, run};
use redlatch_base::world::timeout;
use redlatch_model::settings::Timing;
use redlatch_raft::alarm::FatalCause;
use redlatch_raft::node::{BeginError, StartError};
use redlatch_raft::proposal_queues::{CommandClass, ProposeError};
use redlatch_raft::read_point::ReadPointError;
use redlatch_types::event::Acceptance;
use redlatch_types::policy::RequiredSigners;
use redlatch_types::receipt::verify_for;

const SHORT: Duration = Duration::from_secs(2);
const LONG: Duration = Duration::from_secs(20);

#[test]
fn a_command_is_committed_receipted_and_snapshotted_on_every_node() {
    run(1, async {
        let cluster = Cluster::start().await;
        let committed = cluster.checkpoint().await;
        assert_eq!(committed.outcome.reply, Ok(Acceptance::Checkpointed));
        // The StateRoot leaf is the last one of the entry.
        let position = committed.positions.end;
        for id in 1..=3 {
            let node = cluster.node(id).await;
            let receipt = node.wait_receipt(position, RequiredSigners::Nodes, LONG).await.expect("a majority cosigns");
            let verified =
                verify_for(&receipt, &cluster.policy(), RequiredSigners::Nodes).expect("it verifies offline");
            assert_eq!(verified.index, position);
            cluster.until("a snapshot is kept", || node.metrics().snapshot_index.is_some()).await;
        }
        cluster.wait_until_equal().await;
    });
}

#[test]
fn keeps_every_acknowledged_entry_if_the_leader_loses_power() {
    run(2, async {
        let cluster = Cluster::start().await;
        let before = cluster.checkpoint().await;
        let leader = cluster.leader().await;
        cluster.power_loss(leader).await;
        let after = cluster.checkpoint().await;
        assert!(after.entry.term > before.entry.term);
        cluster.boot(leader);
        cluster.wait_until_equal().await;
        let node = cluster.node(leader).await;
        assert!(node.metrics().incarnation == 2 && node.applied_position().size > after.positions.end);
    });
}

#[test]
fn every_node_loses_power_at_once_and_all_come_back() {
    run(3, async {
        let cluster = Cluster::start().await;
        let committed = cluster.checkpoint().await;
        for id in 1..=3 {
            cluster.power_loss(id).await;
        }
        for id in 1..=3 {
            cluster.boot(id);
        }
        cluster.wait_until_equal().await;
        let again = cluster.checkpoint().await;
        assert!(again.positions.start > committed.positions.end);
        let node = cluster.node(1).await;
        node.wait_receipt(committed.positions.end, RequiredSigners::Nodes, LONG)
            .await
            .expect("the remaining nodes give receipts");
    });
}

#[test]
fn refuses_to_start_a_wiped_disk() {
    run(4, async {
        let cluster = Cluster::start().await;
        cluster.checkpoint().await;
        cluster.wait_until_equal().await;
        cluster.power_loss(2).await;
        cluster.wipe(2);
        cluster.boot(2);
        let refused = cluster.refusal(2).await;
        assert!(matches!(refused, StartError::RolledBack { .. }), "{refused}");
        // The other nodes continue without it.
        cluster.checkpoint().await;
    });
}

#[test]
fn refuses_to_start_a_rolled_back_disk() {
    run(5, async {
        let cluster = Cluster::start().await;
        cluster.checkpoint().await;
        cluster.wait_until_equal().await;
        let image = cluster.image(3);
        cluster.checkpoint().await;
        cluster.wait_until_equal().await;
        cluster.power_loss(3).await;
        cluster.rollback(3, &image);
        cluster.boot(3);
        let refused = cluster.refusal(3).await;
        assert!(matches!(refused, StartError::RolledBack { .. }), "{refused}");
    });
}

#[test]
fn an_isolated_leader_has_no_read_point_and_commits_nothing() {
    run(6, async {
        let cluster = Cluster::start().await;
        cluster.checkpoint().await;
        let leader = cluster.leader().await;
        let node = cluster.node(leader).await;
        cluster.read_point(leader, SHORT).await.expect("a majority answers");
        cluster.isolate(leader);
        let alone = cluster.read_point(leader, SHORT).await;
        assert_eq!(alone, Err(ReadPointError::NoMajority));
        let stuck = node.propose(CommandClass::Red, cluster.command(), SHORT).await;
        assert_eq!(stuck.map(|_| ()), Err(ProposeError::Indeterminate));
        // The other nodes elect a new leader. Reads at that leader include its commits.
        let committed = cluster.checkpoint_without(leader).await;
        cluster.heal();
        let point = cluster.read_point(leader, LONG).await.expect("a majority answers again");
        assert!(point.applied_position.size > committed.positions.end);
    });
}

#[test]
fn a_node_that_was_away_below_the_log_is_filled_by_snapshot_and_leaves() {
    run(7, async {
        let cluster = Cluster::start().await;
        cluster.checkpoint().await;
        cluster.wait_until_equal().await;
        let away = 1 + cluster.leader().await % 3;
        cluster.power_loss(away).await;
        // More entries than the log keeps behind a snapshot.
        for _ in 0..1_200 {
            cluster.checkpoint().await;
        }
        let leader = cluster.node(cluster.leader().await).await;
        cluster.until("the log is purged", || leader.metrics().purged_index > Some(60)).await;
        cluster.boot(away);
        cluster.wait_until_equal().await;
        let node = cluster.node(away).await;
        cluster.until("leaves are filled", || node.metrics().leaves_missing == 0).await;
        for position in [0, 1, node.applied_position().size / 2, node.applied_position().size - 1] {
            let receipt = node.wait_receipt(position, RequiredSigners::Nodes, LONG).await.expect("proofs are served");
            verify_for(&receipt, &cluster.policy(), RequiredSigners::Nodes).expect("and verify");
        }
    });
}

#[test]
fn leaves_in_files_stay_provable_and_fill_a_node_that_was_away() {
    let archives = tempfile::tempdir().expect("a folder");
    let place = archives.path().to_owned();
    run(14, async move {
        let cluster = Cluster::start_with_archives(&place).await;
        cluster.checkpoint().await;
        cluster.wait_until_equal().await;
        let away = 1 + cluster.leader().await % 3;
        cluster.power_loss(away).await;
        // More entries than the log keeps behind a snapshot.
        for _ in 0..1_200 {
            cluster.checkpoint().await;
        }
        for id in (1..=3).filter(|id| *id != away) {
            let node = cluster.node(id).await;
            cluster.until("old leaves are moved", || node.metrics().leaves_moved >= 512).await;
            assert_eq!(node.metrics().archive_problem, None);
        }
        cluster.boot(away);
        cluster.wait_until_equal().await;
        let node = cluster.node(away).await;
        cluster.until("leaves are filled", || node.metrics().leaves_missing == 0).await;
        for id in 1..=3 {
            let node = cluster.node(id).await;
            for position in [0, 255, 256, 1_000, node.applied_position().size - 1] {
                let receipt =
                    node.wait_receipt(position, RequiredSigners::Nodes, LONG).await.expect("proofs are served");
                verify_for(&receipt, &cluster.policy(), RequiredSigners::Nodes).expect("and verify");
            }
        }
    });
}

/// It is enough if the sentinel reaches any one node, because nodes forward REDs.
#[test]
fn reds_that_one_node_hands_on_reach_every_other() {
    run(8, async {
        let cluster = Cluster::start().await;
        cluster.checkpoint().await;
        let follower = 1 + cluster.leader().await % 3;
        let command = b"a LatchRed command".to_vec();
        cluster.forward_reds(follower, command.clone()).await;
        for id in (1..=3).filter(|id| *id != follower) {
            let node = cluster.node(id).await;
            let handed_on = timeout(SHORT, node.forwarded_reds()).await;
            assert_eq!(handed_on, Ok(command.clone()));
        }
    });
}

/// The deposed leader must get no vote. In its next term no node would have a complaint about it
/// yet.
#[test]
fn a_leader_that_is_complained_of_gets_no_vote() {
    run(9, async {
        let cluster = Cluster::start().await;
        cluster.checkpoint().await;
        let leader = cluster.leader().await;
        let (node, other) = (1 + leader % 3, 1 + (leader + 1) % 3);
        assert_eq!(cluster.vote_as(leader, node).await, None);
        cluster.hold_unlatched_red(node).await;
        let complains = cluster.node(node).await;
        let has_complained = || complains.metrics().grievances.red_kept == 1;
        cluster.until("it complains", has_complained).await;
        let refused = Some(tonic::Code::Unavailable);
        assert_eq!(cluster.vote_as(leader, node).await, refused);
        assert_eq!(cluster.vote_as(other, node).await, None);
    });
}

#[test]
fn refuses_a_complaint_signed_by_another_node() {
    run(10, async {
        let cluster = Cluster::start().await;
        let refused = Some(tonic::Code::InvalidArgument);
        assert_eq!(cluster.complain_as(2, 3, 1).await, refused);
        assert_eq!(cluster.complain_as(2, 3, 2).await, None);
    });
}

#[test]
fn a_production_journal_begins_only_on_command() {
    run(11, async {
        let cluster = Cluster::production();
        for id in 1..=3 {
            cluster.node(id).await;
        }
        madsim::time::sleep(LONG).await;
        for id in 1..=3 {
            assert!(!cluster.node(id).await.has_begun(), "node {id}");
        }
        // A node that restarts before the beginning still takes part.
        cluster.power_loss(3).await;
        cluster.boot(3);
        cluster.begin(1).await;
        cluster.begin(2).await;
        cluster.wait_until_equal().await;
        for id in 1..=3 {
            let node = cluster.node(id).await;
            cluster.until("genesis is applied", || node.applied_position().size > 0).await;
        }
    });
}

/// Two wiped nodes are a majority. Only the third node remembers the journal.
#[test]
fn two_wiped_nodes_of_a_production_organism_never_begin_a_second_journal() {
    run(12, async {
        let cluster = Cluster::production();
        cluster.begin(1).await;
        for _ in 0..3 {
            cluster.checkpoint().await;
            cluster.wait_until_equal().await;
        }
        for id in 1..=3 {
            cluster.power_loss(id).await;
        }
        for id in [1, 2] {
            cluster.wipe(id);
            cluster.boot(id);
        }
        for id in [1, 2] {
            let node = cluster.node(id).await;
            madsim::time::sleep(LONG).await;
            let refused = node.begin().await;
            assert!(matches!(refused, Err(BeginError::DiskUnconfirmed)), "{refused:?}");
            assert!(!node.has_begun() && node.leader().is_none());
        }
        // The third node is back, so the others learn that their disks were wiped.
        cluster.boot(3);
        for id in [1, 2] {
            let cause = timeout(LONG, cluster.node(id).await.fatal()).await;
            assert!(matches!(cause, Ok(FatalCause::RolledBack(_))), "{cause:?}");
        }
    });
}

/// With `rejoin` an empty disk counts as lost. Such a node waits for the journal of the others.
#[test]
fn a_returning_node_begins_no_production_journal() {
    run(13, async {
        let cluster = Cluster::production();
        for id in 1..=3 {
            cluster.node(id).await;
        }
        cluster.power_loss(1).await;
        cluster.wipe(1);
        cluster.boot_returning(1);
        let node = cluster.node(1).await;
        assert!(node.has_new_disk());
        let refused = node.begin().await;
        assert!(matches!(refused, Err(BeginError::ReceivesOnly)), "{refused:?}");
        assert!(!node.has_begun());
    });
}

#[test]
fn a_leader_hands_over_in_one_term_without_waiting_for_its_lease() {
    run(70, async {
        let cluster = Cluster::start().await;
        let term = cluster.checkpoint().await.entry.term;
        cluster.wait_until_equal().await;
        let leader = cluster.leader().await;
        // The successor now needs the leader's own vote.
        cluster.power_loss(1 + leader % 3).await;
        // The leader does not ask a node that is far behind whether it is fit.
        for _ in 0..70 {
            cluster.checkpoint().await;
        }
        let lease = Duration::from_millis(Timing::default().election_ms_max);
        timeout(lease / 2, cluster.hand_over(leader)).await.expect("the handover must end");
        let entry = cluster.checkpoint().await.entry;
        assert_eq!((entry.leader, entry.term), (1 + (leader + 1) % 3, term + 1));
    });
}

#[test]
fn a_leader_is_not_elected_again_during_its_lease() {
    run(71, async {
        let cluster = Cluster::start().await;
        let entry = cluster.checkpoint().await.entry;
        cluster.wait_until_equal().await;
        let follower = 1 + entry.leader % 3;
        assert_eq!(cluster.vote_as(entry.leader, follower).await, None);
        assert_eq!(cluster.node(follower).await.metrics().term, entry.term);
    });
}
