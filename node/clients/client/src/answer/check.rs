//! JSON answers about named checks: `check show` and `check log`.

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `check show`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct CommitChecks {
    /// Name of the repository.
    pub repository: String,
    /// The checked commit. If the latest check ran on a commit that the queue has built from the requested commit, this
    /// is the built commit.
    pub commit: String,
    /// The tries, oldest first.
    pub tries: Vec<CheckTry>,
    /// Whether the commit has more tries than are listed.
    pub is_cut: bool,
}

/// One run of a named check.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct CheckTry {
    /// Name of the check.
    pub check: String,
    /// Counts the tries of this check on this commit, from 1.
    pub number: Decimal,
    /// `waiting`, `running`, `passed`, `failed`, `nothing_checked` or `not_run`.
    pub state: String,
    /// Name of the runner.
    pub runner: Option<String>,
    /// What the runner has found.
    pub findings: Vec<String>,
    /// SHA-256 of the log. `None` until the try has ended.
    pub log_digest: Option<String>,
    /// For how many milliseconds the try has run. `None` unless it is running.
    pub running_ms: Option<Decimal>,
}

/// `check log`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct CheckLog {
    /// SHA-256 of the log. Empty if the check still runs: `log` is then the end of its output so far.
    pub log_digest: String,
    /// The log. Bytes that are not UTF-8 are replaced.
    pub log: String,
}
