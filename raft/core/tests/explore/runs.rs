//! Explores runs and blocks: tries every order of what their parties do, until the budget or the mission has ended.
//!
//! One story has failing workers and a RED. The other one has a block that changes, and a landing of another agent. The rules
//! follow each run through its leaves, without the journal's own record of it.

use std::collections::{BTreeSet, HashSet, VecDeque};
use std::hash::Hash;
use std::panic::catch_unwind;

use redlatch_journal::Authority;
use redlatch_journal::authority::{EffectStage, TransactionStage};
use redlatch_journal::planted::Bug;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::*;
use redlatch_types::{Bytes, Canonical, Digest, Envelope, LatchNumber, TransactionId};

use super::super::missions::complete;
use super::super::world::*;
use super::missions::{PrintIfBroken, checked_step};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Story {
    Faults,
    Blocks,
}

/// What a party does, allowed or not. The mission's agent acts unless another party is named.
#[derive(Debug, Clone, Copy)]
enum Act {
    Start,
    /// A result for this execution id.
    Deliver(Digest),
    Fail(RunEnd),
    /// The other worker takes over.
    TakeOver,
    /// The runner reports the check with this name.
    Check(&'static str, GateVerdict),
    Review(&'static str, ReviewVerdict),
    /// The commit of the run is proposed, decided and prepared.
    Propose,
    /// The same for a commit of another agent.
    ProposeOther(Flaw),
    /// A prepared landing makes its next step: COMMIT, claim or outcome.
    Land(TransactionId),
    Clean(Digest),
    /// Alice accepts the work, and the agent completes the mission.
    Complete,
    /// The sentinel stops the agent that has ordered the work.
    Red,
    Reset,
    /// Persons give the block another boundary.
    Ratify,
}

/// What is wrong with a landing. The number is its commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flaw {
    None = 100,
    NoBlockCheck,
    OldVersions,
}

/// What the leaves have said about the runs.
#[derive(Debug, Clone, Default)]
struct Past {
    ids: Vec<Digest>,
    /// The events of the last run.
    steps: Vec<&'static str>,
    commit: Option<Bytes>,
    uncleaned: usize,
    has_landed: bool,
}

impl Past {
    fn take(&mut self, before: &Authority, event: &Event) {
        match event {
            Event::Mission { record: event } => match &event.change {
                MissionChange::Run { id, change } => self.take_run(before, id, change),
                MissionChange::Closed(_) => assert!(self.uncleaned == 0, "a checkout remains"),
                _ => {}
            },
            Event::Frozen { intent, .. } => self.check_landing(before, intent),
            Event::Committed { marker } => self.check_landing(before, &before.intents[&marker.intent_digest].intent),
            Event::EffectClaimed { transaction_id: id, .. } if intent_of(before, id).mission_id.is_some() => {
                assert!(before.stops.is_empty(), "work under a RED");
                assert!(!self.has_landed && self.is_approved(), "a landing outlives its run");
                self.has_landed = true;
            }
            _ => {}
        }
    }

    fn is_approved(&self) -> bool {
        self.steps.last() == Some(&"run_approved")
    }

    fn take_run(&mut self, before: &Authority, run: &Digest, change: &RunChange) {
        match change {
            RunChange::Cleaned => return self.uncleaned -= 1,
            RunChange::Ended { .. } => {
                assert!(!self.has_landed, "a landing outlives its run");
                return self.steps.clear();
            }
            RunChange::Dispatched(_) => {
                assert!(!self.ids.contains(run), "an execution id repeats");
                self.ids.push(*run);
            }
            RunChange::Started(_) => self.uncleaned += 1,
            RunChange::Delivered { commit } => self.commit = Some(commit.clone()),
            RunChange::Checked { receipts } => check_receipts(before, self.commit.as_ref().unwrap(), receipts),
            RunChange::Approved(by) => assert!(by.as_str() == "reviewer", "a worker reviews"),
            _ => {}
        }
        self.steps.push(change.word());
        let order = ["run_dispatched", "run_started", "run_delivered", "run_checked", "run_approved"];
        assert!(order.starts_with(&self.steps), "a step out of order");
        assert!(self.ids.last() == Some(run), "an old run reports");
        assert!(before.stops.is_empty(), "work under a RED");
    }

