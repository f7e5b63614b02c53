//! The process around this library: its runtime, and the variables that are not part of the configuration. Those are the
//! variables that git sets for its hooks, and those passed on to git and to attested commands. The gate's decisions never
//! depend on them.

use std::ffi::OsString;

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
