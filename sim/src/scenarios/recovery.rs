//! The scenario `nodes_lost`: the journal is lost, and the organism comes back from a backup.
//!
//! ```text
//!   backup ─▶ a landing, a revocation, a RED ─▶ the nodes are lost ─▶ act of the root ─▶ new stores ─▶ people reset
//!                                                  └ with an even seed, one of them keeps its store
//! ```
//!
//! The root's act begins the journal's next history, with the leaves of the backup. That history numbers its markers
//! and other records from the act's `last_number` on, which must be above every number of the lost history.
//!
//! On the way, people make mistakes that the product must refuse. They sign an act whose last number is too low, and an
//! act that names the wrong leaves, and they start a node with its old store. Also, nodes that were believed lost show
//! a witness a new head of the lost history.

use std::collections::BTreeSet;
use std::time::Duration;

use redlatch_base::world::sleep;
use redlatch_base::{Role, exit};
use redlatch_journal::State;
use redlatch_raft::seed::{SeededStore, seed};
use redlatch_store::SimDisk;
use redlatch_types::receipt::Receipt;
use redlatch_types::records::RedScope;
use redlatch_types::{Digest, Envelope};

use super::expect;
use super::gates::{wait_until_gate_is_idle, wait_until_landed};
use super::organism::{
    FREE_AGENT, QUIET_PERIOD, STEP_TIMEOUT, freeze, land, raise, run_outside, subject, wait_for_complete_stops,
};
use super::parties::begin;
use super::play::reach_final_goals;
use super::upgrades::reach;
use crate::faults::Fault;
use crate::forged_data::fork::Fork;
use crate::goals::Goal;
use crate::liveness::all_leaves;
use crate::observations::{Fact, RunObservations};
use crate::organism::agent_name;
use crate::parties::Parties;
use crate::party_faults::{Party, PartyFault, all_parties};
use crate::process::Raft;
use crate::recovery::{Draft, Findings, state_after};
use crate::replacement::Server;
use crate::workload::Workload;
use crate::world::{Failure, World};

/// A number that the lost journal has never reached.
const LAST_NUMBER: u64 = 10_000;
/// A number that the lost journal has reached.
const WRONG_LAST_NUMBER: u64 = 2;
/// The agent whose work a RED stops.
const STOPPED_AGENT: u64 = 2;
/// The agent whose key is revoked.
const DISMISSED_AGENT: u64 = 5;
/// The witness to which nodes of the lost history show a new head.
const DECEIVED_WITNESS: Party = "vd";
/// Pause before parties that have exited are started again.
const RESTART_PAUSE: Duration = Duration::from_secs(1);
/// The most rounds of such restarts before the scenario fails.
const RESTARTS_MAX: u32 = 90;
/// How long the sentinel may take to repeat, in the next history, the stop from before the loss.
const RED_TIMEOUT: Duration = Duration::from_secs(45);

/// The leaves of a node, with the receipts that prove its roster.
pub(super) struct Backup {
    leaves: Vec<Vec<u8>>,
    rosters: Vec<Receipt>,
}

/// What is left of the journal.
struct Remains {
    /// The leaves that the next history keeps.
    backup: Backup,
    /// What people have found out about the lost history, for the root's act.
    findings: Findings,
    /// The node that ran last.
    last_node: u64,
    /// A head with which the lost history would continue.
    next_head: Fork,
}

