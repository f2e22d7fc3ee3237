//! The command lines of compiled test executables: how to list their tests, and to run one alone.

use protosim_cluster::scenario::Order;
use serde::{Deserialize, Serialize};

/// The options of libtest that still apply to a test that is named exactly.
const LIBTEST_KEPT: [&str; 3] = ["--ignored", "--include-ignored", SHOW_OUTPUT];

/// Makes libtest print the output of a test that passes. A thread may have panicked all the same.
pub(super) const SHOW_OUTPUT: &str = "--show-output";

/// Without this variable, only a nightly libtest can shuffle.
pub(super) const UNSTABLE_OPTIONS: &str = "RUSTC_BOOTSTRAP";

/// The `main` function of a test executable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Harness {
    /// The test harness of Rust's standard library.
    Libtest,
    /// The test harness of Go's package `testing`.
    Go,
    /// The test harness of GoogleTest.
    GoogleTest,
}

impl Harness {
    /// The function with which its process begins to exit. Other threads can safely go on meanwhile, except
    /// in C++, where they may use the variables of `main`.
    pub(super) const fn exit_function(self) -> Option<&'static str> {
        match self {
            Self::Libtest => Some("libc.so.6!exit+0x0"),
            Self::Go => Some("os.Exit"),
            Self::GoogleTest => None,
        }
    }

    /// The function that marks a test as failed, if its output does not show when that happens.
    pub(super) const fn failure_function(self) -> Option<&'static str> {
        match self {
            Self::Go => Some("testing.(*common).Fail"),
            Self::Libtest | Self::GoogleTest => None,
        }
    }

    /// Makes a command print the tests that it selects, instead of running them.
    pub(super) fn list(self, arguments: &mut Vec<String>) {
        match self {
            Self::Libtest => arguments.insert(1, "--list".to_owned()),
            Self::GoogleTest => arguments.push("--gtest_list_tests".to_owned()),
            Self::Go => {
                let pattern = take_go_pattern(arguments);
                let top_level = pattern.split('/').next().unwrap_or_default();
                // An empty pattern would run the tests.
                arguments.insert(1, format!("-test.list=(?:{top_level})"));
            }
        }
    }

    /// The tests in that output.
    pub(super) fn listed(self, output: &[String]) -> Vec<String> {
        let mut tests = Vec::new();
        let mut suite = "";
        for line in output {
            match self {
                Self::Libtest => tests.extend(line.strip_suffix(": test").map(str::to_owned)),
                Self::Go => tests.extend(is_go_test(line).then(|| line.clone())),
                Self::GoogleTest => {
                    let name = line.split_whitespace().next().unwrap_or_default();
                    if !line.starts_with("  ") {
                        suite = name;
                    } else if suite.ends_with('.') {
                        tests.push(format!("{suite}{name}"));
                    }
                }
            }
        }
        tests
    }

    /// Makes a command run only this test.
    pub(super) fn select(self, arguments: &mut Vec<String>, test: &str) {
        match self {
            // The last filter wins.
            Self::GoogleTest => arguments.push(format!("--gtest_filter={test}")),
            Self::Libtest => {
                let options = arguments.split_off(1).into_iter();
                arguments.extend(options.filter(|option| LIBTEST_KEPT.contains(&option.as_str())));
                arguments.extend(["--exact".to_owned(), test.to_owned()]);
            }
            Self::Go => {
                let pattern = take_go_pattern(arguments);
                let subtests = pattern.find('/').map_or("", |slash| &pattern[slash..]);
                arguments.insert(1, format!("-test.run=^{test}${subtests}"));
            }
        }
    }

    /// Makes a command run only these two tests, at the same time if it can.
    pub(super) fn select_pair(self, arguments: &mut Vec<String>, first: &str, second: &str) {
        match self {
            Self::Libtest => {
                self.select(arguments, first);
                arguments.extend([second.to_owned(), "--test-threads=2".to_owned()]);
            }
            Self::Go => {
                self.select(arguments, &format!("({first}|{second})"));
                set_go_option(arguments, "-test.parallel=", 2);
            }
            Self::GoogleTest => self.select(arguments, &format!("{first}:{second}")),
        }
    }

    /// Makes a command run its tests in this order.
    pub(super) fn reorder(self, arguments: &mut Vec<String>, order: &Order) {
        match self {
            Self::Libtest => {
                if let [first, others @ ..] = &order.tests[..] {
                    self.select(arguments, first);
                    arguments.extend_from_slice(others);
                }
                if !arguments.iter().any(|option| option.starts_with("--test-threads")) {
                    arguments.push("--test-threads=1".to_owned());
                }
                if let Some(seed) = order.shuffle {
                    arguments.push(format!("--shuffle-seed={seed}"));
                    arguments.push("-Zunstable-options".to_owned());
                }
            }
            Self::GoogleTest => {
                if !order.tests.is_empty() {
                    self.select(arguments, &order.tests.join(":"));
                }
                if let Some(seed) = order.shuffle {
                    arguments.push("--gtest_shuffle".to_owned());
                    arguments.push(format!("--gtest_random_seed={seed}"));
                }
                arguments.extend(order.twice.then(|| "--gtest_repeat=2".to_owned()));
            }
            Self::Go => {
                if !order.tests.is_empty() {
                    self.select(arguments, &format!("({})", order.tests.join("|")));
                }
                if let Some(seed) = order.shuffle {
                    set_go_option(arguments, "-test.shuffle=", seed);
                }
                if order.twice {
                    set_go_option(arguments, "-test.count=", 2);
                }
            }
        }
    }
}

