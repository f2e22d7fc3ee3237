//! What a failure looks like, before any experiment: a failed check, a crash or a hang.
//!
//! A symptom can only rule out an excuse. Whether a failed check is a mere margin depends on the
//! experiments in `timing` and `aftermath`.

use protosim_cluster::machine::reason;
use protosim_cluster::property_names::{SANITIZER, TEST};
use protosim_cluster::suite::BLOCKED_FOR_GOOD;
use protosim_engine::engine::Span;
use protosim_engine::format::abridged;
use protosim_engine::run::{Finding, FindingKind, Outcome, Part};
use protosim_workloads::suite::origin;

/// What Go prints instead of hanging.
const GO_DEADLOCK: &str = "all goroutines are asleep";

/// How the panics that Rust itself raises begin in a signature. `Result::unwrap` and `expect` are
/// missing, because tests use them as assertions, as in `recv_timeout(..).unwrap()`.
const RUST_ERRORS: [&str; 13] = [
    "RefCell already",
    "already borrowed",
    "already mutably borrowed",
    "attempt to add with overflow",
    "attempt to divide by zero",
    "attempt to multiply with overflow",
    "attempt to subtract with overflow",
    "called Option unwrap",
    "index out of bounds",
    "internal error entered unreachable code",
    "overflow when",
    "range end index",
    "range start index",
];

/// How Mocha, Jest and Vitest say that a test has exceeded their default timeout.
const DEFAULT_TIMEOUTS: [(&str, Span); 5] = [
    ("Timeout of 2000ms exceeded", Span::from_secs(2)),
    ("Exceeded timeout of 5000 ms", Span::from_secs(5)),
    ("not invoked within the 5000", Span::from_secs(5)),
    ("Test timed out in 5000ms", Span::from_secs(5)),
    ("Hook timed out in 10000ms", Span::from_secs(10)),
];

/// The longest error that a line of the summary shows in full.
const ERROR_CHARS: usize = 120;

/// How a test has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Symptom {
    /// One of the test's assertions or timeouts has failed, or it has only exited with an error.
    FailedCheck,
    /// The test has raised an exception that indicates a programming mistake, such as a null
    /// pointer, or the code under test has raised one that reports no deadline.
    Mistake,
    /// A process has died of a signal, a sanitizer has reported an error, or Go or Rust has
    /// panicked, other than in a check of the test.
    Crash,
    /// The test has never ended.
    Hang,
    /// The test has passed, but has left a thread blocked for good.
    Stuck,
}

impl Symptom {
    pub(crate) fn of(finding: &Finding) -> Self {
        if finding.kind == FindingKind::NoProgress
            || output(finding).any(|line| line.contains(GO_DEADLOCK))
        {
            Self::Hang
        } else if without_test(finding).starts_with(BLOCKED_FOR_GOOD) {
            Self::Stuck
        } else if finding.kind == FindingKind::Panic && is_assertion_of_test(finding) {
            Self::FailedCheck
        } else if finding.kind != FindingKind::Safety
            || finding.property == SANITIZER
            || is_go_panic(finding)
            || is_rust_crash(finding)
        {
            Self::Crash
        } else if origin::is_mistake(without_test(finding)) || is_error_of_library(finding) {
            Self::Mistake
        } else {
            Self::FailedCheck
        }
    }
}

/// Whether the test of a `finding` has crashed or hung in an `outcome`.
pub(super) fn has_crashed_or_hung(outcome: &Outcome, finding: &Finding) -> bool {
    let mut own = outcome.findings().filter(|other| other.test == finding.test);
    own.any(|other| matches!(Symptom::of(other), Symptom::Crash | Symptom::Hang))
}

/// Go's test runner reports its own timeout as a panic, and so do the watchdogs of many tests. Those are
/// checks, so the experiments decide whether they show a hang or a margin.
fn is_go_panic(finding: &Finding) -> bool {
    let is_panic = |line: &str| {
        (line.starts_with("panic: ") || line.starts_with("fatal error: "))
            && !origin::names_deadline(line)
    };
    if output(finding).any(is_panic) {
        return true;
    }
    // A long output keeps only its ends, so the signature and the stack may be all that is left.
    let error = without_test(finding);
    let has_stack = output(finding).any(|line| line.contains(".go:") && line.contains(" +0x"));
    has_stack && error.starts_with("panic ") && !origin::names_deadline(error)
}

/// Whether a panic comes from Rust itself or from the code under test, and so from no check.
///
/// Only the first panic counts. The later ones often follow from the end of a failed test.
fn is_rust_crash(finding: &Finding) -> bool {
    let is_rust_error = |words: &str| RUST_ERRORS.iter().any(|error| words.starts_with(error));
    // A long output may have lost the lines of the panic.
    if is_rust_error(without_test(finding)) {
        return true;
    }
    let mut lines = output(finding);
    if !lines.any(|line| line.contains(" panicked at ")) {
        return false;
    }
    let message = lines.next().unwrap_or_default();
    if is_rust_error(&reason::of(message)) {
        return true;
    }
    is_error_of_library(finding)
}

