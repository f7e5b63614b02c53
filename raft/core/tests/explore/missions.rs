//! Explores missions: tries every order of what their agent, a runner, a person, the gate and the
//! sentinel do to two missions, up to a bound.
//!
//! ```text
//!   state ─▶ acts ─▶ commands, signed ─▶ the journal ─▶ rules of missions, replay
//!     ▲                                       │
//!     └───── new states, breadth first ◀──────┘
//! ```
//!
//! There is one RED, which names the first mission. A readback proves the first step of this
//! mission, or a landing. The random sequences in `missions/sequences.rs` have several landings and
//! REDs.

use std::collections::{HashSet, VecDeque};
use std::fmt::Debug;
use std::panic::catch_unwind;

use redlatch_journal::authority::{EffectStage, LatchState, TransactionStage};
use redlatch_journal::mission::{Mission, Missions};
use redlatch_journal::planted::Bug;
use redlatch_journal::{Authority, State};
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::*;
use redlatch_types::{Bytes, Digest, IntentDigest, LatchNumber, MarkerNumber, MissionNumber, TransactionId};

use super::super::missions::rules::{check_event, check_state};
use super::super::missions::{complete, short_brief};
use super::super::world::*;

/// How far an exploration goes.
struct Bound {
    /// Acts on one path.
    acts: usize,
    /// Branches that each mission opens.
    branches: u64,
    /// The exploration must find at least this many states. Otherwise it tests too little.
    states: usize,
}

const SMALL: Bound = Bound { acts: 8, branches: 2, states: 1_000 };
const FULL: Bound = Bound { acts: 10, branches: 2, states: 2_500 };
const WIDE: Bound = Bound { acts: 12, branches: 3, states: 15_000 };

/// The mission that the RED stops.
const STOPPED: MissionNumber = MissionNumber(1);

/// What a party does.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Act {
    /// The agent acts on a mission.
    Agent(MissionNumber, MissionAct),
    /// Alice decides about a mission.
    Person(MissionNumber, MissionDecision),
    /// The runner reads what the agent claimed.
    Verify(MissionNumber),
    /// The agent lands a commit, up to the point at which the gate has claimed the effect.
    Land(MissionNumber),
    /// The gate reports the outcome of this effect.
    Report(OutcomeKind),
    /// The sentinel stops a mission.
    Red,
    /// The actuator carries out the stop.
    Stop,
    /// Alice resets what the stop froze.
    Reset,
}

/// The next act about the RED. `None` after the reset.
fn next_act_about_red(state: &Authority) -> Option<Act> {
    if state.issued.latch == LatchNumber(0) {
        return Some(Act::Red);
    }
    let mut latches = state.latches.values();
    if latches.any(|it| it.state == LatchState::Pending) {
        return Some(Act::Stop);
    }
    (!state.stops.is_empty()).then_some(Act::Reset)
}

/// The effect that the gate has claimed and not reported yet.
fn open_effect(state: &Authority) -> Option<(TransactionId, MarkerNumber)> {
    let mut transactions = state.transactions.iter();
    transactions.find_map(|(id, it)| match &it.stage {
        TransactionStage::Committed { marker, effect: EffectStage::Claimed { .. } } => Some((*id, marker.marker)),
        _ => None,
    })
}

/// What the parties may do about a live mission, allowed or not.
fn acts_about(number: MissionNumber, mission: &Mission, bound: &Bound) -> Vec<Act> {
    let agent = |act| Act::Agent(number, act);
    let person = |decision| Act::Person(number, decision);
    let mut acts = vec![agent(complete())];
    let Some(position) = mission.path.last() else {
        if mission.confirmed_by.is_empty() {
            acts.push(person(MissionDecision::Confirm));
        }
        return acts;
    };
    let claim = StepClaim { value: digest("solved"), note: LongText::default(), used: Vec::new() };
    let failed = MissionDecision::Close(MissionDisposition::Failed);
    acts.extend([agent(MissionAct::Claim(claim)), Act::Verify(number), person(failed)]);
    if let Some(contract) = mission.current_contract() {
        acts.push(person(MissionDecision::Approve));
        let lands = contract.method == ProofMethod::Landing;
        acts.extend(lands.then_some(Act::Land(number)));
    }
    if let Some(active) = position.branch {
        acts.push(person(MissionDecision::Unblock { branch: active }));
    }
    if mission.last_branch < bound.branches {
        let branch = blocker(&format!("cause-{}", mission.last_branch));
        acts.push(agent(MissionAct::Branch(Box::new(branch))));
    }
    let interrupts = |branch: &u64| mission.path.iter().any(|it| it.branch == Some(*branch));
    if let Some(waiting) = mission.branches.keys().find(|it| !interrupts(it)) {
        acts.push(agent(MissionAct::Enter { branch: *waiting }));
        acts.push(agent(MissionAct::Park { branch: *waiting }));
    }
    acts
}

