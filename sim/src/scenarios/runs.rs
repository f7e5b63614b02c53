//! The scenario `runs`: workers carry out a mission, while worker, runner, reviewer and leader are killed in each phase
//! of a run. `workload/runs.rs` plays the workers.
//!
//! In the mission's first step several runs fail, each for another reason. In each of the next four steps, one kind of
//! process is killed. In the last step the worker dies, and a second worker takes over.

use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_base::world::JoinHandle;
use redlatch_journal::mission::{Mission, PositionId, WorkerRun};
use redlatch_types::records::{MissionChange, RedScope, RunChange, RunEnd, RunPhase};

use super::missions::count_complete;
use super::organism::subject;
use super::{another_leader, expect, first_leader};
use crate::faults::Fault;
use crate::goals::Goal;
use crate::seed::Rng;
use crate::trace::Who;
use crate::workload::Workload;
use crate::workload::runs::{MISSION, REVIEWER, SECOND_WORKER, WORKER};
use crate::world::{Failure, World};

/// How long the work may take to reach its next milestone.
const STEP_TIMEOUT: Duration = Duration::from_secs(120);
const PHASES: [RunPhase; 5] =
    [RunPhase::Dispatching, RunPhase::Executing, RunPhase::Gate, RunPhase::Review, RunPhase::MergeWait];
/// The processes to kill. Each victim has one step of the mission, and is killed in every phase of that step.
const VICTIMS: [Party; 4] = [Party::Agent(WORKER), Party::Runner, Party::Agent(REVIEWER), Party::Leader];
/// Number of the mission's steps of work: one for failing runs, one for each victim, one for the second worker.
const STEPS: usize = VICTIMS.len() + 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Party {
    Agent(u64),
    Runner,
    Leader,
}

/// The state of the scenario. `processes` has the running workers, reviewer and runner.
struct RunsScenario<'a> {
    world: &'a mut World,
    load: Workload,
    rng: Rng,
    processes: BTreeMap<Party, JoinHandle<()>>,
}

/// Runs the scenario. Each step must land exactly once, and the mission must never have to ask a founder for help.
pub(super) async fn runs(world: &mut World) -> Result<Workload, Failure> {
    let load = Workload::for_runs(world);
    first_leader(world).await?;
    let mut scenario =
        RunsScenario { rng: world.seed.rng("scenario"), world, load: load.clone(), processes: BTreeMap::new() };
    scenario.begin().await?;
    scenario.fail_first_runs().await?;
    for (step, victim) in (1..).zip(VICTIMS) {
        for phase in PHASES {
            scenario.reach(step, phase).await?;
            scenario.restart(victim).await?;
        }
    }
    scenario.replace_worker().await?;
    let is_complete = |world: &World| (count_complete(world) == 1).then_some(());
    world.until("the mission is complete", STEP_TIMEOUT, is_complete).await?;
    check_outcome(world).map(|()| load)
}

