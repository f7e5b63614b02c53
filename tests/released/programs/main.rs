//! Programs that follow the manual of an earlier release. The test is that they compile. Never change a program: if it
//! fails, repair the library.

#![allow(dead_code, deprecated, clippy::all, reason = "the programs are frozen, and never run")]

#[path = "18f018a7.rs"]
mod release_18f018a7;
#[path = "7d751239.rs"]
mod release_7d751239;