/// Runs the scenario. The nodes are lost and restored, and people reset the stops so that agents can land again.
pub(super) async fn nodes_lost(world: &mut World) -> Result<Workload, Failure> {
    let (parties, load) = begin(world).await?;
    raise_term(world).await?;
    let landing = freeze(world, &load, FREE_AGENT, "kept", STEP_TIMEOUT).await?;
    // The backup has the frozen intent. The leaves that permit its effect may be lost.
    let (_, raft) = world.until("a leader", STEP_TIMEOUT, World::leader).await?;
    let backup = Backup::of(&raft)?;
    drop(raft);
    wait_until_landed(world, landing).await?;
    reach(world, &load, Goal::Dismiss(DISMISSED_AGENT)).await?;
    let scope = RedScope::Subject(subject(STOPPED_AGENT));
    raise(world, scope, "red before the loss").await?;
    wait_for_complete_stops(world, 1).await?;
    let remains = lose_nodes(world, backup).await?;
    let old_store = world.machine(remains.last_node).disk();
    restore_nodes(world, &remains)?;
    check_revoked_key(world, &load).await?;
    show_next_head(world, &parties, &remains).await?;
    restart_parties(world, &parties, "the parties run again", all_run).await?;
    world.mark_faults_ended();
    wait_for_new_latch(world).await?;
    reach_final_goals(world, &load).await?;
    // The quorum gets its new key only after the reset, because the journal accepts no key while any scope is stopped.
    restart_parties(world, &parties, "the quorum has a new key", |world, parties| {
        quorum_has_key(world) && all_parties().into_iter().all(|who| parties.is_ready(who))
    })
    .await?;
    let landing = land(world, &parties, &load, FREE_AGENT, "after the loss").await?;
    wait_until_landed(world, landing).await?;
    start_with_old_store(world, remains.last_node, old_store).await?;
    wait_until_gate_is_idle(world).await?;
    Ok(load)
}

/// Loses the nodes, and restores them with an act that also puts these new servers into the roster.
pub(super) async fn recover_with(world: &mut World, backup: Backup, servers: Vec<Server>) -> Result<(), Failure> {
    let mut remains = lose_nodes(world, backup).await?;
    remains.findings.new_servers = servers;
    let act = restore_nodes(world, &remains)?;
    // The act's leaves are part of the restored stores, so the run never sees a node write them. The invariants need
    // the new keys in those leaves, so compute the leaves here and record them.
    let mut state = state_after(&remains.backup.leaves).map_err(unexpected)?;
    let applied = act.open().ok().and_then(|act| state.begin_history(&act).ok());
    let applied = applied.ok_or_else(|| Failure::Unexpected("the act begins no history".into()))?;
    for (position, leaf) in (applied.first_leaf..).zip(&applied.leaves) {
        world.context.observed().take_leaf(world.context.now_us(), position, leaf, 0);
    }
    Ok(())
}

impl Backup {
    pub(super) fn of(raft: &Raft) -> Result<Backup, Failure> {
        Ok(Backup { leaves: all_leaves(raft).map_err(unexpected)?, rosters: raft.chain().map_err(unexpected)? })
    }

    /// Makes the store of a node from this backup and the act.
    fn restore(&self, act: &Envelope) -> Result<(SimDisk, SeededStore), Failure> {
        let disk = SimDisk::new();
        let engine = disk.open().map_err(unexpected)?;
        let leaves = self.leaves.iter().cloned().map(Ok);
        let seeded = seed(&engine, leaves, &self.rosters, act, &mut |_| {});
        Ok((disk, seeded.map_err(unexpected)?))
    }
}

fn unexpected(error: impl std::error::Error) -> Failure {
    Failure::Unexpected(exit::chain(&error))
}

/// Forces an election, so that the lost history has a higher Raft term than the next history will have. An old store
/// then does not look like a rolled-back disk, and the nodes can detect it only because it belongs to another history.
async fn raise_term(world: &mut World) -> Result<(), Failure> {
    let (leader, _) = world.until("a leader", STEP_TIMEOUT, World::leader).await?;
    world.apply_fault(Fault::Kill(leader));
    world.until("the next leader", STEP_TIMEOUT, World::leader).await?;
    world.start(leader);
    world.run(QUIET_PERIOD).await
}

