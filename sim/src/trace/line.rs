//! Parses a trace: each line has a time, a process and an event.

use std::fmt;

use super::what::What;

/// One line of a trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// Microseconds of simulated time.
    pub at_us: u64,
    /// The process, by the name that [`super::Who`] writes.
    pub who: String,
    /// The event.
    pub what: What,
}

/// A line that does not belong to a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {number} is not `microseconds process event`, or is earlier than the line before it")]
pub struct NotATrace {
    /// The number of the line, counted from 1.
    pub number: usize,
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Line { at_us, who, what } = self;
        write!(f, "{at_us:>12} {who} {what}")
    }
}

/// Parses a whole trace.
///
/// # Errors
/// [`NotATrace`] names the first line that is invalid, or earlier than the line before it.
pub fn read(text: &str) -> Result<Vec<Line>, NotATrace> {
    let mut lines: Vec<Line> = Vec::new();
    for (number, text) in (1..).zip(text.lines()) {
        let previous_us = lines.last().map_or(0, |it| it.at_us);
        let line = read_line(text).filter(|it| it.at_us >= previous_us);
        lines.push(line.ok_or(NotATrace { number })?);
    }
    Ok(lines)
}

fn read_line(text: &str) -> Option<Line> {
    let (at_us, rest) = text.trim_start_matches(' ').split_once(' ')?;
    let (who, what) = rest.split_once(' ')?;
    Some(Line { at_us: at_us.parse().ok()?, who: (!who.is_empty()).then(|| who.to_owned())?, what: What::read(what) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trace::{Trace, Who};

    #[test]
    fn a_trace_reads_back_as_it_was_written() {
        let trace = Trace::default();
        trace.add(7, Who::World, "kill n2");
        trace.add(7, Who::Node(2), What::Leads { term: 3 });
        trace.add(1_234_567_890_123, Who::Client(4), "refused: <b>late</b>\nreally");
        let text = trace.text();
        let lines = read(&text).expect("what was written is a trace");
        let whom: Vec<&str> = lines.iter().map(|it| it.who.as_str()).collect();
        assert_eq!(whom, ["world", "n2", "agent-4"]);
        assert_eq!(lines[1].what, What::Leads { term: 3 });
        let again: String = lines.iter().map(|it| format!("{it}\n")).collect();
        assert_eq!(again, text);
    }

    #[test]
    fn rejects_an_invalid_trace_by_line_number() {
        for (text, number) in [
            ("hello", 1),
            ("", 0),
            ("1 n1 starts\n\n", 2),
            ("1 n1 starts\n-2 n1 runs", 2),
            ("5 n1 starts\n4 n1 runs", 2),
            ("1 n1", 1),
            ("1  starts", 1),
        ] {
            let refused = read(text).err().map_or(0, |it| it.number);
            assert_eq!(refused, number, "{text:?}");
        }
    }
}