impl RunsScenario<'_> {
    async fn begin(&mut self) -> Result<(), Failure> {
        self.restart(Party::Runner).await?;
        self.outside("the work is ordered", |load, mut rng| async move {
            load.require_check(&mut rng).await;
            load.ratify_block("src", &mut rng).await;
            load.try_to_avoid_block(&mut rng).await;
            load.order_work(STEPS, &mut rng).await;
        })
        .await?;
        for agent in [WORKER, SECOND_WORKER, REVIEWER] {
            self.restart(Party::Agent(agent)).await?;
        }
        Ok(())
    }

    /// Ends the first run with a RED, and the second run by changing a block. The workload then lets the third run fail
    /// its check, and the fourth run fail its review.
    async fn fail_first_runs(&mut self) -> Result<(), Failure> {
        let run = self.reach(0, RunPhase::Executing).await?;
        self.load.order(RedScope::Mission(MISSION.id()));
        let is_latched = |_: &World| (self.load.reds_waiting() == 0).then_some(());
        self.world.until("the RED is latched", STEP_TIMEOUT, is_latched).await?;
        self.deliver_late(run).await?;
        self.load.goal(self.world, Goal::Reset);
        self.reach(0, RunPhase::Gate).await?;
        self.outside("the block changes", |load, mut rng| async move { load.ratify_block("lib", &mut rng).await }).await
    }

    /// Kills the worker in a random phase, and waits until the second worker has taken over. Then the first returns
    /// with a late result.
    async fn replace_worker(&mut self) -> Result<(), Failure> {
        let phase = self.rng.one_of(&PHASES).expect("there are phases");
        let run = self.reach(STEPS as u64 - 1, phase).await?;
        self.kill(Party::Agent(WORKER));
        self.until("the fallback takes over", |mission| (mission.agent == subject(SECOND_WORKER)).then_some(()))
            .await?;
        self.deliver_late(run).await?;
        self.restart(Party::Agent(WORKER)).await
    }

    /// Has the worker deliver a result that comes too late for its run, and checks that the journal refuses it.
    async fn deliver_late(&mut self, run: WorkerRun) -> Result<(), Failure> {
        let deliver = |load: Workload, mut rng| async move { load.deliver(&run, &mut rng).await };
        let accepted = self.outside("a late result is answered", deliver).await?;
        expect(accepted.is_none(), || "a late result is accepted".to_owned())
    }

    /// Waits until the run of this step has reached this phase, and then for a further random time. Returns the run as
    /// it was before that pause.
    async fn reach(&mut self, step: u64, phase: RunPhase) -> Result<WorkerRun, Failure> {
        let is_there = |run: &&WorkerRun| (run.position, run.phase) == (PositionId::Step(step), phase);
        let what = format!("step {step} is in the phase {phase}");
        let run = self.until(&what, |mission| mission.open_run().filter(is_there).cloned()).await?;
        let pause_ms = match phase {
            RunPhase::Gate => self.rng.between(1_000, 5_000),
            _ => self.rng.between(1, 800),
        };
        self.world.run(Duration::from_millis(pause_ms)).await?;
        Ok(run)
    }

    async fn until<T>(&mut self, what: &str, find: impl Fn(&Mission) -> Option<T>) -> Result<T, Failure> {
        let found = |world: &World| world.leader()?.1.read(|state| find(state.authority.mission(MISSION)?));
        self.world.until(what, STEP_TIMEOUT, found).await
    }

    fn kill(&mut self, party: Party) {
        if let Some(process) = self.processes.remove(&party) {
            self.world.context.note(Who::World, format_args!("kills {party:?}"));
            process.abort();
        }
    }

    async fn restart(&mut self, party: Party) -> Result<(), Failure> {
        if party == Party::Leader {
            let leader = first_leader(self.world).await?;
            self.world.apply_fault(Fault::Kill(leader));
            another_leader(self.world, leader).await?;
            self.world.start(leader);
            return Ok(());
        }
        self.kill(party);
        let start = |load: Workload, mut rng: Rng| async move {
            let process = match party {
                Party::Agent(agent) => load.start_worker_or_reviewer(agent, rng.digest()),
                _ => load.start_runner(rng.digest()),
            };
            (party, process)
        };
        let started = self.outside("a process starts", start).await?;
        self.processes.extend([started]);
        Ok(())
    }

    /// Runs a task on the clients' host, and waits for its result.
    async fn outside<F>(&mut self, what: &str, task: impl FnOnce(Workload, Rng) -> F) -> Result<F::Output, Failure>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let task = task(self.load.clone(), self.load.rng(&self.rng.digest().to_string()));
        let (sender, receiver) = std::sync::mpsc::channel();
        self.world.spawn(async move { drop(sender.send(task.await)) });
        self.world.until(what, STEP_TIMEOUT, |_| receiver.try_recv().ok()).await
    }
}

/// Checks that the unsuccessful runs have ended for the expected reasons, that each step has landed once, and that the
/// mission has opened no branch to ask a founder.
fn check_outcome(world: &World) -> Result<(), Failure> {
    let observed = world.context.observed();
    let (mut ends, mut questions) = (Vec::new(), 0);
    for event in observed.journal.missions.values() {
        match event.change {
            // `Silent` is how a run ends when the second worker takes over. Such ends are not compared.
            MissionChange::Run { change: RunChange::Ended { end, .. }, .. } if end != RunEnd::Silent => ends.push(end),
            MissionChange::BranchOpened { .. } => questions += 1,
            _ => {}
        }
    }
    let landings = observed.journal.landings.values().filter(|it| it.is_committed).count();
    let expected = [RunEnd::Stopped, RunEnd::StaleScope, RunEnd::CheckFailed, RunEnd::ChangeRequested, RunEnd::Lost];
    expect(ends == expected && landings == STEPS && questions == 0, || {
        format!("{landings} landings and {questions} questions to a founder, after runs that ended as {ends:?}")
    })
}
