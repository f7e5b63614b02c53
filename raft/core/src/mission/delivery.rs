//! Tracks what a mission has landed, and on which commits the commands of its steps have passed. A proof by a readback
//! or a judgement is not tied to a commit here.
//!
//! A runner signs for a command only if the commit contains the mission's last landing in that repository. After the
//! last landing step, each command that has passed on another commit than the landed one is repeated.

use redlatch_types::IntentDigest;
use redlatch_types::limits::CHECK_LEVEL;
use redlatch_types::records::{MissionBasis, MissionChange, MissionEventRecord, ProofMethod};

use super::PassedStep;
use crate::authority::Authority;

/// Updates the delivery of a mission, before the event changes anything else.
/// `None` is only an early return, and no error.
pub(super) fn update(state: &mut Authority, event: &MissionEventRecord) -> Option<()> {
    if state.governance.as_ref()?.feature_level < CHECK_LEVEL {
        return None;
    }
    let mission = state.missions.as_mut()?.live.get_mut(&event.mission)?;
    let landing = |intent: &IntentDigest| state.intents.get(intent)?.intent.payload.land();
    if let MissionChange::Landed(intent) = &event.change {
        let land = landing(intent)?;
        mission.delivery.landed.insert(land.resource.repository.clone(), land.new.clone());
    }
    if let MissionChange::Repeated { .. }
    | MissionChange::ProofVoided(_)
    | MissionChange::Distrusted(_)
    | MissionChange::Closing { .. } = &event.change
    {
        // These events can void proofs. A runner's receipt must refer to `voided_at`, so older receipts stop counting.
        mission.delivery.voided_at = event.event_number;
    }
    if let MissionChange::ProofVoided(intent) = &event.change {
        let land = landing(intent)?;
        let landed = &mut mission.delivery.landed;
        // Replace the undone commit by the tip from before that landing. If the delivery records the commit of another
        // landing in this repository, that commit stays.
        if landed.get(&land.resource.repository) == Some(&land.new) {
            landed.remove(&land.resource.repository);
        }
        // A new ref has no old tip.
        if !land.old.0.is_empty() {
            landed.entry(land.resource.repository.clone()).or_insert(land.old.clone());
        }
    }
    // Remember the candidate on which a step's command has passed. Readiness steps and branches are never repeated.
    if let (MissionChange::Proven { .. }, MissionBasis::Evidence(reading)) = (&event.change, &event.basis)
        && reading.contract.method == ProofMethod::Command
        && !mission.lacks_readiness()
    {
        let position = mission.path.last().filter(|it| it.branch.is_none())?;
        let passed =
            PassedStep { repository: reading.contract.place.clone(), candidate: position.claim.as_ref()?.value };
        mission.delivery.passed.insert(mission.current_step()? as u64, passed);
    }
    Some(())
}
