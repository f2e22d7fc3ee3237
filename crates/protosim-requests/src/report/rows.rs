//! The rows in which two trials differ, as a signature and as a list.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{COLUMNS, abridge, wrap};
use crate::compare::{Difference, Mismatch, MismatchKind};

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

pub(super) fn list(difference: &Difference) -> String {
    let mut lines = Vec::new();
    for mismatch in difference.0.iter().take(ROWS_SHOWN) {
        lines.push(format!("  {}", wrap(&describe(mismatch), COLUMNS - 6).join("\n      ")));
    }
    if difference.0.len() > ROWS_SHOWN {
        lines.push(format!("  and {} more", difference.0.len() - ROWS_SHOWN));
    }
    lines.join("\n")
}

fn describe(Mismatch { table, key, row, kind }: &Mismatch) -> String {
    let show = |value: &Value| abridge(&value.to_string(), VALUE_MAX);
    let found = |column: &String| show(row.get(column).unwrap_or(&Value::Null));
    let cell = |column: &String| format!("{column}={}", found(column));
    let is_telling = |column: &&String| {
        !key.contains(column) && !["null", "0", "false", "\"\""].contains(&&*found(column))
    };
    let cells = key.iter().chain(row.keys().filter(is_telling)).take(CELLS_SHOWN);
    let cells = Vec::from_iter(cells.map(cell));
    match kind {
        MismatchKind::Extra { .. } => format!("{table} has an extra row: {}", cells.join(" ")),
        MismatchKind::Missing => format!("{table} lacks a row: {}", cells.join(" ")),
        MismatchKind::Changed { expected } => {
            let identity = if key.is_empty() { cells } else { key.iter().map(cell).collect() };
            let changes = expected.iter().take(CELLS_SHOWN).map(|(column, value)| {
                format!("{column} is {} instead of {}", found(column), show(value))
            });
            format!("{table} ({}): {}", identity.join(" "), Vec::from_iter(changes).join("; "))
        }
    }
}
