//! A simulated cluster of three nodes that changes its roster. Nodes join, are promoted, leave, and
//! rejoin with another disk.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::EntryPayload;
use redlatch_raft::config::{Entry, Membership};
use redlatch_raft::membership::MembershipStep;
use redlatch_raft::node::StartError;
use redlatch_raft::roster_status::RosterStatus;
use redlatch_types::NodeId;
use redlatch_types::chain::TrustedRoster;
use redlatch_types::policy::RequiredSigners;
use redlatch_types::receipt::{Receipt, verify_for};
use redlatch_types::records::{NodeSeat, Roster, RosterPayload};

use super::world::{Cluster, Persons, roster_node, run};

const LONG: Duration = Duration::from_secs(30);

async fn until_standing(cluster: &Cluster, id: u64, standing: RosterStatus) {
    let node = cluster.node(id).await;
    let what = format!("node {id}: {standing}");
    cluster.until(&what, || node.roster_status() == standing).await;
}

/// Adds node `id` as a learner, and starts it.
async fn add_learner(cluster: &mut Cluster, persons: &mut Persons, id: u64) {
    let record = roster_node(id, NodeSeat::Learner);
    persons.change(cluster, RosterPayload::Join(record)).await;
    cluster.add(id);
    until_standing(cluster, id, RosterStatus::Learner).await;
    cluster.wait_for_membership().await;
}

/// Adds node `id` and promotes it once it has caught up.
async fn add_voter(cluster: &mut Cluster, persons: &mut Persons, id: u64) {
    add_learner(cluster, persons, id).await;
    persons.change(cluster, RosterPayload::Promote(NodeId(id))).await;
    until_standing(cluster, id, RosterStatus::Voter).await;
    cluster.wait_for_membership().await;
}

/// Makes node 4 a voter of the roster without starting it. The membership waits for the node.
async fn promote_an_offline_node(cluster: &Cluster, persons: &mut Persons) {
    let record = roster_node(4, NodeSeat::Learner);
    persons.change(cluster, RosterPayload::Join(record)).await;
    let promote = RosterPayload::Promote(NodeId(4));
    persons.change(cluster, promote).await;
    cluster.wait_until_equal().await;
}

/// The trust after a node's chain of rosters, starting from the genesis.
async fn follow(cluster: &Cluster, id: u64) -> TrustedRoster {
    let node = cluster.node(id).await;
    let roster = cluster.roster().await;
    let links = || node.chain().expect("readable");
    let steps = usize::try_from(roster.roster_epoch.0 - 1).expect("few");
    cluster.until("every step is proven", || links().len() == steps).await;
    let step = |trust: TrustedRoster, link: &Receipt| trust.follow(link, RequiredSigners::Nodes);
    let trust = links().iter().try_fold(cluster.trust(), step);
    let trust = trust.expect("each link holds");
    assert_eq!(*trust.roster(), roster);
    trust
}

/// Checks that `id` gives a receipt of a new leaf that verifies under the roster in force.
async fn check_receipt(cluster: &Cluster, id: u64, except: u64) {
    let committed = cluster.checkpoint_without(except).await;
    let node = cluster.node(id).await;
    let receipt = node.wait_receipt(committed.positions.end, RequiredSigners::Nodes, LONG).await;
    let receipt = receipt.expect("a majority cosigns");
    let trust = follow(cluster, id).await;
    let verified = verify_for(&receipt, trust.policy(), RequiredSigners::Nodes).expect("under the roster in force");
    assert_eq!(verified.index, committed.positions.end);
}

#[test]
fn a_fourth_node_joins_is_promoted_and_carries_on_without_the_old_leader() {
    run(11, async {
        let (mut cluster, mut persons) = (Cluster::start().await, Persons::new());
        cluster.checkpoint().await;
        add_voter(&mut cluster, &mut persons, 4).await;
        assert_eq!(cluster.roster().await.voters().count(), 4);
        check_receipt(&cluster, 4, 0).await;
        // A majority is now three of four. Without node 4 nothing would commit or get a receipt.
        let leader = cluster.leader().await;
        cluster.power_loss(leader).await;
        let left: Vec<u64> = (1..=4).filter(|id| *id != leader).collect();
        check_receipt(&cluster, left[0], leader).await;
        cluster.wait_until_equal_among(&left).await;
    });
}

