//! `redlatch-brain-model`, the questions that the brain takes and the answers that it gives.
//!
//! ```text
//!   CLI, MCP server, console, runner ── Request ─▶ redlatch-brain ── BrainAnswer ─▶
//!   files of a commit ── path, bytes ─▶ Extractor ── Extraction ─▶ the brain's index (snapshot)
//! ```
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
pub use answer::{BrainAnswer, Confidence, Hit, HitKind, HitRate, Limit, LimitKind};
pub use extraction::{
    Citation, CitationKind, Extraction, ExtractionOutcome, Extractor, FILE_BYTES_MAX, Import, Lines, Reference, Symbol,
    SymbolKind,
};
pub use request::{Block, Context, Impact, North, Request, Seek};
