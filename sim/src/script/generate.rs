//! Generates the operations of the two scripted scenarios from a seed. Each round is one random fault and a
//! pause. Stops and goals for people are mixed in between the rounds.

use super::{Operation, Target};
use crate::faults::Nodes;
use crate::goals::Goal;
use crate::organism::AGENTS;
use crate::seed::{Rng, Seed};
use crate::{faults, goals, party_faults};

/// The chance, in percent, that people get a goal after a pause.
const GOALS_PERCENT: u64 = 12;

/// The operations of the scenario `random`: faults of nodes with occasional stops, which people reset.
pub(super) fn random(seed: Seed, nodes: &Nodes, rounds: u64) -> Vec<Operation> {
    let mut rng = seed.rng("faults");
    let mut operations = Vec::new();
    for _ in 0..rounds {
        operations.push(Operation::Node(faults::generate(&mut rng, nodes.clone())));
        operations.push(Operation::Wait(rng.between(20, 3_000)));
        if rng.percent(4) {
            operations.push(Operation::Stop(target(&mut rng)));
        }
    }
    with_goals(seed, operations, |_| true)
}

/// Inserts random goals for people after some of the pauses. The goals have their own random stream, so they do not
/// change which other operations a seed generates.
fn with_goals(seed: Seed, operations: Vec<Operation>, is_allowed: fn(Goal) -> bool) -> Vec<Operation> {
    let mut rng = seed.rng("people");
    let mut extended = Vec::new();
    for operation in operations {
        extended.push(operation);
        if matches!(operation, Operation::Wait(_)) && rng.percent(GOALS_PERCENT) {
            let goal = Some(goals::generate(&mut rng)).filter(|it| is_allowed(*it));
            extended.extend(goal.map(Operation::Goal));
        }
    }
    extended
}

/// Chooses what a stop covers. It is rarely everything, because such a stop prevents all decisions until a reset.
fn target(rng: &mut Rng) -> Target {
    match rng.below(30) {
        0 => Target::Everything,
        1..10 => Target::Agent(rng.between(1, AGENTS + 1)),
        _ => Target::Intent(rng.below(100)),
    }
}

/// The operations of the scenario `organism_faults`: mostly faults of parties, and some faults of nodes.
///
/// Halfway through, two stops are ordered at once. The first stop then ends the autonomy epoch under which the second
/// stop was prepared.
pub(super) fn organism_faults(seed: Seed, nodes: &Nodes, rounds: u64) -> Vec<Operation> {
    let mut rng = seed.rng("party faults");
    let mut operations = Vec::new();
    for round in 0..rounds {
        operations.push(if rng.percent(75) {
            Operation::Party(party_faults::generate(&mut rng, nodes.clone()))
        } else {
            Operation::Node(faults::generate(&mut rng, nodes.clone()))
        });
        operations.push(Operation::Wait(rng.between(20, 2_000)));
        if round == rounds / 2 {
            operations.push(Operation::Stop(Target::Agent(AGENTS)));
            operations.push(Operation::Stop(Target::Intent(rng.below(100))));
        }
    }
    // A verifier exits when its roster entry changes, and this scenario does not start it again.
    with_goals(seed, operations, |it| !matches!(it, Goal::Verifiers(_)))
}
