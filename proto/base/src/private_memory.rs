//! Keeps the memory of this process, and the keys in it, out of core files and away from other processes of its user.
//!
//! The protection against other processes is weaker on macOS than on Linux: see `deny_debuggers` in [`platform`].

use std::io;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::exit::{ExitCode, ProcessError};
use crate::platform;

/// The system does not let this process protect its memory.
#[derive(Debug, thiserror::Error)]
#[error("cannot keep this process's memory out of core files: {0}")]
pub struct Unprotected(io::Error);

impl ProcessError for Unprotected {
    fn code(&self) -> ExitCode {
        ExitCode::Error
    }

    fn hint(&self) -> Option<String> {
        Some(platform::DENY_DEBUGGERS_HINT.to_owned())
    }
}

/// Protects this process's memory. Every binary calls this first, before it reads a key.
pub fn protect() -> Result<(), Unprotected> {
    platform::deny_debuggers().map_err(Unprotected)?;
    // Lower only the soft limit. A command that this process starts, such as an attested test, may want core files.
    let limit = Rlimit { current: Some(0), maximum: getrlimit(Resource::Core).maximum };
    setrlimit(Resource::Core, limit).map_err(|error| Unprotected(error.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_protected_process_leaves_no_core_file() {
        protect().expect("the system allows it");
        assert!(platform::denies_debuggers());
        assert_eq!(getrlimit(Resource::Core).current, Some(0));
    }
}
