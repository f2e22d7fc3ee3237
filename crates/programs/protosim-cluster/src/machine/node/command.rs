//! The commands that a simulation sends to a machine. Each arrives as the input of a step, so it is
//! part of the trace.
//!
//! `on_command` only routes them: to the kernel, to the supervisor (the machine's init system), or
//! to the agents (the workloads' code on this machine). The programs react later in the same step.

use std::any::Any;
use std::sync::Arc;

use protosim_engine::engine::Intervention;
use protosim_kernel::{Exit, Stream};

use super::Node;
use super::idle::Dropped;
use crate::config::Program;
use crate::machine::agent::{Machine, Work};
use crate::machine::event::Event;
use crate::machine::supervisor::{Goal, Purpose};

/// A command of the simulation to a machine.
#[derive(Clone, Debug)]
pub enum NodeCommand {
    /// Run the setup, or also the services.
    Reach(Goal),
    /// Begin or end a fault.
    Intervene(Intervention),
    /// The faults stop, so stalls suspend no further thread.
    EndHolds,
    /// Take a step, because a socket on a shared volume has changed.
    Wake,
    /// The workload has ended: a container must show once more that it is healthy.
    CheckHealth,
    /// Tell a client's agents which operations to request.
    Work(Work),
    /// Pass a workload's own message to all agents. Each ignores types that it does not know.
    Message(Arc<dyn Any + Send + Sync>),
    /// The run ends: report unfinished lines, and panics that have begun.
    FlushOutput,
    /// Create the file at this path, with this text.
    Install(&'static str, String),
    /// Run a program, and keep its output.
    Exec(Arc<Program>),
    /// Press keys of the user's terminal.
    Type(Vec<u8>),
}

/// What a command has printed on a machine, and how it has ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Execution {
    /// The lines of the command's standard output.
    pub stdout: Vec<String>,
    /// The lines of the command's standard error.
    pub stderr: Vec<String>,
    /// `None` while the command runs.
    pub exit: Option<Exit>,
}

impl Execution {
    pub(super) fn push_line(&mut self, stream: Stream, line: String) {
        if stream == Stream::Stdout {
            self.stdout.push(line);
        } else {
            self.stderr.push(line);
        }
    }
}

impl Node {
    pub(super) fn on_command(&mut self, command: NodeCommand) {
        let Machine { kernel, supervisor, now, uptime, .. } = &mut self.machine;
        if let NodeCommand::Intervene(Intervention::Outage { silent }) = command {
            self.outages.begin(silent);
        } else if let NodeCommand::Intervene(Intervention::EndOutage { silent }) = command {
            self.outages.end(silent);
        }
        match command {
            NodeCommand::Reach(goal) => supervisor.goal = supervisor.goal.max(goal),
            NodeCommand::Intervene(Intervention::DropIdle { timeout, blackhole }) => {
                let how = if blackhole { Dropped::Blackhole } else { Dropped::Reset };
                self.drop_idle_connections(timeout, how);
            }
            NodeCommand::Intervene(what) => supervisor.intervene(kernel, *uptime, what),
            NodeCommand::Wake => {}
            NodeCommand::CheckHealth => supervisor.begin_final_check(kernel, *uptime),
            NodeCommand::EndHolds => kernel.end_holds(),
            NodeCommand::Work(work) => {
                for agent in &mut self.agents {
                    agent.assign(*now, work.clone());
                }
            }
            NodeCommand::Message(message) => {
                for agent in &mut self.agents {
                    agent.on_message(&mut self.machine, &*message);
                }
            }
            NodeCommand::Type(keys) => kernel.type_keys(&keys),
            NodeCommand::FlushOutput => {
                kernel.end_lines();
                supervisor.report_panics();
            }
            NodeCommand::Install(path, text) => {
                let error = kernel.install(path, Some(text.as_bytes()), 0o644).err();
                supervisor.events.extend(error.map(|error| Event::Aborted(error.to_string())));
            }
            NodeCommand::Exec(program) => {
                self.executions += 1;
                self.execution = Execution::default();
                self.exec_job = supervisor.spawn(kernel, Purpose::Exec, program);
            }
        }
    }
}
