//! Starts and stops the programs of a machine, and judges how they end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protosim_engine::engine::disk::{HUNG, ORDINARY};
use protosim_engine::engine::{DiskFailureMode, Intervention, Span, WriteFault};
use protosim_engine::format;
use protosim_engine::run::{FindingKind, NOT_SIMULATED, RunningProgram, intern};
use protosim_kernel::{DiskFault, Exit, HeldAt, Hold, Job, Machine, Signal, Stall};

use super::event::Event;
use super::lifecycle::Lifecycle;
use super::output::{self, Panic, Tail};
use crate::config::{Config, FaultMix, MachineConfig, Program};
use crate::oracle::Facts;

/// A program shows a fact with a line that has this prefix, and then `NAME=VALUE`.
pub const FACT: &str = "protosim: ";

/// The harness of Rust prints this before a test becomes a server or a client.
const HARNESS_LINE: &str = "running 1 test";

const SIGABRT: Signal = Signal(6);
const SIGTERM: Signal = Signal(15);

/// The time between a kill and the next start, in which the kernel frees ports and locks.
const AFTER_KILL: Span = Span::from_ms(1);

/// A service of an application that exits within this time after its start is in a crash loop.
/// After a few such exits, its pauses double up to a limit, as in Docker.
const CRASH_LOOP: Span = Span::from_secs(10);
const PROMPT_RESTARTS: u32 = 5;
const PAUSE_MAX: Span = Span::from_secs(60);

/// How far a machine gets by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Goal {
    /// Nothing starts.
    Idle,
    /// The setup is done and durable.
    Installed,
    /// The services run.
    Running,
}

/// Why a program runs. That decides who judges its exit, and when it is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A step of the key `setup`.
    Setup,
    /// The program with this index in the key `run`.
    Service(usize),
    /// A service that was asked to stop.
    Stopping,
    /// The command that tests readiness.
    Probe,
    /// A check or a debugging command, whose caller judges its exit.
    Exec,
    /// An agent's long-running command. Its client is busy until it exits.
    Main,
    /// An agent's administrative script.
    Script,
    /// An agent's command for a single operation. Traces show the operation instead.
    Request,
    /// An agent's numbered command on a server. As with `docker exec`, it dies with the services.
    Attached(u32),
}

/// A program that an agent has started, after its exit.
#[derive(Debug)]
pub struct Exited {
    /// What it was started as.
    pub purpose: Purpose,
    /// Its command.
    pub program: Arc<Program>,
    /// How it has ended.
    pub exit: Exit,
    tail: Tail,
}

impl Exited {
    /// Whether it has exited with 0.
    pub fn is_success(&self) -> bool {
        self.exit == Exit::Code(0)
    }
}

/// Describes a machine for the report of a cluster that is stuck.
#[derive(Debug)]
pub struct StatusReport {
    /// The machine group and its last error, without details that vary between runs.
    pub signature: String,
    /// A paragraph with the last lines of each program.
    pub details: String,
}

impl Purpose {
    /// Whether the start and the end of such a program are events.
    const fn is_reported(self) -> bool {
        !matches!(self, Self::Probe | Self::Request)
    }
}

#[derive(Clone, Debug)]
struct Task {
    purpose: Purpose,
    program: Arc<Program>,
    tail: Tail,
    /// Whether the program may end by itself, and is then started again.
    may_exit: bool,
    /// The panic that it is reporting. `None` if it may panic.
    panic: Option<Panic>,
    /// When its grace period ends.
    killed_at: Option<u64>,
}

/// The end of a process that violates a property.
struct Death<'a> {
    program: &'a str,
    how: String,
    /// The fatal line or the function, without what differs from run to run. It may be empty.
    cause: String,
    tail: &'a Tail,
}

/// The progress of the services since their last start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Stopped,
    Started,
    /// The line that shows readiness has appeared.
    Logged,
    /// The command that tests readiness has succeeded.
    Probed,
    Ready,
}

