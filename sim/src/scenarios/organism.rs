//! The scenario `organism`, in which all real processes run. They decide and commit intents and complete stops, while
//! some of them are killed.
//!
//! This file also has the helpers that other scenarios use to land, to raise a RED, and to wait for the results.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use redlatch_base::Role;
use redlatch_base::world::{sleep, timeout};
use redlatch_proto::v1;
use redlatch_types::records::{Mode, RedScope};
use redlatch_types::{Canonical, Digest, Envelope, IntentDigest, SubjectId};

use super::gates::wait_until_landed;
use super::{expect, first_leader};
use crate::goals::Goal;
use crate::observations::{Fact, RaisedSeen, Step};
use crate::oracle::RedSent;
use crate::organism::{ACTUATOR, OFFICER, SENTINEL, VERIFIERS, agent_name};
use crate::parties::{Parties, sentinel_client};
use crate::party_faults::{Party, all_parties};
use crate::process::RunContext;
use crate::trace::Who;
use crate::workload::Workload;
use crate::world::{Failure, World};

/// How long all parties may take to start and to activate the quorum's key.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a landing or a stop may take.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the sentinel may take to answer an order. Then the order is repeated.
const ORDER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a scenario watches that nothing more happens.
pub(super) const QUIET_PERIOD: Duration = Duration::from_secs(10);

/// The agent that no stop names.
pub(super) const FREE_AGENT: u64 = 1;
/// The agent whose work is stopped.
const STOPPED_AGENT: u64 = 2;
/// The agent whose work is stopped while the actuator is down.
const AGENT_STOPPED_WITHOUT_ACTUATOR: u64 = 3;

/// Whether a fact has some property.
type FactTest = fn(&Fact) -> bool;
/// A function to poll. It returns `Some` once the sentinel has accepted an order to stop.
pub(super) type RedAccepted = Box<dyn Fn() -> Option<()>>;

/// Runs the scenario: decisions with four and with three verifiers, a stop, and a stop while the actuator is down.
pub(super) async fn decide_and_stop(world: &mut World) -> Result<Workload, Failure> {
    let parties = Parties::start_all(world);
    let load = Workload::idle(world);
    first_leader(world).await?;
    wait_until_ready(world, &parties, &all_parties(), START_TIMEOUT).await?;
    let first = land(world, &parties, &load, FREE_AGENT, "first").await?;
    wait_until_landed(world, first).await?;
    advise_persons(world, &load).await?;
    decide_with_three_verifiers(world, &parties, &load).await?;
    world.mark_faults_ended();
    let scope = RedScope::Subject(subject(STOPPED_AGENT));
    raise(world, scope, "red").await?;
    wait_for_complete_stops(world, 1).await?;
    stop_while_actuator_is_down(world, &parties, 2).await?;
    check_agent_stays_stopped(world, &parties, &load).await?;
    Ok(load)
}

/// All verifiers advise on a change that waits for a person, and none of them votes on it.
async fn advise_persons(world: &mut World, load: &Workload) -> Result<(), Failure> {
    let advised = run_outside(world, {
        let load = load.clone();
        let goal = Goal::Mode(Mode::HumanGated);
        async move { load.propose_until_advised(goal).await }
    });
    let what = "all verifiers advise a person";
    let intent = world.until(what, STEP_TIMEOUT, |_| advised()).await?;
    let observed = world.context.observed();
    let has_vote = observed.ballots.keys().any(|(_, voted_on)| *voted_on == intent);
    expect(!has_vote, || "a verifier voted on an intent that a person decides".to_owned())
}

/// Kills one verifier, and lands with the other three. Then it restarts that verifier and kills another, so that the
/// next landing needs the vote of the restarted verifier.
async fn decide_with_three_verifiers(world: &mut World, parties: &Parties, load: &Workload) -> Result<(), Failure> {
    let mut rng = world.seed.rng("who is killed");
    let at = usize::try_from(rng.below(4)).unwrap_or_default();
    let (first, next) = (VERIFIERS[at].0, VERIFIERS[(at + 1) % 4].0);
    parties.kill(first);
    land(world, parties, load, FREE_AGENT, "second").await?;
    parties.start(first);
    wait_until_ready(world, parties, &[first], STEP_TIMEOUT).await?;
    parties.kill(next);
    let third = land(world, parties, load, STOPPED_AGENT, "third").await?;
    let voted =
        world.context.observed().counted.iter().any(|((voter, intent), _)| voter.as_str() == first && *intent == third);
    expect(voted, || format!("{first} restarted and does not vote"))?;
    parties.start(next);
    wait_until_ready(world, parties, &[next], STEP_TIMEOUT).await
}

