//! One run on real containers. It has the phases and the deadlines of a simulated one: the services
//! start, the faults happen, and then the suite must finish and all services must be ready.
//!
//! `faults` carries out the actions, `readiness` says when a container is up, and `failures` turns
//! exits and test results into symptoms. `requests` serves the tests that inject faults.

mod failures;
mod faults;
mod readiness;
mod requests;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::process::Child;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use protosim_cluster::config::Config;
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::{NodeIndex, NodeSet, Span};
use protosim_engine::run::Finding;

use crate::action::Action;
use crate::event::Event;
use crate::project::Project;
use crate::symptom::Symptom;
use crate::trigger::{Armed, Trigger};
use crate::watcher::Watcher;
use crate::{Result, api, interrupt};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Computing takes no simulated time, so a real first start or a real suite may need much longer.
const COMPUTE_ALLOWANCE: Duration = Duration::from_secs(120);

const COMPOSE_ERRORS: &str = "compose.log";

/// What a run does.
pub(crate) struct Plan<'a> {
    pub(crate) config: &'a Config,
    pub(crate) steps: Vec<(Trigger, Action)>,
    /// Whether the steps begin while the services are starting.
    pub(crate) includes_boot: bool,
    /// How long the run lasts at least, after its last step.
    pub(crate) aftermath: Duration,
    /// How long the suite has taken without faults. `None` in the run that finds out, in which
    /// even the requests of tests inject nothing.
    pub(crate) calm_length: Option<Duration>,
    /// The failure of the simulation. The run ends as soon as it shows.
    pub(crate) expected: Option<&'a Finding>,
}

/// What a run has shown.
pub(crate) struct Observation {
    pub(crate) symptoms: Vec<Symptom>,
    pub(crate) events: Vec<Event>,
    pub(crate) log: String,
    /// The time since the services were ready.
    pub(crate) length: Duration,
    pub(crate) has_missed_cue: bool,
    pub(crate) has_injected: bool,
}

/// Why a run ends early.
enum Stop {
    Failed,
    Error(Diagnostic),
}

impl From<Diagnostic> for Stop {
    fn from(error: Diagnostic) -> Self {
        Self::Error(error)
    }
}

type Progress<T = ()> = std::result::Result<T, Stop>;

struct Attempt<'a> {
    project: &'a Project<'a>,
    plan: &'a Plan<'a>,
    /// `docker compose up`, until it exits.
    starting: Option<Child>,
    began: Instant,
    /// The containers that faults have stopped, and the requests that wait for their exits.
    stopped: NodeSet,
    stopping: BTreeMap<NodeIndex, JoinHandle<()>>,
    /// The suites that have started, and have yet to be judged.
    suites: NodeSet,
    requests: requests::Requests,
    judged: BTreeMap<NodeIndex, failures::Judged>,
    symptoms: Vec<Symptom>,
    has_missed_cue: bool,
    has_injected: bool,
}

pub(crate) const fn real(span: Span) -> Duration {
    Duration::from_nanos(span.as_ns())
}

/// Runs the plan on new containers, and removes them.
pub(crate) fn run(project: &Project<'_>, plan: &Plan<'_>) -> Result<Observation> {
    interrupt::check()?;
    project.reset_files()?;
    api::output(project.compose().arg("create"))?;
    for node in (0..).map(NodeIndex::new).take(project.machines.len()) {
        project.install_files(node)?;
    }
    project.live.lock().reset();
    let watcher = Watcher::start(project)?;

    let errors = File::create(project.scratch.path().join(COMPOSE_ERRORS))?;
    let mut up = project.compose();
    up.args(["up", "--detach", "--no-recreate"]).stdout(errors.try_clone()?).stderr(errors);
    up.args(plan.config.servers().iter().map(|server| &server.name));
    let mut attempt = Attempt {
        project,
        plan,
        starting: Some(up.spawn()?),
        began: Instant::now(),
        stopped: NodeSet::EMPTY,
        stopping: BTreeMap::new(),
        suites: NodeSet::EMPTY,
        requests: requests::Requests::default(),
        judged: BTreeMap::new(),
        symptoms: Vec::new(),
        has_missed_cue: false,
        has_injected: false,
    };
    let result = attempt.go_through_phases();
    let length = attempt.began.elapsed();
    let log = std::mem::take(&mut project.live.lock().run.log);

    if let Some(mut compose) = attempt.starting {
        // Compose itself is a child of the `docker` command.
        killpg(Pid::from_raw(compose.id().cast_signed()), Signal::SIGKILL).ok();
        compose.wait().ok();
    }
    project.clear()?;
    watcher.stop();
    if let Err(Stop::Error(error)) = result {
        return Err(error);
    }
    project.check_relay()?;
    let events = std::mem::take(&mut project.live.lock().run.events);
    let Attempt { symptoms, has_missed_cue, has_injected, .. } = attempt;
    Ok(Observation { symptoms, events, log, length, has_missed_cue, has_injected })
}

