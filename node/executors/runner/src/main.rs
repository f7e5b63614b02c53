//! The program `redlatch-runner`. The simulator (`madsim`) starts the runner from the library, so `main` is empty in
//! that build.

#[cfg(not(madsim))]
fn main() -> std::process::ExitCode {
    redlatch_base::version::set_commit(option_env!("SOURCE_COMMIT"));
    redlatch_runner::shell::main()
}

#[cfg(madsim)]
fn main() {}
