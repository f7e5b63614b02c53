//! Random sequences of commands, with checks after every command.
//!
//! A step is three random numbers. They select something that exists in the current state, so most
//! steps are useful. The others are refused and must change nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};
use redlatch_journal::authority::IntentStage;
use redlatch_journal::planted::Bug;
use redlatch_journal::{EntryId, State};
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

/// A step: the kind of its command, and two numbers that select what the command is about.
type CommandChoice = (u8, u8, u8);

/// The world and the ids that the steps have created.
struct RandomRun {
    world: World,
    outbox: Outbox,
    intents: Vec<IntentDigest>,
    capabilities: BTreeMap<IntentDigest, CapabilityId>,
    transactions: Vec<TransactionId>,
    latches: Vec<LatchNumber>,
    stops: Vec<TransactionId>,
    sent_commands: Vec<RawCommand>,
}

fn pick<T: Clone>(items: &[T], n: u8) -> Option<T> {
    (!items.is_empty()).then(|| items[usize::from(n) % items.len()].clone())
}

impl RandomRun {
    fn new() -> RandomRun {
        RandomRun {
            world: World::new(),
            outbox: Outbox::new(),
            intents: Vec::new(),
            capabilities: BTreeMap::new(),
            transactions: Vec::new(),
            latches: Vec::new(),
            stops: Vec::new(),
            sent_commands: Vec::new(),
        }
    }

    /// The command of a step. `None` if the state has nothing for it.
    fn command(&mut self, (kind, a, b): CommandChoice) -> Option<RawCommand> {
        let reference = ["refs/heads/a", "refs/heads/b"][usize::from(a % 2)];
        match kind % 16 {
            0 => {
                let proposal = self.world.proposal("agent", reference, NO_COMMIT, b.max(1));
                Some(self.world.freeze_command(AGENT, "agent", &proposal))
            }
            1 => self.authorization(a, b),
            2 => {
                let intent = pick(&self.intents, a)?;
                let capability = *self.capabilities.get(&intent)?;
                Some(RawCommand::Prepare { intent_digest: intent, capability_id: capability })
            }
            3 => Some(RawCommand::Commit(pick(&self.transactions, a)?)),
            4 => {
                let reasons =
                    [AbortReason::Expired, AbortReason::RedLatched, AbortReason::Frozen, AbortReason::EpochFenced];
                let id = pick(&self.transactions, a)?;
                Some(RawCommand::Abort { transaction_id: id, reason: pick(&reasons, b)? })
            }
            5 => {
                let id = pick(&self.transactions, a)?;
                self.world.state.authority.transactions.get(&id)?;
                Some(self.world.claim(id, self.marker(&id)?))
            }
            6 => {
                let id = pick(&self.transactions, a)?;
                self.world.state.authority.transactions.get(&id)?;
                let outcome = pick(OutcomeKind::ALL, b)?;
                Some(self.world.outcome(id, self.marker(&id)?, outcome, b))
            }
            7 => {
                let scopes = [
                    RedScope::Everything,
                    RedScope::Subject(id("agent")),
                    RedScope::Subject(id("nobody")),
                    RedScope::ActionClass(ActionClass::ReleasePromote),
                ];
                let scope = pick(&scopes, a)?;
                let scope = match pick(&self.intents, b) {
                    Some(intent) if a % 5 == 4 => RedScope::Intent(intent),
                    _ => scope,
                };
                Some(self.outbox.red(&self.world, &scope))
            }
            8 => {
                let latch = pick(&self.latches, a)?;
                self.world.state.authority.latches.get(&latch)?;
                let attempt = self.world.attempt(latch);
                Some(RawCommand::StoreSafetyIntent(Box::new(attempt)))
            }
            9 => {
                let latch = pick(&self.latches, a)?;
                let stored = self.world.state.authority.latches.get(&latch)?;
                let attempt = stored.attempt.as_ref()?.intent.clone();
                Some(self.world.capability_command(&attempt, ACTUATOR))
            }
            10 => Some(RawCommand::ClaimSafety(pick(&self.stops, a)?)),
            11 => Some(RawCommand::FinishSafety(pick(&self.stops, a)?)),
            12 => Some(self.world.ack(pick(&self.latches, a)?, u64::from(b % 4))),
            13 => {
                let ahead = [1_000, MINUTE, 5 * MINUTE, 61 * MINUTE][usize::from(a % 4)];
                let time = self.world.now() + ahead;
                let readings = self.world.readings(&[(1, time), (2, time)]);
                let number = self.world.state.authority.clock.tick.next();
                Some(RawCommand::Tick { tick: number, readings })
            }
            14 => pick(&self.sent_commands, a),
            _ => Some(RawCommand::Checkpoint),
        }
    }

    fn marker(&self, id: &TransactionId) -> Option<MarkerNumber> {
        self.world.events.iter().find_map(|event| match event {
            Event::Committed { marker } if marker.transaction_id == *id => Some(marker.marker),
            _ => None,
        })
    }

