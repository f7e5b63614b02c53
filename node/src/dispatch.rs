//! Assigns the open jobs to the runners that poll the leader for work.
//!
//! The assignments are only in the leader's memory. A job is free again when its runner has been silent for [`LEASE`].
//! A new leader learns the running jobs from the runners' next calls. Two runners may then run the same job, and the
//! first result counts.
//!
//! Workers and reviewers poll in the same way. Each of their calls is a heartbeat. If a worker falls silent, the
//! leader tells one of the run's fallback workers to take over.

use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_base::world::Monotonic;
use redlatch_journal::checks::CheckJob;
use redlatch_journal::mission::{Duty, NextAct, WorkerRun};
use redlatch_journal::stops::scope::PositiveAct;
use redlatch_journal::{Authority, IndexKey};
use redlatch_proto::v1;
use redlatch_proto::v1::job::Kind;
use redlatch_types::records::{ClientIdentity, DutyKind};
use redlatch_types::{Canonical, Digest, SubjectId};

/// How long a silent runner keeps its jobs.
const LEASE: Duration = Duration::from_secs(10);
/// How long a worker may be silent before a fallback takes over.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// A job that one runner may take.
#[derive(Clone, Debug)]
pub(crate) struct OpenJob {
    id: Digest,
    kind: Kind,
    /// The subject that waits for the job.
    subject: SubjectId,
    /// State time of the request for a check. Other jobs have 0, so they come before the checks of the same subject.
    since: u64,
}

/// What a runner has said in its last call.
#[derive(Debug)]
struct RunnerPoll {
    name: SubjectId,
    heard_at: Monotonic,
    /// Ids of the jobs that the runner is running.
    jobs: Vec<Vec<u8>>,
    /// Ids of the running jobs that are still in their setup.
    in_setup: Vec<Vec<u8>>,
    progress: Vec<v1::JobProgress>,
    /// Ids of the jobs that the runner cannot run now.
    skipped: Vec<Vec<u8>>,
    announcement: Option<v1::Announcement>,
}

pub(crate) struct JobAssignment<'a> {
    pub(crate) runner: &'a SubjectId,
    pub(crate) is_in_setup: bool,
}

/// The runners that have asked for work recently.
#[derive(Debug, Default)]
pub(crate) struct Dispatch {
    /// By the runner's name and the random id of its process.
    runners: BTreeMap<(SubjectId, Digest), RunnerPoll>,
    /// Assignments are numbered, and this has the number of the last assignment of each subject's jobs. The subject
    /// with the lowest number is served next, so one subject with many jobs cannot starve the others.
    turns: BTreeMap<SubjectId, u64>,
    last_turn: u64,
    /// When each worker or reviewer has called last.
    heartbeats: BTreeMap<SubjectId, Monotonic>,
    /// Since when this node has received heartbeats without a gap. Before that time, another node may have been the
    /// leader, so a missing heartbeat proves nothing.
    listens_since: Option<Monotonic>,
}

impl OpenJob {
    /// Whether the job is open in a held organism too: it is one of the `running` jobs, or a cleanup after a stop.
    pub(crate) fn goes_on_while_held(&self, running: &[Vec<u8>]) -> bool {
        let is_cleanup = matches!(&self.kind, Kind::Duty(duty) if duty.kind == DutyKind::Clean.word());
        is_cleanup || running.iter().any(|it| it[..] == self.id.0)
    }
}

/// The id under which runners know one request to run a check.
pub(crate) fn check_attempt_id(job: &CheckJob) -> Digest {
    Digest::of_parts(&[&job.request.job_id().0, &job.request_id.0.0])
}

/// The jobs that this runner may run now. Jobs that a stop covers are left out.
pub(crate) fn open_jobs(authority: &Authority, runner: &ClientIdentity) -> Vec<OpenJob> {
    check_jobs(authority, runner).chain(mission_proof_jobs(authority, runner)).collect()
}

