//! What runs cost, and why they are made. This is measured for the user, and is no part of any
//! outcome.

use std::collections::BTreeMap;
use std::ops::AddAssign;

use serde::{Deserialize, Serialize};

/// The reason for a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Purpose {
    /// Loads the test, and starts its machines.
    Boot,
    /// Finds the places at which faults can aim.
    Survey,
    /// Looks for a failure: the run of a seed, or a trial of its experiment.
    #[default]
    Search,
    /// Repeats a run to check determinism, to identify the build, or as a regression.
    Repeat,
    /// Shows a workload what a seed's run would have done without its later faults.
    Twin,
    /// Lets a health check or a check of the user examine a fork of a seed's run.
    Audit,
    /// Tries a simpler form of a failure.
    Shrink,
    /// Finds the causes of a failure, or writes its report.
    Explain,
    /// Had another purpose, but met a new spin loop and had to start again.
    Discarded,
}

impl Purpose {
    /// The purpose's name in reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Boot => "boot",
            Self::Survey => "survey",
            Self::Search => "search",
            Self::Repeat => "repeat",
            Self::Twin => "twin",
            Self::Audit => "audit",
            Self::Shrink => "shrink",
            Self::Explain => "explain",
            Self::Discarded => "discarded",
        }
    }

    /// Whether such runs deal with a failure that is already found.
    #[must_use]
    pub const fn follows_failure(self) -> bool {
        matches!(self, Self::Shrink | Self::Explain)
    }
}

/// The cost of any number of runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Cost {
    /// The number of runs. Each fork that goes on counts as one.
    pub runs: u64,
    /// The CPU time of the simulator and of the programs.
    pub cpu_ns: u64,
    /// How often a thread was resumed.
    pub turns: u64,
    /// The turns that a real process has executed, because no cache had their results.
    pub executed_turns: u64,
    /// The system calls of the programs.
    pub syscalls: u64,
    /// The real processes that were forked.
    pub forks: u64,
    /// The bytes that the simulated kernel has copied from and to the memory of programs.
    pub copied_bytes: u64,
    /// The bytes that the simulator has allocated. Only the `protosim` command on x86-64 counts
    /// them.
    pub allocated_bytes: u64,
}

impl AddAssign for Cost {
    fn add_assign(&mut self, other: Self) {
        self.runs += other.runs;
        self.cpu_ns += other.cpu_ns;
        self.turns += other.turns;
        self.executed_turns += other.executed_turns;
        self.syscalls += other.syscalls;
        self.forks += other.forks;
        self.copied_bytes += other.copied_bytes;
        self.allocated_bytes += other.allocated_bytes;
    }
}

/// The costs of a command, or of a part of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Costs {
    /// Each run counts under exactly one purpose.
    pub purposes: BTreeMap<Purpose, Cost>,
    /// The runs of each search's seeds, with their twins, audits and discarded attempts.
    pub searches: BTreeMap<String, Cost>,
    /// Samples of wall time in nanoseconds, by program and by phase. A program has a name such as
    /// `postgres on primary`. Runs that [follow a failure](Purpose::follows_failure) have none.
    pub programs: BTreeMap<String, BTreeMap<String, u64>>,
    /// All CPU time as the operating system reports it, whether or not a purpose explains it.
    pub cpu_ns: u64,
}

impl Costs {
    /// Whether nothing was measured, as for all systems but real programs.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.purposes.is_empty()
    }

    /// Adds to the cost of a purpose.
    pub fn charge(&mut self, purpose: Purpose, cost: Cost) {
        *self.purposes.entry(purpose).or_default() += cost;
    }

    /// Adds a sample of a program in a phase.
    pub fn sample(&mut self, program: String, phase: &str, ns: u64) {
        *self.programs.entry(program).or_default().entry(phase.to_owned()).or_default() += ns;
    }

    /// The sum of all purposes.
    #[must_use]
    pub fn total(&self) -> Cost {
        self.total_of(|_| true)
    }

    /// The sum of some purposes.
    pub fn total_of(&self, is_included: impl Fn(Purpose) -> bool) -> Cost {
        let mut total = Cost::default();
        for (purpose, cost) in &self.purposes {
            if is_included(*purpose) {
                total += *cost;
            }
        }
        total
    }

    /// The CPU time that no purpose explains.
    #[must_use]
    pub fn unexplained_ns(&self) -> u64 {
        self.cpu_ns.saturating_sub(self.total().cpu_ns)
    }

    /// Adds all of `other`.
    pub fn merge(&mut self, other: &Self) {
        self.cpu_ns += other.cpu_ns;
        for (purpose, cost) in &other.purposes {
            self.charge(*purpose, *cost);
        }
        for (search, cost) in &other.searches {
            *self.searches.entry(search.clone()).or_default() += *cost;
        }
        for (program, phases) in &other.programs {
            for (phase, ns) in phases {
                self.sample(program.clone(), phase, *ns);
            }
        }
    }
}
