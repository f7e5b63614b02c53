//! Scenarios in which verifiers, sentinel and actuator fail during decisions and stops, or restart with old images of
//! their disks.

use std::time::Duration;

use redlatch_types::records::RedScope;
use redlatch_types::{IntentDigest, VerifierId};

use super::gates::{wait_until_gate_is_idle, wait_until_landed};
use super::organism::{
    FREE_AGENT, QUIET_PERIOD, START_TIMEOUT, STEP_TIMEOUT, count_decisions, freeze, has_fact, is_committed, land,
    raise, subject, wait_for_complete_stops, wait_until_ready,
};
use super::play::{play, reach_final_goals};
use super::{Options, expect, first_leader};
use crate::faults::Fault;
use crate::observations::Fact;
use crate::organism::{AGENTS, SENTINEL, VERIFIERS};
use crate::parties::Parties;
use crate::party_faults::{Party, PartyFault, all_parties};
use crate::process::RunContext;
use crate::workload::{Plan, Workload};
use crate::world::{Failure, World};

/// How long everything that has begun may take after the faults have ended.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);

/// Starts all parties and waits until the quorum has its key.
pub(super) async fn begin(world: &mut World) -> Result<(Parties, Workload), Failure> {
    let parties = Parties::start_all(world);
    let load = Workload::idle(world);
    first_leader(world).await?;
    wait_until_ready(world, &parties, &all_parties(), START_TIMEOUT).await?;
    Ok((parties, load))
}

/// Plays the script with faults of parties and nodes, while agents propose changes and stops are ordered.
pub(super) async fn random_faults(world: &mut World, options: &Options) -> Result<Workload, Failure> {
    let (parties, load) = begin(world).await?;
    let plan = Plan { pause_ms: 2_500, ..Plan::default() };
    load.agents(world, plan);
    let stop_orders = play(world, &load, "organism_faults", options).await?;
    load.stop();
    world.repair();
    parties.repair();
    world.mark_faults_ended();
    wait_until_ready(world, &parties, &all_parties(), RECOVERY_TIMEOUT).await?;
    let all_accepted = |_: &World| stop_orders.iter().all(|it| it().is_some()).then_some(());
    world.until("every stop is raised", STEP_TIMEOUT, all_accepted).await?;
    world.until("every stop is complete", RECOVERY_TIMEOUT, |world| all_stops_complete(&world.context)).await?;
    reach_final_goals(world, &load).await?;
    let free_agent_landing = land(world, &parties, &load, FREE_AGENT, "last").await?;
    let landing_after_reset = land(world, &parties, &load, AGENTS, "last after a reset").await?;
    wait_until_landed(world, free_agent_landing).await?;
    wait_until_landed(world, landing_after_reset).await?;
    wait_until_gate_is_idle(world).await?;
    Ok(load)
}

/// Returns `Some` if every raised RED is latched, and every latched stop is complete and acknowledged.
fn all_stops_complete(context: &RunContext) -> Option<()> {
    let observed = context.observed();
    let count = |is_wanted: fn(&Fact) -> bool| observed.facts.values().filter(|fact| is_wanted(fact)).count();
    let latched = count(|fact| matches!(fact, Fact::Latched { .. }));
    let terminal = count(|fact| matches!(fact, Fact::Terminal(_)));
    let acknowledged = count(|fact| matches!(fact, Fact::Other("outbox_acknowledged")));
    let are_complete = latched >= observed.raised.len() && latched == terminal && latched == acknowledged;
    are_complete.then_some(())
}