/// One job for each requested check that has no result yet.
fn check_jobs(authority: &Authority, runner: &ClientIdentity) -> impl Iterator<Item = OpenJob> {
    authority.checks.values().filter_map(|job| {
        let check = authority.open_check(job)?;
        let repository = &job.request.land.resource.repository;
        let is_unstopped = |subject| {
            authority.stop_of(PositiveAct::Check { repository, party: subject }).is_none()
                && job.mission.is_none_or(|mission| {
                    authority.stop_of(PositiveAct::Run { mission, repository, party: subject }).is_none()
                })
        };
        let may_run = authority.governance.as_ref()?.may_check(runner, check, &job.requester);
        // In the landing queue, the git gate has sent the request on behalf of the requester.
        let sender = job.queued.as_ref().map_or(&job.requester, |(gate, _)| gate);
        (may_run && is_unstopped(&job.requester) && is_unstopped(&runner.subject_id)).then(|| OpenJob {
            id: check_attempt_id(job),
            kind: Kind::Check(IndexKey::Origin { sender: sender.clone(), event_id: job.request_id }.to_bytes()),
            subject: job.requester.clone(),
            since: job.requested_at,
        })
    })
}

/// One job for each mission whose agent claims to be done. The runner tests that claim against the mission's contract.
fn mission_proof_jobs(authority: &Authority, runner: &ClientIdentity) -> impl Iterator<Item = OpenJob> {
    let missions = authority.missions.iter().flat_map(|it| &it.live);
    missions.filter_map(|(number, mission)| {
        let is_due = authority.mission_next_act(*number) == Some(NextAct::Verify)
            && authority.mission_stopped_by(*number).is_none()
            && authority.stop_of(PositiveAct::Proof { mission: *number, runner: &runner.subject_id }).is_none();
        if !is_due {
            return None;
        }
        let claim = mission.path.last()?.claim.as_ref()?;
        Some(OpenJob {
            id: Digest::of_parts(&[&mission.receipt_reference(*number)?.0, &claim.value.0]),
            kind: Kind::Mission(number.0),
            subject: mission.agent.clone(),
            since: 0,
        })
    })
}

/// The evidence jobs that this runner or reviewer may do now, such as measurements, verdicts and release tests.
pub(crate) fn evidence_jobs(authority: &Authority, subject: &ClientIdentity) -> impl Iterator<Item = OpenJob> {
    authority.evidence_jobs(subject).into_iter().map(|job| OpenJob {
        id: job.id(&subject.subject_id),
        kind: Kind::Evidence(job.to_canonical()),
        subject: subject.subject_id.clone(),
        since: 0,
    })
}

impl Dispatch {
    /// Records the heartbeat of a worker or reviewer, and returns its jobs. Jobs that a stop covers are left out,
    /// except cleanups.
    pub(crate) fn open_duties(&mut self, authority: &Authority, name: &SubjectId, now: Monotonic) -> Vec<OpenJob> {
        self.record_heartbeat(name, now);
        let duties = authority.duties(name).into_iter().chain(self.takeover(authority, name, now)).filter(|duty| {
            duty.kind == DutyKind::Clean
                || authority.stop_of(PositiveAct::Mission { mission: duty.mission, party: name }).is_none()
        });
        let job = |duty: Duty| {
            // Reviewers share one job. Every other duty belongs to one subject.
            let owner = if duty.kind == DutyKind::Review { "" } else { name.as_str() };
            OpenJob {
                id: Digest::of_parts(&[&duty.id.0, duty.kind.word().as_bytes(), b"/", owner.as_bytes()]),
                kind: Kind::Duty(v1::Duty {
                    mission: duty.mission.0,
                    kind: duty.kind.to_string(),
                    id: duty.id.0.to_vec(),
                }),
                subject: name.clone(),
                since: 0,
            }
        };
        duties.map(job).collect()
    }

