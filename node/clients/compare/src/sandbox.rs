//! Opens the runner's sandbox, on the system that has one.

use std::path::Path;
use std::process::ExitCode;

use redlatch_client::Failure;
use redlatch_client::attest::Sandbox;

/// A sandbox with the settings of a section `[sandbox]`. It needs `folder` alone, and is refused if it would show one
/// of the `private` paths.
#[cfg(target_os = "linux")]
pub(crate) fn open(settings: toml::Table, private: &[&Path], folder: &Path) -> Result<Box<dyn Sandbox>, Failure> {
    let config = settings.try_into().map_err(|error| Failure::usage(format!("cannot set up the sandbox: {error}")))?;
    Ok(Box::new(redlatch_runner::sandbox::Bubblewrap::new(config, &[private, &[folder]].concat(), folder)?))
}

/// A sandbox starts this executable once more, to open the socket of its proxy. Does that work and returns the exit
/// code if this process is such a start. `main` must call this first.
#[cfg(target_os = "linux")]
pub fn listen_if_asked() -> Option<ExitCode> {
    redlatch_runner::sandbox::listen_if_asked()
}

/// Returns `None`, because only a sandbox asks.
#[cfg(not(target_os = "linux"))]
pub fn listen_if_asked() -> Option<ExitCode> {
    None
}

/// Fails, because no check runs without a sandbox.
#[cfg(not(target_os = "linux"))]
pub(crate) fn open(_settings: toml::Table, _private: &[&Path], _folder: &Path) -> Result<Box<dyn Sandbox>, Failure> {
    Err(Failure::usage("checks run only in a sandbox, which needs Linux")
        .hint("run this command in a virtual machine with Linux, or in your CI"))
}