/// The name of an agent, as records contain it.
pub(super) fn subject(agent: u64) -> SubjectId {
    agent_name(agent).parse().expect("the name is valid")
}

/// Waits until these parties are ready. If a party exited instead, the failure says why.
pub(super) async fn wait_until_ready(
    world: &mut World,
    parties: &Parties,
    who: &[Party],
    span: Duration,
) -> Result<(), Failure> {
    let what = format!("{who:?} are ready");
    let met = |_: &World| who.iter().all(|who| parties.is_ready(who)).then_some(());
    world.until(&what, span, met).await.map_err(|failure| parties.ended().map_or(failure, Failure::Unexpected))
}

/// Has an agent freeze a landing, and waits until the organism has decided and committed it. The ref may not have moved
/// yet. `purpose` selects the random stream, and names the landing in failure messages.
pub(super) async fn land(
    world: &mut World,
    parties: &Parties,
    load: &Workload,
    agent: u64,
    purpose: &'static str,
) -> Result<IntentDigest, Failure> {
    let intent = freeze(world, load, agent, purpose, STEP_TIMEOUT).await?;
    let what = format!("the {purpose} landing is committed");
    let met = |world: &World| is_committed(&world.context, intent).then_some(intent);
    world.until(&what, STEP_TIMEOUT, met).await.map_err(|failure| parties.ended().map_or(failure, Failure::Unexpected))
}

/// Has an agent freeze a landing. The agent tries new intents until a node accepts one, for at most `span`.
pub(super) async fn freeze(
    world: &mut World,
    load: &Workload,
    agent: u64,
    purpose: &'static str,
    span: Duration,
) -> Result<IntentDigest, Failure> {
    let frozen = run_outside(world, {
        let load = load.clone();
        async move {
            let nodes = load.nodes(Role::Client, &agent_name(agent), None);
            let mut rng = load.rng(purpose);
            loop {
                if let Some(intent) = load.freeze(&nodes, agent, &mut rng).await {
                    return intent;
                }
                sleep(Duration::from_millis(100)).await;
            }
        }
    });
    let what = format!("the {purpose} freeze is accepted");
    world.until(&what, span, |_| frozen()).await
}

