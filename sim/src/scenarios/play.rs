//! Carries out the operations of a script, one after another. The scenarios `random` and `organism_faults` use it.

use std::time::Duration;

use redlatch_types::records::{Mode, RedScope};

use super::Options;
use super::organism::{RedAccepted, order, subject};
use crate::goals::Goal;
use crate::liveness::SETTLE_TIMEOUT;
use crate::script::{Operation, ROUNDS, Script, Target};
use crate::trace::Who;
use crate::workload::Workload;
use crate::world::{Failure, World};

/// How long people may take to reach all goals. Each change is a decision of its own.
const GOALS_TIMEOUT: Duration = Duration::from_secs(120);

/// The final goals: what agents need in order to land changes.
const FINAL_GOALS: [Goal; 2] = [Goal::Mode(Mode::PolicyAutonomous), Goal::Reset];

/// Plays the script in `options`, or else generates the scenario's script from the seed and plays that.
///
/// Returns one function for each stop that was ordered from the real sentinel. The function returns `Some` once the
/// sentinel has accepted that order.
pub(super) async fn play(
    world: &mut World,
    load: &Workload,
    scenario_name: &str,
    options: &Options,
) -> Result<Vec<RedAccepted>, Failure> {
    let nodes = *world.nodes().end();
    let generate_script = || Script::generate(scenario_name, world.seed, nodes, options.steps.unwrap_or(ROUNDS));
    let script = options.script.clone().or_else(generate_script);
    let operations = script.map(|it| it.operations).unwrap_or_default();
    let mut ordered_stops = Vec::new();
    for operation in operations {
        if options.until == Some(world.operations) {
            return Err(Failure::Halted(world.operations));
        }
        world.operations += 1;
        match operation {
            Operation::Node(fault) => world.apply_fault(fault),
            Operation::Party(fault) => {
                if let Some(parties) = world.parties.get() {
                    parties.apply_fault(fault);
                }
            }
            Operation::Wait(ms) => world.run(Duration::from_millis(ms)).await?,
            Operation::Stop(target) => {
                world.context.note(Who::World, operation);
                ordered_stops.extend(stop(world, load, target));
            }
            Operation::Goal(goal) => {
                world.context.note(Who::World, operation);
                load.goal(world, goal);
            }
        }
    }
    Ok(ordered_stops)
}

/// Waits until people have reached their goals and reset every stop. Call it after the faults have ended.
pub(super) async fn reach_final_goals(world: &mut World, load: &Workload) -> Result<(), Failure> {
    let latched = |_: &World| (load.reds_waiting() == 0).then_some(());
    world.until("every signed RED is latched", SETTLE_TIMEOUT, latched).await?;
    // Earlier goals may still change modes and grants. The final goals therefore come last.
    for goals in [&[Goal::Reset][..], &FINAL_GOALS] {
        goals.iter().for_each(|goal| load.goal(world, *goal));
        let met = |_: &World| (load.open_goals() == 0).then_some(());
        world.until("people have reset every stop and reached their goals", GOALS_TIMEOUT, met).await?;
    }
    Ok(())
}

/// Orders a stop. If the real sentinel runs, the safety officer sends it the order, and the result tells when the
/// sentinel has accepted. Otherwise the workload's stand-in signs the RED, and the result is `None`.
///
/// If the target is an intent and no intent is frozen, this orders nothing and returns `None`.
fn stop(world: &World, load: &Workload, target: Target) -> Option<RedAccepted> {
    let scope = match target {
        Target::Everything => RedScope::Everything,
        Target::Agent(agent) => RedScope::Subject(subject(agent)),
        Target::Intent(at) => {
            let frozen = load.frozen();
            let at = usize::try_from(at).ok()?.checked_rem(frozen.len())?;
            RedScope::Intent(frozen[at].1)
        }
    };
    if world.parties.get().is_some() {
        let purpose = format!("stop of operation {}", world.operations);
        return Some(order(world, scope, &purpose));
    }
    load.order(scope);
    None
}