#[test]
fn a_learner_neither_votes_nor_cosigns() {
    run(12, async {
        let (mut cluster, mut persons) = (Cluster::start().await, Persons::new());
        add_learner(&mut cluster, &mut persons, 4).await;
        cluster.wait_until_equal_among(&[1, 2, 3, 4]).await;
        let learner = cluster.node(4).await;
        // The learner has the journal and the receipts of the others. It signs none.
        check_receipt(&cluster, 4, 0).await;
        assert_eq!(learner.metrics().signed_size, 0);
        cluster.read_point(4, LONG).await.expect("by the others");
        // Two of the three voters are gone. The learner does not complete a majority with the last
        // one.
        let leader = cluster.leader().await;
        let other = 1 + leader % 3;
        cluster.power_loss(leader).await;
        cluster.power_loss(other).await;
        let alone = 6 - leader - other;
        assert!(cluster.read_point(alone, LONG).await.is_err());
        assert!(!learner.leads() && !cluster.node(alone).await.leads());
    });
}

#[test]
fn a_learner_answers_a_candidate_only_if_a_leader_has_reached_it_since_its_start() {
    run(12, async {
        let (mut cluster, mut persons) = (Cluster::start().await, Persons::new());
        add_learner(&mut cluster, &mut persons, 4).await;
        cluster.wait_until_equal_among(&[1, 2, 3, 4]).await;
        let leader = cluster.leader().await;
        let candidate = 1 + leader % 3;
        cluster.cut_link(leader, 4);
        assert_eq!(cluster.vote_as(candidate, 4).await, None);
        cluster.power_loss(4).await;
        cluster.boot(4);
        until_standing(&cluster, 4, RosterStatus::Learner).await;
        assert_eq!(cluster.vote_as(candidate, 4).await, Some(tonic::Code::FailedPrecondition));
    });
}

#[test]
fn a_removed_leader_hands_over_and_steps_down() {
    run(13, async {
        let (mut cluster, mut persons) = (Cluster::start().await, Persons::new());
        add_voter(&mut cluster, &mut persons, 4).await;
        let leader = cluster.leader().await;
        let removed = cluster.node(leader).await;
        let removal = persons.change(&cluster, RosterPayload::Remove(NodeId(leader))).await;
        cluster.until("it steps down", || !removed.leads()).await;
        until_standing(&cluster, leader, RosterStatus::Outside).await;
        let left: Vec<u64> = (1..=4).filter(|id| *id != leader).collect();
        check_receipt(&cluster, left[0], leader).await;
        cluster.wait_for_membership().await;
        assert_eq!(cluster.roster().await.voters().count(), 3);
        // A removed node signs no head after its removal, even if it still receives entries.
        let event = cluster.roster().await.roster_epoch;
        assert_eq!(removed.metrics().roster_epoch, event);
        assert_eq!(removed.metrics().signed_size, removal);
        // A majority is two of three again.
        let leader = cluster.leader().await;
        cluster.power_loss(leader).await;
        cluster.checkpoint_without(leader).await;
    });
}

