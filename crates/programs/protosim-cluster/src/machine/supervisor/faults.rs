//! Applies faults to the programs and the disk of one machine: signals, power losses, stalled
//! threads and disk errors. Times are readings of the machine's monotonic clock.
//!
//! The engine turns the start and the end of a fault into an `Intervention` for each target. Faults
//! can overlap, so `stops` counts those that keep the *services*, the long-running programs, down.

use protosim_engine::engine::disk::HUNG;
use protosim_engine::engine::{DiskFailureMode, Intervention, Span, WriteFault};
use protosim_engine::format;
use protosim_engine::run::intern;
use protosim_kernel::{DiskFault, HeldAt, Hold, Machine, Signal, Stall, Strategy};

use super::{AFTER_KILL, Purpose, Stage, Supervisor};
use crate::config::FaultKind;
use crate::machine::event::Event;

const SIGTERM: Signal = Signal(15);

impl Supervisor {
    /// Begins or ends a fault. Each fault that stops the services ends with `Intervention::Start`.
    pub(crate) fn intervene(&mut self, kernel: &mut Machine, now: u64, what: Intervention) {
        match what {
            Intervention::Kill => {
                self.stops += 1;
                self.on_manual_stop(kernel);
                self.kill_services(kernel, now);
            }
            Intervention::KillProcess { nth } => self.kill_process(kernel, now, nth),
            Intervention::EndKillProcess => self.replace_killed_process(kernel, now),
            Intervention::Terminate => self.terminate_services(kernel, now),
            Intervention::Upgrade => {
                if !self.config.upgrade.is_empty() {
                    self.is_upgraded = !(self.is_upgraded && self.config.rolls_back);
                }
                self.terminate_services(kernel, now);
            }
            Intervention::Recreate => {
                if let Some(lifecycle) = &mut self.lifecycle {
                    lifecycle.is_outdated = true;
                }
                self.terminate_services(kernel, now);
            }
            Intervention::Freeze => self.freeze(kernel),
            Intervention::Thaw => self.set_freezes(kernel, self.freezes().saturating_sub(1)),
            // After a power loss, the services run already.
            Intervention::Start if self.stops == 0 => {}
            Intervention::Start => {
                self.stops -= 1;
                // Without a grace period, the old programs have until the end of the fault.
                if self.config.grace.is_none() {
                    self.kill_services(kernel, now);
                }
            }
            // The node keeps the packets away.
            Intervention::Outage { silent: false } => kernel.reset_connections(),
            Intervention::Outage { silent: true } => leave_half_open(kernel),
            Intervention::EndOutage { .. }
            | Intervention::SkipTime
            | Intervention::DropIdle { .. } => {}
            Intervention::Stall { span, places: Some(group), .. } => {
                kernel.hold_at_call_sites(group, span.as_ns());
            }
            Intervention::Stall {
                after,
                span,
                at: Some(place),
                times,
                until_overtaken,
                all_threads,
                ..
            } => {
                let hold = Hold { after, span: span.as_ns() };
                kernel.stall(Stall {
                    place: intern(&place),
                    hold,
                    times,
                    until_overtaken,
                    all_threads,
                });
            }
            Intervention::Stall { after, span, .. } => {
                kernel.hold(Hold { after, span: span.as_ns() });
            }
            Intervention::Schedule { points, random_walk } => {
                let strategy =
                    if random_walk { Strategy::RandomWalk } else { Strategy::Priorities };
                kernel.schedule(&points, strategy);
            }
            Intervention::Disk { percent, failure } => set_disk(kernel, percent, failure),
            Intervention::FailFlush => kernel.set_disk_fault(DiskFault::OneWriteError, true),
            Intervention::Decay { seed } => self.corrupt_file(kernel, seed),
        }
    }

    fn corrupt_file(&mut self, kernel: &mut Machine, seed: u32) {
        let directory = if self.lifecycle.is_some() { "/" } else { "/data" };
        let Some(damage) = kernel.decay(directory, seed.into()) else { return };
        self.has_corrupt_file = true;
        self.encountered.push(FaultKind::BitRot);
        // Only an exit from now on means that the program has given up.
        self.last_exit = None;
        self.allow_exits();
        self.events.push(Event::Damaged(format!("finds that {damage}")));
    }

