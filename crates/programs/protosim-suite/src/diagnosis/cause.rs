//! Why a test is flaky: what its failure needs, as experiments have shown.

use std::collections::BTreeSet;

use clap::ValueEnum;
use protosim_cluster::circumstance::{Circumstance, NetworkFault, NetworkFaultKind};
use protosim_cluster::suite::TestResults;
use protosim_engine::engine::Span;
use protosim_engine::format::wall;
use protosim_harness::cli::Class;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A pause of this share of a margin counts as the same margin.
const SAME_MARGIN_PERCENT: u64 = 80;

/// The words that are in the condition of a test that keeps polling after a pause, until it gives
/// up.
pub(super) const IN_VAIN: &str = "it then goes on in vain for";

/// The kinds of causes, the most serious first.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    JsonSchema,
    ValueEnum,
)]
#[serde(rename_all = "kebab-case")]
pub enum CauseClass {
    /// The test dies of a signal or a panic, or a sanitizer reports an error. This always fails the
    /// command.
    Crash,
    /// The test never ends, or waits in vain until a timeout ends it.
    Hang,
    /// The test passes, but leaves a thread or a goroutine blocked for good.
    Stuck,
    /// The test fails if its threads or processes are merely reordered, or never recovers from a
    /// pause.
    Race,
    /// The test fails after a fault that `--tolerates` names. This always fails the command.
    #[value(skip)]
    Fault,
    /// No experiment has shown that the failure is harmless. This always fails the command.
    #[value(skip)]
    Unknown,
    /// A thread pauses for long enough to miss a sleep or a timeout, and nothing worse follows.
    Margin,
    /// The failure looks like a margin, but its experiments were too slow to prove that. It fails the
    /// command only if a margin does, and otherwise makes the verdict `PARTIAL`.
    #[value(skip)]
    Unconfirmed,
    /// The test depends on the tests that have run before.
    Order,
    /// The test depends on the date, the time of day, the time zone, or the phase of timers.
    Clock,
    /// The test depends on random numbers, hash seeds, or the order of directory entries.
    Randomness,
    /// The test depends on the number of CPUs, the resolution of file times, the choice of ports, room
    /// in the pipe of its output, or on messages that arrive at once.
    Environment,
    /// A pause has used up the test runner's default timeout, as it would for any test. This never
    /// fails the command.
    #[value(skip)]
    RunnerTimeout,
}

impl Class for CauseClass {
    const FAILING: &'static str = "crash,hang,stuck,race";
}

impl CauseClass {
    /// The class of a failure that needs this circumstance.
    pub(super) const fn of(circumstance: &Circumstance) -> Self {
        match circumstance {
            Circumstance::Date(_)
            | Circumstance::Phase(_)
            | Circumstance::Uptime(_)
            | Circumstance::StaggeredTimers
            | Circumstance::TimeZone(_) => Self::Clock,
            Circumstance::HashSeed(_) | Circumstance::ExtremeDraw(_) => Self::Randomness,
            Circumstance::Processors(_)
            | Circumstance::CoarseFileTimes
            | Circumstance::ReusedPorts
            | Circumstance::FullPipe => Self::Environment,
            Circumstance::Interleaving(_) | Circumstance::QuickSwitches => Self::Race,
            Circumstance::NetworkFault(_) => Self::Fault,
        }
    }

    /// Whether the class means a bug, or may mean one.
    pub(super) fn is_serious(self) -> bool {
        self <= Self::Unknown
    }

    /// The class's name in reports and options.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Crash => "crash",
            Self::Hang => "hang",
            Self::Stuck => "stuck",
            Self::Race => "race",
            Self::Fault => "fault",
            Self::Unknown => "unknown cause",
            Self::Margin => "margin",
            Self::Unconfirmed => "unconfirmed",
            Self::Order => "order",
            Self::Clock => "clock",
            Self::Randomness => "randomness",
            Self::Environment => "environment",
            Self::RunnerTimeout => "runner timeout",
        }
    }

    /// What usually fixes such a test.
    pub(crate) const fn remedy(self) -> &'static str {
        match self {
            Self::Crash => {
                "Find the state that the code does not expect, and how a run gets there."
            }
            Self::Unknown => {
                "Replay the failure. If the experiments were too slow, raise --shrink-limit."
            }
            Self::Race => {
                "Enforce the order that the code assumes: take a lock, or wait for the other side."
            }
            Self::Hang => {
                "Check that no wake-up can come before its wait begins, and take locks in one order."
            }
            Self::Stuck => "Give each wait a way out, for the case that its partner has given up.",
            Self::Fault => "Make each request safe to repeat, and reconnect after an error.",
            Self::Margin => "Wait for the event instead of sleeping, or leave a wider margin.",
            Self::Unconfirmed => "To see whether it is only a margin, raise --shrink-limit.",
            Self::Order => {
                "Let each test set up the state that it needs, and restore it afterwards."
            }
            Self::Clock => "Give the code a fixed clock and zone, and allow for rounded durations.",
            Self::Randomness => "Seed the generator, and sort unordered values before comparing.",
            Self::Environment => {
                "Set what the test relies on, instead of assuming it of the machine."
            }
            Self::RunnerTimeout => "None is needed.",
        }
    }
}

/// The cause of a flaky test. Of two causes of one failure, the lesser one is reported.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Cause {
    /// The kind of cause.
    pub(crate) class: CauseClass,
    /// Whether the test passes in the suite's own order. If not, the failure is never a mere
    /// warning.
    pub(crate) usually_passes: bool,
    /// For a margin, the shortest pause that has made the test fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) pause: Option<Span>,
    /// What a run must vary for this cause, such as `test order` or `time zone`.
    pub(crate) needs: BTreeSet<String>,
    /// The test, if the failure belongs to one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) test: Option<String>,
    /// When the test fails, such as `after TestRegisters`.
    pub(crate) condition: String,
    /// A shell command that shows the failure without the simulator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) native_command: Option<String>,
    /// Whether the experiments ran out of time, so that some conditions may be unnecessary.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_cut_short: bool,
}

