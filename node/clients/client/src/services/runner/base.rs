//! Remembers each run of a check. After a failure, finds out whether the check fails on the commit's base too, and
//! whether the failed tests are flaky.
//!
//! The runner adds the answers to the receipt's findings. They tell the agent whether its own change has caused the
//! failure.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::file::{self, Access};
use redlatch_base::world::{self, Monotonic};
use redlatch_test_reports::{Test, TestOutcome};
use redlatch_types::limits::{CHECK_TTL_MS, COVERAGE_LEVEL};
use redlatch_types::records::{GateReceipt, Text};
use redlatch_types::{Bytes, Digest};

use super::ProvenJob;
use super::history::{RunHistory, RunTiming, failed_tests};
use super::not_run::is_ended_early;
use super::reports::ReportCache;
use crate::checks::cause::{BASE_FAILS, FLAKY, SETUP_OUTAGE, has_finding, setup_outage};
use crate::escape;
use crate::failure::Failure;
use crate::git::{Git, GitError, ObjectId};
use crate::services::attest::CacheUse;
use crate::services::attest::isolated::{CheckRun, Workspace};
use crate::services::attest::setup::SETUP_FAILED;

const BASE_PASSES: &str = "its base passes";
const NO_TIME: &str = "no time was left to try its base";
/// How long a pass is remembered. After that a new dependency or the date may have broken the same commit.
const AGE_MAX: Duration = Duration::from_secs(60 * 60);
/// How many flaky tests a finding names.
const NAMED_MAX: usize = 3;

/// When each check has last passed on each commit.
type Passes = BTreeMap<(Digest, Bytes), Monotonic>;

/// What a runner knows from its earlier jobs. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct RecentResults {
    /// The passes of the last hour.
    passes: Arc<Mutex<Passes>>,
    history: Arc<Mutex<RunHistory>>,
    /// Keeps the history over a restart.
    file: Option<PathBuf>,
    pub(super) reports: ReportCache,
    pub(super) failures: super::not_run::FailureCounts,
}

impl RecentResults {
    /// Keeps the flaky tests and the usual times of checks in this file. If the file is missing or damaged, no test is
    /// flaky, and each check has its whole time limit.
    pub fn in_file(path: PathBuf) -> RecentResults {
        let stored: Option<RunHistory> = file::read_file(&path).ok().and_then(|it| serde_json::from_slice(&it).ok());
        let history = Arc::new(Mutex::new(stored.unwrap_or_default()));
        RecentResults { history, file: Some(path), ..RecentResults::default() }
    }

    /// Names each flaky test with its check, the latest first.
    pub fn flaky_tests(&self) -> Vec<String> {
        self.history().flaky_tests()
    }

    fn passes(&self) -> MutexGuard<'_, Passes> {
        let mut passes = self.passes.lock().unwrap_or_else(PoisonError::into_inner);
        passes.retain(|_, at| at.elapsed() < AGE_MAX);
        passes
    }

    pub(super) fn history(&self) -> MutexGuard<'_, RunHistory> {
        let mut history = self.history.lock().unwrap_or_else(PoisonError::into_inner);
        history.expire(world::now_unix_ms());
        history
    }

    /// Changes the history, and saves it.
    fn update(&self, change: impl FnOnce(&mut RunHistory)) {
        let mut history = self.history();
        let before = history.clone();
        change(&mut history);
        if *history != before
            && let Some(path) = &self.file
            && let Ok(bytes) = serde_json::to_vec(&*history)
        {
            file::replace_file(path, &bytes, Access::Private).ignore("the next change saves the whole history again");
        }
    }
}

/// The id of a commit's tree.
pub(super) fn tree_of(git: &Git, commit: &Bytes) -> Result<String, GitError> {
    git.line(&["rev-parse", &format!("{}^{{tree}}", hex::encode(&commit.0))])
}

fn duration_ms(receipt: &GateReceipt) -> u64 {
    let found = &receipt.verdict_and_findings;
    found.ended_at_clock.saturating_sub(found.started_at_clock)
}

impl ProvenJob {
    /// Whether this test has lately both failed and passed on one landed tree.
    pub(super) fn is_flaky(&self, test: &Test) -> bool {
        self.feature_level >= COVERAGE_LEVEL && self.recent.history().is_flaky(&self.job.check, test)
    }

    /// Whether a run has ended by itself, has named a failed test, and each of these is flaky.
    pub(super) fn has_only_flaky_failures(&self, run: &CheckRun) -> bool {
        let report = run.observations.report.as_ref();
        run.receipt.verdict_and_findings.exit_code.is_some()
            && report.is_ok_and(|report| self.recent.history().has_only_flaky_failures(&self.job.check, report))
    }

    /// Whether the check has passed on the job's base in the last hour.
    pub(super) fn has_base_passed(&self) -> bool {
        self.recent.passes().contains_key(&(self.job.check.digest(), self.job.request.base_commit().clone()))
    }