    /// Asks the services to stop, and keeps them from starting again.
    fn terminate_services(&mut self, kernel: &mut Machine, now: u64) {
        self.stops += 1;
        self.stage = Stage::Stopped;
        self.on_manual_stop(kernel);
        for (job, task) in &mut self.tasks {
            if !matches!(task.purpose, Purpose::Service(_)) {
                continue;
            }
            task.purpose = Purpose::Stopping;
            task.killed_at = self.config.grace.map(|grace| now + grace.as_ns());

            let signal = self.lifecycle.as_ref().map_or(SIGTERM, |own| own.config.stop_signal);
            let is_ignored = kernel.ignores_as_init(*job, signal);
            if self.config.is_trusted && (is_ignored || self.lifecycle.is_none()) {
                // A dependency stops in good order even if a container's shell wraps it. Without an
                // image that names the right signal, all its processes get one, as under systemd.
                kernel.signal_all(*job, signal);
            } else if !is_ignored {
                kernel.signal(*job, signal);
            } else {
                let name = &task.program.name;
                let note = format!("sees that {name} ignores the signal, as process 1");
                self.events.push(Event::Noted(note));
            }
        }
    }

    /// Cuts the power. That ends all programs. The faults of the disk last.
    pub(crate) fn lose_power(&mut self, kernel: &mut Machine, seed: u64) {
        // The most important loss comes first, but a report shows the last events of a step.
        let losses = kernel.lose_power(seed).into_iter().rev();
        self.events.extend(losses.map(Event::Lost));
        self.tasks.clear();
        self.unsupervised = None;
        self.facts.clear();
        self.stage = Stage::Stopped;
        self.stops = 0;
        self.catches_up_until = None;
        self.wait_until = None;
        self.start_limit = self.config.init_system.map(super::StartLimit::new);
        self.on_manual_stop(kernel);
        if let Some(lifecycle) = &mut self.lifecycle {
            lifecycle.lose_power();
        }
    }

    /// The machine has lost its files too, so the setup runs again.
    pub(crate) const fn lose_disk(&mut self) {
        self.steps_done = 0;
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
        self.stage = Stage::Stopped;
        self.wait_until = Some(now + AFTER_KILL.as_ns());
        self.forget_facts();
    }

    /// Ends the main program without a trace, because its agent has seen all that it needs.
    pub fn dismiss_main(&mut self, kernel: &mut Machine) {
        for (job, _) in self.tasks.extract_if(.., |_, task| task.purpose == Purpose::Main) {
            kernel.kill(job);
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

    /// The programs that run may exit and panic from now on.
    pub(crate) fn allow_exits(&mut self) {
        for task in self.tasks.values_mut() {
            task.may_exit = true;
            task.panic = None;
        }
    }

    /// Reports the disk errors that programs have seen. Exiting is a correct reaction to them.
    pub(crate) fn on_disk_errors(&mut self, errors: Vec<String>) {
        if !errors.is_empty() {
            self.encountered.push(FaultKind::Disk);
            self.has_seen_disk_error = true;
            self.allow_exits();
        }
        self.events
            .extend(errors.into_iter().map(|error| Event::Damaged(format!("sees that {error}"))));
    }

    /// A stall has suspended a thread.
    pub(crate) fn on_hold(&mut self, thread: u32, at: HeldAt, nanoseconds: u64) {
        self.encountered.push(FaultKind::Stall);
        if let HeldAt::Place(place) = at {
            self.held_at.insert(place);
        }
        let span = format::seconds(Span::from_ns(nanoseconds));
        self.events.push(Event::Noted(format!("holds thread {thread} for {span} {at}")));
    }
}

/// Forgets all connections. A peer whose data is not acknowledged would send it again, and then get
/// a reset.
fn leave_half_open(kernel: &mut Machine) {
    kernel.acknowledge_connections();
    kernel.reset_connections();
}

/// `percent` is the disk's latency relative to the usual one.
fn set_disk(kernel: &mut Machine, percent: u64, failure: DiskFailureMode) {
    kernel.set_disk_latency(u32::try_from(percent).unwrap_or(100));
    kernel.set_disk_fault(DiskFault::Hang, percent == HUNG);
    kernel.set_disk_fault(DiskFault::ReadError, failure.reads);
    kernel.set_disk_fault(DiskFault::WriteError, failure.writes == Some(WriteFault::Failed));
    let is_full = failure.writes == Some(WriteFault::Full);
    kernel.limit_disk_space(is_full.then_some(failure.free.into()));
}
