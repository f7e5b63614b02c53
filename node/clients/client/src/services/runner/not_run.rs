//! The two cases in which a runner reports `not_run`. That is no verdict: persons decide, and the queue goes on.
//!
//! After a failure of the runner itself, the job stays open. But one commit must not hold up the queue for ever, so the
//! runner gives up after three such failures, if the check passes on the base.
//!
//! The runner also ends a check early if it takes far longer than usual. The check may hang, or may only be slow.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::Monotonic;
use redlatch_types::limits::{COVERAGE_LEVEL, STOP_LEVEL};
use redlatch_types::records::{CheckRule, GateReceipt, GateVerdict};
use redlatch_types::{Bytes, Digest};

use super::ProvenJob;
use crate::failure::Failure;
use crate::govern::propose::CHECK_SECONDS;
use crate::services::attest::isolated::{CheckRun, Workspace};
use crate::services::attest::{Attest, CacheUse, Sandbox};

/// How many failures of one commit make the runner try the base.
const FAILURES_MAX: u32 = 3;
/// How long failures are remembered after the last one.
const AGE_MAX: Duration = Duration::from_secs(60 * 60);
/// How many times its usual time a check may take.
const USUAL_TIME_FACTOR: u64 = 10;
/// No check is ended early before this many seconds.
const EARLY_SECONDS_MIN: u64 = 120;

/// After how many seconds a check ends, if persons have given it this time limit. Only the default can be shortened.
fn end_after(limit_seconds: u64, usual_ms: Option<u64>) -> u64 {
    usual_ms.filter(|_| limit_seconds == CHECK_SECONDS).map_or(limit_seconds, |ms| {
        ms.div_ceil(1_000).saturating_mul(USUAL_TIME_FACTOR).clamp(EARLY_SECONDS_MIN, CHECK_SECONDS)
    })
}

/// Whether a finding says that the sandbox has stopped a command before this time limit.
fn is_stop_before(finding: &str, limit_seconds: u64) -> bool {
    let seconds = finding.strip_prefix("stopped at the time limit of ").and_then(|it| it.strip_suffix(" s"));
    seconds.and_then(|it| it.parse::<u64>().ok()).is_some_and(|it| it < limit_seconds)
}

/// Whether the runner has ended this run early.
pub(super) fn is_ended_early(check: &CheckRule, receipt: &GateReceipt) -> bool {
    check.terms.ci.is_none()
        && receipt.plain_findings().any(|finding| is_stop_before(finding, check.time_limit_seconds))
}

#[derive(Debug)]
struct RecentFailures {
    count: u32,
    last_at: Monotonic,
}

/// The runner's recent failures, by check and commit.
#[derive(Clone, Debug, Default)]
pub(super) struct FailureCounts(Arc<Mutex<BTreeMap<(Digest, Bytes), RecentFailures>>>);

impl FailureCounts {
    /// Counts a failure. Returns whether it is at least the third.
    fn add(&self, check: Digest, commit: &Bytes) -> bool {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        counts.retain(|_, it| it.last_at.elapsed() < AGE_MAX);
        let recent =
            counts.entry((check, commit.clone())).or_insert(RecentFailures { count: 0, last_at: Monotonic::now() });
        recent.count += 1;
        recent.last_at = Monotonic::now();
        recent.count >= FAILURES_MAX
    }
}

/// A receipt with its log, and a clone from which both can be pushed.
pub(super) struct NotRunResult<'a> {
    pub(super) workspace: Workspace<'a>,
    pub(super) receipt: GateReceipt,
    pub(super) log: Vec<u8>,
}

impl ProvenJob {
    /// After how many seconds the runner ends the job's command. A forge's CI has a queue, and so no usual time.
    pub(super) fn seconds_allowed(&self) -> u64 {
        let check = &self.job.check;
        let may_end_early = self.feature_level >= COVERAGE_LEVEL && check.terms.ci.is_none();
        let usual_ms = self.recent.history().usual_ms(check, self.cached_commit.is_some());
        end_after(check.time_limit_seconds, usual_ms.filter(|_| may_end_early))
    }

    /// Whether the job's commit can be the cause of an early end. It need not be if the queue has built the commit on
    /// another request, which may hang itself. `tip` is the journal's tip of the branch.
    pub(super) fn has_sound_base(&self, tip: Option<&Bytes>) -> bool {
        self.job.requested.is_none()
            || tip.is_none_or(|tip| tip == self.job.request.base_commit())
            || self.has_base_passed()
    }

    /// Counts a failure of this job. Returns the result `not_run` if that is due, and otherwise the failure. `of_base`
    /// describes the check on the job's base.
    pub(super) async fn give_up<'a>(
        &self,
        failure: Failure,
        sandbox: &'a dyn Sandbox,
        of_base: &'a Attest,
    ) -> Result<NotRunResult<'a>, Failure> {
        let request = &self.job.request;
        // An outage and a full disk are known causes, which end without any person's decision.
        let is_unexplained = failure.code != ExitCode::Unavailable && redlatch_base::file::has_room(sandbox.folder());
        let can_report = self.feature_level >= STOP_LEVEL && !request.base_commit().0.is_empty();
        if !is_unexplained || !can_report || !self.recent.failures.add(self.job.check.digest(), &request.land.new) {
            return Err(failure);
        }
        let mut workspace = self.workspace(sandbox, of_base, None)?;
        workspace.test_protection = self.job.check.options.protection;
        if !workspace.run_other(workspace.commit(), CacheUse::None).await?.has_passed() {
            return Err(failure);
        }
        let reason = format!("the runner has failed {FAILURES_MAX} times, but not on the base: {}", failure.text);
        let CheckRun { mut receipt, log, .. } = workspace.prevented(request.land.candidate_digest(), reason);
        receipt.verdict_and_findings.verdict = GateVerdict::NotRun;
        let blocks = self.job.blocks.iter().map(|it| it.scope_in(&[])).collect();
        receipt.check = Some(self.check_report(blocks, &workspace));
        super::judge::LandingObjections::default().add_to(&mut receipt, self.feature_level);
        Ok(NotRunResult { workspace, receipt, log })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_ends_after_ten_times_its_usual_time_unless_persons_have_set_a_limit() {
        for (limit, usual_ms, seconds) in [
            (CHECK_SECONDS, None, CHECK_SECONDS),
            (CHECK_SECONDS, Some(2_000), 120),
            (CHECK_SECONDS, Some(13_001), 140),
            (CHECK_SECONDS, Some(u64::MAX), CHECK_SECONDS),
            (600, Some(2_000), 600),
            (1, Some(2_000), 1),
        ] {
            assert_eq!(end_after(limit, usual_ms), seconds);
        }
    }

    #[test]
    fn only_a_stop_before_the_time_limit_is_early() {
        let findings = ["stopped at the time limit of 120 s", "stopped at the time limit of 600 s", "exit code 1"];
        assert_eq!(findings.map(|it| is_stop_before(it, 600)), [true, false, false]);
    }

    #[test]
    fn counts_each_commit_by_itself() {
        let failures = FailureCounts::default();
        let added = [1, 1, 2, 1].map(|commit| failures.add(Digest::ZERO, &Bytes(vec![commit])));
        assert_eq!(added, [false, false, false, true]);
    }
}
