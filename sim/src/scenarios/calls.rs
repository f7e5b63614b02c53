//! Scenarios about guarded calls. In `calls`, two effectors race for each call. In `repeated_calls`, two agents ask for
//! the same call.
//!
//! Both effectors run in the party `GATE`, in place of the git hooks. The start of a call is recorded in
//! `gate.moved`, like the move of a ref.

use std::time::Duration;

use redlatch_types::records::{OutcomeKind, RedScope};
use redlatch_types::{IntentDigest, Refusal};

use super::organism::{STEP_TIMEOUT, is_committed, raise, run_outside, wait_for_complete_stops};
use super::parties::begin;
use super::relays::wait_until_reported;
use super::{another_leader, expect, first_leader};
use crate::faults::Fault;
use crate::organism::GATE;
use crate::workload::Workload;
use crate::world::{Failure, World};

/// Number of calls during which the effectors are killed.
const CRASHES: u8 = 8;
/// About how long a call takes from its commit to its outcome, in milliseconds.
const CALL_MS: u64 = 3_000;
/// Longer than an effector needs for a call after its restart.
const RESTART_TIME: Duration = Duration::from_secs(10);
/// About how long an agent needs to freeze a call, in milliseconds.
const FREEZE_MS: u64 = 80;
/// The rounds of `repeated_calls`. Each tuple has the id of the order that both agents want to refund, whether they
/// explicitly ask for a second run, and how many of their two calls must run.
const REFUNDS: [(&str, bool, u64); 4] = [("a", false, 1), ("b", false, 1), ("a", true, 2), ("b", false, 0)];

/// Kills the effectors, and sometimes the leader, at a random moment of each call. At the end a RED stops a committed
/// call, which must then never start.
pub(super) async fn calls(world: &mut World) -> Result<Workload, Failure> {
    world.context.observed().gate.has_effectors = true;
    let (parties, load) = begin(world).await?;
    let mut rng = world.seed.rng("crashes");
    let undisturbed_call = commit(world, &load, "calm").await?;
    wait_until_reported(world, undisturbed_call, OutcomeKind::Done).await?;
    for number in 0..CRASHES {
        commit(world, &load, &format!("crash {number}")).await?;
        let leader = first_leader(world).await?;
        world.run(Duration::from_millis(rng.below(CALL_MS))).await?;
        if rng.below(3) == 0 {
            world.apply_fault(Fault::Kill(leader));
            world.run(Duration::from_millis(rng.below(CALL_MS))).await?;
            world.start(leader);
        }
        parties.kill(GATE);
        parties.start(GATE);
        world.run(RESTART_TIME).await?;
    }
    let last = commit(world, &load, "last").await?;
    wait_until_reported(world, last, OutcomeKind::Done).await?;

    parties.kill(GATE);
    let stopped = commit(world, &load, "stopped").await?;
    raise(world, RedScope::Intent(stopped), "red").await?;
    wait_for_complete_stops(world, 1).await?;
    parties.start(GATE);
    world.run(RESTART_TIME).await?;
    let has_started = world.context.observed().gate.moved.iter().any(|it| it.intent == stopped);
    expect(!has_started, || "a stopped call has started".to_owned())?;
    Ok(load)
}

/// In each round two agents ask for the same refund, and the leader is killed. A person approves every frozen call.
pub(super) async fn repeated(world: &mut World) -> Result<Workload, Failure> {
    world.context.observed().gate.has_effectors = true;
    let (_, load) = begin(world).await?;
    let mut rng = world.seed.rng("crashes");
    for (round, (order, is_again, expected_runs)) in REFUNDS.into_iter().enumerate() {
        let leader = first_leader(world).await?;
        let answers = [1, 2].map(|agent| {
            let agent_rng = load.rng(&format!("refund {round} of agent {agent}"));
            run_outside(world, load.clone().ask_for_refund(agent, order, is_again, agent_rng))
        });
        world.run(Duration::from_millis(rng.below(FREEZE_MS))).await?;
        world.apply_fault(Fault::Kill(leader));
        another_leader(world, leader).await?;
        world.start(leader);
        let mut runs = 0;
        for answer in answers {
            match world.until("an agent has an answer", STEP_TIMEOUT, |_| answer()).await? {
                Ok(intent) => {
                    approve_and_run(world, &load, intent).await?;
                    runs += 1;
                }
                Err(refusal) => expect(refusal == Refusal::RepeatedCall, || format!("a call is refused: {refusal}"))?,
            }
        }
        expect(runs == expected_runs, || format!("{runs} calls ran in round {round}, expected {expected_runs}"))?;
    }
    Ok(load)
}

async fn approve_and_run(world: &mut World, load: &Workload, intent: IntentDigest) -> Result<(), Failure> {
    world.spawn(load.clone().approve_call(intent));
    world
        .until("a call is committed", STEP_TIMEOUT, |world| is_committed(&world.context, intent).then_some(()))
        .await?;
    wait_until_reported(world, intent, OutcomeKind::Done).await
}

/// Has a person approve a new call, and waits until the call is committed. `purpose` selects the random stream.
async fn commit(world: &mut World, load: &Workload, purpose: &str) -> Result<IntentDigest, Failure> {
    let (people, mut rng) = (load.clone(), world.seed.rng(purpose));
    let committed = run_outside(world, async move { people.commit_call(&mut rng).await });
    world.until("a call is committed", STEP_TIMEOUT, |_| committed()).await
}
