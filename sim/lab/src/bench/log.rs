//! Reads the logs of the processes that a benchmark has started.
//!
//! The timestamp of a log record shows when something happened inside a process. A client that asked the process would
//! add its own delay to that time.

use std::time::Duration;

use chrono::DateTime;
use redlatch_base::world::{self, Monotonic};

/// How long [`ExactWallClock::new`] watches the wall clock.
const CALIBRATION_TIME: Duration = Duration::from_millis(20);

/// The wall clock, for comparisons with the timestamps in logs. It is more exact than the whole milliseconds of
/// [`world::now_unix_ms`].
pub(super) struct ExactWallClock {
    begun: Monotonic,
    begun_since_1970: Duration,
}

impl ExactWallClock {
    pub(super) fn new() -> ExactWallClock {
        let begun = Monotonic::now();
        let mut begun_since_1970 = Duration::ZERO;
        // Estimate the wall-clock time of `begun` many times. Each reading of the wall clock is rounded down, so the
        // highest estimate is the most exact: its reading was taken right at the start of a millisecond.
        while begun.elapsed() < CALIBRATION_TIME {
            let now = Duration::from_millis(world::now_unix_ms());
            begun_since_1970 = begun_since_1970.max(now.saturating_sub(begun.elapsed()));
        }
        ExactWallClock { begun, begun_since_1970 }
    }

    /// The time since 1970.
    pub(super) fn now(&self) -> Duration {
        self.begun_since_1970 + self.begun.elapsed()
    }
}

/// A line of a log in the text format.
pub(super) struct LogLine<'a>(&'a str);

/// The records that contain this message, oldest first.
pub(super) fn records<'a>(log: &'a str, message: &'a str) -> impl DoubleEndedIterator<Item = LogLine<'a>> {
    log.lines().filter(move |it| it.contains(message)).map(LogLine)
}

impl LogLine<'_> {
    /// The time of the record, since 1970.
    pub(super) fn time(&self) -> Option<Duration> {
        let time = DateTime::parse_from_rfc3339(self.0.split(' ').next()?).ok()?;
        Some(Duration::from_micros(time.timestamp_micros().try_into().ok()?))
    }

    /// The value of a numeric field.
    pub(super) fn number(&self, field: &str) -> Option<u64> {
        let mut words = self.0.split(' ');
        words.find_map(|word| word.strip_prefix(field)?.strip_prefix('=')?.parse().ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_time_and_the_fields_of_a_record() {
        let log = "1970-01-01T00:00:01.000002Z  WARN a: RED latched last_epoch=9 epoch=7\nother\n";
        let found: Vec<_> = records(log, "RED latched").map(|it| (it.time(), it.number("epoch"))).collect();
        assert_eq!(found, [(Some(Duration::from_micros(1_000_002)), Some(7))]);
    }
}
