//! The process `redlatch-runner`. The simulated world starts the runner from the library.

#[cfg(not(madsim))]
mod shell;

#[cfg(not(madsim))]
fn main() -> std::process::ExitCode {
    redlatch_service::shell::main::<shell::Runner>()
}

#[cfg(madsim)]
fn main() {}
