//! Starts and stops the programs of a machine, and judges how they end.

use std::collections::BTreeMap;

use protosim_engine::engine::disk::{HUNG, ORDINARY};
use protosim_engine::engine::{DiskFailureMode, Intervention, Span, WriteFault};
use protosim_engine::run::FindingKind;
use protosim_kernel::{DiskFault, Exit, Hold, Job, Machine, Signal};

use super::event::Event;
use super::oracle::Facts;
use super::output::{Panic, Tail};
use super::project::{Plan, Program, Project};

/// A program shows a fact with a line that has this prefix, and then `NAME=VALUE`.
pub(crate) const FACT: &str = "protosim: ";

/// The harness of Rust prints this before a test becomes a server or a client.
const HARNESS_LINE: &str = "running 1 test";

const SIGABRT: Signal = Signal(6);
const SIGTERM: Signal = Signal(15);

/// The time between a kill and the next start, in which the kernel frees ports and locks.
const AFTER_KILL: Span = Span::from_ms(1);

/// How far a machine gets by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Goal {
    Idle,
    /// The setup is done and durable.
    Installed,
    Running,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Setup,
    /// The program with this position in the key `run`.
    Service(usize),
    /// A service that was asked to stop.
    Stopping,
    Probe,
    Workload,
    /// The script of an operator. Faults may make it fail.
    Script,
    Check,
}

#[derive(Clone, Debug)]
struct Task {
    purpose: Purpose,
    program: &'static Program,
    tail: Tail,
    /// Whether the program may end by itself, and is then started again.
    may_exit: bool,
    /// The panic that it is reporting. `None` if it may panic.
    panic: Option<Panic>,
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

/// Times are readings of the machine's monotonic clock.
#[derive(Clone, Debug)]
pub(super) struct Supervisor {
    pub(super) plan: &'static Plan,
    pub(super) goal: Goal,
    /// Whether the machine has ever been ready.
    pub(super) was_ready: bool,
    /// Whether a file has become corrupt. The programs may then complain, and refuse to work.
    pub(super) has_decayed: bool,
    pub(super) facts: Facts,
    has_failed: bool,
    steps_done: usize,
    stage: Stage,
    services: &'static [Program],
    tasks: BTreeMap<Job, Task>,
    /// The number of faults that keep the services stopped.
    stops: u32,
    /// No service or probe starts before this time.
    wait_until: Option<u64>,
    probes: u64,
    /// The last probe or service that ended without being a failure.
    last_exit: Option<(Task, Exit)>,
    /// What has happened since the node last took this list.
    pub(super) events: Vec<Event>,
}

impl Supervisor {
    pub(super) fn new(plan: &'static Plan) -> Self {
        Self {
            plan,
            goal: Goal::Idle,
            was_ready: false,
            has_decayed: false,
            facts: Facts::new(),
            has_failed: false,
            steps_done: 0,
            stage: Stage::Stopped,
            services: &plan.run,
            tasks: BTreeMap::new(),
            stops: 0,
            wait_until: None,
            probes: 0,
            last_exit: None,
            events: Vec::new(),
        }
    }

    pub(super) fn is_installed(&self) -> bool {
        self.steps_done == self.plan.setup.len()
    }

    pub(super) fn is_ready(&self) -> bool {
        self.stage == Stage::Ready
    }

    /// Whether a program has ended after a file became corrupt. The machine waits for its repair.
    pub(super) const fn has_given_up(&self) -> bool {
        self.has_decayed && self.last_exit.is_some() && matches!(self.stage, Stage::Stopped)
    }

    pub(super) const fn state(&self) -> &'static str {
        match self.stage {
            Stage::Stopped => "stopped",
            Stage::Started | Stage::Logged | Stage::Probed => "starting",
            Stage::Ready => "ready",
        }
    }

    pub(super) const fn deadline(&self) -> Option<u64> {
        self.wait_until
    }

    pub(super) fn job(&self, purpose: Purpose) -> Option<Job> {
        self.tasks.iter().find(|(_, task)| task.purpose == purpose).map(|(job, _)| *job)
    }

    /// Cuts the power. That ends all programs, and all faults of the disk.
    pub(super) fn lose_power(&mut self, machine: &mut Machine, seed: u64) {
        // The most important loss comes first, but a report shows the last events of a step.
        let losses = machine.lose_power(seed).into_iter().rev();
        self.events.extend(losses.map(|loss| Event::Noted(format!("finds that {loss}"))));
        set_disk(machine, ORDINARY, DiskFailureMode::default());
        self.tasks.clear();
        self.facts.clear();
        (self.stage, self.stops, self.wait_until) = (Stage::Stopped, 0, None);
    }

