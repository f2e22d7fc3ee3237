//! Judges a test by what it leaves behind, which needs no assertion: a thread that is blocked for good,
//! or a panic in the code under test.
//!
//! In a hostile run, these may be the only verdicts. A test that expects no reset of its connections fails
//! or hangs after one, and that shows no bug.

use std::collections::BTreeMap;

use protosim_cluster::config::Config;
use protosim_cluster::machine::{Machine, Purpose};
use protosim_cluster::scenario::Scenario;
use protosim_cluster::suite::Leftovers;
use protosim_engine::engine::Span;

use super::SuiteRunner;
use super::stepping::Mode;
use crate::suite::linger::{Linger, Reason, Remains};
use crate::suite::origin::{self, LibraryError};
use crate::suite::plugin::PluginEvent;
use crate::suite::results::{Test, TestStatus};
use crate::suite::running::Running;

/// A test whose assertions do not count is given up after this time, or after half of `--within`.
const DISRUPTED_TEST_MAX: Span = Span::from_secs(60);

/// The message that tells a suite how to judge the tests of a run.
#[derive(Clone, Debug, Default)]
pub(in crate::suite) struct Afterwards {
    /// The tests that are judged, each with the leftovers of its calm run.
    usual: BTreeMap<String, Leftovers>,
    pub(super) ignores_assertions: bool,
    /// How long a test may take if its assertions are ignored.
    disrupted_timeout: Span,
    /// Whether the stacks of the plugin's runtime can be read cheaply.
    is_python: bool,
    /// The threads of a runner with a plugin that are older than its current test.
    old_threads: Vec<u32>,
    linger: Option<Linger>,
    /// Whether the current test has lingered to the end.
    has_lingered: bool,
    /// The text of each failure that was found in this way.
    failures: BTreeMap<String, String>,
}

impl Afterwards {
    pub(in crate::suite) fn of(config: &Config, scenario: &Scenario) -> Self {
        Self {
            usual: scenario.cluster.leftovers.clone(),
            ignores_assertions: scenario.cluster.ignores_assertions,
            disrupted_timeout: DISRUPTED_TEST_MAX.min(config.drain_timeout().percent(50)),
            is_python: config.load.has_python_runner,
            ..Self::default()
        }
    }

    /// When a process that outlives its test needs the next look.
    pub(super) fn deadline(&self) -> Option<u64> {
        self.linger.as_ref().map(|linger| linger.deadline)
    }

    /// Whether the current test is over, although its process may not be.
    pub(super) const fn has_begun(&self) -> bool {
        self.linger.is_some() || self.has_lingered
    }

    /// Forgets the previous test.
    pub(super) fn begin_test(&mut self, machine: &Machine) {
        let tid = machine.kernel.thread_awaiting_answer().filter(|_| self.is_python);
        self.old_threads = tid.map(|tid| machine.kernel.siblings(tid)).unwrap_or_default();
        self.linger = None;
        self.has_lingered = false;
    }
}

impl SuiteRunner {
    /// Whether a process lives on after its test. No time limit applies to that.
    pub(in crate::suite) const fn is_lingering(&self) -> bool {
        self.afterwards.linger.is_some()
    }

    /// When a test that a hostile network may have left waiting is given up.
    pub(super) fn disrupted_test_deadline(&self) -> Option<u64> {
        let is_running = self.running.is_some() && !self.afterwards.has_begun();
        (self.afterwards.ignores_assertions && is_running)
            .then(|| self.progress_ns + self.afterwards.disrupted_timeout.as_ns())
    }

    /// Makes a compiled test that has just started stop before its exit, if it will be judged there.
    pub(super) fn close_exit_gate(&mut self, machine: &mut Machine) {
        self.afterwards.begin_test(machine);
        let Some(running) = &self.running else { return };
        let is_judged =
            |test: String| self.inventory().is_some() || self.afterwards.usual.contains_key(&test);
        if running.only_test().is_some_and(is_judged)
            && let Some(function) =
                running.launch.harness.and_then(|harness| harness.exit_function())
            && let Some(job) = machine.supervisor.job(Purpose::Main)
        {
            machine.kernel.close_exit_gate(job, function);
        }
    }

    /// Lets a compiled test linger at its exit. Returns whether its process has just been let go.
    pub(super) fn linger_at_exit(&mut self, machine: &mut Machine) -> bool {
        let Some(tid) = machine.kernel.thread_at_exit_gate() else { return false };
        let Some(running) = &self.running else { return false };
        // A thread may also exit in the middle of the test, as with Go's `log.Fatal`.
        let results = running.tests();
        let has_ended =
            !results.is_empty() && results.iter().all(|test| test.status != TestStatus::Running);
        if let Some(test) = running.only_test().filter(|_| has_ended) {
            let has_passed = !results.iter().any(Test::has_failed);
            if !self.linger(machine, test, tid, has_passed) {
                return false;
            }
        }
        machine.kernel.open_exit_gate();
        true
    }

    /// Lets a test linger whose plugin has reported its result. Returns whether the answer must wait.
    pub(super) fn delays_answer(&mut self, machine: &mut Machine) -> bool {
        let Some(running) = &self.running else { return false };
        let Some(report) = running.unanswered.front() else { return false };
        let test = running.qualify(&report.test);
        match report.event {
            PluginEvent::Started | PluginEvent::Ready => self.afterwards.begin_test(machine),
            PluginEvent::Passed if self.afterwards.is_python => {
                let has_passed = running.reported.has_passed(&report.test);
                let error = origin::library_error(&Vec::from_iter(report.text.lines()), &test)
                    .filter(|error| error.is_mistake || !self.afterwards.ignores_assertions);
                if !self.afterwards.has_begun() && has_passed {
                    self.note_library_error(&test, error);
                }
                let Some(tid) = machine.kernel.thread_awaiting_answer() else { return false };
                return !self.linger(machine, test, tid, has_passed);
            }
            PluginEvent::Collected
            | PluginEvent::Passed
            | PluginEvent::Skipped
            | PluginEvent::Failed => {}
        }
        false
    }

