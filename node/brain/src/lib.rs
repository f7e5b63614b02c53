//! `redlatch-brain`, the program behind `redlatch brain`. It tells agents and persons where things are in the code,
//! what a change affects, and what others have noted.
//!
//! ```text
//!   cli ── Request ─┬─▶ local: a clone, its snapshots and its records ─┬─▶ Answer ─▶ show
//!                   └─▶ service: the repositories of an organism ──────┘
//! ```
//!
//! Only this program links parsers. It must not decide or permit anything: decisions and stops work without it.

#![forbid(unsafe_code)]

#[cfg(not(madsim))]
pub mod cli;
#[cfg(not(madsim))]
mod local;
#[cfg(not(madsim))]
pub mod organism;
pub mod planted;
pub mod service;
#[cfg(not(madsim))]
mod show;

/// The parsers for source files. They run in child processes, each of which is this program with the argument `parse`.
#[cfg(not(madsim))]
fn parsers() -> redlatch_brain_extract::ParserPool {
    let program = std::env::current_exe().unwrap_or_else(|_| redlatch_client::brain::PROGRAM.into());
    redlatch_brain_extract::ParserPool::new(move || {
        let mut command = std::process::Command::new(&program);
        command.arg("parse");
        command
    })
}
