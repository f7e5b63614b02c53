//! The lines to which one of the brain's answers or records points, in one file at one commit. Their digest reveals
//! whether they have changed since.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::extraction::Lines;

/// A place in a repository.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Anchor {
    /// The commit.
    pub commit: String,
    /// The file. A byte that is not UTF-8 is written as \xNN.
    pub path: String,
    /// The lines.
    pub lines: Lines,
    /// SHA-256 of these lines. Line ends and a byte-order mark do not count.
    pub digest: String,
}

/// Prints `PATH:FIRST-LAST`, the form in which a request can name an anchor.
impl fmt::Display for Anchor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}-{}", self.path, self.lines.first, self.lines.last)
    }
}
