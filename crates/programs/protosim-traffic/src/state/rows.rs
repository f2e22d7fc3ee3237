//! The contents of databases, and the differences between two moments.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

/// The committed rows of one or more databases.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// The tables that have rows, by name. The keys of Redis are the rows of the table `redis`.
    pub tables: BTreeMap<String, Table>,
}

/// The rows of a table, and what its schema says about their identity.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Table {
    /// The columns of the primary key.
    pub key: Vec<String>,
    /// The columns that the database fills from a counter.
    pub generated: Vec<String>,
    /// For each column of a foreign key, the table that it refers to.
    pub references: BTreeMap<String, String>,
    /// One JSON object for each row, sorted. They stay text, because few are ever looked into.
    pub rows: Vec<String>,
}

/// A row that only one of two states has. An update removes one row, and adds another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The name of the row's table.
    pub table: String,
    /// Whether the later state has the row.
    pub added: bool,
    /// The row's values by column.
    pub row: Map<String, Value>,
}

impl State {
    /// The rows that have been added or removed. Equal rows count as often as they occur.
    #[must_use]
    pub fn changes_since(&self, before: &Self) -> Vec<Change> {
        let mut changes = Vec::new();
        for name in BTreeSet::from_iter(before.tables.keys().chain(self.tables.keys())) {
            let old = before.rows(name);
            let new = self.rows(name);
            for (added, rows) in [(false, difference(old, new)), (true, difference(new, old))] {
                let change = |text| Change { table: name.clone(), added, row: parse(text) };
                changes.extend(rows.into_iter().map(change));
            }
        }
        changes
    }

    /// Adds the tables of another database, with a prefix before their names.
    pub fn merge(&mut self, prefix: &str, other: Self) {
        for (name, mut table) in other.tables {
            for target in table.references.values_mut() {
                target.insert_str(0, prefix);
            }
            self.insert(format!("{prefix}{name}"), table);
        }
    }

    pub(super) fn insert(&mut self, name: String, mut table: Table) {
        if let Some(namesake) = self.tables.remove(&name) {
            table.rows.extend(namesake.rows);
        }
        if !table.rows.is_empty() {
            table.rows.sort_unstable();
            self.tables.insert(name, table);
        }
    }

    fn rows(&self, table: &str) -> &[String] {
        self.tables.get(table).map_or(&[], |table| &table.rows)
    }
}

/// Subtracts one sorted multiset from another.
fn difference<'a>(rows: &'a [String], others: &[String]) -> Vec<&'a str> {
    let mut others = others.iter().peekable();
    let mut rest = Vec::new();
    for row in rows {
        while others.next_if(|other| *other < row).is_some() {}
        if others.next_if_eq(&row).is_none() {
            rest.push(row.as_str());
        }
    }
    rest
}

/// A row that is beyond the parser's limits, such as one with a huge number, stays one string.
fn parse(row: &str) -> Map<String, Value> {
    serde_json::from_str(row).unwrap_or_else(|_| Map::from_iter([("row".to_owned(), row.into())]))
}
