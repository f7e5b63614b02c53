//! Tests that a follower of the journal reads every stop, even if nodes hide, replace or delay
//! leaves.

use redlatch_base::Ignore;
use redlatch_fakes::cluster::NodeBehaviour;
use std::time::Duration;

use redlatch_base::Role;
use redlatch_base::transport::Dialer;
use redlatch_journal::authority::Governance;
use redlatch_link::follow::{EventInterest, FollowedEvent, Follower, FollowerTrust, ReadPoint, SyncState};
use redlatch_types::event::Event;
use redlatch_types::in_force::{ActiveKey, GovernanceInForce};
use redlatch_types::policy::Policy;
use redlatch_types::receipt::Receipt;
use redlatch_types::records::*;
use redlatch_types::*;

use crate::cluster;
use crate::parties::Parties;
use crate::trust::replacement_of_nodes;
use crate::world::journal::{Outbox, ROOT, World, learner, reset, root_act, sealed_root_act};
use crate::world::policy;

/// In so many reads, the follower asks every node more than once.
const ROUNDS: usize = 24;

/// Time limit for the answers of a majority.
const DEADLINE: Duration = Duration::from_secs(30);

/// The nodes, a chain of REDs that needs no running sentinel, and a follower.
struct Bench {
    parties: Parties,
    outbox: Outbox,
    follower: Follower,
}

fn wanted(event: &Event) -> EventInterest {
    match event {
        Event::RedLatched { .. } | Event::StopsReset { .. } => EventInterest::Proof,
        _ => EventInterest::No,
    }
}

fn roster(change: RosterPayload) -> ActionPayload {
    ActionPayload::RosterChange(Box::new(change))
}

/// A follower with an empty disk.
fn new_follower(parties: &Parties, policy: Policy) -> Follower {
    let own = parties.identities.credentials(Role::Sentinel, "sentinel");
    let trust = FollowerTrust::resume(policy, &parties.cluster.genesis(), None).unwrap();
    Follower::new(&Dialer::new(own), &parties.nodes, trust, 0).unwrap()
}

fn with_four_witnesses(usual: &Policy) -> Policy {
    let strict = usual.to_string().replace("witnesses 3 ", "witnesses 4 ");
    Policy::parse(strict.as_bytes()).unwrap()
}

impl Bench {
    async fn new() -> Bench {
        let parties = Parties::new().await;
        let follower = new_follower(&parties, policy(parties.scope()));
        // They are a majority of the first roster and of each later one.
        parties.cluster.set_signers(&[1, 2, 3]);
        let mut bench = Bench { parties, outbox: Outbox::new(), follower };
        let key = bench.last("quorum_key_activated");
        assert_eq!(bench.round().await, Some(vec![key]), "it is in force");
        bench
    }

    /// The policy of the genesis, with its witnesses.
    fn usual_policy(&self) -> Policy {
        let cluster = &self.parties.cluster;
        let origin = cluster.lock().origin();
        Policy::of(&origin, &cluster.genesis().roster).unwrap()
    }

    fn world<R>(&self, with: impl FnOnce(&mut World) -> R) -> R {
        self.parties.cluster.world(with)
    }

    fn change(&self, payload: ActionPayload) {
        self.world(|world| {
            world.make_change(payload);
        });
    }

    /// Latches a RED on a subject that does not exist. Returns the position of its leaf.
    fn red(&mut self, subject: &str) -> u64 {
        let scope = RedScope::Subject(subject.parse().unwrap());
        self.parties.cluster.world(|world| {
            let red = self.outbox.red(world, &scope);
            let latch = world.latch(red);
            world.stop(latch);
        });
        let latched = self.parties.cluster.lock().positions("red_latched");
        *latched.last().unwrap()
    }

    fn act(&self, change: impl FnOnce(&mut RootAct, Governance)) {
        self.world(|world| {
            let act = root_act(world, |it| change(it, world.governance()));
            let sealed = sealed_root_act(world, &act, ROOT);
            world.ok(sealed);
        });
    }

    fn last(&self, word: &str) -> u64 {
        *self.parties.cluster.lock().positions(word).last().unwrap()
    }

    /// Makes all nodes refuse the receipt of this leaf.
    fn withhold(&self, position: u64) {
        let withheld = &mut self.parties.cluster.lock().withheld;
        withheld.extend((1..=5).map(|node| (node, position)));
    }

    /// Reads once. Returns the positions of the proven leaves, or `None` after an error.
    async fn round(&mut self) -> Option<Vec<u64>> {
        let batch = self.follower.read_batch(wanted).await.ok()?;
        for (_, news) in &batch.events {
            assert!(matches!(news, FollowedEvent::Proven(_)), "unproven: {news:?}");
        }
        Some(batch.events.into_iter().map(|(position, _)| position).collect())
    }

