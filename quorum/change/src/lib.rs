//! `redlatch-change` reads what a commit changes, and judges the change by its paths, links, sizes and ancestry.
//! Verifiers use it for the evaluator `git`, and `redlatch compare` to predict their answer.
//!
//! ```text
//!   git cat-file ─▶ objects, each hashed again ─▶ walk: changed paths ─▶ rules ─▶ judgement
//! ```
//!
//! Each object is hashed here, because git could return other content than the commit's, for example through replace
//! refs. This crate must not check out files, run anything from the repository, or look into submodules.

#![forbid(unsafe_code)]

pub mod command;
mod id;
pub mod limits;
mod names;
pub mod objects;
pub mod rules;
pub mod walk;
