//! Stops time in a run, and lets the user look around. All of it happens in forks, so the run itself
//! stays as it was.

mod arch;
mod command;
mod cursor;
mod gdb;
mod remote;
mod replay;
mod shell;
mod timeline;

use std::io::{self, Write as _};

use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::Time;

use crate::capture::{Inspection, Tool};
use crate::simulation::Simulation;

/// Serves the user at a moment of a run that has just begun. `None` if the run must start again
/// first, because it has found a spin loop.
pub(crate) fn inspect(
    run: &mut Simulation,
    Inspection { machine, tool, .. }: &Inspection,
    moment: Option<Time>,
) -> Option<Result<(), Diagnostic>> {
    if !run.has_booted() {
        let error = Diagnostic::new("the boot fails, so the run has no moment to stop at");
        return Some(Err(error.hint("use --logs, --strace or --files")));
    }
    let result = match tool {
        Tool::Command(line) => {
            run.visit(moment, machine, |fork| command::run(fork, machine, line))?
        }
        Tool::Shell => run.visit(moment, machine, |fork| shell::run(fork, machine))?,
        Tool::Gdb(process) => {
            let timeline = timeline::Timeline::record(run.fork(), machine);
            run.is_exact().then(|| gdb::serve(timeline, *process, moment))?
        }
    };
    moment.into_iter().for_each(|moment| run.stop_at(moment));
    Some(result)
}

fn say(text: &str) {
    writeln!(io::stdout(), "{text}").ok();
}
