//! The model for the checker: runs the real `decide` and `evolve` with every command in every
//! state, one command for each entry.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};

use redlatch_journal::authority::{Authority, TransactionStage};
use redlatch_journal::planted::Bug;
use redlatch_journal::{Command, decide, evolve};
use redlatch_types::event::Event;
use redlatch_types::records::{AbortReason, OutcomeKind};
use stateright::{Model, Property};

use super::super::world::World;
use super::compose::{Composer, SignedCommandId};
use super::milestones::{Milestone, Milestones};
use super::pack::{Packed, Pools};
use super::past::Past;
use super::rules::{self, AcceptedStep, Broken, Rule};
use super::scenario::{Goal, Scenario};
use super::shape::Shape;
use super::step::{Claimer, Distortion, Flaw, Moment, Move, Signer};

/// One exploration: a scenario with an optional planted bug.
pub(super) struct Exploration {
    pub(super) scenario: Scenario,
    bug: Option<Bug>,
    composer: Composer,
    pools: Pools,
    /// The milestones that some step has reached, as bits.
    seen: AtomicU32,
    /// Whether a step has broken a rule. The search then ignores longer paths.
    found: AtomicBool,
    /// Whether the search is over. The checker then only repeats the paths that it prints.
    replays_only: AtomicBool,
    /// Number of decided commands, refused ones included.
    pub(super) decided: AtomicUsize,
}

/// A state with the parts of its past that matter. States with equal shapes count as one.
#[derive(Clone)]
pub(super) struct Node {
    packed: Packed,
    shape: Shape,
    broken: Broken,
}

impl Node {
    pub(super) fn broken(&self) -> Broken {
        self.broken
    }
    pub(super) fn shape(&self) -> Shape {
        self.shape
    }
    /// Different for any two different states or pasts.
    pub(super) fn identity(&self) -> u64 {
        self.packed.identity()
    }
}

impl PartialEq for Node {
    fn eq(&self, other: &Node) -> bool {
        self.shape == other.shape && self.broken == other.broken
    }
}
impl Hash for Node {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.shape.hash(state);
        self.broken.hash(state);
    }
}
impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.shape)
    }
}

/// A step with the state that it leads to, so that no command is decided twice.
#[derive(Clone, PartialEq)]
pub(super) struct Action {
    pub(super) step: Move,
    pub(super) reply: String,
    pub(super) next: Node,
}

impl fmt::Debug for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.step, self.reply)
    }
}

impl Exploration {
    pub(super) fn new(scenario: Scenario, bug: Option<Bug>) -> Exploration {
        Exploration {
            scenario,
            bug,
            composer: Composer::new(scenario),
            pools: Pools::default(),
            seen: AtomicU32::new(0),
            found: AtomicBool::new(false),
            replays_only: AtomicBool::new(false),
            decided: AtomicUsize::new(0),
        }
    }

    /// The expected milestones that no step has reached.
    pub(super) fn unseen(&self) -> Vec<Milestone> {
        let seen = Milestones::from_bits(self.seen.load(Ordering::Relaxed));
        let wanted = self.scenario.milestones.iter().copied();
        wanted.filter(|milestone| !seen.has(*milestone)).collect()
    }

    /// Ends the search. From now on the checker only repeats paths.
    pub(super) fn search_is_over(&self) {
        self.replays_only.store(true, Ordering::Relaxed);
    }

    fn node(&self, state: Authority, past: Past, broken: Broken) -> Node {
        Node { shape: Shape::of(&self.scenario, &state, &past), packed: self.pools.pack(state, past), broken }
    }

    /// All steps that change the state, each with its result.
    pub(super) fn successors(&self, node: &Node) -> Vec<Action> {
        // A planted bug counts for one thread only, and the checker has its own threads.
        let _planted = self.bug.map(Bug::plant);
        let state = node.packed.authority();
        let past = node.packed.past();
        let mut actions = Vec::new();
        for step in self.steps(&state, past) {
            if let Some((command, command_id)) = self.composer.compose(&step, &state, past) {
                actions.extend(self.apply_step(node, &state, step, &command, command_id));
            }
        }
        for command_id in &past.accepted {
            let (step, command) = self.composer.again(*command_id);
            actions.extend(self.apply_step(node, &state, step, &command, None));
        }
        actions
    }