    fn check_landing(&self, before: &Authority, intent: &Intent) {
        let Some(land) = intent.payload.land() else {
            return;
        };
        let is_reviewed = self.is_approved() && self.commit.as_ref() == Some(&land.new);
        assert!(intent.mission_id.is_none() || is_reviewed, "no review");
        assert!(intent.expected_boundary_version == 1 + boundary(before), "an old boundary");
        check_receipts(before, &land.new, &intent.evidence);
    }
}

/// Checks that each check has passed on a commit. Every commit touches the block.
fn check_receipts(state: &Authority, commit: &Bytes, evidence: &[Digest]) {
    let own = state.checks.values().filter(|it| it.request.land.new == *commit);
    let results = own.filter_map(|it| it.result.as_ref());
    let passed = results.filter(|it| it.has_passed && evidence.contains(&it.receipt.evidence_digest()));
    assert!(passed.count() == constitution(state).all_checks().count(), "a check is missing");
}

fn constitution(state: &Authority) -> &Constitution {
    &state.governance.as_ref().unwrap().constitution
}

/// The boundary version of the block. 0 without a block.
fn boundary(state: &Authority) -> u64 {
    constitution(state).blocks.first().map_or(0, |it| it.boundary_version)
}

fn intent_of<'a>(state: &'a Authority, id: &TransactionId) -> &'a Intent {
    &state.intents[&state.transactions[id].transaction.binding.intent_digest].intent
}

/// Each landing without an outcome: its transaction, its commit, and its next step.
fn landings(state: &Authority) -> impl Iterator<Item = (TransactionId, u8, &'static str)> {
    state.transactions.iter().filter_map(|(id, it)| {
        let step = match it.stage {
            TransactionStage::Prepared => "commit",
            TransactionStage::Committed { effect: EffectStage::Unclaimed, .. } => "claim",
            TransactionStage::Committed { effect: EffectStage::Claimed { .. }, .. } => "report",
            TransactionStage::Committed { .. } => return None,
        };
        Some((*id, intent_of(state, id).payload.land()?.new.0[0], step))
    })
}

fn acts(story: Story, state: &Authority, past: &Past) -> Vec<Act> {
    let Some(mission) = state.mission(WORK) else {
        return Vec::new();
    };
    let mut acts = vec![Act::Start];
    acts.extend(past.ids.iter().copied().map(Act::Deliver));
    acts.extend(landings(state).map(|it| Act::Land(it.0)));
    let is_proposed = |commit| landings(state).any(|it| it.1 == commit);
    if let Some(commit) = mission.open_run().and_then(|it| it.commit.as_ref()) {
        acts.push(Act::Check("unit", GateVerdict::Passed));
        acts.push(Act::Review("reviewer", ReviewVerdict::Approve));
        acts.extend((!is_proposed(commit.0[0])).then_some(Act::Propose));
        match story {
            Story::Faults => acts.extend([
                Act::Review("worker", ReviewVerdict::Approve),
                Act::Review("reviewer", ReviewVerdict::Change),
                Act::Fail(RunEnd::Refused),
            ]),
            Story::Blocks => acts.extend([GateVerdict::Passed, GateVerdict::Failed].map(|it| Act::Check("part", it))),
        }
    }
    if story == Story::Blocks {
        acts.extend((boundary(state) == 1).then_some(Act::Ratify));
        if state.block_receipts.is_empty() && !is_proposed(Flaw::None as u8) {
            acts.extend([Flaw::None, Flaw::NoBlockCheck, Flaw::OldVersions].map(Act::ProposeOther));
        }
        return acts;
    }
    acts.extend([Act::TakeOver, Act::Fail(RunEnd::RateLimited)]);
    acts.extend((state.issued.latch == LatchNumber(0)).then_some(Act::Red));
    acts.extend((!state.stops.is_empty()).then_some(Act::Reset));
    if mission.current_step() != Some(0) {
        acts.extend(mission.work.uncleaned.keys().copied().map(Act::Clean));
        acts.push(Act::Complete);
    }
    acts
}

/// Performs an act, up to the first command that the journal refuses.
fn perform(world: &mut World, past: &Past, act: Act) -> Option<()> {
    let agent = world.mission(WORK).agent.to_string();
    match act {
        Act::Start => world.report_as(&agent, RunAct::Start { base: world.run_base() }).ok()?,
        Act::Deliver(run) => {
            world.report_about(run, &agent, run_result(10 + u8::try_from(past.ids.len()).unwrap())).ok()?
        }
        Act::Fail(end) => world.report_as(&agent, RunAct::Fail { end, debrief: Debrief::default() }).ok()?,
        Act::TakeOver => {
            let other = ["worker", "fallback"].into_iter().find(|it| *it != agent)?;
            world.report_as(other, RunAct::TakeOver(id(&agent))).ok()?;
        }
        Act::Check(name, verdict) => check(world, world.run_commit(), name, verdict)?,
        Act::Review(subject, verdict) => world.review_as(subject, verdict).ok()?,
        Act::Propose => propose(world, &agent, &world.run_proposal(world.run_commit()))?,
        Act::ProposeOther(flaw) => propose_other(world, flaw)?,
        Act::Land(id) => drop(world.apply(next_step(world, id)?)),
        Act::Clean(run) => {
            let worker = world.mission(WORK).work.uncleaned[&run].to_string();
            world.report_about(run, &worker, RunAct::Clean).ok()?;
        }
        Act::Complete => {
            if world.mission(WORK).current_step().is_some() {
                let answer = world.alice_answers(WORK, MissionDecision::Approve);
                world.apply(answer);
            }
            world.act_as(&agent, complete()).ok()?;
        }
        Act::Red => {
            world.latch(Outbox::new().red(world, &RedScope::Subject(id("agent"))));
        }
        Act::Reset => {
            world.stop(LatchNumber(1));
            world.make_change(reset(&[1]));
        }
        Act::Ratify => ratify(world, "src/part"),
    }
    Some(())
}

