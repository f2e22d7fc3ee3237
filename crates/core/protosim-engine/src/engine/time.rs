//! Virtual time in integer nanoseconds, with one type for each clock.

use core::fmt;
use core::str::FromStr;

use serde::de::{self, Deserializer, Visitor};
use serde::{Deserialize, Serialize, Serializer};

/// Time since the start of the run. Processes don't see it: they see [`LocalTime`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(u64);

/// A node's monotonic clock, in nanoseconds.
///
/// It never runs backwards, even over restarts. It may run faster or slower than [`Time`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LocalTime(u64);

/// A node's wall clock, in nanoseconds since 1970. It may jump in either direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WallTime(u64);

/// A duration in nanoseconds.
///
/// As text, and so in scenario files, it is a number with a unit: `250ms`, `1.5s`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Span(u64);

macro_rules! moment {
    ($name:ident) => {
        impl $name {
            /// The origin.
            pub const ZERO: Self = Self(0);

            /// The maximum, used for "never".
            pub const MAX: Self = Self(u64::MAX);

            /// `ns` nanoseconds after the origin.
            #[inline]
            #[must_use]
            pub const fn from_ns(ns: u64) -> Self {
                Self(ns)
            }

            /// Nanoseconds since the origin.
            #[inline]
            #[must_use]
            pub const fn as_ns(self) -> u64 {
                self.0
            }

            /// The time `span` later, or the maximum.
            #[inline]
            #[must_use]
            pub const fn plus(self, span: Span) -> Self {
                Self(self.0.saturating_add(span.0))
            }

            /// The duration since `earlier`, or zero if `earlier` is later.
            #[inline]
            #[must_use]
            pub const fn since(self, earlier: Self) -> Span {
                Span(self.0.saturating_sub(earlier.0))
            }
        }

        /// Seconds with microseconds, rounded down.
        impl fmt::Display for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                let us = self.0 / 1_000;
                write!(formatter, "{}.{:06}s", us / 1_000_000, us % 1_000_000)
            }
        }
    };
}

moment!(Time);
moment!(LocalTime);
moment!(WallTime);

impl WallTime {
    /// The time `span` earlier, or zero.
    #[inline]
    #[must_use]
    pub const fn minus(self, span: Span) -> Self {
        Self(self.0.saturating_sub(span.0))
    }

    /// The time shifted by `by_ns` nanoseconds. It stops at either end of the range.
    #[inline]
    #[must_use]
    pub const fn shifted(self, by_ns: i64) -> Self {
        Self(self.0.saturating_add_signed(by_ns))
    }
}

impl Span {
    /// No time at all.
    pub const ZERO: Self = Self(0);

    /// The longest span: about 584 years.
    pub const MAX: Self = Self(u64::MAX);

    /// Whether the span is zero.
    #[must_use]
    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    pub const fn is_zero(&self) -> bool {
        self.0 == 0
    }

    /// `ns` nanoseconds.
    #[inline]
    #[must_use]
    pub const fn from_ns(ns: u64) -> Self {
        Self(ns)
    }

    /// `us` microseconds.
    #[inline]
    #[must_use]
    pub const fn from_us(us: u64) -> Self {
        Self(us.saturating_mul(1_000))
    }

    /// `ms` milliseconds.
    #[inline]
    #[must_use]
    pub const fn from_ms(ms: u64) -> Self {
        Self(ms.saturating_mul(1_000_000))
    }

    /// `s` seconds.
    #[inline]
    #[must_use]
    pub const fn from_secs(s: u64) -> Self {
        Self(s.saturating_mul(1_000_000_000))
    }

    /// The length in milliseconds, rounded down.
    #[must_use]
    pub const fn as_ms(self) -> u64 {
        self.0 / 1_000_000
    }

    /// The length in nanoseconds.
    #[inline]
    #[must_use]
    pub const fn as_ns(self) -> u64 {
        self.0
    }

    /// The sum. It saturates at [`Self::MAX`].
    #[inline]
    #[must_use]
    pub const fn plus(self, other: Self) -> Self {
        Self(self.0.saturating_add(other.0))
    }

    /// The product. It saturates at [`Self::MAX`].
    #[inline]
    #[must_use]
    pub const fn times(self, factor: u64) -> Self {
        Self(self.0.saturating_mul(factor))
    }

    /// The span times `percent` / 100, rounded down: `percent(150)` is half as long again.
    #[inline]
    #[must_use]
    pub const fn percent(self, percent: u64) -> Self {
        Self(self.0.saturating_mul(percent) / 100)
    }
}

const UNITS: [(u64, &str); 4] = [(1_000_000_000, "s"), (1_000_000, "ms"), (1_000, "us"), (1, "ns")];

