//! The duties of a worker after a run has delivered its commit: request the checks for that commit, and land it.
//!
//! The commit is stored in the gated repository. So any worker that persons have confirmed can perform these duties,
//! not only the worker that made the commit.

use std::path::Path;

use redlatch_base::exit::ExitCode;
use redlatch_types::Refusal;
use redlatch_types::records::{Debrief, LongText, RunAct, RunEnd};

use super::{Assignment, DutyCheckout};
use crate::checkout::lfs::LfsError;
use crate::failure::{Failure, FailureCause, refused};
use crate::work::land::Land;

/// Refusals that say nothing about the commit. Either they go away with time, or the journal ends the run by itself.
const TRANSIENT: [Refusal; 8] = [
    Refusal::StaleHead,
    Refusal::ResourceReserved,
    Refusal::RedLatched,
    Refusal::Frozen,
    Refusal::EpochFenced,
    Refusal::Expired,
    Refusal::LimitExceeded,
    Refusal::BudgetExceeded,
];

/// The request for a run's landing, and the clone that it needs.
struct RunLanding<'a> {
    request: Land,
    clone: DutyCheckout<'a>,
}

impl Assignment {
    fn landing(&self, folder: &Path) -> Result<RunLanding<'_>, Failure> {
        let land = self.run()?.landing().ok_or_else(|| refused(Refusal::WrongState))?;
        let clone = DutyCheckout::fetch(self, folder, &land.resource.repository, &land.new)?;
        // Only an outage is an error here. If LFS content is missing, the landing is refused for that reason later,
        // which ends the run.
        if let Err(outage @ LfsError::Outage(_)) = clone.keep_lfs_since(&land.old) {
            return Err(outage.into());
        }
        // Make a local path absolute, because the landing would resolve a relative path against the clone.
        let address = &clone.remote.address;
        let address = Path::new(address).canonicalize().map_or(address.clone(), |it| it.display().to_string());
        let request = Land {
            repository: Some(land.resource.repository),
            source: clone.tree().to_owned(),
            ask: true,
            is_durable: true,
            ..Land::new(&address, land.resource.reference.as_str(), &hex::encode(&land.new.0))
        };
        Ok(RunLanding { request, clone })
    }

    /// Requests the named checks, and waits for them. A failed check is no error here, because the journal acts on the
    /// results by itself.
    ///
    /// # Errors
    /// [`Failure`] if a check has no result.
    pub async fn request_checks(&self, folder: &Path) -> Result<(), Failure> {
        let RunLanding { request, clone: _clone } = self.landing(folder)?;
        match self.client.pass_checks(request).await {
            Err(failure) if failure.cause == Some(FailureCause::CheckFailed) => Ok(()),
            result => result,
        }
    }

    /// Lands the approved commit by the ordinary decision. A lasting refusal ends the run, and becomes a finding for
    /// the next run.
    ///
    /// # Errors
    /// [`Failure`] if another try may succeed.
    pub async fn land(&self, folder: &Path) -> Result<(), Failure> {
        let RunLanding { mut request, clone: _clone } = self.landing(folder)?;
        request.mission = Some(self.facts.number);
        // Continue with the mission's last landing intent, if an earlier process has created one.
        let mut positions = self.facts.state.path.iter().rev();
        request.intent = positions.find_map(|it| it.landing);
        let mut landed = self.client.land(&request).await.map_err(Failure::from);
        // That intent may have ended for any reason, so after a failure try once with a new intent. The exception is a
        // decline: persons who have declined are not asked again.
        if request.intent.is_some()
            && landed.as_ref().is_err_and(|failure| failure.cause != Some(FailureCause::Declined))
        {
            request.intent = None;
            landed = self.client.land(&request).await.map_err(Failure::from);
        }
        match landed {
            Err(failure)
                if failure.code == ExitCode::Refused
                    && !failure.is_caused_by_outage()
                    && failure.refusal.is_none_or(|it| !TRANSIENT.contains(&it)) =>
            {
                let debrief = Debrief { outcome: LongText::lossy(&failure.text), ..Debrief::default() };
                self.report(RunAct::Fail { end: RunEnd::Refused, debrief }).await
            }
            result => result.map(drop),
        }
    }
}
