//! Explores the landing queue: tries every order of the steps of two requests, with a bounded number of faults.
//!
//! The rules follow each request through its leaves. The planner only tells the honest parties what to do.

use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};
use std::hash::Hash;
use std::panic::catch_unwind;

use redlatch_journal::Authority;
use redlatch_journal::planted::Bug;
use redlatch_types::event::{AuthorizationRecord, Event};
use redlatch_types::records::*;
use redlatch_types::{AutonomyEpoch, Bytes, Digest, LatchNumber};

use super::super::queue::parties::*;
use super::super::world::*;
use super::missions::{PrintIfBroken, checked_step};

/// What happens to a request. All acts but the first two are faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Act {
    /// The responsible party makes the next step.
    Carry,
    /// The actuator completes the stop.
    Stop,
    /// The sentinel stops the request's agent.
    Red,
    Conflict,
    OtherChange,
    BuildAsAgent,
    FailCheck,
    Retry,
    /// A node submits the persons' decision without confirmations.
    DecideUnconfirmed,
    Decline,
}

/// What the leaves have said.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct Past {
    faults: usize,
    /// The commits that have been the head.
    landed: BTreeSet<Bytes>,
    /// Base and commit of each passed check.
    passed: BTreeSet<(Bytes, Digest)>,
    /// The unspent approval of each request: the change and the epoch.
    approved: BTreeMap<Digest, (Digest, AutonomyEpoch)>,
    /// The epoch of each request's last COMMIT.
    committed: BTreeMap<Digest, AutonomyEpoch>,
    claimed: BTreeSet<Digest>,
    ended: BTreeSet<Digest>,
}

fn request_of(intent: &Intent) -> Digest {
    intent.request.as_ref().unwrap().request_id
}

impl Past {
    fn take(&mut self, before: &Authority, event: &Event) {
        let head = before.tip_of(&main_ref()).unwrap();
        self.landed.insert(head.clone());
        match event {
            Event::Queue { record: it, origination: by } => {
                assert!(by.iter().all(|it| it.subject_id == id("gate")), "another subject carries");
                self.take_change(before, it);
            }
            Event::CheckReported { receipt: it, .. } if it.verdict_and_findings.verdict == GateVerdict::Passed => {
                self.passed.insert((it.check.clone().unwrap().base_commit, it.release_candidate_digest));
            }
            Event::ApprovalRecorded { intent_digest: review, .. } => {
                let review = &before.intents[review].intent;
                let Some(ChangeApproval::Review { change_digest: change, .. }) = review.change.as_deref() else {
                    panic!("persons answer a final intent")
                };
                self.approved.insert(request_of(review), (*change, review.autonomy_epoch));
            }
            Event::Authorized { authorization: it } => {
                self.check_decision(&before.intents[&it.decision.binding.intent_digest].intent, it)
            }
            Event::Committed { marker } => {
                let intent = &before.intents[&marker.intent_digest].intent;
                assert!(
                    self.passed.contains(&(head.clone(), intent.payload.candidate_digest())),
                    "no check on the head"
                );
                self.approved.remove(&request_of(intent));
                self.committed.insert(request_of(intent), intent.autonomy_epoch);
            }
            Event::EffectClaimed { transaction_id: id, .. } => {
                let intent = &before.intents[&before.transactions[id].transaction.binding.intent_digest].intent;
                assert!(self.claimed.insert(request_of(intent)), "a request lands twice");
            }
            _ => {}
        }
    }

    fn take_change(&mut self, before: &Authority, event: &QueueEvent) {
        let (request, epoch) = (event.request_id, before.governance.as_ref().unwrap().epoch.autonomy_epoch);
        let Some(end) = event.end() else {
            return assert!(self.committed.get(&request) != Some(&epoch), "a committed request starts again");
        };
        assert!(self.ended.insert(request), "a request ends twice");
        assert!(end.cause != RequestEnd::Refused, "a sound request is refused");
        assert!((end.cause == RequestEnd::Landed) == self.claimed.contains(&request), "a false end");
        if [RequestEnd::Conflict, RequestEnd::CheckFailed].contains(&end.cause) {
            let built = before.request(&request).unwrap().built.as_ref().unwrap();
            assert!(self.landed.contains(&built.build.onto), "blamed on an unlanded base");
        }
        self.approved.remove(&request);
    }

