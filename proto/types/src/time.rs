//! Formats times for people.

/// Formats milliseconds since the Unix epoch as RFC 3339 in UTC.
pub fn rfc3339(ms: u64) -> String {
    let days = ms / 86_400_000;
    let ms_of_day = ms % 86_400_000;
    let CalendarDate { year, month, day } = calendar_date(days);
    let hour = ms_of_day / 3_600_000;
    let minute = ms_of_day / 60_000 % 60;
    let second = ms_of_day / 1_000 % 60;
    let milli = ms_of_day % 1_000;
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{milli:03}Z")
}

struct CalendarDate {
    year: u64,
    month: u64,
    day: u64,
}

/// The date of a day counted from 1970-01-01, in the proleptic Gregorian calendar.
fn calendar_date(days: u64) -> CalendarDate {
    // Count from 0000-03-01, so that a leap day is the last day of its year.
    let days = days + 719_468;
    // An era is 400 years, or 146,097 days.
    let era = days / 146_097;
    let day_of_era = days % 146_097;
    // Subtract the leap days, so that each year has 365 days: one every 4 years, except every 100, but every 400.
    let year_of_era = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    // From March on, the lengths of the months repeat every 5 months, or 153 days.
    let months_since_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * months_since_march + 2) / 5 + 1;
    let month = if months_since_march < 10 { months_since_march + 3 } else { months_since_march - 9 };
    // January and February belong to the next calendar year.
    CalendarDate { year: era * 400 + year_of_era + u64::from(month <= 2), month, day }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_rfc_3339() {
        assert_eq!(rfc3339(0), "1970-01-01T00:00:00.000Z");
        assert_eq!(rfc3339(951_827_696_789), "2000-02-29T12:34:56.789Z");
        assert_eq!(rfc3339(1_700_000_000_001), "2023-11-14T22:13:20.001Z");
        assert_eq!(rfc3339(4_107_542_399_999), "2100-02-28T23:59:59.999Z");
    }

    #[test]
    fn formats_the_latest_possible_time() {
        assert!(rfc3339(u64::MAX).ends_with('Z'));
    }
}