    fn record_heartbeat(&mut self, name: &SubjectId, now: Monotonic) {
        // If no worker has called lately, another node may have been the leader meanwhile.
        let ends_gap = self.heartbeats.values().all(|it| now.since(*it) >= LEASE);
        if ends_gap {
            self.listens_since = Some(now);
        }
        self.heartbeats.insert(name.clone(), now);
    }

    /// Whether a worker has sent no heartbeat for `SILENCE_MAX`, although this node has listened for that long.
    fn is_silent(&self, worker: &SubjectId, now: Monotonic) -> bool {
        let is_long_ago = |at: Monotonic| now.since(at) >= SILENCE_MAX;
        self.listens_since.is_none_or(is_long_ago) && self.heartbeats.get(worker).copied().is_none_or(is_long_ago)
    }

    /// Returns the duty to take over, if the mission waits for a silent worker, and `name` is the first of its
    /// fallbacks that is neither stopped nor silent.
    fn takeover(&self, authority: &Authority, name: &SubjectId, now: Monotonic) -> Option<Duty> {
        let mission = authority.mission(authority.mission_in_slot()?)?;
        let duty = authority.duties(&mission.agent).into_iter().find(|it| it.kind.is_transferable())?;
        let run = mission.work.run.as_ref()?;
        let is_unstopped = |worker| {
            let act =
                PositiveAct::Run { mission: duty.mission, repository: &run.terms.branch.repository, party: worker };
            authority.stop_of(act).is_none()
        };
        let mut fallbacks = run.terms.fallbacks_of(&mission.agent);
        let is_next = fallbacks.find(|worker| is_unstopped(*worker) && !self.is_silent(worker, now)) == Some(name);
        (is_next && self.is_silent(&mission.agent, now)).then_some(Duty { kind: DutyKind::TakeOver, ..duty })
    }

    /// Lists the workers and reviewers that ask for work, each with its announcement.
    ///
    /// An announcement can include the log of a program. The log is passed on only if it is about `run`, and comes from
    /// that run's worker or one of its reviewers.
    pub(crate) fn crew(&self, run: Option<&WorkerRun>) -> Vec<v1::CrewMember> {
        // After a restart, the earlier process still counts as alive for a while. Sort by time, so that the map keeps
        // the latest announcement for each name.
        let mut alive = Vec::from_iter(self.alive());
        alive.sort_by_key(|it| it.heard_at);
        let announced: BTreeMap<_, _> =
            alive.into_iter().filter_map(|runner| Some((&runner.name, runner.announcement.clone()?))).collect();
        let mut announced = Vec::from_iter(announced);
        announced.sort_by_key(|(_, it)| it.priority);
        let member = |(name, mut announcement): (&SubjectId, v1::Announcement)| {
            let own_run = run.filter(|run| run.worker == *name || run.terms.reviewers.contains(name));
            let is_about_own_run = own_run.zip(announcement.log.as_ref()).is_some_and(|(run, log)| log.id == run.id.0);
            if !is_about_own_run {
                announcement.log = None;
            }
            v1::CrewMember { name: name.to_string(), announcement: Some(announcement) }
        };
        announced.into_iter().map(member).collect()
    }

