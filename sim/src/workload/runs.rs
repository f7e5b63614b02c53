//! The workload of the scenario `runs`: workers and a reviewer that use the runner's real loop, with simulated
//! programs.
//!
//! The workers also try what the journal must refuse: a second start, a second result, a landing without a review, and
//! a reservation above the budget.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use redlatch_base::Ignore;
use redlatch_base::Role;
use redlatch_base::world::{JoinHandle, sleep, spawn};
use redlatch_journal::Authority;
use redlatch_journal::authority::{EffectStage, IntentStage, TransactionStage};
use redlatch_journal::mission::{NextAct, WorkerRun};
use redlatch_link::nodes::Nodes;
use redlatch_proto::v1;
use redlatch_proto::v1::job::Kind;
use redlatch_runner::job_loop::{JobHandler, JobLoop};
use redlatch_service::diagnostics::Diagnostics;
use redlatch_types::command::RawCommand;
use redlatch_types::records::*;
use redlatch_types::{Bytes, Canonical, Digest, MissionNumber, SubjectId};

use super::checks::{CHECKED, check};
use super::coordinator::build_claim;
use super::people::RETRY_PAUSE;
use super::{Candidate, Workload, activate};
use crate::goals::NextStep;
use crate::human_decisions::Basis;
use crate::mission_acts::{NextMissionCommand, contract};
use crate::organism::{Organism, agent_name, agent_number};
use crate::seed::Rng;
use crate::world::World;

/// The one mission.
pub(crate) const MISSION: MissionNumber = MissionNumber(1);
/// The agent that orders the work.
const PRINCIPAL: u64 = 1;
pub(crate) const WORKER: u64 = 2;
pub(crate) const SECOND_WORKER: u64 = 3;
pub(crate) const REVIEWER: u64 = 4;
/// The minimum time that each duty takes. So each phase of a run also lasts at least this long.
const DUTY_TIME: Duration = Duration::from_secs(1);
/// The attempt whose commit fails its check.
const BROKEN_ATTEMPT: u64 = 3;
/// The attempt to which the reviewer answers CHANGE.
const REVISED_ATTEMPT: u64 = 4;
/// The budget of the mission.
const BUDGET: u64 = 100;

/// One process of a worker or reviewer.
struct WorkerOrReviewer {
    load: Workload,
    agent: u64,
    nodes: Nodes,
}

impl JobHandler for WorkerOrReviewer {
    fn nodes(&self) -> BoxFuture<'_, Nodes> {
        Box::pin(async { self.nodes.clone() })
    }

    fn announcement(&self) -> Option<v1::Announcement> {
        Some(v1::Announcement::default())
    }

    fn run(&self, job: Kind) -> BoxFuture<'_, Result<bool, String>> {
        Box::pin(async move {
            let Kind::Duty(duty) = job else {
                return Err("an agent has got a runner's job".to_owned());
            };
            self.load.count("duties");
            let mut rng = self.load.rng(&format!("duty {}", self.load.counts().of("duties")));
            sleep(DUTY_TIME).await;
            Ok(self.perform(duty, &mut rng).await.is_some())
        })
    }
}

