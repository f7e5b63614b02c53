//! `redlatch-brain-graph`, the snapshots of a git repository and the queries on them.
//!
//! ```text
//!   Repository ─▶ ingest ─▶ Snapshot ─▶ View: seek, impact, context, north ─▶ Answer
//!                   ▲          ▲ ▼
//!               Extractor     Cache
//! ```
//!
//! A *snapshot* is the index of one commit, and an *ingest* builds it. The caller supplies an `Extractor`, which parses
//! each file with the *provider* (the parser) for its format.
//!
//! A snapshot depends only on a commit, its latest ancestors, the permitted paths and the providers' versions. This crate
//! must not link a parser, know about an organism, or write to a repository. No answer depends on a clock.

#![forbid(unsafe_code)]

pub mod bench;
mod cache;
mod calibration;
mod documents;
mod error;
mod git;
mod ingest;
pub mod kinds;
mod pages;
mod query;
mod rank;
mod snapshot;
mod spelling;
#[cfg(test)]
mod testing;
mod view;
pub mod words;
mod work_tree;
mod xray;

pub use cache::{Cache, Cached};
pub use error::Error;
pub use git::{Blob, ObjectId, Repository, path_text};
pub use ingest::{FILES_MAX, Paths, Plan, Progress, Timing, ingest, threads};
pub use query::{Weights, commits_of};
pub use snapshot::{Change, File, FileId, Link, Snapshot};
pub use spelling::Folder;
pub use view::{Place, QUESTION_BYTES_MAX, View, digest_of, lines_of, text_of};
pub use work_tree::{WORK_TREE, WorkTree, doubt};
