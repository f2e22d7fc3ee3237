//! The steps of a trial, and the coordinator that takes them one after the other.
//!
//! The same steps on the same snapshot give the same run. So the run of a seed can repeat one of
//! its trials, and then announce the `Conclusion` that all of them have led to.

use std::collections::VecDeque;
use std::sync::Arc;

use protosim_cluster::machine::NodeCommand;
use protosim_cluster::property_names::REQUESTS_ANSWERED;
use protosim_cluster::suite::UnattachedPlugin;
use protosim_cluster::workload::{Coordinator, Due, Judgement};
use protosim_cluster::{Run, Simulation, not_ready};
use protosim_engine::engine::{Intervention, NodeIndex, Span, Time};
use protosim_engine::run::{ExperimentCounts, Finding, FindingKind, PairResult};

use super::compare::Difference;
use super::proxy::{Call, Command, Release, TrialProxy};
use super::report;

const POLL_INTERVAL: Span = Span::from_ms(1);

/// Servers are done with a request once they have left their databases alone for this long.
pub(crate) const QUIET: Span = Span::from_ms(60);

/// Some servers poll their database all the time.
const QUIET_TIMEOUT: Span = Span::from_ms(500);

/// Longer than the usual timeouts of locks and connection pools.
const RESPONSE_TIMEOUT: Span = Span::from_secs(90);

/// A background task may run forever.
const BACKGROUND_TIMEOUT: Span = Span::from_secs(30);

#[derive(Clone, Debug)]
pub(crate) enum Step {
    Tell(Command),
    Pause(Span),
    /// Waits until the suite's process has become a server.
    AwaitServing,
    /// Waits until the request is held, or has ended without reaching its point.
    AwaitHold,
    /// Waits until the latest request has ended, or has stood still for this long.
    AwaitOvertaking(Span),
    /// Waits for all responses, and for the work that follows them.
    AwaitResponses,
    /// Waits for the background tasks of an application in the suite's process.
    AwaitBackground,
    /// Ends the script if the latest request has failed.
    RequireSuccess,
    /// Sends the latest request again if it has failed, unless a retry was refused for good.
    Retry,
    /// Kills the programs of a machine, which start again at once.
    Kill(NodeIndex),
    /// Waits until a machine is ready, for at most this long.
    AwaitReady(NodeIndex, Span),
}

impl Step {
    pub(crate) const fn send(side: usize) -> Self {
        Self::Tell(Command::Send(side))
    }

    pub(crate) const fn release(how: Release) -> Self {
        Self::Tell(Command::Release(how))
    }
}

/// The result of a case.
#[derive(Clone, Debug, Default)]
pub(crate) struct Conclusion {
    /// The steps of the trial that the seed shows.
    pub(crate) steps: Vec<Step>,
    pub(crate) findings: Vec<Finding>,
    /// `None` unless a race has come to its end.
    pub(crate) result: Option<PairResult>,
    pub(crate) unknown: Option<String>,
    pub(crate) caveat: Option<&'static str>,
    pub(crate) counts: ExperimentCounts,
    pub(crate) unattached_plugins: Vec<UnattachedPlugin>,
}

impl Conclusion {
    pub(crate) fn unknown(reason: String) -> Self {
        Self { unknown: Some(reason), ..Self::default() }
    }

    /// Adds to a figure in the summary of a sweep.
    pub(crate) fn count(&mut self, subject: &str, result: &str) {
        let results = self.counts.results.entry(subject.to_owned()).or_default();
        *results.entry(result.to_owned()).or_default() += 1;
    }

