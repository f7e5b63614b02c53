//! `redlatch-terminal`, what all commands of the tool share: global options, text and JSON on the standard streams, the
//! screen on which a person decides, and the listener for HTTP.
//!
//! ```text
//!   global options ─▶ Common ─▶ Client ─▶ answer, failure ─▶ output ─▶ standard output
//!                                 └─▶ progress, question ─▶ output, screen ─▶ standard error
//! ```
//!
//! This crate must not decide anything, or call a node itself. That is the work of `redlatch-client`.

#![forbid(unsafe_code)]

mod command_line;
mod common;
pub mod output;
pub mod pasted;
pub mod proposal;
pub mod screen;
pub mod serving;

pub use command_line::CommandLine;
pub use common::{CommonOptions, ExitResult, RESERVED, check_not_copied};
