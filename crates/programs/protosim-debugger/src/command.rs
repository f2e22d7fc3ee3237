//! `--exec MACHINE COMMAND`: runs one shell command in a fork of the run.
//!
//! The fork is made at the moment that the user has chosen, so the command cannot change the run
//! itself. A command that fails or never ends is only reported. It is an error if the command
//! cannot start at that moment.

use protosim_cluster::{Simulation, SimulationError};
use protosim_diagnostic::Diagnostic;
use protosim_engine::format;
use protosim_kernel::Exit;

/// Prints the command, its output, and how it has ended unless it has succeeded.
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
        None => Some("(the command timed out)".to_owned()),
    });
    crate::say(&(lines.join("\n") + "\n"));
    Ok(())
}