    /// Notes the journal's tip of a protected branch, unless the clone lacks it. Its ancestors do not count: an agent
    /// can land a commit behind another one that repairs it.
    pub(super) fn remember_landing(&self, git: &Git, tip: &Bytes) {
        if let Ok(tree) = tree_of(git, tip) {
            self.recent.update(|history| history.add_landing(&self.job.check, &tree, world::now_unix_ms()));
        }
    }

    /// Notes a run of the check on a commit, unless the clone lacks that commit.
    pub(super) fn remember_run(&self, git: &Git, commit: &Bytes, run: &CheckRun) {
        let check = &self.job.check;
        let Ok(tree) = tree_of(git, commit) else { return };
        let ms = duration_ms(&run.receipt);
        let timing = if run.has_passed() {
            self.recent.passes().insert((check.digest(), commit.clone()), Monotonic::now());
            if self.cached_commit.is_some() { RunTiming::WarmPass(ms) } else { RunTiming::ColdPass(ms) }
        } else if is_ended_early(check, &run.receipt) {
            RunTiming::EndedEarly(ms)
        } else {
            RunTiming::Failed
        };
        let earlier = self.recent.reports.get(check, commit);
        let reports = Vec::from_iter(run.observations.report.as_ref().ok().into_iter().chain(earlier.as_deref()));
        self.recent.update(|history| history.add_run(check, &tree, timing, &reports, world::now_unix_ms()));
    }

    /// Remembers the run on the job's commit. If it has failed, adds findings about the base and about flaky tests.
    ///
    /// # Errors
    /// [`Failure`] if the sandbox does not work.
    pub(super) async fn compare_with_base(
        &self,
        workspace: &Workspace<'_>,
        cache: CacheUse,
        run: &mut CheckRun,
    ) -> Result<(), Failure> {
        // A command that has not even started has no digest of an environment.
        if run.receipt.environment_digest == Digest::ZERO {
            return Ok(());
        }
        self.remember_run(workspace.git(), &self.job.request.land.new, run);
        if run.has_passed() || is_ended_early(&self.job.check, &run.receipt) || setup_outage(&run.receipt).is_some() {
            return Ok(());
        }
        let of_base = self.try_base(workspace, cache, run).await?;
        let flaky = run.observations.report.iter().flat_map(failed_tests).filter(|it| self.is_flaky(it));
        let names =
            Vec::from_iter(flaky.take(NAMED_MAX).map(|test| format!("{:.90}", escape::line(&test.to_string()))));
        let findings = &mut run.receipt.verdict_and_findings.findings;
        // A flaky test passes on the base by chance, so that pass must not blame the commit.
        findings.extend(of_base.filter(|finding| names.is_empty() || *finding != BASE_PASSES).map(Text::lossy));
        findings.extend((!names.is_empty()).then(|| Text::lossy(&format!("{FLAKY}{}", names.join(", ")))));
        Ok(())
    }

    /// The finding about the base, after the `failed` run on the commit. `None` if the commit has no base.
    async fn try_base(
        &self,
        workspace: &Workspace<'_>,
        cache: CacheUse,
        failed: &CheckRun,
    ) -> Result<Option<&'static str>, Failure> {
        let check = &self.job.check;
        let base = self.job.request.base_commit();
        let Some((id, _)) = ObjectId::of_bytes(&base.0) else {
            return Ok(None);
        };
        // A recent pass is not enough if a package registry may be down now, or if a failed test may be flaky.
        let has_failed_setup = has_finding(&failed.receipt, SETUP_FAILED);
        let has_failed_test = failed.observations.report.as_ref().is_ok_and(|it| it.count(TestOutcome::Failed) > 0);
        if !has_failed_setup && !has_failed_test && self.has_base_passed() {
            return Ok(Some(BASE_PASSES));
        }
        // In a mission's run, the journal allows a check without terms only its time limit, once. So the base gets only
        // the time that the commit has not used. For a check with terms, the base gets its usual time limit.
        let used = Duration::from_millis(duration_ms(&failed.receipt));
        let time_for_base = if check.terms.is_empty() {
            Duration::from_secs(check.time_limit_seconds).saturating_sub(used)
        } else {
            Duration::from_millis(CHECK_TTL_MS)
        };
        let Some(run) = world::timeout(time_for_base, workspace.run_other(&id, cache)).await.ok().transpose()? else {
            return Ok(Some(NO_TIME));
        };
        self.remember_run(workspace.git(), base, &run);
        Ok(Some(if run.has_passed() {
            BASE_PASSES
        } else if has_failed_setup && has_finding(&run.receipt, SETUP_FAILED) {
            SETUP_OUTAGE
        } else if is_ended_early(check, &run.receipt) {
            NO_TIME
        } else {
            BASE_FAILS
        }))
    }
}
