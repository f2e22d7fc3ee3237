//! Applies faults to the programs and the disk of one machine: signals, power losses, stalled threads
//! and disk errors. Times are readings of the machine's monotonic clock.

use protosim_engine::engine::disk::{HUNG, ORDINARY};
use protosim_engine::engine::{DiskFailureMode, Intervention, Span, WriteFault};
use protosim_engine::format;
use protosim_engine::run::intern;
use protosim_kernel::{DiskFault, HeldAt, Hold, Machine, Signal, Stall};

use super::{AFTER_KILL, Purpose, Stage, Supervisor};
use crate::machine::event::Event;

const SIGTERM: Signal = Signal(15);

impl Supervisor {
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
}

fn set_disk(kernel: &mut Machine, percent: u64, failure: DiskFailureMode) {
    kernel.set_disk_latency(u32::try_from(percent).unwrap_or(100));
    kernel.set_disk_fault(DiskFault::Hang, percent == HUNG);
    kernel.set_disk_fault(DiskFault::ReadError, failure.reads);
    kernel.set_disk_fault(DiskFault::WriteError, failure.writes == Some(WriteFault::Failed));
    kernel.set_disk_fault(DiskFault::Full, failure.writes == Some(WriteFault::Full));
}
