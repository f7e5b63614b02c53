//! `redlatch-brain-model`, the questions that the brain takes and the answers that it gives.
//!
//! ```text
//!   tool, door, console, runner ── Request ─▶ redlatch-brain ── Answer ─▶
//!   ingest ── path, bytes ─▶ Extractor ── Extraction ─▶ snapshot
//! ```
//!
//! The *tool* is the command `redlatch`, and the *door* offers the tools for agents. An *ingest* reads the files of a
//! commit into a *snapshot*, the brain's index.
//!
//! This crate has only data. It must not parse a file or read a repository, so every program may link it.

#![forbid(unsafe_code)]

mod anchor;
mod answer;
mod extraction;
pub mod garden;
pub mod job;
pub mod record;
pub mod report;
mod request;

pub use anchor::Anchor;
pub use answer::{Answer, Hit, HitKind, HitRate, Limit, LimitKind, Verdict};
pub use extraction::{
    Citation, CitationKind, Extraction, Extractor, FILE_BYTES_MAX, Import, Lines, Outcome, Reference, Symbol,
    SymbolKind,
};
pub use request::{Block, Context, Impact, North, Request, Seek};
