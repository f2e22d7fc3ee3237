//! The day on which a cluster boots. It is an input of each run, so it never follows the real clock.

use std::fmt;
use std::time::{Duration, UNIX_EPOCH};

use protosim_engine::engine::clock::EPOCH;
use protosim_engine::engine::{Span, WallTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use time::{UtcDateTime, Weekday};

/// In seconds.
const DAY: u64 = 24 * 60 * 60;

/// The days from 2000 to 2099, counted from 1970.
const DAYS: std::ops::RangeInclusive<u64> = 10_957..=47_481;

/// What TLS libraries say about a certificate from the future.
const NOT_YET_VALID: [&str; 4] = ["not yet valid", "not valid yet", "NotYetValid", "NotValidYet"];

/// What TLS libraries say about a certificate from the past.
const EXPIRED: [&str; 4] =
    ["certificate has expired", "certificate expired", "CertificateExpired", "CERT_HAS_EXPIRED"];

/// A day from 2000 to 2099, as `YYYY-MM-DD`. It begins at midnight UTC.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(try_from = "String", into = "String")]
pub struct Date {
    since_1970: Span,
}

impl Default for Date {
    fn default() -> Self {
        Self { since_1970: Span::from_ns(EPOCH.as_ns()) }
    }
}

impl Date {
    /// The day of a Unix time in seconds, or else the nearest one that is in range.
    pub fn of(seconds: u64) -> Self {
        let day = (seconds / DAY).clamp(*DAYS.start(), *DAYS.end());
        Self { since_1970: Span::from_secs(day * DAY) }
    }

    /// The day after this one.
    #[must_use]
    pub const fn next_day(self) -> Self {
        Self { since_1970: self.since_1970.plus(Span::from_secs(DAY)) }
    }

    fn calendar(self) -> time::Date {
        (UtcDateTime::UNIX_EPOCH + Duration::from_nanos(self.since_1970.as_ns())).date()
    }

    /// The month, from 1.
    pub fn month(self) -> u8 {
        self.calendar().month().into()
    }

    /// The day of the month, from 1.
    pub fn day(self) -> u8 {
        self.calendar().day()
    }

    /// Whether this date is the first Sunday from the given day on, as rules for daylight saving
    /// time put it.
    pub fn is_first_sunday_from(self, month: u8, day: u8) -> bool {
        let is_in_week = self.month() == month && (day..day + 7).contains(&self.day());
        is_in_week && self.calendar().weekday() == Weekday::Sunday
    }

    /// The time at `offset` after the start of this day, in the format of RFC 3339.
    pub fn timestamp(self, offset: Span) -> String {
        let time = UNIX_EPOCH + Duration::from_nanos(self.since_1970.plus(offset).as_ns());
        humantime::format_rfc3339_seconds(time).to_string()
    }

    /// Moves a reading of the engine's wall clock, which begins on the default day, to this one.
    pub fn shift(self, wall: WallTime) -> WallTime {
        wall.plus(self.since_1970).minus(Self::default().since_1970)
    }

    /// Advice for a failure whose text shows that a certificate does not fit the date.
    pub(crate) fn hint(self, text: &str) -> Option<String> {
        // Go has one message for both cases.
        let is_early = NOT_YET_VALID.iter().any(|phrase| text.contains(phrase));
        if EXPIRED.iter().any(|phrase| text.contains(phrase)) && !is_early {
            return Some(format!(
                "The cluster boots on {self}, and seeds with `skip-time` go up to eight months \
                 further. Test certificates must be valid for that long."
            ));
        }
        if !is_early {
            return None;
        }
        Some(format!(
            "The cluster boots on {self}. For a newer certificate, set a later `date` in \
             protosim.toml."
        ))
    }
}

impl TryFrom<String> for Date {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        const INVALID: &str = "expected a day from 2000 to 2099, such as \"2027-03-31\"";
        if !text.starts_with("20") {
            return Err(INVALID);
        }
        let time = humantime::parse_rfc3339(&format!("{text}T00:00:00Z")).map_err(|_| INVALID)?;
        let since_1970 = time.duration_since(UNIX_EPOCH).map_err(|_| INVALID)?;
        Ok(Self { since_1970: Span::from_secs(since_1970.as_secs()) })
    }
}

impl fmt::Display for Date {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.calendar().fmt(formatter)
    }
}

impl From<Date> for String {
    fn from(date: Date) -> Self {
        date.to_string()
    }
}

/// The first day on which all certificates that exist now are valid, for a new `protosim.toml`.
#[must_use]
pub fn tomorrow() -> String {
    Date::of(UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()).next_day().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn day_after_a_sunday_in_february_is_a_leap_day() {
        let sunday = Date::try_from("2044-02-28".to_owned()).unwrap();
        let leap_day = sunday.next_day();
        assert!(sunday.is_first_sunday_from(2, 23) && !leap_day.is_first_sunday_from(2, 23));
        assert_eq!((leap_day.month(), leap_day.day()), (2, 29));
        assert_eq!(leap_day.next_day().to_string(), "2044-03-01");
    }
}