fn next_step(world: &World, id: TransactionId) -> Option<RawCommand> {
    let state = &world.state.authority;
    let commit = intent_of(state, &id).payload.land()?.new.0[0];
    Some(match &state.transactions[&id].stage {
        TransactionStage::Prepared => RawCommand::Commit(id),
        TransactionStage::Committed { marker, effect: EffectStage::Unclaimed } => world.claim(id, marker.marker),
        TransactionStage::Committed { marker, .. } => world.outcome(id, marker.marker, OutcomeKind::Done, commit),
    })
}

fn ratify(world: &mut World, path: &str) {
    let block = constitution(&world.state.authority).with_next_versions(RepositoryBlock {
        name: id("part"),
        branch: world.last_run().terms.branch,
        paths: vec![Text::lossy(path)],
        checks: vec![CheckRule { name: id("part"), ..unit_check() }],
        boundary_version: 0,
        contract_version: 0,
        risk: None,
    });
    world.make_change(ActionPayload::BlockChange(Box::new(BlockPayload::Ratify(block))));
}

/// Requests a check of a commit, and reports its result.
fn check(world: &mut World, commit: u8, name: &str, verdict: GateVerdict) -> Option<()> {
    let request = CheckRequest {
        land: world.run_proposal(commit).payload.land()?.clone(),
        base: None,
        definition_digest: CheckRule { name: id(name), ..unit_check() }.digest(),
        pull_request: None,
    };
    let payload = request.to_canonical();
    let record = world.envelope_record("other", &payload);
    let signed = Envelope::sign(world.scope(), &key(OTHER_AGENT), &record);
    let requested = world.apply(RawCommand::RequestCheck { envelope: signed, payload: Bytes(payload) });
    requested.reply.ok().filter(|_| !requested.events.is_empty())?;
    let blocks = constitution(&world.state.authority).blocks.iter();
    let checked = CheckReport {
        definition_digest: request.definition_digest,
        notes: None,
        base_commit: request.land.old,
        is_redefined: false,
        traffic: None,
        old_tests: None,
        request_id: record.event_id,
        blocks: blocks.map(|it| it.scope_in(&[])).collect(),
    };
    let answer = |it: &mut GateReceipt| {
        (it.gate_id, it.check) = (id(name), Some(checked));
        it.verdict_and_findings.verdict = verdict;
    };
    world.ok(RawCommand::ReportCheck(gate_receipt(world, commit, answer, RUNNER)));
    Some(())
}

fn propose(world: &mut World, subject: &str, proposal: &ActionProposal) -> Option<()> {
    let intent = world.freeze_as(subject, proposal).ok()?;
    let authorize = RawCommand::Authorize(Box::new(world.authorization(intent, &approvals())));
    if let Acceptance::Authorized(capability) = world.apply(authorize).reply.ok()? {
        world.apply(RawCommand::Prepare { intent_digest: intent, capability_id: capability });
    }
    Some(())
}

fn propose_other(world: &mut World, flaw: Flaw) -> Option<()> {
    check(world, flaw as u8, "unit", GateVerdict::Passed);
    if flaw != Flaw::NoBlockCheck {
        check(world, flaw as u8, "part", GateVerdict::Passed);
    }
    let mut proposal = world.run_proposal(flaw as u8);
    (proposal.mission_id, proposal.applicable_grant_id) = (None, Some(world.grant("other")));
    proposal.expected_boundary_version -= u64::from(flaw == Flaw::OldVersions);
    propose(world, "other", &proposal)
}

