//! The settings of the logs. `redlatch-service` applies them.

use serde::{Deserialize, Serialize};

/// The `[logs]` section of a configuration file.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Logs {
    /// How a record is written.
    pub format: Format,
    /// Which records are written, in `tracing` filter syntax: `info,redlatch_raft=debug`.
    pub filter: String,
}

impl Default for Logs {
    fn default() -> Logs {
        Logs { format: Format::Text, filter: "info".into() }
    }
}

/// How a record is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Format {
    /// One JSON object per line, fields at the top level.
    Json,
    /// One readable line.
    Text,
}
