//! What the journal keeps about blocks: the last receipt of each, and whether it is still fresh.

use redlatch_types::records::{BlockReceiptV1, ConstitutionV1};
use redlatch_types::{IntentDigest, ResourceId};

use super::KeptReceipt;
use crate::authority::Authority;
use crate::planted::Bug;

impl Authority {
    /// The receipts of a branch's blocks that hold for the present versions and files.
    pub fn fresh_block_receipts(&self, branch: ResourceId) -> impl Iterator<Item = &BlockReceiptV1> {
        let blocks = self.governance.iter().flat_map(|it| &it.constitution.blocks);
        blocks.filter(move |it| it.branch.id() == branch).filter_map(|block| {
            let kept = self.block_receipts.get(&(block.branch.repository.clone(), block.name.clone()))?;
            let is_fresh = block.has_scope(&kept.receipt.scope) && self.head_of(&block.branch) == Some(&kept.head);
            (is_fresh || Bug::StaleReceiptIsFresh.planted()).then_some(&kept.receipt)
        })
    }
}

/// Puts a constitution into force. Runners have signed the old blocks, so the checks of their repository run again.
pub(crate) fn amended(state: &mut Authority, next: &ConstitutionV1) {
    if let Some(governance) = &mut state.governance {
        let old = std::mem::replace(&mut governance.constitution, next.clone());
        state.checks.retain(|_, job| {
            let repository = &job.request.land.resource.repository;
            old.block_versions(repository) == next.block_versions(repository)
        });
    }
}

/// Keeps the receipts of a landing that took effect. Those of the other blocks hold for its commit too.
/// The result only serves `?`: `None` is no failure.
pub(crate) fn landed(state: &mut Authority, intent: &IntentDigest) -> Option<()> {
    let intent = &state.intents.get(intent)?.intent;
    let land = intent.payload.land()?;
    let governance = state.governance.as_ref()?;
    for block in governance.constitution.blocks.iter().filter(|it| it.branch == land.resource) {
        let key = (block.branch.repository.clone(), block.name.clone());
        let head = land.new.clone();
        if let Some(receipt) = intent.blocks.iter().find(|it| it.scope.name == block.name).cloned() {
            state.block_receipts.insert(key, KeptReceipt { receipt, head });
        } else if let Some(kept) = state.block_receipts.get_mut(&key).filter(|it| it.head == land.old) {
            kept.head = head;
        }
    }
    Some(())
}
