//! `--minimize`: shortens a failing script as far as it still fails with the same cause.
//!
//! The search removes parts of the script, first halves and then ever smaller ones (Zeller's delta
//! debugging). It plays each shorter script in its own process. In the end every remaining operation is
//! needed.

use std::process::ExitCode;

use super::arguments::{Arguments, RunRequest, write};
use super::progress::Progress;
use super::{USAGE, child};
use crate::script::{Operation, Script};

/// Where a child reads its script.
const STDIN: &str = "/dev/stdin";

/// Searches for the shortest script and prints it.
pub(super) fn run(arguments: &Arguments, request: &RunRequest) -> ExitCode {
    let Some(script) = &request.script else {
        return ExitCode::from(USAGE);
    };
    let Some(cause) = find_failure_cause(arguments, script) else {
        println!("the script passes, so there is nothing to shorten: {}", request.repeat_command);
        return ExitCode::from(USAGE);
    };
    println!("searching for the shortest script that fails with: {cause}");
    let all = script.operations.len();
    let (mut progress, mut runs, mut shortest) = (Progress::new(), 0, all);
    let operations = shorten(script.operations.clone(), |fewer| {
        runs += 1;
        let fails = find_failure_cause(arguments, &script.with(fewer)).as_ref() == Some(&cause);
        if fails {
            shortest = fewer.len();
        }
        let line = format!("{shortest} of {all} operations after {runs} runs");
        progress.show(all - shortest, all, &line);
        fails
    });
    progress.clear();
    let shortest_script = script.with(&operations).to_string();
    println!("{} of {all} operations after {runs} runs\n\n{shortest_script}", operations.len());
    match arguments.record.as_ref().map(|path| write(path, &shortest_script)) {
        Some(Err(why)) => {
            eprintln!("{why}");
            ExitCode::from(USAGE)
        }
        _ => ExitCode::SUCCESS,
    }
}

/// Why a script fails. `None` if it passes.
fn find_failure_cause(arguments: &Arguments, script: &Script) -> Option<String> {
    let mut arguments_of_child = vec!["--replay".to_owned(), STDIN.to_owned()];
    if let Some(plant) = arguments.plant {
        arguments_of_child.extend(["--plant".to_owned(), plant.name.to_owned()]);
    }
    match child::run(&arguments_of_child, &script.to_string()) {
        Ok(cause) => cause,
        Err(error) => Some(format!("the simulator cannot be started: {error}")),
    }
}

/// Removes operations as long as the rest still `fails`, and returns that rest. Each pass tries to remove every chunk
/// of `size` operations, and the next pass halves `size`. The search ends when no single operation can be removed.
fn shorten(mut operations: Vec<Operation>, mut fails: impl FnMut(&[Operation]) -> bool) -> Vec<Operation> {
    let mut size = operations.len().div_ceil(2);
    loop {
        let (before, mut at) = (operations.len(), 0);
        while at < operations.len() {
            let end = operations.len().min(at + size);
            let rest = [&operations[..at], &operations[end..]].concat();
            if fails(&rest) {
                operations = rest;
            } else {
                at = end;
            }
        }
        if size <= 1 && operations.len() == before {
            return operations;
        }
        size = size.div_ceil(2);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waits(durations_ms: &[u64]) -> Vec<Operation> {
        durations_ms.iter().map(|ms| Operation::Wait(*ms)).collect()
    }

    #[test]
    fn keeps_only_the_operations_that_are_needed() {
        let all: Vec<u64> = (0..80).collect();
        for needed in [&[][..], &[0], &[79], &[3, 40, 41], &[10, 20, 30, 40, 50]] {
            let mut runs = 0;
            let shortest_script = shorten(waits(&all), |fewer| {
                runs += 1;
                waits(needed).iter().all(|it| fewer.contains(it))
            });
            assert_eq!(shortest_script, waits(needed));
            assert!(runs < 120, "{runs} runs for {needed:?}");
        }
    }

    #[test]
    fn tries_remaining_operations_again() {
        // The second operation can only be removed after the first.
        let fails = |fewer: &[Operation]| {
            let has = |ms| fewer.contains(&Operation::Wait(ms));
            has(9) && (!has(5) || has(1))
        };
        assert_eq!(shorten(waits(&[1, 5, 9]), fails), waits(&[9]));
    }
}
