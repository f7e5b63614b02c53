//! The process around this library: its runtime, and the variables that are not part of the configuration. Those are the
//! variables that git sets for its hooks, and those passed on to git and to attested commands. The gate's decisions never
//! depend on them.

use std::ffi::OsString;
use std::path::PathBuf;

use tokio::runtime::{Handle, RuntimeFlavor};

/// Reads a variable of this process.
pub fn variable(name: &str) -> Option<OsString> {
    std::env::var_os(name)
}

/// All variables of this process.
pub fn all() -> impl Iterator<Item = (OsString, OsString)> {
    std::env::vars_os()
}

/// Reads a variable of this process, if its value is valid Unicode.
pub fn text(name: &str) -> Option<String> {
    variable(name)?.into_string().ok()
}

/// Waits for git, a lock or a long computation. On a runtime with several threads, other tasks go on meanwhile.
pub(crate) fn blocking<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|it| it.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// Runs two pieces of blocking work at the same time. Most calls of git take no longer than the start of its process.
pub fn together<A, B: Send>(first: impl FnOnce() -> A, second: impl FnOnce() -> B + Send) -> (A, B) {
    blocking(|| {
        std::thread::scope(|scope| {
            let second = scope.spawn(second);
            (first(), second.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
        })
    })
}

/// The path of a program in the PATH, or else its name. Without a path, the standard library copies this whole process
/// to start a program with other variables.
pub(crate) fn program(name: &str) -> PathBuf {
    let folders = variable("PATH").unwrap_or_default();
    let mut paths = std::env::split_paths(&folders).map(|it| it.join(name));
    let found = paths.find(|it| it.is_file() && rustix::fs::access(it, rustix::fs::Access::EXEC_OK).is_ok());
    found.filter(|it| it.is_absolute()).unwrap_or_else(|| name.into())
}