    /// The machine has lost its files too, so the setup runs again.
    pub(super) const fn lose_disk(&mut self) {
        self.steps_done = 0;
    }

    /// Starts whatever is due. Returns whether it has started a program.
    pub(super) fn advance(&mut self, machine: &mut Machine, now: u64) -> bool {
        self.wait_until.take_if(|time| *time <= now);
        if self.goal == Goal::Idle || self.is_ready() || self.job(Purpose::Setup).is_some() {
            return false;
        }
        if let Some(step) = self.plan.setup.get(self.steps_done) {
            return self.start(machine, Purpose::Setup, step);
        }
        if self.goal < Goal::Running || self.stops > 0 || self.has_given_up() {
            return false;
        }
        if self.stage == Stage::Stopped && self.wait_until.is_none() {
            (self.stage, self.probes) = (Stage::Started, 0);
            let mut has_started = false;
            for (place, program) in self.services.iter().enumerate() {
                if self.job(Purpose::Service(place)).is_none() {
                    has_started |= self.start(machine, Purpose::Service(place), program);
                }
            }
            return self.test_readiness(machine) || has_started;
        }
        self.test_readiness(machine)
    }

    /// Returns whether it has started a probe.
    fn test_readiness(&mut self, machine: &mut Machine) -> bool {
        let ready = &self.plan.ready;
        let must_speak = ready.log.is_some() || ready.is_introduced;
        let least = if must_speak { Stage::Logged } else { Stage::Started };
        if self.stage < least || !ready.ports.iter().all(|port| machine.is_listening(*port)) {
            return false;
        }
        if let Some(probe) = ready.probe.as_ref().filter(|_| self.stage < Stage::Probed) {
            let is_due = self.wait_until.is_none() && self.job(Purpose::Probe).is_none();
            return is_due && self.start(machine, Purpose::Probe, probe);
        }
        (self.stage, self.was_ready, self.last_exit) = (Stage::Ready, true, None);
        self.events.push(Event::Ready);
        false
    }

    /// Returns whether the program has started.
    pub(super) fn start(
        &mut self,
        machine: &mut Machine,
        purpose: Purpose,
        program: &'static Program,
    ) -> bool {
        match machine.start(&program.command) {
            Ok(job) => {
                // Clients and Maelstrom's nodes read lines. Others would wait for input in vain.
                let reads = self.plan.kind == "client" || self.plan.ready.is_introduced;
                if !reads || purpose != Purpose::Service(0) {
                    machine.close_input(job);
                }
                let may_exit = self.plan.restarts || self.has_decayed;
                let is_judged = matches!(purpose, Purpose::Service(_)) && !self.has_decayed;
                let panic = (is_judged && !self.plan.may_panic).then(Panic::default);
                let task = Task { purpose, program, tail: Tail::default(), may_exit, panic };
                self.tasks.insert(job, task);
                if purpose != Purpose::Probe {
                    self.events.push(Event::Started(program.name.clone()));
                }
                true
            }
            Err(error) => {
                let message = format!("{} cannot start {}: {error}", self.plan.name, program.name);
                let place = format!("{} on {}", program.name, self.plan.kind);
                self.halt(Event::violated(FindingKind::Panic, "starts", place, message));
                false
            }
        }
    }

    pub(super) fn intervene(&mut self, machine: &mut Machine, now: u64, what: Intervention) {
        match what {
            Intervention::Kill => {
                self.stops += 1;
                self.kill_services(machine, now);
            }
            Intervention::Terminate | Intervention::Upgrade => {
                (self.stops, self.stage) = (self.stops + 1, Stage::Stopped);
                if what == Intervention::Upgrade && !self.plan.upgrade.is_empty() {
                    let Plan { run, upgrade, rolls_back, .. } = self.plan;
                    let returns = *rolls_back && std::ptr::eq(self.services, &upgrade[..]);
                    self.services = if returns { run } else { upgrade };
                }
                for (job, task) in &mut self.tasks {
                    if let Purpose::Service(_) = task.purpose {
                        task.purpose = Purpose::Stopping;
                        machine.signal(*job, SIGTERM);
                    }
                }
            }
            // After a power loss, the services run already.
            Intervention::Start if self.stops == 0 => {}
            Intervention::Start => {
                self.stops -= 1;
                self.kill_services(machine, now);
            }
            Intervention::Stall { span, places: Some(group), .. } => {
                machine.hold_at_places(group, span.as_ns());
            }
            Intervention::Stall { after, span, places: None } => {
                machine.hold(Hold { after, span: span.as_ns() });
            }
            Intervention::Disk { percent, failure } => set_disk(machine, percent, failure),
            Intervention::FailFlush => machine.set_disk_fault(DiskFault::OneWriteError, true),
            Intervention::Decay { seed } => {
                let Some(damage) = machine.decay("/data", seed.into()) else { return };
                (self.has_decayed, self.last_exit) = (true, None);
                self.excuse();
                self.events.push(Event::Noted(format!("finds that {damage}")));
            }
        }
    }