/// Interrupts ballots at the worst moment: two verifiers have opened their votes and lose power before they
/// release their shares of the quorum's signature. The leader, whose coordinator asked them, is killed as well.
/// The votes stay valid. The verifiers generate new nonces for their shares, and the next coordinator completes the
/// ballot.
pub(super) async fn ballots_broken_off(world: &mut World) -> Result<Workload, Failure> {
    let (parties, load) = begin(world).await?;
    let mut rng = world.seed.rng("who is broken off");
    for purpose in ["first broken", "second broken", "third broken", "fourth broken"] {
        world.apply_fault(Fault::SlowNetwork(80));
        let intent = freeze(world, &load, FREE_AGENT, purpose, STEP_TIMEOUT).await?;
        let opened = world
            .until("two votes are opened", STEP_TIMEOUT, |world| {
                let opened = verifiers_with_open_vote(&world.context, intent);
                (opened.len() >= 2).then_some(opened)
            })
            .await?;
        let (leader, _) = world.until("a leader", STEP_TIMEOUT, World::leader).await?;
        opened.iter().for_each(|who| parties.kill(who));
        world.apply_fault(Fault::Kill(leader));
        world.apply_fault(Fault::SlowNetwork(5));
        let span = Duration::from_millis(rng.between(1, 1_500));
        world.run(span).await?;
        world.start(leader);
        parties.apply_fault(PartyFault::StartAll);
        let what = format!("the {purpose} ballot ends in a landing");
        let is_landed = |world: &World| is_committed(&world.context, intent).then_some(());
        world.until(&what, RECOVERY_TIMEOUT, is_landed).await?;
    }
    Ok(load)
}

/// Verifiers that have opened their vote on an intent and released no share of the quorum's signature.
fn verifiers_with_open_vote(context: &RunContext, intent: IntentDigest) -> Vec<Party> {
    let observed = context.observed();
    let is_open = |who: &Party| {
        let verifier: VerifierId = who.parse().expect("the name is valid");
        let ballots = observed.ballots.get(&(verifier, intent));
        let latest = ballots.and_then(|ballots| ballots.last());
        latest.is_some_and(|ballot| ballot.seal_list.is_some() && ballot.packages.is_empty())
    };
    let names = VERIFIERS.iter().map(|(name, _)| *name);
    names.filter(is_open).collect()
}

/// A verifier restarts with a disk image from before its latest boot. The other verifiers remember that boot.
/// The verifier must say so and never vote again, and the other three decide.
pub(super) async fn verifier_rolled_back(world: &mut World) -> Result<Workload, Failure> {
    let (parties, load) = begin(world).await?;
    let mut rng = world.seed.rng("who goes back");
    let names: Vec<Party> = VERIFIERS.iter().map(|(name, _)| *name).collect();
    let victim = rng.one_of(&names).unwrap_or(names[0]);
    let earlier_writes = parties.synced_writes(victim);
    parties.kill(victim);
    parties.start(victim);
    wait_until_ready(world, &parties, &[victim], STEP_TIMEOUT).await?;
    land(world, &parties, &load, FREE_AGENT, "before").await?;
    let ballots_before = count_stored_ballots(&world.context, victim);
    expect(ballots_before > 0, || format!("{victim} has stored no ballot"))?;
    parties.roll_back(victim, earlier_writes);
    parties.start(victim);
    expect_exit(world, &parties, victim, "rolled back").await?;
    land(world, &parties, &load, FREE_AGENT, "without it").await?;
    // It must refuse to run at every start.
    parties.start(victim);
    expect_exit(world, &parties, victim, "rolled back").await?;
    expect(count_stored_ballots(&world.context, victim) == ballots_before, || {
        format!("{victim} voted with an old disk image")
    })?;
    // Switch the verifier off, because an exited party fails the run.
    parties.kill(victim);
    Ok(load)
}

