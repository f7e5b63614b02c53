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
//! The crate's root exports the modules of these four folders, so no public path names a folder.
//!
//! | folder | purpose | modules |
//! |---|---|---|
//! | `work` | what agents do | [`land`], [`queue`], [`mission`], [`release`], [`call`], [`brain`] |
//! | `govern` | what persons decide | [`propose`], [`approve`], [`deciders`], [`governance`], [`red`], [`drill`], [`autonomy`] |
//! | `inspect` | reading and verifying | [`status`], [`health`], [`observe`], [`manifest`], [`audit`], [`block`], [`trust_policy`] |
//! | `services` | what enrolled services run | [`runner`], [`access`], [`attest`], [`trial`], [`duty`], [`effect`], [`queue_driver`], [`verification`] |
//!
//! The other modules are shared, and import from none of these folders.
//!
//! The client has no authority of its own. It signs commands with the key of the configured subject. It either verifies
//! what it returns, or labels it as unproven.
//!
//! This crate must not read a command line or print, and must not depend on RocksDB, openraft or `redlatch-service`.

#![forbid(unsafe_code)]

mod govern;
mod inspect;
mod services;
mod work;

// What the four folders share.
pub mod answer;
pub mod authenticator;
mod checkout;
pub mod checks;
pub mod client;
mod clone;
pub mod config;
pub mod describe;
pub mod environment;
pub mod escape;
mod evidence;
mod failure;
mod follow_up;
pub mod git;
pub mod in_force;
pub mod intent;
pub mod journal;
mod landed;
mod limits;
pub mod logs;
pub mod lookup;
pub mod lost_changes;
mod node_status;
mod progress;
mod push;
pub mod receipt;
pub mod recorded;
mod reported;
pub mod rosters;
pub mod secret;
pub mod snapshot;
pub mod tail;
mod trial_result;
mod unmatched;

pub use client::{Client, request};
pub use config::ClientConfig;
pub use failure::{Failure, FailureCause, FailureWithAnswer, refused, unexpected_answer};
pub use follow_up::{FollowUp, WithFollowUp};
pub use govern::{approve, autonomy, deciders, drill, governance, propose, red};
pub use inspect::{audit, block, health, manifest, observe, status, trust_policy};
pub use progress::{Progress, Reporter, Step};
pub use redlatch_base::exit::ExitCode;
pub use redlatch_types::Refusal;
pub use services::{access, attest, duty, effect, queue_driver, runner, trial, verification};
pub use work::{brain, call, land, mission, queue, release};
