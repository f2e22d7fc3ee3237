//! Finds the test runners to which their plugin has failed to attach.
//!
//! A silent plugin is not enough evidence, because its runner may have rejected its configuration,
//! or may have found no tests. A plugin is only blamed if it gives up by itself, or if the output
//! of its runner counts tests that the plugin has not seen.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use protosim_cluster::suite::{Overlap, RunnerVersion};
use protosim_engine::control_codes::without_escapes;
use regex::RegexSet;
use serde::Deserialize;

use super::plugin::PluginEvent;

/// For each runner, the line of its summary that counts at least one test.
///
/// Node.js counts a file that it cannot load as a failed test, so only its passes are evidence.
const SUMMARY_LINES: [(&str, &str); 8] = [
    ("pytest", r"^[= ]*[1-9]\d* (passed|failed)\b.* in \d"),
    ("unittest", r"^Ran [1-9]\d* tests? in \d"),
    ("Jest", r"^Tests: .*\b[1-9]\d* (passed|failed)"),
    ("Vitest", r"^ +Tests +[1-9]\d* (passed|failed)"),
    ("Mocha", r"^ +[1-9]\d* (passing|failing)\b"),
    ("node --test", r"^[#ℹ] pass [1-9]"),
    ("borp", r"^[#ℹ] pass [1-9]"),
    ("JUnit Platform", r"^\[ +[1-9]\d* tests (successful|failed) +\]"),
];

/// Mocha and JUnit count their failures in a second line of the same summary.
const SECOND_LINES: [&str; 2] = [" failing", " tests failed"];

/// The plugins of these runners turn off parallel tests, and cannot see whether the user has asked for
/// them. Most have them by default.
const ALWAYS_SERIALIZED: [&str; 6] =
    ["Jest", "Vitest", "Mocha", "node --test", "borp", "JUnit Platform"];

static SUMMARIES: LazyLock<RegexSet> = LazyLock::new(|| {
    RegexSet::new(SUMMARY_LINES.map(|(_, pattern)| pattern)).expect("the patterns are valid")
});

/// A report in which a plugin describes itself. It gets no answer.
#[derive(Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
enum Greeting {
    Hello(RunnerVersion),
    Unsupported(RunnerVersion),
    /// The plugin has turned off the parallel workers that the user has configured.
    Serialized(RunnerVersion),
    /// The parallel workers that the user has configured would run any two tests at the same time.
    Overlapping,
    /// The parallel workers that the user has configured would run only tests of different files at
    /// the same time.
    OverlappingFiles,
}

#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
struct RunnerState {
    /// Whether the plugin has said that it has turned off parallel workers.
    had_workers: bool,
    version: Option<String>,
    has_reported: bool,
    has_given_up: bool,
    has_printed_summary: bool,
    hellos: u32,
    /// The summaries that were printed outside of any test.
    summaries: u32,
}

impl RunnerState {
    fn has_failed_to_attach(&self) -> bool {
        // A command may start one runner twice, and lose the plugin in only one of its processes.
        self.has_given_up
            || self.has_printed_summary && !self.has_reported
            || self.summaries > self.hellos
    }
}

/// What the plugins of one machine have said so far, and what their runners have printed.
#[derive(Clone, Debug, Default)]
pub(super) struct Attachments {
    runners: BTreeMap<String, RunnerState>,
    /// The runner that has said hello last. Runners take turns, so all further reports are its own.
    current: Option<String>,
    /// The tests that the user's workers would run at the same time, if a plugin has said so.
    pub(super) overlap: Option<Overlap>,
    has_any_report: bool,
    is_in_test: bool,
}

impl Attachments {
    /// Adds the runners that a command names. Their plugins may never be loaded.
    pub(super) fn expect(&mut self, runners: &[RunnerVersion]) {
        for RunnerVersion { runner, version } in runners {
            let state = RunnerState { version: version.clone(), ..RunnerState::default() };
            self.runners.entry(runner.clone()).or_insert(state);
        }
    }

    /// Reads a line of a plugin. Returns whether it was a greeting.
    pub(super) fn read_greeting(&mut self, line: &str) -> bool {
        let (RunnerVersion { runner, version }, gives_up) = match serde_json::from_str(line) {
            Ok(Greeting::Hello(runner)) => (runner, false),
            Ok(Greeting::Unsupported(runner)) => (runner, true),
            Ok(Greeting::Serialized(RunnerVersion { runner, .. })) => {
                self.runners.entry(runner).or_default().had_workers = true;
                return true;
            }
            Ok(Greeting::Overlapping) => {
                self.overlap = Some(Overlap::Processes);
                return true;
            }
            Ok(Greeting::OverlappingFiles) => {
                self.overlap = Some(Overlap::Files);
                return true;
            }
            Err(_) => return false,
        };
        let state = self.runners.entry(runner.clone()).or_default();
        state.has_given_up |= gives_up;
        state.hellos += u32::from(!gives_up);
        if version.is_some() {
            state.version = version;
        }
        self.current = Some(runner);
        true
    }

    /// Notes that a plugin has reported on its tests.
    pub(super) fn note_report(&mut self, event: PluginEvent) {
        self.is_in_test = event == PluginEvent::Ready;
        self.has_any_report = true;
        if let Some(state) = self.current.as_ref().and_then(|name| self.runners.get_mut(name)) {
            state.has_reported = true;
        }
    }

