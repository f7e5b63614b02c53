//! The workload of the scenario `all_workloads`. An officer raises REDs in the middle of the work of
//! [`StopIgnoringParties`], and persons reset the stops. Each round goes like this:
//!
//! ```text
//!   random commands ─▶ RED, the planned command, RED ─▶ random commands under the stop ─▶ reset ─▶ …
//! ```
//!
//! The officer uses each of [`RED_PLANS`] once, as soon as its kind of command comes up at random. In some rounds, the
//! officer also raises the REDs of a random plan around an unrelated command.

use std::time::Duration;

use redlatch_base::world::sleep;
use redlatch_journal::Authority;
use redlatch_types::Digest;
use redlatch_types::command::RawCommand;
use redlatch_types::records::RedScope;

use super::stop_ignoring::{NamedCommand, PRINCIPAL, StopIgnoringParties};
use super::{Workload, activate, sign_and_deliver_red};
use crate::goals::NextStep;
use crate::goals::terms::{find_grant, restoration};
use crate::human_decisions::LANDS;
use crate::organism::Outbox;
use crate::seed::Rng;
use crate::trace::Who;
use crate::world::World;

/// A kind of command, the scopes of the REDs directly before it, and of those directly after it.
///
/// Spaces separate the scopes. Three words have a special meaning: `mission` is the latest mission, and `intent` is a
/// prepared intent. `rollback` stops the landing of the open release's commit, and orders its rollback.
type RedPlan = (&'static str, &'static str, &'static str);

const RED_PLANS: [RedPlan; 37] = [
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

/// The percentage of rounds in which a command without a plan gets the REDs of a random plan.
const RANDOM_PERCENT: u64 = 20;
/// How many commands the parties try under a complete stop, before the reset is proposed.
const TRIES_UNDER_STOP: u64 = 15;
/// The operator changes the organism once in this many rounds, after the round's reset.
const RESETS_PER_CHANGE: u64 = 4;
/// Number of commands that such a change gets after its freeze.
const CHANGE_STEPS: u64 = 6;
const COMMAND_PAUSE: Duration = Duration::from_millis(5);
/// An additional pause between two commands while a stop is not complete.
const STOP_PAUSE: Duration = Duration::from_millis(80);

struct RedExercise {
    load: Workload,
    outbox: Outbox,
    rng: Rng,
    unused_plans: Vec<RedPlan>,
    /// The kind of the command around which the last REDs were raised. Cleared before the reset.
    raced: String,
}

impl Workload {
    /// Starts this workload. The counter `drills` rises when every plan is used, every stop is reset, and the last
    /// mission has ended.
    pub(crate) fn for_all_workloads(world: &World) -> Workload {
        let load = Workload::idle(world);
        load.start_pulses(world);
        load.start_actuator(world);
        let exercise = RedExercise {
            load: load.clone(),
            outbox: load.context.organism.outbox(),
            rng: load.rng("drill"),
            unused_plans: RED_PLANS.into(),
            raced: String::new(),
        };
        world.spawn(exercise.run());
        load
    }
}

impl RedExercise {
    async fn run(mut self) {
        activate(self.load.clone()).await;
        let (load, rng) = (self.load.clone(), self.rng.clone());
        let prepare = |state: &Authority| {
            let change = parties_at(&load, state, &mut rng.clone()).map(|it| it.preparation());
            // The outer `None` means that the genesis is not applied yet, and the inner that nothing is left to
            // prepare.
            change.map_or(NextStep::Wait, |payload| payload.map_or(NextStep::Done, NextStep::Change))
        };
        load.change_until_done(prepare, &mut self.rng).await;
        for round in 1.. {
            self.work_until_red().await;
            // The parties keep working while the stops are carried out, and for a while afterwards.
            while self.holds(|state| state.pending_latches().next().is_some()) {
                self.send_chosen(|it| it.any_command()).await;
                sleep(STOP_PAUSE).await;
            }
            for _ in 0..TRIES_UNDER_STOP {
                self.send_chosen(|it| it.any_command()).await;
            }
            self.raced.clear();
            while self.holds(|it| !it.stops.is_empty()) {
                self.send_chosen(|parties| parties.reset().or_else(|| govern(parties))).await;
            }
            load.count("resets");
            if self.unused_plans.is_empty() {
                break;
            }
            if round % RESETS_PER_CHANGE == 0 {
                match round / RESETS_PER_CHANGE % 3 {
                    0 => self.send_chosen(|it| it.propose_protection()).await,
                    _ => self.send_chosen(|it| it.propose_admission()).await,
                }
                for _ in 0..CHANGE_STEPS {
                    self.send_chosen(govern).await;
                }
            }
        }
        while self.holds(|state| state.missions.iter().any(|missions| !missions.live.is_empty())) {
            self.send_chosen(|it| it.any_command()).await;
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

    /// Sends the command that `choose` picks. It skips a command whose kind still has an unused plan, to save it for
    /// that plan's round. The exception is the kind around which this round's REDs were raised.
    async fn send_chosen(&mut self, choose: fn(&mut StopIgnoringParties<'_>) -> Option<NamedCommand>) {
        if let Some((kind, command)) = self.choose(choose).await
            && (kind == self.raced || self.unused_plans.iter().all(|(planned_kind, ..)| *planned_kind != kind))
        {
            self.send(&kind, command).await;
        }
    }

    async fn choose<T>(&mut self, choose: impl Fn(&mut StopIgnoringParties<'_>) -> Option<T>) -> Option<T> {
        sleep(COMMAND_PAUSE).await;
        let (load, rng) = (&self.load, &mut self.rng);
        load.read_state(|state| choose(&mut parties_at(load, state, rng)?))
    }

    async fn send(&self, kind: &str, command: RawCommand) {
        self.load.context.note(Who::World, format_args!("tries: {kind}"));
        let answer = self.load.propose_until_answered(command).await;
        self.load.count(answer.map_or("refused", |_| "accepted"));
    }

    /// Sends random commands, until at least one RED has been raised directly before or after a command.
    async fn work_until_red(&mut self) {
        let (mut reds, is_random) = (0, self.rng.percent(RANDOM_PERCENT));
        while reds == 0 {
            let Some((kind, command)) = self.choose(|it| it.any_command()).await else {
                continue;
            };
            let (_, before, after) = match self.unused_plans.iter().position(|it| it.0 == kind) {
                Some(index) => self.unused_plans.remove(index),
                None if is_random => self.rng.one_of(&RED_PLANS).unwrap_or_default(),
                // The default plan has no scopes, so the command is sent without a RED.
                None => RedPlan::default(),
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
            let find = |state: &Authority| Some(scope(word, &parties_at(load, state, rng)?));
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
fn govern(parties: &mut StopIgnoringParties<'_>) -> Option<NamedCommand> {
    parties.advance_intent(|it| !it.is_operational())
}

fn parties_at<'a>(load: &'a Workload, state: &'a Authority, rng: &'a mut Rng) -> Option<StopIgnoringParties<'a>> {
    Some(StopIgnoringParties { organism: &load.context.organism, state, governance: state.governance.as_ref()?, rng })
}

/// Returns the scope for a word of a plan, and the rollback plan if the RED undoes a landing. `None` if the state has
/// nothing that the word could name.
fn scope(word: &str, parties: &StopIgnoringParties<'_>) -> Option<(RedScope, Option<Digest>)> {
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
