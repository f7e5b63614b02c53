//! Shows the progress of `--seeds` and `--minimize` on standard error. A terminal gets one line that is redrawn. Any
//! other output, such as a log, gets one plain line for each tenth of the work.

use std::io::{IsTerminal, Write, stderr};

use redlatch_base::Ignore;

/// Width of the bar, in characters.
const WIDTH: usize = 30;
/// The largest number of plain progress lines.
const MAX_PLAIN_LINES: usize = 10;

/// The display of progress, and how much it has printed so far.
pub(super) struct Progress {
    is_terminal: bool,
    /// How many tenths of the work were done when the last plain line was printed.
    plain_lines: usize,
}

impl Progress {
    /// Creates a display that has shown nothing yet.
    pub(super) fn new() -> Progress {
        Progress { is_terminal: stderr().is_terminal(), plain_lines: 0 }
    }

    /// Shows that `done` of `all` is finished. If the output cannot be written, the run continues.
    pub(super) fn show(&mut self, done: usize, all: usize, what: &str) {
        if self.is_terminal {
            write!(stderr(), "\r{} {what}\x1b[K", bar(done, all)).ignore("a closed output has no reader to tell");
        } else if done * MAX_PLAIN_LINES / all.max(1) > self.plain_lines {
            self.plain_lines = done * MAX_PLAIN_LINES / all.max(1);
            writeln!(stderr(), "{what}").ignore("a closed output has no reader to tell");
        }
    }

    /// Clears the progress line, and prints a permanent line on standard output.
    pub(super) fn say(&self, what: &str) {
        self.clear();
        println!("{what}");
    }

    /// Clears the progress line.
    pub(super) fn clear(&self) {
        if self.is_terminal {
            write!(stderr(), "\r\x1b[K").ignore("a closed output has no reader to tell");
        }
    }
}

fn bar(done: usize, all: usize) -> String {
    let full = (done * WIDTH / all.max(1)).min(WIDTH);
    format!("[{}{}]", "#".repeat(full), ".".repeat(WIDTH - full))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bar_has_one_width() {
        let bars = [(0, 3), (1, 3), (3, 3), (4, 3), (0, 0)].map(|(done, all)| bar(done, all));
        assert!(bars.iter().all(|bar| bar.len() == WIDTH + 2));
        assert_eq!(bars.map(|bar| bar.matches('#').count()), [0, 10, 30, 30, 0]);
    }
}
