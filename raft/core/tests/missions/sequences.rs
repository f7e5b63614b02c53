//! Random sequences of what agents, runners, persons and the sentinel do to missions.
//!
//! A step is three random numbers. Most steps are useful in the current state, and the others are
//! refused. Afterwards a replay of the leaves checks each event against the state before it.

use std::cell::RefCell;
use std::collections::BTreeSet;

use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};
use redlatch_journal::State;
use redlatch_journal::mission::Mission;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::{Bytes, LatchNumber, MarkerNumber, SubjectId, TransactionId};

use super::rules::{check_event, check_state};
use super::*;

/// A step: the kind of its command, and two numbers that select what the command is about.
type CommandChoice = (u8, u8, u8);

/// An effect whose outcome is open, with the commit that it lands.
type OpenEffect = (TransactionId, MarkerNumber, u8);

/// The world, and what the steps have begun.
struct RandomRun {
    world: World,
    outbox: Outbox,
    latches: Vec<LatchNumber>,
    effects: Vec<OpenEffect>,
    commits: u8,
    sent_commands: Vec<RawCommand>,
}

/// The contract of a step or of a branch that [`RandomRun::open_branch`] opened.
fn contract_of(mission: &Mission) -> Option<Contract> {
    let current = mission.current_contract()?;
    let branches = [blocker("any"), question()];
    let contracts = branches.into_iter().map(|it| it.contract);
    let mut contracts = brief_with_readiness().steps.into_iter().chain(contracts);
    contracts.find(|it| it.digest() == current.digest)
}

fn question() -> MissionBranch {
    let judged = contract(StepPhase::Work, ProofMethod::Judgement, "offer", "yes");
    MissionBranch { kind: BranchKind::Spending, contract: judged, amount: 10, ..blocker("budget") }
}

fn key_of(agent: &SubjectId) -> u8 {
    match agent.as_str() {
        "other" => OTHER_AGENT,
        _ => AGENT,
    }
}

impl RandomRun {
    fn new() -> RandomRun {
        RandomRun {
            world: World::with_runner(),
            outbox: Outbox::new(),
            latches: Vec::new(),
            effects: Vec::new(),
            commits: 0,
            sent_commands: Vec::new(),
        }
    }

    /// Applies a command. `None` if it is refused, which must change nothing.
    fn apply(&mut self, command: RawCommand) -> Option<Acceptance> {
        self.sent_commands.push(command.clone());
        let before = self.world.state.authority.clone();
        let outcome = self.world.apply(command);
        if outcome.reply.is_err() && outcome.events.iter().all(is_audit) {
            let mut after = self.world.state.authority.clone();
            after.audits = before.audits.clone();
            after.stepped = before.stepped.clone();
            assert_eq!(before, after, "a refusal must change nothing");
        }
        outcome.reply.ok()
    }

    fn slot(&self) -> Option<(MissionNumber, Mission)> {
        let number = slot(&self.world)?;
        Some((number, self.world.mission(number).clone()))
    }

    /// An act of the agent that does the work.
    fn act(&mut self, mission: MissionNumber, act: MissionAct) -> Option<Acceptance> {
        let agent = self.world.state.authority.mission(mission)?.agent.clone();
        let n = key_of(&agent);
        let command = self.world.act_command(n, agent.as_str(), mission, act);
        self.apply(command)
    }

    fn alice(&mut self, mission: MissionNumber, decision: MissionDecision) -> Option<Acceptance> {
        let answer = self.world.alice_answers(mission, decision);
        self.apply(answer)
    }

    fn step(&mut self, (kind, a, b): CommandChoice) -> Option<Acceptance> {
        match kind % 16 {
            0 => self.propose(),
            1 => {
                let missions = self.world.state.authority.missions.as_ref()?;
                let numbers: Vec<MissionNumber> = missions.live.keys().copied().collect();
                let number = *numbers.get(usize::from(a) % numbers.len().max(1))?;
                let mission = self.world.mission(number).clone();
                match slot(&self.world) != Some(number) && !mission.path.is_empty() {
                    true if b.is_multiple_of(8) => self.alice(number, MissionDecision::Confirm),
                    true => self.prove(number, &mission, b),
                    false => self.alice(number, MissionDecision::Confirm),
                }
            }
            2..=6 => {
                let (number, mission) = self.slot()?;
                self.prove(number, &mission, b)
            }
            7 => self.open_branch(a, b),
            8 => self.change_branch(a),
            9 => self.red(a),
            10 => self.reset(),
            11 => self.complete_or_close(a),
            12 => {
                let (number, _) = self.slot()?;
                let agent = id(["agent", "other"][usize::from(a % 2)]);
                self.act(number, MissionAct::Assign(agent))
            }
            13 => {
                let time = self.world.now() + 1_000 * u64::from(a % 20);
                self.world.tick(time);
                let pulse = self.world.pulse(self.world.now());
                self.apply(pulse)
            }
            14 => {
                let commands = &self.sent_commands;
                let repeated = commands.get(usize::from(a) % commands.len().max(1))?;
                let repeated = repeated.clone();
                self.apply(repeated)
            }
            _ => match self.effects.pop() {
                Some(effect) => self.report(effect),
                None => self.land(None, b),
            },
        }
    }

