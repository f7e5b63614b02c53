//! Tests of the actuator against a journal and a sentinel. They form one program, so their fixtures are compiled once.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod attempts;
mod bench;
mod hold;
mod stop_path;
