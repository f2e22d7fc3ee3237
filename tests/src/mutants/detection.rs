//! Detection: sweeps seeds until one fails because of the planted bug.

use std::fmt;
use std::ops::Range;

use super::Simulator;
use super::simulator::{number, text};

/// How many seeds show whether a bug changes any run.
pub const PROBE_SEEDS: u64 = 50;

/// A simulator with a planted bug.
#[derive(Clone, Debug)]
pub struct Mutant {
    /// The simulator without the bug. A seed that fails here says nothing about the bug.
    pub clean: Simulator,
    /// The simulator with the bug.
    pub planted: Simulator,
    /// The faults of the runs, as `vsr-sim --profile` takes them.
    pub profile: String,
}

/// The result of sweeping one range of seeds until the bug is found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Detection {
    /// Seeds that were run, the failing one included.
    pub seeds: u64,
    /// CPU time of the sweep, in nanoseconds.
    pub cpu_ns: u64,
    /// Seeds that reached no verdict.
    pub unknown: u64,
    /// Seeds that also fail without the bug. They do not count as found.
    pub clean_failures: Vec<u64>,
    /// The first failure that the bug causes.
    pub failure: Option<Failure>,
}

/// A seed that fails with the bug and passes without it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Reproduces the failure with the planted bug.
    pub seed: u64,
    /// The violated property.
    pub property: String,
    /// The signature of the finding.
    pub signature: String,
}

impl Mutant {
    /// Runs `seeds` in order until one fails because of the bug, or `duration` is over, such as
    /// 300s.
    ///
    /// # Errors
    ///
    /// When the simulator prints no record.
    pub fn detect(&self, seeds: Range<u64>, duration: &str) -> Result<Detection, String> {
        let mut detection = Detection::default();
        let mut next = seeds.start;
        while next < seeds.end {
            let rest = format!("{next}..{}", seeds.end);
            let limits = ["--max-failures", "1", "--duration", duration];
            let sweep = self.planted.count_failures(&rest, &self.profile, &limits)?;
            detection.seeds += number(&sweep, "seeds");
            detection.cpu_ns += number(&sweep, "cpu_ns");
            detection.unknown += number(&sweep, "unknown");
            let Some(failure) = sweep["failures"].get(0) else { break };
            let seed = number(failure, "seed");
            if self.clean.run(seed, &self.profile)?["verdict"] == "pass" {
                let (property, signature) = (text(failure, "property"), text(failure, "signature"));
                detection.failure = Some(Failure { seed, property, signature });
                break;
            }
            detection.clean_failures.push(seed);
            next = seed + 1;
        }
        Ok(detection)
    }

    /// The first of the [`PROBE_SEEDS`] seeds from `first` on that runs differently with the bug.
    /// If none does, the faulty line has no effect in these runs.
    ///
    /// # Errors
    ///
    /// When the simulator prints no record.
    pub fn first_difference(&self, first: u64) -> Result<Option<u64>, String> {
        for seed in first..first + PROBE_SEEDS {
            let planted = self.planted.run(seed, &self.profile)?;
            if planted["trace_hash"] != self.clean.run(seed, &self.profile)?["trace_hash"] {
                return Ok(Some(seed));
            }
        }
        Ok(None)
    }
}

impl fmt::Display for Detection {
    /// A cell of the table: seeds until the failure, and CPU time.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.failure.is_none() {
            formatter.write_str("not in ")?;
        }
        let tenths = self.cpu_ns / 100_000_000;
        write!(formatter, "{}, {}.{} s", self.seeds, tenths / 10, tenths % 10)?;
        if self.unknown > 0 {
            write!(formatter, ", {} unknown", self.unknown)?;
        }
        if !self.clean_failures.is_empty() {
            write!(formatter, ", {} also fail without the bug", self.clean_failures.len())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn undetected_bug_never_looks_like_a_detected_one() {
        let mut detection =
            Detection { seeds: 23, cpu_ns: 1_260_000_000, unknown: 2, ..Detection::default() };
        assert_eq!(detection.to_string(), "not in 23, 1.2 s, 2 unknown");
        detection.unknown = 0;
        detection.clean_failures.push(7);
        assert_eq!(detection.to_string(), "not in 23, 1.2 s, 1 also fail without the bug");
        let (property, signature) = ("agreement".into(), String::new());
        detection.failure = Some(Failure { seed: 22, property, signature });
        assert_eq!(detection.to_string(), "23, 1.2 s, 1 also fail without the bug");
    }
}