    fn check_decision(&self, intent: &Intent, decision: &AuthorizationRecord) {
        match intent.change.as_deref() {
            None => assert!(intent.proposer_subject_id != id(UNGRANTED), "no grant and no approval"),
            Some(ChangeApproval::Review { .. }) => panic!("a review is decided"),
            Some(ChangeApproval::Approved { change_digest: change, .. }) => {
                let (approved, epoch) = self.approved[&request_of(intent)];
                assert!(approved == *change, "another change");
                assert!(epoch == intent.autonomy_epoch, "an approval of an earlier epoch");
                assert!(decision.confirmations.len() >= 3, "too few confirmations");
            }
        }
    }

    fn check_state(&self, state: &Authority) {
        for entry in state.queue.iter().filter(|it| !self.claimed.contains(&it.id)) {
            let scope = RedScope::Subject(entry.agent.clone());
            assert!(state.stops.values().all(|it| !it.scopes.contains(&scope)), "a request outlives a RED");
        }
        for agent in ["agent", "worker", UNGRANTED].map(id) {
            let is_queued = state.queue.iter().any(|it| it.agent == agent);
            assert!(is_queued || state.open_intents_of(&agent) == 0, "an intent outlives its request");
        }
    }
}

fn acts(world: &World, request: Digest, may_fail: bool) -> Vec<Act> {
    let (state, entry, phase) = (&world.state.authority, world.entry(request), world.phase(request));
    let has_review = entry.review.as_ref().is_some_and(|it| state.intents.contains_key(&it.intent_digest));
    let possible = [
        (Act::Carry, true),
        (Act::Stop, state.pending_latches().next().is_some()),
        (Act::Red, state.issued.latch == LatchNumber(0)),
        (Act::Conflict, phase == "build"),
        (Act::OtherChange, phase == "build" && has_review),
        (Act::BuildAsAgent, phase == "build"),
        (Act::FailCheck, phase == "checks"),
        (Act::Retry, entry.intent.is_some()),
        (Act::DecideUnconfirmed, has_review),
        (Act::Decline, has_review && phase != "drop"),
    ];
    possible.into_iter().filter(|it| it.1 && (may_fail || !is_fault(it.0))).map(|it| it.0).collect()
}

fn is_fault(act: Act) -> bool {
    !matches!(act, Act::Carry | Act::Stop)
}

/// Returns whether the journal has accepted the act.
fn perform(world: &mut World, request: Digest, act: Act) -> bool {
    let reply = match act {
        Act::Carry => world.carry(request),
        Act::Red => world.apply(Outbox::new().red(world, &RedScope::Subject(world.entry(request).agent.clone()))).reply,
        Act::Conflict => world.build(request, conflict),
        Act::OtherChange => world.build(request, other_change),
        Act::BuildAsAgent => world.send("agent", &world.build_act(request, |_| {})),
        Act::FailCheck => world.run_check(request, failure),
        Act::Retry => world.send("gate", &QueueAct::Retry { request_id: request, intent: world.intent_of(request) }),
        Act::DecideUnconfirmed => {
            let decision = world.human_authorization(world.intent_of(request), Vec::new());
            world.apply(decision).reply
        }
        Act::Stop => {
            world.stop(LatchNumber(1));
            return true;
        }
        Act::Decline => {
            let review = world.entry(request).intents().last().unwrap();
            let is_committed = ["claim", "outcome"].contains(&world.phase(request).as_str());
            if is_committed {
                let late = world.challenge_command(review, &alice());
                assert!(world.apply(late).reply.is_err(), "a committed review is answered");
            } else {
                world.alice_declines(review);
            }
            return !is_committed;
        }
    };
    reply.is_ok()
}

