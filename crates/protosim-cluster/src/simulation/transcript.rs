//! The end of a run in the words of its programs: what a maintainer needs to recognize a failure.

use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use protosim_engine::engine::{NodeIndex, Time};
use protosim_engine::format::{self, abridged};
use protosim_engine::run::{Finding, FindingKind};

use crate::cluster::Cluster;
use crate::config::Config;
use crate::history::Diagnosis;
use crate::machine::output::{self, message, readable};
use crate::scenario::Section;

/// The most lines that are kept of a run, and the most of each sort that a report shows.
const KEPT: usize = 4096;
const LOGS: usize = 8;
const FIRST_ERRORS: usize = 3;
const STARTUP: usize = 2;
const COMMANDS: usize = 6;
const REMARKS: usize = 6;
const DAMAGES: usize = 2;

/// The most letters of a line.
const LETTERS: usize = 240;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sort {
    Log,
    /// A log line of a server that is not ready yet. Most of these say little.
    Startup,
    /// What a client has sent. It is known only when the operation ends.
    Command,
    /// What the simulator says about a machine.
    Remark,
    /// Data that a disk has lost, corrupted or refused.
    Damage,
}

#[derive(Clone, Debug)]
struct Line {
    at: Time,
    node: NodeIndex,
    text: String,
    sort: Sort,
}

impl Line {
    const fn is_log(&self) -> bool {
        matches!(self.sort, Sort::Log | Sort::Startup)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Transcript {
    lines: VecDeque<Line>,
    /// The lines of the boot without their numbers. They are routine, and explain nothing.
    routine: Rc<BTreeSet<String>>,
}

impl Transcript {
    pub(super) fn push(&mut self, at: Time, node: NodeIndex, text: &str, sort: Sort) {
        if self.lines.len() == KEPT {
            self.lines.pop_front();
        }
        self.lines.push_back(Line { at, node, text: text.to_owned(), sort });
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
        if finding.place == Diagnosis::TOO_HIGH {
            return Vec::new();
        }
        let latest = || self.lines.iter().rev().filter(|line| line.at <= finding.at);
        let name = |line: &Line| config.name(line.node.number());
        let title = finding.message.lines().next().unwrap_or_default();
        let has_failed = finding.kind == FindingKind::Panic || finding.property == "becomes-ready";
        let is_named = |line: &&Line| title.split([' ', ':', ',']).any(|word| word == name(line));
        // The message has the last lines of that program. Older errors are not the reason.
        let is_quoted = |line: &&Line| {
            let has =
                |text: &str| finding.message.contains(&text[..text.floor_char_boundary(LETTERS)]);
            has(line.text.trim()) || has(&readable(&line.text))
        };
        let logs = || latest().filter(|it| has_failed && it.is_log()).filter(is_named);
        let is_error = |it: &&Line| output::is_error(&it.text) && !output::is_indented(&it.text);
        let fatal = logs().filter(|it| output::is_fatal(&it.text));
        let fatal = fatal.chain(logs().filter(is_error)).find(is_quoted);
        let fatal =
            fatal.map(|it| (it, format!("logs {}", abridged(&readable(&it.text), LETTERS))));
        let damages =
            latest().filter(|it| it.sort == Sort::Damage && (!has_failed || is_named(it)));
        let lines = damages.take(DAMAGES).map(|it| (it, it.text.clone())).chain(fatal);
        lines.map(|(line, text)| (line.at, line.node, format!("{} {text}", name(line)))).collect()
    }

    /// A paragraph with the last commands and the unusual log lines up to `end`, if there are any.
    pub(super) fn paragraph(&self, config: &Config, end: Time) -> String {
        let past = || self.lines.iter().enumerate().filter(move |(_, line)| line.at <= end);
        let mut seen = BTreeSet::new();
        let is_news = |(_, line): &(usize, &Line)| {
            let gist = gist(&line.text);
            !line.is_log() || !self.routine.contains(&gist) && seen.insert((line.node, gist))
        };
        let mut news: Vec<_> = past().filter(is_news).collect();
        // Frames of stacks would crowd out the errors. The first error is often the cause.
        if news.iter().filter(|(_, line)| line.sort == Sort::Log).count() > LOGS {
            news.retain(|(_, line)| line.sort != Sort::Log || !output::is_indented(&line.text));
        }
        let is_error = |it: &&(usize, &Line)| it.1.is_log() && output::is_error(&it.1.text);
        let first = news.iter().filter(is_error).take(FIRST_ERRORS);
        let last = |(sort, most)| news.iter().rev().filter(move |it| it.1.sort == sort).take(most);
        let limits = [(Sort::Log, LOGS), (Sort::Startup, STARTUP), (Sort::Command, COMMANDS)];
        let mut shown: Vec<_> = limits.into_iter().flat_map(last).chain(first).copied().collect();
        shown.extend(last((Sort::Remark, if shown.is_empty() { 0 } else { REMARKS })));
        shown.sort_by_key(|(place, line)| (line.at, *place));
        shown.dedup_by_key(|(place, _)| *place);
        let line = |(_, Line { at, node, text, sort }): &(usize, &Line)| {
            let name = config.name(node.number());
            let text = match sort {
                Sort::Log | Sort::Startup => abridged(&readable(text), LETTERS),
                Sort::Command => format!("> {}", abridged(text, LETTERS)),
                Sort::Remark | Sort::Damage => format!("({text})"),
            };
            format!("\n{:>12}  {name}  {text}", format::time(*at))
        };
        let lines: String = shown.iter().map(line).collect();
        if lines.is_empty() { lines } else { format!("\n\nCommands and unusual log lines{lines}") }
    }
}

/// A paragraph with what the seed has drawn for the cluster, if anything.
pub(super) fn settings(cluster: &Cluster, section: &Section) -> String {
    let settings = cluster.complete(&section.settings);
    let mut words: Vec<_> =
        settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
    words.extend((section.size > 0).then(|| format!("values of {} bytes", section.size)));
    words.extend(section.fresh.then(|| "files from the boot are not on the disk yet".to_owned()));
    words.extend(section.split.then(|| "each segment of TCP arrives in two parts".to_owned()));
    if words.is_empty() { String::new() } else { format!("\n\nSettings: {}", words.join(", ")) }
}

fn gist(line: &str) -> String {
    output::constant(&message(line))
}