    fn authorization(&mut self, a: u8, b: u8) -> Option<RawCommand> {
        let intent = pick(&self.intents, a)?;
        self.world.state.authority.intents.get(&intent)?;
        let votes: Vec<_> = match b % 4 {
            0 => approvals()[..2].to_vec(),
            _ => approvals(),
        };
        let authorization = self.world.authorization(intent, &votes);
        Some(RawCommand::Authorize(Box::new(authorization)))
    }

    /// Applies a step, remembers its result, and checks the rules.
    fn step(&mut self, step: CommandChoice) {
        let Some(command) = self.command(step) else {
            return;
        };
        let before = self.world.state.authority.clone();
        let outcome = self.world.apply(command.clone());
        if outcome.reply.is_err() {
            let mut after = self.world.state.authority.clone();
            after.audits = before.audits.clone();
            after.stepped = before.stepped.clone();
            let withheld = matches!(outcome.events[..], [Event::EffectWithheld { .. }]);
            assert!(withheld || after == before, "a refusal must not change the state");
        }
        self.sent_commands.push(command);
        for event in &outcome.events {
            self.remember(event);
        }
        match outcome.reply {
            Ok(Acceptance::Latched(numbers)) => self.latches.extend(numbers),
            Ok(Acceptance::Authorized(capability)) => {
                if let Some(Event::Authorized { authorization: body }) = outcome.events.first() {
                    let intent = body.decision.binding.intent_digest;
                    self.capabilities.insert(intent, capability);
                }
            }
            _ => {}
        }
        assert_nothing_positive_in_a_stopped_scope(&before, &outcome.events);
    }

    fn remember(&mut self, event: &Event) {
        match event {
            Event::Frozen { digest, .. } => self.intents.push(*digest),
            Event::Prepared { transaction_id: id, .. } => self.transactions.push(*id),
            Event::SafetyPrepared { transaction_id: id, .. } => self.stops.push(*id),
            _ => {}
        }
    }
}

/// Checks the rules for a whole history.
fn check_history(world: &World) {
    let mut markers = BTreeSet::new();
    let mut decided = BTreeSet::new();
    let mut claimed = BTreeSet::new();
    let mut epoch = AutonomyEpoch(0);
    for event in &world.events {
        match event {
            Event::Committed { marker } => assert!(markers.insert(marker.marker)),
            Event::SafetyCommitted { marker } => assert!(markers.insert(marker.marker)),
            Event::Authorized { authorization: body } => {
                assert!(decided.insert(body.decision.binding.intent_digest), "an intent is decided twice");
            }
            Event::LatchCommitting { latch, .. } => assert!(claimed.insert(*latch), "a latch is claimed twice"),
            Event::EpochPublished { record: next } => {
                assert!(next.autonomy_epoch > epoch);
                epoch = next.autonomy_epoch;
            }
            _ => {}
        }
    }
    let numbers: Vec<u64> = markers.iter().map(|m| m.0).collect();
    assert!(numbers.iter().zip(1..).all(|(m, n)| *m == n), "the marker numbers must have no gap: {numbers:?}");
    for intent in world.state.authority.intents.values() {
        if let IntentStage::InTransaction(id) = &intent.stage {
            assert!(world.state.authority.transactions.contains_key(id));
        }
    }
}

/// Runs the steps and checks everything.
fn run_steps(steps: Vec<CommandChoice>) {
    let mut run = RandomRun::new();
    for step in steps {
        run.step(step);
    }
    let world = &run.world;
    check_history(world);
    assert_replays(world);

    let mut again = State::new();
    for (entry, index) in world.entries.iter().zip(1..) {
        let entry_id = EntryId { term: 1, leader: 1, index };
        again.apply(entry_id, entry);
    }
    assert_eq!(again.digest(), world.state.digest());
}

fn steps() -> impl Strategy<Value = Vec<CommandChoice>> {
    proptest::collection::vec(any::<CommandChoice>(), 1..120)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, ..ProptestConfig::default() })]

    /// Refusals change nothing, stops take effect, and the leaves rebuild the same state.
    #[test]
    fn random_commands_keep_every_rule_and_replay_to_the_same_state(steps in steps()) {
        run_steps(steps);
    }
}

/// The random numbers have a fixed seed, so that the test finds the bugs in every run.
#[test]
fn random_orders_notice_planted_bugs() {
    for bug in [Bug::FreezeUnseen, Bug::DecidedTwice] {
        let mut runner = TestRunner::new_with_rng(
            ProptestConfig { cases: 400, max_shrink_iters: 0, failure_persistence: None, ..ProptestConfig::default() },
            TestRng::deterministic_rng(RngAlgorithm::ChaCha),
        );
        let planted = bug.plant();
        let outcome = runner.run(&steps(), |steps| {
            let result = catch_unwind(AssertUnwindSafe(|| run_steps(steps)));
            result.map_err(|_| TestCaseError::fail("noticed"))
        });
        drop(planted);
        assert!(outcome.is_err(), "no sequence noticed {}", bug.name());
    }
}
