//! Brings a machine up: its setup steps in order, then its services, then the readiness conditions.
//!
//! The node calls [`Supervisor::advance`] in every step. After a kill or a power loss, the same
//! code starts the services again. Times are readings of the machine's monotonic clock.
//!
//! `lifecycle` is set for containers, and adds Docker's rules.

use std::sync::Arc;

use protosim_engine::run::{FindingKind, NOT_SIMULATED};
use protosim_kernel::{Job, Machine};

use super::{AFTER_KILL, CRASH_LOOP, Goal, Purpose, Stage, Supervisor, Task};
use crate::config::{Program, Restart};
use crate::machine::event::Event;
use crate::machine::lifecycle::{FinalCheck, Lifecycle};
use crate::machine::output::{Panic, Tail};
use crate::property_names::STARTS;

impl Supervisor {
    /// Starts whatever is due. Returns whether it has started a program.
    pub(crate) fn advance(&mut self, kernel: &mut Machine, now: u64) -> bool {
        if self.freezes() > 0 {
            return false;
        }
        self.wait_until.take_if(|time| *time <= now);
        self.kill_overdue(kernel, now);
        if self.advance_container(kernel, now) {
            return true;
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

        let may_start = if self.config.overlaps { !self.is_exiting() } else { !self.is_stopping() };
        if self.stage == Stage::Stopped && self.wait_until.is_none() && may_start {
            if let Some(delay) = self.backoff.postponement(now) {
                self.wait_until = Some(now + delay.as_ns());
                return false;
            }
            let has_started = self.start_services(kernel, now);
            return self.test_readiness(kernel) || has_started;
        }
        self.test_readiness(kernel)
    }

    /// Starts the services that are not running. Returns whether there were any.
    fn start_services(&mut self, kernel: &mut Machine, now: u64) -> bool {
        self.stage = Stage::Started;
        self.probes = 0;
        self.backoff.last_start = now;
        if let Some(lifecycle) = &mut self.lifecycle {
            if lifecycle.recreate(kernel) {
                let note = "is a new container, and has lost all changes outside its mounts";
                self.events.push(Event::Noted(note.to_owned()));
            }
            self.wait_until = lifecycle.start(kernel, now);
            if lifecycle.final_check == Some(FinalCheck::Stable) {
                self.wait_until = Some(now + CRASH_LOOP.as_ns());
            }
        }

        let mut has_started = false;
        let services = if self.is_upgraded { &self.config.upgrade } else { &self.config.run };
        for (index, program) in services.clone().into_iter().enumerate() {
            if self.job(Purpose::Service(index)).is_none() {
                has_started |= self.start(kernel, Purpose::Service(index), program);
            }
        }
        // A service that has kept running does not repeat its line when another one restarts.
        let mut running = self.tasks.values().filter(|task| task.purpose != Purpose::Stopping);
        if !self.awaits_ready_line && running.any(|task| task.has_logged_ready) {
            self.stage = Stage::Logged;
        }
        has_started
    }

    fn kill_overdue(&mut self, kernel: &mut Machine, now: u64) {
        let is_due = |_: &Job, task: &mut Task| task.killed_at.is_some_and(|time| time <= now);
        for (job, task) in Vec::from_iter(self.tasks.extract_if(.., is_due)) {
            kernel.kill(job);
            if task.purpose == Purpose::Probe && self.is_ready() {
                self.on_health_check(false);
                continue;
            }
            let name = &task.program.name;
            let limit = if task.purpose == Purpose::Probe { "timeout" } else { "grace period" };
            self.events.push(Event::Noted(format!("kills {name} after its {limit}")));
            self.wait_until = Some(now + AFTER_KILL.as_ns());
        }
    }

    /// Marks the machine as ready if it meets all conditions. Returns whether it has started a
    /// probe.
    fn test_readiness(&mut self, kernel: &mut Machine) -> bool {
        let ready = &self.config.ready;
        let needs_output = ready.log.is_some() || ready.handshake.is_some();
        let least = if needs_output { Stage::Logged } else { Stage::Started };
        if self.stage < least || !ready.ports.iter().all(|port| kernel.is_listening(*port)) {
            return false;
        }
        // A one-shot container becomes ready only by exiting.
        if let Some(lifecycle) = &mut self.lifecycle
            && (!lifecycle.is_up(kernel) || lifecycle.config.is_one_shot)
        {
            return false;
        }
        if self.stage < Stage::Probed
            && let Some(probe) = ready.probe.clone()
        {
            let is_due = self.wait_until.is_none() && self.job(Purpose::Probe).is_none();
            return is_due && self.start(kernel, Purpose::Probe, probe);
        }
        if let Some(lifecycle) = &mut self.lifecycle {
            if lifecycle.final_check == Some(FinalCheck::Stable) && self.wait_until.is_some() {
                return false;
            }
            lifecycle.final_check = None;
        }

        self.stage = Stage::Ready;
        self.was_ready = true;
        self.last_exit = None;
        for task in self.tasks.values_mut() {
            task.tail.end_startup();
        }
        self.events.push(Event::Ready);
        false
    }

    /// The program has answered the handshake of its agent.
    pub const fn on_handshake(&mut self) {
        self.stage = Stage::Logged;
    }

    /// Schedules the next probe, with a linear backoff.
    pub(super) fn on_failed_probe(&mut self, now: u64) {
        self.probes += 1;
        self.wait_until = Some(now + self.timeout.percent(10 * self.probes).as_ns());

        // Compose would give up here. The simulation keeps waiting, and says so.
        let age = now.saturating_sub(self.backoff.last_start);
        if !self.was_ready
            && self.lifecycle.as_ref().is_some_and(|lifecycle| lifecycle.is_overdue(age))
        {
            let name =
                format!("{NOT_SIMULATED}`retries`, which {} has exceeded", self.config.group);
            self.events.push(Event::Mark { name, is_reached: true });
        }
    }

    /// Starts a program. If that fails, it fails the run and returns false.
    pub fn start(&mut self, kernel: &mut Machine, purpose: Purpose, program: Arc<Program>) -> bool {
        self.spawn(kernel, purpose, program).is_some()
    }

    /// Like [`Self::start`], but returns the new job.
    pub(crate) fn spawn(
        &mut self,
        kernel: &mut Machine,
        purpose: Purpose,
        program: Arc<Program>,
    ) -> Option<Job> {
        let contained = self.contained(&program.command, purpose, kernel.hostname());
        let command = contained.as_ref().unwrap_or(&program.command);
        let job = match kernel.start(command) {
            Ok(job) => job,
            Err(error) => {
                let message =
                    format!("{} cannot start {}: {error}", self.config.name, program.name);
                let signature = format!("{} on {}", program.name, self.config.group);
                self.halt(Event::violated(FindingKind::Panic, STARTS, signature, message));
                return None;
            }
        };
        if purpose.is_reported() {
            self.events.push(Event::Started(program.name.clone()));
        }

        // Only an agent writes to a program. Any other reader of standard input would block
        // forever.
        let keeps_input = self.config.is_client()
            || self.config.is_mock
            || self.config.ready.handshake.is_some()
            || self.lifecycle.as_ref().is_some_and(|lifecycle| lifecycle.config.keeps_input);
        if !keeps_input || purpose != Purpose::Service(0) {
            kernel.close_input(job);
        }

        let has_restart_policy = self.config.restart == Restart::Never
            && self.lifecycle.as_ref().is_some_and(Lifecycle::restarts);
        let is_excused = self.has_corrupt_file || has_restart_policy;
        let must_not_panic =
            matches!(purpose, Purpose::Service(_)) && !self.config.may_panic && !is_excused;
        let killed_at = match &self.lifecycle {
            Some(lifecycle) if purpose == Purpose::Probe => {
                lifecycle.probe_deadline(kernel.clocks().monotonic)
            }
            _ => None,
        };
        let task = Task {
            purpose,
            program,
            tail: Tail::default(),
            has_logged_ready: false,
            may_exit: self.config.restart == Restart::Always || is_excused,
            panic: must_not_panic.then(Panic::default),
            killed_at,
        };
        self.tasks.insert(job, task);
        Some(job)
    }
}
