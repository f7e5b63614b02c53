//! Compares the cost of deciding with the cost of checking signatures, for one landing by the
//! quorum from FREEZE to COMMIT. One run measures `decide` and `evolve` of the four commands, and
//! the Ed25519 verifications of the same commands. The ratio must be below 1.

use std::hint::black_box;
use std::time::{Duration, Instant};

use criterion::{BatchSize, Criterion};
use redlatch_journal::{Authority, Command, admit, decide, evolve};
use redlatch_types::command::RawCommand;
use redlatch_types::records::{CommandHeader, QuorumDecision, SentinelVerdict, VerifierVote};
use redlatch_types::sign::{forget_valid_signatures, preimage, verify};
use redlatch_types::{Canonical, Envelope, PublicKey, Record, Signature};
use world::*;

#[path = "../../../tests/kit/src/journal/mod.rs"]
mod world;

/// Rounds of the comparison.
const ROUNDS: u32 = 2_000;

/// A command with the state before it.
struct RecordedCommand {
    before: Authority,
    command: Command,
}

/// A signature with its key and message.
struct Signed {
    key: PublicKey,
    message: Vec<u8>,
    signature: Signature,
}

impl Signed {
    fn of<T: Record>(envelope: &Envelope) -> Signed {
        Signed {
            key: envelope.key,
            message: preimage(T::TYPE, &envelope.scope, &envelope.digest()),
            signature: envelope.signature,
        }
    }
}

/// The four commands of a landing with the states before them, and all their signatures.
fn landing() -> (Vec<RecordedCommand>, Vec<Signed>) {
    let mut world = World::new();
    let proposal = world.proposal("agent", MAIN, 0, 1);
    let freeze = world.freeze_command(AGENT, "agent", &proposal);
    let mut steps = Vec::new();
    let mut signed = Vec::new();
    step(&mut world, &freeze, &mut steps);
    let digest = *world.state.authority.intents.keys().next().expect("frozen");
    let given = world.authorization(digest, &approvals());
    signed.push(Signed::of::<SentinelVerdict>(&given.green));
    signed.extend(given.votes.iter().map(Signed::of::<VerifierVote>));
    signed.push(Signed::of::<QuorumDecision>(&given.decision));
    if let RawCommand::FreezeIntent { envelope, .. } = &freeze {
        signed.push(Signed::of::<CommandHeader>(envelope));
    }
    step(&mut world, &RawCommand::Authorize(Box::new(given)), &mut steps);
    let prepare = next(&world);
    step(&mut world, &prepare, &mut steps);
    let commit = next(&world);
    step(&mut world, &commit, &mut steps);
    (steps, signed)
}

fn step(world: &mut World, command: &RawCommand, steps: &mut Vec<RecordedCommand>) {
    let mut before = world.state.authority.clone();
    // An entry starts with an empty set.
    before.stepped.clear();
    let bytes = command.to_canonical();
    let command_admitted = admit(&bytes).expect("signed by those who may");
    world.ok(command.clone());
    steps.push(RecordedCommand { before, command: command_admitted });
}

/// The next command for the landing's current step.
fn next(world: &World) -> RawCommand {
    use redlatch_journal::authority::IntentStage;
    let (digest, live) = world.state.authority.intents.iter().next().expect("live");
    match &live.stage {
        IntentStage::Authorized(permit) => {
            RawCommand::Prepare { intent_digest: *digest, capability_id: permit.capability.id() }
        }
        IntentStage::InTransaction(id) => RawCommand::Commit(*id),
        IntentStage::Frozen => panic!("it is authorized"),
    }
}

fn decided(mut states: Vec<Authority>, steps: &[RecordedCommand]) -> Vec<Authority> {
    for (state, step) in states.iter_mut().zip(steps) {
        let outcome = decide(state, &step.command);
        assert!(outcome.reply.is_ok(), "{:?}", outcome.reply);
        for event in &outcome.events {
            evolve(state, event);
        }
    }
    states
}

fn states(steps: &[RecordedCommand]) -> Vec<Authority> {
    steps.iter().map(|step| step.before.clone()).collect()
}

fn verified(signed: &[Signed]) {
    forget_valid_signatures();
    for it in signed {
        black_box(verify(&it.key, &it.message, &it.signature)).expect("they hold");
    }
}

/// Time of deciding divided by time of verifying. The two alternate, so that noise on the machine
/// affects both.
fn ratio(steps: &[RecordedCommand], signed: &[Signed]) -> f64 {
    let (mut deciding, mut verifying) = (Duration::ZERO, Duration::ZERO);
    for _ in 0..ROUNDS {
        let ready = states(steps);
        let begun = Instant::now();
        let after = black_box(decided(ready, steps));
        deciding += begun.elapsed();
        drop(after);
        let begun = Instant::now();
        verified(signed);
        verifying += begun.elapsed();
    }
    deciding.as_secs_f64() / verifying.as_secs_f64()
}

fn main() {
    let (steps, signed) = landing();
    let mut criterion = Criterion::default().configure_from_args();
    criterion.bench_function("decide and evolve: a landing by the quorum", |it| {
        it.iter_batched(|| states(&steps), |ready| decided(ready, &steps), BatchSize::SmallInput);
    });
    let name = format!("verify: its {} Ed25519 signatures", signed.len());
    criterion.bench_function(&name, |it| it.iter(|| verified(&signed)));
    criterion.final_summary();
    println!("decide and evolve cost {:.2} times its signatures", ratio(&steps, &signed));
}
