//! `redlatch-client`, everything that a subject does with an organism: land, work on missions, propose, decide, stop,
//! inspect and back up.
//!
//! ```text
//!   ClientConfig ─▶ Client ─▶ one call: typed request ═ mutual TLS ═▶ nodes, sentinel, actuator, git
//!                               ├─▶ Progress, while it works
//!                               └─▶ typed answer, or Failure: refusal, cause, hint, event id
//! ```
//!
//! The calls are methods of [`Client`]. This one asks for the organism's health:
//!
//! ```no_run
//! use std::path::Path;
//!
//! use redlatch_client::{Client, ClientConfig, Failure};
//!
//! async fn print_health() -> Result<(), Failure> {
//!     let client = Client::open(ClientConfig::read(Path::new("client.toml"))?)?;
//!     let status = client.status().await?;
//!     println!("{}", status.state.word());
//!     for problem in &status.problems {
//!         println!("{}. {}.", problem.text, problem.next);
//!     }
//!     Ok(())
//! }
//! ```
//!
//! [`Client::land`], [`Client::raise_red`] and [`receipt::verify`] have examples too. `examples/land.rs` is a whole program.
//!
//! The client has no authority of its own. It signs commands with the key of the configured subject. What it returns is
//! verified here, or marked as unproven.
//!
//! This crate must not read a command line or print, and must not depend on RocksDB, openraft or `redlatch-service`.

#![forbid(unsafe_code)]

pub mod answer;
pub mod approve;
pub mod attest;
pub mod audit;
pub mod authenticator;
pub mod autonomy;
pub mod block;
pub mod brain;
pub mod call;
pub mod checks;
pub mod client;
mod clone;
pub mod config;
pub mod deciders;
pub mod describe;
pub mod duty;
pub mod effect;
pub mod environment;
pub mod escape;
mod evidence;
mod failure;
mod follow_up;
pub mod git;
pub mod governance;
pub mod health;
pub mod in_force;
pub mod intent;
pub mod journal;
pub mod land;
mod landed;
mod limits;
pub mod logs;
pub mod lookup;
pub mod manifest;
pub mod mission;
pub mod observe;
mod progress;
pub mod propose;
mod push;
pub mod queue;
pub mod receipt;
pub mod recorded;
pub mod red;
pub mod release;
mod reported;
pub mod rosters;
pub mod runner;
pub mod secret;
pub mod snapshot;
pub mod status;
pub mod tail;
pub mod trial;
pub mod trust_policy;

pub use client::{Client, request};
pub use config::ClientConfig;
pub use failure::{Failure, FailureCause, Unsuccessful, refused, unexpected_answer};
pub use follow_up::{Answered, FollowUp};
pub use progress::{Progress, Reporter, Step};
pub use redlatch_base::exit::ExitCode;
pub use redlatch_types::Refusal;