/// The init system of one machine. Times are readings of the machine's monotonic clock.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a machine")]
pub struct Supervisor {
    /// The machine's programs, with the parameters of this run.
    pub config: Arc<MachineConfig>,
    timeout: Span,
    /// The longest pause before a service that has exited starts again.
    pause_max: Span,
    /// When the services have last started, and how many times in a row they have soon exited.
    started: (u64, u32),
    pub(crate) goal: Goal,
    /// Whether the machine has ever been ready.
    pub(crate) was_ready: bool,
    /// Whether a file has become corrupt. The programs may then complain, and refuse to work.
    pub(crate) has_corrupt_file: bool,
    pub(crate) facts: Facts,
    /// `None` unless it is a server with an image.
    pub(crate) lifecycle: Option<Lifecycle>,
    /// The places in the code at which a stall has held a thread.
    pub(crate) held_at: BTreeSet<&'static str>,
    has_failed: bool,
    steps_done: usize,
    stage: Stage,
    is_upgraded: bool,
    tasks: BTreeMap<Job, Task>,
    /// The number of faults that keep the services stopped.
    stops: u32,
    /// No service or probe starts before this time.
    wait_until: Option<u64>,
    probes: u64,
    /// The last probe or service that ended without being a failure.
    last_exit: Option<(Task, Exit)>,
    /// How many times in a row a service has failed in the same way, and that way.
    pub(crate) equal_exits: u32,
    failure: Option<(Exit, String)>,
    /// What has happened since the node last took this list.
    pub(crate) events: Vec<Event>,
}

impl Supervisor {
    pub(crate) fn new(config: Arc<MachineConfig>, cluster: &Config) -> Self {
        let longest = PAUSE_MAX.min(cluster.recovery_timeout().percent(30));
        let keys = config.container.iter().flat_map(|container| &container.unenforced);
        let events = keys
            .map(|key| Event::Mark { name: format!("{NOT_SIMULATED}`{key}`"), is_reached: true })
            .collect();
        Self {
            lifecycle: config.container.clone().filter(|_| !config.is_client()).map(Lifecycle::new),
            config,
            timeout: cluster.timeout,
            pause_max: if cluster.faults.mix == FaultMix::Application {
                longest
            } else {
                Span::ZERO
            }
            .max(cluster.timeout),
            started: (0, 0),
            goal: Goal::Idle,
            was_ready: false,
            has_corrupt_file: false,
            facts: Facts::new(),
            held_at: BTreeSet::new(),
            has_failed: false,
            steps_done: 0,
            stage: Stage::Stopped,
            is_upgraded: false,
            tasks: BTreeMap::new(),
            stops: 0,
            wait_until: None,
            probes: 0,
            last_exit: None,
            equal_exits: 0,
            failure: None,
            events,
        }
    }

    pub(crate) fn has_reached(&self, goal: Goal) -> bool {
        if goal == Goal::Running { self.is_ready() } else { self.is_installed() }
    }

    fn is_installed(&self) -> bool {
        self.steps_done == self.config.setup.len()
    }

    /// Whether the services run, and meet all readiness conditions.
    pub fn is_ready(&self) -> bool {
        self.stage == Stage::Ready
    }

    /// Whether a program has ended after a file became corrupt. The machine waits for its repair.
    pub(crate) const fn has_given_up(&self) -> bool {
        self.has_corrupt_file && self.last_exit.is_some() && matches!(self.stage, Stage::Stopped)
    }

