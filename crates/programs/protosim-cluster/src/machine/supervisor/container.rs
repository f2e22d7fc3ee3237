//! The supervisor's part in the life of a container: its command's process ID and terminal, its
//! network, `docker pause`, and the health checks after its start.
//!
//! Times are readings of the machine's monotonic clock. Only servers have a `lifecycle`: a client's
//! container never stops.

use protosim_engine::run::NOT_SIMULATED;
use protosim_kernel::{Command, Job, Machine, PidNamespace, Stdio, Stream};

use super::{CRASH_LOOP, Goal, Purpose, Stage, Supervisor};
use crate::machine::event::Event;
use crate::machine::lifecycle::{FinalCheck, State};

impl Supervisor {
    fn has_command(&self) -> bool {
        self.tasks
            .values()
            .any(|task| matches!(task.purpose, Purpose::Service(_) | Purpose::Stopping))
    }

    pub(super) fn is_exiting(&self) -> bool {
        self.lifecycle.as_ref().is_some_and(|own| matches!(own.state, State::Exiting { .. }))
    }

    /// Whether a program uses its grace period, or a stopped container still has its addresses.
    pub fn is_stopping(&self) -> bool {
        self.job(Purpose::Stopping).is_some() || self.is_exiting()
    }

    /// Whether a container has its addresses and its names.
    pub(crate) fn has_network(&self, now: u64) -> bool {
        // A setup, a check or a debugging shell needs the network too.
        if !self.tasks.is_empty() {
            return true;
        }
        match self.lifecycle.as_ref().map(|lifecycle| lifecycle.state) {
            None => self.goal > Goal::Idle,
            Some(State::Running) => true,
            Some(State::Exiting { until }) => now < until,
            Some(State::Created | State::Exited) => false,
        }
    }

    /// A command with what the engine adds at its start. `None` outside of a container.
    pub(super) fn contained(
        &self,
        command: &Command,
        purpose: Purpose,
        hostname: &str,
    ) -> Option<Command> {
        let container = self.config.container.as_ref()?;
        let mut command = command.clone();
        set_default(&mut command, "HOSTNAME", hostname);

        let main = if self.config.is_client() { Purpose::Main } else { Purpose::Service(0) };
        if purpose == main && !self.has_command() {
            // Several programs would need a supervisor as process 1.
            let has_init = container.has_init || self.config.run.len() > 1;
            command.namespace =
                if has_init { PidNamespace::NewWithInit } else { PidNamespace::New };
        }
        // A suite has pipes, as with `docker compose run --no-TTY` in CI.
        if purpose != main || self.config.is_client() {
            return Some(command);
        }
        if container.has_tty {
            command.stdio = Stdio::Tty;
            set_default(&mut command, "TERM", "xterm");
        } else if !container.keeps_input {
            command.stdio = Stdio::NoInput;
        }
        Some(command)
    }

    /// Tells the user about a line that Docker's log might get much later, or never.
    pub(crate) fn report_unbuffered(&mut self, kernel: &Machine, job: Job, stream: Stream) {
        let Some(lifecycle) = &mut self.lifecycle else { return };
        if stream != Stream::Stdout
            || !lifecycle.config.unbuffers_python
            || lifecycle.has_reported_python
        {
            return;
        }
        let is_service =
            self.tasks.get(&job).is_some_and(|task| task.purpose == Purpose::Service(0));
        if is_service && kernel.last_program().is_some_and(|path| path.contains("/python")) {
            lifecycle.has_reported_python = true;
            let name = format!("{NOT_SIMULATED}buffered output (PYTHONUNBUFFERED is set)");
            self.events.push(Event::Mark { name, is_reached: true });
        }
    }