#[test]
fn a_wiped_node_comes_back_only_by_rejoin_and_promote() {
    run(14, async {
        let (cluster, mut persons) = (Cluster::start().await, Persons::new());
        cluster.checkpoint().await;
        cluster.wait_until_equal().await;
        let wiped = 1 + cluster.leader().await % 3;
        let term = cluster.node(wiped).await.metrics().term;
        cluster.power_loss(wiped).await;
        cluster.wipe(wiped);
        cluster.boot(wiped);
        let refused = cluster.refusal(wiped).await;
        assert!(matches!(refused, StartError::RolledBack { .. }));
        cluster.power_loss(wiped).await;
        cluster.boot_returning(wiped);
        until_standing(&cluster, wiped, RosterStatus::Returning).await;
        cluster
            .until("the journal knows", || {
                let node = cluster.running(1 + wiped % 3).expect("it runs");
                node.metrics().roster_epoch.0 == 2
            })
            .await;
        let roster = cluster.roster().await;
        let seat = roster.node(NodeId(wiped)).map(|node| node.seat);
        assert_eq!(seat, Some(NodeSeat::Learner));
        cluster.wait_for_membership().await;
        cluster.checkpoint().await;
        cluster.wait_until_equal().await;
        assert_eq!(
            cluster.node(wiped).await.roster_status(),
            RosterStatus::Returning,
            "what it replays of its former self gives it no vote"
        );
        persons.change(&cluster, RosterPayload::Promote(NodeId(wiped))).await;
        until_standing(&cluster, wiped, RosterStatus::Voter).await;
        cluster.wait_for_membership().await;
        let node = cluster.node(wiped).await;
        assert!(node.metrics().term > term && node.metrics().incarnation > 1);
        // The node is needed again, and it is accepted after a restart.
        let other = cluster.leader().await;
        let other = if other == wiped { 1 + wiped % 3 } else { other };
        cluster.power_loss(other).await;
        check_receipt(&cluster, wiped, other).await;
        cluster.boot(other);
        cluster.power_loss(wiped).await;
        cluster.boot(wiped);
        until_standing(&cluster, wiped, RosterStatus::Voter).await;
        cluster.wait_until_equal().await;
    });
}

#[test]
fn another_voter_may_stop_as_soon_as_a_promoted_node_shows_as_a_voter() {
    run(41, async {
        let (cluster, mut persons) = (Cluster::start().await, Persons::new());
        cluster.checkpoint().await;
        cluster.wait_until_equal().await;
        let wiped = 1 + cluster.leader().await % 3;
        cluster.power_loss(wiped).await;
        cluster.wipe(wiped);
        cluster.boot_returning(wiped);
        until_standing(&cluster, wiped, RosterStatus::Returning).await;
        let returned = cluster.node(wiped).await;
        let has_rejoined = || returned.metrics().roster_epoch.0 == 2;
        cluster.until("the journal knows", has_rejoined).await;
        cluster.wait_for_membership().await;
        let stop_another_voter = async {
            while returned.roster_status() != RosterStatus::Voter {
                madsim::time::sleep(Duration::from_millis(1)).await;
            }
            let other = 6 - wiped - cluster.leader().await;
            cluster.power_loss(other).await;
            other
        };
        let promotion = persons.change(&cluster, RosterPayload::Promote(NodeId(wiped)));
        let (_, other) = futures::join!(promotion, stop_another_voter);
        cluster.checkpoint_without(other).await;
    });
}

/// All disks are lost, so no peer remembers the organism. Only the setting `returns` says that it
/// existed before.
#[test]
fn wiped_nodes_never_start_a_new_organism() {
    run(21, async {
        let cluster = Cluster::start().await;
        cluster.checkpoint().await;
        cluster.wait_until_equal().await;
        for node in 1..=3 {
            cluster.power_loss(node).await;
            cluster.wipe(node);
        }
        (1..=3).for_each(|node| cluster.boot_returning(node));
        for node in 1..=3 {
            until_standing(&cluster, node, RosterStatus::Returning).await;
        }
        for node in 1..=3 {
            let metrics = cluster.node(node).await.metrics();
            assert_eq!((metrics.leader, metrics.applied_position.size), (None, 0), "{node}");
        }
    });
}

/// Another node sends a rejoin that is signed with the returning node's key.
#[test]
fn refuses_a_rejoin_sent_by_another_node() {
    run(20, async {
        let cluster = Cluster::start().await;
        cluster.checkpoint().await;
        cluster.wait_until_equal().await;
        let leader = cluster.leader().await;
        let (caller, about) = (1 + leader % 3, 1 + (leader + 1) % 3);
        let refused = cluster.rejoin_as(caller, leader, about).await;
        assert_eq!(refused, Some(tonic::Code::InvalidArgument));
        assert_eq!(cluster.roster().await.roster_epoch.0, 1);
        cluster.checkpoint().await;
        cluster.wait_until_equal().await;
        // The node's own rejoin is accepted, and from then on the node does not count.
        assert_eq!(cluster.rejoin_as(caller, leader, caller).await, None);
        let roster = cluster.roster().await;
        let seat = roster.node(NodeId(caller)).map(|node| node.seat);
        assert_eq!(seat, Some(NodeSeat::Learner));
    });
}

