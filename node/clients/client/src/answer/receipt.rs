//! JSON answers about receipts and trust policies: `receipt get`, `receipt verify`, `trust-policy update`.

use serde::{Deserialize, Serialize};

use super::{Decimal, EventView};

/// `receipt get`: the text of the receipt file.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct FetchedReceipt {
    /// The journal receipt.
    pub receipt: String,
}

/// `receipt verify`: a valid receipt.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ValidReceipt {
    /// Always `true`.
    pub valid: bool,
    /// Always `history only`: a receipt does not show whether anything is stopped now.
    pub proves: String,
    /// Name of the journal.
    pub origin: String,
    /// Whether the organism ran on a single server when the leaf was written. Absent if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub one_server: bool,
    /// Position of the leaf in the journal.
    pub position: Decimal,
    /// Number of leaves that the signed head covers.
    pub tree_size: Decimal,
    /// Root hash of the journal's tree.
    pub root: String,
    /// The time of the signed head, in RFC 3339 and UTC.
    pub seen_at: String,
    /// Whose signatures the policy required: `nodes` or `quorum`.
    pub group: String,
    /// The event.
    #[serde(flatten)]
    pub event_view: EventView,
}

/// `receipt verify` and `release verify`, if the proof fails: it is invalid, or does not meet the policy. The exit code
/// tells the two cases apart.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct InvalidProof {
    /// Always `false`.
    pub valid: bool,
    /// Why it fails.
    pub reason: String,
}

/// `trust-policy update`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct PolicyUpdated {
    /// Path of the policy file.
    pub policy: String,
    /// The history of the journal whose receipts the policy accepts.
    pub history: Decimal,
    /// Version of the roster.
    pub roster_epoch: Decimal,
    /// Whether the policy in the file changed.
    pub changed: bool,
    /// The node names, and how many of them must sign.
    pub nodes: String,
    /// The witness names, and how many of them must sign. Empty in a policy without witnesses.
    pub witnesses: String,
    /// The signers that are new in the policy.
    pub added: Vec<String>,
    /// The signers that were removed from the policy.
    pub removed: Vec<String>,
}
