//! `redlatch-runner try FILE`: tries out a check in the sandbox, and prints the result without reporting it to the
//! journal.
//!
//! `redlatch dev` and `redlatch propose check --try` write the request into FILE, and start this command.

use std::io::Write;
use std::path::Path;

use crate::config::SandboxConfig;
use crate::sandbox::Bubblewrap;
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::file;
use redlatch_client::trial::{self, TrialRequest};
use redlatch_types::Canonical;
use redlatch_types::records::{CheckRule, RefProtection};

/// Converts a failure of the client library into the failure type of the services.
pub(super) fn from_client_failure(failure: redlatch_client::Failure) -> Failure {
    Failure { code: failure.code, text: failure.text, hint: failure.hint }
}

fn failed(error: impl ToString) -> Failure {
    Failure::new(ExitCode::Error, error.to_string())
}

/// Runs the trial that a file asks for, and prints its result as JSON.
pub(super) fn run(request: &Path) -> Result<(), Failure> {
    let request: TrialRequest<SandboxConfig> = serde_json::from_slice(&file::read_file(request)?).map_err(failed)?;
    let check = CheckRule::from_canonical(&request.check).map_err(failed)?;
    let protection = RefProtection::from_canonical(&request.protection).map_err(failed)?;
    let sandbox = Bubblewrap::new(request.sandbox, &[&request.folder], &request.folder)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().map_err(failed)?;
    let trial =
        runtime.block_on(trial::run(&check, protection, &request.repo, &sandbox)).map_err(from_client_failure)?;
    std::io::stdout().write_all(&serde_json::to_vec(&trial).map_err(failed)?).map_err(failed)
}
