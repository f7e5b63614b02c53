//! The dry run of `land`: `redlatch compare` with the base and the checks of that landing.
//!
//! `compare` runs in a process of its own, which loads no key. It runs the agent's code only in a sandbox that hides
//! this server's keys, and it ends with this server.

use std::io::{self, Write};
use std::path::Path;
use std::process::{Output, Stdio};

use redlatch_base::platform::running_executable;
use redlatch_client::answer::{FailureAnswer, PredictedOutcome, Prediction};
use redlatch_client::land::{Land, LandingBasis};
use redlatch_client::logs::without_colours;
use redlatch_client::{Client, ExitCode, Failure, Refusal, refused};
use redlatch_types::Canonical;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::process::Command;

use crate::argument_types::usage;
use crate::reply::shortened;

/// Most reasons in an answer.
const REASONS_MAX: usize = 20;
/// The length to which a log is shortened.
const LOG_CHARS_MAX: usize = 8_000;

/// What the checks would make of the landing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Predicted {
    /// `alone`, `ask` (persons would decide) or `fails`.
    #[schemars(with = "String")]
    pub(super) verdict: PredictedOutcome,
    /// The head of the branch.
    base: String,
    /// The first reasons why the commit would not land alone.
    reasons: Vec<String>,
    /// The output of a failed check.
    log: String,
    /// The checks that the forge's CI runs. The verdict leaves them out.
    skipped_checks: Vec<String>,
}

pub(super) struct DryRunResult {
    /// The full name of the branch.
    pub(super) reference: String,
    pub(super) predicted: Predicted,
}

/// Runs the checks of a landing on this machine.
pub(super) async fn predict(client: &Client, request: &Land) -> Result<DryRunResult, Failure> {
    if client.own_stop().await?.is_some() {
        return Err(refused(Refusal::Frozen));
    }
    let mut basis = Box::pin(client.landing_basis(request)).await?;
    let of_forge = basis.checks.extract_if(.., |it| it.terms.ci.is_some());
    let skipped_checks = Vec::from_iter(of_forge.map(|it| it.name.to_string()));
    if basis.checks.is_empty() {
        return Err(usage(format!("{} has no check that can run on this machine", basis.reference))
            .hint("Call `land` without `dry_run`."));
    }
    let config = client.config();
    let output = compare(&basis, [config.signing_key.as_path(), config.tls.key.as_path()]).await;
    let output =
        output.map_err(|error| Failure::new(ExitCode::Error, format!("cannot run redlatch compare: {error}")))?;
    let prediction = read(&output)?;
    let predicted = Predicted {
        verdict: prediction.verdict,
        base: prediction.base,
        reasons: prediction.reasons.into_iter().take(REASONS_MAX).map(|it| it.text).collect(),
        log: shortened(&without_colours(&prediction.log), LOG_CHARS_MAX),
        skipped_checks,
    };
    Ok(DryRunResult { reference: basis.reference, predicted })
}

/// Runs `redlatch compare` to its end.
async fn compare(basis: &LandingBasis, keys: [&Path; 2]) -> io::Result<Output> {
    let mut definitions = tempfile::NamedTempFile::new()?;
    definitions.write_all(&basis.checks.to_canonical())?;
    let mut command = Command::new(running_executable()?);
    command.args(["compare", "-o", "json", "--definitions"]).arg(definitions.path());
    command.arg("--caller").arg(std::process::id().to_string());
    for key in keys {
        command.arg("--hide").arg(key);
    }
    command.arg(basis.base.to_string()).arg(basis.commit.to_string());
    command.stdin(Stdio::null()).output().await
}

/// The prediction or the failure that `compare` has printed.
fn read(output: &Output) -> Result<Prediction, Failure> {
    if let Ok(prediction) = serde_json::from_slice::<Prediction>(&output.stdout) {
        return Ok(prediction);
    }
    let Ok(FailureAnswer { error }) = serde_json::from_slice::<FailureAnswer>(&output.stdout) else {
        let messages = String::from_utf8_lossy(&output.stderr);
        return Err(Failure::new(
            ExitCode::Error,
            format!("redlatch compare has ended with {}: {messages}", output.status),
        ));
    };
    let code = [ExitCode::Usage, ExitCode::Unavailable].into_iter().find(|it| *it as u32 == error.exit_code);
    Err(Failure { hint: error.hint, ..Failure::new(code.unwrap_or(ExitCode::Error), error.cause) })
}
