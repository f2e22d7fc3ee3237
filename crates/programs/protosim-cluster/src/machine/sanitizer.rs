//! Finds the reports of sanitizers and of Go's race detector in the output of programs.
//!
//! Many of these tools let the program continue, so its exit code proves nothing. A report is
//! collected up to its last line, and then fails the run. Its signature has the kind of error and
//! its source locations, but no addresses or thread IDs. Times are uptimes in nanoseconds.

use std::collections::BTreeMap;

use protosim_engine::run::{Description, FindingKind, Part};
use protosim_kernel::{Job, Stream};

use super::event::Violation;
use crate::config::MachineConfig;
use crate::property_names::SANITIZER;

/// A report ends after this long without a line, since a fault may have stopped its program.
const TIMEOUT: u64 = 5_000_000_000;
/// A report of undefined behavior ends after this long without a line. Such a report has no closing
/// line if it comes from gcc.
const SHORT_TIMEOUT: u64 = 10_000_000;
const MAX_LINES: usize = 1000;

const DATA_RACE: &str = "data race";
/// Go prints this line before and after a report.
const GO_DELIMITER: &str = "==================";

/// Stack frames with these parts belong to a sanitizer or to a standard library.
const LIBRARY_FRAMES: [&str; 10] = [
    "libsanitizer/",
    "compiler-rt/",
    "san.so",
    "__interceptor_",
    " __asan_",
    " __tsan_",
    "/include/c++/",
    "sysdeps/",
    "/src/runtime/",
    "/rustc/",
];

/// The unfinished reports of one machine.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reports {
    by_source: BTreeMap<(Job, Stream), Report>,
}

impl Reports {
    /// Takes a line of output, and returns the report that it completes.
    pub(super) fn push(&mut self, now: u64, source: (Job, Stream), line: &str) -> Option<Report> {
        let Some(report) = self.by_source.get_mut(&source) else {
            let heading = Heading::parse(line)?;
            self.by_source
                .insert(source, Report { heading, lines: vec![line.into()], updated: now });
            return None;
        };

        if line != GO_DELIMITER {
            report.lines.push(line.to_owned());
        }
        // Without a closing line, the program's own output must not prolong a report.
        if report.heading.location.is_none() {
            report.updated = now;
        }
        let is_last = line == GO_DELIMITER || line.contains("SUMMARY: ");
        if is_last || report.lines.len() == MAX_LINES {
            self.by_source.remove(&source)
        } else {
            None
        }
    }

    pub(super) fn deadline(&self) -> Option<u64> {
        self.by_source.values().map(Report::deadline).min()
    }

    /// Removes the reports that have timed out.
    pub(super) fn take_due(&mut self, now: u64) -> Vec<Report> {
        let due = self.by_source.extract_if(.., |_, report| report.deadline() <= now);
        due.map(|(_, report)| report).collect()
    }

    /// Removes the reports of a program that has ended.
    pub(super) fn take_of(&mut self, job: Job) -> Vec<Report> {
        let own = self.by_source.extract_if(.., |(source, _), _| *source == job);
        own.map(|(_, report)| report).collect()
    }

    pub(crate) fn unfinished(&self) -> impl Iterator<Item = &Report> {
        self.by_source.values()
    }
}

/// What the first line of a report says.
#[derive(Clone, Debug)]
struct Heading {
    tool: String,
    /// Such as `heap-use-after-free`.
    error: String,
    /// Only undefined behavior has its source location here.
    location: Option<String>,
}