    fn propose(&mut self) -> Option<Acceptance> {
        let missions = self.world.state.authority.missions.as_ref();
        let number = missions.map_or(MissionNumber(0), |it| it.last).next();
        let brief = match number.0.is_multiple_of(2) {
            true => brief_with_readiness(),
            false => brief(),
        };
        let new = MissionAct::New(Box::new(brief));
        let command = self.world.act_command(AGENT, "agent", number, new);
        self.apply(command)?;
        let readiness = MissionReadiness {
            tools: vec![Text::lossy("git")],
            access: Vec::new(),
            cost: 10,
            fallbacks: Vec::new(),
            consents: Vec::new(),
            expires_at: self.world.now() + 5 * MINUTE,
        };
        self.act(number, MissionAct::Ready(readiness))
    }

    /// Does what the current contract of a mission needs.
    fn prove(&mut self, number: MissionNumber, mission: &Mission, b: u8) -> Option<Acceptance> {
        let Some(contract) = contract_of(mission) else {
            return self.alice(number, MissionDecision::Approve);
        };
        let claimed = match contract.method {
            ProofMethod::Landing => return self.land(Some(number), b),
            ProofMethod::Judgement if b.is_multiple_of(8) => {
                return self.alice(number, MissionDecision::Decline);
            }
            ProofMethod::Judgement => return self.alice(number, MissionDecision::Approve),
            ProofMethod::Command => candidate(&self.world),
            ProofMethod::Readback => digest("content"),
        };
        let claim = StepClaim { value: claimed, note: LongText::default(), used: vec![id("repo")] };
        self.act(number, MissionAct::Claim(claim))?;
        let reading = match contract.method {
            ProofMethod::Command => {
                let command = contract.target.as_str();
                let receipt = self.world.command_passed(number, command);
                self.world.reading(number, &contract, receipt)
            }
            _ => self.world.readback(number, &contract, claimed),
        };
        self.apply(reading)
    }

    /// Lands the next commit, for the mission's agent or for no mission. Every fourth effect keeps
    /// its outcome open.
    fn land(&mut self, mission: Option<MissionNumber>, b: u8) -> Option<Acceptance> {
        let live = mission.and_then(|it| self.world.state.authority.mission(it));
        let agent = live.map_or(id("agent"), |it| it.agent.clone());
        let governance = self.world.governance();
        let mut grants = governance.grants.values();
        // Resets may have taken the agent's grant away.
        grants.find(|it| it.grant.subject_id == agent)?;
        let mut proposal = self.world.proposal(agent.as_str(), MAIN, NO_COMMIT, 1);
        let resource = proposal.payload.resource().id();
        let head = self.world.state.authority.resources.get(&resource);
        let head = head.and_then(|it| it.head.clone());
        self.commits = self.commits % 250 + 1;
        if let ActionPayload::Land(land) = &mut proposal.payload {
            land.old = head.unwrap_or_default();
            land.new = Bytes(vec![self.commits; 20]);
        }
        proposal.mission_id = mission.map(MissionNumber::id);
        let (n, name) = (key_of(&agent), agent.as_str());
        let command = self.world.freeze_command(n, name, &proposal);
        let Acceptance::Frozen(digest) = self.apply(command)? else {
            return None;
        };
        let authorization = self.world.authorization(digest, &approvals());
        let authorize = RawCommand::Authorize(Box::new(authorization));
        let Acceptance::Authorized(capability) = self.apply(authorize)? else {
            return None;
        };
        let Acceptance::Prepared(id) =
            self.apply(RawCommand::Prepare { intent_digest: digest, capability_id: capability })?
        else {
            return None;
        };
        let Acceptance::Committed(marker) = self.apply(RawCommand::Commit(id))? else {
            return None;
        };
        let claim = self.world.claim(id, marker);
        let claimed = self.apply(claim)?;
        let effect = (id, marker, self.commits);
        if b.is_multiple_of(4) {
            self.effects.push(effect);
            return Some(claimed);
        }
        self.report(effect)
    }

