//! Runs one scenario on one seed: builds the simulation, runs the scenario, waits until its work has settled,
//! replays the journal and keeps the trace.

use std::time::Duration;

use madsim::Config;
use madsim::runtime::Runtime;
use redlatch_journal::replay::{BadLeaf, decide_again};

use crate::disk::DiskBug;
use crate::liveness::{all_leaves, settle};
use crate::parties::Parties;
use crate::planted::Plant;
use crate::scenarios::{Options, Scenario};
use crate::seed::Seed;
use crate::trace::{Trace, What, Who};
use crate::workload::Counts;
use crate::world::{Failure, World};

/// The result of a run.
pub struct Report {
    /// What the run counted, or why it failed.
    pub verdict: Result<Counts, Failure>,
    /// Simulated time that passed.
    pub span: Duration,
    /// How often the invariants were checked.
    pub invariant_checks: u64,
    /// Operations that were carried out, if the scenario is a script.
    pub operations: usize,
    /// The trace of the run.
    pub trace: Trace,
}

/// Runs one scenario on one seed. Call it once per process: a second run in the same process would differ.
pub fn run(seed: Seed, scenario: &Scenario, options: &Options, trace: Trace) -> Report {
    let disk_bug = options.plant.map_or(DiskBug::None, Plant::disk_bug);
    // The planted fault stays active until this guard is dropped.
    let _switched_off = options.plant.map(Plant::switch_off);
    let runtime = Runtime::with_seed_and_config(seed.0, Config::default());
    runtime.block_on(async {
        let nodes = options.nodes.unwrap_or(scenario.nodes);
        let mut world = World::new(seed, nodes, scenario, trace.clone(), disk_bug);
        let verdict = run_to_end(&mut world, scenario, options).await;
        if verdict.is_err() {
            world.log_states();
        }
        world.context.note(Who::World, last_event(&verdict));
        Report {
            verdict,
            span: world.context.begun.elapsed(),
            invariant_checks: world.invariant_checks,
            operations: world.operations,
            trace,
        }
    })
}

/// Runs the scenario, and then the checks with which every scenario ends.
async fn run_to_end(world: &mut World, scenario: &Scenario, options: &Options) -> Result<Counts, Failure> {
    let load = (scenario.run)(world, options).await?;
    settle(world, &load).await?;
    if let Some(exit) = world.parties.get().and_then(Parties::ended) {
        return Err(Failure::Unexpected(exit));
    }
    replay_journal(world)?;
    Ok(load.counts())
}

/// Passes the longest journal of a running node through the code of `journal verify`.
fn replay_journal(world: &World) -> Result<(), Failure> {
    let running = world.machines().filter_map(|machine| machine.raft());
    let complete = running.filter(|raft| raft.metrics().leaves_missing == 0);
    let longest = complete.max_by_key(|raft| raft.applied_position().size);
    let raft = longest.ok_or_else(|| Failure::Unexpected("no running node has every leaf".to_owned()))?;
    let leaves = all_leaves(&raft).map_err(|fault| Failure::Unexpected(fault.to_string()))?;
    decide_again(&leaves).map(drop).map_err(|BadLeaf { position, fault }| {
        Failure::Unexpected(format!("no backup of this journal would verify: leaf {position} is bad: {fault}"))
    })
}

/// The last line of the trace.
fn last_event(verdict: &Result<Counts, Failure>) -> What {
    match verdict {
        Ok(counts) => What::Passed { counts: counts.to_string() },
        Err(halted @ Failure::Halted(_)) => What::Note(halted.to_string()),
        Err(failure) => What::Failed { failure: failure.to_string() },
    }
}
