//! Scenarios in which the cluster itself changes: nodes join, are promoted, leave, and rejoin with another
//! disk, while other faults happen. A change first takes effect in the journal's roster. The leader then adjusts Raft's
//! membership to match the roster.

use std::time::Duration;

use redlatch_raft::membership::MembershipStep;
use redlatch_store::SimDisk;
use redlatch_types::NodeId;
use redlatch_types::records::{NodeSeat, RosterPayload};

use super::disks::many_entries;
use super::organism::run_outside;
use super::{Options, another_leader, expect, first_leader};
use crate::faults::{self, Fault};
use crate::goals::members;
use crate::liveness::SETTLE_TIMEOUT;
use crate::seed::Rng;
use crate::workload::{Plan, Workload};
use crate::world::{Failure, World};

/// How long a change of the roster may take after the faults have ended.
const ROSTER_TIMEOUT: Duration = Duration::from_secs(60);
/// The number of voters that the scenario aims for.
const VOTERS: usize = 5;

/// A leader that is cut off is asked to remove a node, while the others add a new node and continue. Then so
/// many nodes fail that the cluster needs the new node.
pub(super) async fn change_in_partition(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::start(world, plan());
    let old_leader = first_leader(world).await?;
    world.run(Duration::from_secs(3)).await?;
    world.apply_fault(Fault::Isolate(old_leader));
    // No other node leads yet, so the request for the removal first goes to the isolated leader.
    let removed = world.next_node(old_leader);
    let is_removed = change(world, &load, RosterPayload::Remove(NodeId(removed)));
    world.run(Duration::from_secs(1)).await?;
    let old_leaders_epoch = |world: &World| {
        let raft = world.machine(old_leader).raft()?;
        raft.read(|state| Some(state.authority.governance.as_ref()?.roster.roster_epoch))
    };
    let before = old_leaders_epoch(world);
    another_leader(world, old_leader).await?;
    world.run(Duration::from_secs(5)).await?;
    expect(old_leaders_epoch(world) == before, || "a leader without a majority changed the roster".to_owned())?;
    wait_until_done(world, &is_removed, "the node leaves").await?;
    let newcomer = join(world, &load).await?;
    world.apply_fault(Fault::Heal);
    if world.seed.0.is_multiple_of(2) {
        // The newcomer catches up, and then misses its promotion.
        world.run(Duration::from_secs(3)).await?;
        world.apply_fault(Fault::Isolate(newcomer));
    }
    promote(world, &load, newcomer).await?;
    world.apply_fault(Fault::Kill(removed));
    // The cluster has five voters again. Kill two of the old voters, so that a majority needs the new node.
    let old_voters = world.context.organism.nodes().filter(|it| *it != removed);
    for node in old_voters.take(2).collect::<Vec<u64>>() {
        world.apply_fault(Fault::Kill(node));
    }
    world.apply_fault(Fault::Heal);
    let before = load.counts().of("frozen");
    let served = |_: &World| (load.counts().of("frozen") > before + 3).then_some(());
    world.until("the others and the newcomer serve", SETTLE_TIMEOUT, served).await?;
    world.retire(removed);
    Ok(load)
}

/// A node is promoted before it has ever run, and then the leader is removed. The new node starts under a
/// roster that does not name this leader. Another node therefore has to lead.
pub(super) async fn leader_is_replaced(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::start(world, plan());
    first_leader(world).await?;
    let newcomer = members::newcomer(&world.context.organism, world.nodes().end() + 1);
    let id = newcomer.node_id;
    for (what, payload) in
        [("a node joins", RosterPayload::Join(newcomer)), ("the node is promoted", RosterPayload::Promote(id))]
    {
        let is_done = change(world, &load, payload);
        wait_until_done(world, &is_done, what).await?;
    }
    let (removed, _) = world.until("a leader", SETTLE_TIMEOUT, World::leader).await?;
    let is_done = change(world, &load, RosterPayload::Remove(NodeId(removed)));
    wait_until_done(world, &is_done, "the leader leaves").await?;
    // Wait until the removal can be proven to any node that asks.
    world.run(Duration::from_secs(3)).await?;
    // A node that starts asks the nodes of the first roster. If too few of them answer, it follows the later
    // changes of the roster. Force that case: two nodes are down, and the removed leader does not answer.
    let next = world.next_node(removed);
    let away = [next, world.next_node(next)];
    for node in away {
        world.apply_fault(Fault::Kill(node));
    }
    let newcomer = world.add();
    world.apply_fault(Fault::HalfOpen(newcomer, removed));
    let runs = |world: &World| world.machine(newcomer).raft().map(|_| ());
    world.until("the newcomer runs", SETTLE_TIMEOUT, runs).await?;
    world.apply_fault(Fault::Heal);
    world.apply_fault(Fault::StartAll);
    wait_until_membership_is_roster(world).await?;
    world.retire(removed);
    Ok(load)
}