fn acts(state: &Authority, bound: &Bound) -> Vec<Act> {
    let live = state.missions.iter().flat_map(|it| &it.live);
    let outcomes = [OutcomeKind::Done, OutcomeKind::Failed].map(Act::Report);
    let outcomes = open_effect(state).map(|_| outcomes);
    live.flat_map(|(number, mission)| acts_about(*number, mission, bound))
        .chain(next_act_about_red(state))
        .chain(outcomes.into_iter().flatten())
        .collect()
}

/// Lands a commit for the current step of a mission, until the gate has claimed the effect. `None`
/// if the journal refuses one of the commands.
fn land(world: &mut World, mission: MissionNumber) -> Option<Acceptance> {
    let mut proposal = world.proposal("agent", MAIN, NO_COMMIT, 1);
    proposal.mission_id = Some(mission.id());
    if let ActionPayload::Land(land) = &mut proposal.payload {
        land.old = main_head(&world.state.authority).unwrap_or_default();
    }
    let freeze = world.freeze_command(AGENT, "agent", &proposal);
    let Acceptance::Frozen(digest) = world.apply(freeze).reply.ok()? else {
        return None;
    };
    let authorization = world.authorization(digest, &approvals());
    let authorize = RawCommand::Authorize(Box::new(authorization));
    let Acceptance::Authorized(capability) = world.apply(authorize).reply.ok()? else {
        return None;
    };
    let prepare = RawCommand::Prepare { intent_digest: digest, capability_id: capability };
    let Acceptance::Prepared(id) = world.apply(prepare).reply.ok()? else {
        return None;
    };
    let Acceptance::Committed(marker) = world.apply(RawCommand::Commit(id)).reply.ok()? else {
        return None;
    };
    let claim = world.claim(id, marker);
    world.apply(claim).reply.ok()
}

/// The commit on the branch, as the gate reported it last. Only missions land here.
fn main_head(state: &Authority) -> Option<Bytes> {
    state.resources.values().find_map(|it| it.head.clone())
}

/// Performs an act. A refused command must change nothing, but the journal may make steps that were
/// already due.
fn perform(world: &mut World, act: &Act) {
    let command = match act.clone() {
        Act::Agent(mission, act) => world.act_command(AGENT, "agent", mission, act),
        Act::Person(mission, decision) => world.alice_answers(mission, decision),
        Act::Verify(mission) => world.readback(mission, &blocker("any").contract, digest("solved")),
        Act::Red => Outbox::new().red(world, &RedScope::Mission(STOPPED.id())),
        Act::Land(mission) => {
            land(world, mission);
            return;
        }
        Act::Report(outcome) => {
            let (id, marker) = open_effect(&world.state.authority).expect("an effect is open");
            let head = match outcome {
                OutcomeKind::Done => 1,
                _ => NO_COMMIT,
            };
            world.outcome(id, marker, outcome, head)
        }
        Act::Stop => {
            world.stop(LatchNumber(1));
            return;
        }
        Act::Reset => {
            world.make_change(reset(&[1]));
            return;
        }
    };
    let outcome = world.apply(command);
    let was_due = |event: &Event| match event {
        Event::Mission { record: event } => event.basis == MissionBasis::Journal,
        other => matches!(other, Event::Refused { .. }),
    };
    let is_unchanged = outcome.events.iter().all(was_due);
    assert!(outcome.reply.is_ok() || is_unchanged, "a refusal must change nothing");
}

/// Prints the acts that broke a rule.
pub(super) struct PrintIfBroken<'a, A: Debug>(pub(super) &'a [A]);

impl<A: Debug> Drop for PrintIfBroken<'_, A> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.iter().for_each(|act| println!("  {act:?}"));
        }
    }
}

/// The state after the last of these acts.
fn state_after(world: &mut World, before: &Authority, acts: &[Act]) -> Authority {
    let _print = PrintIfBroken(acts);
    let act = acts.last().expect("a path has an act");
    checked_step(world, before, |it| perform(it, act), |_, _| {})
}

