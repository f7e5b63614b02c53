//! Opens the sandbox of `compare` for the other commands that run a commit's code on the caller's machine.

use std::path::PathBuf;

use redlatch_client::Failure;
use redlatch_client::attest::{Sandbox, SandboxRequest};

use crate::sandbox;

/// Opens the runner's sandbox with the toolchains of this machine.
///
/// # Errors
/// [`Failure`] with the remedy if no sandbox starts here, or if it would show one of the caller's keys.
pub fn local_sandbox(request: &SandboxRequest<'_>) -> Result<Box<dyn Sandbox>, Failure> {
    let private = Vec::from_iter(request.private.iter().map(PathBuf::as_path));
    sandbox::open(redlatch_admin::dev::local_settings(request)?, &private, request.folder)
}
