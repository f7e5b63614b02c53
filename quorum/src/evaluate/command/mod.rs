//! Evaluator `command/NAME`: runs a program of the operator in a sandbox.
//!
//! ```text
//!   input ─▶ JSON on standard input ─▶ the program ─▶ one JSON object on standard output ─▶ report
//!                                        │ reads: system programs, configured paths, the candidate's clone
//!                                        └ writes: a folder that is deleted afterwards
//! ```
//!
//! The program approves only by a valid answer with exit code 0. An invalid answer rejects the intent. A program that
//! is late, or fails without a rejection, gives no verdict. `docs/operate/evaluators.md` explains how to write one.

mod answer;
mod run;
pub mod sandbox;
mod settings;

use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use redlatch_base::world::{self, Monotonic};
use redlatch_types::Name;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use super::git::{LandingRefs, ObjectId, Quarantine};
use super::{Evaluator, EvaluatorError, EvaluatorInput, EvaluatorReport, document};
pub use sandbox::Protection;
use sandbox::SandboxPlan;
pub use settings::{CommandConfig, SandboxHost};

/// Longest answer, in bytes. It has room for the longest finding with JSON escapes.
const ANSWER_BYTES_MAX: usize = 128 * 1024;

/// What one run gets, in addition to the settings.
pub(super) struct ProgramJob {
    pub(super) arguments: Vec<String>,
    /// A folder that the program may read.
    pub(super) read: Option<PathBuf>,
    /// A folder that the program may change, and that outlives the run.
    pub(super) write: Option<PathBuf>,
    /// The program's standard input.
    pub(super) input: Vec<u8>,
    pub(super) answer_bytes_max: usize,
}

/// The evaluator.
pub struct CommandEvaluator {
    name: Name,
    /// The binary that contains the sandbox.
    binary: PathBuf,
    plan: SandboxPlan,
    /// The clones of candidates, if the program reads them.
    quarantine: Option<Arc<Quarantine>>,
    /// The total time to fetch the candidate, wait for a free run slot, and run the program.
    deadline: Duration,
    /// One permit for each concurrent run.
    run_slots: Arc<Semaphore>,
}

impl CommandEvaluator {
    async fn judge(&self, input: &EvaluatorInput) -> Result<EvaluatorReport, EvaluatorError> {
        let started = Monotonic::now();
        let clone = world::timeout(self.deadline, self.clone_for(input));
        let clone = clone
            .await
            .map_err(|_| format!("the candidate was not fetched within {} ms", self.deadline.as_millis()))??;
        let mut document = document::of(input);
        document.insert("clone".to_owned(), json!(clone));
        let job = ProgramJob {
            arguments: Vec::new(),
            read: clone,
            write: None,
            input: Value::Object(document).to_string().into_bytes(),
            answer_bytes_max: ANSWER_BYTES_MAX,
        };
        let name = self.name.clone();
        let judge = move |status: ExitStatus, output: &[u8]| match answer::read(output) {
            answer if status.success() => answer.map_err(|error| EvaluatorError::Unusable(error.to_string())),
            Ok(rejection) if !rejection.objections.is_empty() => Ok(rejection),
            _ => Err(EvaluatorError::Trouble(format!("the program of {name} has failed: {status}"))),
        };
        self.run(started, job, judge).await
    }

    /// Runs the program, and lets `judge` read its exit status and output. The deadline counts from `started`.
    pub(super) async fn run(
        &self,
        started: Monotonic,
        job: ProgramJob,
        judge: impl FnOnce(ExitStatus, &[u8]) -> Result<EvaluatorReport, EvaluatorError> + Send + 'static,
    ) -> Result<EvaluatorReport, EvaluatorError> {
        let time_left = || self.deadline.saturating_sub(started.elapsed());
        let run_slot = world::timeout(time_left(), Arc::clone(&self.run_slots).acquire_owned());
        let Ok(Ok(run_slot)) = run_slot.await else {
            let waited = self.deadline.as_millis();
            return Err(EvaluatorError::Trouble(format!("no run was free within {waited} ms: runs_max is reached")));
        };
        let binary = self.binary.clone();
        let mut plan = self.plan.clone();
        let time_left = time_left();
        plan.arguments.extend_from_slice(&job.arguments);
        plan.read.extend(job.read.clone());
        plan.write.extend(job.write.clone());
        // In its own task, so that the permit is held until the program has ended, even if the caller stops waiting.
        let running = world::spawn(async move {
            let report = run::run(&binary, &plan, &job, time_left, judge).await;
            drop(run_slot);
            report
        });
        running.await.map_err(|error| EvaluatorError::Trouble(error.to_string()))?
    }

    /// Returns the bare clone with the candidate. `None` if the program does not read it, or the intent has no
    /// candidate.
    async fn clone_for(&self, input: &EvaluatorInput) -> Result<Option<PathBuf>, EvaluatorError> {
        let (Some(quarantine), Some(land)) = (&self.quarantine, input.intent().payload.land()) else {
            return Ok(None);
        };
        let id = ObjectId::new(&land.new.0).ok_or("the candidate is not a full object id")?;
        let landing = LandingRefs { candidate: &id, evidence: &input.intent().evidence };
        quarantine.clone_with_candidate(landing).await.map(Some)
    }
}

impl Evaluator for CommandEvaluator {
    fn name(&self) -> Name {
        self.name.clone()
    }

    fn gives_up_after(&self) -> Option<Duration> {
        Some(self.deadline)
    }

    fn evaluate<'a>(&'a self, input: &'a EvaluatorInput) -> BoxFuture<'a, Result<EvaluatorReport, EvaluatorError>> {
        Box::pin(self.judge(input))
    }
}