    /// Reads until the follower returns the leaf at this position.
    async fn reads(&mut self, position: u64) -> bool {
        for _ in 0..ROUNDS {
            let read = self.round().await.unwrap_or_default();
            if read.contains(&position) {
                return true;
            }
        }
        false
    }

    /// Reads until the follower has this roster epoch.
    async fn reaches(&mut self, epoch: u64) -> bool {
        for _ in 0..ROUNDS {
            // After an error the follower asks another node.
            let _ = self.round().await;
            if self.roster_epoch() == epoch {
                return true;
            }
        }
        false
    }

    /// Compares the follower with a majority.
    async fn compare(&mut self) -> SyncState {
        let point = self.follower.read_point(Digest::ZERO, DEADLINE).await;
        self.follower.compare(&point.unwrap(), None)
    }

    fn roster_epoch(&self) -> u64 {
        self.follower.trust().in_force().roster.roster_epoch.0
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_a_stop_past_a_roster_change_that_does_not_follow() {
    let mut bench = Bench::new().await;
    // The follower asks node 1 first, and node 1 hides the first change. The proof of the second
    // change is delayed.
    bench.parties.cluster.hide_first(1, "roster_changed");
    bench.change(roster(RosterPayload::Join(learner(4))));
    bench.change(roster(RosterPayload::Promote(NodeId(4))));
    let second = bench.last("roster_changed");
    bench.withhold(second);
    let red = bench.red("one");
    assert!(bench.reads(red).await, "a missing proof must not delay it");
    assert_eq!(bench.roster_epoch(), 1);
    bench.parties.cluster.lock().withheld.clear();
    let red = bench.red("two");
    assert!(bench.reads(red).await, "the second change must not block it");
    assert!(bench.reaches(3).await, "both changes are read again");
}

#[tokio::test(flavor = "multi_thread")]
async fn finds_a_hidden_roster_change_once_a_node_shows_it() {
    let mut bench = Bench::new().await;
    for node in 1..=5 {
        bench.parties.cluster.hide_first(node, "roster_changed");
    }
    bench.change(roster(RosterPayload::Join(learner(4))));
    bench.change(roster(RosterPayload::Promote(NodeId(4))));
    let red = bench.red("one");
    assert!(bench.reads(red).await);
    assert_eq!(bench.roster_epoch(), 1, "the second change does not follow the first roster");
    bench.parties.cluster.lock().hidden_kinds.clear();
    let missing = bench.follower.trust().in_force().next;
    bench.follower.reread(missing);
    assert!(bench.reaches(3).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn finds_a_hidden_root_act_through_a_stop_that_only_new_nodes_prove() {
    let mut bench = Bench::new().await;
    bench.act(|it, before| {
        it.kernel = before.kernel;
        it.old_outbox_root = None;
        it.roster.sentinel = before.roster.sentinel;
        it.roster.nodes = (4..=6).map(learner).collect();
        let voters = it.roster.nodes.iter_mut();
        voters.for_each(|node| node.seat = NodeSeat::Voter);
    });
    // From now on only the new nodes sign tree heads. One of the old nodes hides the act that replaced
    // them.
    bench.parties.cluster.set_signers(&[4, 5]);
    bench.parties.cluster.hide_first(1, "root_acted");
    let red = bench.red("one");
    assert!(bench.reads(red).await);
    assert_eq!(bench.follower.trust().in_force().root_acts, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proven_stop_replaces_a_false_leaf_at_its_position() {
    let mut bench = Bench::new().await;
    let red = bench.red("one");
    let other = Event::StopsReset { stops: vec![StopNumber(7)] };
    bench.parties.cluster.replace_leaf(1, red, &other);
    bench.parties.cluster.lock().withheld.insert((1, red));
    let read = bench.round().await.expect("no error");
    assert!(!read.contains(&red), "its proof is still missing");
    assert!(bench.reads(red).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reset_without_proof_delays_no_root_act_or_other_reset() {
    let mut bench = Bench::new().await;
    bench.red("one");
    bench.red("two");
    let mut resets = Vec::new();
    for ground in [1, 2] {
        bench.change(reset(&[ground]));
        resets.push(bench.last("grounds_reset"));
    }
    resets.iter().for_each(|position| bench.withhold(*position));
    let root = bench.outbox.root;
    bench.act(|it, _| it.old_outbox_root = Some(root));
    for _ in 0..3 {
        assert!(bench.round().await.is_some());
    }
    assert_eq!(bench.follower.trust().in_force().root_acts, 1);
    bench.parties.cluster.lock().withheld.clear();
    bench.withhold(resets[0]);
    assert!(bench.reads(resets[1]).await, "the missing reset must not block it");
    bench.parties.cluster.lock().withheld.clear();
    assert!(bench.reads(resets[0]).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_roster_change_waits_for_the_proof_of_the_previous_one() {
    let mut bench = Bench::new().await;
    bench.change(roster(RosterPayload::Join(learner(4))));
    let first = bench.last("roster_changed");
    bench.change(roster(RosterPayload::Promote(NodeId(4))));
    let second = bench.last("roster_changed");
    bench.withhold(first);
    for _ in 0..3 {
        let read = bench.round().await.expect("no error");
        assert!(!read.contains(&first) && !read.contains(&second));
        assert_eq!(bench.follower.position(), bench.parties.cluster.lock().size());
        assert_eq!(bench.roster_epoch(), 1);
    }
    bench.parties.cluster.lock().withheld.clear();
    assert!(bench.reaches(3).await, "both changes, in order");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_with_an_empty_disk_reads_old_leaves_under_a_proven_later_roster() {
    let mut bench = Bench::new().await;
    let cluster = bench.parties.cluster.clone();
    let key = bench.last("quorum_key_activated");
    // Nodes of every roster on the way sign the links, and the fourth witness is slow.
    cluster.set_signers(&[3]);
    cluster.lock().witnesses = 3;
    let links = replacement_of_nodes().map(|it| cluster.change_roster(it, &[3, 2, 4, 5]));
    cluster.set_signers(&[4, 5]);
    let usual = bench.usual_policy();
    let mut reads_with = async |links: &[Receipt], policy: &Policy| {
        cluster.lock().links = links.to_vec();
        bench.follower = new_follower(&bench.parties, policy.clone());
        bench.reads(key).await && bench.reaches(7).await
    };
    assert!(reads_with(&links, &usual).await);

    let mut forged = links.clone();
    forged[1] = cluster.lock().receipt(links[1].proof.index);
    assert!(!reads_with(&forged, &usual).await, "only new nodes sign");
    assert!(!reads_with(&links[..3], &usual).await, "n5 has not joined");
    let strict = with_four_witnesses(&usual);
    assert!(!reads_with(&links, &strict).await, "one witness is missing");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_roster_with_the_same_keys_does_not_lower_a_configured_threshold() {
    let mut bench = Bench::new().await;
    let cluster = bench.parties.cluster.clone();
    let key = bench.last("quorum_key_activated");
    cluster.lock().witnesses = 4;
    let link = cluster.change_roster(RosterPayload::Join(learner(4)), &[1, 2, 3]);
    cluster.lock().links = vec![link];
    let strict = with_four_witnesses(&bench.usual_policy());
    for (witnesses, is_proven) in [(3, false), (4, true)] {
        cluster.lock().witnesses = witnesses;
        bench.follower = new_follower(&bench.parties, strict.clone());
        assert_eq!(bench.reads(key).await, is_proven, "{witnesses} witnesses");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_later_roster_proves_no_leaf_after_a_change_that_was_hidden() {
    let mut bench = Bench::new().await;
    let cluster = bench.parties.cluster.clone();
    cluster.set_signers(&[3]);
    cluster.lock().witnesses = 4;
    let links = replacement_of_nodes().map(|it| cluster.change_roster(it, &[3, 2, 4, 5]));
    cluster.lock().links = links.to_vec();
    cluster.set_signers(&[4, 5]);
    let red = bench.red("one");
    let genesis = bench.world(|world| world.events[0].clone());
    for link in &links {
        (1..=5).for_each(|node| cluster.replace_leaf(node, link.proof.index, &genesis));
    }
    assert!(!bench.reads(red).await);
    cluster.lock().false_leaves.clear();
    bench.follower.reread(0);
    assert!(bench.reads(red).await);
    assert_eq!(bench.roster_epoch(), 7);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_epoch_that_was_hidden_before_a_later_change_is_read_again() {
    let mut bench = Bench::new().await;
    bench.red("one");
    let hidden = bench.last("epoch_published");
    let genesis = bench.world(|world| world.events[0].clone());
    bench.parties.cluster.replace_leaf(1, hidden, &genesis);
    let root = bench.outbox.root;
    // A round ends with a change, so no test pulse may follow the act.
    bench.world(|world| world.sends_pulses = false);
    bench.act(|it, _| it.old_outbox_root = Some(root));
    let epochs = |bench: &Bench| {
        let known = bench.follower.trust().in_force().autonomy_epoch;
        (known, bench.world(|world| world.governance().epoch.autonomy_epoch))
    };
    bench.round().await;
    let (known, there) = epochs(&bench);
    assert!(known < there);
    assert_eq!(bench.compare().await, SyncState::Incomplete);
    bench.round().await;
    let (known, there) = epochs(&bench);
    assert_eq!(known, there);
    assert_eq!(bench.compare().await, SyncState::CaughtUp);
}

#[tokio::test(flavor = "multi_thread")]
async fn catches_up_with_a_journal_that_keeps_growing() {
    let mut bench = Bench::new().await;
    bench.red("one");
    assert_eq!(bench.compare().await, SyncState::Behind);
    bench.round().await;
    // The journal has grown since, and a majority would say so.
    bench.red("two");
    assert_eq!(bench.compare().await, SyncState::CaughtUp);
    assert_eq!(bench.compare().await, SyncState::Behind);
}

#[tokio::test(flavor = "multi_thread")]
async fn leaves_a_node_that_stays_behind() {
    for node in 1..=3 {
        let mut bench = Bench::new().await;
        bench.parties.cluster.set_behaviour(node, NodeBehaviour::Behind);
        let latch = bench.red("one");
        assert_eq!(bench.compare().await, SyncState::Behind);
        let mut read = Vec::new();
        for _ in 0..ROUNDS {
            read.extend(bench.round().await.into_iter().flatten());
        }
        assert!(read.contains(&latch), "node {node} is behind");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_reader_calls_no_node_until_any_node_has_a_new_leaf() {
    let mut bench = Bench::new().await;
    let cluster = bench.parties.cluster.clone();
    let reads = || (1..=5).map(|node| cluster.received("read out", node)).sum::<usize>();
    let idle = async {
        loop {
            let before = reads();
            let position = bench.follower.position();
            assert!(bench.follower.read_batch_if_changed(wanted).await.unwrap().at_end);
            if bench.follower.position() == position && reads() == before {
                break;
            }
        }
    };
    tokio::time::timeout(DEADLINE, idle).await.expect("a round without a call");
    let end = bench.follower.position();

    // The stream of node 1 stays silent, so another node must end the wait.
    cluster.set_behaviour(1, NodeBehaviour::Behind);
    let latch = bench.red("one");
    bench.follower.reread(end);
    let woken = async {
        while bench.follower.position() <= latch {
            bench.follower.read_batch_if_changed(wanted).await.ignore("the test reads the result from the state");
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(DEADLINE, woken).await.expect("the latch is read");
}

#[tokio::test(flavor = "multi_thread")]
async fn leaves_a_node_that_invents_leaves_and_reads_the_real_ones() {
    let mut bench = Bench::new().await;
    bench.parties.cluster.set_behaviour(1, NodeBehaviour::EndlessLeaves);
    let latch = bench.red("one");
    bench.round().await;
    let invented = bench.follower.read_batch(wanted).await.unwrap();
    assert!(invented.at_end, "another node must answer");
    assert_eq!(bench.compare().await, SyncState::Incomplete);
    assert!(bench.reads(latch).await);
    assert_eq!(bench.compare().await, SyncState::CaughtUp);
    let real = bench.follower.read_batch(wanted).await.unwrap();
    assert!(real.is_outside(invented.next, u64::MAX), "a service must store the lower position");
}

#[test]
fn each_stale_epoch_names_the_leaf_to_reread_from() {
    let genesis = cluster::new().genesis();
    let mut known = GovernanceInForce::of_genesis(&genesis);
    (known.next, known.epoch_next) = (70, 40);
    known.quorum_key = Some(ActiveKey {
        epoch: KeyEpoch(2),
        group_key: genesis.roster.sentinel.key,
        public_key_package_digest: Digest::ZERO,
    });
    let level = ReadPoint {
        size: 100,
        latches: LatchNumber(0),
        state_time: 0,
        roster_epoch: known.roster.roster_epoch,
        constitution_epoch: known.constitution.constitution_epoch,
        autonomy_epoch: known.autonomy_epoch,
        quorum_key_epoch: KeyEpoch(2),
    };
    assert_eq!(level.missing_from(&known), None);
    type Change = fn(&mut ReadPoint);
    let ahead: [(Change, u64); 4] = [
        (|it| it.roster_epoch = it.roster_epoch.next(), 70),
        (|it| it.constitution_epoch = it.constitution_epoch.next(), 70),
        (|it| it.quorum_key_epoch = KeyEpoch(3), 70),
        (|it| it.autonomy_epoch = it.autonomy_epoch.next(), 40),
    ];
    for (change, from) in ahead {
        let mut point = level;
        change(&mut point);
        assert_eq!(point.missing_from(&known), Some(from), "{point:?}");
    }
    known.quorum_key = None;
    assert_eq!(level.missing_from(&known), Some(70));
}