impl Heading {
    fn parse(line: &str) -> Option<Self> {
        if line == "WARNING: DATA RACE" {
            let tool = "Go's race detector".to_owned();
            return Some(Self { tool, error: DATA_RACE.to_owned(), location: None });
        }

        // Every line of output comes here, and this is much faster than splitting it.
        if !line.contains(": ") {
            return None;
        }

        // `main.c:7:12: runtime error: ...`. Go's panics have the same words, but no column.
        if let Some((before, _)) = line.split_once(": runtime error: ") {
            let (file_and_line, column) = before.rsplit_once(':')?;
            column.parse::<u32>().ok()?;
            return Some(Self {
                tool: "UndefinedBehaviorSanitizer".to_owned(),
                error: "undefined behavior".to_owned(),
                location: Some(source_location(file_and_line.rsplit(' ').next()?)?),
            });
        }

        // `==7==ERROR: AddressSanitizer: ...`, or `WARNING: ThreadSanitizer: ... (pid=7)`.
        let (before, description) = line.split_once("Sanitizer: ")?;
        let (level, name) = before.rsplit_once(": ")?;
        let is_report = level.ends_with("==ERROR")
            || (level.ends_with("WARNING") && (name == "Memory" || description.contains("(pid=")));
        if !is_report {
            return None;
        }
        let error = if name == "Leak" { "memory leak".to_owned() } else { error_name(description) };
        Some(Self { tool: format!("{name}Sanitizer"), error, location: None })
    }
}

/// The words before the details, such as `on address 0x10` or `(pid=7)`.
fn error_name(description: &str) -> String {
    let words = description.split(':').next().unwrap_or_default().split(' ');
    let is_name = |word: &&str| *word != "on" && word.starts_with(char::is_alphabetic);
    words.take_while(is_name).collect::<Vec<_>>().join(" ")
}

#[derive(Clone, Debug)]
pub(crate) struct Report {
    heading: Heading,
    lines: Vec<String>,
    updated: u64,
}

impl Report {
    const fn deadline(&self) -> u64 {
        self.updated + if self.heading.location.is_some() { SHORT_TIMEOUT } else { TIMEOUT }
    }

    pub(crate) fn violation(&self, config: &MachineConfig) -> Violation {
        let machine = &config.name;
        let Heading { tool, error, .. } = &self.heading;
        let locations = self.locations().join(" and ");
        let place =
            if locations.is_empty() { error.clone() } else { format!("{error} at {locations}") };
        let message = Description::new(format!("{tool} reports an error on {machine}: {place}"))
            .with(Part::log(&self.lines));
        Violation { kind: FindingKind::Safety, property: SANITIZER, test: None, place, message }
    }

    fn locations(&self) -> Vec<String> {
        if let Some(location) = &self.heading.location {
            return vec![location.clone()];
        }
        // Each stack is a paragraph. A race has two accesses, and either can come first.
        let count = if self.heading.error == DATA_RACE { 2 } else { 1 };
        let stacks = self.lines.split(String::is_empty);
        let mut locations: Vec<_> = stacks.filter_map(innermost_location).take(count).collect();
        locations.sort();
        locations.dedup();
        locations
    }
}

/// The program's innermost frame: its source location, or else its offset in the executable.
fn innermost_location(stack: &[String]) -> Option<String> {
    let is_frame = |line: &&String| line.trim_start().starts_with('#') || line.contains(" +0x");
    let is_own = |line: &&String| !LIBRARY_FRAMES.iter().any(|part| line.contains(part));
    let mut words = stack.iter().filter(is_frame).filter(is_own).flat_map(|line| line.split(' '));
    words.clone().find_map(source_location).or_else(|| {
        let offset = words.find(|word| word.starts_with('(') && word.contains("+0x"))?;
        Some(offset.trim_matches(['(', ')']).rsplit('/').next()?.to_owned())
    })
}

/// Shortens `/src/main.c:7:12` to `main.c:7`. `None` for any other kind of word.
fn source_location(word: &str) -> Option<String> {
    let mut parts = word.rsplit('/').next()?.split(':');
    let file = parts.next()?;
    let line: u32 = parts.next()?.parse().ok()?;
    let (_, extension) = file.rsplit_once('.')?;
    extension.starts_with(char::is_alphabetic).then(|| format!("{file}:{line}"))
}
