//! A failure of the runner itself is no verdict, so the job stays open. But one commit must not hold up the queue for
//! ever: after three such failures, while the check passes on the base, the runner reports `not_run`, and persons decide.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::Monotonic;
use redlatch_types::limits::STOP_LEVEL;
use redlatch_types::records::{GateReceiptV1, GateVerdict};
use redlatch_types::{Bytes, Digest};

use super::ProvenJob;
use crate::failure::Failure;
use crate::services::attest::isolated::{Ran, Workspace};
use crate::services::attest::{Attest, Cache, Sandbox};

/// How many failures of one commit make the runner try the base.
const FAILURES_MAX: u32 = 3;
/// How long failures are remembered after the last one.
const AGE_MAX: Duration = Duration::from_secs(60 * 60);

/// For each check and commit, the number of failures and the time of the last one.
type Counts = BTreeMap<(Digest, Bytes), (u32, Monotonic)>;

/// The runner's recent failures.
#[derive(Clone, Debug, Default)]
pub(super) struct Failures(Arc<Mutex<Counts>>);

impl Failures {
    /// Counts a failure. Returns whether it is at least the third.
    fn add(&self, check: Digest, commit: &Bytes) -> bool {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        counts.retain(|_, (_, at)| at.elapsed() < AGE_MAX);
        let (count, at) = counts.entry((check, commit.clone())).or_insert((0, Monotonic::now()));
        *count += 1;
        *at = Monotonic::now();
        *count >= FAILURES_MAX
    }
}

/// A receipt with its log, and a clone from which both can be pushed.
pub(super) struct NotRun<'a> {
    pub(super) workspace: Workspace<'a>,
    pub(super) receipt: GateReceiptV1,
    pub(super) log: Vec<u8>,
}

impl ProvenJob {
    /// Counts a failure of this job. Returns the result `not_run` if that is due, and otherwise the failure. `of_base`
    /// describes the check on the job's base.
    pub(super) async fn give_up<'a>(
        &self,
        failure: Failure,
        sandbox: &'a dyn Sandbox,
        of_base: &'a Attest,
    ) -> Result<NotRun<'a>, Failure> {
        let request = &self.job.request;
        // An outage and a full disk are known causes, which end without any person's decision.
        let is_unexplained = failure.code != ExitCode::Unavailable && redlatch_base::file::has_room(sandbox.folder());
        let can_report = self.feature_level >= STOP_LEVEL && !request.base_commit().0.is_empty();
        if !is_unexplained || !can_report || !self.recent.failures.add(self.job.check.digest(), &request.land.new) {
            return Err(failure);
        }
        let mut workspace = self.workspace(sandbox, of_base, None)?;
        workspace.test_protection = self.job.check.options.protection;
        if !workspace.run_other(workspace.commit(), Cache::None).await?.has_passed() {
            return Err(failure);
        }
        let reason = format!("the runner has failed {FAILURES_MAX} times, but not on the base: {}", failure.text);
        let Ran { mut receipt, log, .. } = workspace.prevented(request.land.candidate_digest(), reason);
        receipt.verdict_and_findings.verdict = GateVerdict::NotRun;
        let blocks = self.job.blocks.iter().map(|it| it.scope_in(&[])).collect();
        receipt.check_optional = Some(self.checked(blocks, &workspace));
        super::judge::Judged::default().add_to(&mut receipt, self.feature_level);
        Ok(NotRun { workspace, receipt, log })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_each_commit_by_itself() {
        let failures = Failures::default();
        let added = [1, 1, 2, 1].map(|commit| failures.add(Digest::ZERO, &Bytes(vec![commit])));
        assert_eq!(added, [false, false, false, true]);
    }
}
