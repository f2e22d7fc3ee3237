//! What a debugger needs of a run.

use std::collections::BTreeMap;

use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::run::Ended;
use protosim_kernel::Machine;

use super::run::{Simulation, SimulationError};
use crate::capture::Inspection;
use crate::config::Config;
use crate::machine::{NodeCommand, Purpose};

/// The state of the user's terminal.
pub(crate) struct Screen {
    /// What is new.
    pub(crate) output: Vec<u8>,
    pub(crate) awaits_keys: bool,
    pub(crate) has_exited: bool,
}

impl Simulation {
    pub(crate) fn config(&self) -> &Config {
        &self.cluster.config
    }

    /// What the user still wants to look at.
    pub(crate) fn inspection(&self) -> Option<&Inspection> {
        self.world.monitor().tap.as_ref()?.inspection.as_ref()
    }

    pub(crate) fn end_inspection(&mut self) {
        self.world.monitor_mut().tap.iter_mut().for_each(|tap| tap.inspection = None);
    }

    /// Whether the run would repeat. It would not after it or a fork has found a spin loop.
    pub(crate) fn is_exact(&self) -> bool {
        self.world.monitor().run_context.is_exact()
    }

    /// Runs to a moment or to the end, and lets `action` work in a fork, which continues the
    /// user's records. `None` unless the run [is exact](Self::is_exact).
    pub(crate) fn visit<T>(
        &mut self,
        moment: Option<Time>,
        machine: &str,
        action: impl FnOnce(&mut Self) -> T,
    ) -> Option<T> {
        self.run_until(moment.unwrap_or(Time::MAX));
        let mut fork = self.is_exact().then(|| self.fork_with(machine, Machine::add_host_tools))?;
        fork.world.monitor_mut().tap = self.world.monitor_mut().tap.take();
        let result = action(&mut fork);
        self.world.monitor_mut().tap = fork.world.monitor_mut().tap.take();
        Some(result)
    }

    /// Ends the run at a moment, without a verdict.
    pub(crate) fn stop_at(&mut self, moment: Time) {
        self.run_until(moment);
        self.ended.get_or_insert_with(|| Err(Ended::Budget(format!("stopped at {moment}"))));
    }

    /// Runs to the end. Returns the time of each step of a machine, by the number of its first turn.
    pub(crate) fn time_turns(mut self, machine: &str) -> BTreeMap<u64, Time> {
        self.world.monitor_mut().turns = self.node(machine).ok().map(|it| (it, BTreeMap::new()));
        self.run_until(Time::MAX);
        self.world.monitor_mut().turns.take().map(|(_, times)| times).unwrap_or_default()
    }

    /// Starts a shell command in the user's terminal, which has this many rows and columns.
    pub(crate) fn open_terminal(
        &mut self,
        machine: &str,
        command: &str,
        size: [u16; 2],
    ) -> Result<NodeIndex, SimulationError> {
        let node = self.node(machine)?;
        self.world.process(node).ok_or_else(|| SimulationError::Off(machine.to_owned()))?;
        self.world.monitor_mut().is_executing = true;
        self.world.command(node, NodeCommand::Exec(self.shell(node, command, Some(size))));
        Ok(node)
    }

    /// Types keys, and lets time pass. The error says why the terminal is gone.
    pub(crate) fn use_terminal(
        &mut self,
        node: NodeIndex,
        keys: Vec<u8>,
        span: Span,
    ) -> Result<Screen, String> {
        if !keys.is_empty() {
            self.world.monitor_mut().restart_run_limit();
            self.world.command(node, NodeCommand::Type(keys));
        }
        let next = self.now().plus(span);
        if self.drive(|run| run.advance(next)).is_err() {
            let reason = self.world.monitor().record.aborted.clone();
            return Err(reason.unwrap_or_else(|| "the run has too many events".to_owned()));
        }
        let process = self.world.process(node).ok_or("the machine has lost its power")?;
        Ok(Screen {
            output: process.screen.take(),
            awaits_keys: process.machine.kernel.awaits_keys(),
            has_exited: process.executions > 0 && process.supervisor().job(Purpose::Exec).is_none(),
        })
    }
}