/// Whether the code under test has panicked or raised an exception, other than to report a deadline.
fn is_error_of_library(finding: &Finding) -> bool {
    let lines = Vec::from_iter(output(finding));
    finding.test.as_ref().is_some_and(|test| origin::library_error(&lines, test).is_some())
}

/// Whether a process has died because an assertion in its own executable has called `abort` on the
/// main thread.
///
/// That is how tests in C fail. An assertion on another thread, or in a shared library, probably
/// belongs to the code under test.
fn is_assertion_of_test(finding: &Finding) -> bool {
    let stack = finding.message.parts.iter().find_map(|part| {
        let Part::Stack { frames, .. } = part else { return None };
        Some(frames)
    });
    let Some(frames) = stack else { return false };
    let in_libc = frames.iter().take_while(|frame| frame.contains("/libc.")).count();
    let ([.., called], [caller, ..]) = frames.split_at(in_libc) else { return false };

    let is_assertion = called.starts_with("__assert_fail ")
        || called.starts_with("abort ") && finding.place.to_ascii_lowercase().contains("assert");
    let is_main_thread = frames.iter().any(|frame| frame.starts_with("__libc_start_main"));
    is_assertion && is_main_thread && !caller.contains(".so")
}

/// The default timeout of the test runner, if the failure is that a test has exceeded it.
pub(super) fn exceeded_default_timeout(finding: &Finding) -> Option<Span> {
    let is_reported = |text| output(finding).any(|line| line.contains(text));
    DEFAULT_TIMEOUTS.into_iter().find(|(text, _)| is_reported(*text)).map(|(_, timeout)| timeout)
}

/// The error of a failure in one line.
pub(crate) fn error_line(finding: &Finding) -> String {
    let words = without_test(finding);
    if words.is_empty() {
        return finding.message.headline.clone();
    }
    // A signature has only the words of an error. The output has its values too.
    let error = match words.split_once(": ") {
        // It begins with the program, and how that has ended.
        Some((_, last_words)) if finding.property != TEST => last_words,
        Some(_) | None => words,
    };
    let has_words = |line: &&str| error.split(' ').all(|word| line.contains(word));
    // pytest marks the lines of an error with an `E`, and then repeats its class after a path.
    let mut line = output(finding).filter(has_words).max_by_key(|line| line.starts_with("E "));
    if line.is_none() && finding.property == TEST {
        line = output(finding).find(|line| reason::is_of_network(line));
    }
    // A signature names the group of the machine that runs the tests.
    let words = &words.replacen(" on client ", " ", 1);
    abridged(line.unwrap_or(words).trim_start_matches("E ").trim_start(), ERROR_CHARS)
}

/// The place of a finding without the name of its test.
fn without_test(finding: &Finding) -> &str {
    let Some(test) = &finding.test else { return &finding.place };
    let rest = finding.place.strip_prefix(&format!("`{test}`")).unwrap_or(&finding.place);
    rest.trim_start_matches(": ")
}

