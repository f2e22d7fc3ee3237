//! One process of a suite, and how it reports its tests.

use std::sync::Arc;

use protosim_cluster::config::{Program, Secrets};
use protosim_cluster::scenario::Order;
use protosim_cluster::suite::{Overlap, RunnerVersion};
use serde::{Deserialize, Serialize};

use super::harness::{Harness, UNSTABLE_OPTIONS};

/// Where the results of single tests come from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reporting {
    /// From JUnit XML or the output, if those have any. Otherwise only the exit code counts.
    #[default]
    Unknown,
    /// From the output, which must name at least one test.
    Output,
    /// From a plugin in the test runner.
    Plugin,
    /// The program is one test, which passes if it exits with 0.
    ExitCode,
}

/// A program that runs tests. A suite starts its launches one after the other.
#[derive(Clone, Debug)]
pub struct Launch {
    /// The command.
    pub program: Arc<Program>,
    /// Precedes the names of the launch's tests, to tell them from those of other launches.
    pub prefix: String,
    /// How the launch reports its tests.
    pub reporting: Reporting,
    /// The test runners that the command names, if it reports through their plugins.
    pub runners: Vec<RunnerVersion>,
    /// How to list the launch's tests and start one alone, if that is known.
    pub harness: Option<Harness>,
    /// The tests that the launch's runner would start at the same time.
    pub overlap: Overlap,
    /// Which tests the launch runs.
    pub scope: Scope,
}

/// The tests that a launch runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// All tests that the launch's command selects.
    All,
    /// The one with this name. Without a harness, the whole command is that test.
    Test(String),
    /// The two tests with these names, on threads of one process.
    Pair(String, String),
    /// The tests of this `Order`, which the harness runs in that order.
    Ordered(Order),
    /// No test: the launch only prints the names of its tests.
    Listing,
    /// All tests, to see whether those that have failed alone pass together with the others.
    Recheck,
}

impl Launch {
    pub(super) fn with_scope(&self, scope: Scope) -> Self {
        Self { scope, ..self.clone() }
    }

    /// Returns a copy of this launch whose whole command counts as one test.
    pub(super) fn as_one_test(&self) -> Self {
        Self { harness: None, ..self.with_scope(Scope::Test(self.program.name.clone())) }
    }

    /// The launch's share of an order, with the names that its runner knows. `None` if it has no
    /// test there.
    pub(super) fn share_of(&self, order: &Order, secrets: &Secrets) -> Option<Order> {
        let own = order.tests.iter().filter_map(|test| test.strip_prefix(&self.prefix));
        let tests = Vec::from_iter(own.map(|test| secrets.expand_name(test)));
        (!tests.is_empty() || order.tests.is_empty()).then_some(Order { tests, ..*order })
    }

    /// The launch of its share of an order.
    pub(super) fn in_order(&self, order: &Order, secrets: &Secrets) -> Option<Self> {
        let share = self.share_of(order, secrets)?;
        // It has listed no tests, and may have a `main` function that rejects all options.
        if share.tests == [self.program.name.as_str()] {
            return Some(self.as_one_test());
        }
        Some(self.with_scope(Scope::Ordered(share)))
    }

    /// The name by which its runner knows a test. `None` if the test belongs to another launch.
    pub(super) fn own_name(&self, test: &str, secrets: &Secrets) -> Option<String> {
        let name = secrets.expand_name(test.strip_prefix(&self.prefix)?);
        let is_other_test = matches!(&self.scope, Scope::Test(only) if *only != name);
        (!is_other_test).then_some(name)
    }

    /// Whether this launch's runner would overlap one of its tests and one of the `other` launch on
    /// threads.
    pub(super) fn shares_process_with(&self, other: &Self) -> bool {
        let is_same_go_package =
            self.harness == Some(Harness::Go) && Arc::ptr_eq(&self.program, &other.program);
        self.overlap == Overlap::Threads || is_same_go_package
    }

    /// Whether the user has told Go to run only one test at a time, in spite of `t.Parallel`.
    pub(super) fn limits_parallel_tests(&self) -> bool {
        let command = &self.program.command;
        // This has both spellings, `-test.parallel=1` and `-test.parallel 1`.
        let line = command.arguments.join("=") + "=";
        if line.contains("-test.parallel=") {
            return line.contains("-test.parallel=1=");
        }
        command.environment.iter().any(|(name, value)| name == "GOMAXPROCS" && value == "1")
    }

    /// The command for its scope.
    pub(super) fn scoped_program(&self) -> Arc<Program> {
        let mut program = Arc::clone(&self.program);
        let Some(harness) = self.harness else { return program };
        match &self.scope {
            Scope::All | Scope::Recheck => {}
            Scope::Listing => harness.list(&mut Arc::make_mut(&mut program).command.arguments),
            Scope::Ordered(order) => {
                let command = &mut Arc::make_mut(&mut program).command;
                harness.reorder(&mut command.arguments, order);
                if harness == Harness::Libtest && order.shuffle.is_some() {
                    command.environment.push((UNSTABLE_OPTIONS.to_owned(), "1".to_owned()));
                }
            }
            Scope::Pair(first, second) => {
                let arguments = &mut Arc::make_mut(&mut program).command.arguments;
                harness.select_pair(arguments, first, second);
            }
            Scope::Test(test) => {
                harness.select(&mut Arc::make_mut(&mut program).command.arguments, test);
            }
        }
        program
    }

    /// The name under which reports and scenarios know one of its tests.
    pub(super) fn qualify(&self, test: &str, secrets: &Secrets) -> String {
        format!("{}{}", self.prefix, secrets.redact_name(test))
    }
}
