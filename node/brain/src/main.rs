//! The program `redlatch-brain`. The simulated world starts the service from the library.

#[cfg(not(madsim))]
fn main() -> std::process::ExitCode {
    redlatch_base::version::set_commit(option_env!("SOURCE_COMMIT"));
    redlatch_brain::cli::main()
}

#[cfg(madsim)]
fn main() {}
