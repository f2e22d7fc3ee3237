//! Failures per core-second: the measure of the simulator.

use std::collections::BTreeSet;
use std::fmt;

use super::Simulator;
use super::simulator::number;

/// The failures in a fixed range of seeds, and the cost of the sweep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FailureRate {
    /// Seeds that fail with the bug and pass without it.
    pub failures: u64,
    /// CPU time of the sweep, in nanoseconds.
    pub cpu_ns: u64,
}

impl FailureRate {
    /// Sweeps `seeds`. Failures in `clean_failures` do not count: these seeds fail without the bug.
    ///
    /// # Errors
    ///
    /// As [`failing_seeds`].
    pub fn measure(
        mutant: &Simulator,
        seeds: &str,
        profile: &str,
        clean_failures: &BTreeSet<u64>,
    ) -> Result<Self, String> {
        let (failing, cpu_ns) = failing_seeds(mutant, seeds, profile)?;
        let failures = failing.difference(clean_failures).count();
        Ok(Self { failures: u64::try_from(failures).expect("fewer than seeds"), cpu_ns })
    }

    /// Failures per million core-seconds. A sweep without a failure counts as half a failure, so
    /// that a geometric mean exists.
    #[must_use]
    pub fn per_million_seconds(self) -> u64 {
        let halves = u128::from(2 * self.failures).max(1);
        let rate = halves * 500_000_000_000_000 / u128::from(self.cpu_ns.max(1));
        u64::try_from(rate).unwrap_or(u64::MAX)
    }
}

impl fmt::Display for FailureRate {
    /// A cell of the table, such as `30 in 2.000 s: 15.000/s`.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (seconds, rate) = (decimal(self.cpu_ns / 1_000), decimal(self.per_million_seconds()));
        match self.failures {
            0 => write!(formatter, "0 in {seconds} s"),
            failures => write!(formatter, "{failures} in {seconds} s: {rate}/s"),
        }
    }
}

/// The failing seeds of a range, and the CPU time of the sweep in nanoseconds.
///
/// # Errors
///
/// When the sweep prints no record, or one without its CPU time.
pub fn failing_seeds(
    simulator: &Simulator,
    seeds: &str,
    profile: &str,
) -> Result<(BTreeSet<u64>, u64), String> {
    let record = simulator.count_failures(seeds, profile, &[])?;
    let failures = record["failures"].as_array().map_or(&[][..], Vec::as_slice);
    let failing = failures.iter().map(|failure| number(failure, "seed")).collect();
    let cpu_ns = record["cpu_ns"].as_u64().ok_or("the system reports no CPU time")?;
    Ok((failing, cpu_ns))
}

/// The geometric mean, rounded down; zero counts as one, and no values have the mean zero.
#[must_use]
pub fn geometric_mean(values: &[u64]) -> u64 {
    let Ok(count @ 1..) = u64::try_from(values.len()) else { return 0 };
    // Both roundings lose less than one unit each: without these two, the mean of 2 and 8 would be
    // 3.
    let mean = values.iter().map(|value| log2(*value)).sum::<u64>() / count + 2;
    let candidates = (0..64).rev().map(|bit| 1 << bit);
    candidates.fold(0, |root, bit| if log2(root | bit) <= mean { root | bit } else { root })
}

/// The binary logarithm with 40 fractional bits, by repeated squaring.
fn log2(value: u64) -> u64 {
    let value = value.max(1);
    let mut logarithm = u64::from(value.ilog2());
    // Between 1 and 2, with 63 fractional bits.
    let mut mantissa = u128::from(value << value.leading_zeros());
    for _ in 0..40 {
        let square = mantissa * mantissa;
        let bit = square >> 127;
        mantissa = square >> (63 + bit);
        logarithm = (logarithm << 1) | u64::from(bit == 1);
    }
    logarithm
}

/// A number of millionths as a decimal number with three places.
#[must_use]
pub fn decimal(millionths: u64) -> String {
    let thousandths = millionths / 1_000;
    format!("{}.{:03}", thousandths / 1_000, thousandths % 1_000)
}

/// The ratio of two numbers, in millionths.
#[must_use]
pub fn ratio(one: u64, other: u64) -> u64 {
    let ratio = u128::from(one) * 1_000_000 / u128::from(other.max(1));
    u64::try_from(ratio).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_failure_counts_as_half_a_failure() {
        let rate = |failures| FailureRate { failures, cpu_ns: 2_000_000_000 };
        assert_eq!(rate(0).to_string(), "0 in 2.000 s");
        assert_eq!(rate(1).to_string(), "1 in 2.000 s: 0.500/s");
        assert_eq!(rate(30).to_string(), "30 in 2.000 s: 15.000/s");
        assert_eq!(decimal(ratio(3, 8)), "0.375");
    }

    #[test]
    fn geometric_mean_is_exact_where_it_is_an_integer() {
        assert_eq!(geometric_mean(&[]), 0);
        for mean in [1, 6, 12_345, 1_000_000, 123_456_789] {
            assert_eq!(geometric_mean(&[mean]), mean);
            assert_eq!(geometric_mean(&[mean, mean * 4]), mean * 2);
            assert_eq!(geometric_mean(&[mean, mean * 9, mean * 3]), mean * 3);
        }
        assert_eq!(geometric_mean(&[10, 1_000, 7]), 41, "the cube root of 70,000 is 41.2");
    }
}
