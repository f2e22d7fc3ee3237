//! The rows in which two trials differ, as a signature and as evidence.

use std::collections::BTreeSet;

use protosim_engine::run::{CellChange, DifferingRow, Labeled, Part, RowChange};
use serde_json::Value;

use super::abridge;
use crate::requests::compare::{Difference, Mismatch, MismatchKind};

const ROWS_SHOWN: usize = 8;
const CELLS_SHOWN: usize = 10;
const VALUE_MAX: usize = 60;

/// `+table` for extra rows, `-table` for missing ones, and `table.column` for changed ones.
pub(super) fn signature(difference: &Difference) -> String {
    let mut parts = BTreeSet::new();
    for Mismatch { table, kind, .. } in &difference.0 {
        match kind {
            MismatchKind::Extra { .. } => parts.extend([format!("+{table}")]),
            MismatchKind::Missing => parts.extend([format!("-{table}")]),
            MismatchKind::Changed { expected } => {
                // The fields within a JSON column depend on the test.
                let columns = expected.keys().filter_map(|cell| cell.split('.').next());
                parts.extend(columns.map(|column| format!("{table}.{column}")));
            }
        }
    }
    Vec::from_iter(parts).join(" ")
}

pub(super) fn part(difference: &Difference, reference: &str) -> Part {
    Part::Rows {
        title: format!("The data, compared with {reference}"),
        rows: difference.0.iter().take(ROWS_SHOWN).map(describe).collect(),
        omitted: difference.0.len().saturating_sub(ROWS_SHOWN),
    }
}

fn describe(Mismatch { table, key, row, kind }: &Mismatch) -> DifferingRow {
    let show = |value: &Value| abridge(&value.to_string(), VALUE_MAX);
    let found = |column: &String| show(row.get(column).unwrap_or(&Value::Null));
    let cell = |column: &String| Labeled::new(column, found(column));
    let is_telling = |column: &&String| {
        !key.contains(column) && !["null", "0", "false", "\"\""].contains(&&*found(column))
    };
    let cells = key.iter().chain(row.keys().filter(is_telling)).take(CELLS_SHOWN);
    let mut cells = Vec::from_iter(cells.map(cell));
    let change = match kind {
        MismatchKind::Extra { .. } => RowChange::Extra,
        MismatchKind::Missing => RowChange::Missing,
        MismatchKind::Changed { expected } => {
            if !key.is_empty() {
                cells = key.iter().map(cell).collect();
            }
            let changes = expected.iter().take(CELLS_SHOWN).map(|(column, value)| CellChange {
                column: column.clone(),
                found: found(column),
                expected: show(value),
            });
            RowChange::Changed { cells: changes.collect() }
        }
    };
    DifferingRow { table: table.clone(), cells, change }
}
