//! The JSON answer of `block list`: the named parts of a repository that have checks of their own.

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `block list`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ListedBlocks {
    /// The ratified blocks.
    pub blocks: Vec<ListedBlock>,
}

/// A ratified block.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ListedBlock {
    /// Name of the repository.
    pub repository: String,
    /// Name of the block.
    pub name: String,
    /// The branch.
    pub branch: String,
    /// The patterns of its files.
    pub paths: Vec<String>,
    /// Version of its boundary.
    pub boundary_version: Decimal,
    /// Version of its contract.
    pub contract_version: Decimal,
    /// Digest of the files that its patterns match.
    pub resolution_hash: Option<String>,
    /// The checks that it requires.
    pub checks: Vec<BlockCheck>,
    /// The state of its checks in words, such as "3 of 4 required receipts are fresh".
    pub summary: String,
    /// The risk class.
    pub risk: Option<String>,
}

/// A check that a block requires.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BlockCheck {
    /// Name of the check.
    pub name: String,
    /// The command of the check.
    pub command: String,
    /// Digest of the runner's receipt for this check. `None` if there is no fresh receipt.
    pub receipt: Option<String>,
}
