//! Landings need a named check, while its runner and the leader die, and a RED comes.

use std::time::Duration;

use redlatch_base::world::JoinHandle;
use redlatch_types::records::{AuthorityVariant, RedScope};
use redlatch_types::{Digest, IntentDigest, Refusal};

use super::organism::{FREE_AGENT, START_TIMEOUT, is_committed, raise, run_outside, subject, wait_until_ready};
use super::{expect, first_leader};
use crate::faults::Fault;
use crate::liveness::settle;
use crate::parties::Parties;
use crate::party_faults::all_parties;
use crate::workload::{Candidate, Counts, Workload};
use crate::world::{Failure, World};

/// How long a step may take. It includes the lease of a dead runner.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(90);
/// The agent that a RED stops.
const STOPPED_AGENT: u64 = 2;

type Outcome = Result<IntentDigest, Refusal>;

/// One check for each fault, and for each way in which a check can end.
pub(super) async fn checks(world: &mut World) -> Result<Counts, Failure> {
    let (_, load) = start_with_check(world).await?;
    let runner = start_runner(world, &load, "first runner").await?;
    let landing = begin(world, &load, FREE_AGENT, Candidate::Good).await?;
    runner.abort();
    let _runner = start_runner(world, &load, "second runner").await?;
    wait_until_committed(world, landing).await?;

    let leader = first_leader(world).await?;
    let landing = begin(world, &load, FREE_AGENT, Candidate::Good).await?;
    world.apply_fault(Fault::Kill(leader));
    wait_until_committed(world, landing).await?;

    let landing = begin(world, &load, FREE_AGENT, Candidate::Broken).await?;
    let outcome = end(world, landing).await?;
    expect(outcome == Err(Refusal::CheckMissing), || format!("after a failed check: {outcome:?}"))?;

    for candidate in [Candidate::Redefining, Candidate::Weakening] {
        let landing = begin(world, &load, FREE_AGENT, candidate).await?;
        let outcome = end(world, landing).await?;
        let variant = outcome.ok().and_then(|it| world.stage.history().journal.variants.get(&it).copied());
        expect(variant == Some(AuthorityVariant::Human), || {
            format!("after a {candidate:?} commit: {outcome:?}, {variant:?}")
        })?;
    }

    let ended_early = load.counts().of("checks ended early");
    let landing = begin(world, &load, STOPPED_AGENT, Candidate::Good).await?;
    raise(world, RedScope::Subject(subject(STOPPED_AGENT)), "red").await?;
    let outcome = end(world, landing).await?;
    expect(outcome.is_err(), || "a stopped agent has frozen a landing".to_owned())?;
    let has_ended = |_: &World| (load.counts().of("checks ended early") > ended_early).then_some(());
    world.until("the runner ends the stopped check", STEP_TIMEOUT, has_ended).await?;

    settle(world, &load, &[leader]).await?;
    Ok(load.counts())
}

/// Starts all parties, and waits until people have decided the check.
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

pub(super) async fn start_runner(world: &mut World, load: &Workload, name: &str) -> Result<JoinHandle<()>, Failure> {
    let (load, instance) = (load.clone(), world.seed.rng(name).digest());
    let (sender, receiver) = std::sync::mpsc::channel();
    world.spawn(async move { drop(sender.send(load.start_runner(instance))) });
    world.until(name, STEP_TIMEOUT, |_| receiver.try_recv().ok()).await
}

/// An agent tries to land without the check, and then with it. Returns when a runner has begun the check.
async fn begin(
    world: &mut World,
    load: &Workload,
    agent: u64,
    candidate: Candidate,
) -> Result<impl Fn() -> Option<Outcome> + use<>, Failure> {
    let begun = load.counts().of("checks begun");
    let (own, mut rng) = (load.clone(), world.seed.rng(&format!("landing {begun}")));
    let outcome = run_outside(world, async move {
        let land = candidate.landing(&mut rng);
        // The invariant judges the answer.
        let _ = own.freeze_with(agent, &land, Digest::ZERO, &mut rng).await;
        let receipt = own.get_checked(agent, &land, &mut rng).await?;
        own.freeze_with(agent, &land, receipt, &mut rng).await
    });
    let has_begun = |_: &World| (load.counts().of("checks begun") > begun).then_some(());
    world.until("a runner begins the check", STEP_TIMEOUT, has_begun).await?;
    Ok(outcome)
}

async fn end(world: &mut World, landing: impl Fn() -> Option<Outcome>) -> Result<Outcome, Failure> {
    world.until("the check ends", STEP_TIMEOUT, |_| landing()).await
}

async fn wait_until_committed(world: &mut World, landing: impl Fn() -> Option<Outcome>) -> Result<(), Failure> {
    let refused = |it| Failure::Unexpected(format!("a checked landing is refused: {it}"));
    let intent = end(world, landing).await?.map_err(refused)?;
    let is_done = |world: &World| is_committed(&world.stage, intent).then_some(());
    world.until("the checked landing is committed", STEP_TIMEOUT, is_done).await
}