/// What can still decide. Leaves out ids, numbers that only count, and what ended runs have had.
fn shape(state: &Authority, past: &Past) -> impl Hash + Eq + use<> {
    let mission = state.mission(WORK).map(|it| {
        let run = it.open_run().map(|run| {
            let own = state.checks.values().filter(|it| run.commit.as_ref() == Some(&it.request.land.new));
            let results = own.filter_map(|it| Some((it.request.definition_digest, it.result.as_ref()?.has_passed)));
            (run.phase, run.worker.clone(), run.packet.as_ref().map(|it| it.base.clone()), BTreeSet::from_iter(results))
        });
        let failures = it.current_progress().map(|it| it.failures);
        (run, failures, it.agent.clone(), it.current_step(), state.mission_next_act(WORK).map(|it| it.word()))
    });
    let epoch = state.governance.as_ref().unwrap().epoch.autonomy_epoch;
    let landings =
        landings(state).map(|(id, commit, step)| (commit, step, intent_of(state, &id).autonomy_epoch == epoch));
    let receipts = state.block_receipts.values().map(|it| (it.tip.clone(), it.receipt.scope.boundary_version));
    let red = (state.issued.latch, state.stops.len());
    let past = (past.ids.len(), past.steps.len(), past.uncleaned, past.has_landed);
    (mission, BTreeSet::from_iter(landings), Vec::from_iter(receipts), boundary(state), red, past)
}

/// Tries every order of acts with a budget for this many runs. Returns the number of states with different shapes.
fn explore(story: Story, runs: u64) -> usize {
    // One world applies all acts, so that no nonce or counter is used twice.
    let mut world = World::with_work(work_contract(|it| (it.attempts, it.cost) = (8, 100 / runs)));
    if story == Story::Blocks {
        ratify(&mut world, "src");
    }
    let (first, mut start) = (world.last_run(), world.state.authority.clone());
    start.stepped.clear();
    let past = Past { ids: vec![first.id], steps: vec!["run_dispatched"], ..Past::default() };
    let mut shapes = HashSet::from([shape(&start, &past)]);
    let mut waiting = VecDeque::from([(start, past, Vec::<Act>::new())]);
    let mut has_landed = false;
    while let Some((state, past, path)) = waiting.pop_front() {
        for act in acts(story, &state, &past) {
            let (path, mut later) = ([&path[..], &[act]].concat(), past.clone());
            let _print = PrintIfBroken(&path);
            let next = checked_step(
                &mut world,
                &state,
                |it| perform(it, &past, act),
                |before, event| later.take(before, event),
            );
            assert!(later.ids.len() as u64 <= runs, "over the budget");
            for fresh in next.fresh_block_receipts(first.terms.branch.id()) {
                assert!(fresh.scope.boundary_version == boundary(&next), "a stale receipt");
            }
            has_landed |= later.has_landed;
            if shapes.insert(shape(&next, &later)) {
                waiting.push_back((next, later, path.clone()));
            }
        }
    }
    assert!(has_landed, "no order lands the work");
    shapes.len()
}

/// `EXPLORE=full` (`make explore`) and `EXPLORE=wide` pay for more runs.
#[test]
fn every_order_of_acts_keeps_the_rules_of_runs_and_blocks() {
    let runs = match std::env::var("EXPLORE").as_deref() {
        Ok("wide") => 4,
        Ok("full") => 3,
        _ => 2,
    };
    for story in [Story::Faults, Story::Blocks] {
        let states = explore(story, runs);
        println!("explored: {story:?}, up to {runs} runs\n  {states} unique states");
        assert!(states >= 200, "only {states} states");
    }
}

#[test]
fn the_exploration_finds_planted_bugs_in_runs_and_blocks() {
    use Story::{Blocks, Faults};
    for (bug, story, runs, rule) in [
        (Bug::RunIgnoresRed, Faults, 1, "work under a RED"),
        (Bug::RunStartsTwice, Faults, 1, "a step out of order"),
        (Bug::RunDeliversTwice, Faults, 1, "a step out of order"),
        (Bug::OldRunReports, Faults, 2, "an old run reports"),
        (Bug::AnybodyReviews, Faults, 1, "a worker reviews"),
        (Bug::LandsUnreviewed, Faults, 1, "no review"),
        (Bug::RunEndsInFlight, Faults, 1, "a landing outlives its run"),
        (Bug::RunOverBudget, Faults, 1, "over the budget"),
        (Bug::ClosesUncleaned, Faults, 1, "a checkout remains"),
        (Bug::BlockUnchecked, Blocks, 1, "a check is missing"),
        (Bug::StaleBlockLands, Blocks, 1, "an old boundary"),
        (Bug::StaleReceiptIsFresh, Blocks, 1, "a stale receipt"),
    ] {
        let _planted = bug.plant();
        let broken = catch_unwind(|| explore(story, runs)).expect_err(bug.name());
        assert_eq!(broken.downcast_ref(), Some(&rule), "{}", bug.name());
    }
}