    /// Decides one command in an entry of its own.
    fn apply_step(
        &self,
        node: &Node,
        before: &Authority,
        step: Move,
        command: &Command,
        command_id: Option<SignedCommandId>,
    ) -> Option<Action> {
        let past = node.packed.past();
        self.decided.fetch_add(1, Ordering::Relaxed);
        let outcome = decide(before, command);
        let reply = || match &outcome.reply {
            Ok(accepted) => format!("{accepted:?}"),
            Err(refusal) => format!("refused: {}", refusal.code()),
        };
        let audits_only = outcome.events.iter().all(|e| matches!(e, Event::Refused { .. }));
        if audits_only {
            let broken = rules::refused(before, past, &step, &outcome);
            let next = Node { broken, ..node.clone() };
            let reply = if broken.is_empty() {
                return None;
            } else {
                reply()
            };
            return Some(Action { step, reply, next });
        }
        let mut after = before.clone();
        for event in &outcome.events {
            evolve(&mut after, event);
        }
        let mut broken = Broken::default();
        self.check_second_step_in_entry(&after, past, &step, &outcome.events, &mut broken);
        after.stepped.clear();
        let withheld = matches!(outcome.events[..], [Event::EffectWithheld { .. }]);
        broken.unless(outcome.reply.is_ok() || withheld, Rule::Refused);
        let accepted_step = AcceptedStep { before, past, step: &step, command, events: &outcome.events, after: &after };
        broken.add(accepted_step.broken());
        let first = past.epoch_starts.first().map_or(0, |(epoch, _)| epoch.0);
        if broken.is_empty() && rules::epoch(&after) >= first + self.scenario.epochs {
            return None;
        }
        let point = self.scenario.point(after.clock.state_time);
        // `steps` tries every RED again anyway, so accepted REDs need not be remembered.
        let repeatable = outcome.reply.is_ok() && !matches!(step, Move::Red(..));
        let next = past.after(&step, command_id.filter(|_| repeatable), &outcome.events, point);
        let seen = Milestones::of(before, &outcome.events, &after, &next);
        self.seen.fetch_or(seen.bits(), Ordering::Relaxed);
        Some(Action { reply: reply(), step, next: self.node(after, next, broken) })
    }

    /// Checks that a second positive step of an intent is refused in the same entry. `decide` reads
    /// `stepped` only for such steps. So an entry with several commands adds nothing else to
    /// entries with one.
    fn check_second_step_in_entry(
        &self,
        after: &Authority,
        past: &Past,
        step: &Move,
        events: &[Event],
        broken: &mut Broken,
    ) {
        if after.stepped.is_empty() {
            return;
        }
        let past = past.after(step, None, events, self.scenario.point(after.clock.state_time));
        let stepped = |goal: &usize| {
            let intent = past.goals[*goal].intent;
            intent.is_some_and(|intent| after.stepped.contains(&intent))
        };
        for goal in (0..past.goals.len()).filter(stepped) {
            let Some(now) = self.composer.moment(after) else {
                continue;
            };
            let steps = [
                Move::Authorize(goal, now),
                Move::Prepare(goal, goal),
                Move::Commit(goal),
                Move::Activate(goal),
                Move::Claim(goal, Claimer::Gate),
            ];
            for step in steps {
                let Some((command, _)) = self.composer.compose(&step, after, &past) else {
                    continue;
                };
                self.decided.fetch_add(1, Ordering::Relaxed);
                let outcome = decide(after, &command);
                let is_refusal = |e: &Event| matches!(e, Event::Refused { .. } | Event::EffectWithheld { .. });
                broken.unless(outcome.events.iter().all(is_refusal), Rule::OneStep);
            }
        }
    }

    /// Every step that any party can take on this path, valid or not.
    fn steps(&self, state: &Authority, past: &Past) -> Vec<Move> {
        let mut steps = vec![Move::Tick];
        if !rules::is_stop_path_proven(state) {
            steps.push(Move::Pulse);
        }
        for goal in 0..past.goals.len() {
            self.goal_steps(state, past, goal, &mut steps);
        }
        for last in 0..past.reds.len() {
            steps.extend((0..=last).map(|first| Move::Red(first, last)));
            if past.reds[last].latch.is_some() {
                red_steps(past, last, &mut steps);
            }
        }
        steps
    }

