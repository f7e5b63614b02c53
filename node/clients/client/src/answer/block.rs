//! JSON answers about blocks: `block list`.

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `block list`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Blocks {
    pub blocks: Vec<ListedBlock>,
}

/// A ratified block.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ListedBlock {
    pub repository: String,
    pub name: String,
    pub branch: String,
    pub paths: Vec<String>,
    pub boundary_version: Decimal,
    pub contract_version: Decimal,
    pub resolution_hash: Option<String>,
    pub checks: Vec<BlockCheck>,
    /// Such as "3 of 4 required receipts are fresh".
    pub summary: String,
    pub risk: Option<String>,
}

/// A check that a block requires.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BlockCheck {
    pub name: String,
    pub command: String,
    /// Digest of its receipt, if that is fresh.
    pub receipt: Option<String>,
}
