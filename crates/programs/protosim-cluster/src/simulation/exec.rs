//! Runs an extra command on a machine during a run, for the user or for a check.
//!
//! The command goes to the machine like any other input. The whole cluster then advances in short
//! slices until it has exited, so it can talk to other machines. While `is_executing` is set, a
//! violation does not stop the run.

use std::sync::Arc;

use protosim_engine::engine::{NodeIndex, Span};
use protosim_engine::faults::Selector;
use protosim_engine::run::Ended;
use protosim_kernel::Command;

use super::run::{Simulation, SimulationError};
use crate::config::Program;
use crate::machine::{Execution, NodeCommand};

/// How often [`Simulation::exec`] checks whether its command has ended.
const EXEC_INTERVAL: Span = Span::from_ms(1);

impl Simulation {
    /// Runs a shell command on a machine, in the environment of its programs. This also works when
    /// the run has ended.
    ///
    /// Time passes until the command has ended, and the run changes. Use a [fork](Self::fork) to
    /// leave it as it is.
    ///
    /// # Errors
    ///
    /// If there is no such machine, if it has no power, or if the command timed out.
    pub fn exec(&mut self, machine: &str, command: &str) -> Result<Execution, SimulationError> {
        let node = self.node(machine)?;
        if self.failure.is_some() {
            return Err(SimulationError::Off(machine.to_owned()));
        }
        self.run_until(self.now());
        self.world.monitor_mut().is_executing = true;
        let result = self.execute(node, self.shell(node, command, None));
        self.world.monitor_mut().is_executing = false;
        self.keep_origin();
        match result {
            Ok(Some(execution)) if execution.exit.is_some() => Ok(execution),
            Ok(Some(execution)) => Err(SimulationError::Unfinished(execution)),
            Ok(None) => Err(SimulationError::Off(machine.to_owned())),
            Err(ended) => {
                self.ended.get_or_insert(Err(ended));
                Err(SimulationError::Unfinished(self.world.view().latest(node).execution.clone()))
            }
        }
    }

    pub(super) fn node(&self, machine: &str) -> Result<NodeIndex, SimulationError> {
        let names = self.scenario.names();
        let node = names.node(&names.canonical(&Selector::new(machine)));
        node.ok_or_else(|| SimulationError::NoSuchMachine(machine.to_owned()))
    }

    /// A shell command in the environment of a machine's programs.
    pub(super) fn shell(
        &self,
        node: NodeIndex,
        command: &str,
        terminal: Option<[u16; 2]>,
    ) -> Arc<Program> {
        let config = &self.world.view().latest(node).supervisor().config;
        let program = config.run.iter().chain(config.commands.values()).next();
        let usual = program.map(|program| program.command.clone()).unwrap_or_default();
        let arguments = ["/bin/sh", "-c", command].map(str::to_owned).into();
        let directory = program.map_or("/data", |program| &program.command.directory).to_owned();
        let command = Command { arguments, directory, terminal, ..usual };
        Arc::new(Program { name: "sh".to_owned(), command })
    }

    /// Runs a program until it ends, or for the time of a recovery. `None` if the machine is off.
    pub(super) fn execute(
        &mut self,
        node: NodeIndex,
        program: Arc<Program>,
    ) -> Result<Option<Execution>, Ended> {
        let Some(earlier) = self.world.process(node).map(|process| process.executions) else {
            return Ok(None);
        };
        self.world.command(node, NodeCommand::Exec(program));
        let deadline = self.now().plus(self.cluster.config.recovery);
        loop {
            let next = self.now().plus(EXEC_INTERVAL);
            self.drive(|run| run.advance(next))?;
            let Some(process) = self.world.process(node) else { return Ok(None) };
            // A paused machine takes the command late. Until then, it shows the previous result.
            let has_started = process.executions > earlier;
            if has_started && (process.execution.exit.is_some() || next >= deadline) {
                return Ok(Some(process.execution.clone()));
            }
            if next >= deadline {
                return Ok(Some(Execution::default()));
            }
        }
    }
}
