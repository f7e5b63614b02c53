//! Tests of each condition for a complaint, and clusters of nodes whose commands no leader can
//! journal.

use proptest::prelude::*;
use redlatch_types::{Digest, TickNumber};

use super::*;

const LEADER_TERM: LeaderTerm = LeaderTerm { leader: 1, term: 5 };
const LOG: LogPosition = LogPosition { term: 5, index: 100 };
/// Four election timeouts of the default timing.
const JOURNAL_WAIT_MS: u64 = 4_000;
const SILENCE_MS: u64 = 2_000;

fn red(number: u8) -> GrievanceCause {
    GrievanceCause::RedNotLatched(Digest([number; 32]))
}

fn complaint(leader_term: LeaderTerm, cause: GrievanceCause, at: Monotonic) -> Complaint {
    let log_end = LOG;
    Complaint { leader_term, cause, log_end, at }
}

/// Node 2, what it knows, and the time at which the test began.
struct Case {
    started: Monotonic,
    watchdog: LeaderWatchdog,
    observation: LeaderObservation,
}

impl Case {
    /// The node follows node 1, is caught up, and lacks a RED that the leader was offered at time
    /// 0.
    fn new() -> Case {
        let mut case = Case {
            started: Monotonic::now(),
            watchdog: LeaderWatchdog::new(2, Timing::default()),
            observation: LeaderObservation {
                leader_term: Some(LEADER_TERM),
                missing_commands: BTreeSet::from([red(1)]),
                log_end: LOG,
                caught_up: true,
                voters: BTreeSet::from([1, 2, 3]),
            },
        };
        let offer =
            WatchdogAction::Offer { leader_term: LEADER_TERM, causes: case.observation.missing_commands.clone() };
        assert_eq!(case.check(0), [offer]);
        case.offered(0);
        case
    }

    fn at(&self, ms: u64) -> Monotonic {
        self.started.plus(Duration::from_millis(ms))
    }

    fn check(&mut self, ms: u64) -> Vec<WatchdogAction> {
        self.watchdog.check(self.at(ms), &self.observation)
    }

    fn offered(&mut self, ms: u64) {
        let leader_term = self.observation.leader_term.expect("a leader");
        let (now, missing_commands) = (self.at(ms), self.observation.missing_commands.clone());
        self.watchdog.offered(now, leader_term, &missing_commands);
    }

    fn record_peer_complaint(&mut self, ms: u64, cause: GrievanceCause) {
        self.record_complaint_of(ms, 3, LEADER_TERM, cause);
    }

    fn record_complaint_of(&mut self, ms: u64, peer: u64, leader_term: LeaderTerm, cause: GrievanceCause) {
        let received = complaint(leader_term, cause, self.at(ms));
        self.watchdog.record_peer_complaint(peer, received);
    }

    fn complains(&mut self, ms: u64) -> bool {
        let actions = self.check(ms);
        actions.iter().any(|it| matches!(it, WatchdogAction::StopAnswering { .. }))
    }

    fn campaigns(&mut self, ms: u64) -> bool {
        let actions = self.check(ms);
        actions.iter().any(|it| matches!(it, WatchdogAction::Campaign { .. }))
    }
}

#[test]
fn ignores_a_leader_that_keeps_a_red_and_tells_the_peers() {
    let mut case = Case::new();
    assert_eq!(case.check(JOURNAL_WAIT_MS - 1), []);
    let until = case.at(JOURNAL_WAIT_MS + SILENCE_MS);
    let actions = case.check(JOURNAL_WAIT_MS);
    let tell = WatchdogAction::SendComplaint { leader_term: LEADER_TERM, cause: red(1) };
    assert_eq!(
        actions,
        [WatchdogAction::StopAnswering { leader_term: LEADER_TERM, cause: red(1), until }, tell.clone()]
    );
    assert_eq!(case.check(JOURNAL_WAIT_MS + 200), [tell]);
    assert_eq!(case.check(JOURNAL_WAIT_MS + SILENCE_MS), []);
}

