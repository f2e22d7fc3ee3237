//! Runs the user's command in a fork, so that the run itself stays as it was.

use std::io::{self, Write as _};

use protosim_engine::engine::Time;
use protosim_engine::format;
use protosim_engine::run::Ended;
use protosim_kernel::Exit;

use super::run::{Simulation, SimulationError};
use crate::capture::Inspection;
use crate::machine::Execution;

impl Simulation {
    /// Runs until `until` or to the end, and prints what the command says there.
    pub(super) fn inspect(&mut self, inspection: &Inspection, until: Option<Time>) {
        let Inspection { machine, command, .. } = inspection;
        self.run_until(until.unwrap_or(Time::MAX));
        let heading = format!("{}  {machine}$ {command}", format::time(self.now()));
        let (execution, problem) = match self.fork().exec(machine, command) {
            Ok(execution) => (execution, None),
            Err(SimulationError::Unfinished(execution)) => {
                (execution, Some("the command does not end".to_owned()))
            }
            Err(error) => (Execution::default(), Some(error.to_string())),
        };
        let end = match execution.exit {
            Some(Exit::Code(0)) | None => problem,
            Some(Exit::Code(code)) => Some(format!("exit code {code}")),
            Some(Exit::Signal(signal)) => Some(signal.to_string()),
        };
        let mut lines = [vec![heading], execution.stdout, execution.stderr].concat();
        lines.extend(end.map(|end| format!("({end})")));
        if self.world.observer().0.surroundings.is_exact() {
            writeln!(io::stdout(), "{}\n", lines.join("\n")).ok();
        }
        if let Some(until) = until {
            self.ended.get_or_insert_with(|| Err(Ended::Budget(format!("stopped at {until}"))));
        }
    }
}
