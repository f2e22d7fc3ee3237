//! Finds the results of tests in the output of a suite that writes no JUnit XML.
//!
//! It knows `go test`, `cargo test`, GoogleTest, pytest, Python's `unittest`, and the Test Anything Protocol
//! (TAP). Each has a line that names a failed test, and that test's output below a heading.

use std::collections::BTreeMap;
use std::sync::Arc;

use protosim_engine::control_codes::without_escapes;
use serde_json::Value;

use super::results::{Results, Test, TestStatus};
use super::summaries::{NO_GO_TESTS, NO_TAP_PASS, Summaries};

/// The most lines that are kept of one test's output.
const MAX_LINES: usize = 200;

/// GoogleTest pads its words to this width, unlike the logs of other programs.
const GOOGLE_WORD_WIDTH: usize = 10;

/// A runner prints one of these if it ends without running all tests.
const ABORTS: [&str; 7] = [
    "Bail out!",
    "[build failed]",
    "error: could not compile",
    "fatal error: ",
    "INTERNALERROR",
    "panic: test timed out",
    "process didn't exit successfully",
];

/// What a suite has printed about its tests.
#[derive(Clone, Debug, Default)]
pub(super) struct Console {
    failed: Vec<String>,
    /// The tests that have not failed.
    others: Results,
    /// The tests that the current Go executable has reported as passed.
    go_passes: Vec<String>,
    pub(super) summaries: Summaries,
    /// The lines below each heading. Forks of a run share them.
    sections: BTreeMap<String, Vec<Arc<str>>>,
    heading: Option<String>,
    /// Whether the runner prints headings at all.
    is_captured: bool,
    is_in_list: bool,
    /// Whether more has gone wrong than the failed tests explain.
    pub(super) has_aborted: bool,
}

impl Console {
    /// Takes a line. Returns the name of a test if the line may be the one that reports its
    /// failure. Go and GoogleTest print a failed check at once, and the result only when the test
    /// has ended.
    pub(super) fn read(&mut self, line: &str) -> Option<String> {
        let line = plain(line);
        let line = line.trim_end();
        self.has_aborted |= ABORTS.iter().any(|abort| line.contains(abort));
        // Go reports a panic as the failure of a test only if that test's goroutine recovers it.
        self.has_aborted |= line.starts_with("panic: ") && !line.contains("[recovered");

        self.summaries.read(line);
        self.read_progress(line);

        // Rust ends with an indented list of the failed tests, whatever its options are.
        let listed = if self.is_in_list { line.strip_prefix("    ") } else { None };
        self.is_in_list = listed.is_some() || line == "failures:";

        if let Some(name) = listed.or_else(|| failed_test(line.trim_start())) {
            if !self.failed.iter().any(|failed| failed == name) {
                self.failed.push(name.to_owned());
            }
            // GoogleTest prints the output before the result.
            self.heading = google_test(line).is_none().then(|| name.to_owned());
            return (!self.sections.contains_key(name)).then(|| name.to_owned());
        }
        if let Some(name) = heading(line) {
            self.is_captured = true;
            self.heading = Some(name.to_owned());
        } else if ends_section(line) {
            self.heading = None;
        } else {
            // With `--nocapture`, only the name of the thread says which Rust test has panicked.
            if let Some(thread) = between(line, "thread '", "'")
                && !self.is_captured
            {
                self.heading = Some(thread.to_owned());
            }
            let heading = self.heading.as_ref()?;
            let section = self.sections.entry(heading.clone()).or_default();
            if section.len() == MAX_LINES {
                section.remove(MAX_LINES / 2);
            }
            section.push(line.into());
            return (!self.failed.contains(heading)).then(|| heading.clone());
        }
        None
    }

