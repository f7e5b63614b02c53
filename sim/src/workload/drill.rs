//! The workload of the scenario `all_workloads`. An officer raises REDs in the middle of the work of [`Careless`]
//! parties, and persons reset the stops. This *drill* is unrelated to the product's drill on a scratch branch.
//!
//! A *move* is one command of a party, and a *turn* is one chance to make a move. An *aim* tells the officer which REDs
//! to raise directly before or after one kind of move. Each round of the drill goes like this:
//!
//! ```text
//!   random moves ─▶ RED, the move that it aims at, RED ─▶ random moves under the stop ─▶ reset ─▶ …
//! ```
//!
//! The officer uses each of [`AIMS`] once, as soon as its kind of move comes up at random. In some rounds, the officer
//! also raises the REDs of a random aim around an unrelated move.

use std::time::Duration;

use redlatch_base::world::sleep;
use redlatch_journal::Authority;
use redlatch_types::Digest;
use redlatch_types::command::RawCommand;
use redlatch_types::records::RedScope;

use super::careless::{Careless, Move, PRINCIPAL};
use super::{Workload, activate, sign_and_deliver_red};
use crate::goals::NextStep;
use crate::goals::terms::{find_grant, restoration};
use crate::human_decisions::LANDS;
use crate::organism::Outbox;
use crate::seed::Rng;
use crate::trace::Who;
use crate::world::World;

