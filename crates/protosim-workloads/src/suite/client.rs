//! The agent that starts the suite on a client, serves its control requests, and judges its exit.
//!
//! The *suite* is the user's test command, which consists of one or more programs: its *launches*.
//! A *control request*, such as `curl protosim/kill/db`, asks for a fault. The agent cannot reach
//! other machines, so it queues the request until the workload sends `Respond`.

use std::any::Any;
use std::collections::VecDeque;
use std::sync::Arc;

use protosim_cluster::config::MachineConfig;
use protosim_cluster::machine::{Agent, Event, Exited, Machine, Purpose};
use protosim_engine::engine::Time;
use protosim_kernel::{Exit, Job, Packet, Stream};

use super::console::{self, Console};
use super::contacts::Contacts;
use super::control::Control;
use super::failure::violation;
use super::launch::{Launch, Reporting};
use super::plugin::{Plugin, RESUME_FILE};
use super::results::{self, Test, TestStatus};
use super::{junit, pytest};

/// The name of the suite among the commands of its machine.
pub(super) const COMMAND: &str = "suite";

/// Violated when the suite exits with an error, and no failed test explains it.
pub(super) const SUITE_PASSES: &str = "suite-passes";

/// Shells use this exit code and higher ones for commands that are missing or were killed.
const FIRST_SHELL_ERROR: u8 = 126;

/// The suite starts after the faults of time zero have begun. A short test would otherwise be over
/// by then.
const START_NS: u64 = 1;

/// The message that answers the oldest control request: with success, or with the reason for a 400.
#[derive(Debug)]
pub(super) struct Respond(pub(super) Result<(), String>);

/// The message that lets a suite go on which has paused before its first test.
#[derive(Debug)]
pub(super) struct Resume {
    /// The tests to run. Empty for all.
    pub(super) tests: Vec<String>,
}

/// A launch that has started, and what it has reported.
#[derive(Clone, Debug)]
struct Running {
    launch: Launch,
    config: Arc<MachineConfig>,
    console: Console,
    plugin: Plugin,
}

impl Running {
    fn tests(&self) -> Vec<Test> {
        let mut tests = match self.launch.reporting {
            Reporting::Plugin => self.plugin.results.tests(),
            Reporting::Output | Reporting::Unknown => self.console.tests(),
        };
        for test in &mut tests {
            test.redact(&self.config.secrets);
            test.name.insert_str(0, &self.launch.prefix);
        }
        tests
    }

