//! The sandbox that a parser's child process enters before it reads any file.
//!
//! Entering needs no privilege. The sandbox also works if the process runs as root, or inside another sandbox.

#[cfg(target_os = "linux")]
mod linux;

use std::fmt;
use std::path::Path;

use minicbor::{Decode, Encode};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

const MEMORY_BYTES_MAX: u64 = 2 << 30;

/// A part of the sandbox, which a system may lack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Protection {
    /// A child opens no file, except that `pdftotext` reads its libraries and data.
    #[n(0)]
    Files,
    /// A child has only the system calls for computing: no sockets, processes or signals.
    #[n(1)]
    SystemCalls,
    /// A child has limited memory, and writes neither files nor core dumps.
    #[n(2)]
    Limits,
    /// A child dies with its parent, even in the middle of a file.
    #[n(3)]
    Lifetime,
}

impl fmt::Display for Protection {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Protection::Files => "file rules (Landlock)",
            Protection::SystemCalls => "a system call filter (seccomp)",
            Protection::Limits => "resource limits",
            Protection::Lifetime => "termination with the parent",
        })
    }
}

/// Restricts the calling thread permanently, and returns the protections that this system could not apply. The thread
/// may still execute `program`.
pub(crate) fn enter(program: Option<&Path>) -> Vec<Protection> {
    let limits = [(Resource::Core, 0), (Resource::Fsize, 0), (Resource::Nproc, 0), (Resource::As, MEMORY_BYTES_MAX)];
    let lowered = limits.map(|(resource, limit)| lower(resource, limit));
    let mut missing = restrict(program);
    if lowered.contains(&false) {
        missing.push(Protection::Limits);
    }
    missing
}

/// Lowers a resource limit, and returns whether that succeeded. If an outer sandbox has set a lower limit, it is kept.
fn lower(resource: Resource, limit: u64) -> bool {
    let limit = Some(getrlimit(resource).current.map_or(limit, |it| it.min(limit)));
    setrlimit(resource, Rlimit { current: limit, maximum: limit }).is_ok()
}

/// Applies all protections except the resource limits, and returns those that could not be applied.
#[cfg(target_os = "linux")]
pub(crate) fn restrict(program: Option<&Path>) -> Vec<Protection> {
    use rustix::process::{Signal, set_parent_process_death_signal};
    let applied = [
        (Protection::Lifetime, set_parent_process_death_signal(Some(Signal::KILL)).is_ok()),
        (Protection::Files, linux::restrict_files(program).unwrap_or(false)),
        // Last, because the filter refuses the calls above.
        (Protection::SystemCalls, linux::restrict_calls(program.is_some()).is_ok()),
    ];
    applied.into_iter().filter(|&(_, is_applied)| !is_applied).map(|(protection, _)| protection).collect()
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn restrict(_: Option<&Path>) -> Vec<Protection> {
    vec![Protection::Lifetime, Protection::Files, Protection::SystemCalls]
}
