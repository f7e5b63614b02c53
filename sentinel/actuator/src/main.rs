//! The program `redlatch-actuator`. The simulated world starts the actuator from the library.

#[cfg(not(madsim))]
fn main() -> std::process::ExitCode {
    redlatch_base::version::set_commit(option_env!("SOURCE_COMMIT"));
    redlatch_actuator::shell::main()
}

#[cfg(madsim)]
fn main() {}