/// A kind of move, the scopes of the REDs directly before it, and of those directly after it.
///
/// Spaces separate the scopes. Three words have a special meaning: `mission` is the latest mission, and `intent` is a
/// prepared intent. `rollback` stops the landing of the open release's commit, and orders its rollback.
type Aim = (&'static str, &'static str, &'static str);

const AIMS: [Aim; 37] = [
    ("request", "repository:repo", ""),
    ("check", "subject:runner", ""),
    ("check", "", "subject:runner"),
    ("land freeze", "subject:runner", ""),
    ("land approve", "", "subject:colleague"),
    ("land authorize", "everything", ""),
    ("land prepare", "action:land", ""),
    ("land commit", "intent", ""),
    ("land claim", "subject:gate", ""),
    ("external_effect approve", "subject:colleague", ""),
    ("external_effect authorize", "subject:agent-6", ""),
    ("external_effect prepare", "action:external_effect", ""),
    ("external_effect commit", "repository:ops", ""),
    ("external_effect claim", "subject:effector", ""),
    ("subject_change activate", "subject:agent-5", ""),
    ("mission", "subject:person subject:colleague subject:manager", ""),
    ("confirm", "subject:person", ""),
    ("confirm", "mission", "subject:person"),
    ("confirm", "repository:repo", "subject:runner"),
    ("judge", "subject:person", ""),
    ("judge", "mission", "subject:person"),
    ("prove", "subject:runner", ""),
    ("prove", "repository:repo", ""),
    ("prove", "subject:agent-6", ""),
    ("start", "subject:agent-2", ""),
    ("deliver", "subject:agent-1", ""),
    ("review", "subject:agent-4", ""),
    ("review", "", "subject:agent-4"),
    ("gate", "action:release_promote", ""),
    ("gate", "", "subject:runner"),
    ("verdict", "subject:agent-4", ""),
    ("verdict", "", "subject:agent-4"),
    ("release_promote freeze", "rollback", ""),
    ("release_promote authorize", "mission", ""),
    ("release_promote prepare", "subject:runner", ""),
    ("release_promote commit", "repository:repo", ""),
    ("release_promote claim", "repository:ops", ""),
];

/// The percentage of rounds in which a move without an aim gets the REDs of a random aim.
const RANDOM_PERCENT: u64 = 20;
/// How many turns the parties get under a complete stop, before the reset is proposed.
const TURNS: u64 = 15;
/// The operator changes the organism once in this many rounds, after the round's reset.
const RESETS_PER_CHANGE: u64 = 4;
/// Number of turns that such a change gets after its freeze.
const CHANGE_STEPS: u64 = 6;
const TURN_PAUSE: Duration = Duration::from_millis(5);
/// An additional pause between two turns while a stop is not complete.
const STOP_PAUSE: Duration = Duration::from_millis(80);

struct Drill {
    load: Workload,
    outbox: Outbox,
    rng: Rng,
    /// The aims that are not used yet.
    aims: Vec<Aim>,
    /// The kind of the move around which the last REDs were raised. Cleared before the reset.
    raced: String,
}

impl Workload {
    /// Starts the drill. The counter `drills` rises when every aim is used, every stop is reset, and the last mission has
    /// ended.
    pub(crate) fn for_drill(world: &World) -> Workload {
        let load = Workload::idle(world);
        load.start_pulses(world);
        load.start_actuator(world);
        let drill = Drill {
            load: load.clone(),
            outbox: load.stage.organism.outbox(),
            rng: load.rng("drill"),
            aims: AIMS.into(),
            raced: String::new(),
        };
        world.spawn(drill.run());
        load
    }
}

impl Drill {
    async fn run(mut self) {
        activate(self.load.clone()).await;
        let (load, rng) = (self.load.clone(), self.rng.clone());
        let prepare = |state: &Authority| {
            let change = careless(&load, state, &mut rng.clone()).map(|it| it.preparation());
            // The outer `None` means that the genesis is not applied yet, and the inner that nothing is left to
            // prepare.
            change.map_or(NextStep::Wait, |it| it.map_or(NextStep::Done, NextStep::Change))
        };
        load.change_until_done(prepare, &mut self.rng).await;
        for round in 1.. {
            self.work_until_red().await;
            // The parties keep working while the stops are carried out, and for some turns afterwards.
            while self.holds(|it| it.pending_latches().next().is_some()) {
                self.turn(|it| it.any_move()).await;
                sleep(STOP_PAUSE).await;
            }
            for _ in 0..TURNS {
                self.turn(|it| it.any_move()).await;
            }
            self.raced.clear();
            // `grounds` has the stops that persons have not reset yet.
            while self.holds(|it| !it.stops.is_empty()) {
                self.turn(|it| it.reset().or_else(|| govern(it))).await;
            }
            load.count("resets");
            if self.aims.is_empty() {
                break;
            }
            if round % RESETS_PER_CHANGE == 0 {
                match round / RESETS_PER_CHANGE % 3 {
                    0 => self.turn(|it| it.propose_protection()).await,
                    _ => self.turn(|it| it.propose_admission()).await,
                }
                for _ in 0..CHANGE_STEPS {
                    self.turn(govern).await;
                }
            }
        }
        while self.holds(|it| it.missions.iter().any(|it| !it.live.is_empty())) {
            self.turn(|it| it.any_move()).await;
        }
        // Restore this agent's grant, because `settle` ends the scenario with a proposal of this agent.
        let restore = |state: &Authority| {
            let grant = state.governance.as_ref().and_then(|it| find_grant(it, PRINCIPAL));
            grant.map_or(NextStep::Wait, |it| restoration(it, LANDS))
        };
        load.change_until_done(restore, &mut self.rng).await;
        load.count("drills");
    }

    /// Whether the condition holds in the leader's state. Also true while no node leads, so that the caller keeps
    /// waiting.
    fn holds(&self, condition: fn(&Authority) -> bool) -> bool {
        self.load.read_state(|it| Some(condition(it))) != Some(false)
    }

    /// Sends the move that `choose` picks. It skips a move for whose kind an aim is still unused, to save that move for
    /// the aim's own round. The exception is the kind around which this round's REDs were raised.
    async fn turn(&mut self, choose: fn(&mut Careless<'_>) -> Option<Move>) {
        if let Some((kind, command)) = self.choose(choose).await
            && (kind == self.raced || self.aims.iter().all(|(aimed_kind, ..)| *aimed_kind != kind))
        {
            self.send(&kind, command).await;
        }
    }

    async fn choose<T>(&mut self, choose: impl Fn(&mut Careless<'_>) -> Option<T>) -> Option<T> {
        sleep(TURN_PAUSE).await;
        let (load, rng) = (&self.load, &mut self.rng);
        load.read_state(|state| choose(&mut careless(load, state, rng)?))
    }

    async fn send(&self, kind: &str, command: RawCommand) {
        self.load.stage.note(Who::World, format_args!("tries: {kind}"));
        let answer = self.load.propose_until_answered(command).await;
        self.load.count(answer.map_or("refused", |_| "accepted"));
    }

    /// Sends random moves, until at least one RED has been raised directly before or after a move.
    async fn work_until_red(&mut self) {
        let (mut reds, is_random) = (0, self.rng.percent(RANDOM_PERCENT));
        while reds == 0 {
            let Some((kind, command)) = self.choose(|it| it.any_move()).await else {
                continue;
            };
            let (_, before, after) = match self.aims.iter().position(|it| it.0 == kind) {
                Some(aim) => self.aims.remove(aim),
                None if is_random => self.rng.one_of(&AIMS).unwrap_or_default(),
                // The default aim has no scopes, so the move is sent without a RED.
                None => Aim::default(),
            };
            reds += self.raise(before).await;
            self.send(&kind, command).await;
            reds += self.raise(after).await;
            self.raced = kind;
        }
    }

    /// Raises one RED for each word of `scopes`, and waits for its latch. A word is skipped if its target, such as a
    /// mission, does not exist at this moment. Returns the number of REDs that were raised.
    async fn raise(&mut self, scopes: &str) -> u64 {
        let mut raised = 0;
        for word in scopes.split_whitespace() {
            let (load, rng) = (&self.load, &mut self.rng);
            let find = |state: &Authority| Some(scope(word, &careless(load, state, rng)?));
            let Some((scope, plan)) = load.wait_for(find).await else {
                continue;
            };
            self.outbox.rollback_plan = plan;
            sign_and_deliver_red(load, &mut self.outbox, scope, None, rng).await;
            raised += 1;
        }
        raised
    }
}

/// The next step of a reset, or of another change of the organism.
fn govern(parties: &mut Careless<'_>) -> Option<Move> {
    parties.advance_intent(|it| !it.is_operational())
}

fn careless<'a>(load: &'a Workload, state: &'a Authority, rng: &'a mut Rng) -> Option<Careless<'a>> {
    Some(Careless { organism: &load.stage.organism, state, governance: state.governance.as_ref()?, rng })
}

/// Returns the scope for a word of an aim, and the rollback plan if the RED undoes a landing. `None` if the state has
/// nothing that the word could name.
fn scope(word: &str, parties: &Careless<'_>) -> Option<(RedScope, Option<Digest>)> {
    let state = parties.state;
    let scope = match word {
        "mission" => RedScope::Mission(state.missions.as_ref()?.last.id()),
        "intent" => RedScope::Intent(state.prepared_transactions().next()?.intent.digest()),
        "rollback" => {
            let landing = parties.released_landing()?;
            let plan = landing.rollback.digest(&landing.payload);
            return Some((RedScope::Intent(landing.digest()), Some(plan)));
        }
        _ => word.parse().expect("an aim names a scope"),
    };
    Some((scope, None))
}
