//! Keeps the memory of this process, and the keys in it, out of core files and away from other processes of its user.
//!
//! A process that is not dumpable leaves no core file. Only root may read its memory or attach a debugger. Its files
//! below `/proc/PID` belong to root: other processes of the same user can still read `stat`, `status` and `cmdline`,
//! but not `environ`, `exe` or `fd`. Programs that this process starts are dumpable again.

use rustix::io::Errno;
use rustix::process::{
    DumpableBehavior, Resource, Rlimit, getrlimit, set_dumpable_behavior, setrlimit,
};

use crate::exit::{ExitCode, ProcessError};

/// The system does not let this process protect its memory.
#[derive(Debug, thiserror::Error)]
#[error("cannot keep this process's memory out of core files: {0}")]
pub struct Unprotected(Errno);

impl ProcessError for Unprotected {
    fn code(&self) -> ExitCode {
        ExitCode::Error
    }

    fn hint(&self) -> Option<String> {
        let hint =
            "allow the system calls prctl and prlimit64 in the sandbox that starts this process";
        Some(hint.to_owned())
    }
}

/// Protects this process's memory. Every binary calls this first, before it reads a key.
///
/// # Errors
/// [`Unprotected`] if the system refuses.
pub fn protect() -> Result<(), Unprotected> {
    set_dumpable_behavior(DumpableBehavior::NotDumpable).map_err(Unprotected)?;
    // Keep the upper limit: commands that this process starts may want core files, such as an attested test.
    let limit = Rlimit {
        current: Some(0),
        maximum: getrlimit(Resource::Core).maximum,
    };
    setrlimit(Resource::Core, limit).map_err(Unprotected)
}

#[cfg(test)]
mod tests {
    use rustix::process::dumpable_behavior;

    use super::*;

    #[test]
    fn a_protected_process_leaves_no_core_file() {
        protect().expect("the system allows it");
        assert_eq!(dumpable_behavior(), Ok(DumpableBehavior::NotDumpable));
        assert_eq!(getrlimit(Resource::Core).current, Some(0));
    }
}