    /// Follows the state of the command, and repeats the health check. Returns whether it has
    /// started one.
    pub(super) fn advance_container(&mut self, kernel: &mut Machine, now: u64) -> bool {
        let has_command = self.has_command();
        let is_checking = self.job(Purpose::Probe).is_some();
        let Some(lifecycle) = &mut self.lifecycle else { return false };
        lifecycle.advance(now, has_command);
        if lifecycle.has_completed {
            self.stage = Stage::Ready;
            self.was_ready = true;
        }
        if !has_command {
            lifecycle.next_check = None;
            self.kill_probe(kernel);
            return false;
        }

        // The checks of a dependency can cost more than the test, and nothing acts on their result.
        let interval = lifecycle.config.health.interval;
        if self.stage != Stage::Ready || is_checking || interval.is_zero() || self.config.is_trusted
        {
            lifecycle.next_check = None;
            return false;
        }
        if now < *lifecycle.next_check.get_or_insert_with(|| now.saturating_add(interval.as_ns())) {
            return false;
        }
        lifecycle.next_check = None;
        self.config
            .ready
            .probe
            .clone()
            .is_some_and(|probe| self.start(kernel, Purpose::Probe, probe))
    }

    fn kill_probe(&mut self, kernel: &mut Machine) {
        if let Some(job) = self.job(Purpose::Probe) {
            self.tasks.remove(&job);
            kernel.kill(job);
        }
    }

    /// Counts a periodic health check. As in Docker, an unhealthy container just keeps running.
    pub(super) fn on_health_check(&mut self, has_passed: bool) {
        let Some(lifecycle) = &mut self.lifecycle else { return };
        let retries = lifecycle.config.health.retries;
        if has_passed {
            if std::mem::take(&mut lifecycle.failed_checks) >= retries {
                self.events.push(Event::Noted("is healthy again".to_owned()));
            }
            return;
        }
        lifecycle.failed_checks += 1;
        if lifecycle.failed_checks == retries {
            self.events.push(Event::Noted("becomes unhealthy".to_owned()));
        }
    }

    /// Makes a container become ready once more, if it has a health check or has just failed.
    pub(crate) fn begin_final_check(&mut self, kernel: &mut Machine, now: u64) {
        let Some(lifecycle) = &mut self.lifecycle else { return };
        if lifecycle.has_completed || self.config.is_trusted {
            return;
        }
        let stable_at = self.backoff.last_start + CRASH_LOOP.as_ns();
        if lifecycle.has_failed && (self.stage == Stage::Stopped || now < stable_at) {
            lifecycle.final_check = Some(FinalCheck::Stable);
            if self.stage != Stage::Stopped {
                self.wait_until = Some(stable_at);
            }
        } else if lifecycle.config.health.interval.is_zero() {
            return;
        } else {
            lifecycle.final_check = Some(FinalCheck::Healthy);
        }
        self.stage = self.stage.min(Stage::Logged);
        self.probes = 0;
        self.kill_probe(kernel);
    }

    pub(crate) fn is_in_final_check(&self) -> bool {
        self.lifecycle.as_ref().is_some_and(|lifecycle| lifecycle.final_check.is_some())
    }

    /// The number of faults that keep the container paused.
    pub(super) fn freezes(&self) -> u32 {
        self.lifecycle.as_ref().map_or(0, |lifecycle| lifecycle.freezes)
    }

    pub(super) const fn set_freezes(&mut self, kernel: &mut Machine, count: u32) {
        if let Some(lifecycle) = &mut self.lifecycle {
            lifecycle.freezes = count;
            kernel.set_frozen(count > 0);
        }
    }

    /// `docker pause`, which has no effect on a container that is stopped or stopping.
    pub(super) fn freeze(&mut self, kernel: &mut Machine) {
        if self.job(Purpose::Service(0)).is_some() {
            self.kill_probe(kernel);
            self.set_freezes(kernel, self.freezes() + 1);
        }
    }

    /// An operator's stop ends a pause, and resets the count of the restart policy.
    pub(super) const fn on_manual_stop(&mut self, kernel: &mut Machine) {
        self.set_freezes(kernel, 0);
        if let Some(lifecycle) = &mut self.lifecycle {
            lifecycle.failures = 0;
            self.backoff.reset();
        }
    }
}

fn set_default(command: &mut Command, variable: &str, value: &str) {
    if command.environment.iter().all(|(name, _)| name != variable) {
        command.environment.push((variable.to_owned(), value.to_owned()));
    }
}
