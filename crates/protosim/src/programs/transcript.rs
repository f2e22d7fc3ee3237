//! The end of a run in the words of its programs: what a maintainer needs to recognize a failure.

use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use protosim_engine::engine::{NodeIndex, Time};
use protosim_engine::format;
use serde_json::{Map, Value};

use super::cluster::Cluster;
use super::output;
use super::project::Project;

/// The most lines that are kept of a run, and the most of each sort that a report shows.
const KEPT: usize = 4096;
const LOGS: usize = 16;
const COMMANDS: usize = 8;

/// The most letters of a log line, and of the commands of an operation.
const LOG_LETTERS: usize = 150;
const COMMAND_LETTERS: usize = 1200;

/// Commands continue on another line after this many letters.
const COLUMNS: usize = 76;

#[derive(Clone, Debug)]
struct Line {
    at: Time,
    node: NodeIndex,
    text: String,
    is_command: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Transcript {
    lines: VecDeque<Line>,
    /// The lines of the boot without their numbers. They are routine, and explain nothing.
    routine: Rc<BTreeSet<String>>,
}

impl Transcript {
    pub(super) fn push(&mut self, at: Time, node: NodeIndex, text: &str, is_command: bool) {
        if self.lines.len() == KEPT {
            self.lines.pop_front();
        }
        self.lines.push_back(Line { at, node, text: text.to_owned(), is_command });
    }

    pub(super) fn end_boot(&mut self) {
        self.routine = Rc::new(self.lines.drain(..).map(|line| gist(&line.text)).collect());
    }

    /// A paragraph with the last commands and the unusual log lines up to `end`, if there are any.
    pub(super) fn paragraph(&self, end: Time) -> String {
        let past = || self.lines.iter().enumerate().filter(move |(_, line)| line.at <= end);
        let mut seen = BTreeSet::new();
        let is_news = |(_, line): &(usize, &Line)| {
            let gist = gist(&line.text);
            !line.is_command && !self.routine.contains(&gist) && seen.insert((line.node, gist))
        };
        let mut shown: Vec<_> = past().filter(is_news).collect();
        shown.drain(..shown.len().saturating_sub(LOGS));
        shown.extend(past().rev().filter(|(_, line)| line.is_command).take(COMMANDS));
        shown.sort_by_key(|(place, _)| *place);
        let line = |(_, Line { at, node, text, is_command }): &(usize, &Line)| {
            let name = &Project::get().machines[node.index()].name;
            let text = if *is_command {
                format!("> {}", wrapped(&shortened(text, COMMAND_LETTERS)))
            } else {
                shortened(&message(text), LOG_LETTERS)
            };
            format!("\n{:>12}  {name}  {text}", format::time(*at))
        };
        let lines: String = shown.iter().map(line).collect();
        if lines.is_empty() { lines } else { format!("\n\nCommands and unusual log lines{lines}") }
    }
}

/// A paragraph with what the seed has drawn for the cluster, if anything.
pub(super) fn settings(cluster: &Cluster) -> String {
    let settings = Project::get().complete(&cluster.settings);
    let mut words: Vec<_> =
        settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
    words.extend((cluster.size > 0).then(|| format!("values of {} bytes", cluster.size)));
    words.extend(cluster.fresh.then(|| "what the boot has written is not synced yet".to_owned()));
    words.extend(cluster.split.then(|| "each segment of TCP arrives in two parts".to_owned()));
    if words.is_empty() { String::new() } else { format!("\n\nSettings: {}", words.join(", ")) }
}

fn gist(line: &str) -> String {
    output::constant(&message(line))
}

/// A line of JSON begins with its message, and loses the fields that all lines have.
fn message(line: &str) -> String {
    let Ok(mut fields) = serde_json::from_str::<Map<String, Value>>(line) else {
        return line.trim_start().to_owned();
    };
    let Some(Value::String(message)) = fields.remove("msg") else { return line.to_owned() };
    fields.retain(|name, _| !["level", "ts", "time", "caller"].contains(&&**name));
    fields.iter().fold(message, |text, (name, value)| format!("{text} {name}={value}"))
}

fn shortened(text: &str, letters: usize) -> String {
    let end = text.char_indices().nth(letters);
    end.map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}

/// Breaks lines only between commands.
fn wrapped(commands: &str) -> String {
    let (mut text, mut column) = (String::new(), 0);
    for command in commands.split_inclusive("; ") {
        if column > 0 && column + command.len() > COLUMNS {
            (text, column) = (format!("{}\n{:20}", text.trim_end(), ""), 0);
        }
        text += command;
        column += command.len();
    }
    text
}
