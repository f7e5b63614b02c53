//! A mission with four steps, and everything that its parties sign.

use redlatch_journal::development::{DevSubject, WEBAUTHN_ORIGIN, WEBAUTHN_RP_ID};
use redlatch_journal::mission::Mission;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Acceptance;

use super::persons::sign;
use super::*;

/// A contract in the repository of these tests. The runner may verify it, if its method needs one.
pub fn contract(phase: StepPhase, method: ProofMethod, target: &str, expected: &str) -> Contract {
    let verifiers = match method.needs_runner() {
        true => vec![id("runner")],
        false => Vec::new(),
    };
    Contract {
        phase,
        claim: Text::lossy("it is true"),
        method,
        place: id("repo"),
        target: Text::lossy(target),
        expected: Text::lossy(expected),
        verifiers,
        task: None,
        terms: StepTerms::default(),
    }
}

/// A landing on `main`, a test run, a person's judgement, and a reset.
pub fn brief() -> MissionBrief {
    MissionBrief {
        goal: LongText::lossy("a better main branch"),
        steps: vec![
            contract(StepPhase::Work, ProofMethod::Landing, MAIN, "done"),
            contract(StepPhase::Work, ProofMethod::Command, "make test", "passed"),
            contract(StepPhase::Acceptance, ProofMethod::Judgement, "README.md", "yes"),
            contract(StepPhase::Reset, ProofMethod::Readback, "token", "gone"),
        ],
        agent: id("agent"),
        contacts: Vec::new(),
        budget: 100,
        places: vec![id("repo")],
        supersedes: None,
    }
}

/// The steps of [`brief`], after a tool that must work and a person who must consent.
pub fn brief_with_readiness() -> MissionBrief {
    let readiness = StepPhase::Readiness;
    let mut brief = brief();
    let items = [
        contract(readiness, ProofMethod::Command, "git --version", "passed"),
        contract(readiness, ProofMethod::Judgement, "a login", "yes"),
    ];
    brief.steps.splice(0..0, items);
    brief
}

/// A blocking branch that the runner ends with a readback.
pub fn blocker(cause: &str) -> MissionBranch {
    MissionBranch {
        kind: BranchKind::Issue,
        is_blocking: true,
        cause: id(cause),
        contract: contract(StepPhase::Work, ProofMethod::Readback, "notes", "solved"),
        amount: 0,
    }
}

impl World {
    /// An organism with a runner.
    pub fn with_runner() -> World {
        World::with_runner_at(LATEST_LEVEL)
    }

    pub fn with_runner_at(feature_level: u64) -> World {
        let mut parties = parties();
        parties.subjects.push(DevSubject {
            subject_id: id("runner"),
            actor_kind: ActorKind::Runner,
            public_key: key(RUNNER).public_key(),
        });
        World::founded_by(&genesis_at(parties, feature_level))
    }

    pub fn mission(&self, number: MissionNumber) -> &Mission {
        let mission = self.state.authority.mission(number);
        mission.expect("the mission must be live")
    }

    /// A command of the subject with key `n` that names the mission's last event.
    pub fn act_command(&mut self, n: u8, subject: &str, mission: MissionNumber, act: MissionAct) -> RawCommand {
        let live = self.state.authority.mission(mission);
        let head = live.map_or(0, |it| it.event_number);
        self.mission_command(n, subject, &MissionCommand { mission, event_number: head, act })
    }
    /// This command, signed with key `n`.
    pub fn mission_command(&mut self, n: u8, subject: &str, command: &MissionCommand) -> RawCommand {
        let payload = command.to_canonical();
        let record = self.envelope_record(subject, &payload);
        RawCommand::Mission { envelope: Envelope::sign(self.scope(), &key(n), &record), payload: Bytes(payload) }
    }
    /// The operator confirms the records of this many ended missions.
    pub fn confirm_records(&mut self, count: u64) -> Acceptance {
        let missions = self.state.authority.missions.as_ref();
        let command = MissionCommand {
            mission: MissionNumber(0),
            event_number: missions.map_or(0, |it| it.recorded),
            act: MissionAct::Record { count },
        };
        let command = self.mission_command(GOVERNOR, "governor", &command);
        self.ok(command)
    }
    /// An act of the mission's first agent that must be accepted.
    pub fn act(&mut self, mission: MissionNumber, act: MissionAct) -> Acceptance {
        let command = self.act_command(AGENT, "agent", mission, act);
        self.ok(command)
    }

    /// Proposes a mission and stores that it is ready.
    pub fn propose_mission(&mut self, brief: MissionBrief) -> MissionNumber {
        let missions = self.state.authority.missions.as_ref();
        let number = missions.map_or(MissionNumber(0), |it| it.last).next();
        self.act(number, MissionAct::New(Box::new(brief)));
        let readiness = MissionReadiness {
            tools: vec![Text::lossy("git")],
            access: Vec::new(),
            cost: 10,
            fallbacks: Vec::new(),
            consents: Vec::new(),
            expires_at: self.now() + 60 * MINUTE,
        };
        self.act(number, MissionAct::Ready(readiness));
        number
    }
    /// Proposes a mission that Alice confirms. It opens if the slot is free.
    pub fn start_mission(&mut self, brief: MissionBrief) -> MissionNumber {
        let number = self.propose_mission(brief);
        let answer = self.alice_answers(number, MissionDecision::Confirm);
        self.ok(answer);
        number
    }

