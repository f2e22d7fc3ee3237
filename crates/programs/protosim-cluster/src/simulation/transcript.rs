//! Keeps the recent log lines and commands of a run, and picks those that help to recognize a
//! failure.
//!
//! Lines are compared by their *gist*, the text without numbers and dates. A line whose gist
//! already appeared in the boot, or earlier on the same machine, is routine and is left out.

use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use protosim_engine::engine::{NodeIndex, Time};
use protosim_engine::format::abridged;
use protosim_engine::run::{Finding, FindingKind, Part, TimedLine};

use crate::cluster::Cluster;
use crate::config::Config;
use crate::history::Diagnosis;
use crate::machine::output::{self, message, readable};
use crate::property_names::BECOMES_READY;
use crate::scenario::Section;

/// The number of recent lines that are kept.
const KEPT: usize = 4096;

// How many lines of each kind a report shows.
const LOGS: usize = 8;
const FIRST_ERRORS: usize = 3;
const STARTUP: usize = 2;
const COMMANDS: usize = 6;
const REMARKS: usize = 6;
const DAMAGES: usize = 2;

/// With these lines, `go test` only says which test runs, and that it fails.
const GO_STATUS: [&str; 2] = ["=== RUN", "--- FAIL"];

/// Longer lines are abridged.
const MAX_CHARS: usize = 240;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LineKind {
    Log,
    /// A log line of a server that is not ready yet. Most of these say little.
    Startup,
    /// What a client has sent. It is known only when the operation ends.
    Command,
    /// What the simulator says about a machine.
    Remark,
    /// Data that a disk has corrupted or refused.
    Damage,
}

#[derive(Clone, Debug)]
struct Line {
    at: Time,
    node: NodeIndex,
    text: String,
    kind: LineKind,
}

