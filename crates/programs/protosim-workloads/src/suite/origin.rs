//! Finds out whether a panic or an exception comes from a test, or from the code under test.
//!
//! Only the project's own files count as code under test, because its dependencies include the
//! libraries that provide assertions and mocks.

use std::{env, fs};

use protosim_cluster::machine::reason;
use protosim_hangs::is_in_go_library;

/// The attributes that begin the tests of a Rust file.
const TEST_ATTRIBUTES: [&str; 5] = ["cfg(test", "(all(test", "(any(test", "test]", "test("];

const SCRIPT_EXTENSIONS: [&str; 6] = ["js", "cjs", "mjs", "ts", "cts", "mts"];

/// The directories of a runtime and of installed packages.
const FOREIGN_DIRECTORIES: [&str; 4] =
    ["lib/python", "lib64/python", "-packages/", "node_modules/"];

/// A panic with one of these words may report a deadline of the test, whichever file raises it.
const DEADLINE_WORDS: [&str; 4] = ["deadline", "elapsed", "timed out", "timeout"];

/// An exception with one of these words may report a deadline of the test, such as `queue.Empty`
/// after a wait for an item.
const EXPIRY_WORDS: [&str; 4] = ["Empty", "Full", "Expire", "expire"];

/// The errors that the runtimes of Python, JavaScript and Java raise for a programming mistake, as
/// they appear in a signature.
const MISTAKES: [&str; 11] = [
    "AttributeError",
    "IndexError",
    "InvalidStateError",
    "KeyError",
    "TypeError",
    "UnboundLocalError",
    "ZeroDivisionError",
    "changed size during iteration",
    "ConcurrentModificationException",
    "IndexOutOfBoundsException",
    "NullPointerException",
];

/// A panic or an exception that comes from the code under test.
#[derive(Debug, PartialEq, Eq)]
pub struct LibraryError {
    /// The name of the source file that has raised the panic or exception.
    pub file: String,
    /// The report of the panic or exception.
    pub text: String,
    /// Whether no correct library raises this error on purpose, not even after it has lost a
    /// connection.
    pub is_mistake: bool,
}

/// The first panic in the `lines` of a test's output, or else its last exception, if that comes from the
/// code under test.
///
/// An error that reports a deadline does not count, because a late peer explains it. Neither does
/// an exception that reports a broken connection.
#[must_use]
pub fn library_error(lines: &[&str], test: &str) -> Option<LibraryError> {
    let lines = Vec::from_iter(lines.iter().map(|line| line.trim()));
    let error = |path: &str, lines: &[&str], is_mistake| LibraryError {
        file: path.rsplit('/').next().unwrap_or(path).to_owned(),
        text: lines.join("\n"),
        is_mistake,
    };

    if let Some(start) = lines.iter().position(|line| begins_panic(line)) {
        let report = &lines[start..];
        let Some((_, location)) = report[0].split_once(" panicked at ") else {
            let file = panicking_go_file(report).filter(|_| !names_deadline(report[0]));
            return file.map(|file| error(file, report, true));
        };
        let is_own =
            !names_deadline(report.get(1).unwrap_or(&"")) && is_rust_library(location, test);
        return is_own.then(|| error(location.split(':').next().unwrap_or_default(), report, true));
    }

    let file = raising_file(&lines).filter(|file| is_script_library(file, test))?;
    // The other lines quote source code, which often has a parameter named `timeout`.
    let exceptions = Vec::from_iter(lines.iter().filter(|line| states_exception(line)));
    let is_expected = exceptions.iter().any(|exception| {
        names_deadline(exception)
            || reason::is_of_network(exception)
            || EXPIRY_WORDS.iter().any(|word| exception.contains(word))
    });
    let is_bug = |line: &&&str| is_mistake(line) || line.contains("AssertionError");
    (!is_expected).then(|| error(file, &lines, exceptions.iter().any(is_bug)))
}

