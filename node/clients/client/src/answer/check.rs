//! JSON answers about named checks: `check show`.

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `check show`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct CommitChecks {
    pub repository: String,
    pub commit: String,
    /// Oldest first.
    pub tries: Vec<CheckTry>,
    /// Whether the commit has more tries than are listed.
    pub is_cut: bool,
}

/// One run of a named check.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct CheckTry {
    pub check: String,
    /// Counts the tries of this check on this commit, from 1.
    pub number: Decimal,
    /// `waiting`, `running`, `passed`, `failed` or `nothing_checked`.
    pub state: String,
    pub runner: Option<String>,
    pub findings: Vec<String>,
    /// `None` until the try has ended.
    pub log_digest: Option<String>,
}

/// `check log`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct CheckLog {
    pub log_digest: String,
    /// Bytes that are not UTF-8 are replaced.
    pub log: String,
}