/// Replaces each node in turn, on a journal so long that a new node begins with a snapshot. The old node may have
/// signed that snapshot, and leaves while the new node still fetches the history over a narrow link.
pub(super) async fn every_node_is_replaced(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::start(world, plan());
    first_leader(world).await?;
    for old in world.nodes() {
        many_entries(world).await?;
        let new = join(world, &load).await?;
        world.apply_fault(Fault::Narrow(new));
        let has_snapshot = |world: &World| world.machine(new).raft()?.metrics().snapshot_index;
        world.until("the new node has a snapshot", SETTLE_TIMEOUT, has_snapshot).await?;
        promote(world, &load, new).await?;
        let is_removed = change(world, &load, RosterPayload::Remove(NodeId(old)));
        wait_until_done(world, &is_removed, "the old node leaves").await?;
        wait_until_membership_is_roster(world).await?;
        world.retire(old);
        world.apply_fault(Fault::Heal);
        let is_whole = |world: &World| (world.machine(new).raft()?.metrics().leaves_missing == 0).then_some(());
        world.until("the new node has the whole history", SETTLE_TIMEOUT, is_whole).await?;
    }
    Ok(load)
}

/// Waits until the Raft membership equals the roster.
async fn wait_until_membership_is_roster(world: &mut World) -> Result<(), Failure> {
    let is_followed = |world: &World| {
        let (_, raft) = world.leader()?;
        (raft.metrics().step == Some(MembershipStep::MatchesRoster)).then_some(())
    };
    world.until("the membership is the roster", ROSTER_TIMEOUT, is_followed).await
}

/// The power fails while a node writes, and one bit of the write has flipped. The node must refuse to open
/// its log. It rejoins with an empty disk: first as a learner, then with a vote that the cluster needs.
pub(super) async fn damaged_log(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::start(world, plan());
    let leader = first_leader(world).await?;
    let victim = world.next_node(leader);
    let mut rng = world.seed.rng("scenario");
    world.run(Duration::from_secs(3)).await?;
    // Retry until the power loss hits the node in the middle of a write.
    while !world.damage(victim) {
        world.start(victim);
        let span = Duration::from_millis(rng.between(500, 3_000));
        world.run(span).await?;
    }
    world.start(victim);
    let ended = |world: &World| world.machine(victim).exit();
    let reason = world.until("the node refuses to run", SETTLE_TIMEOUT, ended).await?;
    expect(reason.contains("write-ahead log"), || format!("the node exited for another reason: {reason}"))?;
    world.replace_disk(victim, SimDisk::new());
    world.allow_rejoin(victim);
    let is_learner = |_: &World| {
        let roster = load.roster()?;
        let seat = roster.node(NodeId(victim))?.seat;
        (seat == NodeSeat::Learner).then_some(())
    };
    world.until("the node is a learner", SETTLE_TIMEOUT, is_learner).await?;
    let applied = |world: &World, node| Some(world.machine(node).raft()?.applied_position().entry?.index);
    let rejoined_at = world.nodes().filter_map(|node| applied(world, node)).max();
    promote(world, &load, victim).await?;
    // Until the node has applied the entry that records its rejoin, it may lack entries that it once acknowledged, and
    // must not vote. So wait for that before the leader is killed.
    let has_caught_up = |world: &World| (applied(world, victim) >= rejoined_at).then_some(());
    world.until("the node has its lost entries", SETTLE_TIMEOUT, has_caught_up).await?;
    world.apply_fault(Fault::Kill(leader));
    let before = load.counts().of("frozen");
    let served = |_: &World| (load.counts().of("frozen") > before + 3).then_some(());
    world.until("its vote counts again", SETTLE_TIMEOUT, served).await?;
    Ok(load)
}

/// Random faults, while the roster changes again and again.
pub(super) async fn random_faults(world: &mut World, options: &Options) -> Result<Workload, Failure> {
    let load = Workload::start(world, plan());
    first_leader(world).await?;
    let mut rng = world.seed.rng("faults");
    let mut changes = RosterChanges::default();
    for _ in 0..options.steps.unwrap_or(30) {
        world.apply_fault(faults::generate(&mut rng, world.nodes()));
        let span = Duration::from_millis(rng.between(20, 3_000));
        world.run(span).await?;
        changes.advance(world, &load, &mut rng);
    }
    world.repair();
    if let Some(change) = changes.pending.take() {
        wait_until_done(world, &change.is_done, "the last change of the roster").await?;
        carry_out(world, change.what);
    }
    wait_until_membership_is_roster(world).await?;
    Ok(load)
}