    fn goal_steps(&self, state: &Authority, past: &Past, goal: usize, steps: &mut Vec<Move>) {
        let history = &past.goals[goal];
        let Some(intent) = history.intent else {
            return steps.push(Move::Freeze(goal));
        };
        if let Some(live) = state.intents.get(&intent) {
            let human = !matches!(self.scenario.goals[goal], Goal::Land(..));
            if human && state.answers.is_empty() {
                steps.push(if state.challenges.is_empty() { Move::Challenge(goal) } else { Move::Approve(goal) });
            }
            let moments = self.moments(state, past, history.frozen_at);
            let last = moments.len().saturating_sub(1);
            // Only for the quorum, the verdict may have been signed earlier.
            let signed = if human { &moments[last..] } else { &moments[..] };
            steps.extend(signed.iter().map(|m| Move::Authorize(goal, *m)));
            steps.extend([Move::AuthorizeAgain(goal), Move::Withdraw(goal)]);
            if history.capability.is_none() {
                steps.extend(Flaw::ALL.iter().map(|f| Move::AuthorizeBadly(goal, *f)));
            }
            debug_assert!(live.intent.digest() == intent);
        }
        for (other, its_history) in past.goals.iter().enumerate() {
            if its_history.capability.is_some() {
                steps.push(Move::Prepare(goal, other));
            }
        }
        let Some(id) = history.transaction else {
            return;
        };
        steps.extend([Move::Commit(goal), Move::Activate(goal)]);
        let prepared = state.transactions.get(&id).is_some_and(|t| t.stage == TransactionStage::Prepared);
        if prepared {
            steps.extend(abort_reasons().into_iter().map(|r| Move::Abort(goal, r)));
        } else {
            steps.push(Move::Abort(goal, AbortReason::Expired));
        }
        if history.marker.is_some() {
            steps.extend(Claimer::ALL.iter().map(|who| Move::Claim(goal, *who)));
            steps.extend(OutcomeKind::ALL.iter().map(|how| Move::Report(goal, *how)));
        }
    }

    /// The moments since `frozen_at`. The present moment is the last one.
    fn moments(&self, state: &Authority, past: &Past, frozen_at: usize) -> Vec<Moment> {
        let now = self.scenario.point(state.clock.state_time);
        let mut moments = Vec::new();
        for (i, (epoch, start)) in past.epoch_starts.iter().enumerate() {
            let ended = past.epoch_starts.get(i + 1).map_or(now, |(_, next)| *next);
            let points = (*start).max(frozen_at)..=ended;
            moments.extend(points.map(|point| Moment { point, epoch: epoch.0 }));
        }
        moments
    }
}

fn red_steps(past: &Past, red: usize, steps: &mut Vec<Move>) {
    steps.push(Move::Store(red));
    steps.extend(Distortion::ALL.iter().map(|d| Move::StoreBadly(red, *d)));
    let stored = past.reds[red].attempts.iter().map(|a| a.attempt_sequence);
    for attempt in stored {
        steps.extend([
            Move::PrepareSafety(red, attempt, Signer::Actuator),
            Move::PrepareSafety(red, attempt, Signer::Gate),
            Move::ClaimSafety(red, attempt),
            Move::FinishSafety(red, attempt),
        ]);
    }
    steps.push(Move::Acknowledge(red));
}

fn abort_reasons() -> [AbortReason; 7] {
    [
        AbortReason::Withdrawn,
        AbortReason::Expired,
        AbortReason::RedLatched,
        AbortReason::Frozen,
        AbortReason::EpochFenced,
        AbortReason::StaleHead,
        AbortReason::GrantEnded,
    ]
}

impl Model for Exploration {
    type State = Node;
    type Action = Action;

    fn init_states(&self) -> Vec<Node> {
        let world = World::new();
        let state = world.state.authority.clone();
        let epoch = redlatch_types::AutonomyEpoch(rules::epoch(&state));
        let (goals, reds) = (self.scenario.goals.len(), self.scenario.reds.len());
        let past = Past::start(goals, reds, epoch);
        let mut state = state;
        state.stepped.clear();
        vec![self.node(state, past, Broken::default())]
    }

    fn actions(&self, node: &Node, actions: &mut Vec<Action>) {
        let replays_only = self.replays_only.load(Ordering::Relaxed);
        // The search ignores steps after a broken rule, and longer paths to another one.
        if node.broken.is_empty() && (replays_only || !self.found.load(Ordering::Relaxed)) {
            actions.extend(self.successors(node));
            let broken = actions.iter().any(|a| !a.next.broken.is_empty());
            self.found.fetch_or(broken, Ordering::Relaxed);
        }
    }

    fn next_state(&self, _: &Node, action: Action) -> Option<Node> {
        Some(action.next)
    }

    fn properties(&self) -> Vec<Property<Exploration>> {
        rules::properties()
    }
}
