//! All scenarios. A scenario is a function that starts processes in a simulated world, injects faults, and waits for
//! the expected results. `--scenario NAME` selects it. The world checks the invariants all the time, and each scenario
//! adds assertions of its own. It returns its workload, and the runner then checks that all work settles
//! ([`crate::liveness`]). The organism has the latest feature level, except at the start of `rolling_upgrade`.
//!
//! | name | what happens |
//! |---|---|
//! | `calm` | nothing goes wrong |
//! | `leader_killed` | the leader is killed under load, again and again |
//! | `split_votes` | two nodes campaign at the same time over a slow network, again and again |
//! | `all_nodes_lose_unsynced_pages_at_once` | the power goes on all three nodes at the same moment |
//! | `voter_loses_power` | a node loses power right after it has voted |
//! | `crash_between_truncate_and_append` | a deposed leader crashes after it has truncated its log |
//! | `failed_sync` | an fsync fails: the process exits, and the cluster continues |
//! | `rolled_back_disk` | a node restarts with an older image of its disk |
//! | `wiped_disk` | a node restarts with an empty disk |
//! | `snapshot_install` | a node was down for so long that the log entries it needs are purged |
//! | `partition_heal` | one node is alone for a minute and reconnects |
//! | `follower_returns` | a follower is cut off for three seconds: the leader stays |
//! | `narrow_link` | a follower catches up over a link of 5 Mbit/s, and is then needed for the majority |
//! | `actuator_lags` | the actuator restarts behind slow links, finds many latches, and completes their stops |
//! | `leader_loses_parties` | only the leader is cut off from the sentinel or from two verifiers: another node leads |
//! | `deposed_leader_status` | a client asks a leader that is cut off whether anything is latched |
//! | `clock_step` | one clock is wrong by an hour, then by two minutes in the other direction |
//! | `organism` | verifiers, sentinel and actuator decide and stop; some of them are killed |
//! | `organism_faults` | the same under random faults of parties and nodes |
//! | `ballots_broken_off` | verifiers lose power after they open their vote and before they sign; the leader does too |
//! | `rolled_back_verifier` | a verifier restarts with a disk image from before its latest boot |
//! | `rolled_back_verifiers` | all four verifiers restart with such images, and only the journal remembers the boot |
//! | `rolled_back_sentinel` | the sentinel restarts with a disk image from before a RED that others know |
//! | `rolling_upgrade` | the processes get a new build one by one, then the feature level is raised |
//! | `damaged_log` | a power loss damages a node's log, and the node rejoins as a learner |
//! | `quarantine` | a flipped byte and an old disk lead to quarantine and a rejoin, while landings go on |
//! | `roster_change_in_partition` | a leader that is cut off is asked to remove a node, while the others add one |
//! | `every_node_is_replaced` | on a long journal, each node dies while its successor fetches the history |
//! | `leader_is_replaced` | the leader is removed before a promoted node has caught up: another one leads |
//! | `node_is_replaced` | people admit an agent, and a node that replaces a dead node; forged changes are refused |
//! | `roster_random` | five nodes and every fault, while nodes join, leave and rejoin with another disk |
//! | `leader_keeps_a_red` | the leader latches no RED: it is deposed, and the next leader latches it |
//! | `red_between_leaders` | a RED is signed while no node leads: the next leader latches it first |
//! | `leader_keeps_no_time` | the leader writes no tick: it is deposed, and time continues |
//! | `leader_holds_time_back` | the leader's ticks have clocks that stand still: it is deposed, and time continues |
//! | `idle` | an idle organism ticks only for deadlines, and deposes a leader that misses one |
//! | `no_election_storm` | for a minute no leader latches any RED, over slow links |
//! | `leader_forges_snapshots` | the leader sends a follower forged snapshots, each with one defect |
//! | `leader_forges_memberships` | the leader sends a follower Raft memberships that differ from the roster |
//! | `leader_tells_two_histories` | the leader shows a witness and a client a forged history of the journal |
//! | `life_across_leaders` | leaders are killed while decisions wait, and each new leader tries to decide again |
//! | `hostile_coordinator` | the leader's coordinator proposes commands that the journal must refuse |
//! | `gate_under_stops` | the gate is killed after a claim, obeys a stop that no node knows, and undoes a landing |
//! | `late_pushes` | two relays land on a forge whose pushes arrive late, while they are killed and a RED comes |
//! | `calls` | two effectors race for each guarded call, while they and the leader are killed, and a RED comes |
//! | `repeated_calls` | two agents ask for the same call while the leader is killed: only one runs, unless they ask for a second run |
//! | `persons_disagree` | persons approve, decline and change their mind while leaders are killed and cut off |
//! | `owners` | persons disagree about calls; some calls have an owner, and one person lacks the calls' scope |
//! | `missions` | agents take missions to their end while nodes fail, and a RED stops one mission |
//! | `mission_across_leaders` | the leader is killed after each event of a mission |
//! | `checks` | landings need a named check, while its runner and the leader die, and a RED comes |
//! | `queue` | landing requests fail, conflict and land in order; another digest or a RED voids an approval |
//! | `queue_faults` | gate, runners and leader are killed or cut off at random steps of requests, and a RED comes |
//! | `queue_stacks` | requests build on each other, and removed work comes back under other ids |
//! | `queue_approvals` | the organism changes while an approved change waits for a dead git gate |
//! | `runs` | worker, runner, reviewer and leader are killed in each phase of a run; a RED comes, and a block changes |
//! | `evidence` | an agent earns A3 and loses it by the sentinel's signal, and a release reaches stable, while leaders are killed |
//! | `all_workloads` | clients keep trying every kind of work under REDs of every scope, resets and rollbacks |
//! | `brain` | a service with memory for one brain serves three, while its disk is slow or full and it loses power |
//! | `leavers` | persons leave and passkeys are replaced at the same time, and a stopped agent goes on proposing |
//! | `nodes_lost` | all nodes are lost, or all but one: the organism comes back from a backup |
//! | `verifiers_lost` | the root replaces two verifiers while a third sleeps; a new witness gets a forged head; the old ones return |
//! | `stop_path_lost` | the sentinel is lost with an undelivered RED, and the actuator during a stop; the old ones return |
//! | `servers_lost` | a recovery replaces two verifiers, and the sentinel or the actuator; the old ones return |
//! | `one_server` | the only server burns, and returns from a backup; then the root forbids landings without persons |
//! | `random` | random faults of nodes, and stops that people reset |
//!
//! `organism_faults` and `random` are scripts ([`crate::script`]): you can record, edit and replay them.

