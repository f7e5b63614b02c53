//! A mission whose landing workers make, and what its parties do in each phase of a run.

use redlatch_journal::mission::WorkerRun;

use super::*;

/// The mission of [`World::with_work`].
pub const WORK: MissionNumber = MissionNumber(1);
/// The agents besides those of [`parties`], with their keys.
const CREW: [(&str, u8); 3] = [("worker", 40), ("fallback", 41), ("reviewer", 42)];

/// A landing on `main` with three attempts, after `change` has altered its terms.
pub fn work_contract(change: impl FnOnce(&mut WorkTerms)) -> Contract {
    let mut work = WorkTerms {
        branch: GitRef { repository: id("repo"), reference: Text::lossy(MAIN) },
        workers: vec![id("worker"), id("fallback")],
        reviewers: vec![id("reviewer")],
        checks: vec![id("unit")],
        paths: vec![Text::lossy("src")],
        attempts: 3,
        cost: 10,
        time_limit_seconds: 60,
        capabilities: Vec::new(),
        hosts: Vec::new(),
    };
    change(&mut work);
    let mut step = contract(StepPhase::Work, ProofMethod::Landing, MAIN, "done");
    step.task = Some(LongText::lossy("repair the test"));
    step.terms.work = Some(Box::new(work));
    step
}

/// This step, and Alice's acceptance.
pub fn brief_with_step(step: Contract) -> MissionBrief {
    let acceptance = contract(StepPhase::Acceptance, ProofMethod::Judgement, "src", "yes");
    MissionBrief { steps: vec![step, acceptance], ..brief() }
}

/// An answer with one finding.
pub fn review_answer(verdict: ReviewVerdict) -> ReviewAnswer {
    ReviewAnswer {
        verdict,
        summary: LongText::lossy("read it"),
        findings: vec![Text::lossy("a finding")],
        release: None,
    }
}

/// The result of a run with this commit.
pub fn run_result(commit: u8) -> RunAct {
    RunAct::Deliver { commit: Bytes(vec![commit; 20]), debrief: Debrief::default() }
}

pub(super) fn key_of(subject: &str) -> u8 {
    let others = [
        ("agent", AGENT),
        ("other", OTHER_AGENT),
        ("runner", RUNNER),
        ("runner2", RUNNER + 1),
        ("governor", GOVERNOR),
        ("alice", OWNER),
    ];
    let found = CREW.iter().chain(&others).find(|it| it.0 == subject);
    found.expect("the subject must have a key").1
}

impl World {
    /// An organism with two workers, a reviewer, a runner and [`unit_check`].
    pub fn with_crew() -> World {
        World::with_crew_at(LATEST_LEVEL)
    }

    pub fn with_crew_at(feature_level: u64) -> World {
        let mut parties = parties();
        let agents = CREW.into_iter().map(|(name, _)| (name, ActorKind::Agent));
        for (name, actor_kind) in agents.chain([("runner", ActorKind::Runner)]) {
            parties.subjects.push(DevSubject {
                subject_id: id(name),
                actor_kind,
                public_key: key(key_of(name)).public_key(),
            });
        }
        let mut world = World::founded_by(&genesis_at(parties, feature_level));
        world.make_change(world.amendment(|it| it.checks = vec![unit_check()]));
        world
    }

    /// The same organism, in which the mission [`WORK`] is at this step.
    pub fn with_work(step: Contract) -> World {
        let mut world = World::with_crew();
        world.start_mission(brief_with_step(step));
        world
    }

    /// The number of the mission in the slot.
    fn working(&self) -> MissionNumber {
        self.state.authority.mission_in_slot().unwrap_or(WORK)
    }

    /// The last run of the mission in the slot.
    pub fn last_run(&self) -> WorkerRun {
        let run = self.mission(self.working()).work.run.clone();
        run.expect("a run must be dispatched")
    }

    pub fn pass_seconds(&mut self, seconds: u64) {
        self.tick(self.now() + seconds * 1_000);
    }

    /// A subject acts on the mission in the slot.
    pub fn act_as(&mut self, subject: &str, act: MissionAct) -> Result<(), Refusal> {
        let command = self.act_command(key_of(subject), subject, self.working(), act);
        self.apply(command).reply.map(drop)
    }

