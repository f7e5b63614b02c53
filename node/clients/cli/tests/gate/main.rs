//! Tests the git gate as a process, with real git, real hooks, and the real journal behind three
//! nodes in the test's process.

#![allow(
    unreachable_pub,
    dead_code,
    missing_docs,
    clippy::unwrap_used,
    clippy::cast_possible_truncation,
    reason = "tests, and a world that they share with others"
)]

mod attest;
mod bench;
mod cluster;
mod contents;
mod guarded;
mod hold_line;
mod hosts;
mod https;
mod land;
mod landing;
mod recovery;
mod repositories;
mod rosters;
mod subjects;
mod terminal;
mod undo;
mod watched;

use redlatch_kit as world;
