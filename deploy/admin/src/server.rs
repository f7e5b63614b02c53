//! `redlatch server`: founds, backs up, restores and removes a whole organism on one server. These commands chain the
//! steps of an ordinary founding and recovery.
//!
//! ```text
//!   found:    tokens ─▶ enrol ─▶ passkeys ─▶ root key handed out ─▶ `bundle` ─▶ install ─▶ `begun` ─▶ connect ─▶ start
//!   backup:   journal ─▶ keys and settings, encrypted for the root ─▶ the operator's command copies both
//!   restore:  root key ─▶ unpack ─▶ new verifiers, sentinel, actuator ─▶ `act` ─▶ new stores ─▶ persons reset
//! ```
//!
//! Each step can be repeated. A command writes the files `bundle`, `begun` and `act` at the points shown above. After
//! an interruption, these files tell the command where to continue.

mod backup;
mod builds;
mod forge;
mod founding;
mod host;
mod parties;
mod remove;
mod repair;
mod restore;
mod root_key;
mod settings;
#[cfg(test)]
mod tests;
mod trial;
mod units;

use redlatch_client::Failure;
use zeroize::Zeroizing;

pub use backup::{back_up, check_not_archived};
pub use founding::{FoundServer, found};
pub use remove::{RemoveServer, remove};
pub use repair::repair;
pub use restore::{RestoreServer, restore};

/// A text that is erased from memory when it is dropped.
pub type Secret = Zeroizing<String>;

/// The conversation with the server's administrator.
pub trait Dialogue {
    /// Reads one line, without its surrounding blanks.
    fn ask(&self, question: &str) -> Result<Secret, Failure>;
    /// Like [`Dialogue::ask`], but does not show the answer. Reads lines until their text contains `end`.
    fn ask_secret(&self, question: &str, end: &str) -> Result<Secret, Failure>;
    /// Whether the administrator types this word.
    fn confirm(&self, word: &str, purpose: &str) -> Result<bool, Failure>;
    /// Fails if [`Dialogue::hand_out`] would store the key on this server, or lose it.
    fn check_hand_out(&self) -> Result<(), Failure>;
    /// Shows the root's private key.
    fn hand_out(&self, pem: &str) -> Result<(), Failure>;
}
