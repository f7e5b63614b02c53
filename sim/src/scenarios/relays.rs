//! The scenario `late_pushes`: two relays land changes on a forge. The scenario delays their pushes, so a push can
//! arrive after its relay has given up or was killed. A push that arrives after a stop must not move the ref.
//!
//! Both relays run in the party `GATE`, in place of the git hooks. Commits are plain numbers here.

use std::time::Duration;

use redlatch_types::records::{ActionPayload, ActionProposal, OutcomeKind, RedScope, RollbackPlan, Text};
use redlatch_types::{Bytes, IntentDigest};

use super::gates::{undo_landing, wait_until_gate_is_idle, wait_until_landed};
use super::organism::{FREE_AGENT, STEP_TIMEOUT, raise, run_outside, subject, wait_for_complete_stops};
use super::parties::begin;
use crate::forge::SimForge;

use crate::organism::GATE;
use crate::workload::Workload;
use crate::world::{Failure, World};

/// The agent that a RED stops while its push is underway.
const STOPPED_AGENT: u64 = 2;
/// The agent whose landing is undone.
const UNDONE_AGENT: u64 = 3;
/// How many landings have pushes with random delays.
const DELAYED_LANDINGS: u8 = 4;
/// A delay of a push that is longer than a stop takes to complete.
const VERY_LATE: Duration = Duration::from_secs(25);

pub(super) async fn late_pushes(world: &mut World) -> Result<Workload, Failure> {
    let forge = SimForge::new(&world.context, false);
    // The first access creates the forge's state. The gate's party then starts relays.
    forge.with(|it| it.delays.clear());
    let (parties, load) = begin(world).await?;
    wait_until_gate_is_idle(world).await?;
    let mut rng = world.seed.rng("delays");
    // Landings with delayed pushes succeed, even if the relays are killed meanwhile.
    for number in 0..DELAYED_LANDINGS {
        let delays = [0; 2].map(|_| Duration::from_millis(500 + rng.below(8_000)));
        let intent = begin_push(world, &load, FREE_AGENT, number, number + 1, &delays).await?;
        if rng.below(2) == 0 {
            world.run(Duration::from_millis(rng.below(5_000))).await?;
            parties.kill(GATE);
            parties.start(GATE);
        }
        wait_until_landed(world, intent).await?;
        wait_until_reported(world, intent, OutcomeKind::Done).await?;
    }

    // The last landing has left the branch at the commit with this number.
    let tip = DELAYED_LANDINGS;
    let stopped_commit = 100;
    let undone_commit = 101;

    // A push arrives only after its stop is complete, as do all its repeats.
    let stopped = begin_push(world, &load, STOPPED_AGENT, tip, stopped_commit, &[VERY_LATE; 8]).await?;
    raise(world, RedScope::Subject(subject(STOPPED_AGENT)), "red").await?;
    wait_for_complete_stops(world, 1).await?;
    wait_until_reported(world, stopped, OutcomeKind::Failed).await?;
    world.run(VERY_LATE).await?;
    forge.deliver();

    // The branch has not moved. Another landing succeeds, and the second stop of the run undoes it.
    let undone = begin_push(world, &load, UNDONE_AGENT, tip, undone_commit, &[Duration::from_secs(1)]).await?;
    wait_until_reported(world, undone, OutcomeKind::Done).await?;
    undo_landing(world, undone, 2).await?;
    wait_until_gate_is_idle(world).await?;
    Ok(load)
}

/// Has an agent propose to move `main` from commit number `old` to commit number `new`. Number 0 means that the branch
/// does not exist yet. The next pushes take as long as `delays` says. Returns the intent once a push is underway.
async fn begin_push(
    world: &mut World,
    load: &Workload,
    agent: u64,
    old: u8,
    new: u8,
    delays: &[Duration],
) -> Result<IntentDigest, Failure> {
    let refs = world.context.refs.clone();
    refs.with_forge(|it| it.delays = delays.to_vec());
    // The proposal must name the branch's current version. Each reported outcome has raised that version by one.
    let version = world.context.observed().journal.reported.len() as u64;
    let change = move |proposal: &mut ActionProposal| {
        (proposal.rollback, proposal.expected_store_version) = (RollbackPlan::Revert, version);
        if let ActionPayload::Land(land) = &mut proposal.payload {
            land.resource.reference = Text::lossy("refs/heads/main");
            land.old = commit_id(old);
            land.new = commit_id(new);
        }
    };
    let (agent_load, mut rng) = (load.clone(), world.seed.rng(&format!("landing {new}")));
    let frozen = run_outside(world, async move { agent_load.freeze_changed(agent, change, &mut rng).await });
    let intent = world.until("the landing is frozen", STEP_TIMEOUT, |_| frozen()).await?;
    let intent = intent.map_err(|refusal| Failure::Unexpected(format!("a landing is refused: {refusal}")))?;
    // Each push uses up one of the delays.
    let is_underway = |_: &World| refs.with_forge(|it| it.delays.len() < delays.len()).then_some(intent);
    world.until("a push is underway", STEP_TIMEOUT, is_underway).await
}

/// The id of a commit is its number, repeated 20 times. Number 0 has the empty id.
fn commit_id(number: u8) -> Bytes {
    Bytes(if number == 0 { Vec::new() } else { vec![number; 20] })
}

pub(super) async fn wait_until_reported(
    world: &mut World,
    intent: IntentDigest,
    outcome: OutcomeKind,
) -> Result<(), Failure> {
    let is_reported = |world: &World| {
        let observed = world.context.observed();
        observed
            .journal
            .reported
            .values()
            .any(|report| (report.intent, report.outcome) == (intent, outcome))
            .then_some(())
    };
    world.until(&format!("the gate reports {outcome}"), STEP_TIMEOUT, is_reported).await
}