fn plan() -> Plan {
    Plan {
        pause_ms: 1_500,
        // A stop of everything would also stop changes of the roster.
        reds: 0,
        ..Plan::default()
    }
}

/// A function to poll. It returns `Some` once a change of the roster is done.
type IsDone = Box<dyn Fn() -> Option<()>>;

/// Starts a change of the roster by a client. It does not wait for the change.
fn change(world: &World, load: &Workload, change: RosterPayload) -> IsDone {
    let mut rng = world.seed.rng(&format!("{change:?}"));
    let load = load.clone();
    Box::new(run_outside(world, async move {
        load.change_roster(change, &mut rng).await;
    }))
}

async fn wait_until_done(world: &mut World, is_done: &IsDone, what: &str) -> Result<(), Failure> {
    world.until(what, ROSTER_TIMEOUT, |_| is_done()).await
}

/// Adds a new node to the roster and starts it. Returns its number.
async fn join(world: &mut World, load: &Workload) -> Result<u64, Failure> {
    let record = members::newcomer(&world.context.organism, world.nodes().end() + 1);
    let is_done = change(world, load, RosterPayload::Join(record));
    wait_until_done(world, &is_done, "the newcomer is in the roster").await?;
    Ok(world.add())
}

/// Promotes a learner to a voter, and waits until the Raft membership has followed.
pub(super) async fn promote(world: &mut World, load: &Workload, node: u64) -> Result<(), Failure> {
    let is_done = change(world, load, RosterPayload::Promote(NodeId(node)));
    wait_until_done(world, &is_done, "the newcomer is promoted").await?;
    wait_until_membership_is_roster(world).await
}

/// A change of the roster that is under way.
struct Change {
    what: RosterPayload,
    is_done: IsDone,
}

/// Changes the roster again and again, one change at a time.
#[derive(Default)]
struct RosterChanges {
    pending: Option<Change>,
    /// The node whose disk was replaced last, until the journal has recorded its return.
    replaced_node: Option<NodeId>,
}

impl RosterChanges {
    /// Finishes the pending change once the roster contains it. If no change is pending, begins the next change.
    fn advance(&mut self, world: &mut World, load: &Workload, rng: &mut Rng) {
        match self.pending.take() {
            Some(change) if (change.is_done)().is_some() => carry_out(world, change.what),
            Some(change) => self.pending = Some(change),
            None => self.propose_next(world, load, rng),
        }
    }

    /// Begins the next change. It promotes a learner if there is one, or else adds a node if voters are missing.
    /// Otherwise a random voter loses its disk or is removed.
    fn propose_next(&mut self, world: &mut World, load: &Workload, rng: &mut Rng) {
        let Some(roster) = load.roster() else { return };
        let learner = roster.nodes.iter().find(|node| node.seat == NodeSeat::Learner);
        if roster.voters().any(|node| Some(node.node_id) == self.replaced_node) {
            // The journal has not recorded the node's return yet. If another disk were replaced now, a
            // majority could lose its data.
            return;
        }
        self.replaced_node = None;
        let voters: Vec<u64> = roster.voters().map(|node| node.node_id.0).collect();
        let what = match learner {
            Some(node) => RosterPayload::Promote(node.node_id),
            None if voters.len() < VOTERS => {
                let next = world.nodes().end() + 1;
                RosterPayload::Join(members::newcomer(&world.context.organism, next))
            }
            None => {
                let Some(node) = rng.one_of(&voters) else {
                    return;
                };
                if rng.percent(50) {
                    // The disk is lost. The node rejoins as a learner and is then promoted.
                    world.replace_disk(node, SimDisk::new());
                    world.allow_rejoin(node);
                    self.replaced_node = Some(NodeId(node));
                    return;
                }
                RosterPayload::Remove(NodeId(node))
            }
        };
        let is_done = change(world, load, what.clone());
        self.pending = Some(Change { what, is_done });
    }
}

/// Starts or retires a node after the roster has changed.
fn carry_out(world: &mut World, what: RosterPayload) {
    match what {
        RosterPayload::Join(_) => {
            world.add();
        }
        RosterPayload::Promote(_) | RosterPayload::Readmit { .. } | RosterPayload::Builds(_) => {}
        RosterPayload::Remove(node) => world.retire(node.0),
    }
}