/// Kills all nodes but one at once, and the last node a little later. With an even seed, people can still read the last
/// node's leaves, and use them in place of `backup`. With an odd seed, those leaves are lost as well.
async fn lose_nodes(world: &mut World, backup: Backup) -> Result<Remains, Failure> {
    let (leader, raft) = world.until("a leader", STEP_TIMEOUT, World::leader).await?;
    let all: BTreeSet<u64> = world.nodes().collect();
    let backup_size = backup.leaves.len() as u64;
    let next_head = Fork::continuing(&world.context, &raft, &all, backup_size);
    let next_head = next_head.ok_or_else(|| Failure::Unexpected("the leader has no signed head".into()))?;
    let state = raft.read(|state| state.authority.clone());
    drop(raft);
    let last_node = world.next_node(leader);
    for node in all.into_iter().filter(|node| *node != last_node) {
        world.apply_fault(Fault::Kill(node));
    }
    world.run(QUIET_PERIOD).await?;
    let survivor = world.machine(last_node).raft();
    let survivor = survivor.filter(|_| world.seed.0.is_multiple_of(2));
    let backup = survivor.map_or(Ok(backup), |raft| Backup::of(&raft))?;
    world.apply_fault(Fault::Kill(last_node));
    let findings = Findings::new(&world.context.observed(), state);
    Ok(Remains { backup, findings, last_node, next_head })
}

/// The root signs an act, and every node gets a new store. Returns the act.
fn restore_nodes(world: &mut World, remains: &Remains) -> Result<Envelope, Failure> {
    let backup = &remains.backup;
    let kept = state_after(&backup.leaves).map_err(unexpected)?;
    let (act, draft) = sign_act(world, remains, &kept)?;
    world.context.begin_history(&backup.leaves);
    world.context.organism.begin_epoch(draft.last_number + 1);
    let heads = [kept.size_and_root(), draft.kept].map(|tree_head| (tree_head.size, tree_head.root));
    world.context.observed().kept_heads.extend(heads);
    for node in world.nodes() {
        let (store, seeded) = backup.restore(&act)?;
        record_beginning(world, node, &seeded);
        world.insert_store(node, store, false);
    }
    world.check_invariants()?;
    world.apply_fault(Fault::StartAll);
    Ok(act)
}

/// Returns the signed act of the recovery, and its draft.
///
/// It first tries two wrong acts: one whose last number is too low, and one that names the wrong leaves. Restoring a
/// store must fail with both, and the result is then the correct act.
fn sign_act(world: &World, remains: &Remains, kept: &State) -> Result<(Envelope, Draft), Failure> {
    let right = Draft { kept: kept.size_and_root(), last_number: LAST_NUMBER };
    let repeats_numbers = Draft { last_number: WRONG_LAST_NUMBER, ..right };
    let mut names_other_leaves = right;
    names_other_leaves.kept.root = Digest::ZERO;
    let sign = |draft| {
        let organism = &world.context.organism;
        let act = organism.recovery_act(kept, &remains.findings, draft);
        act.ok_or_else(|| Failure::Unexpected("the backup has no genesis".into()))
    };
    for wrong in [repeats_numbers, names_other_leaves] {
        let act = sign(wrong)?;
        if remains.backup.restore(&act).is_ok() {
            // The product has accepted a wrong act. Continue with that act, so that an invariant reports the damage.
            return Ok((act, wrong));
        }
    }
    Ok((sign(right)?, right))
}

/// Records the state with which a node begins a history.
fn record_beginning(world: &World, node: u64, seeded: &SeededStore) {
    let mut observed = world.context.observed();
    let beginnings = &mut observed.beginnings;
    RunObservations::observe(beginnings, seeded.history, seeded.digest, node);
}

/// Checks that the restored journal still refuses the revoked key. The dismissed agent tries to freeze an intent until
/// the journal answers. The agent borrows another agent's connection, because the nodes would refuse its own connection
/// before the journal sees the command.
async fn check_revoked_key(world: &mut World, load: &Workload) -> Result<(), Failure> {
    let what = "the restored nodes have a leader";
    world.until(what, STEP_TIMEOUT, World::leader).await?;
    let answered = run_outside(world, {
        let load = load.clone();
        async move {
            let nodes = load.nodes(Role::Client, &agent_name(FREE_AGENT), None);
            let mut rng = load.rng("dismissed");
            let refused_before = load.counts().of("refused");
            while load.counts().of("refused") == refused_before {
                let frozen = load.freeze(&nodes, DISMISSED_AGENT, &mut rng).await;
                if frozen.is_some() {
                    return true;
                }
                sleep(Duration::from_millis(100)).await;
            }
            false
        }
    });
    let what = "the dismissed agent has an answer";
    let is_frozen = world.until(what, STEP_TIMEOUT, |_| answered()).await?;
    expect(!is_frozen, || "the journal accepted a revoked key".to_owned())
}

