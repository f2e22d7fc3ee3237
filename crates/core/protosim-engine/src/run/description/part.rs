//! The kinds of evidence. Their doc comments also describe them in the schema of the JSON records.

use serde::{Deserialize, Serialize};

use crate::engine::Time;

/// A piece of a finding's description. Later versions may add kinds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Part {
    /// A paragraph.
    Prose {
        /// Sentences, with code between backticks.
        text: String,
    },
    /// Text that has its own layout, such as shell commands or the error of a user's invariant.
    Preformatted {
        /// One or more lines.
        text: String,
    },
    /// An excerpt of a program's output.
    Log {
        /// Oldest first.
        lines: Vec<String>,
    },
    /// A stack trace.
    Stack {
        /// Says whose stack this is.
        title: String,
        /// Innermost first.
        frames: Vec<String>,
    },
    /// A list, such as that of the blocked threads.
    List {
        /// Says what is listed.
        title: Option<String>,
        /// The entries of the list.
        items: Vec<ListItem>,
    },
    /// A table of labels and values.
    Table {
        /// Says what the values are.
        title: Option<String>,
        /// The rows of the table.
        rows: Vec<Labeled>,
    },
    /// Events with their times.
    Timeline {
        /// Says which events were chosen.
        title: Option<String>,
        /// Oldest first.
        events: Vec<TimedLine>,
    },
    /// Operations of clients that contradict each other.
    Operations {
        /// The operations.
        operations: Vec<TimedOperation>,
    },
    /// The steps of two concurrent activities, side by side.
    Steps {
        /// The names of the activities. The second is empty if there is only one.
        sides: [String; 2],
        /// Oldest first.
        steps: Vec<SideStep>,
    },
    /// The rows of a database that differ from the expected ones.
    Rows {
        /// Says what the rows were compared with.
        title: String,
        /// The first few of the rows that differ.
        rows: Vec<DifferingRow>,
        /// How many more rows differ.
        omitted: usize,
    },
    /// Two values that should be equal.
    Values {
        /// The place of the values in the dump of a store.
        path: String,
        /// Each value is labeled with its origin.
        values: [Labeled; 2],
    },
    /// The usual cause and remedy of this kind of bug. No experiment has tested them.
    Fix {
        /// Sentences, with code between backticks.
        text: String,
    },
}

/// An entry of a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ListItem {
    /// The entry's first line.
    pub text: String,
    /// The lines below the entry's first line.
    pub details: Vec<String>,
}

/// A value and its label.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Labeled {
    /// For example, the name of a column.
    pub label: String,
    /// The value, which may be abridged.
    pub value: String,
}

/// An event of a timeline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TimedLine {
    /// The event's virtual time.
    pub at_ns: u64,
    /// Where the event comes from, such as the name of a machine.
    pub source: Option<String>,
    /// What happened.
    pub text: String,
}

/// An operation in the history of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TimedOperation {
    /// The virtual time of the operation's call.
    pub call_ns: u64,
    /// The virtual time of the operation's answer, if it got one.
    pub return_ns: Option<u64>,
    /// The number of the operation's client.
    pub client: u8,
    /// The request and its answer.
    pub text: String,
}

/// A step of one of two activities.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SideStep {
    /// The index of the activity in `sides`.
    pub side: usize,
    /// What the step does.
    pub text: String,
    /// How to draw the step.
    #[serde(default)]
    pub role: StepRole,
}

/// The kinds of steps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum StepRole {
    /// The activity does something, such as a statement.
    #[default]
    Action,
    /// The activity stands still until its next step.
    Wait,
    /// The activity gets an error.
    Error,
    /// The activity ends.
    End,
}

/// A row of a database that is not as expected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DifferingRow {
    /// The name of the row's table.
    pub table: String,
    /// The cells by which a reader recognizes the row.
    pub cells: Vec<Labeled>,
    /// How the row differs.
    pub change: RowChange,
}

/// How a row differs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum RowChange {
    /// The row should not exist.
    Extra,
    /// The row should exist.
    Missing,
    /// The row has wrong values.
    Changed {
        /// The wrong values in the row.
        cells: Vec<CellChange>,
    },
}

/// A wrong value in a row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CellChange {
    /// The name of the value's column.
    pub column: String,
    /// The wrong value.
    pub found: String,
    /// The right value.
    pub expected: String,
}

