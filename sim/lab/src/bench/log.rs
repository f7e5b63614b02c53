//! Reads the log of a benchmark's own process. A record shows when something happened there, without the delay of a reader.

use std::time::Duration;

use chrono::DateTime;

/// A line of a log in the text format.
pub(super) struct Record<'a>(&'a str);

/// The records that contain this message, oldest first.
pub(super) fn records<'a>(log: &'a str, message: &'a str) -> impl DoubleEndedIterator<Item = Record<'a>> {
    log.lines().filter(move |it| it.contains(message)).map(Record)
}

impl Record<'_> {
    /// The time of the record, since 1970.
    pub(super) fn time(&self) -> Option<Duration> {
        let time = DateTime::parse_from_rfc3339(self.0.split(' ').next()?).ok()?;
        Some(Duration::from_micros(time.timestamp_micros().try_into().ok()?))
    }

    /// The value of a numeric field.
    pub(super) fn number(&self, field: &str) -> Option<u64> {
        let mut words = self.0.split(' ');
        words.find_map(|it| it.strip_prefix(field)?.strip_prefix('=')?.parse().ok())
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
