//! The outcome of a run: the verdict, and what reports need.
//!
//! Every run returns one. A sweep adds them up, and compares two of the same seed to detect
//! nondeterminism. A *step* is an entry of the scenario, usually a fault.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;

use super::{Coverage, Finding, ProgramDetails};
use crate::engine::world::Counters;
use crate::engine::{Seed, Span};
use crate::faults::{Fault, Skipped};

/// The verdict of a run. A budget that runs out is neither a pass nor a failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// No property is violated, and the cluster made the progress that it must make.
    Pass,
    /// A property is violated.
    Fail(Box<Finding>),
    /// A budget ran out before the verdict was known.
    Unknown(String),
}

impl Verdict {
    const UNFINISHED: &str = "unfinished: a time limit or Ctrl-C has ended the run";

    /// The verdict of a run that was cancelled.
    #[doc(hidden)]
    #[must_use]
    pub fn unfinished() -> Self {
        Self::Unknown(Self::UNFINISHED.to_owned())
    }

    /// Whether this is the verdict of a run that was cancelled.
    #[doc(hidden)]
    #[must_use]
    pub fn is_unfinished(&self) -> bool {
        matches!(self, Self::Unknown(reason) if reason == Self::UNFINISHED)
    }

    /// The exit code of a run without a verdict.
    pub const UNKNOWN: u8 = 20;

    /// `pass`, `fail` or `unknown`.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Pass => "pass",
            Self::Fail(_) => "fail",
            Self::Unknown(_) => "unknown",
        }
    }

    /// The exit code of a command with this verdict.
    #[must_use]
    pub const fn exit_code(&self) -> u8 {
        match self {
            Self::Pass => 0,
            Self::Fail(finding) => finding.kind.exit_code(),
            Self::Unknown(_) => Self::UNKNOWN,
        }
    }
}

/// How often each fault was injected, by [`Fault::index`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultCounts(pub [u64; Fault::NAMES.len()]);

// Arrays implement `Default` only up to a length of 32.
impl Default for FaultCounts {
    fn default() -> Self {
        Self([0; Fault::NAMES.len()])
    }
}

impl Deref for FaultCounts {
    type Target = [u64];

    fn deref(&self) -> &[u64] {
        &self.0
    }
}

/// A step that did nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unfired {
    /// The step's index in the scenario.
    pub step: usize,
    /// Why the step was skipped. `None` if its trigger never came.
    pub skipped: Option<Skipped>,
}

impl Unfired {
    /// Why the step did nothing.
    #[must_use]
    pub fn reason(&self) -> &'static str {
        self.skipped.map_or("the trigger never fired", Skipped::text)
    }

    /// Whether the fault was due and had a target, but the simulator did not permit it.
    #[must_use]
    pub const fn is_withheld(&self) -> bool {
        match self.skipped {
            Some(Skipped::NotPermitted | Skipped::TooManyDown) => true,
            Some(Skipped::NoNode | Skipped::NoEffect) | None => false,
        }
    }
}

/// The outcome of a run.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The seed of the scenario.
    pub seed: Seed,
    /// Pass, fail, or unknown if a budget ran out.
    pub verdict: Verdict,
    /// The other properties that a failed run violated, beside the one in the verdict.
    pub further: Vec<Finding>,
    /// Whether something outside the simulation, such as a real-time limit, may have ended the run.
    /// Such a run has no verdict, and need not repeat.
    pub is_cut_short: bool,
    /// Whether the scenario has [branches](crate::scenario::Branch). Its seed alone does not repeat
    /// such a run.
    pub is_branch: bool,
    /// The hash of everything that happened.
    pub trace_hash: u128,
    /// Counters of the engine.
    pub counters: Counters,
    /// The number of answered requests.
    pub requests: u64,
    /// How often leadership moved to another term or view.
    pub view_changes: u64,
    /// The length of the run in virtual time.
    pub virtual_time: Span,
    /// How often each fault was injected.
    pub faults: FaultCounts,
    /// The steps that did nothing.
    pub unfired: Vec<Unfired>,
    /// The properties that were not checked, each with the reason: see
    /// [`Driver::waive`](super::Driver::waive).
    pub waived: Vec<&'static str>,
    /// The coverage marks that the run reached.
    pub coverage: Coverage,
    /// The number of servers.
    pub replicas: u8,
    /// The number of clients.
    pub clients: u8,
    /// Further details for reports, if real programs have run.
    #[doc(hidden)]
    pub programs: Option<Box<ProgramDetails>>,
}

impl Outcome {
    /// Whether another run had the same events and was judged alike. Two runs of one scenario must.
    #[must_use]
    pub fn equals(&self, other: &Self) -> bool {
        let is_judged_alike = match (&self.verdict, &other.verdict) {
            // The message may contain an address, or anything else that varies.
            (Verdict::Fail(_), Verdict::Fail(_)) => self.signatures() == other.signatures(),
            (mine, theirs) => mine == theirs,
        };
        is_judged_alike && self.trace_hash == other.trace_hash && self.coverage == other.coverage
    }

    /// The name of the run in reports: `seed 42`, or `a branch of seed 42`.
    #[must_use]
    pub fn name(&self) -> String {
        crate::format::run(self.seed, self.is_branch)
    }

    /// The properties that did not apply. A pass with caveats says less than a plain one.
    pub fn caveats(&self) -> impl Iterator<Item = String> {
        self.waived.iter().map(|what| format!("did not check {what}"))
    }

    /// The number of [withheld](Unfired::is_withheld) faults.
    #[must_use]
    pub fn withheld(&self) -> u64 {
        self.unfired.iter().filter(|unfired| unfired.is_withheld()).count() as u64
    }

    /// How many other steps did nothing, for each reason. The run had fewer faults than were drawn,
    /// and was checked like any other.
    #[must_use]
    pub fn skipped(&self) -> BTreeMap<String, u64> {
        let mut steps = BTreeMap::new();
        for unfired in self.unfired.iter().filter(|unfired| !unfired.is_withheld()) {
            *steps.entry(unfired.reason().to_owned()).or_default() += 1;
        }
        steps
    }

    /// The finding, if the run failed.
    #[must_use]
    pub const fn finding(&self) -> Option<&Finding> {
        match &self.verdict {
            Verdict::Fail(finding) => Some(finding),
            Verdict::Pass | Verdict::Unknown(_) => None,
        }
    }

    /// All violated properties, that of the verdict first.
    pub fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.finding().into_iter().chain(&self.further)
    }

    /// The signatures of all findings.
    #[must_use]
    pub fn signatures(&self) -> BTreeSet<u64> {
        self.findings().map(Finding::signature).collect()
    }

    /// Returns a copy of this outcome with the first wanted finding as its verdict, or `None` if no
    /// finding is wanted.
    #[must_use]
    pub fn led_by(&self, is_wanted: impl Fn(&Finding) -> bool) -> Option<Self> {
        let index = self.findings().position(is_wanted)?;
        let mut further: Vec<Finding> = self.findings().cloned().collect();
        let verdict = Verdict::Fail(Box::new(further.remove(index)));
        Some(Self { verdict, further, ..self.clone() })
    }
}
