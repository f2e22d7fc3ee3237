//! What a command adds to the reports of a sweep, as plain data.
//!
//! The harness lays out the text, the JSON record and the web page. A command that knows more about
//! the runs than the harness does supplies these parts.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::effects::Row;
use super::searched::Share;

/// Further fields of a JSON record, by their names.
pub type Fields = Map<String, Value>;

/// The parts that a command adds. The default adds nothing.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Additions {
    /// Set if the command has shared out its runs by a plan of its own. These rows say what it has
    /// searched, and replace the rows about the work that faults have hit.
    pub searched: Option<Vec<Row>>,
    /// Further rows about what was searched.
    pub notes: Vec<Row>,
    /// Rows that say what a pass is worth. Unless the search passes, a terminal needs `-v` for them.
    pub details: Vec<Row>,
    /// The rows about failures at the end of the summary.
    pub results: Vec<Row>,
    /// The signatures that the rows of `results` describe, and that need no row of their own.
    pub listed: BTreeSet<u64>,
    /// The number of warnings in the rows of `results`. One warning may have several signatures.
    pub warning_count: u64,
    /// How much of its own plan the command has searched. This replaces the share of the faults.
    pub share: Option<Share>,
    /// Whether the runs have judged nothing of what the command was meant to search.
    pub has_judged_nothing: bool,
    /// Whether the search has left work undone that makes a pass partial, whatever its share is.
    pub is_partial: bool,
    /// Whether a pass counts although no fault had an effect, because none could have had one.
    pub needs_no_effects: bool,
    /// Whether the seeds take turns among strategies, so that a short sweep says little.
    pub has_strategies: bool,
    /// Whether the runs are those of a test command. Its user cannot act on the simulated time or on
    /// the slowest seed, and would take a count of verdicts for one of tests.
    pub is_about_tests: bool,
    /// A further section of the web page.
    pub table: Option<Table>,
    /// Further fields of the JSON record.
    pub fields: Fields,
}

/// A table on the web page of a sweep.
#[derive(Clone, Debug)]
pub struct Table {
    /// The heading above the table.
    pub title: &'static str,
    /// The headings of the columns.
    pub columns: &'static [&'static str],
    /// The rows, each with one cell for each column.
    pub rows: Vec<Vec<Cell>>,
}

/// One cell of a [`Table`].
#[derive(Clone, Debug)]
pub struct Cell {
    /// The text in the cell.
    pub text: String,
    /// The signature of the failure whose report the text links to.
    pub signature: Option<u64>,
}
