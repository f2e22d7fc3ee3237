//! Dispatches what the simulated kernel reports during a step: to the supervisor, to the agents of
//! workloads, or as an event to the trace.
//!
//! The supervisor is the machine's init system, and an agent is a workload's code on this machine.
//! The output of `exec_job`, a check or a command of the user, is kept for its caller instead of
//! being logged.
//!
//! Output is parsed before its secrets are redacted: a variable may have a value such as `WARNING`.

use protosim_engine::engine::Span;
use protosim_engine::format;
use protosim_engine::run::NOT_SIMULATED;
use protosim_kernel::{self as kernel, NetworkFaultKind, Packet, Stream};

use super::Node;
use crate::config::{FaultKind, address};
use crate::machine::agent::Machine;
use crate::machine::assertions;
use crate::machine::event::Event;
use crate::machine::sanitizer::Report;
use crate::machine::supervisor::Crash;

impl Node {
    /// Handles a kernel event. A packet is returned, for the caller to send.
    pub(super) fn on_event(&mut self, event: kernel::Event) -> Option<Packet> {
        self.collect_sanitizer_reports(&event);
        let Self { machine, agents, execution, .. } = self;
        match event {
            kernel::Event::Packet(mut packet) => {
                let to = packet.to;
                packet.to = self.run_context.zone.borrow().bridges.fixed_address(to);
                for agent in agents {
                    agent.on_sent(machine.now, &packet);
                }
                packet.to = to;
                return Some(packet);
            }
            kernel::Event::Line { stream: Stream::Assertions, text, job } => {
                self.on_assertion(job, &text);
            }
            kernel::Event::Line { job, stream, mut text } if self.exec_job == Some(job) => {
                machine.supervisor.config.secrets.redact(&mut text);
                execution.push_line(stream, text);
            }
            kernel::Event::Line { job, stream, text } => self.on_line(job, stream, &text),
            kernel::Event::Exited { job, exit } => {
                if self.exec_job == Some(job) {
                    self.exec_job = None;
                    execution.exit = Some(exit);
                }
                let Machine { kernel, supervisor, uptime, .. } = machine;
                if let Some(exited) = supervisor.on_exit(kernel, *uptime, job, exit) {
                    for agent in agents {
                        agent.on_exit(machine, &exited);
                    }
                }
            }
            kernel::Event::Crashed { job, program, signal, has_parent, backtrace } => {
                self.on_program_crash(Crash { job, program, has_parent, signal, backtrace });
            }
            kernel::Event::Unsupported(what) => {
                let name = format!("{NOT_SIMULATED}{what}");
                machine.emit(Event::Mark { name, is_reached: true });
            }
            kernel::Event::Syncing(path) => machine.emit(Event::Syncing(path)),
            kernel::Event::CrashPoint(point) => self.on_crash_point(&point),
            kernel::Event::Reached(location) => {
                self.crash_point = Some(format!("at `{location}`"));
                machine.emit(Event::Reached(location));
            }
            kernel::Event::Held { thread, at, span } => {
                machine.supervisor.on_hold(thread, at, span);
            }
            kernel::Event::Late { port, span } => note_late_message(machine, port, span),
            kernel::Event::Disrupted { kind, port } => note_disruption(machine, kind, port),
            kernel::Event::Preempted => machine.supervisor.encountered.push(FaultKind::Stall),
            kernel::Event::Released { thread, overtaker } => {
                let note = format!("releases thread {thread}, overtaken by {overtaker}");
                machine.emit(Event::Noted(note));
            }
            kernel::Event::Call { line, .. } => self.syscalls.get_mut().push(line),
            kernel::Event::Failed(reason) => {
                let name = &machine.supervisor.config.name;
                machine.emit(Event::Aborted(format!("{name}: {reason}")));
            }
        }
        None
    }

    fn on_assertion(&mut self, job: kernel::Job, text: &str) {
        for agent in &mut self.agents {
            agent.on_assertion(job, text);
        }
        if let Some(event) = assertions::read(&self.machine.supervisor.config.name, text) {
            self.machine.emit(event);
        }
    }