    /// Reads a line of the command's output.
    pub(super) fn read_output(&mut self, line: &str) {
        // A test may print the summary of any runner.
        if self.is_in_test || self.runners.is_empty() {
            return;
        }
        for index in SUMMARIES.matches(&without_escapes(line)) {
            if let Some(state) = self.runners.get_mut(SUMMARY_LINES[index].0) {
                state.has_printed_summary = true;
                state.summaries += u32::from(!SECOND_LINES.iter().any(|end| line.contains(end)));
            }
        }
    }

    /// Whether no plugin has reported on any test so far.
    pub(super) const fn are_silent(&self) -> bool {
        !self.has_any_report
    }

    /// Whether the tests run without any plugin.
    pub(super) fn have_all_failed(&self) -> bool {
        self.are_silent() && !self.failed().is_empty()
    }

    /// The runners to which their plugin has certainly not attached.
    pub(super) fn failed(&self) -> Vec<RunnerVersion> {
        self.select(RunnerState::has_failed_to_attach)
    }

    /// The runners whose plugin has not reported on any test, for whatever reason.
    pub(super) fn silent(&self) -> Vec<RunnerVersion> {
        self.select(|state| !state.has_reported)
    }

    /// The runners whose tests run one at a time here, although they may not on the host.
    pub(super) fn serialized(&self) -> impl Iterator<Item = &str> {
        let serialized = self.runners.iter().filter(|(runner, state)| {
            state.had_workers || state.has_reported && ALWAYS_SERIALIZED.contains(&runner.as_str())
        });
        serialized.map(|(runner, _)| runner.as_str())
    }

    fn select(&self, is_selected: fn(&RunnerState) -> bool) -> Vec<RunnerVersion> {
        let mut selected = Vec::new();
        for (runner, state) in &self.runners {
            if is_selected(state) {
                let version = state.version.clone();
                selected.push(RunnerVersion { runner: runner.clone(), version });
            }
        }
        selected
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn greet(attachments: &mut Attachments, event: &str, runner: &str) {
        let line = format!(r#"{{"event": "{event}", "runner": "{runner}", "version": "1.2"}}"#);
        assert!(attachments.read_greeting(&line));
    }

    fn blamed(attachments: &Attachments) -> Vec<String> {
        attachments.failed().iter().map(ToString::to_string).collect()
    }

    #[test]
    fn silent_plugin_is_blamed_only_if_its_runner_counts_tests() {
        for (runner, without_tests, with_tests) in [
            ("pytest", "=== 1 error in 0.01s ===", "=== 1 failed, 2 passed in 0.01s ==="),
            ("unittest", "Ran 0 tests in 0.000s", "Ran 1 test in 0.000s"),
            ("Jest", "Tests:       0 total", "Tests:       1 skipped, 10 passed, 11 total"),
            ("Vitest", "      Tests  no tests", "\x1b[2m      Tests \x1b[22m 3 passed (3)"),
            ("Mocha", "  0 passing (1ms)", "  2 failing"),
            ("node --test", "# fail 1", "# pass 2"),
            ("borp", "ℹ pass 0", "ℹ pass 2"),
            ("JUnit Platform", "[   0 tests failed   ]", "[   3 tests successful   ]"),
        ] {
            let mut attachments = Attachments::default();
            greet(&mut attachments, "hello", runner);
            attachments.read_output(without_tests);
            assert!(!attachments.have_all_failed(), "{without_tests}");
            attachments.read_output(with_tests);
            assert_eq!(blamed(&attachments), [format!("{runner} 1.2")]);
        }
    }

    #[test]
    fn pytest_has_lost_its_workers_only_if_its_plugin_says_so() {
        let mut attachments = Attachments::default();
        for runner in ["pytest", "Jest"] {
            greet(&mut attachments, "hello", runner);
            attachments.note_report(PluginEvent::Collected);
        }
        assert_eq!(Vec::from_iter(attachments.serialized()), ["Jest"]);
        greet(&mut attachments, "serialized", "pytest");
        assert_eq!(Vec::from_iter(attachments.serialized()), ["Jest", "pytest"]);
    }

    #[test]
    fn plugin_that_gives_up_is_blamed_without_any_output() {
        let mut attachments = Attachments::default();
        greet(&mut attachments, "unsupported", "Mocha");
        assert_eq!(blamed(&attachments), ["Mocha 1.2"]);
    }

    #[test]
    fn runner_that_starts_twice_is_blamed_if_only_one_process_has_the_plugin() {
        let mut attachments = Attachments::default();
        greet(&mut attachments, "hello", "Mocha");
        attachments.note_report(PluginEvent::Ready);
        attachments.read_output("  7 passing (1ms)");
        attachments.note_report(PluginEvent::Failed);
        attachments.read_output("  1 passing (1ms)");
        attachments.read_output("  1 failing");
        assert!(blamed(&attachments).is_empty());

        attachments.read_output("  2 passing (1ms)");
        assert_eq!(blamed(&attachments), ["Mocha 1.2"]);
    }

    #[test]
    fn reports_of_one_runner_do_not_excuse_another_one() {
        let mut attachments = Attachments::default();
        attachments.expect(&[RunnerVersion::named("Jest"), RunnerVersion::named("Mocha")]);
        greet(&mut attachments, "hello", "Jest");
        attachments.note_report(PluginEvent::Passed);
        attachments.read_output("Tests:       1 passed, 1 total");
        // A test may print the output of any runner.
        attachments.read_output("Ran 1 test in 0.000s");
        assert!(blamed(&attachments).is_empty());

        attachments.read_output("  1 passing (1ms)");
        assert_eq!(blamed(&attachments), ["Mocha"]);
        assert!(!attachments.have_all_failed());
    }
}