impl WorkerOrReviewer {
    /// Performs a duty. `None` means that the duty is not done, and the leader then gives it out again.
    async fn perform(&self, duty: v1::Duty, rng: &mut Rng) -> Option<()> {
        let (load, agent, id) = (&self.load, self.agent, Digest(duty.id.try_into().ok()?));
        let mission = load.read_state(|it| it.mission(MISSION).cloned())?;
        let is_first_try = mission.current_progress().is_some_and(|it| it.failed_tries.is_empty());
        let run = mission.work.run.filter(|it| it.id == id);
        match duty.kind.parse::<DutyKind>().ok()? {
            DutyKind::Execute => self.execute(&run?, rng).await,
            DutyKind::Check => {
                let land = run?.landing()?;
                for check in [check(), block_check()] {
                    load.request_check(agent, &land, &check, rng).await.ok()?;
                }
                // Wait for ever. The runner's loop cancels this job when the phase ends.
                std::future::pending().await
            }
            DutyKind::Review => {
                let (run, worker) = (run?, agent_number(mission.agent.as_str())?);
                // The journal must refuse both: the worker lands before the review, and reviews its own work.
                load.propose_run(worker, &run, rng).await;
                load.report(worker, id, review(&run, ReviewVerdict::Approve)?, rng).await;
                self.call_provider(id, rng).await;
                if run.attempt == REVISED_ATTEMPT && is_first_try {
                    load.report(agent, id, RunAct::NoVerdict(Text::lossy("simulated")), rng).await;
                }
                let verdict = match run.attempt {
                    REVISED_ATTEMPT => ReviewVerdict::Change,
                    _ => ReviewVerdict::Approve,
                };
                load.report(agent, id, review(&run, verdict)?, rng).await
            }
            DutyKind::Land => load.propose_run(agent, &run?, rng).await,
            DutyKind::Clean => load.report(agent, id, RunAct::Clean, rng).await,
            DutyKind::TakeOver => load.report(agent, id, RunAct::TakeOver(mission.agent), rng).await,
            DutyKind::Complete => {
                load.act(agent, mission.event_number, MissionAct::Complete { carry_forward: Vec::new() }, rng).await
            }
            DutyKind::Seal | DutyKind::Reveal | DutyKind::Choose | DutyKind::Claim | DutyKind::Prepare => None,
        }
    }

    /// Meters a simulated call to the provider. It first tries to reserve the whole budget, which is more than is left.
    /// Then it reserves a cost of 2, and reports that it has used 1.
    async fn call_provider(&self, run: Digest, rng: &mut Rng) {
        let program = rng.digest();
        let meter = |cost: u64| ProgramUsage { program, cost, usage: ModelUsage::default() };
        for act in [RunAct::Reserve(meter(BUDGET)), RunAct::Reserve(meter(2)), RunAct::Settle(meter(1))] {
            self.load.report(self.agent, run, act, rng).await;
        }
    }

    /// Starts a run and delivers its commit. It sends the start and the result twice, and the journal must refuse each
    /// repeat.
    async fn execute(&self, run: &WorkerRun, rng: &mut Rng) -> Option<()> {
        let (load, agent) = (&self.load, self.agent);
        if run.phase == RunPhase::Executing {
            // The run was started before this duty began, for example by a process that was killed. Report it as lost.
            let lost = RunAct::Fail { end: RunEnd::Lost, debrief: Debrief::default() };
            return load.report(agent, run.id, lost, rng).await;
        }
        let head = load.read_state(|state| Some(state.tip_of(&branch()).cloned()))?;
        let start = RunAct::Start { base: head.unwrap_or(Bytes(vec![1; 20])) };
        load.report(agent, run.id, start.clone(), rng).await?;
        load.report(agent, run.id, start, rng).await;
        sleep(2 * DUTY_TIME).await;
        self.call_provider(run.id, rng).await;
        load.deliver(run, rng).await?;
        load.deliver(run, rng).await;
        Some(())
    }
}

impl Workload {
    /// Starts the parties that decide, land and stop the work.
    pub(crate) fn for_runs(world: &World) -> Workload {
        let load = Workload::idle(world);
        world.spawn(activate(load.clone()));
        load.start_pulses(world);
        world.spawn(decide(load.clone()));
        load.start_ordered_reds(world);
        load.start_actuator(world);
        load
    }

    /// Starts a process of a worker or reviewer. Aborting the task kills it.
    pub(crate) fn start_worker_or_reviewer(&self, agent: u64, instance: Digest) -> JoinHandle<()> {
        let process =
            WorkerOrReviewer { load: self.clone(), agent, nodes: self.nodes(Role::Client, &agent_name(agent), None) };
        spawn(JobLoop::new(Arc::new(process), 2, instance, &Diagnostics::default()).run())
    }

