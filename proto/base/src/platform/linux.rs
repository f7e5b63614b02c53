//! The Linux side of the platform.

use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::SocketAddr;
use std::path::PathBuf;

#[cfg(not(madsim))]
pub(super) use super::socket_lists::peer_user;

/// The folder with one name for each open descriptor of this process.
pub(crate) const OWN_DESCRIPTORS: &str = "/proc/self/fd";
/// Names below this folder belong to the kernel. They can be written to, but not replaced.
pub(crate) const VIRTUAL_FILES: &str = "/proc";

/// What to do if [`deny_debuggers`] or the limit on core files fails.
#[cfg(not(madsim))]
pub(crate) const DENY_DEBUGGERS_HINT: &str =
    "allow the system calls prctl and prlimit64 in the sandbox that starts this process";

/// Makes this process not dumpable.
///
/// Such a process leaves no core file. Only root may read its memory or attach a debugger. Its files below `/proc/PID`
/// belong to root: other processes of the same user can still read `stat`, `status` and `cmdline`, but not `environ`,
/// `exe` or `fd`. Programs that this process starts are dumpable again.
#[cfg(not(madsim))]
pub(crate) fn deny_debuggers() -> io::Result<()> {
    use rustix::process::{DumpableBehavior, set_dumpable_behavior};

    Ok(set_dumpable_behavior(DumpableBehavior::NotDumpable)?)
}

/// Whether [`deny_debuggers`] is in force.
#[cfg(all(test, not(madsim)))]
pub(crate) fn denies_debuggers() -> bool {
    use rustix::process::{DumpableBehavior, dumpable_behavior};

    dumpable_behavior() == Ok(DumpableBehavior::NotDumpable)
}

#[cfg(not(madsim))]
pub(super) fn allocate(file: &std::fs::File, offset: u64, bytes: u64) -> io::Result<()> {
    Ok(rustix::fs::fallocate(file, rustix::fs::FallocateFlags::KEEP_SIZE, offset, bytes)?)
}

pub(super) fn running_executable() -> io::Result<PathBuf> {
    Ok(PathBuf::from("/proc/self/exe"))
}

pub(super) fn abstract_socket(name: &str) -> io::Result<SocketAddr> {
    SocketAddr::from_abstract_name(name)
}
