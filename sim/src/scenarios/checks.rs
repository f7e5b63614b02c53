//! The scenario `checks`: every landing needs a named check. During the checks, the runner dies, the leader dies, and a
//! RED stops an agent.
//!
//! Other scenarios use the helpers in this file to set up the same check, and to land with it.

use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::world::JoinHandle;
use redlatch_types::records::{AuthorityVariant, RedScope};
use redlatch_types::{Digest, IntentDigest, Refusal};

use super::organism::{FREE_AGENT, START_TIMEOUT, is_committed, raise, run_outside, subject, wait_until_ready};
use super::{expect, first_leader};
use crate::faults::Fault;
use crate::parties::Parties;
use crate::party_faults::all_parties;
use crate::workload::{Candidate, Workload};
use crate::world::{Failure, World};

/// How long a step may take. This includes the time until a dead runner's lease on its job expires.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(90);
/// The agent that a RED stops.
const STOPPED_AGENT: u64 = 2;

/// The end of an attempt to land: the frozen intent, or the journal's refusal.
type Outcome = Result<IntentDigest, Refusal>;

/// Runs the scenario. It tries one landing for each fault, and one for each way in which a check can end.
pub(super) async fn checks(world: &mut World) -> Result<Workload, Failure> {
    let (_, load) = start_with_check(world).await?;
    let runner = start_runner(world, &load, "first runner").await?;
    let landing = begin_landing(world, &load, FREE_AGENT, Candidate::Good).await?;
    runner.abort();
    let _runner = start_runner(world, &load, "second runner").await?;
    wait_until_committed(world, landing).await?;

    let leader = first_leader(world).await?;
    let landing = begin_landing(world, &load, FREE_AGENT, Candidate::Good).await?;
    world.apply_fault(Fault::Kill(leader));
    wait_until_committed(world, landing).await?;

    let landing = begin_landing(world, &load, FREE_AGENT, Candidate::Broken).await?;
    let outcome = wait_for_outcome(world, landing).await?;
    expect(outcome == Err(Refusal::CheckMissing), || format!("after a failed check: {outcome:?}"))?;

    // These commits pass the check, but persons must decide them.
    for candidate in [Candidate::Redefining, Candidate::Weakening] {
        let landing = begin_landing(world, &load, FREE_AGENT, candidate).await?;
        let outcome = wait_for_outcome(world, landing).await?;
        let variant = outcome.ok().and_then(|intent| world.context.observed().journal.variants.get(&intent).copied());
        expect(variant == Some(AuthorityVariant::Human), || {
            format!("after a {candidate:?} commit: {outcome:?}, {variant:?}")
        })?;
    }

    let ended_early = load.counts().of("checks ended early");
    let landing = begin_landing(world, &load, STOPPED_AGENT, Candidate::Good).await?;
    raise(world, RedScope::Subject(subject(STOPPED_AGENT)), "red").await?;
    let outcome = wait_for_outcome(world, landing).await?;
    expect(outcome.is_err(), || "a stopped agent has frozen a landing".to_owned())?;
    let has_ended = |_: &World| (load.counts().of("checks ended early") > ended_early).then_some(());
    world.until("the runner ends the stopped check", STEP_TIMEOUT, has_ended).await?;

    world.retire(leader);
    Ok(load)
}

/// Starts all parties, and waits until people have added the check to the constitution.
pub(super) async fn start_with_check(world: &mut World) -> Result<(Parties, Workload), Failure> {
    let parties = Parties::start_all(world);
    let load = Workload::idle(world);
    first_leader(world).await?;
    wait_until_ready(world, &parties, &all_parties(), START_TIMEOUT).await?;
    let (people, mut rng) = (load.clone(), world.seed.rng("the check"));
    let required = run_outside(world, async move { people.require_check(&mut rng).await });
    world.until("the check is required", STEP_TIMEOUT, |_| required()).await?;
    Ok((parties, load))
}

/// Starts a runner process and returns its task. Aborting the task kills the runner.
pub(super) async fn start_runner(world: &mut World, load: &Workload, name: &str) -> Result<JoinHandle<()>, Failure> {
    let (load, instance) = (load.clone(), world.seed.rng(name).digest());
    let (sender, receiver) = std::sync::mpsc::channel();
    world.spawn(async move { drop(sender.send(load.start_runner(instance))) });
    world.until(name, STEP_TIMEOUT, |_| receiver.try_recv().ok()).await
}

/// Starts a task in which an agent proposes a landing, first without the check's receipt and then with it.
///
/// Returns as soon as a runner has begun the check. The returned function gives the outcome once the task has ended.
pub(super) async fn begin_landing(
    world: &mut World,
    load: &Workload,
    agent: u64,
    candidate: Candidate,
) -> Result<impl Fn() -> Option<Outcome> + use<>, Failure> {
    let begun = load.counts().of("checks begun");
    let (agent_load, mut rng) = (load.clone(), world.seed.rng(&format!("landing {begun}")));
    let outcome = run_outside(world, async move {
        let land = candidate.landing(&mut rng);
        // This proposal has no valid receipt. Ignore the answer: an invariant reports a landing without its check.
        agent_load
            .freeze_with(agent, &land, Digest::ZERO, &mut rng)
            .await
            .ignore("an invariant reports a landing without its check");
        let receipt = agent_load.get_checked(agent, &land, &mut rng).await?;
        agent_load.freeze_with(agent, &land, receipt, &mut rng).await
    });
    let has_begun = |_: &World| (load.counts().of("checks begun") > begun).then_some(());
    world.until("a runner begins the check", STEP_TIMEOUT, has_begun).await?;
    Ok(outcome)
}

async fn wait_for_outcome(world: &mut World, landing: impl Fn() -> Option<Outcome>) -> Result<Outcome, Failure> {
    world.until("the check ends", STEP_TIMEOUT, |_| landing()).await
}

pub(super) async fn wait_until_committed(
    world: &mut World,
    landing: impl Fn() -> Option<Outcome>,
) -> Result<(), Failure> {
    let refused = |refusal| Failure::Unexpected(format!("a checked landing is refused: {refusal}"));
    let intent = wait_for_outcome(world, landing).await?.map_err(refused)?;
    let is_done = |world: &World| is_committed(&world.context, intent).then_some(());
    world.until("the checked landing is committed", STEP_TIMEOUT, is_done).await
}