mod admissions;
mod all_workloads;
mod brain;
mod calls;
mod checks;
mod decision_lifetime;
mod disks;
mod evidence;
mod forgers;
mod gates;
mod hostile_coordinator;
mod hostile_stops;
mod idle;
mod leaders;
mod leavers;
mod links;
mod missions;
mod organism;
mod parties;
mod persons;
mod play;
mod quarantine;
mod queue;
mod random;
mod recovery;
mod relays;
mod replacement;
mod rosters;
mod runs;
mod upgrades;
mod withholding_leaders;

use std::time::Duration;

use futures::future::LocalBoxFuture;
use redlatch_types::limits::LATEST_LEVEL;

use crate::organism::{PERSON, PERSONS};
use crate::planted::Plant;
use crate::script::Script;
use crate::workload::{Plan, Workload};
use crate::world::{Failure, World};

/// The options of a run.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Rounds of faults, if the scenario has rounds.
    pub steps: Option<u64>,
    /// The script, if the scenario is one. By default it is generated from the seed.
    pub script: Option<Script>,
    /// Stops the run after this many operations of the script.
    pub until: Option<usize>,
    /// A planted fault, which an invariant must find.
    pub plant: Option<Plant>,
    /// Number of nodes at the start. By default the scenario decides.
    pub nodes: Option<u64>,
}

/// A scenario, as `--scenario` selects it.
pub struct Scenario {
    /// Its name.
    pub name: &'static str,
    /// Number of nodes at the start.
    pub nodes: u64,
    /// Runs the scenario, and returns its workload.
    pub run: for<'a> fn(&'a mut World, &'a Options) -> LocalBoxFuture<'a, Result<Workload, Failure>>,
}

