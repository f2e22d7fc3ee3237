//! The workload in which each client runs one command, such as a test suite. It must exit with 0.

use std::sync::Arc;

use protosim_engine::format::counted;
use protosim_engine::run::{Outcome, PropertyStatus};

use super::source::Workload;
use crate::config::Config;
use crate::machine::{Agent, ClientSettings, Machine, Purpose};

/// A cluster without clients has this workload too.
#[derive(Debug)]
pub struct Commands(pub Arc<Config>);

impl Workload for Commands {
    fn client(self: Arc<Self>, _: u8, _: ClientSettings) -> Box<dyn Agent> {
        Box::new(Launcher { has_started: false })
    }

    fn summary(&self, outcome: &Outcome) -> Vec<(&'static str, String)> {
        let clients = counted(outcome.clients.into(), "client");
        let text = match self.0.machines.iter().find_map(|machine| machine.workload.as_ref()) {
            Some(command) => format!("{} has succeeded on {clients}", command.name),
            None if self.0.has_test_templates() => "the commands of a test template".to_owned(),
            None => "none: only the programs themselves were checked".to_owned(),
        };
        let tests = self.0.suite().map(|_| ("tests", tests(outcome)));
        [("workload", text)].into_iter().chain(tests).collect()
    }
}

fn tests(outcome: &Outcome) -> String {
    let count = |status| {
        let properties = outcome.programs.iter().flat_map(|details| &details.properties);
        properties.filter(|it| it.name.starts_with("test `") && it.status == status).count()
    };
    match [PropertyStatus::Held, PropertyStatus::Undecided].map(count) {
        [0, 0] => {
            "only the exit code was checked: the suite has reported no test in JUnit XML".to_owned()
        }
        [passed, skipped] => format!("{passed} passed, {skipped} skipped"),
    }
}

#[derive(Clone, Debug)]
struct Launcher {
    has_started: bool,
}

impl Agent for Launcher {
    fn poll(&mut self, Machine { kernel, supervisor, .. }: &mut Machine) -> bool {
        if self.has_started || !supervisor.is_ready() {
            return false;
        }
        self.has_started = true;
        let command = supervisor.config.workload.clone();
        command.is_some_and(|command| supervisor.start(kernel, Purpose::Workload, command))
    }

    fn is_busy(&self) -> bool {
        !self.has_started
    }
}