/// What can still decide. Leaves out the digests of intents and receipts, and numbers that only count.
fn shape(world: &World, past: &Past) -> impl Hash + Eq + use<> {
    let state = &world.state.authority;
    let entries = state.queue.iter().map(|it| {
        let intents = (it.intent.is_some(), it.review.is_some());
        (it.id, it.built.clone(), intents, world.phase(it.id))
    });
    let jobs = state.checks.iter().map(|(id, it)| (*id, it.result.as_ref().map(|it| it.has_passed)));
    let red = (Vec::from_iter(state.stops.values().map(|it| it.scopes.clone())), state.pending_latches().count());
    (Vec::from_iter(entries), Vec::from_iter(jobs), red, state.declined.repositories.len(), past.clone())
}

/// Tries every order of acts on one request of each agent. Returns the number of states with different shapes.
fn explore(agents: [&str; 2], faults: usize) -> usize {
    // One world applies all acts, so that no nonce or counter is used twice.
    let mut world = World::with_queue();
    let requests = [world.ask(agents[0], 2), world.ask(agents[1], 4)];
    let mut shapes = HashSet::new();
    let mut waiting = VecDeque::from([(world.state.authority.clone(), Past::default(), Vec::new())]);
    while let Some((state, past, path)) = waiting.pop_front() {
        let (before, mut has_progress) = (World::at(state.clone(), 0), false);
        for (index, request) in requests.into_iter().enumerate().filter(|it| !past.ended.contains(&it.1)) {
            for act in acts(&before, request, past.faults < faults) {
                let (path, mut later, mut is_accepted) = ([&path[..], &[(index, act)]].concat(), past.clone(), false);
                let _print = PrintIfBroken(&path);
                let step = |it: &mut World| is_accepted = perform(it, request, act);
                let next = checked_step(&mut world, &state, step, |before, event| later.take(before, event));
                later.check_state(&next);
                later.faults += usize::from(is_fault(act));
                has_progress |= is_accepted && !is_fault(act);
                if is_accepted && shapes.insert(shape(&world, &later)) {
                    waiting.push_back((next, later, path.clone()));
                }
            }
        }
        let _print = PrintIfBroken(&path);
        assert!(has_progress || state.queue.is_empty(), "the queue is stuck");
        assert!(has_progress || past.faults > 0 || before.main_head() == BASE + 2 + 4, "a change is lost");
    }
    shapes.len()
}

/// `EXPLORE=full` (`make explore`) and `EXPLORE=wide` allow more faults.
#[test]
fn every_order_of_acts_keeps_the_rules_of_the_queue() {
    let faults = match std::env::var("EXPLORE").as_deref() {
        Ok("wide") => 3,
        Ok("full") => 2,
        _ => 1,
    };
    for agents in [["agent", "worker"], ["agent", UNGRANTED], [UNGRANTED; 2]] {
        let states = explore(agents, faults);
        println!("explored: requests of {agents:?}, up to {faults} faults\n  {states} unique states");
        assert!(states >= 200, "only {states} states");
    }
}

#[test]
fn the_exploration_finds_planted_bugs_in_the_queue() {
    for (bug, agent, rule) in [
        (Bug::RequestOutlivesStop, "worker", "a request outlives a RED"),
        (Bug::AnySubjectCarries, "worker", "another subject carries"),
        (Bug::CommittedRequestRetries, "worker", "a committed request starts again"),
        // The freeze compares the base with the head again. So this bug ends a request, and lands nothing.
        (Bug::UnlandedBaseCounts, "worker", "a sound request is refused"),
        (Bug::BlamedForEarlierEntry, "worker", "blamed on an unlanded base"),
        (Bug::ApprovalCoversAnyChange, UNGRANTED, "another change"),
        (Bug::ApprovalOutlivesEpoch, UNGRANTED, "an approval of an earlier epoch"),
        (Bug::ChangeUnconfirmed, UNGRANTED, "too few confirmations"),
        (Bug::ReviewIsDecided, UNGRANTED, "a review is decided"),
    ] {
        let _planted = bug.plant();
        let broken = catch_unwind(|| explore(["agent", agent], 1)).expect_err(bug.name());
        assert_eq!(broken.downcast_ref(), Some(&rule), "{}", bug.name());
    }
}

