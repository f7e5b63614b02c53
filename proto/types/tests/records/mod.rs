//! Tests the encoding of all records together.

#![allow(clippy::unwrap_used, reason = "a failed unwrap shows its reason in the test's output")]

mod codec;
mod draw;
mod source;
