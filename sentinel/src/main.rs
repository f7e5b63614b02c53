//! The program `redlatch-sentinel`. The simulated world starts the sentinel from the library.

#[cfg(not(madsim))]
fn main() -> std::process::ExitCode {
    redlatch_base::version::set_commit(option_env!("SOURCE_COMMIT"));
    redlatch_sentinel::shell::main()
}

#[cfg(madsim)]
fn main() {}
