//! Answers three calls that only the leader can answer, because only the leader knows who runs which job.
//!
//! `checks` lists the check jobs and results of a commit. `work` gives a runner, worker or reviewer its next job.
//! `crew` lists the workers and reviewers.

use std::time::Duration;

use prost::Message;
use redlatch_base::world::{self, Monotonic};
use redlatch_base::{PeerIdentity, Role};
use redlatch_journal::checks::CheckJob;
use redlatch_journal::{Authority, IndexKey};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_store::{Engine, StorageFault};
use redlatch_types::event::Event;
use redlatch_types::limits::RUN_LIVE_LOG_BYTES_MAX;
use redlatch_types::records::{ActorKind, GateReceipt};
use redlatch_types::{Canonical, Digest, Envelope, Name, SubjectId};
use tonic::Status;

use super::{NodeContext, digest};
use crate::dispatch::{Dispatch, check_attempt_id, evidence_jobs, open_jobs};
use crate::{answer, held_work};

/// Most results of one commit that are read.
const RESULTS_MAX: usize = 128;
/// Most jobs that a runner names in one call.
const NAMED_JOBS_MAX: usize = 1_024;
/// How long the call of an idle runner waits for a job, unless the runner allows a longer wait. It is below the 300 ms
/// after which the runner would also ask another node.
///
/// During a longer wait, the leader looks for a job at this interval, because another runner's lease can end without a
/// new journal entry.
const JOB_WAIT: Duration = Duration::from_millis(200);
/// Most bytes of what a worker or reviewer announces, with its log.
const ANNOUNCEMENT_BYTES_MAX: usize = 2 * RUN_LIVE_LOG_BYTES_MAX;

/// The result of one attempt at a check.
pub(super) struct CheckAttemptResult {
    position: u64,
    pub(super) runner: SubjectId,
    pub(super) receipt: GateReceipt,
    envelope: Envelope,
}

/// The end of a list, oldest first.
pub(super) struct LatestItems<T> {
    pub(super) items: Vec<T>,
    /// Whether earlier items were left out.
    pub(super) is_cut: bool,
}

/// The jobs and results of a candidate.
pub(super) fn checks<E: Engine>(
    context: &NodeContext<E>,
    caller: &PeerIdentity,
    request: &v1::ChecksRequest,
) -> Result<v1::ChecksResponse, Status> {
    check_leads(context)?;
    let candidate = digest("candidate", &request.candidate)?;
    let jobs = context.raft.read(|state| {
        let all = state.authority.checks.values();
        let dispatch = context.dispatch();
        let of_candidate = all.filter(|job| job.request.land.candidate_digest() == candidate);
        let describe = |job: &CheckJob| {
            let repository = &job.request.land.resource.repository;
            let with_log = request.with_logs && may_read_logs(&state.authority, caller, repository);
            describe_job(&state.authority, &dispatch, job, with_log)
        };
        of_candidate.map(describe).collect()
    });
    let LatestItems { items: results, is_cut } =
        results(context, candidate).map_err(|fault| answer::storage_status(&fault))?;
    Ok(v1::ChecksResponse {
        jobs,
        is_cut,
        results: results
            .into_iter()
            .map(|result| v1::CheckResult {
                runner: result.runner.to_string(),
                receipt: result.envelope.to_canonical(),
                position: result.position,
            })
            .collect(),
    })
}

/// A log can show code, so only persons, operators and subjects with the scope of its repository may read it.
fn may_read_logs(authority: &Authority, caller: &PeerIdentity, repository: &Name) -> bool {
    let subject = authority.governance.as_ref().and_then(|governance| governance.enrolled(&caller.name.parse().ok()?));
    !caller.role.is_in_roster()
        && subject.is_some_and(|subject| {
            matches!(subject.actor_kind, ActorKind::Human | ActorKind::Operator) || subject.scopes.contains(repository)
        })
}

