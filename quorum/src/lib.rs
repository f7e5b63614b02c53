//! `redlatch-verifier`, one of the four processes that vote on intents, the actions that agents propose.
//!
//! ```text
//!   nodes (role node)                         peers (role verifier)
//!     │ ballot, open, sign, witness              │ ceremony, boot
//!     ▼                                          ▼
//!   service ─▶ signer ─▶ redlatch-ballot      key ceremony ─▶ key share ─▶ four confirmations
//!                │          │ effects                                          │ in the journal
//!                │          ▼                                                  ▼
//!     evaluate ◀─┘   driver::run_effects ─▶ store             activation: verify the receipt, activate the share
//!   git, cedar, …     (write first, then answer)
//! ```
//!
//! [`VerifierProcess`] is the complete verifier over any store. The simulation runs the same code. `main` adds the
//! configuration file, redb, diagnostics, logs and signals.
//!
//! The verifier trusts no single node. It accepts a freeze, and the activation of the quorum key, only with a receipt:
//! a proof from the journal that enough nodes have signed. It evaluates each candidate itself. It submits only two
//! kinds of commands: activations of the quorum key, and claims of its own boots. It never carries out an effect.

#![forbid(unsafe_code)]

mod alarm;
mod ballot_history;
mod boot_registrar;
pub mod ceremony;
#[cfg(not(madsim))]
pub mod config;
mod current_trust;
mod driver;
pub mod evaluate;
mod freeze;
mod journal_applier;
mod metrics;
mod newcomer;
mod outbox;
mod peers;
pub mod process;
mod service;
#[cfg(not(madsim))]
pub mod shell;
mod signer;
mod start;
pub mod store;
mod vault;
mod witness;

pub use alarm::FatalCause;
#[cfg(not(madsim))]
pub use config::VerifierConfig;
pub use process::{VerifierParts, VerifierProcess};
pub use start::StartFailure;
pub use vault::{StretchCost, VaultError};