#[test]
fn a_complaint_affects_only_its_own_leader() {
    let cause = red(1);
    let actions = [
        WatchdogAction::Offer { leader_term: LEADER_TERM, causes: BTreeSet::from([cause]) },
        WatchdogAction::StopAnswering { leader_term: LEADER_TERM, cause, until: Monotonic::now() },
        WatchdogAction::SendComplaint { leader_term: LEADER_TERM, cause },
        WatchdogAction::Campaign { leader_term: LEADER_TERM, cause },
    ];
    let (other, again) = (LeaderTerm { leader: 3, term: 6 }, LeaderTerm { term: 6, ..LEADER_TERM });
    for effect in actions {
        assert!(effect.is_due(Some(LEADER_TERM)), "{effect:?}");
        for next in [None, Some(other), Some(again)] {
            assert!(!effect.is_due(next), "{effect:?} under {next:?}");
        }
    }
}

#[test]
fn complains_about_a_leader_that_keeps_state_time_still() {
    let mut case = Case::new();
    case.observation.missing_commands = BTreeSet::from([GrievanceCause::ClockStalled(TickNumber(7))]);
    case.check(100);
    case.offered(100);
    assert!(!case.complains(JOURNAL_WAIT_MS));
    assert!(case.complains(JOURNAL_WAIT_MS + 100));
}

#[test]
fn does_not_complain_about_a_leader_that_latches_in_time() {
    let mut case = Case::new();
    case.observation.missing_commands.clear();
    assert_eq!(case.check(JOURNAL_WAIT_MS), []);
}

#[test]
fn a_node_that_is_behind_does_not_complain() {
    let mut case = Case::new();
    case.observation.caught_up = false;
    assert!(!case.complains(JOURNAL_WAIT_MS));
    case.observation.caught_up = true;
    assert!(case.complains(JOURNAL_WAIT_MS + 200));
}

#[test]
fn does_not_complain_before_the_command_was_offered() {
    let mut case = Case::new();
    case.observation.missing_commands = BTreeSet::from([red(2)]);
    let offer = WatchdogAction::Offer { leader_term: LEADER_TERM, causes: case.observation.missing_commands.clone() };
    assert_eq!(case.check(JOURNAL_WAIT_MS), std::slice::from_ref(&offer));
    assert_eq!(case.check(3 * JOURNAL_WAIT_MS), [offer]);
}

#[test]
fn offers_to_one_leader_do_not_count_for_another() {
    let mut case = Case::new();
    let leader_term = LeaderTerm { leader: 3, term: 6 };
    case.observation.leader_term = Some(leader_term);
    let offer = WatchdogAction::Offer { leader_term, causes: case.observation.missing_commands.clone() };
    assert_eq!(case.check(JOURNAL_WAIT_MS), [offer]);
}

#[test]
fn a_re_elected_leader_still_owes_earlier_offers() {
    let mut case = Case::new();
    let second = (1..20).find(|second| {
        case.observation.leader_term = None;
        assert_eq!(case.check(second * 1_000 - 1), []);
        let (leader, term) = (1, 5 + second);
        case.observation.leader_term = Some(LeaderTerm { leader, term });
        case.complains(second * 1_000)
    });
    // Each term lasts at least one lease of 1 s, and gives the leader half a lease more.
    assert_eq!(second, Some(8));
}

#[test]
fn a_learner_does_not_complain() {
    let mut case = Case::new();
    case.observation.voters = BTreeSet::from([1, 3, 4]);
    assert_eq!(case.check(JOURNAL_WAIT_MS), []);
}

#[test]
fn campaigns_once_after_the_leases_of_a_majority_have_expired() {
    let mut alone = Case::new();
    let check_times = (0..40).map(|check| JOURNAL_WAIT_MS + check * 100);
    assert!(check_times.clone().all(|ms| !alone.campaigns(ms)));

    let mut case = Case::new();
    assert!(case.complains(JOURNAL_WAIT_MS));
    case.record_peer_complaint(JOURNAL_WAIT_MS + 100, red(1));
    case.record_peer_complaint(JOURNAL_WAIT_MS + 900, red(1));
    let times: Vec<u64> = check_times.filter(|ms| case.campaigns(*ms)).collect();
    // From the peer's first complaint on: one lease and one heartbeat. Two more heartbeats, because
    // the peer campaigns first.
    assert_eq!(times, [JOURNAL_WAIT_MS + 100 + 1_000 + 3 * 200]);
}

