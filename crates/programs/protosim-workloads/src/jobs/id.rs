//! The ID of a job, which is easy to recognize in packets, logs and lists.
//!
//! An ordinary ID is `77CCNNN`: job `NNN` of client `CC`. A probe, which tests the workers after the
//! faults, is `779RRAA`: attempt `AA` of round `RR`.

use std::fmt;

use super::scan::long_runs;

/// All IDs have seven digits and this beginning, so they fit in any column and match little else.
const FIRST: u32 = 7_700_000;
const PROBES: u32 = FIRST + 90_000;
const DIGITS: usize = 7;

/// Identifies a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct JobId(u32);

impl JobId {
    /// The most jobs of a run.
    pub(crate) const COUNT_MAX: u32 = 999;

    /// The job with this number of a client, from zero.
    pub(crate) fn of(client: u8, number: u32) -> Self {
        Self(FIRST + 1_000 * u32::from(client) + number % Self::COUNT_MAX + 1)
    }

    /// The job that a client submits during the boot. No ledger has it.
    pub(crate) fn warm_up(client: u8) -> Self {
        Self(FIRST + 1_000 * u32::from(client))
    }

    /// A job that tests the workers after the faults.
    pub(crate) const fn probe(round: u32, attempt: u32) -> Self {
        Self(PROBES + 100 * round + attempt % 99 + 1)
    }

    /// The round of a probe. `None` for other jobs.
    pub(crate) fn round(self) -> Option<u32> {
        Some(self.0.checked_sub(PROBES)? / 100)
    }

    /// The ID that is all of this word.
    pub(crate) fn parse(word: &str) -> Option<Self> {
        Self::find(word.as_bytes()).next().filter(|_| word.len() == DIGITS)
    }

    /// Each occurrence of an ID, whatever surrounds it.
    pub(crate) fn find(bytes: &[u8]) -> impl Iterator<Item = Self> {
        let numbers = long_runs(bytes, DIGITS, u8::is_ascii_digit).into_iter();
        let ids = numbers.filter(|digits| digits.len() == DIGITS && digits.starts_with(b"77"));
        ids.filter_map(|digits| str::from_utf8(digits).ok()?.parse().ok().map(Self))
    }
}

impl fmt::Display for JobId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}
