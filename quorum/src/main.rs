//! The program `redlatch-verifier`. The simulated world starts the verifier from the library.

#[cfg(not(madsim))]
fn main() -> std::process::ExitCode {
    redlatch_base::version::set_commit(option_env!("SOURCE_COMMIT"));
    redlatch_verifier::shell::main()
}

#[cfg(madsim)]
fn main() {}