impl Attempt<'_> {
    fn go_through_phases(&mut self) -> Progress {
        let Plan { config, steps, .. } = self.plan;
        if !self.plan.includes_boot {
            self.await_first_start()?;
            self.sleep(real(config.load.warmup))?;
            self.project.live.lock().run.events.clear();
        }
        self.began = Instant::now();

        self.arm(0);
        for (index, (_, action)) in steps.iter().enumerate() {
            self.await_trigger()?;
            self.has_injected |= action.begins_fault();
            self.strike(action)?;
            // This opens the fence. A program that starts now must find the next trigger armed.
            self.arm(index + 1);
            self.revive(action)?;
        }

        let healed = Instant::now();
        let recovery = real(config.recovery_timeout());
        // A suite that injects faults may keep a service down for as long as it likes.
        if self.project.fault_requests.is_none() {
            self.await_services(recovery)?;
        }
        let limit =
            real(config.drain_timeout()) + self.plan.calm_length.unwrap_or(COMPUTE_ALLOWANCE);
        if !self.wait_until(limit, |attempt| attempt.suites.is_empty())? {
            self.symptoms.push(Symptom::SuiteHangs);
            return Err(Stop::Failed);
        }
        self.sleep(self.plan.aftermath.saturating_sub(healed.elapsed()))?;
        self.await_services(recovery)
    }

    fn await_first_start(&mut self) -> Progress {
        self.await_services(real(self.plan.config.recovery) + COMPUTE_ALLOWANCE)
    }

    fn await_services(&mut self, limit: Duration) -> Progress {
        let mut late = NodeSet::first(self.plan.config.names.servers).difference(self.stopped);
        let are_ready = self.wait_until(limit, |attempt| {
            late =
                late.iter().filter(|node| !readiness::is_ready(attempt.project, *node)).collect();
            late.is_empty()
        })?;
        if are_ready { Ok(()) } else { Err(self.fail_as_not_ready(late)) }
    }

    fn fail_as_not_ready(&mut self, nodes: NodeSet) -> Stop {
        for node in nodes.iter() {
            self.symptoms.push(Symptom::NotReady {
                group: self.project.machines[node.index()].group.clone(),
            });
        }
        Stop::Failed
    }

    /// Lets the held packets go, and begins to look for the cues of this step.
    fn arm(&self, step: usize) {
        let trigger = self.plan.steps.get(step).map(|(trigger, _)| trigger.clone());
        let live = &mut *self.project.live.lock();
        // A held message arrives only now, so it may be a cue of the next step.
        let cursor = live.run.fenced_from.take().unwrap_or(live.run.events.len());
        live.run.trigger = Armed::new(trigger.unwrap_or_default(), cursor);
        live.run.trigger.advance(&live.run.events);
        live.run.switch.release();
        live.flush();
    }

    fn await_trigger(&mut self) -> Progress {
        let now = self.project.live.lock().now();
        self.project.live.lock().run.trigger.since = now;
        loop {
            let mut live = self.project.live.lock();
            let now = live.now();
            let remaining = live.run.trigger.remaining(now);
            self.has_missed_cue |= live.run.trigger.has_missed_cue;
            // Holding a message for long would be a fault of its own.
            if live.run.switch.is_holding() {
                return Ok(());
            }
            drop(live);
            let Some(remaining) = remaining else { return Ok(()) };
            self.idle(remaining)?;
        }
    }

    /// Returns whether the condition has come true in time.
    fn wait_until(
        &mut self,
        limit: Duration,
        mut condition: impl FnMut(&Self) -> bool,
    ) -> Progress<bool> {
        let began = Instant::now();
        while !condition(self) {
            let Some(remaining) = limit.checked_sub(began.elapsed()) else { return Ok(false) };
            self.idle(remaining)?;
        }
        Ok(true)
    }

    fn sleep(&mut self, length: Duration) -> Progress {
        self.wait_until(length, |_| false).map(drop)
    }

    /// Waits for a moment or until something happens, and ends the run if it has failed.
    fn idle(&mut self, limit: Duration) -> Progress {
        thread::park_timeout(limit.min(POLL_INTERVAL));
        interrupt::check()?;
        self.collect_symptoms();
        let is_decided = |symptom: &Symptom| match self.plan.expected {
            Some(expected) => symptom.shows(expected),
            None => true,
        };
        // Another failure may just have come first, so only the expected one ends the run.
        if self.symptoms.iter().any(is_decided) {
            return Err(Stop::Failed);
        }
        self.serve_requests()?;
        self.check_compose()
    }

    fn check_compose(&mut self) -> Progress {
        let Some(Ok(Some(status))) = self.starting.as_mut().map(Child::try_wait) else {
            return Ok(());
        };
        self.starting = None;
        if status.success() {
            return Ok(());
        }

        let errors = fs::read_to_string(self.project.scratch.path().join(COMPOSE_ERRORS))
            .unwrap_or_default();
        if !errors.contains("dependency failed") && !errors.contains("didn't complete") {
            return Err(Stop::Error(
                format!("`docker compose up` failed: {}", errors.trim()).into(),
            ));
        }
        self.project.live.lock().note(&format!("[{}]", errors.trim()));
        // The exit that Compose has seen may not have been judged yet.
        self.sleep(4 * POLL_INTERVAL)?;
        let servers = NodeIndex::first(self.plan.config.names.servers);
        let blamed =
            servers.filter(|node| errors.contains(&self.project.container(*node))).collect();
        self.symptoms.push(Symptom::ComposeGivesUp);
        Err(self.fail_as_not_ready(blamed))
    }
}
