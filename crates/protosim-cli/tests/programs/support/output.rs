//! The result of a command, with assertions on it and its redacted form for snapshots.

use std::path::{Path, PathBuf};

use regex::Regex;
use serde_json::Value;

use super::exit;

/// Patterns for the parts of a report that depend on the host, each with its replacement.
///
/// Another build of `sh` or Python makes other system calls, which changes the hashes, the times
/// and the number of events.
const REDACTIONS: &[(&str, &str)] = &[
    (r"(?m)^(note: seed \d+ (has taken|is still)|shrinking for \d).*\n", ""),
    (r"(?m)^note: (the run violates|this run is too slow).*\n", ""),
    (r"(?m)^booting for \d.*\n(  .*\n)*", ""),
    (r"\b([0-9a-f]{16}){1,2}\b", "[HASH]"),
    (r"/runs/[^/]+/", "/runs/[RUN]/"),
    (r"\b(x86_64|aarch64)\b", "[ARCH]"),
    (r"events, in [^,\n]+", "events, in [TIME]"),
    (r"(?m)^ +\d+\.\d{6}s", "    [TIME]"),
    (r"\b\d+\.\d+ ?(s|ms|µs)\b", "[TIME]"),
    (r"\b[\d,]+ (events|sent)\b", "[N] $1"),
];

pub(crate) struct Output {
    pub(crate) code: i32,
    /// All of stderr, followed by all of stdout.
    pub(crate) text: String,
    /// The directory in which the command ran.
    directory: PathBuf,
}

impl Output {
    pub(super) fn new(output: std::process::Output, directory: &Path) -> Self {
        Self {
            code: output.status.code().unwrap(),
            text: String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned(),
            directory: directory.canonicalize().unwrap(),
        }
    }

    #[track_caller]
    pub(crate) fn exits(&self, code: i32) -> &Self {
        assert_eq!(self.code, code, "{}", self.text);
        self
    }

    /// Asserts the exit code, and that the text contains each part.
    #[track_caller]
    pub(crate) fn has(&self, code: i32, parts: &[&str]) -> &Self {
        self.exits(code);
        for part in parts {
            assert!(self.text.contains(part), "no `{part}` in:\n{}", self.text);
        }
        self
    }

    #[track_caller]
    pub(crate) fn lacks(&self, part: &str) -> &Self {
        assert!(!self.text.contains(part), "`{part}` in:\n{}", self.text);
        self
    }

    /// Asserts that the command succeeded, and printed the parts in this order.
    #[track_caller]
    pub(crate) fn has_in_order(&self, parts: &[&str]) {
        self.exits(exit::OK);
        let mut rest = self.text.as_str();
        for part in parts {
            let start = rest.find(part);
            assert!(start.is_some(), "`{part}` is missing or out of order in:\n{}", self.text);
            rest = &rest[start.unwrap() + part.len()..];
        }
    }

    /// The result of a command with `--format json`.
    #[track_caller]
    pub(crate) fn record(&self) -> Value {
        serde_json::from_str(self.text.lines().last().unwrap()).expect(&self.text)
    }

    /// The trace hash of a run with `--format json`.
    #[track_caller]
    pub(crate) fn trace_hash(&self) -> String {
        self.record()["trace_hash"].as_str().expect(&self.text).to_owned()
    }

    /// The whole text, without the parts that depend on the host.
    pub(crate) fn redacted(&self) -> String {
        let mut text = self.text.replace(self.directory.to_str().unwrap(), "[DIR]");
        for (pattern, replacement) in REDACTIONS {
            text = Regex::new(pattern).unwrap().replace_all(&text, *replacement).into_owned();
        }
        text
    }

    /// Asserts that the command refused `input`. Returns that input, quoted, and its error, as one
    /// entry of a snapshot.
    #[track_caller]
    pub(crate) fn error_for(&self, input: &str) -> String {
        assert_eq!(self.code, exit::BAD_INPUT, "{input}\n{}", self.text);
        format!("> {}\n{}\n\n", input.replace('\n', "\n> "), self.redacted().trim_end())
    }
}
