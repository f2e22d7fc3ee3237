//! The agent that starts the suite on a client, serves its control requests, and judges its exit.
//!
//! An *agent* is code of the simulator that its machine calls in each step. The *suite* is the
//! user's test command. A *control request*, such as `curl protosim/kill/db`, asks for a fault. The
//! agent cannot reach other machines, so it queues the request until the workload sends `Respond`.

use std::any::Any;
use std::sync::Arc;

use protosim_cluster::machine::{Agent, Exited, Machine, Purpose};
use protosim_kernel::{Exit, Job, Packet, Stream};

use super::console::Console;
use super::control::Control;
use super::failure::violation;
use super::junit::{self, Test};

/// The name of the suite among the commands of its machine.
pub(super) const COMMAND: &str = "suite";

/// The property that a bad exit code violates, unless a failed test explains it.
pub(super) const SUITE_PASSES: &str = "suite-passes";

/// Shells use this exit code and higher ones for commands that are missing or were killed.
const FIRST_SHELL_ERROR: u8 = 126;

/// The message that answers the oldest control request: with success, or with the reason for a 400.
#[derive(Debug)]
pub(super) struct Respond(pub(super) Result<(), String>);

#[derive(Clone, Debug, Default)]
pub(super) struct SuiteRunner {
    has_started: bool,
    has_exited: bool,
    console: Console,
    pub(super) control: Control,
    /// The results of the suite, if it has written any.
    pub(super) tests: Option<Vec<Test>>,
}

impl Agent for SuiteRunner {
    fn poll(&mut self, Machine { kernel, supervisor, .. }: &mut Machine) -> bool {
        if self.has_started || !supervisor.is_ready() {
            return false;
        }
        self.has_started = true;
        let command = Arc::clone(&supervisor.config.commands[COMMAND]);
        supervisor.start(kernel, Purpose::Main, command)
    }

    /// From its start on, the running command keeps the machine busy.
    fn is_busy(&self) -> bool {
        !self.has_started
    }

    fn problem(&self) -> Option<String> {
        if self.has_exited {
            return None;
        }
        Some("If the suite is slow rather than stuck, raise `within`.".to_owned())
    }

    fn serve(&mut self, packet: &Packet) -> Option<Packet> {
        self.control.receive(packet)
    }

    fn on_message(&mut self, machine: &mut Machine, message: &dyn Any) {
        if let Some(Respond(result)) = message.downcast_ref()
            && let Some(packet) = self.control.respond(result)
        {
            machine.kernel.receive(packet);
        }
    }

    fn on_line(&mut self, machine: &mut Machine, job: Job, _: Stream, line: &str) -> bool {
        if machine.supervisor.job(Purpose::Main) == Some(job) {
            self.console.read(line);
        }
        false
    }

    fn on_exit(&mut self, machine: &mut Machine, exited: &Exited) {
        self.has_exited = true;
        self.tests = junit::collect(&mut machine.kernel);
        let tests = self.tests.as_deref().unwrap_or_default();
        let mut violations: Vec<_> =
            tests.iter().filter_map(|test| violation(test, tests)).collect();
        // The output only explains a bad exit code: a runner may have retried a test with success.
        if violations.is_empty() && !exited.is_success() {
            let failed = self.console.failed_tests();
            violations.extend(failed.iter().filter_map(|test| violation(test, &[])));
        }

        let is_explained = !violations.is_empty()
            && !self.console.has_aborted
            && matches!(exited.exit, Exit::Code(..FIRST_SHELL_ERROR));
        for violation in violations {
            machine.emit(violation);
        }
        if !exited.is_success() && !is_explained {
            machine.supervisor.reject_exit(SUITE_PASSES, exited);
        }
    }
}
