//! `redlatch-actuator`, the smallest process. It can only stop things.
//!
//! ```text
//!   RED (sentinel, direct) ─▶ verify_red ─▶ Hold ─▶ permits(intent)? ─▶ gates
//!                                            ▲
//!   latch (journal, proven) ─────────────────┤
//!                                            ▼
//!                          Attempts: Persist ▸ StoreIntent ▸ stored, proven ▸ sign
//!                                    ▸ Prepare ▸ Claim ▸ Finish ▸ terminal, proven
//! ```
//!
//! The actuator has two halves, which do not wait for each other. `Hold` blocks the scope of a RED as soon
//! as the RED arrives, without a quorum. `StopAttempts` carries out the stop as a transaction of the journal,
//! and needs only the RED's latch. The RED and its latch can arrive in any order.
//!
//! The actuator sends no command that permits an action: [`attempts::SafetyCommand`] has four variants,
//! and each carries out the mandate of a latch. The actuator obeys no node. It acts only on the
//! sentinel's signature and on events whose receipt it has checked. In doubt it holds.
//!
//! [`attempts`], [`hold`] and [`verify_red`] are pure: no clock, no randomness, no I/O. They do not
//! raise a RED and do not end a stop, because only a person's reset does that. They know nothing
//! of votes or decisions. [`ActuatorProcess`] runs them over any store, in the real and in the
//! simulated world, with two listeners. The RED line accepts only the pinned sentinel. On the hold
//! line, gates can ask what is held, but cannot change anything. `main` adds the configuration file, the
//! database (redb), diagnostics, logs and signal handling.

#![forbid(unsafe_code)]

mod alarm;
pub mod attempts;
pub mod config;
mod context;
mod driver;
mod follow;
pub mod hold;
mod metrics;
pub mod planted;
pub mod process;
mod service;
#[cfg(not(madsim))]
pub mod shell;
mod signed_reds;
mod start;
pub mod store;
pub mod verify_red;

pub use alarm::FatalCause;
pub use attempts::{SafetyCommand, StopAttempts};
pub use config::ActuatorConfig;
pub use hold::{Hold, HoldAnswer};
pub use process::{ActuatorParts, ActuatorProcess};
pub use start::StartFailure;
pub use verify_red::{AuthenticRed, RedVerifier};
