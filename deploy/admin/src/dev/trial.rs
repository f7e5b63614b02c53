//! Tries a check in the sandbox of a runner on this machine: for `redlatch dev`, and for `redlatch propose check --try`.
//!
//! In such a *trial*, the check must pass on the *head*, the newest commit of the default branch, and must fail once
//! the source files are broken. The *own check* is the check that `redlatch dev` defines.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access, FileError};
use redlatch_base::world;
use redlatch_client::git::Git;
use redlatch_client::propose::Check;
use redlatch_client::trial::{self, Request, Trial, TrialVerdict};
use redlatch_client::{Client, Failure, escape};
use redlatch_terminal::{Common, output};
use redlatch_types::Canonical;
use redlatch_types::records::CheckV1;
use toml::Table;

use super::grow::{own_check, read_service};
use super::survey::Survey;
use crate::services::binary;

/// After the head has failed a trial, how often `redlatch dev` looks whether the default branch has moved.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The configuration of the first runner of a development organism.
const RUNNER_FILE: &str = "clients/runner/runner.toml";

/// Tries a check on the default branch. Uses the sandbox of the runner in the development organism `folder`. Without
/// such a runner, uses a sandbox with the programs of this terminal.
///
/// # Errors
/// [`Failure`] if the repository cannot be read, or if the sandbox does not work.
pub async fn try_check(client: &Client, check: &CheckV1, folder: Option<&Path>) -> Result<Trial, Failure> {
    output::note("trying the check: it must pass on the default branch, and fail if the source files are broken");
    let setup = Check::of(check).setup;
    if !setup.is_empty() {
        output::note(&format!("the setup runs first, and can take minutes: {}", escape::line(&setup)));
    }
    let work = tempfile::tempdir().map_err(FileError::io("create", Path::new("a temporary folder")))?;
    let name = check.repository.as_str();
    let rules = client.for_call().await?.in_force().await?;
    let added = rules.repositories.iter().find(|it| it.name == check.repository);
    let repo_address = client.config().address_of(name).or(added.map(|it| it.url.as_str()));
    let sandbox = match folder.map(|it| it.join(RUNNER_FILE)).filter(|it| it.exists()) {
        Some(file) => read_service(&file).map(|(_, sandbox)| sandbox)?,
        None => Table::try_from(Survey::of(".").sandbox(work.path(), &Check::of(check), false)).unwrap_or_default(),
    };
    let request = Request {
        check: check.to_canonical(),
        protection: rules.constitution.protection_of(&check.repository).to_canonical(),
        repo: repo_address.unwrap_or(".").to_owned(),
        sandbox,
        folder: work.path().to_owned(),
    };
    let path = work.path().join("request");
    let failure_of = |what: &dyn std::fmt::Display| {
        Failure::new(ExitCode::Error, format!("cannot try the check {}: {what}", check.name))
    };
    file::create_file(&path, &serde_json::to_vec(&request).map_err(|it| failure_of(&it))?, Access::Private)?;
    let mut runner = tokio::process::Command::new(binary("redlatch-runner")?);
    runner.arg(trial::COMMAND).arg(path).stdin(Stdio::null()).kill_on_drop(true);
    let output = runner.output().await.map_err(|it| failure_of(&it))?;
    serde_json::from_slice(&output.stdout).map_err(|_| failure_of(&String::from_utf8_lossy(&output.stderr).trim()))
}

/// Prints the result of a trial.
pub fn report(trial: &Trial) {
    let start = if trial.verdict.is_warning() { "WARNING: " } else { "" };
    output::note(&format!("{start}{}", escape::lines(&trial.text)));
}

/// Prints the organism's setup and check, and which network access each has.
pub(super) fn describe(folder: &Path, check: &Check) -> Result<(), Failure> {
    let (_, sandbox) = read_service(&folder.join(RUNNER_FILE))?;
    let is_enabled = |key| sandbox.get(key).and_then(toml::Value::as_bool) == Some(true);
    let describe_access = |has_network, hosts: &[String]| match hosts {
        [_, ..] if !is_enabled("network") => format!("with access only to {}", hosts.join(", ")),
        _ if has_network => "with the network".to_owned(),
        _ => "without the network".to_owned(),
    };
    if !check.setup.is_empty() {
        output::note(&format!(
            "setup, {}: {}",
            describe_access(is_enabled("network") || is_enabled("setup_network"), &check.setup_hosts),
            escape::line(&check.setup)
        ));
    }
    let network = describe_access(is_enabled("network"), &check.hosts);
    output::note(&format!("every commit must pass this check, {network}: {}", escape::line(&check.command)));
    let what = if check.test_paths.is_empty() {
        "changes how the check runs"
    } else {
        "weakens the tests, or changes how they run"
    };
    output::note(&format!("a person must approve a commit that {what}"));
    Ok(())
}

/// Tries the organism's check, and stores the result for `redlatch status`. A check that has passed its trial in the same
/// sandbox is not tried again. Returns the verdict, if there is a new one.
pub(super) async fn try_own_check(folder: &Path, operator: &Common) -> Option<TrialVerdict> {
    let (client, _, check) = own_check(operator).await.ok()?;
    let check = check.filter(|it| it.terms.ci_optional.is_none())?;
    let stored = folder.join(trial::FILE);
    let changed_at = |path: &Path| path.metadata().and_then(|it| it.modified()).ok();
    // A result that is older than the runner's configuration may come from another sandbox.
    let is_current = changed_at(&stored) > changed_at(&folder.join(RUNNER_FILE));
    if is_current
        && Trial::stored(folder).is_some_and(|it| it.check == check.digest().to_string() && !it.verdict.is_warning())
    {
        return None;
    }

    let trial = try_check(&client, &check, Some(folder)).await.unwrap_or_else(|failure| Trial {
        check: check.digest().to_string(),
        verdict: TrialVerdict::HeadFails,
        text: failure.text,
    });
    let written = serde_json::to_vec(&trial).map(|it| file::replace_file(&stored, &it, Access::Public));
    if let Ok(Err(error)) = written {
        output::note(&format!("redlatch status cannot repeat the result: {error}"));
    }
    report(&trial);
    Some(trial.verdict)
}

/// Finishes the first trial. As long as the head fails the check, tries again after each move of the default branch.
/// Never returns.
///
/// `result` is the output of `trial` if that future has already ended. If `result` is `None`, this function awaits
/// `trial`.
pub(super) async fn finish<T>(
    folder: &Path,
    operator: &Common,
    result: Option<Option<TrialVerdict>>,
    trial: impl Future<Output = Option<TrialVerdict>>,
) -> T {
    let mut verdict = match result {
        Some(verdict) => verdict,
        None => trial.await,
    };
    let head = || {
        let client = operator.client("operator").ok()?;
        let address = client.config().address_of(super::grow::repository(&client))?;
        // This reads only the organism's local copy of the repository. A forge is not polled, because it limits
        // requests.
        Git::of_directory(Path::new(address)).line(&["rev-parse", "HEAD"]).ok()
    };
    while verdict == Some(TrialVerdict::HeadFails)
        && let Some(failed_head) = head()
    {
        while head().is_none_or(|it| it == failed_head) {
            world::sleep(POLL_INTERVAL).await;
        }
        verdict = try_own_check(folder, operator).await;
    }
    std::future::pending().await
}