/// The state after an act. Checks every event on the way, and that the events alone lead to the same state.
/// `observe` gets each event with the state before it.
pub(super) fn checked_step<T>(
    world: &mut World,
    before: &Authority,
    act: impl FnOnce(&mut World) -> T,
    mut observe: impl FnMut(&Authority, &Event),
) -> Authority {
    world.entries.clear();
    world.leaves.clear();
    world.events.clear();
    world.state.authority = before.clone();
    act(world);
    let mut replayed = State { authority: before.clone(), ..State::new() };
    for leaf in &world.leaves {
        let before = replayed.authority.clone();
        let event = replayed.replay(leaf).expect("every leaf must decode");
        observe(&before, &event);
        if let Event::Mission { record: event } = &event {
            check_event(&before, event, &replayed.authority);
        }
    }
    let mut after = world.state.authority.clone();
    after.stepped.clear();
    assert!(replayed.authority == after, "a replay must give the same state");
    check_state(&after);
    after
}

/// What can still decide: the missions, the next act about the RED, and the commit on the branch
/// where the first mission lands.
type Shape = (Option<Missions>, Option<Act>, Option<Bytes>);

/// Leaves out numbers that only count, and digests of signed records.
fn shape(state: &Authority) -> Shape {
    let mut missions = state.missions.clone();
    let has_open_effect = open_effect(state).is_some();
    for mission in missions.iter_mut().flat_map(|it| it.live.values_mut()) {
        mission.event_number = 0;
        mission.used.clear();
        mission.ended_branches = Digest::ZERO;
        for position in &mut mission.path {
            // The agent can replace a landing until the gate has claimed its effect.
            let landing = position.landing.filter(|_| has_open_effect);
            position.landing = landing.map(|_| IntentDigest(Digest::ZERO));
        }
        let positions = mission.path.iter_mut().map(|it| &mut it.proof);
        for proof in mission.proofs.iter_mut().chain(positions) {
            *proof = proof.map(|_| Digest::ZERO);
        }
    }
    (missions, next_act_about_red(state), main_head(state))
}

/// The brief of [`short_brief`], but a landing proves its first step.
fn landing_brief() -> MissionBrief {
    let mut brief = short_brief();
    brief.steps[0] = contract(StepPhase::Work, ProofMethod::Landing, MAIN, "done");
    brief
}

/// Tries every order of acts about two missions, of which the first has this brief. Returns the
/// number of states with different shapes.
fn explore(first: MissionBrief, bound: &Bound) -> usize {
    // One world applies all acts, so that no nonce or counter is used twice.
    let mut world = World::with_runner();
    world.propose_mission(first);
    world.propose_mission(short_brief());
    let mut start = world.state.authority.clone();
    start.stepped.clear();
    let mut shapes = HashSet::from([shape(&start)]);
    let mut waiting = VecDeque::from([(start, Vec::<Act>::new())]);
    while let Some((state, path)) = waiting.pop_front() {
        for act in acts(&state, bound) {
            let path = [&path[..], &[act]].concat();
            let next = state_after(&mut world, &state, &path);
            if shapes.insert(shape(&next)) && path.len() < bound.acts {
                waiting.push_back((next, path));
            }
        }
    }
    shapes.len()
}

/// The ordinary tests use the small bound. `EXPLORE=full` (`make explore`) and `EXPLORE=wide` use
/// larger ones.
#[test]
fn every_order_of_acts_keeps_the_rules_of_missions() {
    let bound = match std::env::var("EXPLORE").as_deref() {
        Ok("wide") => WIDE,
        Ok("full") => FULL,
        _ => SMALL,
    };
    // A landing has fewer states than a readback, because the agent claims nothing about it.
    for (name, first, least) in
        [("a readback", short_brief(), bound.states), ("a landing", landing_brief(), bound.states / 4)]
    {
        let states = explore(first, &bound);
        println!("explored: two missions, one with {name}, up to {} acts\n  {states} unique states", bound.acts);
        assert!(states >= least, "only {states} states");
    }
}

#[test]
fn the_exploration_finds_planted_bugs_in_missions() {
    let bugs = [
        (Bug::SlotTakenTwice, short_brief()),
        (Bug::StepUnproven, short_brief()),
        (Bug::ClaimForgotten, short_brief()),
        (Bug::MissionIgnoresRed, short_brief()),
        (Bug::ClosesUnproven, short_brief()),
        (Bug::ClosesOverBranches, short_brief()),
        (Bug::ClosesOverEffects, landing_brief()),
    ];
    for (bug, first) in bugs {
        let planted = bug.plant();
        let outcome = catch_unwind(|| explore(first, &SMALL));
        drop(planted);
        assert!(outcome.is_err(), "no rule was broken by {}", bug.name());
    }
}
