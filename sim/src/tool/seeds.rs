//! `--seeds`: runs many seeds, each in its own process, and prints a summary.

use std::io;
use std::ops::Range;
use std::process::ExitCode;
use std::sync::mpsc::{Sender, channel};
use std::sync::{Mutex, PoisonError};
use std::thread;

use super::arguments::Arguments;
use super::child;
use super::progress::Progress;

/// The unit of processor times in `/proc`. Linux reports 100 ticks a second there, whatever the kernel's own tick rate.
const TICKS_PER_SECOND: u64 = 100;

/// A seed with the result of its child process: `Ok(None)` if the run passed, and otherwise the cause or an I/O error.
type SeedResult = (u64, io::Result<Option<String>>);

/// Runs all seeds and prints which of them failed.
pub(super) fn run(arguments: &Arguments, seeds: Range<u64>) -> ExitCode {
    let all = usize::try_from(seeds.end - seeds.start).unwrap_or(usize::MAX);
    let processors = || thread::available_parallelism().map_or(1, usize::from);
    let jobs = arguments.jobs.map_or_else(processors, usize::from);
    let (sender, results) = channel();
    let waiting = Mutex::new(seeds);
    let mut summary = Summary::default();
    thread::scope(|scope| {
        for _ in 0..jobs.min(all) {
            let sender = sender.clone();
            scope.spawn(|| run_waiting_seeds(arguments, &waiting, sender));
        }
        drop(sender);
        let mut progress = Progress::new();
        for (seed, outcome) in results {
            if let Some(line) = summary.count_result(arguments, seed, outcome) {
                progress.say(&line);
            }
            progress.show(summary.done(), all, &summary.line(all));
        }
        progress.clear();
    });
    println!("{}", summary.line(all));
    if summary.failed == 0 && summary.done() == all { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Runs one seed after another until none is left.
fn run_waiting_seeds(arguments: &Arguments, waiting: &Mutex<Range<u64>>, sender: Sender<SeedResult>) {
    let next = || waiting.lock().unwrap_or_else(PoisonError::into_inner).next();
    while let Some(seed) = next() {
        let mut child_arguments = vec!["--seed".to_owned(), seed.to_string()];
        child_arguments.extend(arguments.conditions());
        if sender.send((seed, child::run(&child_arguments, ""))).is_err() {
            return;
        }
    }
}

#[derive(Default)]
struct Summary {
    passed: usize,
    failed: usize,
}

impl Summary {
    fn done(&self) -> usize {
        self.passed + self.failed
    }

    /// Counts a seed as passed or failed. Returns the text to print if it failed.
    fn count_result(
        &mut self,
        arguments: &Arguments,
        seed: u64,
        outcome: io::Result<Option<String>>,
    ) -> Option<String> {
        let cause = match outcome {
            Ok(None) => {
                self.passed += 1;
                return None;
            }
            Ok(Some(cause)) => cause,
            Err(error) => format!("the simulator cannot be started: {error}"),
        };
        self.failed += 1;
        let repeat_command = arguments.repeat_command(seed);
        Some(format!("seed {seed} FAILED: {cause}\n  repeat: {repeat_command}"))
    }

    fn line(&self, all: usize) -> String {
        let Summary { passed, failed } = self;
        let done = self.done();
        let speed = runs_per_hour(done, processor_seconds());
        format!("{done} of {all} seeds: {passed} passed, {failed} failed, {speed} per CPU-hour")
    }
}

/// Processor time of all child processes that have ended, in seconds. 0 on systems that do not report it as
/// Linux does.
fn processor_seconds() -> u64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    children_seconds(&stat).unwrap_or_default()
}

/// Returns the children's processor time in seconds, from the text of `/proc/self/stat`. See proc_pid_stat(5): cutime
/// and cstime are the 14th and 15th field after the process name. That name may contain any character, so the count
/// begins at the last `)`.
fn children_seconds(stat: &str) -> Option<u64> {
    let (_, fields) = stat.rsplit_once(')')?;
    let ticks = fields.split_whitespace().skip(13).take(2);
    let ticks: Option<Vec<u64>> = ticks.map(|it| it.parse().ok()).collect();
    Some(ticks?.iter().sum::<u64>() / TICKS_PER_SECOND)
}

fn runs_per_hour(done: usize, seconds: u64) -> u64 {
    (done as u64).saturating_mul(3_600) / seconds.max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_processor_time_after_any_process_name() {
        let stat = "7 (a) b) R 1 7 7 0 -1 4194304 100 200 0 0 11 12 1300 250 20 0 1 0 5";
        assert_eq!(children_seconds(stat), Some(15));
        assert_eq!(children_seconds("7 (a) R 1"), Some(0));
        assert_eq!(children_seconds(""), None);
    }
}
