//! When a stop names a party, such as a runner or a person, this module voids what that party has signed for a mission,
//! unless the mission has already acted on it.
//!
//! Three kinds of statements can be voided: a confirmation or a readiness proof before the mission opens, a proof after
//! which the mission has not advanced yet, and a sealed answer in an open panel.

use redlatch_types::limits::SCOPE_LEVEL;
use redlatch_types::records::{
    BranchKind, MissionBasis, MissionChange, MissionEventRecord, ProofMethod, RedScope, RunnerEvidence,
};
use redlatch_types::{MissionNumber, SubjectId};

use super::Mission;
use super::evolve::readied;
use crate::authority::{Authority, Governance};
use crate::planted::Bug;

/// A stopped party, and a mission that holds an unused statement of that party.
pub(super) struct StoppedSigner<'a> {
    pub(super) number: MissionNumber,
    pub(super) mission: &'a Mission,
    pub(super) party: &'a SubjectId,
}

/// Finds the first statement that must be voided.
pub(super) fn due(state: &Authority) -> Option<StoppedSigner<'_>> {
    if state.stops.is_empty()
        || state.feature_level() < SCOPE_LEVEL
        || Bug::StoppedRunnerProves.planted()
        || Bug::StoppedPersonDecides.planted()
    {
        return None;
    }
    let is_stopped = |party: &&SubjectId| {
        let scope = RedScope::Subject((*party).clone());
        state.stops.values().any(|it| it.scopes.contains(&scope))
    };
    let missions = state.missions.as_ref()?;
    missions.live.iter().find_map(|(number, mission)| {
        let confirmers = mission.confirmed_by.iter().filter(|_| missions.slot != Some(*number));
        let confirmers = confirmers.chain(mission.work.preparation.iter().flat_map(|it| &it.signers));
        let panels = mission.work.progress.values().flat_map(|it| &it.panel);
        let mut parties = confirmers.chain(&mission.provers).chain(panels.flat_map(|it| it.seals.keys()));
        Some(StoppedSigner { number: *number, mission, party: parties.find(is_stopped)? })
    })
}

/// Tracks in `provers` who has signed the mission's unused proofs, and voids a stopped party's statements. Runs after
/// the event is applied. `None` is only an early return.
pub(super) fn update(state: &mut Authority, event: &MissionEventRecord) -> Option<()> {
    let governance = state.governance.as_ref().filter(|it| it.feature_level >= SCOPE_LEVEL)?;
    let missions = state.missions.as_mut()?;
    let mission = missions.live.get_mut(&event.mission)?;
    let has_slot = missions.slot == Some(event.mission);
    if let MissionChange::Proven { .. } | MissionChange::BranchUnblocked { .. } = event.change {
        mission.provers.extend(signer(governance, &event.basis).cloned());
    } else if let MissionChange::Readied { .. } = event.change {
        mission.provers.clear();
    } else if let MissionChange::Distrusted(party) = &event.change {
        missions.queue.retain(|it| *it != event.mission);
        void(mission, party, has_slot);
    }
    // If no position waits to be left, the mission has acted on all its proofs.
    if has_slot && !mission.path.iter().any(|it| mission.may_leave(it)) {
        mission.provers.clear();
    }
    Some(())
}

/// The runner or person who has signed the event's evidence or answer. `None` for any other cause.
fn signer<'a>(governance: &'a Governance, basis: &MissionBasis) -> Option<&'a SubjectId> {
    match basis {
        MissionBasis::Evidence(reading) => {
            let (RunnerEvidence::Receipt(signed) | RunnerEvidence::Readback(signed) | RunnerEvidence::Failure(signed)) =
                &reading.evidence;
            Some(&governance.subject_by_key(&signed.key)?.subject_id)
        }
        MissionBasis::Answer(answer) => Some(&governance.human_keys.get(&answer.assertion.key_id)?.key.subject_id),
        MissionBasis::Journal | MissionBasis::Command(_) => None,
    }
}

/// Voids the unused statements of a stopped party.
///
/// A panel in which the party has sealed an answer is dropped. A mission without the slot loses all confirmations. If
/// the party has signed an unused proof, all unused proofs are void too, and each branch on the path blocks again.
fn void(mission: &mut Mission, party: &SubjectId, has_slot: bool) {
    for progress in mission.work.progress.values_mut() {
        progress.panel.take_if(|it| it.seals.contains_key(party));
    }
    if !has_slot {
        mission.confirmed_by.clear();
    }
    if !mission.provers.contains(party) {
        return;
    }
    mission.provers.clear();
    if !has_slot && let Some(readiness) = mission.readiness.clone() {
        // Keep the readiness record, but prove all readiness steps again.
        return readied(mission, readiness);
    }
    for mut position in std::mem::take(&mut mission.path) {
        // The proof of a landing stays, because the journal has seen the landing itself.
        let is_landing = mission.contract_at(&position).is_some_and(|it| it.method == ProofMethod::Landing);
        if position.proof.is_some() && !is_landing {
            position.restart();
        }
        if let Some(branch) = position.branch.and_then(|it| mission.branches.get_mut(&it)) {
            branch.is_blocking = true;
            if let (BranchKind::CarryForward, Some((_, is_approved))) = (branch.kind, &mut mission.work.carry_forward) {
                *is_approved = false;
            }
        }
        mission.path.push(position);
    }
}
