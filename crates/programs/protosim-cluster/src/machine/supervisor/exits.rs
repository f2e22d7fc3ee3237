//! Decides what follows when a program exits or crashes: the next step, a restart, or a failed run.
//!
//! Times are readings of the machine's monotonic clock.
//!
//! The decision depends on why the program was started, its `Purpose`. A *service* should keep
//! running, and a *probe* tests readiness. A program that an agent has started is handed back to
//! that agent.

use std::sync::Arc;

use protosim_engine::engine::Span;
use protosim_engine::run::{Description, FindingKind, Part};
use protosim_kernel::{Exit, Job, Machine, Signal};

use super::{AFTER_KILL, CRASH_LOOP, Goal, Purpose, ServiceFailure, Stage, Supervisor, Task};
use crate::config::{Program, Restart};
use crate::machine::event::Event;
use crate::machine::output::{self, Tail};
use crate::property_names::{NO_CRASH, SETUP, is_shallow};

const SIGABRT: Signal = Signal(6);
const SIGKILL: Signal = Signal(9);

/// A process that has died of a fault, or has aborted.
pub(crate) struct Crash {
    pub(crate) job: Job,
    /// The path of the process's executable.
    pub(crate) program: String,
    pub(crate) has_parent: bool,
    pub(crate) signal: Signal,
    pub(crate) backtrace: Vec<String>,
}

/// A program that an agent has started, after its exit.
#[derive(Debug)]
pub struct Exited {
    /// What the program was started as.
    pub purpose: Purpose,
    /// The program's command.
    pub program: Arc<Program>,
    /// How the program has ended.
    pub exit: Exit,
    tail: Tail,
}

impl Exited {
    /// The end of its output, indented.
    pub fn last_lines(&self) -> String {
        Part::log(self.tail.excerpt()).to_string()
    }

    /// Whether the program has exited with 0.
    pub fn is_success(&self) -> bool {
        self.exit == Exit::Code(0)
    }
}

/// The end of a process that violates a property.
struct Death<'a> {
    program: &'a str,
    how: String,
    /// The fatal line or the function, without what differs from run to run. It may be empty.
    cause: String,
    tail: &'a Tail,
}

