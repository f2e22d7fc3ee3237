//! One command on a machine.

use protosim_diagnostic::Diagnostic;
use protosim_engine::format;
use protosim_kernel::Exit;

use crate::simulation::{Simulation, SimulationError};

/// Prints what the command says.
pub(super) fn run(fork: &mut Simulation, machine: &str, command: &str) -> Result<(), Diagnostic> {
    let now = format::time(fork.now());
    let execution = match fork.exec(machine, command) {
        Ok(execution) | Err(SimulationError::Unfinished(execution)) => execution,
        Err(error) => {
            return Err(Diagnostic::new(format!("at {now}, {error}")).hint("choose another moment"));
        }
    };
    let mut lines = vec![format!("{now}  {machine}$ {command}")];
    lines.extend(execution.stdout.into_iter().chain(execution.stderr));
    lines.extend(match execution.exit {
        Some(Exit::Code(0)) => None,
        Some(Exit::Code(code)) => Some(format!("(exit code {code})")),
        Some(Exit::Signal(signal)) => Some(format!("({signal})")),
        None => Some("(the command does not end)".to_owned()),
    });
    super::say(&(lines.join("\n") + "\n"));
    Ok(())
}