    /// Ends a test that a hostile network has left waiting, after a look at its threads.
    pub(super) fn give_up_disrupted_test(&mut self, machine: &mut Machine) {
        let is_due = self.disrupted_test_deadline().is_some_and(|deadline| deadline <= machine.now);
        let Some(running) = &mut self.running else { return };
        running.is_given_up |= is_due;
        if !running.is_given_up {
            return;
        }
        let job = machine.supervisor.job(Purpose::Main);
        let process = machine.kernel.processes().into_iter().find(|each| Some(each.job) == job);
        let tid = process.map(|process| process.pid);
        let can_look = self.afterwards.is_python || running.launch.harness.is_some();
        let test = running.culprit(String::new()).name;
        if !can_look || tid.is_none_or(|tid| self.linger(machine, test, tid, false)) {
            self.waiting.clear();
            self.skip_exit(machine);
        }
    }

    /// Keeps the process of a `test` alive for as long as that is useful. Returns whether it is done.
    fn linger(&mut self, machine: &mut Machine, test: String, tid: u32, has_passed: bool) -> bool {
        if !self.afterwards.has_begun() {
            let Some(reason) = self.reason_to_linger(machine, &test, has_passed) else {
                return true;
            };
            let mut ignored = self.afterwards.old_threads.clone();
            // Python runs a test on its main thread, which may be the one that is stuck.
            let is_given_up = self.running.as_ref().is_some_and(|running| running.is_given_up);
            if !(is_given_up && self.afterwards.is_python) {
                ignored.push(tid);
            }
            self.afterwards.linger = Some(Linger::begin(machine, test, reason, tid, ignored));
        }
        let Some(linger) = &mut self.afterwards.linger else { return true };
        let Some(remains) = linger.poll(machine) else { return false };
        let test = linger.test.clone();
        self.afterwards.linger = None;
        self.afterwards.has_lingered = true;
        match (remains, &mut self.mode) {
            (Remains::Recorded(leftovers), Mode::Inventory(inventory)) => {
                inventory.note_leftovers(&test, leftovers);
            }
            (Remains::Stuck(text), _) => self.fail_afterwards(test, text),
            (Remains::Recorded(_) | Remains::Harmless, _) => {}
        }
        true
    }

    fn reason_to_linger(
        &mut self,
        machine: &mut Machine,
        test: &str,
        has_passed: bool,
    ) -> Option<Reason> {
        if let Mode::Inventory(inventory) = &mut self.mode {
            return (has_passed && inventory.pause(machine, test)).then_some(Reason::Calm);
        }
        let usual = self.afterwards.usual.get(test)?.clone();
        if self.afterwards.ignores_assertions {
            return Some(Reason::Disrupted(usual));
        }
        if has_passed {
            return Some(Reason::Passed(usual));
        }
        let is_go = machine.kernel.goroutines_at_exit_gate().is_some();
        let is_holding = machine.kernel.time_held() > 0 && machine.kernel.time_since_stall() == 0;
        (is_go && is_holding).then_some(Reason::Failed)
    }

    /// Fails a test for an `error` that it has survived, unless its calm run has one in the same file.
    fn note_library_error(&mut self, test: &str, error: Option<LibraryError>) {
        let Some(LibraryError { file, text, .. }) = error else { return };
        if let Mode::Inventory(inventory) = &mut self.mode {
            return inventory.note_panic(test, file);
        }
        let is_new = match self.afterwards.usual.get(test) {
            Some(usual) => !usual.panics.contains(&file),
            None => self.afterwards.ignores_assertions,
        };
        if is_new {
            self.fail_afterwards(test.to_owned(), text);
        }
    }

    fn fail_afterwards(&mut self, test: String, text: String) {
        self.newly_failed.push(test.clone());
        self.afterwards.failures.entry(test).or_insert(text);
    }

    /// Corrects the results of a launch that is over. Returns whether its exit code is meaningless.
    ///
    /// The exit code is meaningless if the process died while it lingered. Without the simulator
    /// the process would have been gone by then, so only an error of the code under test counts.
    pub(super) fn amend(&mut self, running: &Running, tests: &mut Vec<Test>) -> bool {
        let is_excused = self.afterwards.ignores_assertions || self.is_lingering();
        self.afterwards.linger = None;

        let subject =
            running.only_test().or_else(|| is_excused.then(|| running.culprit(String::new()).name));
        if let Some(test) = subject
            && (is_excused || !tests.iter().any(Test::has_failed))
        {
            self.note_library_error(&test, running.panics.library_error(&test));
        }
        let passes = self.afterwards.ignores_assertions;
        for test in tests.iter_mut().filter(|test| passes && test.status != TestStatus::Skipped) {
            let TestStatus::Failed(output) =
                std::mem::replace(&mut test.status, TestStatus::Passed)
            else {
                continue;
            };
            // A library may well raise an error of its own if its connection is gone.
            let error = origin::library_error(&Vec::from_iter(output.lines()), &test.name);
            if running.panics.is_empty() {
                self.note_library_error(&test.name, error.filter(|error| error.is_mistake));
            }
        }

        for (name, text) in std::mem::take(&mut self.afterwards.failures) {
            tests.retain(|test| test.name != name);
            tests.push(Test { name, status: TestStatus::Failed(text) });
        }
        is_excused
    }
}
