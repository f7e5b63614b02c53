//! Gets the commit of a run checked, and lands it. The commit is at the gate, so any confirmed worker can do both.

use std::path::Path;

use redlatch_base::exit::ExitCode;
use redlatch_types::Refusal;
use redlatch_types::records::{DebriefV1, LongText, RunActV1, RunEnd};

use super::{Assignment, Checkout};
use crate::checkout::lfs::LfsError;
use crate::failure::{Failure, FailureCause, refused};
use crate::work::land::Land;

/// Refusals that say nothing about the commit. Either they pass, or the journal ends the run by itself.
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

impl Assignment {
    /// The request for the run's landing, and the clone that it needs.
    fn landing(&self, folder: &Path) -> Result<(Land, Checkout<'_>), Failure> {
        let land = self.run()?.landing().ok_or_else(|| refused(Refusal::WrongState))?;
        let clone = Checkout::fetch(self, folder, &land.resource.repository, &land.new)?;
        // If content is missing, the landing refuses with that cause, which ends the run.
        if let Err(outage @ LfsError::Outage(_)) = clone.keep_lfs_since(&land.old) {
            return Err(outage.into());
        }
        // A relative path would start at the clone.
        let address = &clone.remote.address;
        let address = Path::new(address).canonicalize().map_or(address.clone(), |it| it.display().to_string());
        let request = Land {
            repository: Some(land.resource.repository),
            source: clone.tree().to_owned(),
            ask: true,
            is_durable: true,
            ..Land::new(&address, land.resource.reference.as_str(), &hex::encode(&land.new.0))
        };
        Ok((request, clone))
    }

    /// Requests the named checks, and waits for them. The journal reads their results by itself.
    ///
    /// # Errors
    /// [`Failure`] if a check has no result.
    pub async fn request_checks(&self, folder: &Path) -> Result<(), Failure> {
        let (request, _clone) = self.landing(folder)?;
        match self.client.pass_checks(request).await {
            Err(failure) if failure.cause == Some(FailureCause::CheckFailed) => Ok(()),
            result => result,
        }
    }

    /// Lands the approved commit by the ordinary decision. A refusal ends the run, and is a finding for the next one.
    ///
    /// # Errors
    /// [`Failure`] if another try may succeed.
    pub async fn land(&self, folder: &Path) -> Result<(), Failure> {
        let (mut request, _clone) = self.landing(folder)?;
        request.mission = Some(self.facts.number);
        let mut positions = self.facts.state.path.iter().rev();
        request.intent = positions.find_map(|it| it.landing);
        let mut landed = self.client.land(&request).await.map_err(Failure::from);
        // The intent of an earlier process may have ended for any reason. But persons who have declined are not asked again.
        if request.intent.is_some() && landed.as_ref().is_err_and(|it| it.cause != Some(FailureCause::Declined)) {
            request.intent = None;
            landed = self.client.land(&request).await.map_err(Failure::from);
        }
        match landed {
            Err(failure)
                if failure.code == ExitCode::Refused
                    && !failure.is_caused_by_outage()
                    && failure.refusal.is_none_or(|it| !TRANSIENT.contains(&it)) =>
            {
                let debrief = DebriefV1 { outcome: LongText::lossy(&failure.text), ..DebriefV1::default() };
                self.report(RunActV1::Fail(RunEnd::Refused, debrief)).await
            }
            result => result.map(drop),
        }
    }
}