fn set_go_option(arguments: &mut Vec<String>, option: &str, value: u32) {
    arguments.retain(|argument| !argument.starts_with(option));
    arguments.insert(1, format!("{option}{value}"));
}

fn is_go_test(line: &str) -> bool {
    ["Test", "Example", "Fuzz"].iter().any(|kind| line.starts_with(kind))
        && line.chars().all(|letter| letter.is_alphanumeric() || letter == '_')
}

/// Removes `-test.run`, and returns its last value.
fn take_go_pattern(arguments: &mut Vec<String>) -> String {
    const RUN: &str = "-test.run=";
    let last = arguments.extract_if(.., |argument| argument.starts_with(RUN)).last();
    last.map(|argument| argument[RUN.len()..].to_owned()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn edited(line: &str, edit: impl Fn(&mut Vec<String>)) -> String {
        let mut arguments = line.split(' ').map(str::to_owned).collect();
        edit(&mut arguments);
        arguments.join(" ")
    }

    #[test]
    fn filter_for_subtests_still_applies_to_one_go_test() {
        let line = "a.test -test.short -test.run=Pool/closed";
        let listing = edited(line, |arguments| Harness::Go.list(arguments));
        assert_eq!(listing, "a.test -test.list=(?:Pool) -test.short");
        let alone = edited(line, |arguments| Harness::Go.select(arguments, "TestPool"));
        assert_eq!(alone, "a.test -test.run=^TestPool$/closed -test.short");
    }

    #[test]
    fn google_tests_get_the_name_of_their_suite() {
        let output = [
            "Running main() from gtest_main.cc",
            "Pool.",
            "  Opens",
            "Typed/0.  # TypeParam = int",
            "  Fills/1  # GetParam() = 7",
        ];
        let tests = Harness::GoogleTest.listed(&output.map(str::to_owned));
        assert_eq!(tests, ["Pool.Opens", "Typed/0.Fills/1"]);
    }

    #[test]
    fn filters_of_libtest_select_no_second_test() {
        let select = |arguments: &mut _| Harness::Libtest.select(arguments, "send_twice");
        let alone = edited("a send --skip slow --ignored", select);
        assert_eq!(alone, "a --ignored --exact send_twice");
    }
}
