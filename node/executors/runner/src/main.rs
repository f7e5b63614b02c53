//! The program `redlatch-runner`. The simulated world starts the runner from the library.

#[cfg(not(madsim))]
fn main() -> std::process::ExitCode {
    redlatch_base::version::set_commit(option_env!("SOURCE_COMMIT"));
    redlatch_runner::shell::main()
}

#[cfg(madsim)]
fn main() {}
