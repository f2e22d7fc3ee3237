//! The methods of a [`Simulation`] that shells and debuggers use.
//!
//! `protosim-debugger` gets a run at time zero, advances it to the user's moment, and works in a
//! fork so that the run stays unchanged. For a shell, it calls `open_terminal` once and then
//! `use_terminal` in a loop.
//!
//! A real timer detects a spin loop, so the run that first meets one must start again.

use std::collections::BTreeMap;
use std::sync::Arc;

use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::run::Ended;
use protosim_kernel::Machine;

use super::monitor::TurnTimes;
use super::run::{Simulation, SimulationError};
use crate::config::Config;
use crate::machine::{NodeCommand, Purpose};
use crate::tap::Inspector;

/// The state of the user's terminal.
#[derive(Debug)]
pub struct Screen {
    /// The output since the last call.
    pub output: Vec<u8>,
    /// Whether a program is blocked on reading the keyboard.
    pub awaits_keys: bool,
    /// Whether the terminal's command has exited.
    pub has_exited: bool,
}

impl Simulation {
    /// The configuration of the cluster.
    pub fn config(&self) -> &Config {
        &self.cluster.config
    }

    /// The tool that still wants to inspect this run.
    pub(crate) fn inspector(&self) -> Option<Arc<dyn Inspector>> {
        self.world.monitor().record.observers.tap.as_ref()?.inspector()
    }

    pub(crate) fn end_inspection(&mut self) {
        if let Some(tap) = &mut self.world.monitor_mut().record.observers.tap {
            tap.end_inspection();
        }
    }

    /// Whether the run would repeat. It would not after it or a fork has found a spin loop.
    pub fn is_reproducible(&self) -> bool {
        self.world.monitor().run_context.is_reproducible()
    }

    /// Runs to a moment or to the end, and lets `action` work in a fork, which borrows the run's
    /// tap. Returns `None` unless the run [is reproducible](Self::is_reproducible).
    pub fn visit<T>(
        &mut self,
        moment: Option<Time>,
        machine: &str,
        action: impl FnOnce(&mut Self) -> T,
    ) -> Option<T> {
        self.run_until(moment.unwrap_or(Time::MAX));
        if !self.is_reproducible() {
            return None;
        }

        // An image may have no shell of its own.
        let mut fork = self.fork_with(machine, &Machine::add_host_tools);
        fork.world.monitor_mut().record.observers.tap =
            self.world.monitor_mut().record.observers.tap.take();
        let result = action(&mut fork);
        self.world.monitor_mut().record.observers.tap =
            fork.world.monitor_mut().record.observers.tap.take();
        Some(result)
    }

    /// Ends the run at a moment, without a verdict.
    pub fn stop_at(&mut self, moment: Time) {
        self.run_until(moment);
        self.ended.get_or_insert_with(|| Err(Ended::Budget(format!("stopped at {moment}"))));
    }

    /// Runs to the end. Returns the time of each step of a machine, by the number of its first
    /// turn. A turn is what a thread executes between two entries into the kernel.
    pub fn time_turns(mut self, machine: &str) -> BTreeMap<u64, Time> {
        let Ok(node) = self.node(machine) else { return BTreeMap::new() };
        self.world.monitor_mut().turns = Some(TurnTimes { node, times: BTreeMap::new() });
        self.run_until(Time::MAX);
        self.world.monitor_mut().turns.take().map(|turns| turns.times).unwrap_or_default()
    }

    /// Starts a shell command in the user's terminal, which has this many rows and columns.
    pub fn open_terminal(
        &mut self,
        machine: &str,
        command: &str,
        size: [u16; 2],
    ) -> Result<NodeIndex, SimulationError> {
        let node = self.node(machine)?;
        if self.world.process(node).is_none() {
            return Err(SimulationError::Off(machine.to_owned()));
        }
        self.world.monitor_mut().is_executing = true;
        self.world.command(node, NodeCommand::Exec(self.shell(node, command, Some(size))));
        Ok(node)
    }

    /// Types keys, and lets time pass. The error says why the terminal is gone.
    pub fn use_terminal(
        &mut self,
        node: NodeIndex,
        keys: Vec<u8>,
        span: Span,
    ) -> Result<Screen, String> {
        if !keys.is_empty() {
            // The time that the user has taken to type does not count.
            self.world.monitor_mut().restart_run_limit();
            self.world.command(node, NodeCommand::Type(keys));
        }
        let next = self.now().plus(span);
        if self.drive(|run| run.advance(next)).is_err() {
            let reason = self.world.monitor().record.aborted.clone();
            return Err(reason.unwrap_or_else(|| "the run has too many events".to_owned()));
        }
        let process = self.world.process(node).ok_or("the machine has lost power")?;
        Ok(Screen {
            output: process.screen.take(),
            awaits_keys: process.machine.kernel.awaits_keys(),
            has_exited: process.executions > 0 && process.supervisor().job(Purpose::Exec).is_none(),
        })
    }
}
