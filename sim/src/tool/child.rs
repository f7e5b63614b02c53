//! Runs one simulation in a child process, and finds out why it failed. `--seeds` and `--minimize` need this, because a
//! process can run only one simulation.

use std::io::{self, Write};
use std::process::{Command, Output, Stdio};
use std::thread;

/// The prefix of the line in which a failed run prints its cause.
pub(super) const CAUSE: &str = "cause: ";
/// The words that precede the source location in Rust's panic message.
const PANIC: &str = "panicked at ";

/// Starts this program again with these arguments, and with `input` on its standard input. Returns the cause
/// if the run failed, and `None` if it passed.
pub(super) fn run(arguments: &[String], input: &str) -> io::Result<Option<String>> {
    run_command(Command::new(std::env::current_exe()?).args(arguments), input)
}

fn run_command(command: &mut Command, input: &str) -> io::Result<Option<String>> {
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let stdin = child.stdin.take();
    // Write the input from a second thread. A pipe's buffer is small, so both processes could block if this process
    // wrote all input before it read any output.
    let output = thread::scope(|scope| {
        scope.spawn(move || {
            let written = stdin.map_or(Ok(()), |mut stdin| stdin.write_all(input.as_bytes()));
            redlatch_base::Ignore::ignore(written, "if the child exits early, its output says why");
        });
        child.wait_with_output()
    })?;
    Ok((!output.status.success()).then(|| cause(&output)))
}

/// Returns the cause that the run has printed. If it printed no cause, falls back to the location of a panic, then to
/// the last line of standard error, and then to the exit status.
fn cause(output: &Output) -> String {
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    let named_cause = stdout.lines().find_map(|line| line.strip_prefix(CAUSE));
    let panic_place = || {
        let place = stderr.lines().find_map(|line| line.split_once(PANIC));
        place.map(|(_, place)| format!("{PANIC}{}", place.trim_end_matches(':')))
    };
    let last_error_line = || stderr.lines().last().map(str::to_owned);
    named_cause
        .map(str::to_owned)
        .or_else(panic_place)
        .or_else(last_error_line)
        .unwrap_or_else(|| output.status.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// More than a pipe holds.
    const LARGE_INPUT_BYTES: usize = 1 << 20;

    fn run_shell(script: &str) -> Option<String> {
        let mut shell = Command::new("sh");
        let input = "x".repeat(LARGE_INPUT_BYTES);
        run_command(shell.args(["-c", script]), &input).expect("the shell must start")
    }

    #[test]
    fn reads_output_while_the_child_reads_input() {
        assert_eq!(run_shell("cat"), None);
    }

    #[test]
    fn reports_the_cause_of_a_child_that_reads_no_input() {
        let cause = run_shell("echo 'cause: the disk is full'; exit 1");
        assert_eq!(cause.as_deref(), Some("the disk is full"));
    }
}