/// The scenarios with several persons.
const PERSONS_DISAGREE: &str = "persons_disagree";
const OWNERS: &str = "owners";
const ALL_WORKLOADS: &str = "all_workloads";
/// The scenario with the class "one server".
const ONE_SERVER: &str = "one_server";
/// The scenario that may begin below the latest feature level.
const ROLLING_UPGRADE: &str = "rolling_upgrade";

impl Scenario {
    /// The persons who can decide. Most scenarios only need an approval, and do not test how several persons reach it,
    /// so they have one person.
    pub fn persons(&self) -> &'static [&'static str] {
        match self.name {
            PERSONS_DISAGREE | OWNERS | ALL_WORKLOADS => &PERSONS,
            _ => &[PERSON],
        }
    }

    /// Whether the organism has the class "one server".
    pub fn is_on_one_server(&self) -> bool {
        self.name == ONE_SERVER
    }

    /// The feature level of the genesis.
    pub fn first_level(&self) -> u64 {
        if self.name == ROLLING_UPGRADE { upgrades::OLD_LEVEL } else { LATEST_LEVEL }
    }
}

/// All scenarios.
pub const ALL: [Scenario; 66] = [
    Scenario { name: "calm", nodes: 3, run: |world, _| Box::pin(calm(world)) },
    Scenario { name: "leader_killed", nodes: 3, run: |world, options| Box::pin(leaders::killed(world, options)) },
    Scenario { name: "split_votes", nodes: 3, run: |world, options| Box::pin(leaders::split_votes(world, options)) },
    Scenario {
        name: "all_nodes_lose_unsynced_pages_at_once",
        nodes: 3,
        run: |world, options| Box::pin(disks::all_lose_power(world, options)),
    },
    Scenario { name: "voter_loses_power", nodes: 3, run: |world, _| Box::pin(disks::voter_loses_power(world)) },
    Scenario {
        name: "crash_between_truncate_and_append",
        nodes: 3,
        run: |world, _| Box::pin(disks::crash_after_truncate(world)),
    },
    Scenario { name: "failed_sync", nodes: 3, run: |world, _| Box::pin(disks::failed_sync(world)) },
    Scenario { name: "rolled_back_disk", nodes: 3, run: |world, _| Box::pin(disks::rolled_back(world)) },
    Scenario { name: "wiped_disk", nodes: 3, run: |world, _| Box::pin(disks::wiped(world)) },
    Scenario { name: "snapshot_install", nodes: 3, run: |world, _| Box::pin(disks::snapshot(world)) },
    Scenario { name: "partition_heal", nodes: 3, run: |world, _| Box::pin(leaders::partition_heal(world)) },
    Scenario { name: "follower_returns", nodes: 3, run: |world, _| Box::pin(links::follower_returns(world)) },
    Scenario { name: "narrow_link", nodes: 3, run: |world, _| Box::pin(links::narrow(world)) },
    Scenario { name: "actuator_lags", nodes: 3, run: |world, _| Box::pin(links::actuator_lags(world)) },
    Scenario { name: "leader_loses_parties", nodes: 3, run: |world, _| Box::pin(links::leader_loses_parties(world)) },
    Scenario {
        name: "deposed_leader_status",
        nodes: 3,
        run: |world, options| Box::pin(leaders::deposed_status(world, options)),
    },
    Scenario { name: "clock_step", nodes: 3, run: |world, _| Box::pin(leaders::clock_step(world)) },
    Scenario { name: "organism", nodes: 3, run: |world, _| Box::pin(organism::decide_and_stop(world)) },
    Scenario {
        name: "organism_faults",
        nodes: 3,
        run: |world, options| Box::pin(parties::random_faults(world, options)),
    },
    Scenario { name: "ballots_broken_off", nodes: 3, run: |world, _| Box::pin(parties::ballots_broken_off(world)) },
    Scenario { name: "rolled_back_verifier", nodes: 3, run: |world, _| Box::pin(parties::verifier_rolled_back(world)) },
    Scenario {
        name: "rolled_back_verifiers",
        nodes: 3,
        run: |world, _| Box::pin(parties::verifiers_rolled_back(world)),
    },
    Scenario { name: "rolled_back_sentinel", nodes: 3, run: |world, _| Box::pin(parties::sentinel_rolled_back(world)) },
    Scenario { name: ROLLING_UPGRADE, nodes: 3, run: |world, _| Box::pin(upgrades::rolling(world)) },
    Scenario { name: "damaged_log", nodes: 3, run: |world, _| Box::pin(rosters::damaged_log(world)) },
    Scenario { name: "quarantine", nodes: 3, run: |world, _| Box::pin(quarantine::flipped_byte_and_old_disk(world)) },
    Scenario {
        name: "roster_change_in_partition",
        nodes: 5,
        run: |world, _| Box::pin(rosters::change_in_partition(world)),
    },
    Scenario { name: "leader_is_replaced", nodes: 5, run: |world, _| Box::pin(rosters::leader_is_replaced(world)) },
    Scenario {
        name: "every_node_is_replaced",
        nodes: 3,
        run: |world, _| Box::pin(rosters::every_node_is_replaced(world)),
    },
    Scenario { name: "node_is_replaced", nodes: 3, run: |world, _| Box::pin(admissions::node_is_replaced(world)) },
    Scenario {
        name: "roster_random",
        nodes: 5,
        run: |world, options| Box::pin(rosters::random_faults(world, options)),
    },
    Scenario {
        name: "leader_keeps_a_red",
        nodes: 3,
        run: |world, _| Box::pin(withholding_leaders::keeps_a_red(world)),
    },
    Scenario {
        name: "red_between_leaders",
        nodes: 3,
        run: |world, _| Box::pin(withholding_leaders::red_between_leaders(world)),
    },
    Scenario {
        name: "leader_keeps_no_time",
        nodes: 3,
        run: |world, _| Box::pin(withholding_leaders::keeps_no_time(world)),
    },
    Scenario {
        name: "leader_holds_time_back",
        nodes: 3,
        run: |world, _| Box::pin(withholding_leaders::holds_time_back(world)),
    },
    Scenario { name: "idle", nodes: 3, run: |world, options| Box::pin(idle::after_a_landing(world, options)) },
    Scenario { name: "no_election_storm", nodes: 5, run: |world, _| Box::pin(withholding_leaders::no_storm(world)) },
    Scenario { name: "leader_forges_snapshots", nodes: 3, run: |world, _| Box::pin(forgers::forge_snapshots(world)) },
    Scenario {
        name: "leader_forges_memberships",
        nodes: 3,
        run: |world, _| Box::pin(forgers::forge_memberships(world)),
    },
    Scenario {
        name: "leader_tells_two_histories",
        nodes: 3,
        run: |world, _| Box::pin(forgers::forge_histories(world)),
    },
    Scenario {
        name: "life_across_leaders",
        nodes: 3,
        run: |world, _| Box::pin(decision_lifetime::across_leaders(world)),
    },
    Scenario {
        name: "hostile_coordinator",
        nodes: 3,
        run: |world, _| Box::pin(hostile_coordinator::run_hostile_coordinator(world)),
    },
    Scenario { name: "gate_under_stops", nodes: 3, run: |world, _| Box::pin(gates::under_stops(world)) },
    Scenario { name: "late_pushes", nodes: 3, run: |world, _| Box::pin(relays::late_pushes(world)) },
    Scenario { name: "calls", nodes: 3, run: |world, _| Box::pin(calls::calls(world)) },
    Scenario { name: "repeated_calls", nodes: 3, run: |world, _| Box::pin(calls::repeated(world)) },
    Scenario { name: PERSONS_DISAGREE, nodes: 3, run: |world, _| Box::pin(persons::disagree(world)) },
    Scenario { name: OWNERS, nodes: 3, run: |world, _| Box::pin(persons::with_owners(world)) },
    Scenario { name: "missions", nodes: 3, run: |world, options| Box::pin(missions::under_faults(world, options)) },
    Scenario {
        name: "mission_across_leaders",
        nodes: 3,
        run: |world, _| Box::pin(missions::leader_killed_after_each_event(world)),
    },
    Scenario { name: "checks", nodes: 3, run: |world, _| Box::pin(checks::checks(world)) },
    Scenario { name: "queue", nodes: 3, run: |world, _| Box::pin(queue::in_order(world)) },
    Scenario { name: "queue_faults", nodes: 3, run: |world, _| Box::pin(queue::under_faults(world)) },
    Scenario { name: "queue_stacks", nodes: 3, run: |world, _| Box::pin(queue::in_stacks(world)) },
    Scenario { name: "queue_approvals", nodes: 3, run: |world, _| Box::pin(queue::across_epochs(world)) },
    Scenario { name: "runs", nodes: 3, run: |world, _| Box::pin(runs::runs(world)) },
    Scenario { name: "evidence", nodes: 3, run: |world, _| Box::pin(evidence::evidence(world)) },
    Scenario { name: ALL_WORKLOADS, nodes: 3, run: |world, _| Box::pin(all_workloads::under_reds(world)) },
    Scenario { name: "brain", nodes: 3, run: |world, _| Box::pin(brain::brain(world)) },
    Scenario { name: "leavers", nodes: 3, run: |world, _| Box::pin(leavers::run(world)) },
    Scenario { name: "nodes_lost", nodes: 3, run: |world, _| Box::pin(recovery::nodes_lost(world)) },
    Scenario { name: "verifiers_lost", nodes: 3, run: |world, _| Box::pin(replacement::verifiers_lost(world)) },
    Scenario { name: "stop_path_lost", nodes: 3, run: |world, _| Box::pin(replacement::stop_path_lost(world)) },
    Scenario { name: "servers_lost", nodes: 3, run: |world, _| Box::pin(replacement::servers_lost(world)) },
    Scenario { name: ONE_SERVER, nodes: 3, run: |world, _| Box::pin(replacement::one_server(world)) },
    Scenario { name: "random", nodes: 3, run: |world, options| Box::pin(random::random_faults(world, options)) },
];