/// One verifier boots a second time. Then all four verifiers restart with disk images from before that boot, so only
/// the journal remembers the boot. The verifier must still notice the rollback, and refuse to run.
pub(super) async fn verifiers_rolled_back(world: &mut World) -> Result<Workload, Failure> {
    let (parties, load) = begin(world).await?;
    wait_for_leaves(world, "boot_counted", VERIFIERS.len()).await?;
    land(world, &parties, &load, FREE_AGENT, "before").await?;
    let mut rng = world.seed.rng("who is forgotten");
    let names: Vec<Party> = VERIFIERS.iter().map(|(name, _)| *name).collect();
    let victim = rng.one_of(&names).unwrap_or(names[0]);
    let earlier_writes: Vec<usize> = names.iter().map(|who| parties.synced_writes(who)).collect();
    parties.kill(victim);
    parties.start(victim);
    wait_until_ready(world, &parties, &[victim], STEP_TIMEOUT).await?;
    // The verifier can be ready before the journal has recorded its second boot. It waits for that only if it had
    // already learned that its first boot was recorded. So wait for the leaf here.
    wait_for_leaves(world, "boot_counted", VERIFIERS.len() + 1).await?;
    let ballots_before = count_stored_ballots(&world.context, victim);
    for (who, synced_writes) in names.iter().zip(earlier_writes) {
        parties.roll_back(who, synced_writes);
    }
    parties.apply_fault(PartyFault::StartAll);
    expect_exit(world, &parties, victim, "the journal remembers").await?;
    land(world, &parties, &load, FREE_AGENT, "without it").await?;
    expect(count_stored_ballots(&world.context, victim) == ballots_before, || {
        format!("{victim} voted with an old disk image")
    })?;
    // Switch the verifier off, because an exited party fails the run.
    parties.kill(victim);
    Ok(load)
}

/// Waits until the journal has at least `times` leaves of the kind that `word` names.
async fn wait_for_leaves(world: &mut World, word: &str, times: usize) -> Result<(), Failure> {
    let met = |world: &World| {
        let observed = world.context.observed();
        let is_wanted = |fact: &&Fact| matches!(fact, Fact::Other(it) if *it == word);
        (observed.facts.values().filter(is_wanted).count() >= times).then_some(())
    };
    let what = format!("the journal has {times} leaves {word}");
    world.until(&what, RECOVERY_TIMEOUT, met).await
}

/// Waits until the process exits by itself. `word` must be part of its reason.
async fn expect_exit(world: &mut World, parties: &Parties, who: Party, word: &str) -> Result<(), Failure> {
    let what = format!("{who} refuses to run");
    let reason = world.until(&what, STEP_TIMEOUT, |_| parties.exit(who)).await?;
    expect(reason.contains(word), || format!("{who} exited for another reason: {reason}"))
}

/// How many versions of its ballots a verifier's disk has stored.
fn count_stored_ballots(context: &RunContext, verifier: Party) -> usize {
    let observed = context.observed();
    let ballots = observed.ballots.iter();
    let own_ballots = ballots.filter(|((owner, _), _)| owner.as_str() == verifier);
    own_ballots.map(|(_, versions)| versions.len()).sum()
}

/// Whether a fact is the latch of a RED that stops everything.
pub(super) fn stops_everything(fact: &Fact) -> bool {
    matches!(fact, Fact::Latched { scopes, .. } if scopes.contains(&RedScope::Everything))
}

/// Waits for a RED that stops everything.
pub(super) async fn everything_is_stopped(world: &mut World) -> Result<(), Failure> {
    let everything = |world: &World| has_fact(&world.context, stops_everything).then_some(());
    world.until("everything is stopped", STEP_TIMEOUT, everything).await
}

/// The sentinel restarts with a disk image from before a RED that the journal and the actuator know. It
/// learns of the RED from them. Then it must stop everything, and sign no further GREEN.
pub(super) async fn sentinel_rolled_back(world: &mut World) -> Result<Workload, Failure> {
    let (parties, load) = begin(world).await?;
    land(world, &parties, &load, FREE_AGENT, "before").await?;
    let earlier_writes = parties.synced_writes(SENTINEL);
    world.mark_faults_ended();
    let scope = RedScope::Subject(subject(AGENTS));
    raise(world, scope, "red that is forgotten").await?;
    wait_for_complete_stops(world, 1).await?;
    parties.roll_back(SENTINEL, earlier_writes);
    parties.start(SENTINEL);
    everything_is_stopped(world).await?;
    let before = count_decisions(&world.context);
    let frozen = freeze(world, &load, FREE_AGENT, "afterwards", STEP_TIMEOUT).await?;
    world.run(QUIET_PERIOD).await?;
    let decided = count_decisions(&world.context) > before || is_committed(&world.context, frozen);
    expect(!decided, || "an intent was decided although the sentinel has an old disk image".to_owned())?;
    Ok(load)
}