    /// People ratify the block, with `path` as its boundary. Every simulated commit counts as touching the block.
    pub(crate) async fn ratify_block(&self, path: &str, rng: &mut Rng) {
        let next_step = |state: &Authority| {
            let Some(governance) = &state.governance else {
                return NextStep::Wait;
            };
            let block = governance.constitution.with_next_versions(RepositoryBlock {
                name: block_check().name,
                branch: branch(),
                paths: vec![Text::lossy(path)],
                checks: vec![block_check()],
                boundary_version: 0,
                contract_version: 0,
                risk: None,
            });
            match governance.constitution.blocks.contains(&block) {
                true => NextStep::Done,
                false => NextStep::Change(ActionPayload::BlockChange(Box::new(BlockPayload::Ratify(block)))),
            }
        };
        self.change_until_done(next_step, rng).await;
    }

    /// An agent tries two forbidden landings: one that expects a wrong version of the block's boundary, and one without
    /// the block's check. The answers are ignored, because an invariant reports a wrongly accepted landing.
    pub(crate) async fn try_to_avoid_block(&self, rng: &mut Rng) {
        self.freeze_changed(PRINCIPAL, |it| it.expected_boundary_version = 1, rng)
            .await
            .ignore("the invariants judge the result");
        let land = Candidate::Good.landing(rng);
        if let Ok(receipt) = self.get_checked(PRINCIPAL, &land, rng).await {
            self.freeze_with(PRINCIPAL, &land, receipt, rng).await.ignore("the invariants judge the result");
        }
    }

    /// Proposes the mission, with this many steps of work.
    pub(crate) async fn order_work(&self, steps: usize, rng: &mut Rng) {
        self.act(PRINCIPAL, 0, MissionAct::New(Box::new(brief(steps))), rng).await;
    }

    /// The worker of a run reports a new commit as its result.
    pub(crate) async fn deliver(&self, run: &WorkerRun, rng: &mut Rng) -> Option<()> {
        let candidate = match run.attempt {
            BROKEN_ATTEMPT => Candidate::Broken,
            _ => Candidate::Good,
        };
        let result = RunAct::Deliver { commit: candidate.landing(rng).new, debrief: Debrief::default() };
        self.report(agent_number(run.worker.as_str())?, run.id, result, rng).await
    }

    /// Proposes the commit of a run, unless its landing is proposed already.
    async fn propose_run(&self, agent: u64, run: &WorkerRun, rng: &mut Rng) -> Option<()> {
        let land = run.landing()?;
        let (version, mut evidence) = self.read_state(|state| {
            let check_jobs = state.checks.values().filter(|it| it.request.land == land);
            let evidence = check_jobs.filter_map(|job| Some(job.result.as_ref()?.receipt.evidence_digest()));
            let version = state.resources.get(&land.resource.id()).map_or(0, |it| it.store_version);
            let is_proposed = state.mission(MISSION)?.path.last()?.landing.is_some();
            (!is_proposed).then(|| (version, Vec::from_iter(evidence)))
        })?;
        evidence.sort();
        let change = |proposal: &mut ActionProposal| {
            (proposal.payload, proposal.evidence) = (ActionPayload::Land(land.clone()), evidence.clone());
            (proposal.expected_store_version, proposal.mission_id) = (version, Some(MISSION.id()));
        };
        self.freeze_changed(agent, change, rng).await.ok().map(drop)
    }

    async fn report(&self, agent: u64, run: Digest, act: RunAct, rng: &mut Rng) -> Option<()> {
        self.act(agent, 0, MissionAct::Run { id: run, act: Box::new(act) }, rng).await
    }

    /// `None` if the journal refuses the act.
    pub(super) async fn act(&self, agent: u64, event_number: u64, act: MissionAct, rng: &mut Rng) -> Option<()> {
        let (organism, name) = (&self.context.organism, agent_name(agent));
        let payload = MissionCommand { mission: MISSION, event_number, act }.to_canonical();
        let command = |now, key| {
            let signed = organism.originate_as(&name, ActorKind::Agent, now, key, &payload);
            RawCommand::Mission { envelope: signed, payload: Bytes(payload.clone()) }
        };
        self.submit_as(agent, command, rng).await.ok().map(drop)
    }
}