/// Tries every order of the steps of a parent, its child and a copy of the parent, while a person may remove one of them.
fn explore_stack() -> usize {
    let mut world = World::with_queue();
    let changes = [2, 2 + 4, 3];
    let requests = [("agent", 0), ("worker", 1), ("fallback", 2)].map(|(agent, it)| world.ask(agent, changes[it]));
    let mut shapes = HashSet::new();
    let mut waiting = VecDeque::from([(world.state.authority.clone(), StackPast::default())]);
    while let Some((state, past)) = waiting.pop_front() {
        let mut has_progress = false;
        for (entry, is_removal) in state.queue.iter().flat_map(|it| [(it, false), (it, true)]) {
            if is_removal && (past.has_removal || entry.id == requests[2]) {
                continue;
            }
            let (mut later, mut is_accepted) = (past.clone(), false);
            let step = |it: &mut World| {
                is_accepted = match is_removal {
                    true => it.end_request("alice", entry.id, RequestEnd::Removed).is_ok(),
                    false => it.carry(entry.id).is_ok(),
                };
            };
            let next = checked_step(&mut world, &state, step, |before, event| later.take(before, event, requests));
            has_progress |= is_accepted && !is_removal;
            let facts = next.request_facts.clone();
            if is_accepted && shapes.insert((shape(&world, &Past::default()), facts, later.clone())) {
                waiting.push_back((next, later));
            }
        }
        assert!(has_progress || state.queue.is_empty(), "the queue is stuck");
    }
    shapes.len()
}

/// What the leaves have said about a parent, its child and its copy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct StackPast {
    has_removal: bool,
    is_parent_listed: bool,
    is_parent_removed: bool,
    has_parent_landed: bool,
    is_child_stacked: bool,
}

impl StackPast {
    fn take(&mut self, before: &Authority, event: &Event, [parent, child, copy]: [Digest; 3]) {
        match event {
            Event::Queue { record: it, .. } => {
                let cause = it.end().map(|it| it.cause);
                self.has_removal |= cause == Some(RequestEnd::Removed);
                self.is_child_stacked |= it.request_id == child && matches!(it.change, QueueChange::Stacked(_));
                if it.request_id == parent {
                    self.is_parent_listed |= matches!(it.change, QueueChange::Listed(_));
                    self.is_parent_removed |= cause == Some(RequestEnd::Removed);
                    self.has_parent_landed |= cause == Some(RequestEnd::Landed);
                }
            }
            Event::Committed { marker } => {
                let intent = &before.intents[&marker.intent_digest].intent;
                let request = request_of(intent);
                assert!(
                    request != child || !self.is_child_stacked || self.has_parent_landed,
                    "a child lands without its parent"
                );
                let is_refused =
                    self.is_parent_removed && (request == child || request == copy && self.is_parent_listed);
                assert!(
                    !is_refused || intent.required_authority_variant == AuthorityVariant::Human,
                    "removed work lands alone"
                );
            }
            _ => {}
        }
    }
}

#[test]
fn every_order_of_a_stack_keeps_a_removal() {
    let states = explore_stack();
    println!("explored: a parent, its child and its copy\n  {states} unique states");
    assert!(states >= 200, "only {states} states");
    for (bug, rule) in [
        (Bug::ChildOutlivesParent, "a child lands without its parent"),
        (Bug::RemovedWorkLands, "removed work lands alone"),
        (Bug::RefusedLinesLand, "removed work lands alone"),
    ] {
        let _planted = bug.plant();
        let broken = catch_unwind(explore_stack).expect_err(bug.name());
        assert_eq!(broken.downcast_ref(), Some(&rule), "{}", bug.name());
    }
}

