//! The date at which simulated services start.

use serde::{Deserialize, Serialize};
use std::time::Duration;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

const DAY_MS: i64 = 86_400_000;
/// The start of 2026.
const NEW_YEAR: i64 = 1_767_225_600_000;
/// The clocks of hosts differ a little, so nothing starts closer to the day before.
const MARGIN_MS: i64 = 1000;
/// The years 2000 to 2099.
const RANGE: std::ops::Range<i64> = 946_684_800_000..4_102_444_800_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Date {
    /// Since 1970.
    pub millis: i64,
}

/// Milliseconds since 1970, from a time of RFC 3339. Without a zone it is UTC, and without a time of day it is noon.
pub fn parse_time(text: &str) -> Option<i64> {
    // `date +%z` and Java's older formats leave the colon out of a zone.
    let text = match text.as_bytes() {
        [.., b'+' | b'-', a, b, c, d] if [a, b, c, d].iter().all(|byte| byte.is_ascii_digit()) => {
            let (hours, minutes) = text.split_at(text.len() - 2);
            format!("{hours}:{minutes}")
        }
        _ => text.to_owned(),
    };
    let parse = |end| OffsetDateTime::parse(&format!("{text}{end}"), &Rfc3339).ok();
    let time = ["", "Z", ":00Z", "T12:00:00Z"].into_iter().find_map(parse)?;
    (time.unix_timestamp_nanos() / 1_000_000).try_into().ok()
}

impl Date {
    /// The date without `--date`. A sample of a real topic brings its own, or its records would seem to be from the future.
    pub fn default_for(newest_timestamp: Option<i64>) -> Self {
        let newest = newest_timestamp.filter(|millis| RANGE.contains(millis));
        Date::at(newest.unwrap_or(NEW_YEAR + DAY_MS / 2))
    }

    fn at(millis: i64) -> Self {
        Date { millis: millis.max(millis - millis % DAY_MS + MARGIN_MS) }
    }

    pub fn is_valid(self) -> bool {
        RANGE.contains(&self.millis)
    }

    /// When setups begin that can take this long: in time, but not before midnight.
    pub(crate) fn of_setup(self, longest: Duration) -> i64 {
        let midnight = self.millis - self.millis % DAY_MS;
        (midnight + MARGIN_MS).max(self.millis - longest.as_millis() as i64)
    }
}

impl std::str::FromStr for Date {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let date = parse_time(text).map(Date::at);
        date.filter(|date| date.is_valid())
            .ok_or("expected a date from 2000 to 2099: 2026-03-01 or 2026-03-01T23:59:00Z")
    }
}

impl std::fmt::Display for Date {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let time = OffsetDateTime::UNIX_EPOCH + time::Duration::milliseconds(self.millis);
        f.write_str(&time.format(&Rfc3339).or(Err(std::fmt::Error))?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setup_begins_on_the_day_of_its_run() {
        let dates = [Date::default_for(None), "2030-02-28T00:01".parse().unwrap()];
        let setups = dates.map(|date| Date { millis: date.of_setup(Duration::from_secs(600)) }.to_string());
        assert_eq!(setups, ["2026-01-01T11:50:00Z", "2030-02-28T00:00:01Z"]);
        assert!(["2026-02-30", "1999-12-31", "tomorrow"].iter().all(|text| text.parse::<Date>().is_err()));
    }
}