/// Whether a line of output is the first one of a panic in Go or Rust.
pub(super) fn begins_panic(line: &str) -> bool {
    line.starts_with("panic: ")
        || line.starts_with("fatal error: ")
        || line.contains(" panicked at ")
}

/// The innermost file of a goroutine's panic outside of libraries, unless it belongs to the tests.
fn panicking_go_file<'a>(report: &[&'a str]) -> Option<&'a str> {
    // The runtime blames no particular goroutine for a deadlock or a timeout.
    let stack = report.iter().position(|line| line.starts_with("goroutine "))?;
    if !report[stack].contains("[running") {
        return None;
    }
    let mut frames = report[stack + 1..].chunks_exact(2);
    let frame = frames.find(|frame| {
        let is_dependency = frame[1].contains("/pkg/mod/") || frame[1].contains("/vendor/");
        !frame[0].starts_with("panic(") && !is_in_go_library(frame[0]) && !is_dependency
    })?;
    let (file, _) = frame[1].rsplit_once(':')?;
    (!is_test_file(file) && !frame[0].starts_with("created by ")).then_some(file)
}

/// Whether a source file has tests or their helpers, judging by its name and its directory.
pub(super) fn is_test_file(path: &str) -> bool {
    path.rsplit('/').take(2).any(|name| name.contains("test"))
}

/// Whether the text of an `error` says that some time has run out.
#[must_use]
pub fn names_deadline(error: &str) -> bool {
    let error = error.to_ascii_lowercase();
    DEADLINE_WORDS.iter().any(|word| error.contains(word))
}

/// Whether an `error` is one that a runtime raises for a programming mistake.
///
/// An assertion may quote a mistake, as in "`AssertionError`: `KeyError` not raised".
#[must_use]
pub fn is_mistake(error: &str) -> bool {
    let error = error.to_ascii_lowercase();
    let is_quoted = ["assert", "expect", "did not raise"].iter().any(|word| error.contains(word));
    !is_quoted && MISTAKES.iter().any(|mistake| error.contains(&mistake.to_ascii_lowercase()))
}

/// Whether the `location` of a panic, such as `src/pool.rs:3:5`, belongs to the project but cannot
/// be a part of `test`.
fn is_rust_library(location: &str, test: &str) -> bool {
    let Some((file, position)) = location.split_once(".rs:") else { return false };
    // Dependencies have absolute paths.
    let is_source = !file.starts_with('/') && file.split('/').any(|part| part == "src");
    if !is_source || file.contains("test") {
        return false;
    }
    // Unit tests share the file of their module, and any name may be that of a test in the root.
    let module = file.trim_end_matches("/mod").rsplit('/').next().unwrap_or_default();
    let is_root = module == "lib" || module == "main" || file.contains("src/bin/");
    if !is_root && test.split([' ', ':']).all(|part| part != module) {
        return true;
    }
    let line = position.split(':').next().and_then(|line| line.parse().ok());
    let Some((line, source)) = line.zip(rust_source(file)) else { return false };
    precedes_tests(&source, line)
}

/// The path of a panic is relative to the workspace, which may be above the current directory.
fn rust_source(file: &str) -> Option<String> {
    let directory = env::current_dir().ok()?;
    let workspace = directory.ancestors().find(|parent| parent.join("Cargo.lock").exists())?;
    fs::read_to_string(workspace.join(format!("{file}.rs"))).ok()
}

/// Whether the line with this number is above all tests of a Rust file.
fn precedes_tests(source: &str, number: usize) -> bool {
    let lines = Vec::from_iter(source.lines().map(str::trim));
    let Some(above) = lines.get(..number) else { return false };
    !above.iter().enumerate().any(|(index, line)| {
        let is_marked =
            line.starts_with("#[") && TEST_ATTRIBUTES.iter().any(|mark| line.contains(mark));
        // An import, or a module in another file, brings no test into this one.
        let next = lines.get(index + 1).copied().unwrap_or_default();
        let is_declaration = line.ends_with(';') || line.ends_with(']') && next.ends_with(';');
        is_marked && !is_declaration || line.starts_with("#![cfg(test")
    })
}