    /// Answers a runner's call for work: says which of its jobs have ended, and assigns a new job if it has room.
    /// `open` lists the jobs that this runner may run.
    pub(crate) fn answer(
        &mut self,
        name: &SubjectId,
        instance: Digest,
        request: v1::WorkRequest,
        open: &[OpenJob],
        now: Monotonic,
    ) -> v1::WorkResponse {
        let key = (name.clone(), instance);
        // Forget the silent runners, and the previous call of this one.
        self.runners.retain(|other, runner| *other != key && now.since(runner.heard_at) < LEASE);
        let is_open = |id: &Vec<u8>| open.iter().any(|it| it.id.0[..] == id[..]);
        let (mut jobs, ended): (Vec<_>, Vec<_>) = request.running.into_iter().partition(is_open);
        let is_free = |job: &&OpenJob| {
            let run_by_others = self.runners.values().flat_map(|it| &it.jobs);
            let mut unavailable = run_by_others.chain(&jobs).chain(&request.skipped);
            !unavailable.any(|id| id[..] == job.id.0)
        };
        let next = if request.has_room {
            open.iter().filter(is_free).min_by_key(|job| (self.turns.get(&job.subject), job.since))
        } else {
            None
        };
        let mut in_setup = request.in_setup;
        if let Some(job) = next {
            // Until the runner's next call, assume that the new job is in its setup, if it has one.
            in_setup.push(job.id.0.to_vec());
            self.last_turn += 1;
            self.turns.insert(job.subject.clone(), self.last_turn);
            jobs.push(job.id.0.to_vec());
        }
        let has_namesake = self.runners.values().any(|it| it.name == *name);
        let runner = RunnerPoll {
            name: name.clone(),
            heard_at: now,
            jobs,
            in_setup,
            progress: request.progress,
            skipped: request.skipped,
            announcement: request.announcement,
        };
        self.runners.insert(key, runner);
        v1::WorkResponse {
            job: next.map(|job| v1::Job { id: job.id.0.to_vec(), kind: Some(job.kind.clone()) }),
            ended,
            has_namesake,
        }
    }