    /// Notes the tests that begin, pass or are skipped.
    fn read_progress(&mut self, line: &str) {
        self.go_passes.extend(between(line.trim_start(), "--- PASS: ", " (").map(str::to_owned));
        if line == "PASS" || line == "FAIL" {
            self.go_passes.clear();
        } else if line == NO_GO_TESTS {
            // With `-run TestName/typo`, the parent passes although nothing matches.
            for name in self.go_passes.drain(..) {
                self.others.forget(&name);
            }
        } else if line == NO_TAP_PASS {
            // Node.js reports a group as `ok` even if it has skipped all its tests.
            self.others = Results::default();
        } else if let Some(name) = line.strip_prefix("=== PAUSE ") {
            self.others.forget(name);
        } else if let Some((name, status)) = progress(line.trim_start()) {
            self.others.record(name, status);
        }
    }

    pub(super) fn tests(&self) -> Vec<Test> {
        let mut tests = self.failed_tests();
        let others = self.others.tests().into_iter();
        tests.extend(others.filter(|test| !self.failed.contains(&test.name)));
        tests
    }

    /// A test that has failed, and that the output never shows as passing.
    pub(super) fn lasting_failure(&self) -> Option<Test> {
        self.failed_tests().into_iter().find(|test| !self.others.has_passed(&test.name))
    }

    fn failed_tests(&self) -> Vec<Test> {
        let mut tests = Vec::new();
        for name in &self.failed {
            // In Go, a test fails along with its subtests.
            let prefix = format!("{name}/");
            if self.failed.iter().any(|other| other.starts_with(&prefix)) {
                continue;
            }
            // The heading of pytest's `file.py::Class::test` is `Class.test`.
            let heading = match name.split_once(".py::") {
                Some((_, test)) => test.replace("::", "."),
                None => name.clone(),
            };
            let text = self.sections.get(&heading).map(|lines| lines.join("\n"));
            // In Node.js, a group fails along with its tests.
            if text.as_ref().is_some_and(|text| text.contains("failureType: 'subtestsFailed'")) {
                continue;
            }
            tests.push(Test {
                name: name.clone(),
                status: TestStatus::Failed(text.unwrap_or_default()),
            });
        }
        tests
    }
}

/// A line without colors, and without the wrapper of `go test -json`.
fn plain(line: &str) -> String {
    if line.starts_with('{')
        && let Ok(event) = serde_json::from_str::<Value>(line)
    {
        return event["Output"].as_str().unwrap_or_default().to_owned();
    }
    without_escapes(line)
}

/// The text after `start`, with which the line must begin, up to the first `end`.
fn between<'a>(line: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(line.strip_prefix(start)?.split_once(end)?.0)
}

/// The test that a line reports as running, passed or skipped.
pub(super) fn progress(line: &str) -> Option<(&str, TestStatus)> {
    let (word, rest) = line.split_once(' ')?;
    match word {
        // Go: `=== RUN   TestName`
        "===" => {
            let name = rest.strip_prefix("RUN ").or_else(|| rest.strip_prefix("CONT "))?;
            Some((name.trim_start(), TestStatus::Running))
        }
        // Go: `--- PASS: TestName (0.00s)`
        "---" => match between(rest, "PASS: ", " (") {
            Some(name) => Some((name, TestStatus::Passed)),
            None => Some((between(rest, "SKIP: ", " (")?, TestStatus::Skipped)),
        },
        // Rust: `test module::name ... ok`
        "test" => {
            if let Some((name, _)) = rest.split_once(" has been running for over ") {
                return Some((name, TestStatus::Running));
            }
            let (name, result) = rest.split_once(" ... ")?;
            let name = name.trim_end_matches(" - should panic");
            match result.split(',').next()? {
                "ok" => Some((name, TestStatus::Passed)),
                "ignored" => Some((name, TestStatus::Skipped)),
                _ => None,
            }
        }
        "[" => match google_test(line)? {
            ("RUN", name) => Some((name, TestStatus::Running)),
            ("OK", name) => Some((name, TestStatus::Passed)),
            ("SKIPPED" | "DISABLED", name) => Some((name, TestStatus::Skipped)),
            _ => None,
        },
        // TAP: `ok 1 - name # SKIP`
        "ok" => {
            let (number, rest) = rest.split_once(' ')?;
            number.parse::<u32>().ok()?;
            let (name, directive) = rest.split_once(" # ").unwrap_or((rest, ""));
            let is_skipped = directive.to_ascii_uppercase().starts_with("SKIP");
            let status = if is_skipped { TestStatus::Skipped } else { TestStatus::Passed };
            Some((name.trim_start_matches("- "), status))
        }
        _ => None,
    }
}

