//! JSON answers about the recovery of a lost journal (`recover collect`, `restore`).

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `recover collect`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Collected {
    /// Leaves of the backup.
    pub backup: Decimal,
    /// Leaves that a new history can keep, with those of survivors.
    pub kept: Decimal,
    /// Signed leaves that no party has any more.
    pub lost: Decimal,
    /// Number of the sentinel's last RED. `null` if the sentinel has never answered.
    pub last_red: Option<Decimal>,
    /// REDs that the sentinel has not closed.
    pub open_reds: Decimal,
    /// Parties that answered this time.
    pub answered: Vec<String>,
    /// Parties that have never answered.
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
    /// Where the earlier stores are now.
    pub old_stores: Vec<String>,
}