/// The lines that the failing test has printed.
fn output(finding: &Finding) -> impl Iterator<Item = &str> {
    let logs = finding.message.parts.iter().filter_map(|part| {
        let Part::Log { lines } = part else { return None };
        Some(lines)
    });
    logs.flatten().map(|line| line.trim())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::finding;

    fn failure(line: &str) -> Finding {
        let mut failure = Finding { place: format!("`a`: {}", reason::of(line)), ..finding("a") };
        failure.message.push(Part::log(["some output", line]));
        failure
    }

    /// The death of a process whose stack has these functions. Those with `*` are in the C library.
    fn abort(functions: &str) -> Finding {
        let mut frames = Vec::new();
        for function in functions.split(' ') {
            frames.push(match function.strip_prefix('*') {
                Some(name) => format!("{name} (/lib/libc.so.6+0x1)"),
                None => format!("{function} (/src/a.out+0x1)"),
            });
        }
        let mut death = Finding { kind: FindingKind::Panic, ..failure("killed by SIGABRT") };
        death.message.push(Part::Stack { title: String::new(), frames });
        death
    }

    #[test]
    fn errors_of_a_runtime_are_told_from_those_of_a_check() {
        for (line, symptom) in [
            ("AssertionError: KeyError not raised", Symptom::FailedCheck),
            ("TimeoutError", Symptom::FailedCheck),
            ("panic: test timed out after 10m0s", Symptom::FailedCheck),
            ("KeyError: 'job'", Symptom::Mistake),
            ("panic handler was not called", Symptom::FailedCheck),
            ("called `Option::unwrap()` on a `None` value", Symptom::Crash),
            ("panic: timeout", Symptom::FailedCheck),
            ("panic: send on closed channel", Symptom::Crash),
            ("fatal error: concurrent map writes", Symptom::Crash),
            ("fatal error: all goroutines are asleep - deadlock!", Symptom::Hang),
        ] {
            assert_eq!(Symptom::of(&failure(line)), symptom, "{line}");
        }
    }

    #[test]
    fn panic_of_go_is_recognized_if_the_output_has_lost_its_line() {
        let mut panic = Finding { place: "`a`: panic boom".to_owned(), ..finding("a") };
        panic.message.push(Part::log(["...", "/src/pool.go:12 +0x1d"]));
        assert_eq!(Symptom::of(&panic), Symptom::Crash);
    }

    #[test]
    fn panic_of_rust_is_a_crash_unless_it_may_be_a_check_of_the_test() {
        let timeout = "called `Result::unwrap()` on an `Err` value: Timeout";
        let assertion = "assertion failed: is_done";
        for (file, message, symptom) in [
            ("tests/all.rs", timeout, Symptom::FailedCheck),
            ("src/wait.rs", timeout, Symptom::FailedCheck),
            ("tests/all.rs", assertion, Symptom::FailedCheck),
            ("src/pool.rs", assertion, Symptom::FailedCheck),
            ("src/pool/mod.rs", assertion, Symptom::FailedCheck),
            ("src/lib.rs", assertion, Symptom::FailedCheck),
            ("src/test_support.rs", assertion, Symptom::FailedCheck),
            ("/cargo/insta/src/runtime.rs", assertion, Symptom::FailedCheck),
            ("src/queue.rs", assertion, Symptom::Crash),
            ("core/src/queue/mod.rs", "the queue is closed", Symptom::Crash),
            ("tests/all.rs", "index out of bounds: the len is 0", Symptom::Crash),
            ("src/pool.rs", "attempt to subtract with overflow", Symptom::Crash),
        ] {
            let mut panic = finding("pool::tests::closes");
            let heading = format!("thread 'worker' panicked at {file}:3:5:");
            panic.message.push(Part::log([heading.as_str(), message]));
            assert_eq!(Symptom::of(&panic), symptom, "{file}: {message}");
        }
    }

    #[test]
    fn exception_of_the_code_under_test_is_a_mistake_unless_it_reports_a_deadline() {
        let of_pytest = |file: &str, error: &str| {
            format!("> pool.get(timeout=1)\nE   {error}\n{file}:7: Error")
        };
        let of_python = |file: &str, error: &str| {
            format!("File \"/a/test_a.py\", line 3\nFile \"{file}\", line 7, in get\n{error}")
        };
        let of_node = |file: &str, error: &str| {
            format!("{error}\nat Pool.get (file://{file}:7:3)\nat /a/test/a.js:3:1")
        };
        for (output, symptom) in [
            (of_pytest("pool/core.py", "pool.Closed: no workers"), Symptom::Mistake),
            (of_pytest("pool/core.py", "assert self.is_open"), Symptom::Mistake),
            (of_pytest("pool/core.py", "pool.Failed: Read timed out."), Symptom::FailedCheck),
            (of_pytest("tests/util.py", "RuntimeError: no result"), Symptom::FailedCheck),
            (of_python("/a/pool.py", "RuntimeError: no workers"), Symptom::Mistake),
            (of_python("/a/pool.py", "queue.Empty"), Symptom::FailedCheck),
            (of_python("/a/pool.py", "ConnectionResetError: 104"), Symptom::FailedCheck),
            (of_python("/usr/lib/python3/unittest/case.py", "Error: 1"), Symptom::FailedCheck),
            (of_node("/a/lib/pool.js", "Error: no workers"), Symptom::Mistake),
            (of_node("/a/lib/pool.js", "TokenExpiredError: no"), Symptom::FailedCheck),
            (of_node("/a/lib/pool.spec.ts", "Error: no workers"), Symptom::FailedCheck),
            (of_node("/a/node_modules/chai/index.js", "Error: 1"), Symptom::FailedCheck),
        ] {
            let mut failure = finding("gets a worker");
            failure.message.push(Part::log(output.lines()));
            assert_eq!(Symptom::of(&failure), symptom, "{output}");
        }
    }

    #[test]
    fn abort_is_a_failed_check_only_for_an_assertion_on_the_main_thread() {
        for (stack, symptom) in [
            ("*abort *__assert_fail check main *__libc_start_main", Symptom::FailedCheck),
            ("*abort *__assert_fail worker *clone", Symptom::Crash),
            ("*abort *free main *__libc_start_main", Symptom::Crash),
            ("*abort main *__libc_start_main", Symptom::Crash),
            ("main *__libc_start_main", Symptom::Crash),
        ] {
            assert_eq!(Symptom::of(&abort(stack)), symptom, "{stack}");
        }
    }

    #[test]
    fn error_line_has_the_values_that_the_signature_lacks() {
        assert_eq!(error_line(&failure("E   AssertionError: 4 != 5")), "AssertionError: 4 != 5");
    }
}
