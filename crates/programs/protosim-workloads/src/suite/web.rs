//! Loads the plugins for tests that call their web application in their own process.
//!
//! They need no help from the test runner: variables make every Python and Node.js process load
//! them. `docs/internals/plugins.md` describes their protocol.

use std::sync::Arc;

use protosim_cluster::config::{MachineConfig, Program};
use protosim_cluster::machine::Event;
use protosim_config::Environment;
use protosim_traffic::in_process::Report;

const DIRECTORY: &str = "/run/protosim/web";
const NODE_PLUGIN: &str = "node/register.cjs";

/// Gives a machine the files of the plugins.
pub(super) fn install(machine: &mut MachineConfig) {
    machine.files.extend(protosim_plugins::WEB.iter().map(|file| file.installed_in(DIRECTORY)));
}

/// Makes a program and its children load the plugins.
pub(super) fn enable(program: &mut Program) {
    let mut environment = Environment::from_iter(std::mem::take(&mut program.command.environment));
    let require = format!("--require={DIRECTORY}/{NODE_PLUGIN}");
    for (name, separator, item) in [("PYTHONPATH", ':', DIRECTORY), ("NODE_OPTIONS", ' ', &require)]
    {
        let list = environment.entry(name.to_owned()).or_default();
        if !list.is_empty() {
            list.push(separator);
        }
        *list += item;
    }
    program.command.environment = environment.into_iter().collect();
}

/// The event for a line of a plugin. Its text has no values, which may be secret.
pub(super) fn event(line: &str) -> Option<Event> {
    let report = Report::parse(line)?;
    let text = match report {
        Report::Request { .. } => "calls its application",
        Report::Response { .. } => "gets a response from its application",
        Report::Statement { .. } => "executes a statement in SQLite",
        Report::Problem { .. } => "cannot record a request",
        Report::Unsupported { .. } => "imports a library that its plugin cannot patch",
        Report::Error { .. } | Report::Finished { .. } | Report::Origin(_) | Report::Serving => {
            return None;
        }
    };
    Some(Event::Reported { text: text.to_owned(), data: Arc::new(report) })
}
