//! Checks of a failure: its printed command reproduces it, and its shrunk scenario fails only with
//! the bug.

use std::fmt;

use serde_json::Value;

use super::detection::{Failure, Mutant, PROBE_SEEDS};
use super::simulator::{number, text};
use crate::command::printed_command;

/// The columns of a [`FailureCheck`].
pub const FAILURE_CHECK_COLUMNS: &str = "first difference | reproduced | faults | requests | replicas | events | shrunk in | clean, planted";

/// The result of checking a failure.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FailureCheck {
    /// The first seed of the range that runs differently with the bug.
    pub first_difference: Option<u64>,
    /// Whether the command that the failure printed fails with the same signature.
    pub is_reproduced: bool,
    /// The record of shrinking the failure.
    pub shrunk: Value,
    /// Whether the shrunk scenario passes without the bug.
    pub passes_without: bool,
    /// Whether the shrunk scenario fails with the bug, and with the same signature.
    pub fails_with: bool,
}

impl FailureCheck {
    /// Whether the failure is reproducible and shrinks to a scenario that shows the bug.
    #[must_use]
    pub const fn is_good(&self) -> bool {
        self.is_reproduced && self.passes_without && self.fails_with
    }
}

impl Mutant {
    /// Checks `failure`, from a range that begins with the seed `first`. Shrinking takes `budget`
    /// at most, such as 60s.
    ///
    /// # Errors
    ///
    /// When the simulator prints no record.
    pub fn check_failure(
        &self,
        first: u64,
        failure: &Failure,
        budget: &str,
    ) -> Result<FailureCheck, String> {
        let seed = failure.seed.to_string();
        let run = self.planted.output(&["run", "--seed", &seed, "--profile", &self.profile])?;
        let fails_again = |arguments: &[&str]| {
            let record = self.planted.record(arguments)?;
            Ok::<_, String>(text(&record, "signature") == failure.signature)
        };
        let replay = printed_command(&String::from_utf8_lossy(&run.stdout), "reproduce");
        let replay = replay.ok_or("the failure printed no command that reproduces it")?;
        let replay: Vec<&str> = replay.iter().map(String::as_str).collect();
        let file = self.planted.directory.join("shrunk.json").display().to_string();
        let is_reproduced = fails_again(&replay)?;
        let shrunk =
            self.planted.record(&["shrink", "latest", "--shrink-limit", budget, "--out", &file])?;
        let scenario = ["replay", &file];
        Ok(FailureCheck {
            first_difference: self.first_difference(first)?,
            is_reproduced,
            shrunk,
            passes_without: self.clean.record(&scenario)?["verdict"] == "pass",
            fails_with: fails_again(&scenario)?,
        })
    }
}

impl fmt::Display for FailureCheck {
    /// The cells below [`FAILURE_CHECK_COLUMNS`].
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.first_difference {
            Some(seed) => write!(formatter, "seed {seed}")?,
            None => write!(formatter, "none in {PROBE_SEEDS}")?,
        }
        write!(formatter, " | {}", if self.is_reproduced { "yes" } else { "NO" })?;
        for size in ["faults", "requests", "replicas", "events"] {
            write!(formatter, " | {}", number(&self.shrunk, size))?;
        }
        let tenths = number(&self.shrunk, "wall_ns") / 100_000_000;
        let clean = if self.passes_without { "passes" } else { "FAILS" };
        let planted = if self.fails_with { "fails" } else { "PASSES" };
        write!(formatter, " | {}.{} s | {clean}, {planted}", tenths / 10, tenths % 10)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn what_is_wrong_is_written_in_capitals() {
        let mut check = FailureCheck::default();
        assert_eq!(check.to_string(), "none in 50 | NO | 0 | 0 | 0 | 0 | 0.0 s | FAILS, PASSES");
        assert!(!check.is_good());
        check = FailureCheck {
            first_difference: Some(4),
            is_reproduced: true,
            shrunk: json!({
                "faults": 2, "requests": 1, "replicas": 3, "events": 84, "wall_ns": 1_260_000_000
            }),
            passes_without: true,
            fails_with: true,
        };
        assert_eq!(check.to_string(), "seed 4 | yes | 2 | 1 | 3 | 84 | 1.2 s | passes, fails");
        assert!(check.is_good());
        assert_eq!(
            FAILURE_CHECK_COLUMNS.split(" | ").count(),
            check.to_string().split(" | ").count()
        );
    }
}