#[test]
fn a_disk_that_went_back_in_time_comes_back_as_a_learner() {
    run(15, async {
        let cluster = Cluster::start().await;
        cluster.checkpoint().await;
        cluster.wait_until_equal().await;
        let back = 1 + cluster.leader().await % 3;
        let image = cluster.image(back);
        for _ in 0..5 {
            cluster.checkpoint().await;
        }
        cluster.wait_until_equal().await;
        cluster.power_loss(back).await;
        cluster.rollback(back, &image);
        cluster.boot_returning(back);
        until_standing(&cluster, back, RosterStatus::Returning).await;
        cluster.checkpoint().await;
        cluster.wait_until_equal().await;
        assert_eq!(cluster.node(back).await.roster_status(), RosterStatus::Returning);
    });
}

#[test]
fn a_wiped_learner_receives_the_journal_again() {
    run(16, async {
        let (mut cluster, mut persons) = (Cluster::start().await, Persons::new());
        add_learner(&mut cluster, &mut persons, 4).await;
        cluster.wait_until_equal_among(&[1, 2, 3, 4]).await;
        cluster.power_loss(4).await;
        cluster.wipe(4);
        cluster.boot_returning(4);
        until_standing(&cluster, 4, RosterStatus::Returning).await;
        cluster.checkpoint().await;
        cluster.wait_until_equal_among(&[1, 2, 3, 4]).await;
    });
}

/// The new node knows only the genesis, and no node of the genesis is left.
#[test]
fn a_newcomer_follows_the_chain_of_rosters_to_nodes_that_its_genesis_does_not_name() {
    run(17, async {
        let (mut cluster, mut persons) = (Cluster::start().await, Persons::new());
        for (comes, goes) in [(4, 1), (5, 2), (6, 3)] {
            add_voter(&mut cluster, &mut persons, comes).await;
            persons.change(&cluster, RosterPayload::Remove(NodeId(goes))).await;
            cluster
                .until("another one leads", || {
                    let leads = |id| cluster.running(id).is_some_and(|node| node.leads());
                    !leads(goes) && (1..=6).any(leads)
                })
                .await;
            cluster.wait_for_membership().await;
            cluster.power_loss(goes).await;
        }
        check_receipt(&cluster, 4, 0).await;
        // More entries than the log keeps behind a snapshot.
        for _ in 0..1_200 {
            cluster.checkpoint().await;
        }
        let leader = cluster.node(cluster.leader().await).await;
        cluster.until("the log is purged", || leader.metrics().purged_index > Some(60)).await;
        // A removed node gets a new number, because it cannot use its old one again.
        let record = roster_node(7, NodeSeat::Learner);
        persons.change(&cluster, RosterPayload::Join(record)).await;
        cluster.add(7);
        until_standing(&cluster, 7, RosterStatus::Learner).await;
        let node = cluster.node(7).await;
        cluster.until("leaves are filled", || node.metrics().leaves_missing == 0).await;
        cluster.wait_until_equal_among(&[4, 5, 6, 7]).await;
        check_receipt(&cluster, 7, 0).await;
    });
}

/// A node rejoins on an empty disk, which knows only the genesis. The current leader has joined
/// since then. The other nodes are running, but only the leader can accept the rejoin.
#[test]
fn a_node_comes_back_to_a_leader_that_it_has_never_heard_of() {
    run(23, async {
        let (mut cluster, mut persons) = (Cluster::start().await, Persons::new());
        add_voter(&mut cluster, &mut persons, 4).await;
        let mut leader = cluster.leader().await;
        while leader != 4 {
            cluster.power_loss(leader).await;
            let next = cluster.leader().await;
            cluster.boot(leader);
            cluster.node(leader).await;
            leader = next;
        }
        cluster.power_loss(1).await;
        cluster.wipe(1);
        cluster.boot_returning(1);
        until_standing(&cluster, 1, RosterStatus::Returning).await;
        cluster.wait_until_equal_among(&[1, 2, 3, 4]).await;
        assert_eq!(cluster.leader().await, 4);
    });
}

