//! After a check has failed on a commit, finds out whether it fails on the commit's base too.
//!
//! The runner adds the answer to the receipt's findings. It tells the agent whether its own change has caused the
//! failure.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_types::limits::CHECK_TTL_MS;
use redlatch_types::records::{CheckJobV1, GateReceiptV1, GateVerdict, Text};
use redlatch_types::{Bytes, Digest};

use super::reports::Reports;
use crate::checks::cause::{BASE_FAILS, SETUP_OUTAGE, has_finding};
use crate::failure::Failure;
use crate::git::ObjectId;
use crate::services::attest::Cache;
use crate::services::attest::isolated::Workspace;
use crate::services::attest::setup::SETUP_FAILED;

const BASE_PASSES: &str = "its base passes";
/// How long a pass is remembered. After that a new dependency or the date may have broken the same commit.
const AGE_MAX: Duration = Duration::from_secs(60 * 60);

/// When each check has last passed on each commit.
type Passes = BTreeMap<(Digest, Bytes), Monotonic>;

/// The checks that have passed on this runner in the last hour. If a base has passed recently, the check does not run
/// on it again.
#[derive(Clone, Debug, Default)]
pub struct RecentResults {
    passes: Arc<Mutex<Passes>>,
    pub(super) reports: Reports,
    pub(super) failures: super::not_run::Failures,
}

impl RecentResults {
    fn passes(&self) -> MutexGuard<'_, Passes> {
        let mut passes = self.passes.lock().unwrap_or_else(PoisonError::into_inner);
        passes.retain(|_, at| at.elapsed() < AGE_MAX);
        passes
    }

    /// If the receipt is a pass, remembers it. Otherwise adds a finding that says whether the check fails on the base
    /// too.
    ///
    /// # Errors
    /// [`Failure`] if the sandbox does not work.
    pub(super) async fn compare_with_base(
        &self,
        job: &CheckJobV1,
        workspace: &Workspace<'_>,
        cache: Cache,
        receipt: &mut GateReceiptV1,
    ) -> Result<(), Failure> {
        let check = job.check.digest();
        let base = job.request.base_commit();
        if receipt.verdict_and_findings.verdict == GateVerdict::Passed {
            self.passes().insert((check, job.request.land.new.clone()), Monotonic::now());
            return Ok(());
        }
        // Skip the base if the command has not even started. Its receipt then has no digest of an environment.
        let has_run = |it: &GateReceiptV1| it.environment_digest != Digest::ZERO;
        let Some((id, _)) = ObjectId::of_bytes(&base.0).filter(|_| has_run(receipt)) else {
            return Ok(());
        };
        let key = (check, base.clone());
        let has_failed_setup = has_finding(receipt, SETUP_FAILED);
        let run_findings = &mut receipt.verdict_and_findings;
        // In a mission's run, the journal allows a check without terms only its time limit, once. So the base gets only
        // the time that the commit has not used. For a check with terms, the base gets its usual time limit.
        let used = Duration::from_millis(run_findings.ended_at_clock.saturating_sub(run_findings.started_at_clock));
        let time_for_base = if job.check.terms.is_empty() {
            Duration::from_secs(job.check.time_limit_seconds).saturating_sub(used)
        } else {
            Duration::from_millis(CHECK_TTL_MS)
        };
        // After a failed setup, run the base despite a recent pass: a package registry may be down now.
        let can_reuse_pass = !has_failed_setup && self.passes().contains_key(&key);
        let finding = if can_reuse_pass {
            BASE_PASSES
        } else {
            match world::timeout(time_for_base, workspace.run_other(&id, cache)).await.ok().transpose()? {
                Some(it) if it.has_passed() => {
                    self.passes().insert(key, Monotonic::now());
                    BASE_PASSES
                }
                Some(it) if has_failed_setup && has_finding(&it.receipt, SETUP_FAILED) => SETUP_OUTAGE,
                Some(_) => BASE_FAILS,
                None => "no time was left to try its base",
            }
        };
        run_findings.findings.push(Text::lossy(finding));
        Ok(())
    }
}
