//! Dispatches what the simulated kernel reports during a step: to the supervisor, to the agents of
//! workloads, or as an event to the trace.

use protosim_engine::run::NOT_SIMULATED;
use protosim_kernel::{self as kernel, Packet, Stream};

use super::{Execution, Node};
use crate::config::address;
use crate::machine::agent::Machine;
use crate::machine::assertions;
use crate::machine::event::Event;

impl Node {
    /// Takes an event of the kernel. Returns it if it is a packet.
    pub(super) fn on_event(&mut self, event: kernel::Event) -> Option<Packet> {
        let Self { machine, agents, execution, .. } = self;
        match event {
            kernel::Event::Packet(packet) => {
                agents.iter_mut().for_each(|agent| agent.on_sent(machine.now, &packet));
                return Some(packet);
            }
            kernel::Event::Line { stream: Stream::Assertions, text, .. } => {
                for agent in agents {
                    agent.on_assertion(&text);
                }
                let supervisor = &mut machine.supervisor;
                supervisor.events.extend(assertions::read(&supervisor.config.name, &text));
            }
            kernel::Event::Line { job, stream, text } if self.exec_job == Some(job) => {
                let Execution { stdout, stderr, .. } = execution;
                if stream == Stream::Stdout { stdout } else { stderr }.push(text);
            }
            kernel::Event::Line { job, stream, text } => {
                self.on_line(job, stream, text);
            }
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
                let Machine { kernel, supervisor, uptime, .. } = machine;
                let core = kernel.take_core();
                if supervisor.on_crash(*uptime, job, (&program, has_parent), signal, &backtrace) {
                    self.run_context.core.replace(core);
                }
            }
            kernel::Event::Unsupported(what) => {
                let name = format!("{NOT_SIMULATED}{what}");
                machine.emit(Event::Mark { name, is_reached: true });
            }
            kernel::Event::Syncing(path) => machine.emit(Event::Syncing(path)),
            kernel::Event::CrashPoint(point) => {
                let words = point.to_string();
                self.crash_point = Some(words.clone());
                let renamed = point.is_rename().then_some(Event::Renamed);
                machine.emit(Event::CrashPoint(words));
                machine.supervisor.events.extend(renamed);
            }
            kernel::Event::Reached(place) => {
                self.crash_point = Some(format!("at `{place}`"));
                machine.emit(Event::Reached(place));
            }
            kernel::Event::Held { thread, at, span } => {
                machine.supervisor.on_hold(thread, at, span);
            }
            kernel::Event::Released { thread, overtaker } => {
                let note = format!("releases thread {thread}, overtaken by {overtaker}");
                machine.emit(Event::Noted(note));
            }
            kernel::Event::Call(call) => self.syscalls.get_mut().push(*call),
            kernel::Event::Failed(reason) => {
                let name = &machine.supervisor.config.name;
                machine.emit(Event::Aborted(format!("{name}: {reason}")));
            }
        }
        None
    }

    fn on_line(&mut self, job: kernel::Job, stream: Stream, text: String) {
        let Self { machine, agents, .. } = self;
        let config = &machine.supervisor.config;
        if config.is_client()
            && let Some(event) = assertions::verdict(&config.name, &text)
        {
            machine.emit(event);
        } else if !agents.iter_mut().any(|agent| agent.on_line(machine, job, stream, &text)) {
            machine.supervisor.on_line(machine.uptime, job, text);
        }
    }

    /// The event for a reply to a client that a power loss at this moment may take back.
    pub(super) fn unsynced(&mut self, packet: &Packet) -> Option<Event> {
        let config = &self.run_context.config;
        let clients = address(config.names.servers)..address(self.run_context.nodes);
        let is_reply = !packet.data().is_empty() && clients.contains(&packet.to);
        if !config.load.reports_unsynced_replies || !is_reply {
            return None;
        }
        let path;
        (self.unsynced, path) = self.machine.kernel.unsynced_since(self.unsynced)?;
        Some(Event::Unsynced(path))
    }
}
