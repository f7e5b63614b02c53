//! The requests that a caller can send to the brain. Agents see the doc comments of the requests' members as the
//! descriptions in their tools.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One question or write. `redlatch-brain ask` reads it as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// Where something is.
    Seek(Seek),
    /// What a change reaches.
    Impact(Impact),
    /// Source with its surroundings.
    Context(Context),
    /// Where to start a task.
    North(North),
    /// Whether what documents cite is still there.
    Documents(crate::report::Documents),
    /// Suggested blocks, and the drift of ratified blocks.
    Blocks(crate::report::Blocks),
    /// How much has gone stale.
    Garden(crate::garden::Survey),
    /// The notes that still hold on some files.
    FreshNotes(crate::garden::FreshNotes),
    /// Stores a record.
    Remember(crate::record::Remember),
    /// Reads records.
    Recall(crate::record::Recall),
    /// An impact with a proof mark.
    Prove(crate::record::Prove),
    /// A patch as a preview or a candidate commit.
    Apply(crate::record::Apply),
    /// The service's jobs.
    Jobs(crate::job::Jobs),
    /// The `draft` of an answer with its author's signature, in hex. Only the program sends it: it is no tool.
    Signed(String),
}

/// Finds files, symbols, sections and notes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Seek {
    /// Words, or the name of a symbol or file.
    pub words: String,
    /// How many files to list. Default: 10, at most 100.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
}

/// Lists what a change reaches.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Impact {
    /// A path, a symbol, PATH:SYMBOL, a commit, or OLD..NEW. HEAD..WORKTREE is your uncommitted change.
    pub target: String,
    /// How many files to list. Default: 20, at most 1000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
}

/// Reads source, with the signatures of its neighbours, its tests and its notes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Context {
    /// Each is a path, PATH:FIRST-LAST, PATH:SYMBOL or a symbol. At most 32.
    pub anchors: Vec<String>,
    /// The most bytes of text in the answer. Default: 16000, at most 1000000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<u32>,
}

/// Gives the first orientation for a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct North {
    /// The task, in a sentence or a few.
    pub task: String,
}

/// A ratified or suggested block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Block {
    /// Its name.
    pub name: String,
    /// Its files, folders and patterns.
    pub paths: Vec<String>,
}
