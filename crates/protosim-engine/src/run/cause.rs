//! Why a test is flaky: what its failure needs, as experiments have shown.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ProgramDetails;
use crate::engine::Span;

/// How [`Cause::needs`] and summaries name the order of the tests.
pub const TEST_ORDER: &str = "test order";

/// A pause of this share of a margin counts as the same margin.
const SAME_MARGIN_PERCENT: u64 = 80;

/// The kinds of causes, the most serious first.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum CauseClass {
    /// It needs only another order of threads or processes.
    Race,
    /// Under some schedules, the test never ends.
    Hang,
    /// A thread must pause for long enough to miss a sleep or a timeout.
    Margin,
    /// It depends on the tests that have run before.
    Order,
    /// It depends on the date, the time of day, the time zone, or the phase of timers.
    Clock,
    /// It depends on random numbers, hash seeds, or the order of directory entries.
    Randomness,
    /// It depends on the number of CPUs, the resolution of file times, or the choice of ports.
    Environment,
}

impl CauseClass {
    /// All of them, in order.
    pub const ALL: [Self; 7] = [
        Self::Race,
        Self::Hang,
        Self::Margin,
        Self::Order,
        Self::Clock,
        Self::Randomness,
        Self::Environment,
    ];

    /// Its name in reports and options.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Race => "race",
            Self::Hang => "hang",
            Self::Margin => "margin",
            Self::Order => "order",
            Self::Clock => "clock",
            Self::Randomness => "randomness",
            Self::Environment => "environment",
        }
    }

    /// What usually fixes such a test.
    #[must_use]
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::Race => "Guard the shared state with a lock, or wait for the other thread.",
            Self::Hang => {
                "For a deadlock, take locks in one order. Otherwise, see why the wait never ends."
            }
            Self::Margin => "Wait for the event instead of sleeping, or leave a wider margin.",
            Self::Order => {
                "Let each test set up the state that it needs, and restore it afterwards."
            }
            Self::Clock => "Give the code a fixed clock and zone, and allow for rounded durations.",
            Self::Randomness => "Seed the generator, and sort unordered values before comparing.",
            Self::Environment => {
                "Set what the test relies on, instead of assuming it of the machine."
            }
        }
    }
}

/// The cause of a flaky test. Of two causes of one failure, the lesser one is reported.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Cause {
    /// Its kind.
    pub class: CauseClass,
    /// Whether the test passes in the suite's own order. If not, the failure is never a mere
    /// warning.
    pub usually_passes: bool,
    /// For a margin, the shortest pause that has made the test fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause: Option<Span>,
    /// What a run must vary for it, such as `test order` or `time zone`.
    pub needs: BTreeSet<String>,
    /// The test, if the failure belongs to one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub test: Option<String>,
    /// When the test fails, such as `after TestRegisters`.
    pub condition: String,
    /// A shell command that shows the failure without the simulator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub native_command: Option<String>,
    /// Whether the experiments ran out of time, so that some conditions may be unnecessary.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_cut_short: bool,
}

impl Cause {
    /// Whether a run has had all that this cause needs. If it has failed without that, the same
    /// error has a second cause.
    #[must_use]
    pub fn is_in(&self, run: &Exposure) -> bool {
        self.needs.is_subset(&run.varied)
            && self.pause.is_none_or(|pause| run.pause >= pause.percent(SAME_MARGIN_PERCENT))
    }
}

/// What a run has had of the things that a cause may need.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Exposure {
    varied: BTreeSet<String>,
    pause: Span,
}

impl Exposure {
    /// That of a run.
    #[must_use]
    pub fn of(run: &ProgramDetails) -> Self {
        Self { varied: run.varied.clone(), pause: run.pause }
    }
}