    /// Kills the services. They start again at once, unless a fault keeps them stopped.
    pub(super) fn kill_services(&mut self, machine: &mut Machine, now: u64) {
        self.report_panics();
        self.tasks.retain(|job, task| {
            let ends = matches!(
                task.purpose,
                Purpose::Service(_) | Purpose::Stopping | Purpose::Probe | Purpose::Script
            );
            if ends {
                machine.kill(*job);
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
    pub(super) fn on_disk_errors(&mut self, errors: Vec<String>) {
        if !errors.is_empty() {
            self.excuse();
        }
        self.events
            .extend(errors.into_iter().map(|error| Event::Noted(format!("sees that {error}"))));
    }

    pub(super) fn on_line(&mut self, job: Job, line: String) {
        if let Some((name, value)) = line.strip_prefix(FACT).and_then(|it| it.split_once('=')) {
            let is_alive = self.tasks.contains_key(&job);
            if is_alive && self.facts.insert(name.into(), value.into()).as_deref() != Some(value) {
                self.events.push(Event::Shown(format!("shows {name}={value}"), self.facts.clone()));
            }
            return;
        } else if line == HARNESS_LINE {
            return;
        }
        let (plan, task, mut has_panicked) = (self.plan, self.tasks.get_mut(&job), false);
        let purpose = task.map(|task| {
            task.tail.push(&line);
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
        if is_service && self.stage == Stage::Started && has(&plan.ready.log) {
            self.stage = Stage::Logged;
        }
        let leads = (is_service && has(&plan.leader)).then_some(Event::Leads);
        let forbidden = plan.forbidden.iter().find(|it| !self.has_decayed && it.is_match(&line));
        let violation = forbidden.map(|pattern| {
            let message =
                format!("{} logs a line that matches `{pattern}`:\n\n    {line}", plan.name);
            let place = format!("`{pattern}` on {}", plan.kind);
            Event::violated(FindingKind::Safety, "forbidden-log", place, message)
        });
        self.events.push(Event::Logged(line));
        self.events.extend(leads.into_iter().chain(violation));
    }

    /// Fails the run if a program has begun to report a panic, even if its runtime has caught it.
    pub(super) fn report_panics(&mut self) {
        let panic = |task: &mut Task| Some((task.program, task.panic.as_mut()?.take()?));
        if let Some((program, (place, text))) = self.tasks.values_mut().find_map(panic) {
            let message =
                format!("{} on {} panics at {place}:{text}", program.name, self.plan.name);
            self.halt(Event::violated(FindingKind::Panic, "no-panic", place, message));
        }
    }

    /// A node of Maelstrom has replied to its first messages.
    pub(super) fn on_introduced(&mut self) {
        self.stage = Stage::Logged;
    }

    pub(super) fn on_exit(&mut self, machine: &mut Machine, now: u64, job: Job, exit: Exit) {
        self.report_panics();
        let Some(task) = self.tasks.remove(&job) else { return };
        if matches!(task.purpose, Purpose::Service(_) | Purpose::Stopping) {
            self.forget_facts();
        }
        let (how, is_success) = (exit_text(exit), exit == Exit::Code(0));
        if task.purpose != Purpose::Probe {
            self.events.push(Event::Noted(format!("sees that {} {how}", task.program.name)));
        }
        // As in a container, nothing outlives the first process.
        machine.kill(job);
        let timeout = Project::get().timeout;
        match task.purpose {
            Purpose::Setup if is_success => {
                self.steps_done += 1;
                machine.sync();
            }
            Purpose::Probe if self.stage == Stage::Stopped => {}
            Purpose::Probe if is_success => self.stage = Stage::Probed,
            Purpose::Probe => {
                self.probes += 1;
                self.wait_until = Some(now + timeout.percent(10 * self.probes).as_ns());
                self.last_exit = Some((task, exit));
            }
            Purpose::Service(_) if task.may_exit => {
                (self.stage, self.wait_until) = (Stage::Stopped, Some(now + timeout.as_ns()));
                self.last_exit = Some((task, exit));
            }
            Purpose::Stopping | Purpose::Script => {}
            Purpose::Workload | Purpose::Check if is_success => {}
            Purpose::Setup => self.fail(FindingKind::Panic, "setup", &task, &how, ""),
            Purpose::Workload => self.fail(FindingKind::Safety, "workload", &task, &how, ""),
            Purpose::Check => self.fail(FindingKind::Safety, "check", &task, &how, ""),
            Purpose::Service(_) => {
                let hint = if self.plan.ready.is_introduced {
                    ""
                } else if is_success {
                    "\n\nA program must stay in the foreground. If it may exit, set `restart`."
                } else {
                    "\n\nIf it exits on purpose, and relies on a supervisor, set `restart`."
                };
                self.fail(FindingKind::Panic, "no-crash", &task, &how, hint);
            }
        }
    }

    /// Any process of a job has died of a fault, or has aborted.
    pub(super) fn on_crash(&mut self, job: Job, program: &str, signal: Signal, frames: &[String]) {
        self.report_panics();
        let Some(task) = self.tasks.get(&job).cloned() else { return };
        // Servers that rely on a restart often abort on purpose.
        if task.may_exit && task.panic.is_none() && signal == SIGABRT {
            return;
        }
        let frames: String = frames.iter().map(|frame| format!("\n    {frame}")).collect();
        let stack = format!("\n\nThe stack of {program}:\n{frames}");
        self.fail(FindingKind::Panic, "no-crash", &task, &format!("dies of {signal}"), &stack);
    }

    fn fail(
        &mut self,
        kind: FindingKind,
        property: &'static str,
        task: &Task,
        how: &str,
        more: &str,
    ) {
        let (Plan { name, kind: machines, .. }, program) = (self.plan, &task.program.name);
        let place = format!("{program} on {machines} {how}: {}", task.tail.signature());
        let message = format!("{program} on {name} {how}.{}{more}", task.tail.paragraph());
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

    /// What the machine is doing, for the report of a cluster that is stuck: the part of the
    /// signature, and the last lines of each program.
    pub(super) fn account(&self) -> (String, String) {
        let (name, mut error, mut text) = (&self.plan.name, String::new(), String::new());
        for task in self.tasks.values().filter(|task| task.purpose != Purpose::Probe) {
            text += &format!("\n\n{} on {name} runs.{}", task.program.name, task.tail.paragraph());
        }
        if let Some((task, exit)) = &self.last_exit {
            let (program, how) = (&task.program.name, exit_text(*exit));
            text += &format!("\n\n{program} on {name} {how}.{}", task.tail.paragraph());
            error = format!(": {}", task.tail.signature());
        }
        (format!("{}{error}", self.plan.kind), text)
    }

    /// A paragraph about a port of `ready` to which other machines cannot connect, if there is one.
    pub(super) fn unreachable(&self, machine: &Machine) -> Option<String> {
        let port = self.plan.ready.ports.iter().find(|port| machine.is_loopback_only(**port))?;
        let (name, remedy) = (&self.plan.name, "For other machines, it must listen on 0.0.0.0.");
        Some(format!("\n\nPort {port} of {name} is open only on loopback. {remedy}"))
    }

    /// The first condition of readiness that the machine does not meet.
    pub(super) fn missing(&self, machine: &Machine) -> String {
        let ready = &self.plan.ready;
        let port = ready.ports.iter().find(|port| !machine.is_listening(**port));
        match (self.stage, port, &ready.log) {
            _ if !self.is_installed() => "its setup does not end".to_owned(),
            (Stage::Stopped, ..) => "its programs do not keep running".to_owned(),
            (_, Some(port), _) => format!("nothing listens on port {port}"),
            (Stage::Started, _, Some(pattern)) => format!("no line matches `{pattern}`"),
            _ if ready.is_introduced => {
                "it has not flushed a reply to `init`, or to `topology`".to_owned()
            }
            _ => "the command in `ready` does not succeed".to_owned(),
        }
    }
}

fn set_disk(machine: &mut Machine, percent: u64, failure: DiskFailureMode) {
    machine.set_disk_latency(u32::try_from(percent).unwrap_or(100));
    machine.set_disk_fault(DiskFault::Hang, percent == HUNG);
    machine.set_disk_fault(DiskFault::ReadError, failure.reads);
    machine.set_disk_fault(DiskFault::WriteError, failure.writes == Some(WriteFault::Failed));
    machine.set_disk_fault(DiskFault::Full, failure.writes == Some(WriteFault::Full));
}

fn exit_text(exit: Exit) -> String {
    match exit {
        Exit::Code(code) => format!("exits with code {code}"),
        Exit::Signal(signal) => format!("dies of {signal}"),
    }
}
