//! Evaluator `impact`: computes which files a change *reaches*, and checks them against this verifier's rules. A change
//! reaches the files outside its diff that refer to the changed files, directly or through other files.
//!
//! ```text
//!   own clone ─▶ redlatch-brain, in the sandbox of `command` ─▶ Answer ─▶ complete? ─▶ rules ─▶ Report
//!                  └ writes: a cache beside the clone
//! ```
//!
//! Each verifier runs the brain's program itself, without a network, so no verifier depends on a shared service. The
//! first run indexes the whole repository, which can take longer than a ballot.
//!
//! The brain matches references only by names and imports, so it can miss some. Therefore this evaluator runs only
//! together with `git`, and can only add a rejection.

mod rules;
mod settings;

use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use redlatch_base::exit::ExitCode;
use redlatch_base::file;
use redlatch_base::world::{self, Monotonic};
use redlatch_brain_model::{Impact, Request};
use redlatch_types::Name;
use redlatch_types::records::{ActionClass, LandPayload};
use serde_json::Value;

use super::command::{CommandEvaluator, ProgramJob};
use super::git::{LandingRefs, ObjectId, Quarantine};
use super::{Evaluator, EvaluatorError, EvaluatorInput, EvaluatorReport, json};
use rules::ImpactRules;
pub use settings::ImpactConfig;

/// Maximum number of reached files that the brain lists. If it truncates the list, the evaluator rejects the change.
const FILES_MAX: u32 = 1_000;
const ANSWER_BYTES_MAX: usize = 8 << 20;

/// The evaluator.
pub struct ImpactEvaluator {
    /// Runs the brain. The program's deadline is longer than that of a ballot, so that its first indexing can finish.
    program: CommandEvaluator,
    quarantine: Arc<Quarantine>,
    rules: Arc<ImpactRules>,
    /// How long a ballot waits for the program.
    deadline: Duration,
}

impl ImpactEvaluator {
    async fn judge(&self, input: &EvaluatorInput) -> Result<EvaluatorReport, EvaluatorError> {
        let Some(land) = input.intent().payload.land() else {
            return Ok(EvaluatorReport::rejecting("this evaluator judges landings only"));
        };
        let report = world::timeout(self.deadline, self.ask(input, land)).await;
        report.map_err(|_| {
            format!(
                "no impact within {} ms; a first ingest goes on, so propose the landing again later",
                self.deadline.as_millis()
            )
        })?
    }

    async fn ask(&self, input: &EvaluatorInput, land: &LandPayload) -> Result<EvaluatorReport, EvaluatorError> {
        let started = Monotonic::now();
        let new = ObjectId::new(&land.new.0).ok_or("the candidate is not a full object id")?;
        let landing = LandingRefs { candidate: &new, evidence: &input.intent().evidence };
        let clone = self.quarantine.clone_with_candidate(landing).await?;
        let old = match land.old.0.as_slice() {
            [] => self.quarantine.fork_point(input, &new).await?,
            bytes => Some(ObjectId::new(bytes).ok_or("the old head is not a full object id")?),
        };
        let old = old.map(|it| it.to_string()).unwrap_or_default();
        let request = Request::Impact(Impact { target: format!("{old}..{new}"), limit: Some(FILES_MAX) });
        // The verifier itself never opens a file in this folder.
        let cache = clone.with_extension("brain");
        file::create_private_folder(&cache).map_err(|error| EvaluatorError::Trouble(error.to_string()))?;
        let options =
            [format!("--repo={}", clone.display()), format!("--at={new}"), format!("--cache={}", cache.display())];
        // With these options, the answer also lists files whose only link to the change is a matching name.
        let command = ["--local", "-o", "json", "ask"].map(str::to_owned);
        let job = ProgramJob {
            arguments: options.into_iter().chain(command).collect(),
            read: Some(clone),
            write: Some(cache),
            input: serde_json::to_vec(&request).map_err(|error| error.to_string())?,
            answer_bytes_max: ANSWER_BYTES_MAX,
        };
        let rules = Arc::clone(&self.rules);
        let judge = move |status: ExitStatus, output: &[u8]| {
            if !status.success() {
                return Err(failure(status, output));
            }
            let answer =
                json::read(output).map_err(|why| format!("cannot read the answer of redlatch-brain: {why}"))?;
            Ok(rules.judge(&new.to_string(), &answer))
        };
        self.program.run(started, job, judge).await
    }
}

/// Says why the program has failed. The program prints the cause as JSON, unless it has crashed. Only its refusal of the
/// question is the candidate's fault.
fn failure(status: ExitStatus, output: &[u8]) -> EvaluatorError {
    let printed: Value = serde_json::from_slice(output).unwrap_or_default();
    let cause = printed["error"]["cause"].as_str().map_or_else(|| status.to_string(), str::to_owned);
    let reason = format!("redlatch-brain has failed: {cause}");
    if status.code() == Some(ExitCode::Usage as i32) {
        EvaluatorError::Unusable(reason)
    } else {
        EvaluatorError::Trouble(reason)
    }
}

impl Evaluator for ImpactEvaluator {
    fn name(&self) -> Name {
        self.program.name()
    }

    fn judges(&self, class: ActionClass) -> bool {
        class == ActionClass::Land
    }

    /// The evaluator set waits a little longer than this evaluator does. So the evaluator's own message about the
    /// timeout, which says what to do, gets into the finding.
    fn deadline(&self) -> Option<Duration> {
        Some(self.deadline + settings::MARGIN)
    }

    fn gives_up_after(&self) -> Option<Duration> {
        Some(self.deadline)
    }

    fn evaluate<'a>(&'a self, input: &'a EvaluatorInput) -> BoxFuture<'a, Result<EvaluatorReport, EvaluatorError>> {
        Box::pin(self.judge(input))
    }
}
