//! Reports the progress and the speed of a long call that works through the journal's leaves, such as a backup.

use std::time::Duration;

use redlatch_base::world::Monotonic;

use crate::progress::{Progress, Reporter};

/// Time between two lines.
const INTERVAL: Duration = Duration::from_secs(5);

/// The progress of a call that works through leaves.
pub struct LeafProgress {
    /// What the call does with a leaf, for example `checked`.
    verb: &'static str,
    /// Leaves that were done before the call began.
    first: u64,
    /// Leaves of the whole journal.
    size: u64,
    begun: Monotonic,
    /// When the next line is due, measured from `begun`.
    next: Duration,
    reporter: Reporter,
}

impl LeafProgress {
    /// Begins after the `first` leaves of a journal with `size` leaves.
    pub fn new(verb: &'static str, first: u64, size: u64, reporter: &Reporter) -> LeafProgress {
        LeafProgress { reporter: reporter.clone(), verb, first, size, begun: Monotonic::now(), next: INTERVAL }
    }

    /// Reports a line if the last one is old enough. `done` counts from the first leaf of the journal.
    pub fn show(&mut self, done: u64) {
        let elapsed = self.begun.elapsed();
        if elapsed >= self.next {
            self.next = elapsed + INTERVAL;
            self.reporter.report(self.line(done, elapsed));
        }
    }

    /// Reports the last line.
    pub fn end(self, done: u64) {
        self.reporter.report(self.line(done, self.begun.elapsed()));
    }

    fn line(&self, done: u64, elapsed: Duration) -> Progress {
        let millis = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX);
        let done_in_this_call = done.saturating_sub(self.first);
        Progress::Leaves {
            verb: self.verb,
            done,
            size: self.size,
            per_second: done_in_this_call.saturating_mul(1_000) / millis.max(1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_counts_only_new_leaves() {
        let progress = LeafProgress::new("saved", 1_000, 4_000, &Reporter::default());
        let line = progress.line(3_000, Duration::from_secs(4));
        assert_eq!(line.to_string(), "saved 3000 of 4000 leaves, 500 per second");
        let line = progress.line(1_000, Duration::ZERO);
        assert_eq!(line.to_string(), "saved 1000 of 4000 leaves, 0 per second");
    }
}