impl Part {
    /// A paragraph.
    pub fn prose(text: impl Into<String>) -> Self {
        Self::Prose { text: text.into() }
    }

    /// Text that has its own layout.
    pub fn preformatted(text: impl Into<String>) -> Self {
        Self::Preformatted { text: text.into() }
    }

    /// An excerpt of a program's output.
    pub fn log(lines: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self::Log { lines: lines.into_iter().map(Into::into).collect() }
    }

    /// Whether the part has nothing to show below its title.
    pub(super) const fn is_empty(&self) -> bool {
        match self {
            Self::Prose { text } | Self::Preformatted { text } | Self::Fix { text } => {
                text.is_empty()
            }
            Self::Log { lines } | Self::Stack { frames: lines, .. } => lines.is_empty(),
            Self::List { items, .. } => items.is_empty(),
            Self::Table { rows, .. } => rows.is_empty(),
            Self::Timeline { events, .. } => events.is_empty(),
            Self::Operations { operations } => operations.is_empty(),
            Self::Steps { steps, .. } => steps.is_empty(),
            Self::Rows { rows, .. } => rows.is_empty(),
            Self::Values { .. } => false,
        }
    }

    /// All of its strings. The patterns name every field, so a new one cannot escape redaction.
    pub(super) fn strings_mut(&mut self) -> Vec<&mut String> {
        let mut strings = Vec::new();
        match self {
            Self::Prose { text } | Self::Preformatted { text } | Self::Fix { text } => {
                strings.push(text);
            }
            Self::Log { lines } => strings.extend(lines),
            Self::Stack { title, frames } => {
                strings.push(title);
                strings.extend(frames);
            }
            Self::List { title, items } => {
                strings.extend(title);
                for ListItem { text, details } in items {
                    strings.push(text);
                    strings.extend(details);
                }
            }
            Self::Table { title, rows } => {
                strings.extend(title);
                strings.extend(rows.iter_mut().flat_map(Labeled::strings_mut));
            }
            Self::Timeline { title, events } => {
                strings.extend(title);
                for TimedLine { at_ns: _, source, text } in events {
                    strings.extend(source);
                    strings.push(text);
                }
            }
            Self::Operations { operations } => {
                for TimedOperation { call_ns: _, return_ns: _, client: _, text } in operations {
                    strings.push(text);
                }
            }
            Self::Steps { sides, steps } => {
                strings.extend(sides);
                strings.extend(steps.iter_mut().map(|SideStep { side: _, text, role: _ }| text));
            }
            Self::Rows { title, rows, omitted: _ } => {
                strings.push(title);
                strings.extend(rows.iter_mut().flat_map(DifferingRow::strings_mut));
            }
            Self::Values { path, values } => {
                strings.push(path);
                strings.extend(values.iter_mut().flat_map(Labeled::strings_mut));
            }
        }
        strings
    }
}

impl ListItem {
    /// An entry without details.
    pub fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), details: Vec::new() }
    }
}

impl Labeled {
    /// A value and its label.
    pub fn new(label: impl Into<String>, value: impl Into<String>) -> Self {
        Self { label: label.into(), value: value.into() }
    }

    const fn strings_mut(&mut self) -> [&mut String; 2] {
        let Self { label, value } = self;
        [label, value]
    }
}

impl TimedLine {
    /// An event at a virtual time.
    #[must_use]
    pub const fn new(at: Time, source: Option<String>, text: String) -> Self {
        Self { at_ns: at.as_ns(), source, text }
    }
}

impl TimedOperation {
    /// An operation with the process and the times that a history has recorded.
    #[must_use]
    pub fn new(process: u64, call: i64, returned: Option<i64>, text: String) -> Self {
        // The lowest byte of a process names its client.
        let [client, ..] = process.to_le_bytes();
        let return_ns = returned.map(i64::unsigned_abs);
        Self { call_ns: call.unsigned_abs(), return_ns, client, text }
    }
}

impl DifferingRow {
    fn strings_mut(&mut self) -> Vec<&mut String> {
        let Self { table, cells, change } = self;
        let mut strings = vec![table];
        strings.extend(cells.iter_mut().flat_map(Labeled::strings_mut));
        match change {
            RowChange::Extra | RowChange::Missing => {}
            RowChange::Changed { cells } => {
                for CellChange { column, found, expected } in cells {
                    strings.extend([column, found, expected]);
                }
            }
        }
        strings
    }
}
