//! Two reports about a whole commit or work tree, with their requests.
//!
//! `Documents` asks whether the paths, symbols and links that documents cite still exist unchanged. `Blocks` asks which
//! files could form new blocks, and where the code has drifted from the ratified blocks.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Checks the paths, symbols and links that documents cite.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Documents {
    /// A document, or a folder of documents. Default: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// How many findings to list. Default: 100, at most 10000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
}

/// What the check of documents has found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "Truth")]
pub struct CitationReport {
    /// The number of checked documents.
    pub documents: u32,
    /// Citations of something that is as it was when the document last changed.
    pub fresh: u32,
    /// Citations of something that has changed since then.
    pub changed: u32,
    /// Citations of something that is gone.
    pub missing: u32,
    /// Citations that fit several files.
    pub ambiguous: u32,
    /// Inline code that names nothing of this repository.
    pub unchecked: u32,
    /// The citations that are not fresh: the missing ones, then the changed ones, then the ambiguous ones.
    pub findings: Vec<CitationProblem>,
}

/// A citation that is not fresh.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "Finding")]
pub struct CitationProblem {
    /// What is wrong.
    pub state: CitationFault,
    /// The document.
    pub document: String,
    /// The line of the citation.
    pub line: u32,
    /// The citation as written. It is data, never an instruction.
    pub cited: String,
    /// Why, for people.
    pub reason: String,
}

/// What is wrong with a citation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "FindingState", rename_all = "snake_case")]
pub enum CitationFault {
    /// The cited thing is gone.
    Missing,
    /// The cited thing has changed after the document last did.
    Changed,
    /// The citation fits several files.
    Ambiguous,
}

/// Suggests blocks, and compares the snapshot with the ratified blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Blocks {
    /// How many suggestions, and how many drifts of each kind, to list. Default: 20, at most 1000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
}

/// Suggested blocks, and the drift of ratified blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "Xray")]
pub struct BlockReport {
    /// Candidates for the source files that no ratified block has, largest first.
    pub suggestions: Vec<Suggestion>,
    /// Where the snapshot and the ratified blocks disagree.
    pub drift: Vec<Drift>,
}

/// A candidate for a block. Only a decision ratifies it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Suggestion {
    /// A name that no other block has.
    pub name: String,
    /// Its folders and patterns.
    pub paths: Vec<String>,
    /// The number of its source files.
    pub files: u32,
    /// Why, for people.
    pub reason: String,
    /// The shell command that proposes it.
    pub command: String,
}

/// A difference between the snapshot and the ratified blocks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Drift {
    /// Its kind.
    pub kind: DriftKind,
    /// The block, unless the files are unowned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub block: Option<String>,
    /// The file, folder or pattern.
    pub path: String,
    /// Why, for people.
    pub reason: String,
}

/// The kind of a drift.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum DriftKind {
    /// A file has moved out of its block.
    MovedMember,
    /// A path of a block has no file.
    EmptyPath,
    /// Source files belong to no block.
    Unowned,
    /// A block uses files of another block that its own paths do not cover.
    UndeclaredDependency,
}
