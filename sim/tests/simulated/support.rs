//! Runs the simulator as a child process, because a process can run only one seed.

use std::process::{Command, Output};

/// Runs `redlatch-sim` with these arguments.
pub(crate) fn simulate(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_redlatch-sim")).args(arguments).output().expect("the simulator must start")
}

/// What a program printed, on both outputs.
pub(crate) fn printed(output: &Output) -> String {
    let text = [&output.stdout[..], &output.stderr[..]].concat();
    String::from_utf8_lossy(&text).into_owned()
}
