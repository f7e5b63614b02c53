//! Two requests about what is out of date in a repository, and the counts that answer the first one. A note goes stale
//! when the lines to which it is anchored change or disappear.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Counts stale notes, broken citations and the drift of blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Survey {}

/// Lists the fresh notes on some files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct FreshNotes {
    /// Files, folders and patterns. Default: all files.
    pub paths: Vec<String>,
    /// The notes on the files that fit this task come first.
    pub task: String,
}

/// The counts of one snapshot. `None` means not known, and never zero.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Garden {
    /// Notes outside of missions with an anchor that has changed or is gone.
    pub stale_notes: Option<u32>,
    /// Citations in documents of something that is gone.
    pub broken_citations: Option<u32>,
    /// Differences between the snapshot and the ratified blocks.
    pub block_drift: Option<u32>,
}

impl Garden {
    /// Each count with its name in JSON.
    pub fn counts(&self) -> [(&'static str, Option<u32>); 3] {
        [
            ("stale_notes", self.stale_notes),
            ("broken_citations", self.broken_citations),
            ("block_drift", self.block_drift),
        ]
    }
}

impl fmt::Display for Garden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = self.counts().map(|(name, count)| {
            let count = count.map_or_else(|| "not known".to_owned(), |it| it.to_string());
            format!("{}: {count}", name.replace('_', " "))
        });
        f.write_str(&parts.join(", "))
    }
}
