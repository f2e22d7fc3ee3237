//! Tells from the summaries that test runners print whether any test has run.
//!
//! A command may start several runners, of which only some have tests.

pub(super) const NO_GO_TESTS: &str = "testing: warning: no tests to run";
pub(super) const NO_TAP_PASS: &str = "# pass 0";

/// Go, Rust, `unittest`, Node.js and GoogleTest begin a line with one of these if no test has passed.
const EMPTY_RUNS: [&str; 5] =
    [NO_GO_TESTS, "test result: ok. 0 passed", "Ran 0 tests", NO_TAP_PASS, "[  PASSED  ] 0 tests"];

#[derive(Clone, Debug, Default)]
pub(super) struct Summaries {
    /// Whether some runner has selected no test, or has skipped them all.
    pub(super) has_empty_run: bool,
    /// How many runners have run a test.
    other_runs: usize,
    /// The number in the latest `Ran 3 tests` of `unittest`, which includes skipped tests.
    unittest_total: Option<u32>,
    /// Whether `unittest` has shown a passing test. Its count of skips includes classes and
    /// subtests, so it can reach the total despite a pass.
    has_unittest_pass: bool,
}

impl Summaries {
    pub(super) fn read(&mut self, line: &str) {
        if EMPTY_RUNS.iter().any(|start| line.starts_with(start)) {
            self.has_empty_run = true;
            self.unittest_total = None;
        } else if line.starts_with("test result: ") || line.starts_with("ok  \t") {
            self.other_runs += usize::from(!line.ends_with("[no tests to run]"));
        } else if let Some(outcome) = first_pytest_outcome(line) {
            self.has_empty_run |= outcome == "skipped";
            self.other_runs += usize::from(outcome == "passed" || outcome == "failed");
        } else {
            self.read_unittest(line);
        }
    }

    /// Whether tests have run, even if the output does not name them.
    pub(super) const fn has_run_tests(&self) -> bool {
        self.other_runs > 0
    }

    fn read_unittest(&mut self, line: &str) {
        let is_progress = line.chars().all(|letter| ".sx".contains(letter));
        self.has_unittest_pass |=
            line.ends_with(") ... ok") || is_progress && line.contains('.') && line.contains('s');

        if line.starts_with("Ran ") {
            self.other_runs += 1;
            self.unittest_total = number_after(line, "Ran ");
        } else if let Some(skipped) = number_after(line, "OK (skipped=")
            && self.unittest_total.take().is_some_and(|total| skipped >= total)
            && !self.has_unittest_pass
        {
            self.other_runs -= 1;
            self.has_empty_run = true;
        }
    }
}

fn number_after(line: &str, start: &str) -> Option<u32> {
    line.strip_prefix(start)?.split([' ', ',', ')']).next()?.parse().ok()
}

/// The `passed` in `=== 2 passed, 1 skipped in 0.01s ===`. Failures and passes precede skips.
fn first_pytest_outcome(line: &str) -> Option<&str> {
    let (count, rest) = line.trim_start_matches(['=', ' ']).split_once(' ')?;
    count.parse::<u32>().ok()?;
    let (outcomes, time) = rest.split_once(" in ")?;
    outcomes.split(',').next().filter(|_| time.starts_with(char::is_numeric))
}