/// Stands in for the person, the coordinator and the gate.
async fn decide(load: Workload) {
    let mut rng = load.rng("decisions about runs");
    while load.is_running() {
        sleep(RETRY_PAUSE).await;
        if let Some(command) = load.read_state(|state| next_decision(&load.context.organism, state, &mut rng)) {
            load.propose_until_answered(command).await;
        }
    }
}

/// Returns the next command of the person, the coordinator or the gate. That is the mission's next act if the mission
/// waits to be readied, confirmed or judged. Otherwise it is the next step of the mission's current landing.
fn next_decision(organism: &Organism, state: &Authority, rng: &mut Rng) -> Option<RawCommand> {
    if let NextAct::Ready | NextAct::Confirm | NextAct::Judge = state.mission_next_act(MISSION)?
        && let NextMissionCommand::Send(command) = organism.next_mission_command(state, 0, rng)?
    {
        return Some(command);
    }
    let digest = state.mission(MISSION)?.path.last()?.landing?;
    let live = state.intents.get(&digest)?;
    let id = match &live.stage {
        IntentStage::Frozen => return organism.decide(state, digest, Basis::Votes, rng),
        IntentStage::Authorized(permit) => {
            return Some(RawCommand::Prepare { intent_digest: digest, capability_id: permit.capability.id() });
        }
        IntentStage::InTransaction(id) => *id,
    };
    let TransactionStage::Committed { marker, effect } = &state.transactions.get(&id)?.stage else {
        return Some(RawCommand::Commit(id));
    };
    let payload = &live.intent.payload;
    let claim = build_claim(&payload.resource(), id, marker.marker);
    Some(match effect {
        EffectStage::Unclaimed => organism.claim(&claim),
        _ => organism.report(&claim, marker.marker, payload.land()?.new.clone()),
    })
}

pub(super) fn review_with(verdict: ReviewVerdict) -> ReviewAnswer {
    ReviewAnswer { verdict, summary: LongText::lossy("simulated"), findings: Vec::new(), release: None }
}

pub(super) fn review(run: &WorkerRun, verdict: ReviewVerdict) -> Option<RunAct> {
    Some(RunAct::Review {
        commit: run.commit.clone()?,
        packet_digest: run.packet.as_ref()?.digest(),
        answer: review_with(verdict),
    })
}

pub(super) fn branch() -> GitRef {
    GitRef { repository: check().repository, reference: Text::lossy(&format!("{CHECKED}work")) }
}

fn block_check() -> CheckRule {
    CheckRule { name: "part".parse().expect("a name"), ..check() }
}

pub(super) fn brief(steps: usize) -> MissionBrief {
    let subject = |agent| agent_name(agent).parse::<SubjectId>().expect("a name");
    let mut step = contract(StepPhase::Work, ProofMethod::Landing, branch().reference.as_str());
    step.task = Some(LongText::lossy("simulated"));
    step.terms.work = Some(Box::new(WorkTerms {
        branch: branch(),
        workers: vec![subject(WORKER), subject(SECOND_WORKER)],
        reviewers: vec![subject(REVIEWER)],
        checks: vec![check().name],
        paths: vec![Text::lossy("**")],
        attempts: 5,
        cost: 1,
        time_limit_seconds: 60,
        capabilities: Vec::new(),
        hosts: Vec::new(),
    }));
    let mut steps = vec![step; steps];
    steps.push(contract(StepPhase::Acceptance, ProofMethod::Judgement, "report"));
    MissionBrief {
        goal: LongText::lossy("simulated"),
        steps,
        agent: subject(PRINCIPAL),
        contacts: Vec::new(),
        budget: BUDGET,
        places: vec![check().repository],
        supersedes: None,
    }
}