    fn report(&mut self, (id, marker, commit): OpenEffect) -> Option<Acceptance> {
        let outcome = self.world.outcome(id, marker, OutcomeKind::Done, commit);
        self.apply(outcome)
    }

    fn open_branch(&mut self, a: u8, b: u8) -> Option<Acceptance> {
        let (number, _) = self.slot()?;
        let branch = match a % 3 {
            0 => question(),
            _ => MissionBranch { is_blocking: b.is_multiple_of(2), ..blocker(&format!("cause-{}", b % 16)) },
        };
        self.act(number, MissionAct::Branch(Box::new(branch)))
    }

    fn change_branch(&mut self, a: u8) -> Option<Acceptance> {
        let (number, mission) = self.slot()?;
        let branch = mission.branches.keys().next().copied()?;
        match a % 3 {
            0 => self.act(number, MissionAct::Enter { branch }),
            1 => self.act(number, MissionAct::Park { branch }),
            _ => {
                let active = mission.path.last()?.branch?;
                self.alice(number, MissionDecision::Unblock { branch: active })
            }
        }
    }

    fn red(&mut self, a: u8) -> Option<Acceptance> {
        let (number, _) = self.slot()?;
        let scope = match a % 4 {
            0 => RedScope::Subject(id("other")),
            _ => RedScope::Mission(number.id()),
        };
        let red = self.outbox.red(&self.world, &scope);
        let accepted = self.apply(red)?;
        if let Acceptance::Latched(numbers) = &accepted {
            self.latches.extend(numbers);
        }
        Some(accepted)
    }

    /// Completes all stops and resets everything that they froze.
    fn reset(&mut self) -> Option<Acceptance> {
        for latch in std::mem::take(&mut self.latches) {
            self.world.stop(latch);
        }
        let grounds = self.world.state.authority.stops.keys();
        let grounds: Vec<u64> = grounds.map(|it| it.0).collect();
        if !grounds.is_empty() {
            self.world.make_change(reset(&grounds));
        }
        None
    }

    fn complete_or_close(&mut self, a: u8) -> Option<Acceptance> {
        let (number, _) = self.slot()?;
        match a % 8 {
            0 => {
                let failed = MissionDecision::Close(MissionDisposition::Failed);
                self.alice(number, failed)
            }
            _ => self.act(number, complete()),
        }
    }
}

fn is_audit(event: &Event) -> bool {
    matches!(event, Event::Refused { .. })
}

/// Runs the steps and checks everything. Adds the kinds of the missions' changes to `reached`.
fn run_steps(steps: &[CommandChoice], reached: &mut BTreeSet<&'static str>) {
    let mut run = RandomRun::new();
    for step in steps {
        run.step(*step);
        check_state(&run.world.state.authority);
    }
    let mut replayed = State::new();
    for leaf in &run.world.leaves {
        let before = replayed.authority.clone();
        let event = replayed.replay(leaf).expect("every leaf must decode");
        if let Event::Mission { record: event } = &event {
            check_event(&before, event, &replayed.authority);
            reached.insert(event.change.word());
        }
    }
    assert_replays(&run.world);
}

/// The random numbers have a fixed seed, so that every run tests the same sequences.
#[test]
fn random_work_keeps_every_rule_and_replays_to_the_same_state() {
    let config = ProptestConfig { cases: 48, failure_persistence: None, ..ProptestConfig::default() };
    let rng = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let mut runner = TestRunner::new_with_rng(config, rng);
    let steps = proptest::collection::vec(any::<CommandChoice>(), 1..100);
    let reached = RefCell::new(BTreeSet::new());
    let outcome = runner.run(&steps, |steps| {
        run_steps(&steps, &mut reached.borrow_mut());
        Ok(())
    });
    assert!(outcome.is_ok(), "{outcome:?}");
    let reached = reached.into_inner();
    for change in ["opened", "landed", "proven", "advanced", "closing", "closed"] {
        assert!(reached.contains(change), "no sequence has reached {change}, only {reached:?}");
    }
}