/// The units of time that are read, but never written.
const LONG_UNITS: [(u64, &str); 2] = [(3_600_000_000_000, "h"), (60_000_000_000, "m")];

/// Invalid text for a [`Span`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid duration `{0}`: use a number and a unit, such as 250ms, 1.25s or 15m")]
pub struct SpanError(String);

impl FromStr for Span {
    type Err = SpanError;

    fn from_str(text: &str) -> Result<Self, SpanError> {
        parse_ns(text).map(Self).ok_or_else(|| SpanError(text.to_owned()))
    }
}

/// Reads a duration such as `1.25s`. `None` unless it is a whole number of nanoseconds.
fn parse_ns(text: &str) -> Option<u64> {
    let end = text.bytes().take_while(|byte| byte.is_ascii_digit() || *byte == b'.').count();
    let (number, suffix) = text.split_at(end);
    let (unit, _) = LONG_UNITS.into_iter().chain(UNITS).find(|(_, name)| *name == suffix)?;
    let times_unit = |digits: &str| digits.parse::<u64>().ok()?.checked_mul(unit);
    let Some((whole, fraction)) = number.split_once('.') else { return times_unit(number) };

    let numerator = times_unit(fraction)?;
    let denominator = 10_u64.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    if !numerator.is_multiple_of(denominator) {
        return None;
    }
    times_unit(whole)?.checked_add(numerator / denominator)
}

impl Span {
    /// The span as an integer, in the largest unit that keeps it exact: `1500us`.
    pub(crate) fn to_integer_string(self) -> String {
        let is_exact = |(unit, _): &(u64, &str)| self.0 != 0 && self.0.is_multiple_of(*unit);
        let (unit, name) = UNITS.into_iter().find(is_exact).unwrap_or((1, "ns"));
        format!("{}{name}", self.0 / unit)
    }
}

/// The exact length, in the largest unit that fits: `250ms`, `2.510505625s`.
impl fmt::Display for Span {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (unit, name) = UNITS.into_iter().find(|(unit, _)| self.0 >= *unit).unwrap_or((1, "ns"));
        let whole = self.0 / unit;
        let remainder = self.0 % unit;
        if remainder == 0 {
            return write!(formatter, "{whole}{name}");
        }
        let fraction = format!("{remainder:0digits$}", digits = unit.ilog10() as usize);
        write!(formatter, "{whole}.{}{name}", fraction.trim_end_matches('0'))
    }
}

impl Serialize for Span {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Span {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Text;
        impl Visitor<'_> for Text {
            type Value = Span;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("a span of time such as \"250ms\"")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Span, E> {
                text.parse().map_err(E::custom)
            }
        }
        deserializer.deserialize_str(Text)
    }
}

/// A span since the start of the run.
impl Serialize for Time {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Span(self.0).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self(Span::deserialize(deserializer)?.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_survive_serialisation() {
        for ns in [0, 1, 999, 1_000, 1_001, 250_000_000, 3_000_000_000, u64::MAX] {
            let text = serde_json::to_string(&Span::from_ns(ns)).unwrap();
            assert_eq!(serde_json::from_str::<Span>(&text).unwrap(), Span::from_ns(ns), "{text}");
        }
        assert_eq!(Span::from_ms(250).to_string(), "250ms");
        assert_eq!(Span::from_us(1_500).to_string(), "1.5ms");
        assert_eq!(Span::from_ns(2_010_505_625).to_string(), "2.010505625s");
        assert_eq!("1.002500s".parse(), Ok(Span::from_us(1_002_500)));
        assert_eq!("1.5h".parse::<Span>(), "90m".parse());
        assert_eq!("15m".parse(), Ok(Span::from_secs(900)));
        assert_eq!("0.5us".parse(), Ok(Span::from_ns(500)));
    }

    #[test]
    fn invalid_spans_are_refused() {
        for text in [
            "",
            "12",
            "ms",
            "1.s",
            ".5s",
            "1.2.3s",
            "0.5ns",
            "-1s",
            "1 s",
            "18446744073709551615s",
            "3d",
        ] {
            assert!(text.parse::<Span>().is_err(), "{text}");
        }
    }

    #[test]
    fn wall_time_shifts_in_both_directions() {
        let noon = WallTime::from_ns(1_000);
        assert_eq!(noon.shifted(-1).as_ns(), 999);
        assert_eq!(noon.shifted(1).as_ns(), 1_001);
        assert_eq!(noon.shifted(i64::MIN), WallTime::ZERO);
        assert_eq!(noon.minus(Span::from_ns(1)).as_ns(), 999);
        assert_eq!(noon.minus(Span::MAX), WallTime::ZERO);
    }
}