    /// Where a job is running.
    pub(crate) fn assignment_of(&self, job: &Digest) -> Option<JobAssignment<'_>> {
        let has_job = |ids: &[Vec<u8>]| ids.iter().any(|id| id[..] == job.0);
        let runner = self.alive().find(|it| has_job(&it.jobs))?;
        Some(JobAssignment { runner: &runner.name, is_in_setup: has_job(&runner.in_setup) })
    }

    /// How far a running job has come, according to its runner.
    pub(crate) fn progress_of(&self, job: &Digest) -> Option<&v1::JobProgress> {
        let runner = self.alive().find(|runner| runner.jobs.iter().any(|id| id[..] == job.0))?;
        runner.progress.iter().find(|it| it.id[..] == job.0)
    }

    /// The live runners that have not skipped this job.
    pub(crate) fn willing_runners(&self, job: &Digest) -> Vec<&SubjectId> {
        let willing = self.alive().filter(|runner| runner.skipped.iter().all(|id| id[..] != job.0));
        willing.map(|it| &it.name).collect()
    }

    fn alive(&self) -> impl Iterator<Item = &RunnerPoll> {
        self.runners.values().filter(|it| it.heard_at.elapsed() < LEASE)
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    fn job(number: u8, subject: &str) -> OpenJob {
        OpenJob {
            id: Digest([number; 32]),
            kind: Kind::Mission(number.into()),
            subject: subject.parse().expect("a name"),
            since: number.into(),
        }
    }

    /// The process `instance` of the one runner asks, while it runs these jobs.
    fn ask(
        dispatch: &mut Dispatch,
        instance: u8,
        running: &[u8],
        open: &[OpenJob],
        now: Monotonic,
    ) -> v1::WorkResponse {
        let request = v1::WorkRequest {
            running: running.iter().map(|it| vec![*it; 32]).collect(),
            has_room: running.is_empty(),
            ..v1::WorkRequest::default()
        };
        let name = "runner".parse().expect("a name");
        dispatch.answer(&name, Digest([instance; 32]), request, open, now)
    }

    fn given(answer: &v1::WorkResponse) -> Option<u8> {
        answer.job.as_ref().map(|it| it.id[0])
    }

    #[test]
    fn keeps_back_the_jobs_in_the_scope_of_a_stop_also_at_level_9() {
        use redlatch_kit::journal::*;

        let jobs = |scope: &str| {
            let red = |world: &mut World| _ = world.latch(Outbox::new().red(world, &id(scope)));
            let mut world = World::with_runner();
            let mission = world.start_mission(brief());
            world.land_for(mission, NO_COMMIT, 1);
            world.claim_value(mission, digest("commit"));
            red(&mut world);
            let proofs = open_jobs(&world.state.authority, &world.governance().subjects[&id("runner")]);

            let mut world = World::with_crew();
            let places = vec![id("docs"), id("repo")];
            world.start_mission(redlatch_types::records::MissionBrief {
                places,
                ..brief_with_step(work_contract(|_| {}))
            });
            red(&mut world);
            let duties = Dispatch::default().open_duties(&world.state.authority, &id("worker"), Monotonic::now());
            (proofs.len(), duties.len())
        };
        assert_eq!(jobs("subject:other"), (1, 1));
        assert_eq!(jobs("subject:runner"), (0, 1));
        assert_eq!(jobs("repository:repo"), (0, 0));
        assert_eq!(jobs("repository:docs"), (1, 0));
    }

    #[test]
    fn a_stop_of_its_mission_ends_a_check_with_hosts() {
        use redlatch_kit::journal::*;

        for (scope, expected) in [("subject:other", 1), ("mission:m1", 0)] {
            let mut world = World::awaiting_check_with_host();
            let request = world.request_check(&world.run_proposal(world.run_commit()));
            world.ok(request);
            world.latch(Outbox::new().red(&world, &id(scope)));
            assert_eq!(open_jobs(&world.state.authority, &world.governance().subjects[&id("runner")]).len(), expected);
        }
    }

    #[test]
    fn two_processes_with_one_name_get_different_jobs_and_a_repeat_gets_the_same() {
        let (mut dispatch, now) = (Dispatch::default(), Monotonic::now());
        let open = [job(1, "agent"), job(2, "agent")];
        assert_eq!(given(&ask(&mut dispatch, 1, &[], &open, now)), Some(1));
        assert_eq!(given(&ask(&mut dispatch, 1, &[], &open, now)), Some(1));
        let second = ask(&mut dispatch, 2, &[], &open, now);
        assert_eq!((given(&second), second.has_namesake), (Some(2), true));
        assert_eq!(given(&ask(&mut dispatch, 3, &[], &open, now)), None);
    }

    #[test]
    fn a_job_is_free_again_only_after_its_runner_is_silent() {
        let (mut dispatch, start) = (Dispatch::default(), Monotonic::now());
        let open = [job(1, "agent")];
        // A new leader learns the job from the runner.
        ask(&mut dispatch, 1, &[1], &open, start);
        assert_eq!(given(&ask(&mut dispatch, 2, &[], &open, start.plus(LEASE / 2))), None);
        assert_eq!(given(&ask(&mut dispatch, 2, &[], &open, start.plus(LEASE))), Some(1));
        assert_eq!(ask(&mut dispatch, 2, &[1], &[], start.plus(LEASE)).ended, [[1; 32]]);
    }

    #[test]
    fn a_worker_is_silent_only_while_this_node_hears_the_others() {
        let (mut dispatch, start) = (Dispatch::default(), Monotonic::now());
        let [worker, fallback]: [SubjectId; 2] = ["worker", "fallback"].map(|it| it.parse().expect("a name"));
        dispatch.record_heartbeat(&worker, start);
        // Another node leads until second 100.
        for second in 100..=130 {
            let now = start.plus(Duration::from_secs(second));
            dispatch.record_heartbeat(&fallback, now);
            assert_eq!(dispatch.is_silent(&worker, now), second == 130);
        }
    }

    #[test]
    fn a_subject_with_many_jobs_does_not_keep_another_one_waiting() {
        let (mut dispatch, now) = (Dispatch::default(), Monotonic::now());
        let open = [job(1, "flood"), job(2, "flood"), job(3, "flood"), job(4, "agent")];
        assert_eq!(given(&ask(&mut dispatch, 1, &[], &open, now)), Some(1));
        assert_eq!(given(&ask(&mut dispatch, 1, &[], &open[1..], now)), Some(4));
    }
}
