//! JSON answers about backups of the journal: `snapshot`, `journal export`, `journal verify` and `journal replay`.
//!
//! A backup is a folder with the journal's leaves and a signed tree head. Verifying it also recomputes the track
//! records that runners have measured.

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `snapshot save` and `journal export`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct SavedJournal {
    /// The folder with the saved journal.
    pub folder: String,
    /// The name of the journal: its organism and its history.
    pub origin: String,
    /// Number of leaves.
    pub leaves: Decimal,
    /// Number of leaves that this run has added.
    pub new_leaves: Decimal,
    /// When the nodes signed the head over all leaves.
    pub signed_at: String,
    /// The nodes and witnesses that have signed that head.
    pub signers: Vec<String>,
}

/// `snapshot verify` and `journal verify`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct VerifiedJournal {
    /// Name of the journal.
    pub origin: String,
    /// Number of leaves.
    pub leaves: Decimal,
    /// The digest of the state after all leaves.
    pub digest: String,
    /// When the nodes signed the head.
    pub signed_at: String,
    /// The nodes and witnesses that have signed the head.
    pub signers: Vec<String>,
    /// How many measurements of runners were computed again.
    pub measurements: Decimal,
    /// The measurements whose recomputed result differs from the runner's result. Only `journal verify` fails on these.
    pub false_measurements: Vec<FalseMeasurement>,
}

/// A runner's measurement that differs from the result computed from the leaves that precede the request to measure.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct FalseMeasurement {
    /// Position of the measurement's leaf in the journal.
    pub position: Decimal,
    /// Name of the runner.
    pub runner: String,
}

/// `journal replay`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ReplayedJournal {
    /// Number of leaves.
    pub leaves: Decimal,
    /// The digest of the state after these leaves.
    pub digest: String,
}

/// `snapshot list`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ListedJournals {
    /// The saved journals.
    pub journals: Vec<ListedJournal>,
}

/// A saved journal. Without a valid head, only its name and the problem are known.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ListedJournal {
    /// Name of its folder.
    pub name: String,
    /// Number of leaves.
    pub leaves: Option<Decimal>,
    /// Number of its history.
    pub history: Option<Decimal>,
    /// When the nodes signed the head.
    pub signed_at: Option<String>,
    /// What is wrong with the saved journal. `None` if all its files are there.
    pub problem: Option<String>,
}
