//! The scenario `gate_under_stops`, and helpers with which other scenarios wait for the git gate.
//!
//! The gate is killed between its claim and the move of the ref. Then it must obey a stop that only the actuator knows,
//! and no node. At last it undoes a landing.

use std::time::Duration;

use redlatch_types::IntentDigest;
use redlatch_types::records::RedScope;

use super::expect;
use super::organism::{
    FREE_AGENT, STEP_TIMEOUT, freeze, has_fact, land, raise, subject, wait_for_complete_stops, wait_until_ready,
};
use super::parties::begin;
use crate::faults::Fault;
use crate::observations::Fact;
use crate::organism::{ACTUATOR, GATE, SENTINEL};
use crate::parties::Parties;
use crate::party_faults::PartyFault;
use crate::workload::Workload;
use crate::world::{Failure, World};

/// After this time, every earlier answer that allowed the gate to move a ref has expired.
const STATUS_EXPIRY: Duration = Duration::from_secs(5);
/// How long a restarted gate gets to push the waiting landings.
const PUSH_PERIOD: Duration = Duration::from_secs(8);
/// The agent whose landing is undone.
const UNDONE_AGENT: u64 = 6;
/// The agent whose claim is stopped.
const CLAIMING_AGENT: u64 = 2;
/// The agent whose landing only the actuator holds.
const HELD_AGENT: u64 = 3;

/// Runs the scenario: several landings at once, a gate that is killed after a claim, a RED that no node knows, and a
/// RED that undoes a landing. Each of the last three steps adds one stop.
pub(super) async fn under_stops(world: &mut World) -> Result<Workload, Failure> {
    let (parties, load) = begin(world).await?;
    let landed_first = land_at_the_same_time(world, &load).await?;
    kill_gate_after_its_claim(world, &parties, &load).await?;
    hold_by_actuator_alone(world, &parties, &load).await?;
    undo_landing(world, landed_first, 3).await?;
    let free = land(world, &parties, &load, FREE_AGENT, "last").await?;
    wait_until_landed(world, free).await?;
    wait_until_gate_is_idle(world).await?;
    Ok(load)
}

/// Several agents land changes at the same time, so their pushes meet at the gate. Returns the first landing.
async fn land_at_the_same_time(world: &mut World, load: &Workload) -> Result<IntentDigest, Failure> {
    let first = freeze(world, load, UNDONE_AGENT, "first", STEP_TIMEOUT).await?;
    let mut others = Vec::new();
    for (agent, purpose) in [(1, "second"), (4, "third"), (5, "fourth")] {
        others.push(freeze(world, load, agent, purpose, STEP_TIMEOUT).await?);
    }
    wait_until_landed(world, first).await?;
    for intent in others {
        wait_until_landed(world, intent).await?;
    }
    Ok(first)
}

/// Raises a RED on an intent that has landed, and waits until the gate has undone the landing. `stops` is the total
/// number of stops in the run so far, including this stop. All of them must complete.
pub(super) async fn undo_landing(world: &mut World, intent: IntentDigest, stops: usize) -> Result<(), Failure> {
    raise(world, RedScope::Intent(intent), "red that undoes").await?;
    let is_rollback = |world: &World| {
        let observed = world.context.observed();
        let mut moved = observed.gate.moved.iter();
        moved.any(|ref_move| ref_move.intent == intent && ref_move.is_rollback).then_some(())
    };
    world.until("the ref moves back", STEP_TIMEOUT, is_rollback).await?;
    wait_for_complete_stops(world, stops).await
}

/// The gate claims an effect and is killed before the ref moves. Then the scope is latched, and the gate
/// restarts.
async fn kill_gate_after_its_claim(world: &mut World, parties: &Parties, load: &Workload) -> Result<(), Failure> {
    world.apply_fault(Fault::SlowNetwork(80));
    let intent = freeze(world, load, CLAIMING_AGENT, "claimed", STEP_TIMEOUT).await?;
    let claimed = |world: &World| {
        let observed = world.context.observed();
        let mut intent_steps = observed.journal.intent_steps.values();
        let is_claimed = intent_steps.any(|step| step.step == "effect_claimed" && step.intent == Some(intent));
        is_claimed.then_some(())
    };
    world.until("the effect is claimed", STEP_TIMEOUT, claimed).await?;
    parties.kill(GATE);
    world.apply_fault(Fault::SlowNetwork(5));
    let scope = RedScope::Subject(subject(CLAIMING_AGENT));
    raise(world, scope, "red after a claim").await?;
    wait_for_complete_stops(world, 1).await?;
    world.run(STATUS_EXPIRY).await?;
    parties.start(GATE);
    world.run(PUSH_PERIOD).await
}

/// An intent is committed while the gate is down. Before the gate restarts, the actuator gets a RED that no
/// node knows.
async fn hold_by_actuator_alone(world: &mut World, parties: &Parties, load: &Workload) -> Result<(), Failure> {
    parties.kill(GATE);
    land(world, parties, load, HELD_AGENT, "held").await?;
    parties.apply_fault(PartyFault::CutFromAllNodes(SENTINEL));
    parties.apply_fault(PartyFault::CutFromAllNodes(ACTUATOR));
    let scope = RedScope::Subject(subject(HELD_AGENT));
    raise(world, scope, "red that no node hears").await?;
    world.run(STATUS_EXPIRY).await?;
    // Latch 1 belongs to the earlier RED, which followed the claim.
    let is_new_latch = |fact: &Fact| matches!(fact, Fact::Latched { number, .. } if number.0 > 1);
    expect(!has_fact(&world.context, is_new_latch), || {
        "a node knows the RED that only the actuator should know".to_owned()
    })?;
    parties.start(GATE);
    world.run(PUSH_PERIOD).await?;
    parties.apply_fault(PartyFault::Heal);
    world.mark_faults_ended();
    wait_for_complete_stops(world, 2).await?;
    wait_until_ready(world, parties, &[SENTINEL, ACTUATOR, GATE], STEP_TIMEOUT).await
}

/// Waits until a landing has moved its ref.
pub(super) async fn wait_until_landed(world: &mut World, intent: IntentDigest) -> Result<(), Failure> {
    let moved = |world: &World| {
        let observed = world.context.observed();
        let mut moved = observed.gate.moved.iter();
        moved.any(|it| it.intent == intent).then_some(())
    };
    world.until("the landing moves its ref", STEP_TIMEOUT, moved).await
}

/// Waits until every claim has an outcome, and every effect that a stop undoes is undone.
pub(super) async fn wait_until_gate_is_idle(world: &mut World) -> Result<(), Failure> {
    let since_us = world.context.now_us();
    let refs = world.context.refs.clone();
    let is_idle = |_: &World| refs.are_settled_since(since_us).then_some(());
    world.until("the gate has nothing left to do", STEP_TIMEOUT, is_idle).await
}