/// The test whose failure a line reports.
fn failed_test(line: &str) -> Option<&str> {
    let (word, rest) = line.split_once(' ')?;
    match word {
        // Go: `--- FAIL: TestName (0.00s)`
        "---" => between(rest, "FAIL: ", " ("),
        // pytest: `FAILED file.py::name - message`
        "FAILED" | "ERROR" if rest.contains(".py::") => rest.split(" - ").next(),
        // unittest: `FAIL: test_name (module.Class.test_name)`
        "FAIL:" | "ERROR:" if rest.starts_with("test") && rest.ends_with(')') => Some(rest),
        "[" => google_test(line).filter(|(word, _)| *word == "FAILED").map(|(_, name)| name),
        "not" => failed_tap_test(rest),
        _ => None,
    }
}

/// The word and the name in `[  FAILED  ] Suite.Name (0 ms)`.
fn google_test(line: &str) -> Option<(&str, &str)> {
    let (word, rest) = line.strip_prefix('[')?.split_once("] ")?;
    let name = rest.split([' ', ',']).next()?;
    (word.len() == GOOGLE_WORD_WIDTH && name.contains('.')).then(|| (word.trim(), name))
}

/// The name in TAP's `not ok 1 - name`, unless a directive says that the failure is expected.
fn failed_tap_test(after_not: &str) -> Option<&str> {
    let (number, rest) = after_not.strip_prefix("ok ")?.split_once(' ')?;
    let (name, directive) = rest.split_once(" # ").unwrap_or((rest, ""));
    let is_expected = directive.to_ascii_uppercase().starts_with("TODO");
    (number.parse::<u32>().is_ok() && !is_expected).then(|| name.trim_start_matches("- "))
}

/// The test whose output follows this line.
fn heading(line: &str) -> Option<&str> {
    for start in ["=== RUN ", "=== CONT ", "=== NAME ", "[ RUN      ] "] {
        if let Some(name) = line.strip_prefix(start) {
            return Some(name.trim_start());
        }
    }
    if line.starts_with('_') && line.ends_with('_') {
        // pytest also separates the frames of a traceback with `_ _ _`.
        let title = line.trim_matches('_').trim();
        let name = title.trim_start_matches("ERROR at setup of ");
        return name.contains(char::is_alphabetic).then_some(name);
    }
    between(line, "---- ", " stdout ----")
}

/// Whether a line is about other tests, or about all of them.
fn ends_section(line: &str) -> bool {
    let starts = ["====", "FAIL\t", "ok ", "Ran ", "test result:", "note: run with"];
    let is_nested =
        ["# Subtest: ", "1..", "--- PASS"].iter().any(|start| line.trim_start().starts_with(start));
    is_nested
        || ["FAIL", "failures:"].contains(&line)
        || starts.iter().any(|start| line.starts_with(start))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suite::failure::{Exposure, place};

    /// The place of each failed test in the output of a runner.
    fn places(output: &str) -> Vec<String> {
        let mut console = Console::default();
        for line in output.lines() {
            console.read(line);
        }
        let mut places = Vec::new();
        for Test { name, status } in console.tests() {
            if let TestStatus::Failed(text) = status {
                places.push(place(&name, &text, Exposure::Faults));
            }
        }
        places.sort();
        places
    }

    /// The samples are the output of the real runners.
    #[test]
    fn failed_tests_are_named_without_junit() {
        let mut entries = Vec::new();
        for sample in include_str!("test_runners.txt").split("$ ").skip(1) {
            let (command, output) = sample.split_once('\n').unwrap();
            entries.push(format!("$ {command}\n{}", places(output).join("\n")));
        }
        insta::assert_snapshot!(entries.join("\n\n"));
    }
}
