//! Keeps the last receipt of each block, which lists the checks that a landing has passed for that block. `evolve`
//! calls this file after an amendment and after a landing.

use redlatch_types::records::{BlockReceipt, Constitution};
use redlatch_types::{IntentDigest, ResourceId};

use super::LatestBlockReceipt;
use crate::authority::Authority;
use crate::planted::Bug;

impl Authority {
    /// Returns the receipts of a branch's blocks whose versions and files are still those of the receipt's landing.
    pub fn fresh_block_receipts(&self, branch: ResourceId) -> impl Iterator<Item = &BlockReceipt> {
        let blocks = self.governance.iter().flat_map(|it| &it.constitution.blocks);
        blocks.filter(move |it| it.branch.id() == branch).filter_map(|block| {
            let latest = self.block_receipts.get(&(block.branch.repository.clone(), block.name.clone()))?;
            let is_fresh = block.has_scope(&latest.receipt.scope) && self.tip_of(&block.branch) == Some(&latest.tip);
            (is_fresh || Bug::StaleReceiptIsFresh.planted()).then_some(&latest.receipt)
        })
    }
}

/// Puts the constitution `next` into force, and drops the check jobs of each repository whose block versions change.
/// Those checks must run again, because a runner's result names the versions of the blocks.
pub(crate) fn amended(state: &mut Authority, next: &Constitution) {
    if let Some(governance) = &mut state.governance {
        let old = std::mem::replace(&mut governance.constitution, next.clone());
        state.checks.retain(|_, job| {
            let repository = &job.request.land.resource.repository;
            old.block_versions(repository) == next.block_versions(repository)
        });
    }
}

/// Stores the block receipts of a landing that has taken effect. A block that the landing did not touch keeps its
/// receipt: if that receipt was valid for the old tip, it is valid for the new tip too.
///
/// The return type only allows early returns with `?`. `None` is not a failure.
pub(crate) fn landed(state: &mut Authority, intent: &IntentDigest) -> Option<()> {
    let intent = &state.intents.get(intent)?.intent;
    let land = intent.payload.land()?;
    let governance = state.governance.as_ref()?;
    for block in governance.constitution.blocks.iter().filter(|it| it.branch == land.resource) {
        let key = (block.branch.repository.clone(), block.name.clone());
        let tip = land.new.clone();
        if let Some(receipt) = intent.blocks.iter().find(|it| it.scope.name == block.name).cloned() {
            state.block_receipts.insert(key, LatestBlockReceipt { receipt, tip });
        } else if let Some(latest) = state.block_receipts.get_mut(&key).filter(|it| it.tip == land.old) {
            latest.tip = tip;
        }
    }
    Some(())
}