    pub(crate) const fn state(&self) -> &'static str {
        match self.stage {
            Stage::Stopped => "stopped",
            Stage::Started | Stage::Logged | Stage::Probed => "starting",
            Stage::Ready => "ready",
        }
    }

    pub(crate) fn deadline(&self) -> Option<u64> {
        let ports = self.lifecycle.as_ref().and_then(|lifecycle| lifecycle.deadline);
        self.tasks
            .values()
            .filter_map(|task| task.killed_at)
            .chain(self.wait_until)
            .chain(ports)
            .min()
    }

    /// The process group that runs for this purpose, if any.
    pub fn job(&self, purpose: Purpose) -> Option<Job> {
        self.tasks.iter().find(|(_, task)| task.purpose == purpose).map(|(job, _)| *job)
    }

    pub(crate) fn programs(&self) -> impl Iterator<Item = RunningProgram<'_>> {
        let reported = self.tasks.iter().filter(|(_, task)| task.purpose.is_reported());
        reported.map(|(job, Task { program, .. })| RunningProgram {
            id: job.0,
            name: &program.name,
            arguments: &program.command.arguments,
        })
    }

    /// Cuts the power. That ends all programs, and all faults of the disk.
    pub(crate) fn lose_power(&mut self, kernel: &mut Machine, seed: u64) {
        // The most important loss comes first, but a report shows the last events of a step.
        let losses = kernel.lose_power(seed).into_iter().rev();
        self.events.extend(losses.map(|loss| Event::Damaged(format!("finds that {loss}"))));
        set_disk(kernel, ORDINARY, DiskFailureMode::default());
        self.tasks.clear();
        self.facts.clear();
        (self.stage, self.stops, self.wait_until) = (Stage::Stopped, 0, None);
    }

    /// The machine has lost its files too, so the setup runs again.
    pub(crate) const fn lose_disk(&mut self) {
        self.steps_done = 0;
    }

    /// Starts whatever is due. Returns whether it has started a program.
    pub(crate) fn advance(&mut self, kernel: &mut Machine, now: u64) -> bool {
        self.wait_until.take_if(|time| *time <= now);
        self.end_grace_periods(kernel, now);
        if let Some(lifecycle) = &mut self.lifecycle {
            lifecycle.deadline.take_if(|time| *time <= now);
            if lifecycle.has_completed {
                (self.stage, self.was_ready) = (Stage::Ready, true);
            }
        }
        if self.goal == Goal::Idle || self.is_ready() || self.job(Purpose::Setup).is_some() {
            return false;
        }
        if let Some(step) = self.config.setup.get(self.steps_done).cloned() {
            return self.start(kernel, Purpose::Setup, step);
        }
        if self.goal < Goal::Running || self.stops > 0 || self.has_given_up() {
            return false;
        }
        let may_start = self.config.overlaps || self.job(Purpose::Stopping).is_none();
        if self.stage == Stage::Stopped && self.wait_until.is_none() && may_start {
            (self.stage, self.probes, self.started.0) = (Stage::Started, 0, now);
            self.wait_until = self.lifecycle.as_mut().and_then(|it| it.start(kernel, now));
            let mut has_started = false;
            let services = if self.is_upgraded { &self.config.upgrade } else { &self.config.run };
            for (place, program) in services.clone().into_iter().enumerate() {
                if self.job(Purpose::Service(place)).is_none() {
                    has_started |= self.start(kernel, Purpose::Service(place), program);
                }
            }
            return self.test_readiness(kernel) || has_started;
        }
        self.test_readiness(kernel)
    }

    fn end_grace_periods(&mut self, kernel: &mut Machine, now: u64) {
        let is_due = |_: &Job, task: &mut Task| task.killed_at.is_some_and(|time| time <= now);
        for (job, task) in self.tasks.extract_if(.., is_due) {
            kernel.kill(job);
            let name = &task.program.name;
            let limit = if task.purpose == Purpose::Probe { "timeout" } else { "grace period" };
            self.events.push(Event::Noted(format!("kills {name} after its {limit}")));
            self.wait_until = Some(now + AFTER_KILL.as_ns());
        }
    }

    /// Returns whether it has started a probe.
    fn test_readiness(&mut self, kernel: &mut Machine) -> bool {
        let ready = &self.config.ready;
        let must_speak = ready.log.is_some() || ready.handshake.is_some();
        let least = if must_speak { Stage::Logged } else { Stage::Started };
        if self.stage < least || !ready.ports.iter().all(|port| kernel.is_listening(*port)) {
            return false;
        }
        if self.lifecycle.as_mut().is_some_and(|it| !it.is_up(kernel) || it.config.is_one_shot) {
            return false;
        }
        if let Some(probe) = ready.probe.clone().filter(|_| self.stage < Stage::Probed) {
            let is_due = self.wait_until.is_none() && self.job(Purpose::Probe).is_none();
            return is_due && self.start(kernel, Purpose::Probe, probe);
        }
        (self.stage, self.was_ready, self.last_exit) = (Stage::Ready, true, None);
        self.tasks.values_mut().for_each(|task| task.tail.end_startup());
        self.events.push(Event::Ready);
        false
    }

    /// Starts a program. If that fails, it fails the run and returns false.
    pub fn start(&mut self, kernel: &mut Machine, purpose: Purpose, program: Arc<Program>) -> bool {
        match kernel.start(&program.command).map_err(|error| error.to_string()) {
            Ok(job) => {
                // Only an agent writes to a program. Others would wait for input in vain.
                let reads = self.config.is_client()
                    || self.config.ready.handshake.is_some()
                    || self.lifecycle.as_ref().is_some_and(|it| it.config.keeps_input);
                if !reads || purpose != Purpose::Service(0) {
                    kernel.close_input(job);
                }
                let has_policy = self.lifecycle.as_ref().is_some_and(Lifecycle::restarts);
                let may_exit = self.config.restarts || self.has_corrupt_file || has_policy;
                let is_judged = matches!(purpose, Purpose::Service(_)) && !self.has_corrupt_file;
                let panic =
                    (is_judged && !self.config.may_panic && !has_policy).then(Panic::default);
                if purpose.is_reported() {
                    self.events.push(Event::Started(program.name.clone()));
                }
                let lifecycle = self.lifecycle.as_ref().filter(|_| purpose == Purpose::Probe);
                let killed_at =
                    lifecycle.and_then(|it| it.probe_deadline(kernel.clocks().monotonic));
                let tail = Tail::default();
                let task = Task { purpose, program, tail, may_exit, panic, killed_at };
                self.tasks.insert(job, task);
                true
            }
            Err(error) => {
                let message =
                    format!("{} cannot start {}: {error}", self.config.name, program.name);
                let place = format!("{} on {}", program.name, self.config.group);
                self.halt(Event::violated(FindingKind::Panic, "starts", place, message));
                false
            }
        }
    }

    /// Kills all [attached](Purpose::Attached) commands.
    pub fn kill_attached(&mut self, kernel: &mut Machine) {
        for (job, task) in
            self.tasks.extract_if(.., |_, task| matches!(task.purpose, Purpose::Attached(_)))
        {
            kernel.kill(job);
            self.events.push(Event::Noted(format!("kills {}", task.program.name)));
        }
    }

    pub(crate) fn intervene(&mut self, kernel: &mut Machine, now: u64, what: Intervention) {
        match what {
            Intervention::Kill => {
                self.stops += 1;
                self.kill_services(kernel, now);
            }
            Intervention::Terminate | Intervention::Upgrade => {
                (self.stops, self.stage) = (self.stops + 1, Stage::Stopped);
                if what == Intervention::Upgrade && !self.config.upgrade.is_empty() {
                    self.is_upgraded = !(self.is_upgraded && self.config.rolls_back);
                }
                for (job, task) in &mut self.tasks {
                    if let Purpose::Service(_) = task.purpose {
                        task.purpose = Purpose::Stopping;
                        task.killed_at = self.config.grace.map(|grace| now + grace.as_ns());
                        match self.lifecycle.as_ref().map(|it| it.stop(kernel, *job)) {
                            None => kernel.signal(*job, SIGTERM),
                            Some(true) => {}
                            Some(false) => self.events.push(Event::Noted(format!(
                                "sees that {} ignores the signal, as process 1",
                                task.program.name
                            ))),
                        }
                    }
                }
            }
            // After a power loss, the services run already.
            Intervention::Start if self.stops == 0 => {}
            Intervention::Start => {
                self.stops -= 1;
                if self.config.grace.is_none() {
                    self.kill_services(kernel, now);
                }
            }
            // The node keeps the packets away.
            Intervention::Outage { .. } => kernel.reset_connections(),
            Intervention::EndOutage { .. } => {}
            Intervention::Stall { span, places: Some(group), .. } => {
                kernel.hold_at_call_sites(group, span.as_ns());
            }
            Intervention::Stall {
                after, span, at: Some(place), times, until_overtaken, ..
            } => {
                let hold = Hold { after, span: span.as_ns() };
                kernel.stall(Stall { place: intern(&place), hold, times, until_overtaken });
            }
            Intervention::Stall { after, span, .. } => {
                kernel.hold(Hold { after, span: span.as_ns() });
            }
            Intervention::Disk { percent, failure } => set_disk(kernel, percent, failure),
            Intervention::FailFlush => kernel.set_disk_fault(DiskFault::OneWriteError, true),
            Intervention::Decay { seed } => {
                let directory = if self.lifecycle.is_some() { "/" } else { "/data" };
                let Some(damage) = kernel.decay(directory, seed.into()) else { return };
                (self.has_corrupt_file, self.last_exit) = (true, None);
                self.excuse();
                self.events.push(Event::Damaged(format!("finds that {damage}")));
            }
        }
    }

    /// Kills the services. They start again at once, unless a fault keeps them stopped.
    pub fn kill_services(&mut self, kernel: &mut Machine, now: u64) {
        self.report_panics();
        self.kill_attached(kernel);
        self.tasks.retain(|job, task| {
            let ends = matches!(
                task.purpose,
                Purpose::Service(_)
                    | Purpose::Stopping
                    | Purpose::Probe
                    | Purpose::Script
                    | Purpose::Request
            );
            if ends {
                kernel.kill(*job);
            }
            if task.purpose == Purpose::Stopping {
                self.events.push(Event::Noted(format!("kills {}", task.program.name)));
            }
            !ends
        });
        (self.stage, self.wait_until) = (Stage::Stopped, Some(now + AFTER_KILL.as_ns()));
        self.forget_facts();
    }

    fn forget_facts(&mut self) {
        if !std::mem::take(&mut self.facts).is_empty() {
            self.events.push(Event::Shown("shows nothing any more".to_owned(), Facts::new()));
        }
    }

    /// The programs that run may exit and panic from now on.
    fn excuse(&mut self) {
        self.tasks.values_mut().for_each(|task| (task.may_exit, task.panic) = (true, None));
    }

    /// To stop is a proper reaction to an error of the disk.
    pub(crate) fn on_disk_errors(&mut self, errors: Vec<String>) {
        if !errors.is_empty() {
            self.excuse();
        }
        self.events
            .extend(errors.into_iter().map(|error| Event::Damaged(format!("sees that {error}"))));
    }

    pub(crate) fn on_hold(&mut self, thread: u32, at: HeldAt, nanoseconds: u64) {
        if let HeldAt::Place(place) = at {
            self.held_at.insert(place);
        }
        let span = format::seconds(Span::from_ns(nanoseconds));
        self.events.push(Event::Noted(format!("holds thread {thread} for {span} {at}")));
    }

    pub(crate) fn on_line(&mut self, now: u64, job: Job, line: String) {
        if let Some((name, value)) = line.strip_prefix(FACT).and_then(|it| it.split_once('=')) {
            let is_alive = self.tasks.contains_key(&job);
            if is_alive && self.facts.insert(name.into(), value.into()).as_deref() != Some(value) {
                self.events.push(Event::Shown(format!("shows {name}={value}"), self.facts.clone()));
            }
            return;
        } else if line == HARNESS_LINE {
            return;
        }
        let (config, task, mut has_panicked) =
            (Arc::clone(&self.config), self.tasks.get_mut(&job), false);
        let purpose = task.map(|task| {
            task.tail.push(now, &line);
            has_panicked = task.panic.as_mut().is_some_and(|panic| panic.push(&line));
            task.purpose
        });
        if has_panicked {
            return self.report_panics();
        }
        if purpose == Some(Purpose::Probe) || line.is_empty() {
            return;
        }
        let has =
            |pattern: &Option<regex::Regex>| pattern.as_ref().is_some_and(|it| it.is_match(&line));
        let is_service = matches!(purpose, Some(Purpose::Service(_)));
        if is_service && self.stage == Stage::Started && has(&config.ready.log) {
            self.stage = Stage::Logged;
        }
        let leads = (is_service && has(&config.leader)).then_some(Event::Leads);
        let forbidden =
            config.forbidden.iter().find(|it| !self.has_corrupt_file && it.is_match(&line));
        let violation = forbidden.map(|pattern| {
            let message =
                format!("{} logs a line that matches `{pattern}`:\n\n    {line}", config.name);
            let place = format!("`{pattern}` on {}", config.group);
            Event::violated(FindingKind::Safety, "no-forbidden-log", place, message)
        });
        self.events.push(Event::Logged(line));
        self.events.extend(leads.into_iter().chain(violation));
    }

    /// Fails the run if a program has begun to report a panic, even if its runtime has caught it.
    pub(crate) fn report_panics(&mut self) {
        let panic =
            |task: &mut Task| Some((Arc::clone(&task.program), task.panic.as_mut()?.take()?));
        if let Some((program, (place, text))) = self.tasks.values_mut().find_map(panic) {
            let message =
                format!("{} on {} panics at {place}:{text}", program.name, self.config.name);
            self.halt(Event::violated(FindingKind::Panic, "no-panic", place, message));
        }
    }

    /// The program has answered the handshake of its agent.
    pub const fn on_handshake(&mut self) {
        self.stage = Stage::Logged;
    }

    /// Judges the exit of a program. If an agent has started it, returns it for that agent instead.
    pub(crate) fn on_exit(
        &mut self,
        kernel: &mut Machine,
        now: u64,
        job: Job,
        exit: Exit,
    ) -> Option<Exited> {
        self.report_panics();
        let mut task = self.tasks.remove(&job)?;
        task.tail.end(now);
        if matches!(task.purpose, Purpose::Service(_) | Purpose::Stopping) {
            self.forget_facts();
            self.kill_attached(kernel);
        }
        let (how, is_success) = (exit_text(exit), exit == Exit::Code(0));
        if task.purpose.is_reported() {
            self.events.push(Event::Noted(format!("sees that {} {how}", task.program.name)));
        }
        // As in a container, nothing outlives the first process.
        kernel.kill(job);
        let cause = task.tail.cause().unwrap_or_default();
        let death = Death { program: &task.program.name, how, cause, tail: &task.tail };
        match task.purpose {
            Purpose::Setup if is_success => {
                self.steps_done += 1;
                kernel.sync();
            }
            Purpose::Probe if self.stage == Stage::Stopped => {}
            Purpose::Probe if is_success => self.stage = Stage::Probed,
            Purpose::Probe => {
                self.on_failed_probe(now);
                self.last_exit = Some((task, exit));
            }
            Purpose::Service(_)
                if !self.config.restarts
                    && self
                        .lifecycle
                        .as_mut()
                        .is_some_and(|it| it.exit(is_success, self.was_ready)) =>
            {
                self.events.push(Event::Ready);
            }
            Purpose::Service(_) if task.may_exit => {
                (self.stage, self.wait_until) =
                    (Stage::Stopped, Some(now + self.pause(now).as_ns()));
                if !is_success {
                    let failure = Some((exit, death.cause));
                    self.equal_exits =
                        if self.failure == failure { self.equal_exits + 1 } else { 1 };
                    self.failure = failure;
                }
                self.last_exit = Some((task, exit));
            }
            Purpose::Stopping if self.config.grace.is_some() => {
                self.wait_until = Some(now + AFTER_KILL.as_ns());
            }
            Purpose::Stopping | Purpose::Exec => {}
            Purpose::Main | Purpose::Script | Purpose::Request | Purpose::Attached(_) => {
                let Task { purpose, program, tail, .. } = task;
                return Some(Exited { purpose, program, exit, tail });
            }
            Purpose::Setup => self.fail(FindingKind::Panic, "setup", &death, ""),
            Purpose::Service(_) => {
                let hint = self.exit_hint(is_success);
                self.fail(FindingKind::Panic, "no-crash", &death, hint);
            }
        }
        None
    }

    /// Fails the run because an exit violates `property`. The report has the program's last lines.
    pub fn reject_exit(&mut self, property: &'static str, exited: &Exited) {
        let death = Death {
            program: &exited.program.name,
            how: exit_text(exited.exit),
            cause: exited.tail.cause().unwrap_or_default(),
            tail: &exited.tail,
        };
        self.fail(FindingKind::Safety, property, &death, "");
    }

    fn on_failed_probe(&mut self, now: u64) {
        self.probes += 1;
        self.wait_until = Some(now + self.timeout.percent(10 * self.probes).as_ns());
        let age = now.saturating_sub(self.started.0);
        if !self.was_ready && self.lifecycle.as_ref().is_some_and(|it| it.is_overdue(age)) {
            let name =
                format!("{NOT_SIMULATED}`retries`, which {} has exceeded", self.config.group);
            self.events.push(Event::Mark { name, is_reached: true });
        }
    }

    fn exit_hint(&self, is_success: bool) -> &'static str {
        if self.config.ready.handshake.is_some() {
            ""
        } else if let Some(hint) = self.lifecycle.as_ref().and_then(|it| it.exit_hint(is_success)) {
            hint
        } else if is_success {
            "\n\nA program must stay in the foreground. If it may exit, set `restart`."
        } else {
            "\n\nIf it exits on purpose, and relies on a supervisor, set `restart`."
        }
    }

    /// The time until a service that has just exited starts again.
    fn pause(&mut self, now: u64) -> Span {
        let (started, exits) = &mut self.started;
        *exits = if now.saturating_sub(*started) < CRASH_LOOP.as_ns() { *exits + 1 } else { 0 };
        self.timeout.times(1 << exits.saturating_sub(PROMPT_RESTARTS).min(16)).min(self.pause_max)
    }

    /// Any process of a job has died of a fault, or has aborted. Returns whether that ends the run.
    pub(crate) fn on_crash(
        &mut self,
        now: u64,
        job: Job,
        (program, has_parent): (&str, bool),
        signal: Signal,
        frames: &[String],
    ) -> bool {
        if has_parent && self.config.children_may_crash {
            let text = format!("sees that the child {program} dies of {signal}");
            self.events.push(Event::Noted(text));
            return false;
        }
        self.report_panics();
        let Some(mut task) = self.tasks.get(&job).cloned() else { return false };
        // Servers that rely on a restart often abort on purpose.
        let may_abort = task.may_exit && task.panic.is_none();
        if may_abort && signal == SIGABRT || task.purpose == Purpose::Exec || self.has_failed {
            return false;
        }
        task.tail.end(now);
        let file_name = |path: &str| path.rsplit('/').next().unwrap_or_default().to_owned();
        let core = format!("In the directory of the failure, `gdb {program} core` shows more.");
        let (program, command) = (file_name(program), &task.program.name);
        let is_command = program == *command
            || program == file_name(&task.program.command.arguments[0]) && !program.ends_with("sh");
        let death = Death {
            program: if is_command { command } else { &program },
            how: format!("dies of {signal}"),
            cause: task.tail.error().or_else(|| output::function(frames)).unwrap_or_default(),
            tail: &task.tail,
        };
        let frames: String = frames.iter().map(|frame| format!("\n    {frame}")).collect();
        let stack = format!("\n\nThe stack of {program}:\n{frames}\n\n{core}");
        self.fail(FindingKind::Panic, "no-crash", &death, &stack);
        true
    }

    fn fail(&mut self, kind: FindingKind, property: &'static str, death: &Death<'_>, more: &str) {
        let Death { program, how, cause, tail } = death;
        let place = format!("{program} on {} {how}: {cause}", self.config.group);
        let message = format!("{program} on {} {how}.{}{more}", self.config.name, tail.paragraph());
        let place = place.trim_end_matches([':', ' ']).to_owned();
        self.halt(Event::violated(kind, property, place, message));
    }

    /// Reports the end of the run, but not what follows from it. Nothing starts any more.
    fn halt(&mut self, violation: Event) {
        self.goal = Goal::Idle;
        if !std::mem::replace(&mut self.has_failed, true) {
            self.events.push(violation);
        }
    }

    /// Describes the running programs, and the last one that has exited.
    pub fn status_report(&self) -> StatusReport {
        let (name, mut error, mut text) = (&self.config.name, String::new(), String::new());
        for task in self.tasks.values().filter(|task| task.purpose != Purpose::Probe) {
            text += &format!("\n\n{} on {name} runs.{}", task.program.name, task.tail.paragraph());
        }
        if let Some((task, exit)) = &self.last_exit {
            let (program, how) = (&task.program.name, exit_text(*exit));
            text += &format!("\n\n{program} on {name} {how}.{}", task.tail.paragraph());
            error = task.tail.cause().map(|cause| format!(": {cause}")).unwrap_or_default();
        }
        StatusReport { signature: format!("{}{error}", self.config.group), details: text }
    }

    /// A paragraph about a port of `ready` to which other machines cannot connect, if there is one.
    pub(crate) fn unreachable(&self, kernel: &Machine) -> Option<String> {
        let port = self.config.ready.ports.iter().find(|port| kernel.is_loopback_only(**port))?;
        let (name, remedy) = (&self.config.name, "For other machines, it must listen on 0.0.0.0.");
        Some(format!("\n\nPort {port} of {name} is open only on loopback. {remedy}"))
    }

    /// The first condition of readiness that the machine does not meet.
    pub(crate) fn missing(&self, kernel: &Machine) -> String {
        let ready = &self.config.ready;
        let port = ready.ports.iter().find(|port| !kernel.is_listening(**port));
        match (self.stage, port, &ready.log) {
            _ if !self.is_installed() => "its setup has not ended".to_owned(),
            (Stage::Stopped, ..) => "its programs do not keep running".to_owned(),
            (_, Some(port), _) => format!("nothing listens on port {port}"),
            (Stage::Started, _, Some(pattern)) => format!("no line matches `{pattern}`"),
            _ if let Some(lifecycle) = &self.lifecycle => lifecycle.missing().to_owned(),
            _ => ready.handshake.unwrap_or("the command in `ready` does not succeed").to_owned(),
        }
    }
}

fn set_disk(kernel: &mut Machine, percent: u64, failure: DiskFailureMode) {
    kernel.set_disk_latency(u32::try_from(percent).unwrap_or(100));
    kernel.set_disk_fault(DiskFault::Hang, percent == HUNG);
    kernel.set_disk_fault(DiskFault::ReadError, failure.reads);
    kernel.set_disk_fault(DiskFault::WriteError, failure.writes == Some(WriteFault::Failed));
    kernel.set_disk_fault(DiskFault::Full, failure.writes == Some(WriteFault::Full));
}

pub(crate) fn exit_text(exit: Exit) -> String {
    match exit {
        Exit::Code(code) => format!("exits with code {code}"),
        Exit::Signal(signal) => format!("dies of {signal}"),
    }
}