/// When this node complains, the peer has already answered the leader again.
#[test]
fn a_late_complaint_does_not_complete_a_majority() {
    let mut case = Case::new();
    case.record_peer_complaint(JOURNAL_WAIT_MS - SILENCE_MS, red(1));
    assert!(case.complains(JOURNAL_WAIT_MS));
    case.record_peer_complaint(JOURNAL_WAIT_MS + 50, red(1));
    assert!((0..40).all(|check| !case.campaigns(JOURNAL_WAIT_MS + check * 100)));
}

#[test]
fn the_longest_log_campaigns_first() {
    for (term, index, wait_ms) in [(5, 99, 1_200), (5, 101, 1_600), (6, 1, 1_600)] {
        let mut case = Case::new();
        case.complains(JOURNAL_WAIT_MS);
        let received = complaint(LEADER_TERM, red(1), case.at(JOURNAL_WAIT_MS));
        case.watchdog.record_peer_complaint(3, Complaint { log_end: LogPosition { term, index }, ..received });
        assert!(!case.campaigns(JOURNAL_WAIT_MS + wait_ms - 1));
        assert!(case.campaigns(JOURNAL_WAIT_MS + wait_ms));
    }
}

#[test]
fn counts_only_voters_that_complain_about_the_same_leader() {
    for counts in [true, false] {
        let mut case = Case::new();
        case.complains(JOURNAL_WAIT_MS);
        let term = if counts { 5 } else { 4 };
        case.record_complaint_of(JOURNAL_WAIT_MS, 3, LeaderTerm { leader: 1, term }, red(1));
        case.record_complaint_of(JOURNAL_WAIT_MS, 9, LEADER_TERM, red(1));
        assert_eq!(case.campaigns(JOURNAL_WAIT_MS + 1_800), counts);
    }
}

#[test]
fn doubles_the_pause_after_each_complaint_until_a_command_is_journaled() {
    let mut case = Case::new();
    let mut times = Vec::new();
    for ms in (0..400_000).step_by(100) {
        if case.complains(ms) {
            times.push(ms / 1_000);
        }
    }
    assert_eq!(times, [4, 8, 16, 32, 64, 124, 184, 244, 304, 364]);
    case.observation.missing_commands = BTreeSet::from([red(2)]);
    case.check(400_000);
    case.offered(400_000);
    assert!(case.complains(404_000) && !case.complains(407_900) && case.complains(408_000));
}

#[test]
fn always_keeps_the_shortest_pause() {
    let mut case = Case::new();
    case.observation.missing_commands.insert(red(2));
    case.check(0);
    case.offered(0);
    assert!(case.complains(JOURNAL_WAIT_MS));
    case.observation.missing_commands.remove(&red(1));
    assert!(!case.complains(2 * JOURNAL_WAIT_MS - 1));
    assert!(case.complains(2 * JOURNAL_WAIT_MS));
}

#[test]
fn joins_a_peers_complaint_after_half_of_its_pause() {
    let mut case = Case::new();
    // The node complains at 4, 8, 16 and 32 s. After that it pauses for 32 s.
    (0..33_000).step_by(100).for_each(|ms| drop(case.check(ms)));
    case.record_peer_complaint(47_000, red(1));
    assert!(!case.complains(47_900));
    case.record_peer_complaint(48_000, red(2));
    assert!(!case.complains(48_000), "it must not join for a RED that it does not hold");
    case.record_complaint_of(48_000, 3, LeaderTerm { leader: 1, term: 4 }, red(1));
    assert!(!case.complains(48_000), "it must not join for another term");
    case.record_peer_complaint(48_000, red(1));
    assert!(case.complains(48_000));
}

/// Nodes that check every 200 ms, receive each other's complaints at once, and vote as openraft
/// does. No leader can journal the RED that they hold.
struct Cluster {
    started: Monotonic,
    nodes: BTreeMap<u64, LeaderWatchdog>,
    silent: BTreeMap<u64, (LeaderTerm, Monotonic)>,
    leader_term: LeaderTerm,
    /// Times at which leaders were deposed, in milliseconds.
    deposed: Vec<u64>,
}

impl Cluster {
    fn new(size: u64) -> Cluster {
        let nodes = (1..=size).map(|id| (id, LeaderWatchdog::new(id, Timing::default())));
        Cluster {
            started: Monotonic::now(),
            nodes: nodes.collect(),
            silent: BTreeMap::new(),
            leader_term: LeaderTerm { leader: 1, term: 1 },
            deposed: Vec::new(),
        }
    }

