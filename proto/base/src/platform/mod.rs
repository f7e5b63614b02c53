//! Everything that differs between Linux and macOS. In the crates that are built for laptops, no other module may have
//! code for one specific operating system.
//!
//! Services run only on Linux. The macOS side is type-checked by `deploy/macos.sh`, and has not run on a Mac.
//! Where macOS cannot answer a question, the function fails or returns `None`.

#[cfg(target_os = "linux")]
mod linux;
#[cfg(all(any(target_os = "macos", test), not(madsim)))]
mod lsof;
#[cfg(target_os = "macos")]
mod macos;
#[cfg(all(target_os = "linux", not(madsim)))]
mod proc;
#[cfg(all(target_os = "linux", not(madsim)))]
mod socket_lists;

use std::io;
use std::os::unix::net;
use std::path::PathBuf;

#[cfg(target_os = "linux")]
use linux as system;
#[cfg(target_os = "macos")]
use macos as system;

#[cfg(not(any(target_os = "linux", target_os = "macos")))]
compile_error!("redlatch supports only Linux and macOS");

#[cfg(all(test, not(madsim)))]
pub(crate) use system::denies_debuggers;
#[cfg(not(madsim))]
pub(crate) use system::{DENY_DEBUGGERS_HINT, deny_debuggers};
pub(crate) use system::{OWN_DESCRIPTORS, VIRTUAL_FILES};

#[cfg(target_os = "macos")]
pub use macos::{command_lines, ignores_signal, mounts, processes};
#[cfg(all(target_os = "linux", not(madsim)))]
pub use proc::{command_lines, ignores_signal, mounts, processes};

/// A process of this machine.
#[cfg(not(madsim))]
#[derive(Clone, Copy, Debug)]
pub struct Process {
    /// Its id.
    pub id: rustix::process::Pid,
    /// The id of its parent.
    pub parent: rustix::process::Pid,
    /// Whether it has ended, and its parent has not removed it yet.
    pub is_zombie: bool,
}

/// Whether this process ignores SIGHUP, so that it survives the end of its terminal. `nohup` starts a process that way.
#[cfg(not(madsim))]
pub fn ignores_hangup() -> bool {
    ignores_signal(rustix::process::Signal::HUP.as_raw())
}

/// Returns a path to the executable of this process.
///
/// On Linux the path leads to the bytes that run, even after a newer build has replaced the file. On macOS it leads
/// to the newer build.
///
/// # Errors
/// If the system does not tell the path.
pub fn running_executable() -> io::Result<PathBuf> {
    system::running_executable()
}

/// Returns the address of a Unix socket that has a name but no file.
///
/// # Errors
/// If the name is too long, and always on macOS.
pub fn abstract_socket(name: &str) -> io::Result<net::SocketAddr> {
    system::abstract_socket(name)
}

/// Allocates disk space for a range of a file. The range may lie beyond the end, and the file keeps its size.
///
/// # Errors
/// If the disk is full or its file system cannot do that, and always on macOS.
#[cfg(not(madsim))]
pub fn allocate(file: &std::fs::File, offset: u64, bytes: u64) -> io::Result<()> {
    system::allocate(file, offset, bytes)
}

/// Returns the user who owns the end `peer` of an open loopback TCP connection to `own`.
///
/// `None` means that the user is unknown: the caller must refuse the connection. On macOS, the result can only be the
/// user of this process, and it is always `None` if this process runs as root.
#[cfg(not(madsim))]
pub async fn peer_user(peer: std::net::SocketAddr, own: std::net::SocketAddr) -> Option<u32> {
    system::peer_user(peer, own).await
}
