//! Tests of the sentinel's rules and its outbox. They form one program, so their fixtures are compiled once.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod alarms;
mod chain;
mod demotion;
mod in_force;
mod judge;
mod merge_reds;
mod outbox;
mod pulse;
mod recovery;
mod reset;
mod signals;
mod token;

use redlatch_kit::sentinel as world;