    /// `since` returns when a node began to hold the RED.
    fn step(&mut self, ms: u64, since: impl Fn(u64) -> Option<u64>) {
        let now = self.started.plus(Duration::from_millis(ms));
        let voters: BTreeSet<u64> = self.nodes.keys().copied().collect();
        for id in voters.clone() {
            let holds = since(id).is_some_and(|since| since <= ms);
            let observation = LeaderObservation {
                leader_term: Some(self.leader_term).filter(|it| it.leader != id),
                missing_commands: holds.then_some(red(1)).into_iter().collect(),
                log_end: LOG,
                caught_up: true,
                voters: voters.clone(),
            };
            let actions = self.nodes.get_mut(&id).expect("a node").check(now, &observation);
            actions.into_iter().for_each(|it| self.perform(ms, id, it));
        }
    }

    fn perform(&mut self, ms: u64, id: u64, effect: WatchdogAction) {
        let now = self.started.plus(Duration::from_millis(ms));
        match effect {
            WatchdogAction::Offer { leader_term, causes } => {
                let node = self.nodes.get_mut(&id).expect("a node");
                node.offered(now, leader_term, &causes);
            }
            WatchdogAction::StopAnswering { leader_term, until, .. } => {
                self.silent.insert(id, (leader_term, until));
            }
            WatchdogAction::SendComplaint { leader_term, cause } => {
                let peers = self.nodes.iter_mut().filter(|(peer, _)| **peer != id);
                peers.for_each(|(_, peer)| peer.record_peer_complaint(id, complaint(leader_term, cause, now)));
            }
            WatchdogAction::Campaign { leader_term, .. } if leader_term == self.leader_term => {
                let ignores_leader =
                    |(ignored, until): &&(LeaderTerm, Monotonic)| *ignored == leader_term && *until > now;
                let complaining = self.silent.values().filter(ignores_leader).count();
                assert!(complaining > self.nodes.len() / 2, "only a majority may depose the leader");
                let term = leader_term.term + 1;
                self.leader_term = LeaderTerm { leader: id, term };
                self.deposed.push(ms);
            }
            WatchdogAction::Campaign { .. } => {}
        }
    }
}

proptest! {
    // Each case simulates five nodes for ten minutes.
    #![proptest_config(ProptestConfig::with_cases(12))]

    /// The nodes begin to hold the RED at any times. They still come together, and there is no
    /// storm of elections.
    #[test]
    fn a_red_that_no_leader_can_latch_costs_few_elections(
        size in prop_oneof![Just(3_u64), Just(5)],
        since in proptest::collection::vec(0_u64..60_000, 5),
    ) {
        let mut cluster = Cluster::new(size);
        let holds = |id: u64| since.get(usize::try_from(id).unwrap() - 1).copied();
        for ms in (0..600_000).step_by(400) {
            cluster.step(ms, holds);
        }
        let deposed = &cluster.deposed;
        // With five nodes two majorities may take turns, each once a minute.
        prop_assert!((4..=24).contains(&deposed.len()), "{deposed:?}");
        prop_assert!(deposed.windows(2).all(|it| it[1] - it[0] >= JOURNAL_WAIT_MS), "{deposed:?}");
    }

}

proptest! {
    /// One node sends any complaints at any times. The others hold a RED only as long as an honest
    /// leader needs to latch it.
    #[test]
    fn one_faulty_node_cannot_depose_a_leader(
        complaints in proptest::collection::vec((0_u64..60_000, 1_u64..4, 0_u64..3, 0_u8..3), 0..200),
    ) {
        let mut cluster = Cluster::new(3);
        for step in 0..300 {
            let ms = step * 200;
            for (_, leader, term, number) in complaints.iter().filter(|it| it.0 / 200 == step) {
                let now = cluster.started.plus(Duration::from_millis(ms));
                let leader_term = LeaderTerm { leader: *leader, term: *term };
                let good = cluster.nodes.get_mut(&2).expect("a node");
                good.record_peer_complaint(3, complaint(leader_term, red(*number), now));
            }
            // Every 4 s comes a RED that takes 3 s to latch.
            cluster.step(ms, |id| (id == 2 && ms % 4_000 < 3_000).then_some(0));
        }
        prop_assert_eq!(cluster.deposed, Vec::<u64>::new());
        prop_assert!(cluster.silent.is_empty());
    }
}
