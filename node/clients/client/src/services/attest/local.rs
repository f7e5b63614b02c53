//! Asks the calling program for a sandbox on its own machine, for `gate attest`, `mission verify` and `release new`.
//!
//! This library runs no code of a commit by itself, and cannot link the runner's sandbox. So the caller passes a
//! function that opens one. That function is called only when a command is about to run.

use std::path::{Path, PathBuf};

use super::isolated::Sandbox;
use crate::client::Client;
use crate::failure::Failure;

/// Opens a sandbox on this machine, or fails with the remedy. The program `redlatch` passes
/// `redlatch_compare::local_sandbox`.
pub type OpenSandbox = fn(&SandboxRequest<'_>) -> Result<Box<dyn Sandbox>, Failure>;

/// What a sandbox is opened for.
#[derive(Clone, Debug)]
pub struct SandboxRequest<'a> {
    /// A temporary folder for the sandbox's own files.
    pub folder: &'a Path,
    /// The command that will run.
    pub command: &'a str,
    /// The setup that runs before it. Empty if there is none.
    pub setup: &'a str,
    /// The names of the caller's variables that the command gets.
    pub pass_env: &'a [String],
    /// The caller's keys and state, with symbolic links resolved, beginning with the signing key. The command must be
    /// unable to read them.
    pub private: Vec<PathBuf>,
}

impl<'a> SandboxRequest<'a> {
    /// A request for a command that has no setup, and gets none of the caller's variables.
    pub(crate) fn of(client: &Client, folder: &'a Path, command: &'a str) -> SandboxRequest<'a> {
        let config = client.config();
        let private = [config.signing_key.as_path(), &config.tls.key, &config.authenticator, &config.state, folder];
        // A path that is unset or absent holds nothing to hide.
        let private = private.into_iter().filter_map(|it| it.canonicalize().ok()).collect();
        SandboxRequest { folder, command, setup: "", pass_env: &[], private }
    }
}
