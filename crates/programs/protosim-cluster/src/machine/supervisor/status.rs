//! Explains why a machine makes no progress, for the report of a cluster that is stuck.

use std::collections::BTreeMap;

use protosim_engine::run::Part;
use protosim_hangs::Expectation;
use protosim_kernel::{Job, Machine};

use super::{Purpose, Stage, Supervisor, exit_text};

/// Describes a machine for the report of a cluster that is stuck.
#[derive(Debug)]
pub struct StatusReport {
    /// The machine group and its last error, without details that vary between runs.
    pub signature: String,
    /// The state and the last lines of each program.
    pub details: Vec<Part>,
}

impl Supervisor {
    /// Describes the running programs, and the last one that has exited.
    pub fn status_report(&self) -> StatusReport {
        let name = &self.config.name;
        let mut error = String::new();
        let mut details = Vec::new();
        for task in self.tasks.values().filter(|task| task.purpose != Purpose::Probe) {
            details.push(Part::prose(format!("{} on {name} is still running.", task.program.name)));
            details.push(Part::log(task.tail.excerpt()));
        }
        if let Some((task, exit)) = &self.last_exit {
            let program = &task.program.name;
            let how = exit_text(*exit);
            details.push(Part::prose(format!("{program} on {name} {how}.")));
            details.push(Part::log(task.tail.excerpt()));
            error = task.tail.cause().map(|cause| format!(": {cause}")).unwrap_or_default();
        }
        StatusReport { signature: format!("{}{error}", self.config.group), details }
    }

    /// The programs for which the test is waiting.
    pub(crate) fn expectations(&self) -> BTreeMap<Job, Expectation> {
        let mut expectations = BTreeMap::new();
        for (job, task) in &self.tasks {
            let expectation = match task.purpose {
                Purpose::Service(_) if !self.is_ready() => Expectation::BecomesReady,
                Purpose::Service(_) | Purpose::Probe | Purpose::Exec => continue,
                Purpose::Setup
                | Purpose::Stopping
                | Purpose::Main
                | Purpose::Script
                | Purpose::Request
                | Purpose::Attached(_) => Expectation::Exits,
            };
            expectations.insert(*job, expectation);
        }
        expectations
    }

    /// A paragraph about a port of `ready` to which other machines cannot connect, if there is one.
    pub(crate) fn unreachable(&self, kernel: &Machine) -> Option<Part> {
        let port = self.config.ready.ports.iter().find(|port| kernel.is_loopback_only(**port))?;
        let name = &self.config.name;
        let remedy = "To be reachable from other machines, it must listen on 0.0.0.0.";
        Some(Part::prose(format!("Port {port} of {name} is open only on loopback. {remedy}")))
    }

    /// The first readiness condition that the machine does not meet.
    pub(crate) fn missing(&self, kernel: &Machine) -> String {
        let ready = &self.config.ready;
        let port = ready.ports.iter().find(|port| !kernel.is_listening(**port));
        match (self.stage, port, &ready.log) {
            _ if !self.is_installed() => "its setup is still running".to_owned(),
            (Stage::Stopped, ..) => "its programs keep exiting".to_owned(),
            (_, Some(port), _) => format!("nothing is listening on port {port}"),
            (Stage::Started, _, Some(pattern)) => format!("no line matches `{pattern}`"),
            _ if let Some(lifecycle) = &self.lifecycle => lifecycle.missing().to_owned(),
            _ => ready.handshake.unwrap_or("the `ready` command keeps failing").to_owned(),
        }
    }
}
