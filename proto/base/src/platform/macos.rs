//! The macOS side of the platform.

use std::io;
use std::net::SocketAddr;
use std::os::unix::net;
use std::process::Stdio;
use std::time::Duration;

use rustix::process::geteuid;
use tokio::process::Command;

use super::lsof;
use crate::world;

pub(super) use std::env::current_exe as running_executable;

/// The folder with one name for each open descriptor of this process.
pub(crate) const OWN_DESCRIPTORS: &str = "/dev/fd";
/// Names below this folder belong to the kernel. They can be written to, but not replaced.
pub(crate) const VIRTUAL_FILES: &str = "/dev/fd";

/// What to do if [`deny_debuggers`] or the limit on core files fails.
pub(crate) const DENY_DEBUGGERS_HINT: &str =
    "allow the system calls ptrace and setrlimit in the sandbox that starts this process";

/// Part of macOS, on the read-only system volume.
const LSOF: &str = "/usr/sbin/lsof";
const LSOF_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) fn allocate(_: &std::fs::File, _: u64, _: u64) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Refuses debuggers with `ptrace(PT_DENY_ATTACH)`. The system ends a process that is already being debugged.
///
/// This is weaker than on Linux. A program that macOS allows to use `task_for_pid` can still read the memory, and
/// processes of the same user can read the environment.
pub(crate) fn deny_debuggers() -> io::Result<()> {
    secmem_proc::components::disable_tracing_prctl().map_err(|error| io::Error::other(error.to_string()))
}

/// Whether [`deny_debuggers`] is in force. macOS has no call that reads the setting, so this sets it again.
#[cfg(test)]
pub(crate) fn denies_debuggers() -> bool {
    deny_debuggers().is_ok()
}

pub(super) fn abstract_socket(_name: &str) -> io::Result<net::SocketAddr> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "macOS has no abstract sockets"))
}

/// Asks lsof which user holds the end `peer` of a connection to `own`. lsof sees only the processes of this user.
pub(super) async fn peer_user(peer: SocketAddr, own: SocketAddr) -> Option<u32> {
    let mut command = Command::new(LSOF);
    // Print addresses and ports as numbers, no warnings, and only the fields that `lsof::find_user` reads.
    command
        .args(["-nPw", "-FpufnT", &format!("-iTCP:{}", peer.port())])
        .env_clear()
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let output = world::timeout(LSOF_TIMEOUT, command.output()).await.ok()?.ok()?;
    if !output.status.success() {
        return None;
    }
    let listing = String::from_utf8(output.stdout).ok()?;
    lsof::find_user(&listing, peer, own, geteuid().as_raw())
}

/// Always empty: only a check needs the list, and no check runs on macOS.
pub fn processes() -> Vec<super::Process> {
    Vec::new()
}

/// Always false: macOS has no file that lists the ignored signals.
pub fn ignores_signal(_number: i32) -> bool {
    false
}

/// Always empty: macOS has no file with the command line of a process.
pub fn command_lines() -> Vec<(u32, Vec<String>)> {
    Vec::new()
}

/// Always empty: macOS has no file that lists the mounted file systems.
pub fn mounts() -> String {
    String::new()
}
