//! `redlatch-brain-graph`, the snapshots of a git repository and the queries on them.
//!
//! ```text
//!   IndexedRepository ─▶ ingest ─▶ Snapshot ─▶ View: seek, impact, context, north ─▶ Answer
//!                          ▲          ▲ ▼
//!                      Extractor  SnapshotCache
//! ```
//!
//! An ingest builds the snapshot of one commit. The caller supplies an `Extractor`, which parses the files.
//!
//! A snapshot depends only on a commit, its latest ancestors, the permitted paths and the parsers' versions. This crate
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

pub use cache::{CachedSnapshot, SnapshotCache};
pub use error::Error;
pub use git::{Blob, IndexedRepository, ObjectId, path_text};
pub use ingest::{FILES_MAX, IngestOutput, IngestPlan, IngestProgress, IngestTiming, PermittedPaths, ingest, threads};
pub use query::{RankingWeights, RevisionRange, commits_of};
pub use snapshot::{CommittedFile, FileId, FileLink, PastChange, Snapshot};
pub use spelling::CallerFolder;
pub use view::{CodeLocation, QUESTION_BYTES_MAX, View, digest_of, lines_of, text_of};
pub use work_tree::{WORK_TREE, WorkTree, warn_of_unseen_files};