    fn on_program_crash(&mut self, crash: Crash) {
        let Machine { kernel, supervisor, uptime, .. } = &mut self.machine;
        let core = kernel.take_core();
        // A core file has the environment of its process.
        if supervisor.on_crash(*uptime, crash) && supervisor.config.secrets.is_empty() {
            self.run_context.core.replace(core);
        }
    }

    /// This sees the output of all programs, and comes before the verdict on an exit or a crash.
    fn collect_sanitizer_reports(&mut self, event: &kernel::Event) {
        if let kernel::Event::Line { job, stream, text } = event {
            let report = self.sanitizer_reports.push(self.machine.uptime, (*job, *stream), text);
            self.fail_with(report);
        } else if let kernel::Event::Exited { job, .. } | kernel::Event::Crashed { job, .. } = event
        {
            let reports = self.sanitizer_reports.take_of(*job);
            self.fail_with(reports);
        }
    }

    /// Stops waiting for the rest of the reports whose deadline is at most `uptime`.
    pub(super) fn expire_sanitizer_reports(&mut self, uptime: u64) {
        let reports = self.sanitizer_reports.take_due(uptime);
        self.fail_with(reports);
    }

    fn fail_with(&mut self, reports: impl IntoIterator<Item = Report>) {
        for report in reports {
            let violation = report.violation(&self.supervisor().config);
            self.machine.emit(Event::Violated(Box::new(violation)));
        }
    }

    /// The machine is at a moment at which a power loss can leave new file contents.
    fn on_crash_point(&mut self, point: &kernel::CrashPoint) {
        let mut description = point.to_string();
        self.supervisor().config.secrets.redact(&mut description);
        self.crash_point = Some(description.clone());
        self.machine.emit(Event::CrashPoint(description));
        if point.is_rename() {
            self.machine.emit(Event::Renamed);
        }
    }

    /// A line is a client's report of a violation, a message for an agent, or else a log line.
    fn on_line(&mut self, job: kernel::Job, stream: Stream, text: &str) {
        if self.supervisor().config.is_mock
            && stream == Stream::Stdout
            && self.on_mock_line(job, text)
        {
            return;
        }
        if self.run_context.config.load.background.is_some() && self.on_job_line(text) {
            return;
        }
        let Self { machine, agents, .. } = self;
        let config = &machine.supervisor.config;
        if config.is_client()
            && let Some(event) = assertions::verdict(config, text)
        {
            machine.emit(event);
        } else if !agents.iter_mut().any(|agent| agent.on_line(machine, job, stream, text)) {
            machine.supervisor.report_unbuffered(&machine.kernel, job, stream);
            machine.supervisor.on_line(machine.uptime, job, text);
        }
    }

    /// The event for a reply to a client that a power loss at this moment may take back.
    pub(super) fn unsynced(&mut self, packet: &Packet) -> Option<Event> {
        let config = &self.run_context.config;
        let clients = address(config.names.servers)..address(self.run_context.nodes);
        let to = self.run_context.zone.borrow().bridges.fixed_address(packet.to);
        let is_reply = !packet.data().is_empty() && clients.contains(&to);
        self.has_replied |= is_reply;
        if !config.load.reports_unsynced_replies || !is_reply {
            return None;
        }
        let (change, path) = self.machine.kernel.unsynced_since(self.unsynced)?;
        self.unsynced = change;
        Some(Event::Unsynced(path))
    }
}

fn note_late_message(machine: &mut Machine, port: u16, span_ns: u64) {
    machine.supervisor.encountered.push(FaultKind::Stall);
    let span = format::seconds(Span::from_ns(span_ns));
    machine.emit(Event::Noted(format!("delays a message to port {port} for {span}")));
}

fn note_disruption(machine: &mut Machine, kind: NetworkFaultKind, port: u16) {
    let what = match kind {
        NetworkFaultKind::Reset => "resets a connection to",
        NetworkFaultKind::Partition => "loses the packets of",
        NetworkFaultKind::Outage => "has an outage of",
    };
    machine.emit(Event::Noted(format!("{what} port {port}")));
}