    /// The answer of a person to the question of now.
    pub fn mission_answer(
        &self,
        mission: MissionNumber,
        person: &mut Person,
        decision: MissionDecision,
    ) -> MissionAnswer {
        let question = self.mission(mission).question(&decision);
        self.answer_to(question.unwrap_or(Digest::ZERO), mission, person, decision)
    }
    /// The answer of a person to this question.
    pub fn answer_to(
        &self,
        question: Digest,
        mission: MissionNumber,
        person: &mut Person,
        decision: MissionDecision,
    ) -> MissionAnswer {
        let head = self.mission(mission).event_number;
        let reason = Text::lossy("because");
        let mut answer = MissionAnswer::unsigned(mission, head, question, decision, reason);
        let value = answer.to_sign(&self.scope());
        let challenge = ChallengeId(value);
        answer.assertion = sign(challenge, person, WEBAUTHN_RP_ID, WEBAUTHN_ORIGIN, &value);
        answer
    }
    /// Alice's answer to the question of now. Her key may decide `land`.
    pub fn alice_answers(&mut self, mission: MissionNumber, decision: MissionDecision) -> RawCommand {
        let mut alice = self.take_alice();
        let answer = self.mission_answer(mission, &mut alice, decision);
        self.alice = Some(alice.authenticator);
        RawCommand::AnswerMission(Box::new(answer))
    }

    /// Lands for the mission's current step, up to the outcome.
    pub fn land_for(&mut self, mission: MissionNumber, old: u8, new: u8) -> TransactionId {
        let mut proposal = self.proposal("agent", MAIN, old, new);
        proposal.mission_id = Some(mission.id());
        let command = self.freeze_command(AGENT, "agent", &proposal);
        let digest = self.freeze(command);
        let (id, marker) = self.commit(digest);
        let claim = self.claim(id, marker);
        self.ok(claim);
        let outcome = self.outcome(id, marker, OutcomeKind::Done, new);
        self.ok(outcome);
        id
    }

    /// The agent's claim that the verifier will find `value`.
    pub fn claim_value(&mut self, mission: MissionNumber, value: Digest) -> Acceptance {
        let claim = StepClaim { value, note: LongText::lossy("see for yourself"), used: vec![id("repo")] };
        self.act(mission, MissionAct::Claim(claim))
    }
    /// Evidence of the runner about the current contract.
    pub fn reading(&self, mission: MissionNumber, contract: &Contract, evidence: RunnerEvidence) -> RawCommand {
        RawCommand::VerifyMission(Box::new(ContractEvidence {
            mission,
            event_number: self.mission(mission).event_number,
            contract: contract.clone(),
            evidence,
        }))
    }
    /// The runner's receipt that `command` passed for the current contract, on the first commit.
    pub fn command_passed(&self, mission: MissionNumber, command: &str) -> RunnerEvidence {
        self.changed_receipt(mission, 1, |it| it.command = Text::lossy(command))
    }
    /// A receipt about `commit` for the current contract, after `change` has altered it.
    pub fn changed_receipt(
        &self,
        mission: MissionNumber,
        commit: u8,
        change: impl FnOnce(&mut GateReceipt),
    ) -> RunnerEvidence {
        let reference = self.mission(mission).receipt_reference(mission);
        let refer_and_change = |it: &mut GateReceipt| {
            it.evidence_refs = reference.into_iter().collect();
            change(it);
        };
        RunnerEvidence::Receipt(gate_receipt(self, commit, refer_and_change, RUNNER))
    }
    /// The runner finds the expected value in a content with this digest.
    pub fn readback(&self, mission: MissionNumber, contract: &Contract, content: Digest) -> RawCommand {
        self.changed_readback(mission, contract, RUNNER, |it| it.content_digest = content)
    }
    /// A readback after `change` has altered it, signed with key `n`.
    pub fn changed_readback(
        &self,
        mission: MissionNumber,
        contract: &Contract,
        n: u8,
        change: impl FnOnce(&mut Readback),
    ) -> RawCommand {
        let live = self.mission(mission);
        let mut record = Readback {
            mission,
            event_number: live.event_number,
            scope_digest: live.scope.scope_digest,
            contract_digest: contract.digest(),
            resolved_place: contract.place.clone(),
            resolved_target: contract.target.clone(),
            result: contract.expected.clone(),
            content_digest: digest("content"),
            read_at_clock: 1,
        };
        change(&mut record);
        let signed = Envelope::sign(self.scope(), &key(n), &record);
        self.reading(mission, contract, RunnerEvidence::Readback(signed))
    }
}