/// The file of the innermost frame in a traceback of Python or a stack of JavaScript.
fn raising_file<'a>(lines: &[&'a str]) -> Option<&'a str> {
    let of_python = lines.iter().rev().find_map(|line| python_frame(line));
    of_python.or_else(|| lines.iter().find_map(|line| javascript_frame(line)))
}

/// Python prints `File "pool.py", line 7`, and pytest prints `pool.py:7: KeyError`.
fn python_frame(line: &str) -> Option<&str> {
    let (file, _) = match line.strip_prefix("File \"") {
        Some(rest) => rest.split_once('"')?,
        None => line.split_once(':').filter(|(file, _)| !file.contains(' '))?,
    };
    (file.rsplit_once('.')?.1 == "py").then_some(file)
}

/// Such as `at Pool.get (/app/pool.js:7:3)`.
fn javascript_frame(line: &str) -> Option<&str> {
    let location = line.strip_prefix("at ")?.trim_end_matches(')').rsplit('(').next()?;
    let file = location.rsplitn(3, ':').nth(2)?;
    SCRIPT_EXTENSIONS.contains(&file.rsplit_once('.')?.1).then_some(file)
}

/// Whether a `file` of Python or JavaScript belongs to the project, but not to its tests.
fn is_script_library(file: &str, test: &str) -> bool {
    if FOREIGN_DIRECTORIES.iter().any(|directory| file.contains(directory)) {
        return false;
    }
    // The directories above the project may have any name.
    let mut names = file.rsplit('/').take(3);
    let has_test_name = names.any(|name| name.contains("test") || name.contains("spec"));
    !has_test_name && file.rsplit('/').next().is_some_and(|name| !test.contains(name))
}

/// Whether a line has the class or the message of an exception.
fn states_exception(line: &str) -> bool {
    let class = line.split_once(": ").map_or(line, |(class, _)| class);
    let class = class.split_once(" [").map_or(class, |(class, _code)| class);
    line.starts_with("E ")
        || class.chars().all(|each| each.is_alphanumeric() || "._".contains(each))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panic_of_go_belongs_to_its_innermost_frame_outside_the_standard_library() {
        let file = |state: &str, culprit: &str| {
            let report = format!(
                "panic: sync: negative WaitGroup counter\n\ngoroutine 7 [{state}]:\n\
                 sync.(*WaitGroup).Add(0x0?)\n\t/go/src/sync/waitgroup.go:62 +0xe5\n\
                 example.com/raft.stop()\n\t/src/raft/{culprit}:9 +0x1d\n\
                 example.com/raft.TestStop()\n\t/src/raft/raft_test.go:3 +0x1d"
            );
            library_error(&Vec::from_iter(report.lines()), "TestStop").map(|error| error.file)
        };
        assert_eq!(file("running", "raft.go").as_deref(), Some("raft.go"));
        assert_eq!(file("running", "testing.go"), None);
        assert_eq!(file("chan receive", "raft.go"), None);
    }

    #[test]
    fn line_of_rust_belongs_to_the_library_until_the_tests_begin() {
        let source = "#[cfg(test)]
            mod more_tests;
            fn close() { assert!(is_open()) }
            #[cfg(test)]
            mod tests {
                fn check() { assert!(is_done()) }
            }";
        assert!(precedes_tests(source, 3));
        assert!(!precedes_tests(source, 6));
        assert!(!precedes_tests("#[tokio::test]\nasync fn a() {\nassert!(false);\n}", 3));
        assert!(!precedes_tests("#[test] fn a() { assert!(false) }", 1));
        // The file is not the one that was compiled.
        assert!(!precedes_tests("fn close() {}", 2));
    }
}
