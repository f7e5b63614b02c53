//! The trace of a run, with one line for each event. Equal seeds give equal traces, byte for byte.
//!
//! A trace uses simulated time, and does not depend on the machine that ran it: not on the wall clock, on an address,
//! or on the order of a hash map.
//!
//! ```text
//!        12345 n2 leads term 3          microseconds, process, event
//! ```
//!
//! [`line::read`] parses a trace. An event is free text, but an event that the timeline must recognise later is
//! written as a [`What`].

pub mod line;
pub mod what;

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use redlatch_types::Digest;

pub use line::Line;
pub use what::{What, Word};

/// A trace. Clones write to the same trace.
#[derive(Clone, Default)]
pub struct Trace(Arc<Mutex<Lines>>);

#[derive(Default)]
struct Lines {
    text: String,
    count: u64,
    /// Whether each new line is also printed, for `--follow`.
    is_shown: bool,
}

/// The source of a trace line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Who {
    /// The world itself: faults, and the result of the run.
    World,
    /// A node of the cluster.
    Node(u64),
    /// An agent.
    Client(u64),
    /// The workload's stand-in for the sentinel. The real sentinel is a `Party`.
    Sentinel,
    /// Any other process, by name.
    Party(&'static str),
}

impl fmt::Display for Who {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Who::World => f.write_str("world"),
            Who::Node(id) => write!(f, "n{id}"),
            Who::Client(id) => write!(f, "agent-{id}"),
            Who::Sentinel => f.write_str("sentinel"),
            Who::Party(name) => f.write_str(name),
        }
    }
}

impl Trace {
    /// A trace that is also printed while it grows.
    pub fn shown() -> Trace {
        let trace = Trace::default();
        trace.lock().is_shown = true;
        trace
    }

    /// Adds a line with a time in microseconds. Line breaks in `what` become spaces.
    pub fn add(&self, at_us: u64, who: impl fmt::Display, what: impl fmt::Display) {
        let line = format!("{at_us:>12} {who} {what}").replace(['\n', '\r'], " ");
        let mut lines = self.lock();
        let begin = lines.text.len();
        lines.text.push_str(&line);
        lines.text.push('\n');
        lines.count += 1;
        if lines.is_shown {
            print!("{}", &lines.text[begin..]);
        }
    }

    /// Number of lines.
    pub fn len(&self) -> u64 {
        self.lock().count
    }

    /// Whether the trace has no lines.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// SHA-256 of the text.
    pub fn digest(&self) -> Digest {
        Digest::of(self.lock().text.as_bytes())
    }

    /// The text so far.
    pub fn text(&self) -> String {
        self.lock().text.clone()
    }

    /// The last lines, for a report.
    pub fn tail(&self, lines: usize) -> String {
        let text = self.text();
        let all: Vec<&str> = text.lines().collect();
        all[all.len().saturating_sub(lines)..].join("\n")
    }

    fn lock(&self) -> MutexGuard<'_, Lines> {
        // The text stays readable after a panic elsewhere.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_lines_give_equal_digests() {
        let (one, other) = (Trace::default(), Trace::default());
        for trace in [&one, &other] {
            trace.add(7, Who::World, "partition n1");
            trace.add(12, Who::Node(2), "leads term 3");
        }
        assert_eq!(one.text(), "           7 world partition n1\n          12 n2 leads term 3\n");
        assert_eq!((one.digest(), one.len()), (other.digest(), 2));
        other.add(13, Who::Sentinel, "red 1");
        assert_ne!(one.digest(), other.digest());
        assert_eq!(other.tail(1), "          13 sentinel red 1");
    }
}