impl Line {
    const fn is_log(&self) -> bool {
        matches!(self.kind, LineKind::Log | LineKind::Startup)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Transcript {
    lines: VecDeque<Line>,
    /// The lines of the boot without their numbers. They are routine, and explain nothing.
    routine: Rc<BTreeSet<String>>,
}

impl Transcript {
    pub(super) fn push(&mut self, at: Time, node: NodeIndex, text: &str, kind: LineKind) {
        if self.lines.len() == KEPT {
            self.lines.pop_front();
        }
        self.lines.push_back(Line { at, node, text: text.to_owned(), kind });
    }

    pub(super) fn end_boot(&mut self) {
        self.routine = Rc::new(self.lines.drain(..).map(|line| gist(&line.text)).collect());
    }

    /// The last damage to files before a finding. If the finding is about a program that has
    /// failed, also its fatal line.
    pub(super) fn suspects(
        &self,
        config: &Config,
        finding: &Finding,
    ) -> Vec<(Time, NodeIndex, String)> {
        // Lost data cannot explain this anomaly.
        if finding.place == Diagnosis::TOO_HIGH {
            return Vec::new();
        }
        let latest = || self.lines.iter().rev().filter(|line| line.at <= finding.at);
        let name = |line: &Line| config.name(line.node.number());
        let title = &finding.message.headline;
        let has_failed = finding.kind == FindingKind::Panic || finding.property == BECOMES_READY;
        let is_named = |line: &&Line| title.split([' ', ':', ',']).any(|word| word == name(line));
        // The message has the last lines of that program. Older errors are not the reason.
        let quoted = finding.message.to_string();
        let is_quoted = |line: &&Line| {
            let has = |text: &str| quoted.contains(&text[..text.floor_char_boundary(MAX_CHARS)]);
            has(line.text.trim()) || has(&readable(&line.text))
        };

        let suspect =
            |line: &Line, text: &str| (line.at, line.node, format!("{} {text}", name(line)));
        let damages = latest()
            .filter(|line| line.kind == LineKind::Damage && (!has_failed || is_named(line)));
        let mut suspects: Vec<_> =
            damages.take(DAMAGES).map(|line| suspect(line, &line.text)).collect();
        if !has_failed {
            return suspects;
        }

        let logs = || latest().filter(|line| line.is_log()).filter(is_named);
        let fatal = logs().filter(|line| output::is_fatal(&line.text));
        let errors =
            logs().filter(|line| output::is_error(&line.text) && !output::is_indented(&line.text));
        if let Some(line) = fatal.chain(errors).find(is_quoted) {
            suspects.push(suspect(
                line,
                &format!("logs {}", abridged(&readable(&line.text), MAX_CHARS)),
            ));
        }
        suspects
    }

    /// The lines up to `end` that are not routine.
    fn unusual_lines(&self, config: &Config, end: Time) -> Vec<&Line> {
        let mut seen = BTreeSet::new();
        let mut lines = Vec::new();
        for line in self.lines.iter().filter(|line| line.at <= end) {
            let gist = gist(&line.text);
            if !line.is_log() || !self.routine.contains(&gist) && seen.insert((line.node, gist)) {
                lines.push(line);
            }
        }
        let is_housekeeping = |line: &Line| {
            config.machines[line.node.index()].is_trusted && !output::is_error(&line.text)
        };
        lines.retain(|line| line.kind != LineKind::Log || !is_housekeeping(line));
        // Stack traces would crowd out the errors.
        if lines.iter().filter(|line| line.kind == LineKind::Log).count() > LOGS {
            lines.retain(|line| line.kind != LineKind::Log || !output::is_indented(&line.text));
        }
        lines
    }

    /// The last few unusual lines of each kind, and the first errors, in the order of their times.
    fn select(&self, config: &Config, end: Time) -> Vec<&Line> {
        let lines = &self.unusual_lines(config, end);
        let last = |kind, count| {
            (0..lines.len()).rev().filter(move |index| lines[*index].kind == kind).take(count)
        };
        let is_error =
            |index: &usize| lines[*index].is_log() && output::is_error(&lines[*index].text);

        // The first error is often the cause of the later ones.
        let mut chosen: Vec<_> = (0..lines.len()).filter(is_error).take(FIRST_ERRORS).collect();
        chosen.extend(last(LineKind::Log, LOGS));
        chosen.extend(last(LineKind::Startup, STARTUP));
        chosen.extend(last(LineKind::Command, COMMANDS));
        // Remarks only give context to the other lines.
        if !chosen.is_empty() {
            chosen.extend(last(LineKind::Remark, REMARKS));
        }
        chosen.sort_by_key(|index| (lines[*index].at, *index));
        chosen.dedup();
        chosen.into_iter().map(|index| lines[index]).collect()
    }

    /// The last commands and the unusual log lines up to `end`, except for those that the report has
    /// `quoted` already.
    pub(super) fn timeline(&self, config: &Config, end: Time, quoted: &str) -> Part {
        let line = |Line { at, node, text, kind }: &Line| {
            let name = config.name(node.number());
            let text = match kind {
                LineKind::Log | LineKind::Startup => abridged(&readable(text), MAX_CHARS),
                LineKind::Command => format!("> {}", abridged(text, MAX_CHARS)),
                LineKind::Remark | LineKind::Damage => format!("({text})"),
            };
            TimedLine::new(*at, Some(name.to_owned()), text)
        };
        let is_news = |line: &&Line| {
            let text = line.text.trim();
            let is_of_runner = text == "FAIL" || GO_STATUS.iter().any(|own| text.starts_with(own));
            quoted.is_empty() || !line.is_log() || !is_of_runner && !quoted.contains(text)
        };
        let events = self.select(config, end).into_iter().filter(is_news).map(line).collect();
        Part::Timeline { title: Some("Commands and unusual log lines".to_owned()), events }
    }
}

/// A paragraph with what the seed has drawn for the cluster, if anything.
pub(super) fn settings(cluster: &Cluster, section: &Section, has_lost_power: bool) -> Option<Part> {
    let settings = cluster.complete(&section.settings);
    let mut words: Vec<_> =
        settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
    if section.size > 0 {
        words.push(format!("values of {} bytes", section.size));
    }
    if section.fresh && has_lost_power {
        words.push("files written during boot are not synced yet".to_owned());
    }
    if section.split {
        words.push("each TCP segment arrives in two parts".to_owned());
    }
    if words.is_empty() {
        return None;
    }
    Some(Part::prose(format!("Settings: {}", words.join(", "))))
}

fn gist(line: &str) -> String {
    output::constant(&message(line))
}