/// The scenario with this name.
pub fn find(name: &str) -> Option<&'static Scenario> {
    const { &ALL }.iter().find(|scenario| scenario.name == name)
}

/// Nothing goes wrong.
async fn calm(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::start(world, Plan::default());
    first_leader(world).await?;
    world.run(Duration::from_secs(20)).await?;
    let counts = load.counts();
    let mut required_counters = vec!["frozen", "withdrawn", "latched", "receipts"];
    // A stop of everything may come before the first commit, and prevents every later one.
    if !organism::has_fact(&world.context, parties::stops_everything) {
        required_counters.extend(["committed", "claimed"]);
    }
    for what in required_counters {
        expect(counts.of(what) > 0, || format!("nothing was {what} in a run without faults: {counts}"))?;
    }
    Ok(load)
}

/// Waits until any node leads, and returns its number. Scenarios also use this to find the current leader.
async fn first_leader(world: &mut World) -> Result<u64, Failure> {
    let span = Duration::from_secs(10);
    world.until("a first leader", span, |world| world.leader().map(|(node, _)| node)).await
}

/// Waits for a leader other than `previous`, and returns its number.
async fn another_leader(world: &mut World, previous: u64) -> Result<u64, Failure> {
    let span = Duration::from_secs(10);
    let other = |world: &World| world.leader().map(|(node, _)| node).filter(|node| *node != previous);
    world.until("another leader", span, other).await
}

/// Fails the scenario with this message if a condition does not hold.
fn expect(condition: bool, message: impl FnOnce() -> String) -> Result<(), Failure> {
    if condition { Ok(()) } else { Err(Failure::Unexpected(message())) }
}

/// The highest term that any node knows.
fn highest_term(world: &World) -> u64 {
    let rafts = world.machines().filter_map(|machine| machine.raft());
    rafts.map(|raft| raft.metrics().term).max().unwrap_or(0)
}

/// Fails the scenario if more than `limit` Raft terms have begun since the term `before`.
fn expect_new_terms_at_most(world: &World, before: u64, limit: u64) -> Result<(), Failure> {
    let count = highest_term(world) - before;
    expect(count <= limit, || format!("{count} new terms, expected at most {limit}"))
}
