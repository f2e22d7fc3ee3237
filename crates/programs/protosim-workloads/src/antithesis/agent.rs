//! Starts the commands of a test template on one server, and judges their exits.
//!
//! An Antithesis *test template* is a directory of commands in a server's image. The *composer*
//! schedules them for the whole cluster, but cannot act inside a machine. So it sends an
//! `Instruction` to this agent, and later reads its fields to see how far it has come.

use std::any::Any;
use std::sync::Arc;

use protosim_cluster::config::Program;
use protosim_cluster::machine::{Agent, Event, Exited, Machine, Purpose};

/// Violated when a test command fails, or does not finish in time.
pub(super) const TEST_COMMAND: &str = "test-command";

/// A message from the composer.
#[derive(Debug)]
pub(super) enum Instruction {
    /// Numbers increase throughout the cluster.
    Start {
        number: u32,
        program: Arc<Program>,
    },
    KillAll,
}

/// The agent that runs test commands on one server. Its counts survive restarts of the server.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct CommandRunner {
    /// Whether a program has sent the SDK event `setup_complete`.
    pub(super) is_set_up: bool,
    /// The number of the last command that the agent has received.
    pub(super) last_number: u32,
    /// How many commands have succeeded.
    pub(super) passed: u32,
}

impl Agent for CommandRunner {
    fn on_message(&mut self, Machine { kernel, supervisor, .. }: &mut Machine, message: &dyn Any) {
        match message.downcast_ref() {
            Some(Instruction::Start { number, program }) => {
                self.last_number = *number;
                // The container may have stopped since the composer has looked.
                if supervisor.is_ready() {
                    supervisor.start(kernel, Purpose::Attached(*number), Arc::clone(program));
                }
            }
            Some(Instruction::KillAll) => supervisor.kill_attached(kernel),
            None => {}
        }
    }

    fn on_assertion(&mut self, _: protosim_kernel::Job, line: &str) {
        self.is_set_up |= line.contains("\"antithesis_setup\"");
    }

    fn on_exit(&mut self, machine: &mut Machine, exited: &Exited) {
        if exited.is_success() {
            self.passed += 1;
            machine.emit(Event::Mark {
                name: format!("{} succeeds", exited.program.name),
                is_reached: true,
            });
        } else {
            machine.supervisor.reject_exit(TEST_COMMAND, exited);
        }
    }
}
