//! The rows in which two trials differ, as a headline and as evidence.

use protosim_engine::run::{CellChange, DifferingRow, Labeled, Part, RowChange};
use protosim_traffic::wire::{Kind, Statement};
use serde_json::Value;

use super::abridge;
use crate::requests::bookkeeping::unqualified;
use crate::requests::compare::{Difference, Mismatch, MismatchKind, Row};
use crate::requests::proxy::Call;

const ROWS_SHOWN: usize = 4;
const CELLS_SHOWN: usize = 4;
const VALUE_MAX: usize = 22;

/// Puts the row first that says most: in the table that the call writes first, and a whole row before
/// a wrong value. Other tables usually only follow from that one, and have longer names.
pub(crate) fn sort(difference: &mut Difference, call: &Call) {
    let statements = call.activity.queries.iter().map(|query| &query.statement);
    let writes = statements.filter(|statement| statement.kind == Kind::Write);
    let written = Vec::from_iter(writes.flat_map(Statement::tables));
    difference.0.sort_by_cached_key(|Mismatch { table, kind, .. }| {
        let name = unqualified(table);
        let position = written.iter().position(|other| other == name).unwrap_or(usize::MAX);
        (position, name.len(), matches!(kind, MismatchKind::Changed { .. }))
    });
}

pub(super) fn main_table(difference: &Difference) -> Option<&str> {
    difference.0.first().map(|mismatch| unqualified(&mismatch.table))
}

/// What two requests have done, as a predicate.
pub(super) fn effect(difference: &Difference) -> String {
    let Some(Mismatch { table, row, kind, .. }) = difference.0.first() else {
        return String::new();
    };
    let table = unqualified(table);
    match kind {
        MismatchKind::Extra { is_duplicate: true } => {
            format!("add the same row to `{table}` twice")
        }
        MismatchKind::Extra { .. } => format!("leave a row in `{table}` that should not exist"),
        MismatchKind::Missing => format!("lose a row of `{table}`"),
        MismatchKind::Changed { expected } => {
            let changes = changes(row, expected);
            let Some(CellChange { column, found, expected }) = changes.first() else {
                return String::new();
            };
            format!("leave `{table}.{column}` at {found} instead of {expected}")
        }
    }
}

/// The wrong values of a row. Changes between blank values, such as null and "", come last.
fn changes(row: &Row, expected: &Row) -> Vec<CellChange> {
    let mut changes = Vec::from_iter(expected.iter().map(|(column, value)| CellChange {
        column: column.clone(),
        found: show(row.get(column).unwrap_or(&Value::Null)),
        expected: show(value),
    }));
    changes.sort_by_key(|change| is_blank(&change.found) && is_blank(&change.expected));
    changes
}

fn is_blank(shown: &str) -> bool {
    ["null", "0", "false", "\"\""].contains(&shown)
}

fn show(value: &Value) -> String {
    abridge(&value.to_string(), VALUE_MAX)
}

pub(super) fn part(difference: &Difference, reference: &str) -> Part {
    Part::Rows {
        title: format!("The data, compared with {reference}"),
        rows: difference.0.iter().take(ROWS_SHOWN).map(describe).collect(),
        omitted: difference.0.len().saturating_sub(ROWS_SHOWN),
    }
}

fn describe(Mismatch { table, key, row, kind }: &Mismatch) -> DifferingRow {
    let found = |column: &String| show(row.get(column).unwrap_or(&Value::Null));
    let cell = |column: &String| Labeled::new(column, found(column));
    // Times and random IDs are too long to be shown in full, and say nothing to a reader.
    let is_telling = |column: &&String| {
        let value = found(column);
        !is_blank(&value) && !value.contains('…')
    };
    let others = row.keys().filter(|column| !key.contains(column));
    let cells = key.iter().chain(others).filter(is_telling).take(CELLS_SHOWN);
    let mut cells = Vec::from_iter(cells.map(cell));
    let change = match kind {
        MismatchKind::Extra { .. } => RowChange::Extra,
        MismatchKind::Missing => RowChange::Missing,
        MismatchKind::Changed { expected } => {
            if !key.is_empty() {
                cells = key.iter().map(cell).collect();
            }
            RowChange::Changed { cells: changes(row, expected) }
        }
    };
    DifferingRow { table: unqualified(table).to_owned(), cells, change }
}