/// A witness learns of the next history, exits and starts again. Before it hears of any new node, the nodes of the
/// lost history show it a new head. It must refuse that head.
async fn show_next_head(world: &mut World, parties: &Parties, remains: &Remains) -> Result<(), Failure> {
    let what = "the witness exits because of the next history";
    let exited = |_: &World| parties.exit(DECEIVED_WITNESS);
    world.until(what, STEP_TIMEOUT, exited).await?;
    parties.apply_fault(PartyFault::CutFromAllNodes(DECEIVED_WITNESS));
    parties.start(DECEIVED_WITNESS);
    world.run(RESTART_PAUSE).await?;
    let head = remains.next_head.clone();
    let context = world.context.clone();
    let shown = run_outside(world, head.show(context, remains.last_node, DECEIVED_WITNESS));
    let is_cosigned = world.until("an answer", STEP_TIMEOUT, |_| shown()).await?;
    parties.apply_fault(PartyFault::Heal);
    expect(is_cosigned != Some(true), || "a witness cosigned a head of the lost history".to_owned())
}

/// Keeps restarting the parties that have exited, until `is_done` returns true.
async fn restart_parties(
    world: &mut World,
    parties: &Parties,
    what: &str,
    is_done: impl Fn(&World, &Parties) -> bool,
) -> Result<(), Failure> {
    for _ in 0..RESTARTS_MAX {
        parties.apply_fault(PartyFault::StartAll);
        world.run(RESTART_PAUSE).await?;
        if is_done(world, parties) {
            return Ok(());
        }
    }
    let reason = parties.ended();
    let reason = reason.unwrap_or_else(|| format!("not in time: {what}"));
    Err(Failure::Unexpected(reason))
}

/// Whether no party has exited since it was started last.
fn all_run(_: &World, parties: &Parties) -> bool {
    all_parties().into_iter().all(|who| parties.exit(who).is_none())
}

pub(super) fn quorum_has_key(world: &World) -> bool {
    let has_key = |state: &State| {
        let governance = state.authority.governance.as_ref();
        governance.is_some_and(|it| it.quorum_key.is_some())
    };
    world.leader().is_some_and(|(_, raft)| raft.read(has_key))
}

/// Waits until the next history has a latch.
async fn wait_for_new_latch(world: &mut World) -> Result<(), Failure> {
    let is_latched = |world: &World| {
        let observed = world.context.observed();
        let mut facts = observed.facts.range(observed.kept..);
        let latched = facts.any(|(_, fact)| matches!(fact, Fact::Latched { .. }));
        latched.then_some(())
    };
    let what = "the RED is latched again";
    world.until(what, RED_TIMEOUT, is_latched).await
}

/// Someone starts a node with the store that it had before the loss. The other nodes must refuse it. Then the node
/// gets its restored store back.
async fn start_with_old_store(world: &mut World, node: u64, old_store: SimDisk) -> Result<(), Failure> {
    let restored = world.machine(node).disk();
    world.insert_store(node, old_store, true);
    world.start(node);
    let ended = |world: &World| {
        let machine = world.machine(node);
        let runs = || machine.raft().map(|_| "it runs".to_owned());
        machine.exit().or_else(runs)
    };
    let what = "the node with the old store exits";
    let reason = world.until(what, STEP_TIMEOUT, ended).await?;
    expect(reason.contains("history"), || format!("the node with the old store exited for another reason: {reason}"))?;
    world.insert_store(node, restored, false);
    world.start(node);
    Ok(())
}
