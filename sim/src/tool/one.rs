//! Runs one simulation in this process, for `--seed` or `--replay`, and prints its report.

use std::process::ExitCode;

use super::arguments::{Arguments, RunRequest, write};
use super::child::CAUSE;
use crate::run::{self, Report};
use crate::trace::Trace;
use crate::world::Failure;

/// Number of trace lines that a failed run prints.
const TAIL_LINES: usize = 25;

/// Runs the scenario and prints how it ended.
pub(super) fn run(arguments: &Arguments, request: RunRequest) -> ExitCode {
    let (seed, scenario_name) = (request.seed, request.scenario.name);
    let steps = arguments.steps.map(|it| format!(" steps {it}"));
    let plant = arguments.plant.map(|it| format!(" plant {}", it.name));
    let (steps, plant) = (steps.unwrap_or_default(), plant.unwrap_or_default());
    println!("seed {} scenario {scenario_name}{steps}{plant}", seed.0);
    let trace = if arguments.follow { Trace::shown() } else { Trace::default() };
    let report = run::run(seed, request.scenario, &request.options(arguments), trace);
    if let Some(path) = &arguments.trace
        && let Err(why) = write(path, &report.trace.text())
    {
        eprintln!("{why}");
        return ExitCode::FAILURE;
    }
    print_report(&report, &request.repeat_command)
}

fn print_report(report: &Report, repeat_command: &str) -> ExitCode {
    let Report { verdict, span, invariant_checks, operations, trace } = report;
    let (span, lines, digest) = (span.as_secs_f64(), trace.len(), trace.digest());
    println!(
        "{span:.1} simulated seconds, {invariant_checks} invariant checks, trace of {lines} lines, digest {digest}"
    );
    match verdict {
        Ok(counts) => {
            println!("passed: {counts}");
            ExitCode::SUCCESS
        }
        // `--until` has stopped the run on purpose.
        Err(Failure::Halted(_)) => {
            println!("{}", trace.tail(TAIL_LINES));
            ExitCode::SUCCESS
        }
        Err(failure) => {
            println!("{}", trace.tail(TAIL_LINES));
            println!("FAILED at check {invariant_checks}, operation {operations}: {failure}");
            println!("{CAUSE}{}", failure.cause());
            println!("repeat: {repeat_command}");
            ExitCode::FAILURE
        }
    }
}
