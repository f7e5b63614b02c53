//! Answers about the landing queue.

use serde::{Deserialize, Serialize};

/// `queue`.
#[derive(Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Queue {
    pub entries: Vec<QueueEntry>,
    /// The gates whose service runs.
    pub carriers: Vec<String>,
}

/// `land --detach`, and the commands of `queue` about one request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct QueueEntry {
    pub request: String,
    pub agent: String,
    pub repository: String,
    pub r#ref: String,
    /// `exact`, `rebase`, `merge` or `squash`.
    pub method: String,
    pub head: String,
    /// The last built commit.
    pub commit: Option<String>,
    pub intent: Option<String>,
    pub expires_at: String,
    /// `gate`, `checks`, `behind`, `reserved`, `persons` or `decision`, or why the request has ended.
    pub state: String,
    /// The gate, checks, request or persons that it waits for.
    pub waits_for: Vec<String>,
    /// The state in words, with all reasons and comments.
    pub summary: String,
    /// What the agent can do.
    pub next: Option<String>,
}
