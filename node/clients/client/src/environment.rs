//! Helpers for the process in which this library runs: they read environment variables, and run blocking work without
//! stalling the async runtime.
//!
//! The variables here are not part of the configuration. Git sets some of them for its hooks. The others are passed on
//! to git, and to the commands whose results a runner signs. The git gate's decisions never depend on these variables.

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

/// Runs `work`, which may block on git, a lock or a long computation. On a runtime with several threads, other tasks go
/// on meanwhile.
pub(crate) fn blocking<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|it| it.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// Runs two pieces of blocking work at the same time. This pays off for two calls of git, because most calls spend
/// nearly all their time on starting the process.
pub fn together<A, B: Send>(first: impl FnOnce() -> A, second: impl FnOnce() -> B + Send) -> (A, B) {
    blocking(|| {
        std::thread::scope(|scope| {
            let second = scope.spawn(second);
            (first(), second.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
        })
    })
}

/// Returns the absolute path of a program in the PATH, or just its name if there is no such path.
///
/// The path makes starting the program cheaper. With only a name and changed variables, the standard library first
/// copies this whole process.
pub(crate) fn program(name: &str) -> PathBuf {
    let folders = variable("PATH").unwrap_or_default();
    let mut paths = std::env::split_paths(&folders).map(|it| it.join(name));
    let found = paths.find(|path| path.is_file() && rustix::fs::access(path, rustix::fs::Access::EXEC_OK).is_ok());
    found.filter(|it| it.is_absolute()).unwrap_or_else(|| name.into())
}
