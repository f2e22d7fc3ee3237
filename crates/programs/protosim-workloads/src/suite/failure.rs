//! Turns a failed test into a finding, whose signature has the test's name and its error.
//!
//! The name alone would let a known failure, such as a refused connection, excuse a wrong result.
//! Where faults break connections, a network error has no name: any test can meet such a fault.

use protosim_cluster::machine::{Event, reason};
use protosim_cluster::suite::BLOCKED_FOR_GOOD;
use protosim_engine::run::{Description, FindingKind, Part};
use protosim_hangs::is_in_python_library;

use super::results::{Test, TestStatus};

/// The summary of all errors that are about a connection.
const NETWORK_ERROR: &str = "a network error";

/// What can make a test fail besides its own code.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Exposure {
    /// Only the test's timing changes.
    #[default]
    Delays,
    /// The test's servers and connections have faults.
    Faults,
}

/// A long message keeps this many lines of its start, and as many of its end.
const LINES: usize = 10;

/// The violation of a test, if it has failed. `all` is empty unless all results are known.
pub(super) fn violation(test: &Test, all: &[Test], exposure: Exposure) -> Option<Event> {
    let Test { name, status: TestStatus::Failed(text) } = test else { return None };
    let mut lines: Vec<_> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    let place = place(name, text, exposure);

    drop_frames_of_rust(&mut lines);
    drop_frames_of_python(&mut lines);
    abridge(&mut lines, name);
    let mut message = Description::new(format!("The test `{name}` fails.")).with(Part::log(lines));
    if !all.is_empty() {
        let count = |status| all.iter().filter(|test| test.status == status).count();
        let [passed, skipped] = [TestStatus::Passed, TestStatus::Skipped].map(count);
        let failed = all.iter().filter(|test| test.has_failed()).count();
        let counts = format!("Tests: {failed} failed, {passed} passed, {skipped} skipped.");
        message.push(Part::prose(counts));
    }
    Some(Event::test_failed(FindingKind::Safety, name, place, message))
}

/// Keeps the start and the end of a long message.
///
/// If an error comes from deep inside a library, both ends of pytest's traceback are library code.
/// The failed statement of the test then replaces the start.
fn abridge(lines: &mut Vec<&str>, name: &str) {
    if lines.len() <= 2 * LINES {
        return;
    }
    let end = lines.len() - LINES;
    // pytest prints a statement with the mark `>`, and below it a place such as `test_a.py:38:`.
    let file = name.split("::").next().unwrap_or(name);
    let is_place = |line: &&str| line.strip_prefix(file).is_some_and(|rest| rest.starts_with(':'));
    let place = lines.iter().rposition(is_place).filter(|place| (LINES..end).contains(place));
    let statement = place.and_then(|place| {
        let start = lines[..place].iter().rposition(|line| line.starts_with('>'))?;
        Some(start.max(place + 1 - LINES)..place + 1)
    });
    let Some(statement) = statement else {
        lines.splice(LINES..end, ["..."]);
        return;
    };
    // The exceptions at the start stay, because they decide whether the failure is a mistake.
    let before = &lines[..statement.start.min(LINES)];
    let errors = Vec::from_iter(before.iter().copied().filter(|line| line.starts_with("E ")));
    *lines = [&errors[..], &["..."], &lines[statement], &["..."], &lines[end..]].concat();
}

/// With `RUST_BACKTRACE`, the standard library's frames would crowd out the user's.
fn drop_frames_of_rust(lines: &mut Vec<&str>) {
    for line in std::mem::take(lines) {
        if line.trim_start().starts_with("at /rustc/") {
            // The line above has the name of the function.
            lines.pop();
        } else {
            lines.push(line);
        }
    }
}

/// A traceback of `unittest` may begin with many frames of the runner and of `asyncio`.
fn drop_frames_of_python(lines: &mut Vec<&str>) {
    let is_frame = |line: &str| line.starts_with("  File \"");
    let first = lines.iter().position(|line| is_frame(line));
    let own = lines.iter().position(|line| is_frame(line) && !is_in_python_library(line));
    // The error of an earlier traceback is not indented, and must stay.
    if let (Some(first), Some(own)) = (first, own)
        && lines[first..own].iter().all(|line| line.starts_with(' '))
    {
        lines.drain(first..own);
    }
}

/// The violation of a test that was killed, so that the others could run.
pub(super) fn hang(name: &str) -> Event {
    let message =
        format!("The test `{name}` does not finish. If it is only slow, raise `--within`.");
    Event::test_failed(FindingKind::NoProgress, name, format!("`{name}`"), message)
}

/// The name of a failed test with the error in its output.
pub(super) fn place(name: &str, output: &str, exposure: Exposure) -> String {
    let lines: Vec<_> = output.lines().filter(|line| !line.trim().is_empty()).collect();
    if let Some(first) = lines.first().filter(|line| line.starts_with(BLOCKED_FOR_GOOD)) {
        return format!("`{name}`: {first}");
    }
    match error(&lines) {
        Some(error) if error == NETWORK_ERROR && exposure == Exposure::Faults => {
            format!("any test: {error}")
        }
        Some(error) if !error.is_empty() => format!("`{name}`: {error}"),
        Some(_) | None => format!("`{name}`"),
    }
}

