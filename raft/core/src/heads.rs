//! Tracks which commits count as landed: the tips that protected refs have reached, unless a stop has undone them.
//!
//! Anyone can push to an unprotected ref, so from [`SCOPE_LEVEL`] on the journal keeps no tip for it. The decision to
//! protect a ref accepts the commit that the ref has at that time.
//!
//! Functions return `Option<()>` only to leave early with `?`. There, `None` is not an error.

use redlatch_types::limits::SCOPE_LEVEL;
use redlatch_types::records::{GitRef, ResourceRef, RollbackOrder};
use redlatch_types::{Bytes, ResourceId, TransactionId};

use crate::authority::{Authority, Governance};
use crate::planted::Bug;

/// How many undone landings the state keeps. Runners find older ones in the history of the branch.
const UNDONE_MAX: usize = 1_024;

impl Governance {
    /// Whether the ref is unprotected, so that the journal keeps no tip for it. Always `false` below `SCOPE_LEVEL`.
    pub(crate) fn is_unprotected(&self, reference: &GitRef) -> bool {
        self.feature_level >= SCOPE_LEVEL && !self.constitution.protects(reference) && !Bug::FreeHeadIsBase.planted()
    }

    fn is_unprotected_resource(&self, resource: &ResourceRef) -> bool {
        resource.git_ref().is_some_and(|it| self.is_unprotected(it))
    }
}

impl Authority {
    /// The tip that the journal has recorded for a ref. `None` before its first landing, and for an unprotected ref.
    pub fn tip_of(&self, reference: &GitRef) -> Option<&Bytes> {
        self.resources.get(&reference.id())?.head.as_ref()
    }

    /// Returns a value that changes with each landing on the resource: its head, or the version number of an
    /// unprotected ref.
    pub(crate) fn fingerprint_of(&self, id: &ResourceId) -> Option<Bytes> {
        let resource = self.resources.get(id)?;
        let governance = self.governance.as_ref()?;
        if governance.is_unprotected_resource(&resource.resource) && resource.store_version > 0 {
            Some(Bytes(resource.store_version.to_be_bytes().to_vec()))
        } else {
            resource.head.clone()
        }
    }

    /// Whether, at this feature level, a rollback voids the releases that may contain the undone landing.
    pub(crate) fn voids_releases(&self) -> bool {
        self.feature_level() >= SCOPE_LEVEL && !Bug::UndoneIsReleased.planted()
    }
}

/// Gives a resource its next version and head.
pub(crate) fn moved(state: &mut Authority, id: &ResourceId, head: &Bytes) -> Option<()> {
    let resource = state.resources.get_mut(id)?;
    let governance = state.governance.as_ref()?;
    let is_unprotected = governance.is_unprotected_resource(&resource.resource);
    resource.head = (!is_unprotected).then(|| head.clone());
    resource.store_version += 1;
    Some(())
}

/// Forgets the tips of the refs that are unprotected now.
pub(crate) fn forget_unprotected(state: &mut Authority) {
    let Some(governance) = &state.governance else {
        return;
    };
    for resource in state.resources.values_mut() {
        if governance.is_unprotected_resource(&resource.resource) {
            resource.head = None;
        }
    }
}

/// Voids the releases that may rest on a landing, when a stop orders its rollback.
pub(crate) fn rollback_ordered(state: &mut Authority, order: &RollbackOrder) {
    let ResourceRef::GitRef(branch) = &order.resource else {
        return;
    };
    if !state.voids_releases() {
        return;
    }
    let undone = (branch.clone(), order.new.clone());
    state.undone.retain(|it| *it != undone);
    state.undone.push(undone);
    state.undone.drain(..state.undone.len().saturating_sub(UNDONE_MAX));

    // The journal knows the landing's new tip, but not which other commits the landing has added. Only the old tip is
    // certainly not among them. So the open candidate is void unless it was built from that old tip.
    let open_mission = state.mission_in_slot();
    for candidate in state.evidence.candidates.values_mut() {
        let commit = &candidate.manifest.commit;
        let is_open = open_mission == Some(candidate.mission) && !candidate.is_released();
        let is_suspect = *commit == order.new || (is_open && *commit != order.old);
        candidate.is_undone |= candidate.manifest.terms.branch == *branch && is_suspect;
    }
}

/// Lets an undone commit count again, after a new landing of it has taken effect.
pub(crate) fn landed(state: &mut Authority, id: &TransactionId) -> Option<()> {
    let intent = &state.transactions.get(id)?.transaction.binding.intent_digest;
    let land = state.intents.get(intent)?.intent.payload.land()?;
    // A gate can report a landing's success after a stop has ordered its rollback. Then the commit stays undone.
    if state.rollbacks.values().all(|it| it.order.compensates != *id) {
        state.undone.retain(|(branch, commit)| *branch != land.resource || *commit != land.new);
    }
    Some(())
}
