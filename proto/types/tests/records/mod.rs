//! Tests for all records together: their encoding, and the tables in docs/internals/records.md.

#![allow(clippy::unwrap_used, reason = "a failed unwrap shows its reason in the test's output")]

mod codec;
mod draw;
mod page;
mod source;
