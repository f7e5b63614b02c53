//! JSON answers about the recovery of a lost journal (`recover collect`, `restore`).
//!
//! A recovery begins a new history of the journal from a backup. `recover collect` first asks the surviving parties for
//! later leaves and for REDs. `restore` writes the stores with which the nodes begin the new history.

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `recover collect`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct RecoveryInventory {
    /// Number of leaves in the backup.
    pub backup: Decimal,
    /// Number of leaves that a new history can keep, including later leaves from surviving parties.
    pub kept: Decimal,
    /// Number of leaves that were signed, but that no party has any more.
    pub lost: Decimal,
    /// Number of the sentinel's last RED. `null` if the sentinel has never answered.
    pub last_red: Option<Decimal>,
    /// Number of REDs that the sentinel has not closed.
    pub open_reds: Decimal,
    /// Parties that answered in this run of the command.
    pub answered: Vec<String>,
    /// Parties that have not answered in any run.
    pub silent: Vec<String>,
}

/// `restore`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct RestoredStores {
    /// Number of the new history.
    pub history: Decimal,
    /// Number of leaves.
    pub leaves: Decimal,
    /// Digest of the state with which every node begins.
    pub digest: String,
    /// The paths to which the nodes' earlier stores were moved.
    pub old_stores: Vec<String>,
}
