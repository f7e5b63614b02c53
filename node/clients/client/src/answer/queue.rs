//! JSON answers of `queue` and `land --detach`, which show the landing requests that agents have made.
//!
//! The service of a git gate advances these requests: it builds each commit, asks for checks, and freezes the intent.

use serde::{Deserialize, Serialize};

/// `queue`.
#[derive(Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Queue {
    /// The landing requests.
    pub entries: Vec<QueueEntry>,
    /// The git gates whose service runs.
    pub carriers: Vec<String>,
}

/// `land --detach`, `queue show`, `queue remove`, `queue front` and `queue send-back`: one landing request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct QueueEntry {
    /// Id of the landing request.
    pub request: String,
    /// Name of the agent.
    pub agent: String,
    /// Name of the repository.
    pub repository: String,
    /// Full name of the ref.
    pub r#ref: String,
    /// `exact`, `rebase`, `merge` or `squash`.
    pub method: String,
    /// The requested commit.
    pub head: String,
    /// The last built commit.
    pub commit: Option<String>,
    /// Digest of the intent.
    pub intent: Option<String>,
    /// When it expires.
    pub expires_at: String,
    /// `gate`, `checks`, `behind`, `reserved`, `persons` or `decision`, or why the request has ended.
    pub state: String,
    /// The git gate, checks, request or persons that it waits for.
    pub waits_for: Vec<String>,
    /// The state in words, with all reasons and comments.
    pub summary: String,
    /// What the agent can do.
    pub next: Option<String>,
}
