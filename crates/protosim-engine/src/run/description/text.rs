//! Lays out a description as plain text, with an empty line between its parts.

use std::fmt;

use super::{
    CellChange, Description, DifferingRow, Labeled, ListItem, Part, RowChange, SideStep, TimedLine,
    TimedOperation,
};
use crate::engine::Time;
use crate::format;

const COLUMNS: usize = Description::COLUMNS;

/// The width of each side of [`Part::Steps`].
const SIDE_COLUMNS: usize = (COLUMNS - 4) / 2;

impl fmt::Display for Description {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.headline)?;
        self.parts.iter().try_for_each(|part| write!(formatter, "\n\n{part}"))
    }
}

impl fmt::Display for Part {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = Lines::default();
        match self {
            Self::Prose { text } | Self::Preformatted { text } => return formatter.write_str(text),
            Self::Log { lines } => text.add(4, lines),
            Self::Stack { title, frames } => {
                text.add(0, [title.as_str(), ""]);
                text.add(4, frames);
            }
            Self::List { title, items } => {
                if let Some(title) = title {
                    text.add(0, [title.as_str(), ""]);
                }
                for ListItem { text: first, details } in items {
                    text.add(4, [first]);
                    text.add(8, details);
                }
            }
            Self::Table { title: None, rows } => text.add(4, aligned(rows)),
            Self::Table { title: Some(title), rows } => {
                text.add(0, [title]);
                text.add(2, aligned(rows));
            }
            Self::Timeline { title, events } => {
                text.add(0, title);
                text.add(0, events.iter().map(event));
            }
            Self::Operations { operations } => text.add(4, operations.iter().map(operation)),
            Self::Steps { sides, steps } => text.add(2, side_by_side(sides, steps)),
            Self::Rows { title, rows, omitted } => {
                text.add(0, [title]);
                for row in rows {
                    text.add(2, wrap(&differing_row(row), COLUMNS - 6, 4));
                }
                if *omitted > 0 {
                    text.add(2, [format!("and {omitted} more")]);
                }
            }
            Self::Values { path, values } => {
                text.add(0, [path]);
                text.add(4, aligned(values));
            }
            Self::Fix { text: remedy } => {
                text.add(0, ["How to fix it"]);
                text.add(2, wrap(remedy, COLUMNS - 2, 0));
            }
        }
        formatter.write_str(&text.0.join("\n"))
    }
}

#[derive(Default)]
struct Lines(Vec<String>);

impl Lines {
    fn add(&mut self, indent: usize, lines: impl IntoIterator<Item = impl fmt::Display>) {
        for line in lines {
            self.0.push(format!("{:indent$}{line}", "").trim_end().to_owned());
        }
    }
}

/// Pads the labels to one width. Numbers are aligned to the right.
fn aligned(rows: &[Labeled]) -> impl Iterator<Item = String> {
    let width = rows.iter().map(|row| row.label.chars().count()).max().unwrap_or(0);
    rows.iter().map(move |Labeled { label, value }| {
        if label.parse::<u64>().is_ok() {
            format!("{label:>width$}  {value}")
        } else {
            format!("{label:<width$}  {value}")
        }
    })
}

fn time(ns: u64) -> String {
    format::time(Time::from_ns(ns))
}

fn event(TimedLine { at_ns, source, text }: &TimedLine) -> String {
    let at = time(*at_ns);
    match source {
        Some(source) => format!("{at:>12}  {source}  {text}"),
        None => format!("{at:>12}  {text}"),
    }
}

fn operation(TimedOperation { call_ns, return_ns, client, text }: &TimedOperation) -> String {
    let returned = return_ns.map_or_else(|| "never".to_owned(), time);
    format!("{} .. {returned}  c{client}  {text}", time(*call_ns))
}

fn side_by_side([left, right]: &[String; 2], steps: &[SideStep]) -> Vec<String> {
    let row = |left: &str, right: &str| format!("{left:<SIDE_COLUMNS$}| {right}");
    let mut rows = vec![row(left, right)];
    for SideStep { side, text } in steps {
        for line in wrap(text, SIDE_COLUMNS - 3, 2) {
            rows.push(if *side == 0 { row(&line, "") } else { row("", &line) });
        }
    }
    rows
}

fn differing_row(DifferingRow { table, cells, change }: &DifferingRow) -> String {
    let cells = cells.iter().map(|Labeled { label, value }| format!("{label}={value}"));
    let row = Vec::from_iter(cells).join(" ");
    match change {
        RowChange::Extra => format!("{table} has an extra row: {row}"),
        RowChange::Missing => format!("{table} lacks a row: {row}"),
        RowChange::Changed { cells } => {
            let changes = cells.iter().map(|CellChange { column, found, expected }| {
                format!("{column} is {found} instead of {expected}")
            });
            format!("{table} ({row}): {}", Vec::from_iter(changes).join("; "))
        }
    }
}

/// Breaks a string into lines of at most `width` characters, and then indents all but the first.
fn wrap(text: &str, width: usize, indent: usize) -> Vec<String> {
    let mut lines = Vec::<String>::new();
    for word in text.split_whitespace() {
        let length = word.chars().count();
        match lines.last_mut() {
            Some(line) if line.chars().count() + length < width => *line += &format!(" {word}"),
            // The ellipsis takes one column.
            _ if length > width => lines.push(format::abridged(word, width - 1)),
            Some(_) | None => lines.push(word.to_owned()),
        }
    }
    for line in lines.iter_mut().skip(1) {
        line.insert_str(0, &" ".repeat(indent));
    }
    lines
}
