//! The process `redlatch-actuator`: configuration, redb, diagnostics, signals and exit code. The
//! library holds everything else. The simulated world starts the actuator from the library and does
//! not need this process.

#[cfg(not(madsim))]
mod shell;

#[cfg(not(madsim))]
fn main() -> std::process::ExitCode {
    redlatch_service::shell::main::<shell::Actuator>()
}

#[cfg(madsim)]
fn main() {}