#[test]
fn the_next_leader_finishes_a_membership_step() {
    run(18, async {
        let (mut cluster, mut persons) = (Cluster::start().await, Persons::new());
        // The membership waits for node 4, and nothing else waits for the membership.
        promote_an_offline_node(&cluster, &mut persons).await;
        let leader = cluster.leader().await;
        let node = cluster.node(leader).await;
        cluster
            .until("the leader waits", || node.metrics().step == Some(MembershipStep::AwaitCatchUp(NodeId(4))))
            .await;
        cluster.checkpoint().await;
        cluster.power_loss(leader).await;
        cluster.add(4);
        until_standing(&cluster, 4, RosterStatus::Voter).await;
        cluster.wait_for_membership().await;
        cluster.boot(leader);
        cluster.wait_until_equal_among(&[1, 2, 3, 4]).await;
        check_receipt(&cluster, 4, 0).await;
    });
}

/// A leader sends a membership that differs from the roster. The follower compares it with its own
/// roster.
#[test]
fn a_membership_that_is_not_the_roster_is_cut_off_and_what_stands_before_it_is_taken() {
    run(19, async {
        let cluster = Cluster::start().await;
        cluster.checkpoint().await;
        cluster.wait_until_equal().await;
        let leader = cluster.leader().await;
        let follower = 1 + leader % 3;
        let node = cluster.node(follower).await;
        let (term, last) = (node.metrics().term, node.applied_position().entry.expect("applied"));
        cluster.power_loss(leader).await;
        let answer = cluster
            .append_as(leader, follower, |log_id| {
                let foreign = Membership::new_with_defaults(
                    vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([1, 2, 3, 9])],
                    BTreeSet::new(),
                );
                let entry = |at, payload| Entry { log_id: log_id(at), payload };
                let entries = vec![entry(1, EntryPayload::Blank), entry(2, EntryPayload::Membership(foreign))];
                (term + 1, (last.term, last.index), entries)
            })
            .await;
        assert_eq!(answer, Some((term + 1, last.index + 1)), "one entry of two");
    });
}

/// After a power loss a new leader may send entries again that the node already has in its log. The
/// node must accept a repeated membership.
#[test]
fn accepts_a_repeated_membership() {
    run(23, async {
        let (cluster, mut persons) = (Cluster::start().await, Persons::new());
        promote_an_offline_node(&cluster, &mut persons).await;
        let leader = cluster.leader().await;
        let follower = 1 + leader % 3;
        let last = cluster.node(follower).await.applied_position().entry;
        let last = last.expect("applied");
        cluster.power_loss(leader).await;
        let step = Membership::new_with_defaults(
            vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([1, 2, 3, 4])],
            BTreeSet::new(),
        );
        for time in ["first", "second"] {
            let answer = cluster.append_as(leader, follower, |log_id| {
                let entry = Entry { log_id: log_id(1), payload: EntryPayload::Membership(step.clone()) };
                let term = entry.log_id.leader_id.term;
                (term, (last.term, last.index), vec![entry])
            });
            assert_eq!(answer.await, None, "all of it, the {time} time");
        }
    });
}

/// While the membership waits for another node, openraft forgets no node. So the leader still
/// remembers the log of the lost disk.
#[test]
fn a_rejoined_node_can_be_promoted_before_openraft_drops_it() {
    run(24, async {
        let (mut cluster, mut persons) = (Cluster::start().await, Persons::new());
        promote_an_offline_node(&cluster, &mut persons).await;
        let lost = 1 + cluster.leader().await % 3;
        cluster.power_loss(lost).await;
        cluster.wipe(lost);
        cluster.boot_returning(lost);
        let seat = |roster: &Roster| roster.node(NodeId(lost)).map(|node| node.seat);
        while seat(&cluster.roster().await) != Some(NodeSeat::Learner) {
            cluster.checkpoint().await;
        }
        let promote = RosterPayload::Promote(NodeId(lost));
        persons.change(&cluster, promote).await;
        cluster.add(4);
        cluster.wait_until_equal_among(&[1, 2, 3, 4]).await;
    });
}
