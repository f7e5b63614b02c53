//! Lists the blocks for `redlatch block list`, and says which of their checks have a fresh receipt.
//!
//! When a landing passes a block's checks, the journal keeps the runners' receipts for that block. A node reports
//! only those that still apply to the block as it is on the branch now.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::Canonical;
use redlatch_types::records::{BlockReceipt, Constitution, RepositoryBlock};

use crate::answer::{BlockCheck, ListedBlock, ListedBlocks};
use crate::client::Client;
use crate::failure::Failure;

impl Client {
    /// The ratified blocks with their fresh receipts, as one node reports them.
    pub async fn blocks(&self) -> Result<ListedBlocks, Failure> {
        let client = &self.for_call().await?;
        list(client, &client.in_force().await?.constitution).await
    }
}

/// Like [`Client::blocks`], for a caller that has the constitution. If there are no blocks, it asks no node.
pub async fn list(client: &Client, constitution: &Constitution) -> Result<ListedBlocks, Failure> {
    let ratified = Vec::from_iter(constitution.blocks.iter().filter(|it| !it.is_archived()));
    let branches = BTreeSet::from_iter(ratified.iter().map(|it| it.branch.id()));
    let mut fresh = BTreeMap::new();
    for branch in branches {
        let state = client.ask(async |left| client.nodes.resource(branch, left).await);
        fresh.insert(branch, state.await?.block_receipts);
    }
    let blocks = ratified.iter().map(|block| describe_block(block, &fresh[&block.branch.id()])).collect();
    Ok(ListedBlocks { blocks })
}

/// Describes one block. `fresh` has the encoded fresh receipts of all blocks on its branch.
fn describe_block(block: &RepositoryBlock, fresh: &[Vec<u8>]) -> ListedBlock {
    let mut receipts = fresh.iter().filter_map(|encoded| BlockReceipt::from_canonical(encoded).ok());
    let receipt = receipts.find(|receipt| block.has_scope(&receipt.scope) && !receipt.checks.is_empty());
    let passed = BTreeMap::from_iter(receipt.iter().flat_map(|it| it.checks.clone()));
    let checks = Vec::from_iter(block.checks.iter().map(|check| BlockCheck {
        name: check.name.to_string(),
        command: check.command.to_string(),
        receipt: passed.get(&check.name).map(ToString::to_string),
    }));
    let count = checks.iter().filter(|it| it.receipt.is_some()).count();
    ListedBlock {
        repository: block.branch.repository.to_string(),
        name: block.name.to_string(),
        branch: block.branch.reference.to_string(),
        paths: block.paths.iter().map(ToString::to_string).collect(),
        boundary_version: block.boundary_version.into(),
        contract_version: block.contract_version.into(),
        resolution_hash: receipt.map(|receipt| receipt.scope.resolution_hash.to_string()),
        risk: block.risk.map(|it| it.to_string()),
        summary: format!("{count} of {} required gate receipts are fresh", checks.len()),
        checks,
    }
}