/// Describes one job. It is `void` if it can no longer be run, or if its passing result no longer counts.
fn describe_job(authority: &Authority, dispatch: &Dispatch, job: &CheckJob, with_log: bool) -> v1::CheckJob {
    let governance = authority.governance.as_ref();
    let check = governance.and_then(|it| it.requested_check(&job.request));
    let assignment = dispatch.assignment_of(&check_attempt_id(job));
    let running = assignment.as_ref().map(|it| it.runner);
    let has_setup = check.is_some_and(|it| it.terms.setup.is_some());
    let state = match &job.result {
        None if authority.open_check(job).is_none() => "void",
        None if running.is_some() => "running",
        None => "waiting",
        Some(result) if !result.has_passed => "failed",
        Some(_) if authority.passed_check(job, &job.requester).is_some() => "passed",
        Some(_) => "void",
    };
    let may_run = |name: &SubjectId| {
        let (Some(governance), Some(check)) = (governance, check) else {
            return false;
        };
        governance.enrolled(name).is_some_and(|runner| governance.may_check(runner, check, &job.requester))
            && authority.check_stopped_by(&job.request.land, name).is_none()
    };
    let runner = job.result.as_ref().map(|it| &it.runner).or(running);
    let stop = authority.check_stopped_by(&job.request.land, &job.requester);
    let progress = dispatch.progress_of(&check_attempt_id(job)).filter(|_| state == "running");
    v1::CheckJob {
        id: job.request.job_id().0.to_vec(),
        name: check.map(|it| it.name.to_string()).unwrap_or_default(),
        state: state.to_owned(),
        runner: runner.map(ToString::to_string).unwrap_or_default(),
        receipt: job.result.as_ref().map(|it| it.receipt.to_canonical()).unwrap_or_default(),
        stopped_by: stop.map_or("", |it| it.code()).to_owned(),
        has_runner: dispatch.willing_runners(&check_attempt_id(job)).into_iter().any(may_run),
        is_in_setup: state == "running" && has_setup && assignment.is_some_and(|it| it.is_in_setup),
        running_ms: progress.map(|it| it.running_ms),
        log_end: progress.filter(|_| with_log).map(|it| it.log_end.clone()).unwrap_or_default(),
    }
}

/// The results of the latest check attempts on a candidate.
pub(super) fn results<E: Engine>(
    context: &NodeContext<E>,
    candidate: Digest,
) -> Result<LatestItems<CheckAttemptResult>, StorageFault> {
    let key = |byte| IndexKey::CheckResult { candidate, receipt: Digest([byte; 32]) }.to_bytes();
    let LatestItems { items: positions, is_cut } = latest_positions(context, key, RESULTS_MAX)?;
    let mut results = Vec::new();
    for position in positions {
        let leaf = context.raft.leaf(position)?.unwrap_or_default();
        if let Ok(Event::CheckReported { runner, receipt, envelope }) = Event::from_canonical(&leaf) {
            results.push(CheckAttemptResult { position, runner, receipt: *receipt, envelope });
        }
    }
    Ok(LatestItems { items: results, is_cut })
}

/// Finds the leaves whose index keys lie between `key(0)` and `key(0xff)`. Returns the positions of the latest `max`.
///
/// The index is sorted by digest and not by position, so this has to read all positions first.
pub(super) fn latest_positions<E: Engine>(
    context: &NodeContext<E>,
    key: impl Fn(u8) -> Vec<u8>,
    max: usize,
) -> Result<LatestItems<u64>, StorageFault> {
    let mut positions = context.raft.find_between(&key(0), &key(0xff), usize::MAX)?;
    positions.sort_unstable();
    let latest = positions.split_off(positions.len().saturating_sub(max));
    Ok(LatestItems { items: latest, is_cut: !positions.is_empty() })
}

