//! Lays out a description as plain text, with an empty line between its parts.

use std::fmt;

use super::{
    CellChange, Description, DifferingRow, Labeled, ListItem, Part, RowChange, SideStep, StepRole,
    TimedLine, TimedOperation,
};
use crate::engine::Time;
use crate::format;

const COLUMNS: usize = Description::COLUMNS;

/// The width of each side of [`Part::Steps`].
const SIDE_COLUMNS: usize = (COLUMNS - 4) / 2;

/// The room for the cells that identify a row, however long its values are.
const ROW_COLUMNS_MIN: usize = 20;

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
                text.add(2, row_table(rows));
                if *omitted > 0 {
                    text.add(2, [format!("and {omitted} more")]);
                }
            }
            Self::Values { path, values } => {
                text.add(0, [path]);
                text.add(4, aligned(values));
            }
            Self::Fix { text: remedy } => {
                text.add(0, ["Likely cause and fix (a guess, not tested)"]);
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
    for SideStep { side, text, role } in steps {
        let marker = match role {
            StepRole::Action => "",
            StepRole::Wait | StepRole::Error => "-- ",
            StepRole::End => "=> ",
        };
        for line in wrap(&format!("{marker}{text}"), SIDE_COLUMNS - 3, 2) {
            rows.push(if *side == 0 { row(&line, "") } else { row("", &line) });
        }
    }
    rows
}

/// One line for each wrong value, and for each row that is extra or missing.
fn row_table(rows: &[DifferingRow]) -> Vec<String> {
    let mut lines = vec![["table", "column", "found", "expected", "row"].map(str::to_owned)];
    for DifferingRow { table, cells, change } in rows {
        let cells = cells.iter().map(|Labeled { label, value }| format!("{label}={value}"));
        let row = Vec::from_iter(cells).join(" ");
        let mut add = |column: &str, found: &str, expected: &str| {
            lines.push([table, column, found, expected, &row].map(str::to_owned));
        };
        match change {
            RowChange::Extra => add("", "present", "absent"),
            RowChange::Missing => add("", "absent", "present"),
            RowChange::Changed { cells } => {
                for CellChange { column, found, expected } in cells {
                    add(column, found, expected);
                }
            }
        }
    }

    let width = |index: usize| lines.iter().map(|line| line[index].chars().count()).max();
    let widths = [0, 1, 2, 3].map(|index| width(index).unwrap_or(0));
    let mut table = Vec::new();
    for [aligned @ .., row] in &lines {
        let padded = aligned.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}  "));
        let start = String::from_iter(padded);
        let room = (COLUMNS - 3).saturating_sub(start.chars().count()).max(ROW_COLUMNS_MIN);
        table.push(start + &format::abridged(row, room));
    }
    table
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
