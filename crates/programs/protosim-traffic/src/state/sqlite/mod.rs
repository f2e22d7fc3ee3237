//! Reads SQLite's files: <https://www.sqlite.org/fileformat2.html>.
//!
//! Most images have no `sqlite3` program, and the application may hold an exclusive lock. Reading
//! the bytes needs neither a program nor a lock.
//!
//! `pages` finds the committed version of each page, `btree` the records in them, and `schema` the
//! names of their fields.

mod btree;
mod pages;
mod schema;

use protosim_kernel::Machine;
use serde_json::Value;

use self::pages::Pages;
use self::schema::Schema;
use super::{State, Table, read_file};

const MAGIC: &[u8] = b"SQLite format 3\0";

/// The root page of `sqlite_schema`.
const SCHEMA_ROOT: u64 = 1;

/// Full-text and spatial indexes keep their structure in tables with these suffixes. It depends on
/// the order of insertions, and is no data of the application.
const INDEX_SUFFIXES: [&str; 10] =
    ["data", "idx", "docsize", "config", "segments", "segdir", "stat", "node", "parent", "rowid"];

/// The paths of the databases that programs have created, or opened for writing.
pub(super) fn detect(machine: &mut Machine) -> Vec<String> {
    let mut files = machine.files();
    files.retain(
        |(_, image)| matches!(image.parts().next(), Some((0, start)) if start.starts_with(MAGIC)),
    );
    files.into_iter().map(|(path, _)| path).collect()
}

pub(super) fn dump(machine: &mut Machine, path: &str) -> Result<State, String> {
    let [main, journal, wal] =
        ["", "-journal", "-wal"].map(|suffix| read_file(machine, &format!("{path}{suffix}")));
    if main.is_empty() {
        return Ok(State::default());
    }
    let pages = Pages::new(&main, &journal, &wal).ok_or("its header is damaged")?;
    let objects = btree::records(&pages, SCHEMA_ROOT).ok_or("its schema is damaged")?;

    let mut tables = Vec::new();
    for object in &objects {
        if let [kind, Value::String(name), _, root, Value::String(sql)] = &object.fields[..]
            && kind == "table"
        {
            tables.push((name, root.as_u64().unwrap_or(0), sql));
        }
    }
    // A virtual table has no root page.
    let is_virtual = |name: &str| tables.iter().any(|(own, root, _)| *own == name && *root == 0);

    let mut state = State::default();
    for &(name, root, sql) in &tables {
        let (owner, suffix) = name.rsplit_once('_').unwrap_or_default();
        let is_index = INDEX_SUFFIXES.contains(&suffix) && is_virtual(owner);
        if root == 0 || is_index || name.starts_with("sqlite_") {
            continue;
        }
        let records = btree::records(&pages, root).ok_or_else(|| format!("`{name}` is damaged"))?;
        if !records.is_empty() {
            let schema = Schema::parse(sql);
            let rows = records.into_iter().map(|record| schema.row(record)).collect();
            state.insert(name.clone(), Table { rows, ..schema.table });
        }
    }
    Ok(state)
}
