//! The request and the answer about slow work of the brain's service, such as indexing a branch or running a tool.
//!
//! Agents see the doc comments of `Jobs` as the description of their tool.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Lists jobs, or shows, starts or cancels one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Jobs {
    /// The id of a job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Cancels that job, if it is yours.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cancel: bool,
    /// Starts a job in which the service fetches and reads the branch.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub refresh: bool,
}

impl Jobs {
    /// The error if the brain runs on a local clone. Only the brain's service has jobs.
    pub const NEEDS_SERVICE: &str = "a clone has no jobs: ask the service, which `brain` names in your configuration";

    /// Checks that the members fit together. The error says what to change.
    pub fn validate(&self) -> Result<(), &'static str> {
        match self.id {
            None if self.cancel => Err("`cancel` needs the id of a job"),
            Some(_) if self.refresh => Err("`refresh` starts a new job: leave out the id"),
            _ => Ok(()),
        }
    }
}

/// A job, as an answer shows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Job {
    /// Its id. A restart forgets all jobs.
    pub id: String,
    /// `ingest`, or the name of the tool whose call goes on.
    pub kind: String,
    /// `waiting`, `running`, `running_after_timeout`, `done`, `stale`, `late`, `failed` or `cancelled`.
    pub state: String,
    /// The subject that has asked the service for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caller: Option<String>,
    /// How long it has waited for its start.
    pub waited_seconds: u64,
    /// How long it has run.
    pub ran_seconds: u64,
}
