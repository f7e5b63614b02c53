//! Prints the demo's timeline: scenes, commands, leaves with their positions, and assertions that held.

use std::fmt::Display;

use redlatch_base::exit::ExitCode;
use redlatch_client::{Failure, escape};
use redlatch_terminal::output;
use redlatch_types::records::Text;

/// How many digits of a digest are printed.
const SHORT: usize = 12;

/// Prints the title of a new scene.
pub(super) fn print_scene(title: &str) -> Result<(), Failure> {
    line(&format!("\n== {title}"))
}

/// Prints a command as a user would type it.
pub(super) fn print_command(command: &str) -> Result<(), Failure> {
    line(&format!("$ {command}"))
}

/// Prints a leaf of the journal.
pub(super) fn print_leaf(position: u64, label: &str, text: &str) -> Result<(), Failure> {
    line(&format!("{position:>6}  {label:<16} {text}"))
}

/// Prints a detail of the leaf or command above.
pub(super) fn print_detail(label: &str, text: &str) -> Result<(), Failure> {
    line(&format!("{:>6}  {label:<16} {text}", ""))
}

/// Prints an assertion that held.
pub(super) fn print_passed(text: &str) -> Result<(), Failure> {
    line(&format!("    ok  {text}"))
}

/// Prints the text as one escaped line. A leading line break is kept, so a title can have an empty line above it.
fn line(text: &str) -> Result<(), Failure> {
    let (break_before, text) = match text.strip_prefix('\n') {
        Some(rest) => ("\n", rest),
        None => ("", text),
    };
    // Join and escape the text, because it may come from other processes and may have several lines.
    let text = escape::line(&text.trim_end().replace('\n', " "));
    output::write_text(&format!("{break_before}{text}\n")).map(|_| ())
}

/// Checks an assertion.
///
/// # Errors
/// [`Failure`] with the expected and the actual value.
pub(super) fn expect(is_true: bool, expected: impl Display, actual: impl Display) -> Result<(), Failure> {
    if is_true {
        Ok(())
    } else {
        let text = format!("expected {expected}; saw {actual}");
        Err(Failure::new(ExitCode::Error, text))
    }
}

/// Shortens a digest or object id.
pub(super) fn short(id: impl Display) -> String {
    let text = Text::lossy(&id.to_string()).to_string();
    match text.get(..SHORT) {
        Some(start) if text.len() > SHORT => format!("{start}…"),
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_assertion_shows_expected_and_actual_value() {
        assert_eq!(expect(true, "a", "b"), Ok(()));
        let failure = expect(false, "one marker", 2).expect_err("does not hold");
        assert_eq!(failure.text, "expected one marker; saw 2");
        assert_eq!(failure.code, ExitCode::Error);
    }

    #[test]
    fn shortens_only_long_ids() {
        assert_eq!(short("abc"), "abc");
        assert_eq!(short("ab".repeat(20)), "abababababab…");
    }
}
