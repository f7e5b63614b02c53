//! Compares the test report of a commit with the test report of its base, to find the tests that pass on the base, but
//! are missing or skipped on the commit.
//!
//! The base's report usually exists already, because the base was checked for its own landing. It is then in this
//! runner's memory, or a runner's signed receipt names it. Otherwise the check runs on the base.
//!
//! A command can hide its exit code, as `cargo test || true` does. So a run on a changed copy of the commit must also
//! pass the tests that pass on both the base and the commit.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use redlatch_test_reports::{TestLoss, TestReport};
use redlatch_types::records::{CheckRule, GateReceipt, GateVerdict, Text, candidate_digest};
use redlatch_types::{Bytes, Canonical, Digest, Envelope};

use super::ProvenJob;
use crate::checks::read_log;
use crate::client::Client;
use crate::failure::Failure;
use crate::git::{Git, ObjectId};
use crate::services::attest::CacheUse;
use crate::services::attest::isolated::{CheckRun, Workspace};

/// How many reports a runner keeps in its memory.
const KEPT_MAX: usize = 32;

/// The report of a check that has passed on a commit.
#[derive(Debug)]
struct CachedReport {
    check: Digest,
    commit: Bytes,
    report: Arc<TestReport>,
}

/// The result of comparing a report with that of the base.
pub(super) struct ReportComparison {
    pub(super) base: Arc<TestReport>,
    pub(super) lost_tests: Vec<TestLoss>,
}

/// The tests that pass on both a commit and its base. The default has no tests.
#[derive(Default)]
pub(super) struct SharedTests {
    pub(super) base: Arc<TestReport>,
    pub(super) commit: TestReport,
}

impl SharedTests {
    /// Fails the run on a changed copy of the commit unless it has passed all these tests, whatever its exit code.
    pub(super) fn require_in(&self, copy: &mut CheckRun) {
        let no_tests = TestReport::default();
        let lost_tests = copy.observations.report.as_ref().unwrap_or(&no_tests).lost_since(&self.base, &self.commit);
        if let Some(loss) = lost_tests.first().filter(|_| copy.has_passed()) {
            let found = &mut copy.receipt.verdict_and_findings;
            found.verdict = GateVerdict::Failed;
            found.findings.insert(0, Text::lossy(&loss.to_string()));
        }
    }
}

/// The latest reports that a runner has seen, the oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct ReportCache(Arc<Mutex<VecDeque<CachedReport>>>);

impl ReportCache {
    fn kept(&self) -> MutexGuard<'_, VecDeque<CachedReport>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn get(&self, check: &CheckRule, commit: &Bytes) -> Option<Arc<TestReport>> {
        let key = (check.digest(), commit);
        self.kept().iter().rfind(|kept| (kept.check, &kept.commit) == key).map(|it| Arc::clone(&it.report))
    }

    pub(super) fn insert(&self, check: &CheckRule, commit: &Bytes, report: TestReport) {
        let mut kept = self.kept();
        kept.push_back(CachedReport { check: check.digest(), commit: commit.clone(), report: Arc::new(report) });
        if kept.len() > KEPT_MAX {
            kept.pop_front();
        }
    }

    /// Finds the tests that pass on the base, but not in `report`. The inner error says why the two reports cannot be
    /// compared.
    ///
    /// Before this returns a loss, it runs the base once more on this machine, and requires the test in both reports of
    /// the base. So a test whose name or result depends on the time, or on another runner's machine, is not reported as
    /// lost. But if that run fails or has no usable report, the base's first report alone decides.
    ///
    /// # Errors
    /// [`Failure`] if the sandbox does not work.
    pub(super) async fn compare(
        &self,
        workspace: &Workspace<'_>,
        check: &CheckRule,
        base: &ObjectId,
        cache: CacheUse,
        report: &TestReport,
    ) -> Result<Result<ReportComparison, String>, Failure> {
        let commit = Bytes(base.bytes().to_vec());
        let first = match self.get(check, &commit) {
            Some(kept_report) => kept_report,
            None => {
                let mut run = workspace.run_other(base, cache).await?;
                if !run.has_passed() {
                    // Try once more, because a flaky failure can end the run before most tests have started.
                    run = workspace.run_other(base, cache).await?;
                }
                match run.observations.report.clone() {
                    Ok(base_report) if run.has_passed() => {
                        self.insert(check, &commit, base_report.clone());
                        Arc::new(base_report)
                    }
                    Ok(base_report) if !base_report.is_empty() || report.is_empty() => Arc::new(base_report),
                    Ok(_) => return Ok(Err("the base fails without a report, so its tests are unknown".to_owned())),
                    Err(why) => return Ok(Err(format!("the report of the base cannot be read: {why}"))),
                }
            }
        };
        // The base has only one run so far, so pass it as both runs.
        if report.lost_since(&first, &first).is_empty() {
            return Ok(Ok(ReportComparison { base: first, lost_tests: Vec::new() }));
        }
        if report.is_empty() {
            return Ok(Err("the report is missing, but the base has one".to_owned()));
        }
        // Use the second run only if it has passed. A run that aborts early would hide the loss of every test that it
        // has not reached.
        let again = workspace.run_other(base, cache).await?;
        let second = again
            .observations
            .report
            .as_ref()
            .ok()
            .filter(|rerun_report| again.has_passed() && !rerun_report.is_empty());
        let lost_tests = report.lost_since(&first, second.unwrap_or(&first));
        Ok(Ok(ReportComparison { base: first, lost_tests }))
    }
}

impl Client {
    /// Fetches the test report of a job's base, which a signed receipt of one of the check's runners names. `None` if
    /// there is no such receipt, or if the report cannot be fetched.
    pub(super) async fn signed_report(&self, proven: &ProvenJob, git: &Git) -> Option<TestReport> {
        let check = &proven.job.check;
        let client = self.for_call().await.ok()?;
        let base = candidate_digest(&check.repository, proven.job.request.base_commit());
        let listed = client.ask(async |left| client.nodes.checks(base, left).await).await.ok()?;
        let receipt = listed.results.iter().rev().find_map(|result| {
            let signed = Envelope::from_canonical(&result.receipt).ok()?.open::<GateReceipt>().ok()?;
            let receipt = signed.record();
            let is_usable = proven.runner_keys.contains(signed.key())
                && receipt.check(&base).is_ok()
                && receipt.check.as_ref()?.definition_digest == check.digest();
            is_usable.then(|| receipt.clone())
        })?;
        let digest = receipt.artifact_digests.first()?;
        // An empty list of tests is not stored in the repository.
        if *digest == Digest::of(b"") {
            return Some(TestReport::default());
        }
        let list = read_log(git, &proven.address, digest).await.ok()?;
        TestReport::from_list(str::from_utf8(&list).ok()?)
    }
}
