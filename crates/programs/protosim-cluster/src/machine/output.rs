//! Finds the reason for a failure in a program's output.
//!
//! The supervisor keeps a [`Tail`] of each program. Its lines go into the message of a failure, and
//! its error goes into the signature. Log formats vary, so all of this is heuristic. A *frame* is a
//! line of a stack trace.

use std::collections::VecDeque;

use protosim_engine::format::abridged;
use serde_json::{Map, Value};

use super::reason;

/// The number of lines in the message of a failure.
const MAX_LINES: usize = 12;

/// Lines from the start of a program only fill a message up to this number of lines.
const LINES_WITH_STARTUP: usize = 3;

/// Longer lines are cut.
const MAX_LINE_BYTES: usize = 400;

/// The maximum number of characters in an error in a signature.
const MAX_SIGNATURE_CHARS: usize = 120;

/// A line says nothing about what happens more than this many nanoseconds later.
const SILENCE: u64 = 1_000_000_000;

const ERROR_WORDS: [&str; 6] = ["error", "fatal", "panic", "exception", "assert", "fail"];
const FATAL_WORDS: [&str; 6] =
    ["fatal", "panic", "assertion", "crashed", "guru meditation", "segmentation fault"];
const HARMLESS_LEVELS: [&str; 4] = [r#""level":"info""#, "level=info", "[info]", "[debug]"];

/// Whether a log line looks like the report of an error.
pub fn is_error(line: &str) -> bool {
    has_word(line, &ERROR_WORDS)
}

/// Whether a log line looks like the reason for a crash.
pub(crate) fn is_fatal(line: &str) -> bool {
    has_word(line, &FATAL_WORDS) && !is_frame(line) && !line.contains("+0x")
}

fn has_word(line: &str, words: &[&str]) -> bool {
    let line = line.to_ascii_lowercase();
    words.iter().any(|word| line.contains(word))
        && !HARMLESS_LEVELS.iter().any(|level| line.contains(level))
}

/// Rewrites a JSON log line to begin with its message, and drops the fields that all lines have.
pub(crate) fn message(line: &str) -> String {
    let Ok(mut fields) = serde_json::from_str::<Map<String, Value>>(line) else {
        return line.trim_start().to_owned();
    };
    let Some(Value::String(message)) = fields.remove("msg") else { return line.to_owned() };
    fields.retain(|name, _| !["level", "ts", "time", "caller"].contains(&&**name));
    fields.iter().fold(message, |text, (name, value)| format!("{text} {name}={value}"))
}

/// A line for a report that shows the time itself. It has no timestamp, and the error in a line of
/// JSON follows the message.
pub fn readable(line: &str) -> String {
    let Ok(mut fields) = serde_json::from_str::<Map<String, Value>>(line) else {
        return without_timestamp(line.trim_start()).to_owned();
    };
    let names = ["msg", "message", "error", "err", "reason"];
    let text = |value: Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let parts: Vec<_> = names.iter().filter_map(|name| fields.remove(*name)).map(text).collect();
    if parts.is_empty() {
        return line.to_owned();
    }
    fields.remove("stacktrace");
    fields.insert("msg".to_owned(), parts.join(": ").replace('\n', " ").into());
    message(&Value::Object(fields).to_string())
}

/// Removes a time of day near the start of a line, if only a date or numbers come before it.
fn without_timestamp(line: &str) -> &str {
    let is_time = |part: &[u8]| {
        let shape = part.iter().map(|byte| if byte.is_ascii_digit() { b'0' } else { *byte });
        shape.eq(*b"00:00:00")
    };
    let mut rest = line;
    while let Some((word, after)) = rest.split_once([' ', '\t']) {
        if word.as_bytes().windows("00:00:00".len()).any(is_time) {
            return after.trim_start_matches("UTC ").trim_start();
        } else if !word.contains(char::is_numeric) && !MONTHS.contains(&word) {
            break;
        }
        rest = after;
    }
    line
}

/// The last lines of a program.
#[derive(Clone, Debug, Default)]
pub(super) struct Tail {
    lines: VecDeque<String>,
    /// The last lines as a reader sees them. A long line is abridged so that it keeps its reason.
    shown: VecDeque<String>,
    /// How many of the lines were written before the machine was ready.
    startup: usize,
    /// The last error, unless only the frames of a stack have followed the line before it. Go
    /// prints hundreds of them after its reason.
    error: Option<String>,
    /// The number of lines since `error`, not counting frames.
    age: usize,
    /// The last fatal line. Hundreds of lines of a crash report may follow it.
    fatal: Option<Fatal>,
    /// When the last line was written.
    written: u64,
    /// Whether the program was silent before it ended. Its last line then says nothing about that.
    is_silent: bool,
}

#[derive(Clone, Debug)]
struct Fatal {
    /// The line. If it is only a heading, also the next one.
    lines: Vec<String>,
    is_heading: bool,
    written: u64,
}

/// Why a program has exited after these lines, as its signature would say it.
#[must_use]
pub fn cause_of_exit(lines: &[String]) -> String {
    let mut tail = Tail::default();
    for line in lines {
        tail.push(0, line);
    }
    tail.cause().unwrap_or_default()
}

impl Tail {
    /// Takes a line that was written at `now`, in nanoseconds.
    pub(super) fn push(&mut self, now: u64, whole: &str) {
        let line = whole[..whole.floor_char_boundary(MAX_LINE_BYTES)].trim_end();
        if line.is_empty() {
            return;
        }
        self.note_fatal(now, line);
        // A long stack trace must not push its error out of the tail.
        if is_frame(line) && self.error.is_some() && self.age == 0 && self.is_full_of_frames() {
            return;
        }
        if !is_frame(line) {
            self.age += 1;
            // A last word such as "ERROR Exiting JVM with code 1" is no reason.
            let is_farewell = self.error.is_some() && line.to_lowercase().contains("exiting");
            // Nor is advice at the start, such as "WARNING: a save may fail under low memory".
            if is_error(line) && !is_farewell && !line.contains("WARNING") {
                self.error = Some(line.to_owned());
                self.age = 0;
            } else if self.age >= MAX_LINES {
                self.error = None;
            }
        }

        if self.lines.len() == MAX_LINES {
            self.lines.pop_front();
            self.shown.pop_front();
            self.startup = self.startup.saturating_sub(1);
        }
        self.lines.push_back(line.to_owned());
        let is_cut = whole.len() > MAX_LINE_BYTES;
        self.shown.push_back(if is_cut {
            abridged(&readable(whole), MAX_LINE_BYTES)
        } else {
            line.into()
        });
    }

    /// The machine is ready, so the lines up to now say little about a later failure.
    pub(super) fn end_startup(&mut self) {
        self.startup = self.lines.len();
    }

    fn note_fatal(&mut self, now: u64, line: &str) {
        self.written = now;
        self.fatal.take_if(|fatal| now.saturating_sub(fatal.written) > SILENCE);
        match &mut self.fatal {
            Some(Fatal { lines, is_heading: true, .. }) if lines.len() == 1 => {
                lines.push(line.to_owned());
            }
            // The report under a heading has no better line.
            Some(Fatal { is_heading: true, .. }) => {}
            _ if is_fatal(line) => {
                let is_heading = line.ends_with(['=', '-', '*', ':']);
                self.fatal = Some(Fatal { lines: vec![line.to_owned()], is_heading, written: now });
            }
            Some(_) | None => {}
        }
    }

    /// The program ends at `now`.
    pub(super) fn end(&mut self, now: u64) {
        self.is_silent = now.saturating_sub(self.written) > SILENCE;
    }

    /// Whether half of the lines are frames that follow the error.
    fn is_full_of_frames(&self) -> bool {
        self.lines.iter().rev().take_while(|line| is_frame(line)).count() >= MAX_LINES / 2
    }

    /// The lines for a report. They begin with the fatal line.
    pub(super) fn excerpt(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(fatal) = &self.fatal
            && !self.lines.contains(&fatal.lines[0])
        {
            lines.clone_from(&fatal.lines);
            lines.push("...".to_owned());
        }

        let routine = self.lines.iter().take(self.startup);
        let routine = routine.take_while(|line| !is_error(line) && !is_fatal(line)).count();
        let skipped = routine.min(self.lines.len().saturating_sub(LINES_WITH_STARTUP));
        lines.extend(self.shown.iter().skip(skipped).cloned());
        lines
    }

    /// The fatal line or the error just before the end, without what differs from run to run.
    pub(super) fn error(&self) -> Option<String> {
        if self.is_silent {
            return None;
        }
        let fatal = self.fatal.as_ref().map(|fatal| fatal.lines.join(" "));
        let error = fatal.or_else(|| self.error.clone())?;
        // Python's `assert` often has no message. Only the traceback then says which one has failed.
        let mut lines = self.lines.iter().map(|line| line.trim_start());
        if constant(&error).trim_end_matches(':') == "AssertionError"
            && let Some(statement) = lines.rfind(|line| line.contains("assert "))
        {
            let statement = statement.chars().take(MAX_SIGNATURE_CHARS).collect();
            return Some(reason::with_status(statement, &error));
        }
        Some(signature(&error))
    }

    /// The reason why a program exited by itself: its fatal line or last error, or else its last
    /// line, without what differs from run to run.
    pub(super) fn cause(&self) -> Option<String> {
        let last = if self.is_silent { None } else { self.lines.back() };
        self.error().or_else(|| self.error.as_ref().or(last).map(|line| signature(line)))
    }
}

/// The innermost function of a stack that has a name, and is not a part of the C library.
pub(super) fn function(frames: &[String]) -> Option<String> {
    let mut frames = frames.iter().filter_map(|frame| frame.split_once(" ("));
    let (name, _) = frames.find(|(name, file)| *name != "??" && !file.contains("/libc."))?;
    Some(format!("in {name}"))
}

/// Reads what the panic hook of Rust prints: `thread 'main' panicked at src/main.rs:2:5:`, the
/// message, and a note or a backtrace.
#[derive(Clone, Debug, Default)]
pub(super) struct Panic {
    report: Option<PanicReport>,
}

#[derive(Clone, Debug)]
pub(super) struct PanicReport {
    /// Such as `src/main.rs:2:5`.
    pub(super) location: String,
    pub(super) message: Vec<String>,
}

impl PanicReport {
    /// Begins a report, if `line` is the first line of one.
    fn begin(line: &str) -> Option<Self> {
        let (_, location) = line.strip_prefix("thread '")?.split_once(" panicked at ")?;
        Some(Self { location: location.strip_suffix(':')?.to_owned(), message: Vec::new() })
    }
}

impl Panic {
    /// Takes a line. Returns whether a report is complete.
    pub(super) fn push(&mut self, line: &str) -> bool {
        let Some(report) = &mut self.report else {
            self.report = PanicReport::begin(line);
            return false;
        };
        if line.starts_with("note: ") || line == "stack backtrace:" {
            return true;
        }
        report.message.push(line[..line.floor_char_boundary(MAX_LINE_BYTES)].to_owned());
        report.message.len() == MAX_LINES
    }

    /// Takes the report that has begun, complete or not.
    pub(super) const fn take(&mut self) -> Option<PanicReport> {
        self.report.take()
    }
}

/// Whether a line belongs to a stack trace of Go, Java, Python or Node. Some programs
/// indent their whole log.
fn is_frame(line: &str) -> bool {
    let has_year = line.trim_start().bytes().take_while(u8::is_ascii_digit).count() == 4;
    line.starts_with(char::is_whitespace) && !has_year
        || line.starts_with("goroutine ")
        || line.starts_with("created by ")
        || line.ends_with(')') && !line.split('(').next().is_some_and(|name| name.contains(' '))
}

/// Whether a line continues the one before it, as a frame of a stack does.
pub fn is_indented(line: &str) -> bool {
    // Python's Rich draws a box around a traceback.
    line.starts_with("  ") || line.starts_with(['\t', '│'])
}

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// A line without dates and the words that contain digits, such as addresses and identifiers.
pub fn constant(line: &str) -> String {
    let words = line.split(|letter: char| letter.is_whitespace() || ",\"{}".contains(letter));
    let words = words.filter(|word| word.contains(char::is_alphabetic) && !MONTHS.contains(word));
    let words: Vec<&str> =
        words.filter(|word| !word.contains(|letter: char| letter.is_ascii_digit())).collect();
    words.join(" ").chars().take(MAX_SIGNATURE_CHARS).collect()
}

/// What a signature keeps of a program's last error.
fn signature(line: &str) -> String {
    reason::with_status(constant(line), line)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tail(text: &str) -> Tail {
        let mut tail = Tail::default();
        for line in text.lines() {
            tail.push(0, line);
        }
        tail
    }

    #[test]
    fn signature_is_the_error_without_numbers() {
        let log = "2026-01-01 00:00:03.1 [17] FATAL:  no segment 0x1f\n00:00:04 LOG:  shut down";
        assert_eq!(tail(log).cause().unwrap(), "FATAL: no segment");
        assert_eq!(constant("7:M 01 Jan 2026 00:00:01.4 # Fatal error"), "Fatal error");
        assert_eq!(tail("IOError: no log\nERROR Exiting JVM").cause().unwrap(), "IOError: no log");
        assert_eq!(
            tail("  2026-01-01 ERROR no id\n  2026-01-01 bye").cause().unwrap(),
            "ERROR no id"
        );
        assert_eq!(tail("starting\nport 80 is taken").cause().unwrap(), "port is taken");
    }

    #[test]
    fn cause_keeps_the_words_that_tell_bugs_apart() {
        let traceback = "Traceback:\n    assert stock >= 0\n           ^^^^^^^^^^";
        for (log, expected) in [
            ("opening\nfatal: no page 17", "fatal: no page"),
            ("opening\nfatal: no page 4", "fatal: no page"),
            ("opening\nfatal: no lock", "fatal: no lock"),
            (
                "curl: (22) The requested URL returned error: 404",
                "curl: The requested URL returned error, HTTP 404",
            ),
            (&format!("{traceback}\nAssertionError"), "assert stock >= 0"),
            (&format!("{traceback}\nAssertionError: 17"), "assert stock >= 0"),
        ] {
            assert_eq!(tail(log).cause().unwrap(), expected, "{log}");
        }
    }

    #[test]
    fn error_is_the_fatal_line_whatever_follows_it() {
        for (fatal, last) in [
            ("FATAL: no page", "see the manual"),
            ("FATAL: no page", "please report this"),
            ("FATAL: no lock", "see the manual"),
        ] {
            let log = format!("{fatal}\n{}{last}", "7\n".repeat(50));
            assert_eq!(tail(&log).error().unwrap(), fatal, "{last}");
        }
    }

    #[test]
    fn assertion_keeps_the_status_that_is_its_message() {
        let cause = |message| {
            tail(&format!("    assert status == 201, status\nAssertionError: {message}")).cause()
        };
        assert_eq!(cause(409).unwrap(), "assert status == 201, status, HTTP 409");
        assert_eq!(cause(7).unwrap(), "assert status == 201, status");
    }

    #[test]
    fn long_crash_report_does_not_hide_its_fatal_line() {
        let report = "used_memory:17\nerrors_total:0\n".repeat(50);
        let tail =
            tail(&format!("=== ASSERTION FAILED ===\nlog.c:7 'is_open' is false\n{report}bye"));
        assert_eq!(tail.error().unwrap(), "ASSERTION FAILED 'is_open' is false");
        assert!(tail.excerpt().concat().contains("log.c:7"));
    }

    #[test]
    fn long_line_keeps_its_reason() {
        let filler = "x".repeat(MAX_LINE_BYTES);
        let json = format!(r#"{{"a":"{filler}","msg":"no log","error":"torn","z":"{filler}"}}"#);
        assert!(tail(&json).excerpt().concat().contains("no log: torn"));
        assert!(
            tail(&format!("cannot open {filler}: torn")).excerpt().concat().ends_with(": torn")
        );
    }

    #[test]
    fn only_a_leading_timestamp_is_removed() {
        assert_eq!(readable("7:M 01 Jan 2026 00:00:01.4 # bye"), "# bye");
        assert_eq!(readable("2026-01-01 00:00:03.1 UTC [17] LOG: up"), "[17] LOG: up");
        assert_eq!(readable("due at 00:00:03 again"), "due at 00:00:03 again");
    }

    #[test]
    fn startup_lines_make_room_for_later_ones() {
        let mut tail = tail("banner\nloading\nlistening");
        tail.end_startup();
        tail.push(0, "one");
        tail.push(0, "two");
        assert_eq!(tail.excerpt(), ["listening", "one", "two"]);
    }

    #[test]
    fn line_long_before_the_end_is_no_cause() {
        let mut tail = tail("accepting connections");
        tail.end(2 * SILENCE);
        assert_eq!(tail.cause(), None);
    }

    #[test]
    fn long_stack_does_not_hide_its_reason() {
        let frames = "goroutine 1 [running]:\nmain.fail(0x1, 0x2)\n\t/x/main.go:7\n".repeat(50);
        let tail = tail(&format!("panic: lost entry 12\n\n{frames}"));
        assert_eq!(tail.cause().unwrap(), "panic: lost entry");
        assert!(tail.excerpt().concat().contains("panic: lost entry 12"));
    }
}
