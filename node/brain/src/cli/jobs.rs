//! The arguments and the output of `redlatch brain jobs`, which lists, starts and cancels the service's ingests.

use clap::Args;
use redlatch_brain_model::job::{self, Job};
use redlatch_brain_model::{BrainAnswer, Request};
use redlatch_terminal::output;

#[derive(Args)]
pub(super) struct JobsOptions {
    /// The id of a job.
    id: Option<String>,
    /// Cancel that job, if it is yours.
    #[arg(long, requires = "id")]
    cancel: bool,
    /// Start a job in which the service fetches and reads the branch.
    #[arg(long, conflicts_with = "id")]
    refresh: bool,
}

impl JobsOptions {
    pub(super) fn request(self) -> Request {
        Request::Jobs(job::Jobs { id: self.id, cancel: self.cancel, refresh: self.refresh })
    }
}

pub(super) fn text(answer: &BrainAnswer) -> String {
    let row = |job: &Job| {
        let caller = job.caller.clone().unwrap_or_else(|| "-".to_owned());
        let [waited, ran] = [job.waited_seconds, job.ran_seconds].map(|seconds| format!("{seconds} s"));
        vec![job.id.clone(), job.kind.clone(), job.state.clone(), caller, waited, ran]
    };
    output::table(&["job", "kind", "state", "caller", "waited", "ran"], &Vec::from_iter(answer.jobs.iter().map(row)))
}