/// The next job of a runner. The call of an idle runner waits for a job, so that a check begins as soon as it is
/// requested.
pub(super) async fn work<E: Engine>(
    context: &NodeContext<E>,
    caller: &PeerIdentity,
    request: v1::WorkRequest,
    allowed_wait: Duration,
) -> Result<v1::WorkResponse, Status> {
    let is_idle = caller.role == Role::Runner && request.running.is_empty();
    let begun = Monotonic::now();
    let mut applied = context.raft.watch_applied_position();
    loop {
        applied.borrow_and_update();
        let answer = work_now(context, caller, request.clone())?;
        if answer.job.is_some() {
            // Ask the witnesses to cosign at once. The caller will next ask any node for the job's receipt, and a
            // follower would first wait for the leader to collect these cosignatures.
            context.raft.cosigner().needs_witnesses(applied.borrow().size);
        }
        let time_left = allowed_wait.max(JOB_WAIT).saturating_sub(begun.elapsed());
        let may_wait = is_idle && answer.job.is_none() && !time_left.is_zero();
        // Retry after the next applied entry. After a timeout, retry only if more waiting time remains.
        let should_retry = may_wait
            && world::timeout(time_left.min(JOB_WAIT), applied.changed())
                .await
                .map_or(time_left > JOB_WAIT, |it| it.is_ok());
        if !should_retry {
            return Ok(answer);
        }
    }
}

fn work_now<E: Engine>(
    context: &NodeContext<E>,
    caller: &PeerIdentity,
    request: v1::WorkRequest,
) -> Result<v1::WorkResponse, Status> {
    check_leads(context)?;
    let instance = digest("instance", &request.instance)?;
    let mut named = request.running.iter().chain(&request.skipped);
    if named.clone().count() > NAMED_JOBS_MAX || named.any(|it| it.len() != 32) {
        return Err(NoAnswer::Invalid.status(format!("name at most {NAMED_JOBS_MAX} jobs, each by 32 bytes")));
    }
    if request.in_setup.len() > request.running.len() || request.in_setup.iter().any(|it| it.len() != 32) {
        return Err(NoAnswer::Invalid.status("only a running job can be in its setup".to_owned()));
    }
    let is_too_long =
        |progress: &v1::JobProgress| progress.id.len() != 32 || progress.log_end.len() > RUN_LIVE_LOG_BYTES_MAX;
    if request.progress.len() > request.running.len() || request.progress.iter().any(is_too_long) {
        let text = format!("only a running job has a log, of at most {RUN_LIVE_LOG_BYTES_MAX} bytes");
        return Err(NoAnswer::Invalid.status(text));
    }
    if request.announcement.as_ref().is_some_and(|announcement| announcement.encoded_len() > ANNOUNCEMENT_BYTES_MAX) {
        return Err(NoAnswer::Invalid.status(format!("an announcement has at most {ANNOUNCEMENT_BYTES_MAX} bytes")));
    }
    let answer = context.raft.read(|state| {
        let authority = &state.authority;
        let now = Monotonic::now();
        let subject = authority.governance.as_ref()?.enrolled(&caller.name.parse().ok()?)?;
        let name = &subject.subject_id;
        let mut dispatch = context.dispatch();
        let mut open = match (caller.role, subject.actor_kind, &request.announcement) {
            (Role::Runner, _, None) => open_jobs(authority, subject),
            (Role::Client, ActorKind::Agent, Some(_)) => dispatch.open_duties(authority, name, now),
            _ => return None,
        };
        open.extend(evidence_jobs(authority, subject));
        if held_work::is_held(authority) {
            open.retain(|job| job.goes_on_while_held(&request.running));
        }
        Some(dispatch.answer(name, instance, request, &open, now))
    });
    answer.ok_or_else(|| NoAnswer::Denied.status(format!("{} is not an enrolled runner", caller.name)))
}

/// Lists the workers and reviewers, with their logs about the current run if the caller may read those.
pub(super) fn crew<E: Engine>(context: &NodeContext<E>, caller: &PeerIdentity) -> Result<v1::CrewResponse, Status> {
    check_leads(context)?;
    let readable_run = context.raft.read(|state| {
        let authority = &state.authority;
        let run = authority.mission(authority.mission_in_slot()?)?.work.run.as_ref()?;
        may_read_logs(authority, caller, &run.terms.branch.repository).then(|| run.clone())
    });
    Ok(v1::CrewResponse { members: context.dispatch().crew(readable_run.as_ref()) })
}

/// Fails with a pointer to the leader, unless this node leads.
pub(super) fn check_leads<E: Engine>(context: &NodeContext<E>) -> Result<(), Status> {
    if context.raft.leads() {
        return Ok(());
    }
    let leader = context.raft.leader().and_then(|id| context.name_of(id));
    Err(NoAnswer::not_leader(leader.as_deref()))
}