impl Supervisor {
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
        let how = exit_text(exit);
        let is_success = exit == Exit::Code(0);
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
            // The services that it has probed are gone.
            Purpose::Probe if self.stage == Stage::Stopped => {}
            Purpose::Probe if self.is_ready() => self.on_health_check(is_success),
            Purpose::Probe if is_success => self.stage = Stage::Probed,
            Purpose::Probe => {
                self.on_failed_probe(now);
                self.last_exit = Some((task, exit));
            }
            Purpose::Service(_) if self.completes_container(is_success) => {
                self.events.push(Event::Ready);
            }
            Purpose::Service(_) => {
                self.on_service_exit(now, &task, exit, &death);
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
            Purpose::Setup => self.fail(FindingKind::Panic, SETUP, &death, Vec::new()),
        }
        None
    }

    /// Plans the next start of a service. Its exit is a violation unless a restart policy covers it.
    fn on_service_exit(&mut self, now: u64, task: &Task, exit: Exit, death: &Death<'_>) {
        let is_success = exit == Exit::Code(0);
        let delay = match self.restart_delay(now, task, is_success) {
            Ok(delay) => {
                self.was_excused |= self.is_catching_up();
                self.count_excused_exit(now, exit);
                delay
            }
            Err(hint) => {
                self.fail(FindingKind::Panic, NO_CRASH, death, vec![Part::prose(hint)]);
                if self.has_failed {
                    return;
                }
                CRASH_LOOP
            }
        };
        self.awaits_ready_line |= task.has_logged_ready;
        let stage = std::mem::replace(&mut self.stage, Stage::Stopped);
        self.wait_until = Some(now + delay.as_ns());
        if !is_success {
            // Fewer restarts would save the service from the limit of its init system.
            if self.start_limit.is_none() {
                self.backoff.on_failure(now, stage);
            }
            self.count_failure(ServiceFailure { exit, cause: death.cause.clone() });
        }
    }

    /// The time until a service that has exited starts again, or a hint about why it does not.
    fn restart_delay(
        &mut self,
        now: u64,
        task: &Task,
        is_success: bool,
    ) -> Result<Span, &'static str> {
        let started = self.backoff.last_start;
        let is_retried =
            self.start_limit.as_ref().is_some_and(|limit| limit.retries_any_exit(started, now));
        if !self.may_restart(task, is_success) && !is_retried && !self.is_catching_up() {
            return Err(self.exit_hint(is_success, now));
        }
        match &mut self.start_limit {
            Some(limit) => limit.on_exit(started, now),
            None => Ok(self.backoff.on_exit(now)),
        }
    }

    fn may_restart(&self, task: &Task, is_success: bool) -> bool {
        task.may_exit || !is_success && matches!(self.config.restart, Restart::OnFailure(_))
    }

    /// Tells the container, if there is one, that its command has exited. Returns whether it is
    /// done.
    fn completes_container(&mut self, is_success: bool) -> bool {
        // The key `restart` overrides the container's own policy.
        if self.config.restart == Restart::Always || self.is_catching_up() {
            return false;
        }
        self.lifecycle.as_mut().is_some_and(|lifecycle| lifecycle.exit(is_success, self.was_ready))
    }

    fn count_excused_exit(&mut self, now: u64, exit: Exit) {
        let mut how = match exit {
            Exit::Code(code) => format!("with code {code}"),
            // Only a fault sends it.
            Exit::Signal(SIGKILL) => return,
            Exit::Signal(signal) => format!("with {signal}"),
        };
        let recent = now.saturating_sub(self.timeout.as_ns())..=now;
        if self.last_reset.is_some_and(|time| recent.contains(&time)) {
            how += ", after a reset";
        }
        *self.excused_exits.entry(how).or_default() += 1;
    }

    fn count_failure(&mut self, failure: ServiceFailure) {
        let is_repeated = self.failure.as_ref() == Some(&failure);
        self.equal_exits = if is_repeated { self.equal_exits + 1 } else { 1 };
        self.failure = Some(failure);
    }

    /// Fails the run because an exit violates `property`. The report has the program's last lines.
    pub fn reject_exit(&mut self, property: &'static str, exited: &Exited) {
        let death = Death {
            program: &exited.program.name,
            how: exit_text(exited.exit),
            cause: exited.tail.cause().unwrap_or_default(),
            tail: &exited.tail,
        };
        self.fail(FindingKind::Safety, property, &death, Vec::new());
    }

    fn exit_hint(&self, is_success: bool, now: u64) -> &'static str {
        let is_early = now < self.backoff.last_start + CRASH_LOOP.as_ns();
        if self.config.ready.handshake.is_some() {
            ""
        } else if let Restart::OnFailure(_) = self.config.restart {
            "With this `restart` policy, a program that exits with 0 stays down."
        } else if let Some(hint) =
            self.lifecycle.as_ref().and_then(|lifecycle| lifecycle.exit_hint(is_success, is_early))
        {
            hint
        } else if is_success {
            "A program must stay in the foreground. If it may exit, set `restart`."
        } else if self.was_ready && !self.is_ready() {
            "It started before, but fails to start again. If another attempt would succeed, \
             set `restart`."
        } else {
            "If it exits on purpose, and relies on a supervisor, set `restart`."
        }
    }

    /// Judges the crash of any process of a job. Returns whether it is a violation.
    pub(crate) fn on_crash(&mut self, now: u64, crash: Crash) -> bool {
        let Crash { job, program, has_parent, signal, backtrace } = crash;
        if has_parent && self.config.children_may_crash {
            let text = format!("has a child process, {program}, that is killed by {signal}");
            self.events.push(Event::Noted(text));
            return false;
        }
        self.report_panics();
        let Some(mut task) = self.tasks.get(&job).cloned() else { return false };
        // A watchdog often aborts a process that has missed its heartbeats.
        if signal == SIGABRT && self.is_catching_up() {
            self.was_excused = true;
            return false;
        }
        // Servers that rely on a restart often abort on purpose.
        let may_abort = self.may_restart(&task, false) && task.panic.is_none();
        if may_abort && signal == SIGABRT || task.purpose == Purpose::Exec || self.has_failed {
            return false;
        }
        task.tail.end(now);

        let file_name = |path: &str| path.rsplit('/').next().unwrap_or_default().to_owned();
        let core = if self.config.secrets.is_empty() {
            format!("To debug it, run `gdb {program} core` in the failure's directory.")
        } else {
            format!(
                "There is no core dump, because it could contain secrets. To debug the crash, \
                 replay it with `--at violation --gdb {}`.",
                self.config.name
            )
        };
        let program = file_name(&program);
        // Prefer the configured name, such as that of a script, to that of its interpreter.
        let command = &task.program.name;
        let is_command = program == *command
            || program == file_name(&task.program.command.arguments[0]) && !program.ends_with("sh");
        let death = Death {
            program: if is_command { command } else { &program },
            how: format!("is killed by {signal}"),
            cause: task.tail.error().or_else(|| output::function(&backtrace)).unwrap_or_default(),
            tail: &task.tail,
        };
        let stack = Part::Stack { title: format!("Stack trace of {program}:"), frames: backtrace };
        self.fail(FindingKind::Panic, NO_CRASH, &death, vec![stack, Part::prose(core)]);
        // If the run goes on, the exit that follows is no second failure.
        if let Some(task) = self.tasks.get_mut(&job) {
            task.may_exit = true;
        }
        true
    }

    fn fail(
        &mut self,
        kind: FindingKind,
        property: &'static str,
        death: &Death<'_>,
        more: Vec<Part>,
    ) {
        let Death { program, how, cause, tail } = death;
        let (group, machine) = (&self.config.group, &self.config.name);
        // Machines are often named after their program.
        let program = if *program == group.as_str() { "the program" } else { *program };
        let signature = format!("{program} on {group} {how}: {cause}");
        let mut message = Description::new(format!("{program} on {machine} {how}."));
        message.push(Part::log(tail.excerpt()));
        message.extend(more);
        let signature = signature.trim_end_matches([':', ' ']).to_owned();
        self.halt(Event::violated(kind, property, signature, message));
    }

    /// Reports a violation, and starts nothing more. Later ones would only be its consequences.
    /// But a run that looks deeper goes on after a shallow one.
    pub(super) fn halt(&mut self, violation: Event) {
        if self.looks_deeper
            && matches!(&violation, Event::Violated(violation) if is_shallow(violation.property))
        {
            self.events.push(violation);
            return;
        }
        self.goal = Goal::Idle;
        if !std::mem::replace(&mut self.has_failed, true) {
            self.events.push(violation);
        }
    }
}

pub(crate) fn exit_text(exit: Exit) -> String {
    match exit {
        Exit::Code(code) => format!("exits with code {code}"),
        Exit::Signal(signal) => format!("is killed by {signal}"),
    }
}
