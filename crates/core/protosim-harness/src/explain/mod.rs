//! Explains a failure: the few events that led to it, how the nearest passing run differs, and when
//! the failure became inevitable.
//!
//! Texts, records and pages show the same [`Explanation`].
//!
//! `Explanation::of` replays the scenario, and passes the result through these modules:
//!
//! - `causal_trace` records each step of a node with the step that triggered it.
//! - `nearest` finds a fault without which the run passes.
//! - `select` picks the steps worth showing, and `suspects` the likely cause for real programs.
//! - `wording` turns them into the lines that `cause` defines.
//! - `decision` is added on demand: it finds the moment after which most runs fail.

mod causal_trace;
mod cause;
pub mod decision;
mod lost_writes;
mod nearest;
mod select;
mod suspects;
mod wording;

use std::collections::BTreeSet;

use protosim_engine::faults::Fault;
use protosim_engine::format::{self, SOCKET_MESSAGE};
use protosim_engine::run::{FindingKind, Outcome, Purpose};
use protosim_engine::scenario::Scenario;
use protosim_engine::system::System;

use self::causal_trace::CausalTrace;
pub use self::cause::{Cause, Passing};
use self::decision::Decision;
use self::nearest::Nearest;
use self::select::Subject;
use crate::report::color::Tone;
use crate::search::thread_meter::ThreadMeter;

/// The most servers whose states are shown with a violation.
const STATES_MAX: usize = 3;

/// Why a run failed. It is empty for a run that did not.
#[derive(Clone, Debug, Default)]
pub struct Explanation {
    /// The first sentence of the finding.
    pub title: String,
    /// The likely cause of a failure of programs, oldest event first.
    pub suspects: Vec<Cause>,
    /// The events that led to the failure, oldest first.
    pub causes: Vec<Cause>,
    /// The violation, with the state of the servers that the finding names.
    pub violation: Option<Cause>,
    /// The most similar run that passes.
    pub passing: Option<Passing>,
    /// When the failure became inevitable. It costs hundreds of runs: see [`Decision::of`].
    pub decision: Option<Decision>,
    /// Whether a test command has failed with no faults but delays of its threads. The message of
    /// the failure describes those, so a terminal leaves out the events.
    pub has_only_thread_faults: bool,
}

impl Explanation {
    /// Runs `scenario`, which had this outcome, once more. A scenario with few faults also runs
    /// without some of them.
    #[must_use]
    pub fn of(system: &System, scenario: &Scenario, outcome: &Outcome) -> Self {
        let Some(finding) = outcome.finding() else { return Self::default() };
        let message = system.readable(&finding.message, scenario.cluster.servers());
        let title = message.headline.clone();
        if finding.kind == FindingKind::Nondeterminism {
            // No fault causes two different runs.
            return Self { title, ..Self::default() };
        }

        if system.is_experiment(scenario, finding.property)
            && outcome.programs.as_ref().is_some_and(|details| details.suspects.is_empty())
        {
            return Self { title, ..Self::default() };
        }

        let _meter = ThreadMeter::start(system, Purpose::Explain);
        let system = &system.for_purpose(Purpose::Explain);
        let events = outcome.counters.events;
        // The history of a run is judged at its end, long after the contradiction.
        let trace = || CausalTrace::new(system, scenario, events, finding.at);
        let (rerun, trace) = system.runner().run_watched(scenario, trace);
        if rerun.verdict.is_unfinished() {
            return Self { title, ..Self::default() };
        }
        let trials = &system.for_trials();
        let nearest = Nearest::find(trials, scenario, &trace, events);
        let subject = Subject::of(system, finding, &message.to_string(), trace.names.servers);

        let selected = select::causes(&trace, &subject, nearest.as_ref());
        let shown: BTreeSet<usize> = selected.keys().copied().collect();
        let causes = selected.into_iter().map(|(index, remarks)| {
            let mut cause = wording::cause(&trace, index, &shown);
            cause.effects.extend(remarks);
            cause
        });

        // The finding of a stuck cluster has the states in its message already.
        let mut states = Vec::new();
        if !subject.is_stuck {
            states.extend(
                subject.servers.iter().filter_map(|node| trace.state_of(node)).take(STATES_MAX),
            );
        }
        let violation = Cause {
            at: finding.at,
            node: None,
            what: match &finding.test {
                Some(test) if system.tested_command.is_some() => format!("`{test}` fails"),
                Some(_) | None => format!("the `{}` check fails", finding.property),
            },
            tone: Tone::Alarm,
            effects: states,
        };

        let lost = lost_writes::causes(trials, scenario, outcome);
        let suspects =
            |programs| suspects::suspects(&trace, &subject, nearest.as_ref(), programs, lost);
        let explanation = Self {
            title,
            suspects: outcome.programs.as_deref().map(suspects).unwrap_or_default(),
            causes: causes.collect(),
            violation: Some(violation),
            passing: nearest.map(|nearest| nearest.passing(&trace, subject.is_stuck)),
            decision: None,
            has_only_thread_faults: false,
        };
        if system.tested_command.is_some() { explanation.for_test(scenario) } else { explanation }
    }

    /// Puts the explanation into the terms of a test command, whose user has set up no machine.
    fn for_test(mut self, scenario: &Scenario) -> Self {
        let mut faults = scenario.steps.iter().filter_map(|step| step.action.fault());
        self.has_only_thread_faults = faults.all(only_delays_threads);
        let passing = self.passing.iter_mut().map(|passing| &mut passing.without);
        for cause in self.suspects.iter_mut().chain(&mut self.causes).chain(passing) {
            cause.what = format::without_test_machine(&cause.what);
        }
        self
    }

    /// Only the title, which takes no run.
    #[must_use]
    pub fn brief(system: &System, outcome: &Outcome) -> Self {
        let Some(finding) = outcome.finding() else { return Self::default() };
        let message = system.readable(&finding.message, outcome.replicas);
        Self { title: message.headline, ..Self::default() }
    }

    /// The causes and the violation, each in one line that begins with its time.
    #[must_use]
    pub fn sentences(&self) -> Vec<String> {
        self.causes.iter().chain(&self.violation).map(Cause::sentence).collect()
    }
}

fn only_delays_threads(fault: &Fault) -> bool {
    let is_late_message = |at: &Option<String>| at.as_deref() == Some(SOCKET_MESSAGE);
    matches!(fault, Fault::Schedule { .. })
        || matches!(fault, Fault::Stall { at, .. } if !is_late_message(at))
}
