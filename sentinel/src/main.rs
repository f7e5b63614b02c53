//! The process `redlatch-sentinel`: configuration, redb, diagnostics, signals and exit code. The
//! library holds everything else. The simulated world starts the sentinel from the library and does
//! not need this process.

#[cfg(not(madsim))]
mod shell;

#[cfg(not(madsim))]
fn main() -> std::process::ExitCode {
    redlatch_service::shell::main::<shell::Sentinel>()
}

#[cfg(madsim)]
fn main() {}