    /// A subject reports about the run or panel with this id.
    pub fn report_about(&mut self, id: Digest, subject: &str, act: RunAct) -> Result<(), Refusal> {
        let command = MissionCommand {
            mission: self.working(),
            event_number: 0,
            act: MissionAct::Run { id, act: Box::new(act) },
        };
        let command = self.mission_command(key_of(subject), subject, &command);
        self.apply(command).reply.map(drop)
    }

    /// A subject reports about the last run.
    pub fn report_as(&mut self, subject: &str, act: RunAct) -> Result<(), Refusal> {
        self.report_about(self.last_run().id, subject, act)
    }

    /// The head of `main`. It is commit 1 before the first landing.
    pub fn run_base(&self) -> Bytes {
        let head = self.state.authority.tip_of(&self.last_run().terms.branch);
        head.cloned().unwrap_or(Bytes(vec![1; 20]))
    }

    /// A subject judges the commit of the last run.
    pub fn review_as(&mut self, subject: &str, verdict: ReviewVerdict) -> Result<(), Refusal> {
        let run = self.last_run();
        let packet = run.packet.map_or(Digest::ZERO, |it| it.digest());
        let act = RunAct::Review {
            commit: run.commit.unwrap_or_default(),
            packet_digest: packet,
            answer: review_answer(verdict),
        };
        self.report_as(subject, act)
    }

    /// The proposal of the mission's agent to land a commit on `main`, with all receipts about that commit.
    pub fn run_proposal(&self, commit: u8) -> ActionProposal {
        let agent = self.mission(self.working()).agent.as_str();
        let mut proposal = self.proposal(agent, MAIN, self.run_base().0[0], commit);
        let jobs = self.state.authority.checks.values();
        let own = jobs.filter(|it| Some(&it.request.land) == proposal.payload.land());
        proposal.evidence = own.filter_map(|it| Some(it.result.as_ref()?.receipt.evidence_digest())).collect();
        proposal.evidence.sort();
        (proposal.expected_boundary_version, proposal.expected_contract_version) =
            self.governance().constitution.versions_for(&proposal.payload);
        proposal.mission_id = Some(self.working().id());
        proposal
    }

    /// The commit of the last run.
    pub fn run_commit(&self) -> u8 {
        self.last_run().commit.expect("the run must have a result").0[0]
    }

    /// A subject proposes a landing.
    pub fn freeze_as(&mut self, subject: &str, proposal: &ActionProposal) -> Result<IntentDigest, Refusal> {
        let command = self.freeze_command(key_of(subject), subject, proposal);
        match self.apply(command).reply? {
            Acceptance::Frozen(intent) => Ok(intent),
            other => panic!("{other:?}"),
        }
    }

    /// The mission's agent proposes the commit of the last run.
    pub fn freeze_run(&mut self) -> Result<IntentDigest, Refusal> {
        let agent = self.mission(self.working()).agent.clone();
        self.freeze_as(agent.as_str(), &self.run_proposal(self.run_commit()))
    }

    /// Decides a frozen landing, and the gate moves the ref.
    pub fn finish_landing(&mut self, intent: IntentDigest) -> TransactionId {
        let commit = self.intent(intent).payload.land().expect("a landing").new.0[0];
        let (id, marker) = self.commit(intent);
        self.ok(self.claim(id, marker));
        self.ok(self.outcome(id, marker, OutcomeKind::Done, commit));
        id
    }

    /// Every party does its duty, until the last run is in this phase. Each run makes another commit.
    #[track_caller]
    pub fn run_until(&mut self, phase: RunPhase) {
        let first = self.last_run();
        let worker = first.worker.as_str();
        for step in RunPhase::ALL.iter().filter(|it| (first.phase..phase).contains(*it)) {
            let done = match step {
                RunPhase::Dispatching => self.report_as(worker, RunAct::Start { base: self.run_base() }),
                RunPhase::Executing => {
                    self.report_as(worker, run_result(self.mission(self.working()).event_number as u8))
                }
                RunPhase::Gate => {
                    self.checked(self.run_proposal(self.run_commit()), |_| {});
                    Ok(())
                }
                RunPhase::Review => self.review_as("reviewer", ReviewVerdict::Approve),
                _ => self.freeze_run().map(|it| self.finish_landing(it)).map(drop),
            };
            assert_eq!(done, Ok(()), "in the phase {step}");
        }
        let last = self.last_run();
        assert!(last.phase == phase || phase == RunPhase::Landed && last.id != first.id, "{last:?}");
    }
}