    /// Adds the finding of a trial. Wrong data displaces a mere error.
    pub(crate) fn report(&mut self, finding: Finding, steps: &[Step]) {
        self.findings.retain(|old| old.kind <= finding.kind);
        if self.findings.is_empty() {
            self.steps = steps.to_vec();
        }
        // Holding either request of a pair shows the same conflict.
        let subject = report::subject_of(&finding);
        let covers = |old: &Finding| old.kind < finding.kind || report::subject_of(old) == subject;
        if !self.findings.iter().any(covers) {
            self.findings.push(finding);
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Player {
    remaining: VecDeque<Step>,
    epilogue: Option<Step>,
    /// When the first of the remaining steps began.
    since: Time,
    conclusion: Conclusion,
}

impl Player {
    /// `epilogue` comes last, even if the steps of the conclusion end early.
    pub(crate) fn new(conclusion: Conclusion, epilogue: Option<Step>) -> Self {
        let remaining = conclusion.steps.iter().chain(&epilogue).cloned().collect();
        Self { remaining, epilogue, since: Time::ZERO, conclusion }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.remaining.is_empty()
    }

    pub(crate) const fn last_step_at(&self) -> Time {
        self.since
    }

    fn play(&mut self, run: &mut Run<'_>) -> Due {
        let now = run.world.now();
        let Some(step) = self.remaining.front() else { return Ok(None) };
        if self.must_wait(step, run)? {
            if let Step::Pause(span) = step {
                return Ok(Some(self.since.plus(*span)));
            }
            return Ok(Some(now.plus(POLL_INTERVAL.max(now.since(self.since).percent(10)))));
        }
        let step = self.remaining.pop_front().expect("it was just there");
        self.act(step, run);
        self.since = now;
        // The machines take their commands before the next step.
        Ok(Some(now))
    }

    fn must_wait(&self, step: &Step, run: &Run<'_>) -> Result<bool, Box<Finding>> {
        let now = run.world.now();
        let waited = now.since(self.since);
        let proxy = run.world.monitor().proxy::<TrialProxy>();
        let silence = now.since(proxy.active_at);
        let is_open = proxy.calls.iter().any(|call| call.ended.is_none());
        let last_end = proxy.calls.iter().filter_map(|call| call.ended).fold(self.since, Time::max);
        let is_working = is_open || silence < QUIET && now.since(last_end) < QUIET_TIMEOUT;
        let has_background = proxy.is_unfinished() && waited < BACKGROUND_TIMEOUT;
        Ok(match *step {
            Step::Pause(span) => waited < span,
            Step::AwaitHold | Step::AwaitResponses if is_open && waited > RESPONSE_TIMEOUT => {
                let headline = format!("A request has no response after {RESPONSE_TIMEOUT}.");
                let message = report::describe(&headline, &proxy, &Difference::default());
                return Err(Box::new(Finding {
                    kind: FindingKind::NoProgress,
                    property: REQUESTS_ANSWERED,
                    test: None,
                    place: String::new(),
                    message,
                    at: now,
                }));
            }
            Step::AwaitServing => !proxy.is_serving && waited < RESPONSE_TIMEOUT,
            Step::AwaitHold => proxy.hold.is_none() && (is_working || has_background),
            Step::AwaitBackground => has_background,
            Step::AwaitResponses => is_working,
            Step::AwaitOvertaking(patience) => {
                // Only a background task waits for the tasks of the other request.
                let is_task_held = proxy.calls[0].ended.is_some();
                let end = |call: &Call| if is_task_held { call.finished } else { call.ended };
                let is_running = proxy.calls.last().is_some_and(|call| end(call).is_none());
                let limit = if is_running { patience } else { QUIET.percent(20) };
                silence < limit && waited < patience.times(2)
            }
            Step::AwaitReady(node, limit) => {
                let is_ready = run.world.view().latest(node).supervisor().is_ready();
                if !is_ready && waited > limit {
                    let when = format!("{limit} after it was killed during a request");
                    return Err(Box::new(not_ready(run.world, node, &when)));
                }
                !is_ready
            }
            Step::Tell(_) | Step::RequireSuccess | Step::Retry | Step::Kill(_) => false,
        })
    }

    fn act(&mut self, step: Step, run: &mut Run<'_>) {
        match step {
            Step::Tell(command) => {
                if let Command::Send(_) = command {
                    run.world.monitor_mut().count_requests(1);
                }
                for node in run.world.nodes() {
                    run.world.command(node, NodeCommand::Message(Arc::new(command.clone())));
                }
            }
            Step::RequireSuccess => {
                let proxy = run.world.monitor().proxy::<TrialProxy>();
                if proxy.calls.last().is_some_and(|call| !call.has_succeeded()) {
                    self.remaining = self.epilogue.iter().cloned().collect();
                }
            }
            Step::Retry => {
                let proxy = run.world.monitor().proxy::<TrialProxy>();
                let Some((last, earlier)) = proxy.calls.split_last() else { return };
                let is_refused = !earlier.is_empty() && matches!(last.status(), Some(400..500));
                if !last.has_succeeded() && !is_refused {
                    let backoff = Span::from_secs(1 << (2 * earlier.len()));
                    self.remaining.push_front(Step::AwaitResponses);
                    self.remaining.push_front(Step::send(last.side));
                    self.remaining.push_front(Step::Pause(backoff));
                }
            }
            Step::Kill(node) => {
                run.world.command(node, NodeCommand::Intervene(Intervention::Kill));
                run.world.command(node, NodeCommand::Intervene(Intervention::Start));
            }
            Step::Pause(_)
            | Step::AwaitServing
            | Step::AwaitHold
            | Step::AwaitOvertaking(_)
            | Step::AwaitResponses
            | Step::AwaitBackground
            | Step::AwaitReady(..) => {}
        }
    }
}

impl Coordinator for Player {
    fn during_faults(&mut self, run: &mut Run<'_>) -> Due {
        self.play(run)
    }

    /// A script may outlast the scenario's `duration`.
    fn drain(&mut self, run: &mut Run<'_>) -> Due {
        self.play(run)
    }

    fn judge(&self, simulation: &mut Simulation) -> Judgement {
        let Conclusion { findings, unknown, caveat, counts, unattached_plugins, .. } =
            self.conclusion.clone();
        if let Some(caveat) = caveat {
            simulation.waive(caveat);
        }
        Judgement {
            // The user may have stopped the run before its end.
            findings: if self.is_done() { findings } else { Vec::new() },
            unknown,
            properties: report::properties(counts.race_runs > 0),
            experiments: counts,
            unattached_plugins,
            ..Judgement::default()
        }
    }
}
