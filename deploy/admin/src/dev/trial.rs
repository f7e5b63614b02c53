//! Runs the trial of the check that `redlatch dev` defines.
//!
//! That check is in force from the organism's first moment, so no landing goes unchecked. Its first run waits for the
//! trial.

use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::file::{self, Access};
use redlatch_base::world;
use redlatch_client::git::Git;
use redlatch_client::in_force::InForce;
use redlatch_client::propose::{Check, ProposedChange, lacks_setup_hosts};
use redlatch_client::trial::{FILE, Trial, TrialVerdict};
use redlatch_client::{Client, Failure, escape};
use redlatch_terminal::{CommonOptions, output};
use redlatch_types::records::CheckRule;

use super::Processes;
use super::reconfigure::{OperatorView, propose_and_approve};
use crate::check::trial::{self, RUNNER_FILE, read_sandbox};
use crate::kinds::RUNNER;

/// How often to poll the default branch after its tip has failed a trial.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Whether the runner gives the setup and the check the whole network.
fn has_network(folder: &Path) -> Result<bool, Failure> {
    let sandbox = read_sandbox(&folder.join(RUNNER_FILE))?;
    Ok(sandbox.get("network").and_then(toml::Value::as_bool) == Some(true))
}

/// Prints the organism's setup and check, and which network access each has.
pub(super) fn describe(folder: &Path, check: &Check) -> Result<(), Failure> {
    let has_network = has_network(folder)?;
    let describe_access = |hosts: &[String], without_hosts: &str| match hosts {
        _ if has_network => "with the network".to_owned(),
        [] => without_hosts.to_owned(),
        _ => format!("with access only to {}", hosts.join(", ")),
    };
    if !check.setup.is_empty() {
        let network = describe_access(&check.setup_hosts, "with access only to the hosts that it uses in its trial");
        output::note(&format!("setup, {network}: {}", escape::line(&check.setup)));
    }
    let network = describe_access(&check.hosts, "without the network");
    output::note(&format!("every commit must pass this check, {network}: {}", escape::line(&check.command)));
    let what = if check.test_paths.is_empty() {
        "changes how the check runs"
    } else {
        "weakens the tests, or changes how they run"
    };
    output::note(&format!("a person must approve a commit that {what}"));
    Ok(())
}

/// A trial that is due. The runners are stopped until it has ended, so they do not run the check without its result.
pub(super) struct DueTrial {
    check: CheckRule,
    stopped_runners: Vec<PathBuf>,
}

impl DueTrial {
    /// Stops the runners, if the check needs a trial.
    pub(super) async fn prepare(
        folder: &Path,
        processes: &mut Processes,
        operator: &CommonOptions,
    ) -> Result<Option<DueTrial>, Failure> {
        if !folder.join(RUNNER_FILE).exists() {
            return Ok(None);
        }
        let dev_check = OperatorView::fetch(operator).await?.dev_check;
        let Some(check) = dev_check.filter(|it| is_due(folder, it)) else { return Ok(None) };
        Ok(Some(DueTrial { check, stopped_runners: processes.stop_role(RUNNER.role).await }))
    }

    /// Tries the check, and starts the runners again.
    pub(super) async fn run(
        self,
        folder: &Path,
        processes: &mut Processes,
        operator: &CommonOptions,
        ready_within: Duration,
    ) -> Result<TrialVerdict, Failure> {
        let OperatorView { client, rules, .. } = OperatorView::fetch(operator).await?;
        let verdict = try_check(folder, operator, &client, &rules, &self.check).await;
        processes.restart_runners(&self.stopped_runners, ready_within).await?;
        Ok(verdict)
    }
}

/// A check that has passed its trial in the same sandbox is not tried again, unless its setup has no hosts.
fn is_due(folder: &Path, check: &CheckRule) -> bool {
    let changed_at = |file: &str| folder.join(file).metadata().and_then(|it| it.modified()).ok();
    // A result that is older than the runner's configuration may come from another sandbox.
    let is_current = changed_at(FILE) > changed_at(RUNNER_FILE);
    let has_passed =
        is_current && Trial::stored(folder).is_some_and(|stored| stored.is_of(check) && !stored.verdict.is_warning());
    let is_learning = lacks_setup_hosts(check) && !matches!(has_network(folder), Ok(true));
    check.terms.ci.is_none() && (is_learning || !has_passed)
}

/// Tries the check, adds to it what the trial has found, and stores the result for `redlatch status`.
async fn try_check(
    folder: &Path,
    operator: &CommonOptions,
    client: &Client,
    rules: &InForce,
    check: &CheckRule,
) -> TrialVerdict {
    let repo = trial::address(client, rules, check.repository.as_str()).unwrap_or(".");
    let protection = rules.constitution.protection_of(&check.repository);
    let tried = trial::run_here(check, repo, protection, Some(folder), client.reporter()).await;
    let result = tried.unwrap_or_else(|failure| Trial {
        check: Trial::digest_of(check),
        verdict: TrialVerdict::HeadFails,
        text: failure.text,
        setup_hosts: Vec::new(),
        cannot_fail: false,
    });
    let untried = Check::with_same_paths(check);
    let learned = untried.clone().with_result_of(&result, rules.feature_level);
    if learned != untried
        && let Err(failure) = Box::pin(replace(folder, operator, check, learned)).await
    {
        output::note(&format!("WARNING: the check lacks its trial's result until the next start: {}", failure.text));
    }
    let written = serde_json::to_vec(&result).map(|json| file::replace_file(&folder.join(FILE), &json, Access::Public));
    if let Ok(Err(error)) = written {
        output::note(&format!("redlatch status cannot repeat the result: {error}"));
    }
    trial::report(&result, client.reporter());
    result.verdict
}

/// Replaces the check `tried`, unless persons have changed it during its trial.
async fn replace(folder: &Path, operator: &CommonOptions, tried: &CheckRule, learned: Check) -> Result<(), Failure> {
    let current = OperatorView::fetch(operator).await?.dev_check;
    if current.as_ref() != Some(tried) {
        return Err(Failure::usage("the check has changed during its trial"));
    }
    propose_and_approve(folder, operator, &ProposedChange::Check(learned)).await
}

/// As long as the default branch's tip fails the check, tries again after each move of that branch. Never returns.
pub(super) async fn repeat_while_tip_fails<T>(
    folder: &Path,
    operator: &CommonOptions,
    mut verdict: Option<TrialVerdict>,
) -> T {
    let tip = || {
        let client = operator.client("operator").ok()?;
        let address = client.config().address_of(super::reconfigure::repository(&client))?;
        // This reads only the organism's local copy of the repository. A forge is not polled, because it limits
        // requests.
        Git::of_directory(Path::new(address)).line(&["rev-parse", "HEAD"]).ok()
    };
    while verdict == Some(TrialVerdict::HeadFails)
        && let Some(failed_tip) = tip()
    {
        while tip().is_none_or(|it| it == failed_tip) {
            world::sleep(POLL_INTERVAL).await;
        }
        verdict = match OperatorView::fetch(operator).await {
            Ok(OperatorView { client, rules, dev_check: Some(check) }) if is_due(folder, &check) => {
                Some(try_check(folder, operator, &client, &rules, &check).await)
            }
            Ok(_) => None,
            Err(failure) => {
                output::note(&format!("WARNING: the next trial waits until the branch moves again: {}", failure.text));
                verdict
            }
        };
    }
    std::future::pending().await
}
