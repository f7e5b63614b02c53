//! Which commits count as landed: the heads that protected refs have reached, unless a stop has undone them.
//!
//! Anyone can push to a free ref. So from [`SCOPE_LEVEL`] on the journal keeps no head for it. The decision to protect a
//! ref accepts the commit that the ref has at that time.
//!
//! Functions return `Option<()>` only to leave early with `?`. `None` is no error.

use redlatch_types::limits::SCOPE_LEVEL;
use redlatch_types::records::{GitRef, ResourceRef, RollbackOrderV1};
use redlatch_types::{Bytes, ResourceId, TransactionId};

use crate::authority::{Authority, Governance};
use crate::planted::Bug;

/// How many undone landings the state keeps. Runners find older ones in the history of the branch.
const UNDONE_MAX: usize = 1_024;

impl Governance {
    /// Whether a head of this ref must not count.
    pub(crate) fn is_free(&self, reference: &GitRef) -> bool {
        self.feature_level >= SCOPE_LEVEL && !self.constitution.protects(reference) && !Bug::FreeHeadIsBase.planted()
    }

    fn is_free_resource(&self, resource: &ResourceRef) -> bool {
        resource.git_ref().is_some_and(|it| self.is_free(it))
    }
}

impl Authority {
    /// The journal's head of a ref. `None` before its first landing, and for a free ref.
    pub fn head_of(&self, reference: &GitRef) -> Option<&Bytes> {
        self.resources.get(&reference.id())?.head.as_ref()
    }

    /// A value that each landing on a resource changes: its head, or the version of a free ref.
    pub(crate) fn fingerprint_of(&self, id: &ResourceId) -> Option<Bytes> {
        let resource = self.resources.get(id)?;
        let governance = self.governance.as_ref()?;
        if governance.is_free_resource(&resource.resource) && resource.store_version > 0 {
            Some(Bytes(resource.store_version.to_be_bytes().to_vec()))
        } else {
            resource.head.clone()
        }
    }

    pub(crate) fn voids_releases(&self) -> bool {
        self.feature_level() >= SCOPE_LEVEL && !Bug::UndoneIsReleased.planted()
    }
}

/// Gives a resource its next version and head.
pub(crate) fn moved(state: &mut Authority, id: &ResourceId, head: &Bytes) -> Option<()> {
    let resource = state.resources.get_mut(id)?;
    let governance = state.governance.as_ref()?;
    let is_free = governance.is_free_resource(&resource.resource);
    resource.head = (!is_free).then(|| head.clone());
    resource.store_version += 1;
    Some(())
}

/// Forgets the heads of the refs that are free now.
pub(crate) fn forget_free(state: &mut Authority) {
    let Some(governance) = &state.governance else {
        return;
    };
    for resource in state.resources.values_mut() {
        if governance.is_free_resource(&resource.resource) {
            resource.head = None;
        }
    }
}

/// Voids the releases that may rest on a landing, when a stop orders its rollback.
pub(crate) fn rollback_ordered(state: &mut Authority, order: &RollbackOrderV1) {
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

    // The journal does not know which commits the landing has brought. Only the head before it is certainly none of them.
    let open = state.mission_in_slot();
    for candidate in state.evidence.candidates.values_mut() {
        let commit = &candidate.manifest.commit;
        let is_open = open == Some(candidate.mission) && !candidate.is_released();
        let is_suspect = *commit == order.new || (is_open && *commit != order.old);
        candidate.is_undone |= candidate.manifest.terms.branch == *branch && is_suspect;
    }
}

/// Lets an undone commit count again, after a new landing of it has taken effect.
pub(crate) fn landed(state: &mut Authority, id: &TransactionId) -> Option<()> {
    let intent = &state.transactions.get(id)?.transaction.binding.intent_digest;
    let land = state.intents.get(intent)?.intent.payload.land()?;
    // A gate can report a landing after the order to undo it.
    if state.rollbacks.values().all(|it| it.order.compensates != *id) {
        state.undone.retain(|(branch, commit)| *branch != land.resource || *commit != land.new);
    }
    Some(())
}
