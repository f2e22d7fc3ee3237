//! The result of replaying a saved failure.

use protosim_engine::run::{FindingKind, Verdict};
use protosim_harness::report::color::{Palette, Tone};
use protosim_harness::report::json::FORMAT;
use schemars::JsonSchema;
use serde::Serialize;

use super::text::{paragraph, rows};
use crate::failure::Failure;
use crate::oracle::Problem;

/// The result of `protosim replay` for a failure of `protosim crash`.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "CrashReplayRecord")]
pub struct ReplayRecord {
    format: u32,
    #[schemars(extend("const" = "crash-replay"))]
    kind: &'static str,
    /// The exit code of `protosim`.
    pub exit_code: u8,
    /// Whether the command has made the very same system calls up to the fault.
    pub is_exact: bool,
    /// The fault. Without one, `evidence` says why there is no verdict.
    fault: Option<String>,
    problem: Option<Problem>,
    /// What was wrong after the fault. These lines quote programs, which may print secrets.
    pub(crate) evidence: Vec<String>,
}

impl ReplayRecord {
    pub(crate) fn new(fault: String, failure: Option<Failure>, is_exact: bool) -> Self {
        Self {
            format: FORMAT,
            kind: "crash-replay",
            exit_code: if failure.is_some() { FindingKind::Safety.exit_code() } else { 0 },
            is_exact,
            fault: Some(fault),
            problem: failure.as_ref().map(|failure| failure.problem),
            evidence: failure.map(|failure| failure.evidence).unwrap_or_default(),
        }
    }

    pub(crate) fn unknown(reason: String) -> Self {
        let passed = Self::new(String::new(), None, false);
        Self { exit_code: Verdict::UNKNOWN, fault: None, evidence: vec![reason], ..passed }
    }

    /// The lines that quote programs or name their files, and so may have secrets.
    pub fn quotations(&mut self) -> impl Iterator<Item = &mut String> {
        self.evidence.iter_mut().chain(&mut self.fault)
    }

    /// The report, with colors.
    #[must_use]
    pub fn text(&self) -> String {
        let verdict = |tone, word| Palette::Ansi.verdict(tone, word);
        let Some(fault) = &self.fault else {
            return format!("{}  {}\n", verdict(Tone::Warning, "UNKNOWN"), self.evidence.join(" "));
        };
        let headline = match self.problem {
            Some(problem) => format!("{}  {}", verdict(Tone::Alarm, "FAIL"), problem.phrase()),
            None => format!("{}  the fault does no harm", verdict(Tone::Success, "PASS")),
        };
        let exactness = if self.is_exact {
            "The command makes the same system calls as in the saved run."
        } else {
            "The command, its files or its variables have changed since the failure was saved. \
             Run `protosim crash` to try all faults again."
        };
        let details = [
            paragraph("fault", fault),
            rows("result", &self.evidence),
            paragraph("replay", exactness),
        ];
        format!("{headline}\n\n{}", details.concat())
    }
}
