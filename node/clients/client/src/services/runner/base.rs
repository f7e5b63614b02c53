//! Finds out whether the base of a failed commit fails too.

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
/// How long a pass counts. After that a new dependency or the date may have broken the same commit.
const AGE_MAX: Duration = Duration::from_secs(60 * 60);

/// When each check has last passed on each commit.
type Passes = BTreeMap<(Digest, Bytes), Monotonic>;

/// The checks that have passed on this runner in the last hour. A base among them does not run again.
#[derive(Clone, Debug, Default)]
pub struct RecentResults {
    passes: Arc<Mutex<Passes>>,
    pub(super) reports: Reports,
}

impl RecentResults {
    fn passes(&self) -> MutexGuard<'_, Passes> {
        let mut passes = self.passes.lock().unwrap_or_else(PoisonError::into_inner);
        passes.retain(|_, at| at.elapsed() < AGE_MAX);
        passes
    }

    /// Remembers a pass. To a failure it adds whether the base fails too.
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
        // A command that has not started has no environment.
        let has_run = |it: &GateReceiptV1| it.environment_digest != Digest::ZERO;
        let Some((id, _)) = ObjectId::of_bytes(&base.0).filter(|_| has_run(receipt)) else {
            return Ok(());
        };
        let key = (check, base.clone());
        let has_failed_setup = has_finding(receipt, SETUP_FAILED);
        let found = &mut receipt.verdict_and_findings;
        // The journal gives a run's check without terms only one time limit, so the base gets the rest of it.
        let used = Duration::from_millis(found.ended_at_clock.saturating_sub(found.started_at_clock));
        let left = if job.check.terms.is_empty() {
            Duration::from_secs(job.check.time_limit_seconds).saturating_sub(used)
        } else {
            Duration::from_millis(CHECK_TTL_MS)
        };
        // After a failed setup, run the base despite a recent pass: a package registry may be down now.
        let can_reuse_pass = !has_failed_setup && self.passes().contains_key(&key);
        let finding = if can_reuse_pass {
            BASE_PASSES
        } else {
            match world::timeout(left, workspace.run_other(&id, cache)).await.ok().transpose()? {
                Some(it) if it.has_passed() => {
                    self.passes().insert(key, Monotonic::now());
                    BASE_PASSES
                }
                Some(it) if has_failed_setup && has_finding(&it.receipt, SETUP_FAILED) => SETUP_OUTAGE,
                Some(_) => BASE_FAILS,
                None => "no time was left to try its base",
            }
        };
        found.findings.push(Text::lossy(finding));
        Ok(())
    }
}
