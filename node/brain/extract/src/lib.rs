//! `redlatch-brain-extract`, the parsers of the brain and the sandboxed process that runs them.
//!
//! ```text
//!   Parsers ── path, bytes ─▶ child: serve ─▶ text ─▶ code, Markdown, JSON, XML ─┐
//!      │                                  └─▶ Office ────────────────────────────┼─▶ bounds ─▶ Extraction
//!      └────── a PDF ───────▶ child: serve, then pdftotext ──────────────────────┘
//! ```
//!
//! An *extraction* is what a parser finds in one file, such as its symbols, used names and imports. In this crate,
//! a *provider* is the parser for one format, and the path's extension selects it. An extraction depends only on the
//! file's bytes and on the provider. This crate must not read a repository or run anything from one.

#![forbid(unsafe_code)]

mod bounds;
mod child;
mod code;
mod json;
mod markdown;
mod office;
mod pdf;
mod pool;
mod process;
mod provider;
#[cfg(test)]
mod samples;
mod sandbox;
mod text;
mod xml;

pub use child::serve;
pub use pool::Parsers;
pub use provider::{InProcess, parse_only};
pub use sandbox::Protection;