/// The error in the output of a test, without what differs from run to run.
fn error(lines: &[&str]) -> Option<String> {
    // Rust prints the message below this line, and then the values that an assertion has compared.
    if let Some(index) = lines.iter().position(|line| line.contains(" panicked at ")) {
        let message = lines.get(index + 1)?;
        let values = lines[index + 2..lines.len().min(index + 4)].join(" ");
        return Some(reason::with_status(summary(message), &values));
    }

    let pytest = || {
        // Of chained exceptions, the last one is what the test has seen.
        let is_error = |line: &&&str| line.starts_with("E ");
        let block = lines.iter().rev().skip_while(|line| !is_error(line)).take_while(is_error);
        block.last()?.strip_prefix("E ")
    };
    let go_panic = || lines.iter().copied().find(|line| line.starts_with("panic: "));
    let exception = || lines.iter().copied().rfind(|line| is_exception(line));
    // The lines of `t.Log` look the same, but usually come earlier.
    let go = || lines.iter().rev().find_map(|line| Some(line.split_once("_test.go:")?.1));
    let line =
        pytest().or_else(|| tap_error(lines)).or_else(go_panic).or_else(exception).or_else(go);
    let line = line.or_else(|| end_of_traceback(lines)).or_else(|| error_in_go_helper(lines));
    line.or_else(|| lines.first().copied()).map(summary)
}

/// The last line of `t.Fatal` or `t.Error` in a file that is no test, such as `testing.go:705: ...`.
fn error_in_go_helper<'a>(lines: &[&'a str]) -> Option<&'a str> {
    lines.iter().rev().find_map(|line| {
        let (file, rest) = line.trim_start().split_once(".go:")?;
        let (number, error) = rest.split_once(": ")?;
        // Stack traces and most loggers name files too, but not in this form.
        let is_file = file.chars().all(|letter| letter.is_alphanumeric() || letter == '_');
        (is_file && number.parse::<u32>().is_ok()).then_some(error)
    })
}

/// The exception below the last frame of Python. Its class may have any name, such as `Empty`.
fn end_of_traceback<'a>(lines: &[&'a str]) -> Option<&'a str> {
    let last_frame = lines.iter().rposition(|line| line.starts_with("  File \""))?;
    lines[last_frame..].iter().copied().find(|line| !line.starts_with(' '))
}

/// The first line of `error` in the YAML block that follows a failed test in TAP.
fn tap_error<'a>(lines: &[&'a str]) -> Option<&'a str> {
    let mut lines = lines.iter().map(|line| line.trim());
    if lines.next()? != "---" {
        return None;
    }
    let value = lines.find_map(|line| line.strip_prefix("error: "))?;
    if value == "|-" { lines.next() } else { Some(value.trim_matches(['\'', '"'])) }
}

/// Whether a line begins with the class of an exception, as in Python, Java or JavaScript.
fn is_exception(line: &str) -> bool {
    let class = line.trim_start().split([':', ' ']).next().unwrap_or_default();
    class.ends_with("Error") || class.ends_with("Exception") || class == "error"
}

/// Each fault breaks a connection in its own way, so all of those are one error.
fn summary(error: &str) -> String {
    if reason::is_of_network(error) {
        return reason::with_status(NETWORK_ERROR.to_owned(), error);
    }
    reason::of(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tests_that_pass_on_an_injected_error_share_one_place() {
        let refused = "E   redis.exceptions.ConnectionError: Connection refused";
        let places = |output, exposure| ["a", "b"].map(|name| place(name, output, exposure));
        assert_eq!(places(refused, Exposure::Faults), ["any test: a network error"; 2]);
        assert_eq!(places(refused, Exposure::Delays)[1], "`b`: a network error");
        assert_eq!(places("E   KeyError: 'x'", Exposure::Faults)[1], "`b`: KeyError");
    }

    #[test]
    fn long_traceback_keeps_the_failed_statement_of_the_test() {
        let abridged = |name| {
            let own = [">       urlopen(url)", "test_a.py:38: "];
            let mut lines = [&["E   Empty"][..], &["cause"; 30], &own, &["library"; 30]].concat();
            abridge(&mut lines, name);
            lines.dedup();
            lines
        };
        let expected =
            ["E   Empty", "...", ">       urlopen(url)", "test_a.py:38: ", "...", "library"];
        assert_eq!(abridged("test_a.py::test_get"), expected);
        assert_eq!(abridged("TestGet"), ["E   Empty", "cause", "...", "library"]);
    }

    #[test]
    fn traceback_begins_in_the_code_of_the_user() {
        let runner = ["  File \"/usr/lib/python3.11/asyncio/runners.py\", line 118", "    run()"];
        let own = ["  File \"/app/test_a.py\", line 3", "    get()"];
        let mut lines = [&["Traceback:"][..], &runner, &own, &runner].concat();
        drop_frames_of_python(&mut lines);
        assert_eq!(lines, [&["Traceback:"][..], &own, &runner].concat());

        let fedora = "  File \"/usr/lib64/python3.13/unittest/case.py\", line 58";
        let mut lines = [&[fedora][..], &own].concat();
        drop_frames_of_python(&mut lines);
        assert_eq!(lines, own);

        let chained = [&runner[..], &["KeyError: 1"], &own].concat();
        let mut lines = chained.clone();
        drop_frames_of_python(&mut lines);
        assert_eq!(lines, chained);
    }

    #[test]
    fn error_in_a_helper_of_go_is_not_mistaken_for_the_log_around_it() {
        let output = "[DEBUG] connecting
            testing.go:705: peer mismatch
            [INFO] node.go:9: stopping
            {\"caller\":\"node.go:9\", \"message\": \"stopped\"}";
        assert_eq!(place("a", output, Exposure::Delays), "`a`: peer mismatch");
    }

    #[test]
    fn exception_of_python_is_the_error_whatever_its_name() {
        let output = "Traceback (most recent call last):\n  File \"a.py\", line 3\n    get()\n\
                      pool.Closed: no workers";
        assert_eq!(place("a", output, Exposure::Delays), "`a`: pool.Closed no workers");
    }
}