    /// Blames a crash or a hang on the only running test, or else on the whole program.
    fn culprit(&self, output: String) -> Test {
        let name = match results::running(&self.tests())[..] {
            [only] => only.to_owned(),
            _ => self.launch.program.name.clone(),
        };
        Test { name, status: TestStatus::Failed(output) }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct SuiteRunner {
    has_started: bool,
    waiting: VecDeque<Launch>,
    running: Option<Running>,
    /// The tests of the launches that have exited.
    finished: Vec<Test>,
    /// A violation ends the run, so these wait for the last launch.
    violations: Vec<Event>,
    /// Whether the suite is known to name its tests, so that silence means that none has run.
    names_tests: bool,
    has_run_tests: bool,
    /// Why the test runner has rejected its command line.
    usage_error: Option<String>,
    pub(super) control: Control,
    pub(super) contacts: Contacts,
    /// How the [`COMMAND`] of the machine reports its tests.
    reporting: Reporting,
}

impl SuiteRunner {
    /// Without `launches`, it runs the [`COMMAND`] of its machine.
    pub(super) fn new(launches: &[Launch], reporting: Reporting) -> Self {
        Self { waiting: launches.iter().cloned().collect(), reporting, ..Self::default() }
    }

    /// Whether the suite has yet to reach its first test.
    pub(super) fn is_collecting(&self) -> bool {
        self.running.as_ref().map_or(!self.has_started, |running| !running.plugin.has_collected)
    }

    /// Why the suite has exited without running any test, if it has.
    pub(super) fn why_no_test_ran(&self) -> Option<&str> {
        let is_empty = self.running.is_none() && self.names_tests && !self.has_run_tests;
        let by_choice = is_empty.then_some("the command selects none, or skips them all");
        self.usage_error.as_deref().or(by_choice)
    }

    /// The results so far. If the run `has_failed`, a launch that is still running is to blame.
    pub(super) fn tests(&self, has_failed: bool) -> Vec<Test> {
        let mut tests = self.finished.clone();
        if let Some(running) = &self.running {
            tests.extend(running.tests());
            if has_failed {
                tests.push(running.culprit(String::new()));
            }
        }
        tests
    }

    fn judge(&mut self, machine: &mut Machine, running: &Running, exited: &Exited) {
        let reporting = running.launch.reporting;
        let mut tests = running.tests();
        if tests.is_empty()
            && let Some(error) = pytest::usage_error(exited.exit, &exited.last_lines())
        {
            self.usage_error = Some(error.to_owned());
            return;
        }

        // The output only explains a bad exit code: a runner may have retried a test with success.
        if reporting != Reporting::Plugin && exited.is_success() {
            for test in tests.iter_mut().filter(|test| test.has_failed()) {
                test.status = TestStatus::Passed;
            }
        }
        let mut is_complete = reporting != Reporting::Unknown;
        if !is_complete
            && let Some(written) = junit::collect(machine)
            && (written.iter().any(Test::has_failed) || !tests.iter().any(Test::has_failed))
        {
            tests = written;
            is_complete = true;
        }
        self.names_tests |=
            is_complete || !tests.is_empty() || running.console.summaries.has_empty_run;
        self.has_run_tests |= running.console.summaries.has_run_tests()
            || tests.iter().any(|test| test.status != TestStatus::Skipped);

        let all = if is_complete { &tests[..] } else { &[] };
        self.violations.extend(tests.iter().filter_map(|test| violation(test, all)));
        let has_aborted = match reporting {
            Reporting::Plugin => !results::running(&tests).is_empty(),
            Reporting::Output | Reporting::Unknown => running.console.has_aborted,
        };
        let is_explained = tests.iter().any(Test::has_failed)
            && !has_aborted
            && matches!(exited.exit, Exit::Code(..FIRST_SHELL_ERROR));
        // A test that calls `exit(0)` keeps all later ones from running.
        let is_clean = exited.is_success() && !(reporting == Reporting::Plugin && has_aborted);
        if !is_clean && !is_explained {
            tests.push(running.culprit(exited.last_lines()));
            self.report_violations(machine);
            machine.supervisor.reject_exit(SUITE_PASSES, exited);
            self.waiting.clear();
        }
        self.finished.extend(tests);
    }

    fn report_violations(&mut self, machine: &mut Machine) {
        for violation in self.violations.drain(..) {
            machine.emit(violation);
        }
    }
}

impl Agent for SuiteRunner {
    fn poll(&mut self, Machine { kernel, supervisor, now, .. }: &mut Machine) -> bool {
        if *now < START_NS {
            return false;
        }
        if self.running.is_some() || !supervisor.is_ready() {
            return false;
        }
        if !self.has_started && self.waiting.is_empty() {
            self.waiting.push_back(Launch {
                program: Arc::clone(&supervisor.config.commands[COMMAND]),
                prefix: String::new(),
                reporting: self.reporting,
            });
        }
        self.has_started = true;
        let Some(launch) = self.waiting.pop_front() else { return false };
        let program = Arc::clone(&launch.program);
        self.running = Some(Running {
            launch,
            config: Arc::clone(&supervisor.config),
            console: Console::default(),
            plugin: Plugin::default(),
        });
        supervisor.start(kernel, Purpose::Main, program)
    }

    fn deadline(&self) -> Option<u64> {
        (!self.has_started).then_some(START_NS)
    }

    /// From its start on, the running command keeps the machine busy.
    fn is_busy(&self) -> bool {
        !self.has_started
    }

    fn problem(&self) -> Option<String> {
        let mut text = String::new();
        for name in results::running(&self.running.as_ref()?.tests()) {
            text += &format!("The test `{name}` has not finished.\n");
        }
        Some(text + "If the suite is slow rather than stuck, raise `within`.")
    }

    fn serve(&mut self, packet: &Packet) -> Option<Packet> {
        self.control.receive(packet)
    }

    fn on_message(&mut self, machine: &mut Machine, message: &dyn Any) {
        if let Some(Respond(result)) = message.downcast_ref()
            && let Some(packet) = self.control.respond(result)
        {
            machine.kernel.receive(packet);
        }
        if let Some(Resume { tests }) = message.downcast_ref() {
            let list = serde_json::to_vec(tests).expect("strings are valid JSON");
            if let Err(error) = machine.kernel.install(RESUME_FILE, Some(&list), 0o644) {
                machine.emit(Event::Aborted(error.to_string()));
            }
        }
    }

    fn on_sent(&mut self, now: u64, packet: &Packet) {
        self.contacts.on_sent(Time::from_ns(now), packet);
    }

    fn on_line(&mut self, machine: &mut Machine, job: Job, _: Stream, line: &str) -> bool {
        if let Some(running) = &mut self.running
            && running.launch.reporting != Reporting::Plugin
            && machine.supervisor.job(Purpose::Main) == Some(job)
        {
            running.console.read(line);
            if let Some((test, status)) = console::progress(line.trim()) {
                self.contacts.on_status(test, &status);
            }
        }
        false
    }

    fn on_assertion(&mut self, line: &str) {
        if let Some(running) = &mut self.running {
            running.plugin.read(line, &mut self.contacts);
        }
    }

    fn on_exit(&mut self, machine: &mut Machine, exited: &Exited) {
        let Some(running) = self.running.take() else { return };
        self.judge(machine, &running, exited);
        if self.waiting.is_empty() {
            self.report_violations(machine);
        }
    }
}