/// Starts a task on the clients' machine, outside the cluster. Returns a function that a scenario can poll with
/// `World::until`: it gives the task's result once the task has ended.
pub(super) fn run_outside<T: Copy + Send + 'static, W: Future<Output = T> + Send + 'static>(
    world: &World,
    work: W,
) -> impl Fn() -> Option<T> + use<T, W> {
    let result = Arc::new(Mutex::new(None));
    let written = Arc::clone(&result);
    world.spawn(async move {
        let value = work.await;
        *written.lock().unwrap_or_else(PoisonError::into_inner) = Some(value);
    });
    move || *result.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Whether the journal has a leaf with this property.
pub(super) fn has_fact(context: &RunContext, what: impl Fn(&Fact) -> bool) -> bool {
    context.observed().facts.values().any(what)
}

/// Whether an intent is committed.
pub(super) fn is_committed(context: &RunContext, asked: IntentDigest) -> bool {
    has_fact(context, |fact| matches!(fact, Fact::Positive { step: Step::Committed, intent, .. } if *intent == asked))
}

/// The safety officer orders a stop, and the sentinel accepts it.
pub(super) async fn raise(world: &mut World, scope: RedScope, purpose: &str) -> Result<(), Failure> {
    let accepted = order(world, scope, purpose);
    let what = format!("the {purpose} is raised");
    world.until(&what, STEP_TIMEOUT, |_| accepted()).await
}

/// Starts a task in which the safety officer repeats an order to stop until the sentinel accepts it. The task then
/// records the RED for the invariants. If the scope is one intent, the order also asks for the rollback of its effect.
pub(super) fn order(world: &World, scope: RedScope, purpose: &str) -> RedAccepted {
    let context = world.context.clone();
    let mut rng = world.seed.rng(purpose);
    let order = context.organism.order(scope.clone(), rollback_plan(world, &scope), &mut rng);
    Box::new(run_outside(world, async move {
        let record = order_until_raised(&context, order).await;
        let at_us = context.now_us();
        context.note(Who::Party(SENTINEL), format_args!("raises {scope:?}"));
        let mut observed = context.observed();
        observed.promises.reds.push(RedSent { record, scope });
        observed.raised.push(RaisedSeen { at_us, record });
    }))
}

/// The rollback plan of the intent, if the scope is an intent that the leader knows.
fn rollback_plan(world: &World, scope: &RedScope) -> Option<Digest> {
    let RedScope::Intent(digest) = scope else {
        return None;
    };
    let (_, raft) = world.leader()?;
    raft.read(|state| {
        let intent = &state.authority.intents.get(digest)?.intent;
        Some(intent.rollback.digest(&intent.payload))
    })
}

/// Repeats the same order until the sentinel answers, and returns the digest of the RED. The sentinel answers each
/// repeat with the same RED.
async fn order_until_raised(context: &RunContext, order: Envelope) -> Digest {
    let mut sentinel_client = sentinel_client(context, Role::Operator, OFFICER);
    loop {
        let order = order.to_canonical();
        let request = sentinel_client.raise(v1::RaiseRequest { order });
        let response = timeout(ORDER_TIMEOUT, request).await;
        let entry = response.ok().and_then(Result::ok);
        let entry = entry.and_then(|response| Envelope::from_canonical(&response.into_inner().entry).ok());
        match entry {
            Some(entry) => return entry.digest(),
            None => sleep(Duration::from_millis(200)).await,
        }
    }
}

/// Waits until this many stops are latched, complete and acknowledged by the sentinel.
pub(super) async fn wait_for_complete_stops(world: &mut World, stops: usize) -> Result<(), Failure> {
    let count = |world: &World, has_stage: FactTest| {
        let observed = world.context.observed();
        observed.facts.values().filter(|fact| has_stage(fact)).count()
    };
    let stages: [(&str, FactTest); 3] = [
        ("latched", |fact| matches!(fact, Fact::Latched { .. })),
        ("terminal", |fact| matches!(fact, Fact::Terminal(_))),
        ("acknowledged", |fact| matches!(fact, Fact::Other("outbox_acknowledged"))),
    ];
    for (word, has_stage) in stages {
        let what = format!("{stops} stops are {word}");
        let met = |world: &World| (count(world, has_stage) == stops).then_some(());
        world.until(&what, STEP_TIMEOUT, met).await?;
        world.context.note(Who::World, what);
    }
    Ok(())
}

/// Checks that the stopped agent's work does not continue, while another agent's work does.
async fn check_agent_stays_stopped(world: &mut World, parties: &Parties, load: &Workload) -> Result<(), Failure> {
    let before = count_decisions(&world.context);
    let answered = run_outside(world, {
        let load = load.clone();
        async move {
            let nodes = load.nodes(Role::Client, &agent_name(STOPPED_AGENT), None);
            let mut rng = load.rng("stopped");
            // The freeze may be refused or accepted: a freeze is no permission.
            load.freeze(&nodes, STOPPED_AGENT, &mut rng).await.is_some()
        }
    });
    let what = "the stopped agent has an answer";
    world.until(what, STEP_TIMEOUT, |_| answered()).await?;
    world.run(QUIET_PERIOD).await?;
    expect(count_decisions(&world.context) == before, || "something was decided for the stopped agent".to_owned())?;
    land(world, parties, load, FREE_AGENT, "last").await.map(|_| ())
}

/// Number of decisions in the journal.
pub(super) fn count_decisions(context: &RunContext) -> usize {
    let observed = context.observed();
    let decided = |fact: &&Fact| matches!(fact, Fact::Positive { step: Step::Authorized, .. });
    observed.facts.values().filter(decided).count()
}

/// The nodes latch a RED while the actuator is down, and the stop completes once the actuator is back. The sentinel is
/// killed in between, and must still learn that the stop is complete. `stops` is the total number of stops in the run,
/// including this stop.
async fn stop_while_actuator_is_down(world: &mut World, parties: &Parties, stops: usize) -> Result<(), Failure> {
    parties.kill(ACTUATOR);
    let scope = RedScope::Subject(subject(AGENT_STOPPED_WITHOUT_ACTUATOR));
    raise(world, scope, "red without an actuator").await?;
    world
        .until("the RED is latched without the actuator", STEP_TIMEOUT, |world| {
            let observed = world.context.observed();
            let latched = |fact: &&Fact| matches!(fact, Fact::Latched { .. });
            (observed.facts.values().filter(latched).count() == stops).then_some(())
        })
        .await?;
    parties.kill(SENTINEL);
    world.run(Duration::from_secs(2)).await?;
    parties.start(ACTUATOR);
    parties.start(SENTINEL);
    world.mark_faults_ended();
    wait_for_complete_stops(world, stops).await?;
    wait_until_ready(world, parties, &[SENTINEL, ACTUATOR], STEP_TIMEOUT).await
}
