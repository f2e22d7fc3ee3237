//! A launch that has started, and what it has reported.

use std::collections::VecDeque;
use std::sync::Arc;

use protosim_cluster::config::MachineConfig;

use super::console::Console;
use super::launch::{Launch, Reporting, Scope};
use super::panics::Panics;
use super::plugin::Report;
use super::results::{self, Results, Test, TestStatus};

#[derive(Clone, Debug)]
pub(super) struct Running {
    pub(super) launch: Launch,
    config: Arc<MachineConfig>,
    pub(super) console: Console,
    pub(super) panics: Panics,
    /// Whether the launch's test has waited in vain after a hostile fault, and is only examined
    /// now.
    pub(super) is_given_up: bool,
    /// The results from the launch's plugin.
    pub(super) reported: Results,
    /// The reports of that plugin that wait for their answers.
    pub(super) unanswered: VecDeque<Report>,
    /// How many tests the launch has been told to run, and whether it has had to skip any.
    pub(super) tests_begun: u64,
    pub(super) has_skipped: bool,
    pub(super) has_collected: bool,
    /// The output of a [listing](Scope::Listing).
    pub(super) listing: Vec<String>,
}

impl Running {
    pub(super) fn new(launch: Launch, config: &Arc<MachineConfig>) -> Self {
        Self {
            launch,
            config: Arc::clone(config),
            console: Console::default(),
            panics: Panics::default(),
            is_given_up: false,
            reported: Results::default(),
            unanswered: VecDeque::new(),
            tests_begun: 0,
            has_skipped: false,
            has_collected: false,
            listing: Vec::new(),
        }
    }

    pub(super) fn qualify(&self, test: &str) -> String {
        self.launch.qualify(test, &self.config.secrets)
    }

    /// The name of its test, if it has only one.
    pub(super) fn only_test(&self) -> Option<String> {
        let Scope::Test(test) = &self.launch.scope else { return None };
        Some(self.qualify(test))
    }

    pub(super) fn tests(&self) -> Vec<Test> {
        let mut tests = match self.launch.reporting {
            Reporting::Plugin => self.reported.tests(),
            Reporting::Output | Reporting::Unknown => self.console.tests(),
            Reporting::ExitCode => Vec::new(),
        };
        for test in &mut tests {
            test.redact(&self.config.secrets);
            test.name.insert_str(0, &self.launch.prefix);
        }
        tests
    }

    /// The test that is running, unless there are several or none.
    pub(super) fn current_test(&self) -> Option<String> {
        match results::running(&self.tests())[..] {
            [only] => Some(only.to_owned()),
            _ => self.only_test(),
        }
    }

    /// Blames a crash or a hang on the only running test, or else on the whole program.
    pub(super) fn culprit(&self, output: String) -> Test {
        let name = self.current_test().unwrap_or_else(|| self.launch.program.name.clone());
        Test { name, status: TestStatus::Failed(output) }
    }
}
