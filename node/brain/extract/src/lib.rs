//! `redlatch-brain-extract`, the parsers of the brain and the sandboxed process that runs them.
//!
//! ```text
//!   ParserPool ── path, bytes ─▶ child: serve ─▶ text ─▶ code, Markdown, JSON, XML ─┐
//!      │                                     └─▶ Office ────────────────────────────┼─▶ bounds ─▶ Extraction
//!      └───────── a PDF ───────▶ child: serve, then pdftotext ──────────────────────┘
//! ```
//!
//! The path's extension selects a parser, which extracts a file's symbols, used names and imports. The result depends
//! only on the file's bytes and on the parser. This crate must not read a repository or run anything from one.

#![forbid(unsafe_code)]

mod bounds;
mod child;
mod code;
mod file_format;
mod json;
mod markdown;
mod office;
mod pdf;
mod pool;
mod process;
#[cfg(test)]
mod samples;
mod sandbox;
mod text;
mod xml;

pub use child::serve;
pub use file_format::{InProcessExtractor, parse_only};
pub use pool::ParserPool;
pub use sandbox::Protection;