impl Cause {
    /// What usually fixes its test.
    pub(crate) fn remedy(&self) -> &'static str {
        if self.condition.contains(IN_VAIN) {
            return "If the pause outlasts one of your timeouts, raise it or lower --max-delay. \
                    Otherwise, see why the system does not recover.";
        }
        self.class.remedy()
    }

    /// A cause with its own `condition`, which also needs these circumstances.
    pub(crate) fn new(
        class: CauseClass,
        condition: Option<String>,
        needed: &[Circumstance],
    ) -> Self {
        let conditions = condition.into_iter().chain(needed.iter().map(condition_of));
        Self {
            class,
            usually_passes: true,
            test: None,
            pause: None,
            needs: BTreeSet::from_iter(needed.iter().map(|each| each.name().to_owned())),
            condition: Vec::from_iter(conditions).join(", and "),
            native_command: None,
            is_cut_short: false,
        }
    }

    /// The cause of a probable margin whose experiments have run out of time.
    pub(super) fn unconfirmed(test: Option<String>, run: &Exposure) -> Self {
        let condition = format!("right after a pause of {}", wall(run.pause.as_ns()));
        let cause = Self::new(CauseClass::Unconfirmed, Some(condition), &[]);
        Self { test, pause: Some(run.pause), ..cause }
    }

    /// Such as "`TestA` fails after `TestB`".
    fn sentence(&self) -> String {
        self.sentence_about(self.test.as_deref())
    }

    /// The [sentence](Self::sentence) for one of the tests that have this failure.
    pub(crate) fn sentence_about(&self, test: Option<&str>) -> String {
        let verb = match self.class {
            CauseClass::Crash => "crashes",
            CauseClass::Hang => "hangs",
            CauseClass::Stuck => "leaves a thread blocked",
            CauseClass::Race
            | CauseClass::Fault
            | CauseClass::Unknown
            | CauseClass::Margin
            | CauseClass::Unconfirmed
            | CauseClass::Order
            | CauseClass::Clock
            | CauseClass::Randomness
            | CauseClass::Environment
            | CauseClass::RunnerTimeout => "fails",
        };
        format!("{} {verb} {}", test.unwrap_or("the command"), self.condition)
    }

    /// The [sentence](Self::sentence), after the name of the class.
    pub(crate) fn description(&self) -> String {
        format!("{}: {}", self.class.name(), self.sentence())
    }

    /// Whether a run has had all that this cause needs. If it has failed without that, the same
    /// error has a second cause.
    pub(crate) fn is_in(&self, run: &Exposure) -> bool {
        // A guess excuses only the failures that look the same.
        (self.class != CauseClass::Unconfirmed || run.is_probable_margin)
            && self.needs.is_subset(&run.varied)
            && self.pause.is_none_or(|pause| run.pause >= pause.percent(SAME_MARGIN_PERCENT))
    }
}

/// Completes the sentence "The test fails".
fn condition_of(circumstance: &Circumstance) -> String {
    match circumstance {
        Circumstance::Date(time) => format!("at {time}"),
        Circumstance::Phase(_) => "if the wall clock ticks at the wrong moment".to_owned(),
        Circumstance::Uptime(_) => "if the monotonic clock ticks at the wrong moment".to_owned(),
        Circumstance::TimeZone(zone) => format!("in the time zone {zone}"),
        Circumstance::HashSeed(seed) => format!("with the hash seed {seed}"),
        Circumstance::Processors(1) => "with one CPU".to_owned(),
        Circumstance::Processors(count) => format!("with {count} CPUs"),
        Circumstance::CoarseFileTimes => "if file times are as coarse as a timer tick".to_owned(),
        Circumstance::ReusedPorts => "if a port that was just free is handed out again".to_owned(),
        Circumstance::StaggeredTimers => {
            "if the clock ticks between two timers that it sets".to_owned()
        }
        Circumstance::FullPipe => "if the pipe of its output is full".to_owned(),
        Circumstance::Interleaving(_) => "if its threads are reordered".to_owned(),
        Circumstance::QuickSwitches => "with a short switch interval".to_owned(),
        Circumstance::NetworkFault(NetworkFault { kind, after, span }) => {
            let span = wall(span.as_ns());
            let what = match kind {
                NetworkFaultKind::Reset => "a connection is reset".to_owned(),
                NetworkFaultKind::Partition => format!("a port is cut off for {span}"),
                NetworkFaultKind::Outage => format!("a server is down for {span}"),
            };
            format!("if {what} at message {}", after + 1)
        }
        Circumstance::ExtremeDraw(draw) => {
            let end = if draw.high { "top" } else { "bottom" };
            format!("if its random draw number {} is at the {end} of its range", draw.after + 1)
        }
    }
}

/// What a run has had of the things that a cause may need.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Exposure {
    varied: BTreeSet<String>,
    pub(super) pause: Span,
    pub(super) is_probable_margin: bool,
}

impl Exposure {
    /// The exposure of the run with these results.
    pub(crate) fn of(run: &TestResults) -> Self {
        // Python's preemptions break deadlines too. But those of a whole suite add up to more than
        // most margins, and say little about one test.
        let preempted = if run.selected.is_some() { run.timeline.preempted } else { Span::ZERO };
        Self {
            varied: run.varied.clone(),
            pause: run.pause.plus(preempted),
            is_probable_margin: false,
        }
    }
}