/// What happens to a request that needs persons. Each change of the organism happens once, and before the claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ReviewAct {
    Carry,
    /// A harmless change.
    EnrolAgent,
    /// A harmful change.
    RevokeGrant,
}

/// What the leaves have said about a review and the changes of the organism.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct ReviewPast {
    has_enrolment: bool,
    has_revocation: bool,
    /// Whether persons have approved the request since the last harmful change.
    is_approved: bool,
    is_claimed: bool,
}

impl ReviewPast {
    fn acts(&self) -> Vec<ReviewAct> {
        let possible = [
            (ReviewAct::Carry, true),
            (ReviewAct::EnrolAgent, !self.has_enrolment && !self.is_claimed),
            (ReviewAct::RevokeGrant, !self.has_revocation && !self.is_claimed),
        ];
        possible.into_iter().filter(|it| it.1).map(|it| it.0).collect()
    }

    fn take(&mut self, before: &Authority, event: &Event) {
        match event {
            Event::SubjectChanged { .. } => self.has_enrolment = true,
            Event::GrantRevoked { .. } => {
                self.has_revocation = true;
                self.is_approved = false;
            }
            Event::ApprovalRecorded { intent_digest: intent, .. }
                if before.intents[intent].intent.request.is_some() =>
            {
                assert!(!self.is_approved, "a harmless change voids an approval");
                self.is_approved = true;
            }
            Event::Authorized { authorization: it } => {
                let is_landing = before.intents[&it.decision.binding.intent_digest].intent.request.is_some();
                assert!(!is_landing || self.is_approved, "an approval outlives a harmful change");
            }
            Event::EffectClaimed { .. } => {
                assert!(self.is_approved, "a landing is claimed after a harmful change");
                self.is_claimed = true;
            }
            _ => {}
        }
    }
}

/// Tries every order of the steps of one request, a harmless change and a harmful change.
fn explore_review() -> usize {
    let mut world = World::with_queue();
    let request = world.ask(UNGRANTED, 2);
    let mut shapes = HashSet::new();
    let mut waiting = VecDeque::from([(world.state.authority.clone(), ReviewPast::default(), Vec::new())]);
    while let Some((state, past, path)) = waiting.pop_front() {
        for act in past.acts() {
            let (path, mut later) = ([&path[..], &[act]].concat(), past.clone());
            let _print = PrintIfBroken(&path);
            let step = |it: &mut World| match act {
                ReviewAct::Carry => assert!(it.carry(request).is_ok(), "the queue is stuck"),
                ReviewAct::EnrolAgent => _ = it.make_change(enrol(new_subject("new", NEW_KEY))),
                ReviewAct::RevokeGrant => {
                    let change = revoke(it, "worker");
                    it.make_change(change);
                }
            };
            let next = checked_step(&mut world, &state, step, |before, event| later.take(before, event));
            if next.queue.is_empty() {
                assert!(world.main_head() == BASE + 2, "a change is lost");
            } else if shapes.insert((shape(&world, &Past::default()), later.clone())) {
                waiting.push_back((next, later, path.clone()));
            }
        }
    }
    shapes.len()
}

#[test]
fn every_order_of_changes_keeps_an_approval_until_a_harmful_change() {
    let states = explore_review();
    println!("explored: a review, a harmless change and a harmful change\n  {states} unique states");
    assert!((30..=200).contains(&states), "{states} states");
    let _planted = Bug::AnyChangeIsHarmless.plant();
    let broken = catch_unwind(explore_review).expect_err("the exploration must find the planted bug");
    assert_eq!(broken.downcast_ref(), Some(&"an approval outlives a harmful change"));
}
