//! The service's side of `redlatch brain jobs`: lists, starts and cancels ingests of a repository. The caller sees
//! each [`IngestTicket`] as a job.
//!
//! These requests do not wait for a snapshot or for writes, and their answers contain no file names.

use redlatch_base::exit::{ExitCode, Failure};
use redlatch_brain_model::job::{Job, Jobs};
use redlatch_brain_model::{BrainAnswer, Confidence};

use super::runtime::{Backend, Runtime};
use super::schedule::{JobKind, RepositoryStatus};
use super::tickets::{CancelError, IngestTicket};

/// The suffix ` (job ID)` for a message, with the oldest job that has not ended. Empty if all jobs have ended.
pub(super) fn job_suffix(status: &RepositoryStatus) -> String {
    status.tickets.iter().find(|it| it.is_open()).map(|it| format!(" (job {})", it.id)).unwrap_or_default()
}

fn unknown(name: &str) -> Failure {
    Failure::new(ExitCode::Usage, format!("{name} has no job with this id"))
        .hint("list the jobs with `redlatch brain jobs`; the service forgets old jobs, and all jobs at a restart")
}

fn job_of(ticket: &IngestTicket, status: &RepositoryStatus, now_ms: u64) -> Job {
    let state = match ticket.verdict {
        Some(verdict) => verdict.word(),
        None if ticket.is_waiting() => "waiting",
        None if status.is_late => "running_after_timeout",
        None => "running",
    };
    Job {
        id: ticket.id.to_string(),
        kind: JobKind::Ingest.word().to_owned(),
        state: state.to_owned(),
        caller: ticket.caller.clone(),
        waited_seconds: ticket.waited_ms(now_ms) / 1_000,
        ran_seconds: ticket.ran_ms(now_ms) / 1_000,
    }
}

/// Answers a request about the jobs of the repository `name`. The listener has checked that `subject` has this
/// repository in its scope.
pub(super) fn answer<B: Backend>(
    runtime: &Runtime<B>,
    name: &str,
    subject: &str,
    request: &Jobs,
) -> Result<BrainAnswer, Failure> {
    request.validate().map_err(|it| Failure::new(ExitCode::Usage, it))?;
    let mut id = request.id.as_deref().map(str::parse::<u64>).transpose().map_err(|_| unknown(name))?;
    if request.refresh {
        let ticket = runtime.request(name, subject);
        id = Some(ticket.map_err(|_| Failure::new(ExitCode::Refused, format!("{name} has no served paths")))?);
    }
    if let Some(id) = id
        && request.cancel
    {
        runtime.cancel(name, id, subject).map_err(|error| match error {
            CancelError::Unknown => unknown(name),
            CancelError::NotOwn => Failure::new(ExitCode::Refused, format!("job {id} does not belong to {subject}"))
                .hint("the service or another subject needs it; wait for it, or ask your clone with --local"),
        })?;
    }
    let status = runtime.status(name);
    let now_ms = runtime.now_ms();
    let listed = status.tickets.iter().filter(|ticket| match id {
        Some(id) => ticket.id == id,
        // List all open jobs, and the ended jobs of the service and of this subject.
        None => ticket.is_open() || ticket.caller.as_deref().is_none_or(|caller| caller == subject),
    });
    let jobs = Vec::from_iter(listed.map(|it| job_of(it, &status, now_ms)));
    let reason = match (id, jobs.first()) {
        (Some(_), None) => return Err(unknown(name)),
        (Some(id), Some(job)) => format!("job {id} has the state {}", job.state),
        (None, _) => format!("the latest jobs of {name}"),
    };
    Ok(BrainAnswer { verdict: Confidence::Act, reason, jobs, ..BrainAnswer::default() })
}
