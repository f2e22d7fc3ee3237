//! Compares the data of two trials, apart from the *noise* that any two runs have.
//!
//! Nothing is masked in advance. Equal rows cancel first. Then a row cancels against another one
//! if each pair of their cells is equal, or consists of:
//!
//! - two times, or two random tokens (see `words`),
//! - two IDs that one table has handed out in these trials, or
//! - two values in a column that has differed between a serial trial and its variant.
//!
//! So the comparison is blind to the order of times, and to a mix-up of two new IDs.

#[cfg(test)]
mod tests;
mod words;

use std::collections::{BTreeMap, BTreeSet};

use protosim_traffic::state::{State, Table};
use serde_json::{Map, Value};

use self::words::Word;
use crate::requests::bookkeeping::unqualified;

/// The cells of a row. Each field in a JSON column is a cell of its own, such as `data.title`.
pub(crate) type Row = BTreeMap<String, Value>;

/// For each table, the values of its generated columns that are new in a trial.
type NewIds = BTreeMap<String, BTreeSet<String>>;

/// An ID with this many characters is recognized in any column.
const DISTINCTIVE_LENGTH: usize = 6;

/// How a trial differs from the expected one.
#[derive(Debug, Default)]
pub(crate) struct Difference(pub(crate) Vec<Mismatch>);

#[derive(Debug)]
pub(crate) struct Mismatch {
    pub(crate) table: String,
    /// The columns of the table's primary key.
    pub(crate) key: Vec<String>,
    pub(crate) row: Row,
    pub(crate) kind: MismatchKind,
}

#[derive(Debug)]
pub(crate) enum MismatchKind {
    /// Only the trial has the row. A duplicate is like another row that the trial has written.
    Extra { is_duplicate: bool },
    /// Only the expected trial has the row.
    Missing,
    /// The expected trial has these other cells.
    Changed { expected: Row },
}

impl Difference {
    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn tables(&self) -> impl Iterator<Item = &String> {
        self.0.iter().map(|mismatch| &mismatch.table)
    }

    /// The columns that have wrong values. The fields within a JSON column count as that column.
    pub(crate) fn columns(&self) -> BTreeSet<String> {
        let mut columns = BTreeSet::new();
        for mismatch in &self.0 {
            if let MismatchKind::Changed { expected } = &mismatch.kind {
                let names = expected.keys().filter_map(|cell| cell.split('.').next());
                columns.extend(names.map(str::to_owned));
            }
        }
        columns
    }

    pub(crate) fn has_duplicate(&self) -> bool {
        self.0.iter().any(|row| matches!(row.kind, MismatchKind::Extra { is_duplicate: true }))
    }

    pub(crate) fn shares_row_with(&self, other: &Self) -> bool {
        self.0.iter().any(|own| {
            other.0.iter().any(|each| (&each.table, &each.row) == (&own.table, &own.row))
        })
    }

    /// Orders differences by their rows, and then by their cells.
    pub(crate) fn size(&self) -> (usize, usize) {
        let cells = |mismatch: &Mismatch| match &mismatch.kind {
            MismatchKind::Changed { expected } => expected.len(),
            MismatchKind::Extra { .. } | MismatchKind::Missing => mismatch.row.len(),
        };
        (self.0.len(), self.0.iter().map(cells).sum())
    }
}

#[derive(Debug)]
pub(crate) struct Comparer<'a> {
    before: &'a State,
    /// The text of the requests. What a client has sent is never noise.
    requests: String,
    /// The wall clock, in seconds.
    unix_time: u64,
    /// By table.
    noisy_cells: BTreeMap<String, BTreeSet<String>>,
    /// The tables whose number of rows depends on time or chance.
    pub(crate) noisy_tables: BTreeSet<String>,
}

impl<'a> Comparer<'a> {
    /// For trials that send `requests` to a cluster with the data `before`.
    pub(crate) const fn new(before: &'a State, requests: String, unix_time: u64) -> Self {
        Self {
            before,
            requests,
            unix_time,
            noisy_cells: BTreeMap::new(),
            noisy_tables: BTreeSet::new(),
        }
    }

    /// Takes two states that are both right, and ignores their differences from now on.
    pub(crate) fn learn(&mut self, one: &State, other: &State) {
        for Mismatch { table, kind, .. } in self.compare(one, other, false).0 {
            tracing::debug!(table, ?kind, "learned noise");
            if let MismatchKind::Changed { expected } = kind {
                self.noisy_cells.entry(table).or_default().extend(expected.into_keys());
            } else {
                self.noisy_tables.insert(unqualified(&table).to_owned());
            }
        }
    }

    pub(crate) fn difference(&self, found: &State, expected: &State) -> Difference {
        let mut difference = self.compare(found, expected, true);
        let has_sql = expected.tables.keys().any(|name| !name.contains("redis:"));
        difference.0.retain(|Mismatch { table, row, kind, .. }| {
            // Beside another database, Redis is mostly a cache. That may
            // lack any entry, but must not have a wrong one.
            let is_evicted = has_sql
                && matches!(kind, MismatchKind::Missing)
                && row.get("expires") == Some(&Value::Bool(true));
            !is_evicted && !self.noisy_tables.contains(unqualified(table))
        });
        difference
    }

    /// The tables and columns that are ignored.
    pub(crate) fn noise(&self) -> impl Iterator<Item = String> {
        let cells =
            self.noisy_cells.iter().filter(|(table, _)| !self.noisy_tables.contains(*table));
        let cells =
            cells.flat_map(|(table, all)| all.iter().map(move |cell| format!("{table}.{cell}")));
        self.noisy_tables.iter().cloned().chain(cells)
    }

    /// Unless it `respects_keys`, a row can also count as a changed form of one with another key.
    fn compare(&self, found: &State, expected: &State, respects_keys: bool) -> Difference {
        let mut tables = BTreeMap::<String, [Vec<Row>; 2]>::new();
        for change in found.changes_since(expected) {
            let [extra, missing] = tables.entry(change.table).or_default();
            if change.added { extra } else { missing }.push(cells(change.row));
        }
        let ids = [found, expected].map(|state| self.new_ids(state));
        let mut mismatches = Vec::new();
        for (name, [extra, missing]) in tables {
            let table = found.tables.get(&name).unwrap_or_else(|| &expected.tables[&name]);
            let rows = RowComparer { comparer: self, name: &name, table, ids: ids.each_ref() };
            for (row, mut kind) in rows.unmatched(extra, missing, respects_keys) {
                if let MismatchKind::Extra { is_duplicate } = &mut kind {
                    *is_duplicate = RowComparer { ids: [&ids[0]; 2], ..rows }.has_copy(&row, found);
                }
                mismatches.push(Mismatch {
                    table: name.clone(),
                    key: table.key.clone(),
                    row,
                    kind,
                });
            }
        }
        Difference(mismatches)
    }

    fn new_ids(&self, state: &State) -> NewIds {
        let mut ids = NewIds::new();
        let mut changes = state.changes_since(self.before);
        // An update adds a row too, but also removes one with its ID.
        changes.sort_by_key(|change| !change.added);
        for change in changes {
            let Some(table) = state.tables.get(&change.table) else { continue };
            let new = ids.entry(change.table).or_default();
            for (column, value) in &change.row {
                // Some applications draw their keys themselves, or fetch them from a sequence.
                let is_own_key = table.key == [column.as_str()]
                    && !self.was_key_of_parent(table, column, value)
                    && (value.is_number() || !self.requests.contains(&text(value)));
                if !is_own_key && !table.generated.contains(column) {
                    continue;
                }
                if change.added {
                    new.insert(text(value));
                } else {
                    new.remove(&text(value));
                }
            }
        }
        ids
    }

    /// Whether a key is shared with an old row of another table, as in a one-to-one relation.
    fn was_key_of_parent(&self, table: &Table, column: &str, value: &Value) -> bool {
        let parent = table.references.get(column).and_then(|name| self.before.tables.get(name));
        let Some(Table { key, rows, .. }) = parent else { return false };
        let mut rows = rows.iter().filter_map(|row| serde_json::from_str::<Value>(row).ok());
        rows.any(|row| key.iter().any(|column| row[column] == *value))
    }

    /// Whether a word is in neither the requests nor the data before them.
    fn is_fresh(&self, word: &str) -> bool {
        !self.requests.contains(word) && self.is_new(word)
    }

    fn is_new(&self, word: &str) -> bool {
        let mut rows = self.before.tables.values().flat_map(|table| &table.rows);
        !rows.any(|row| row.contains(word))
    }
}

/// Compares the rows of one table in two trials.
#[derive(Clone, Copy)]
struct RowComparer<'a> {
    comparer: &'a Comparer<'a>,
    name: &'a str,
    table: &'a Table,
    ids: [&'a NewIds; 2],
}

impl RowComparer<'_> {
    fn unmatched(
        &self,
        mut extra: Vec<Row>,
        mut missing: Vec<Row>,
        respects_keys: bool,
    ) -> Vec<(Row, MismatchKind)> {
        extra.retain(|row| {
            let equal =
                missing.iter().position(|other| self.differing(row, other).next().is_none());
            equal.map(|index| missing.remove(index)).is_none()
        });

        let mut unmatched = Vec::new();
        for row in extra {
            let mut candidates = Vec::new();
            for (index, other) in missing.iter().enumerate() {
                let columns: BTreeSet<_> = self.differing(&row, other).cloned().collect();
                let has_other_key = self.table.key.iter().any(|column| columns.contains(column));
                if !has_other_key || !respects_keys {
                    candidates.push((has_other_key, columns.len(), index, columns));
                }
            }
            let Some((_, _, index, columns)) = candidates.into_iter().min() else {
                unmatched.push((row, MismatchKind::Extra { is_duplicate: false }));
                continue;
            };
            let mut other = missing.remove(index);
            let take =
                |column: String| other.remove_entry(&column).unwrap_or((column, Value::Null));
            let expected = columns.into_iter().map(take).collect();
            unmatched.push((row, MismatchKind::Changed { expected }));
        }
        unmatched.extend(missing.into_iter().map(|row| (row, MismatchKind::Missing)));
        unmatched
    }

    fn has_copy(&self, row: &Row, state: &State) -> bool {
        let mut written = state.changes_since(self.comparer.before);
        written.retain(|change| change.added && change.table == self.name);
        let rows = written.into_iter().map(|change| cells(change.row));
        rows.filter(|other| self.differing(row, other).next().is_none()).count() > 1
    }

    /// The columns in which two rows differ by more than noise.
    fn differing<'r>(&self, one: &'r Row, other: &'r Row) -> impl Iterator<Item = &'r String> {
        let columns = one.keys().chain(other.keys().filter(|column| !one.contains_key(*column)));
        columns.filter(move |column| {
            !self
                .are_alike(column, [one, other].map(|row| row.get(*column).unwrap_or(&Value::Null)))
        })
    }

    fn are_alike(&self, column: &String, values: [&Value; 2]) -> bool {
        let noisy = self.comparer.noisy_cells.get(self.name);
        if values[0] == values[1] || noisy.is_some_and(|columns| columns.contains(column)) {
            return true;
        }
        let [one, other] = values.map(text);
        // A counter of 2 is no reference to the new row 2.
        let may_be_id = self.table.generated.contains(column)
            || self.table.key == [column.as_str()]
            || self.table.references.contains_key(column)
            || words::names_id(column)
            || one.len() >= DISTINCTIVE_LENGTH;
        if may_be_id && self.are_new_ids(self.referent(column), &one, &other) {
            return true;
        }

        let [own_words, other_words] =
            [&one, &other].map(|text| words::split(text, self.comparer.unix_time));
        // By chance, a short token may not look random.
        if let ([Word::Token(_)], _) | (_, [Word::Token(_)]) = (&*own_words, &*other_words)
            && one.len() == other.len()
        {
            return self.comparer.is_fresh(&one) && self.comparer.is_fresh(&other);
        }
        let is_embedded = own_words.len() > 1;
        own_words.len() == other_words.len()
            && own_words.iter().zip(&other_words).all(|pair| match pair {
                (Word::Time(one), Word::Time(other)) if one != other => {
                    !self.was_sent(one) && !self.was_sent(other)
                }
                (Word::Token(one), Word::Token(other)) if one != other => {
                    self.comparer.is_fresh(one) && self.comparer.is_fresh(other)
                }
                (Word::Plain(one), Word::Plain(other)) if one != other => {
                    is_embedded && self.are_new_ids(None, one, other)
                }
                (one, other) => one == other,
            })
    }

    /// A due date is data, even if the database spells it differently than the request.
    fn was_sent(&self, time: &str) -> bool {
        let seconds = time.get(.."2000-01-01T00:00:00".len()).unwrap_or(time).replace(' ', "T");
        // A client may echo a timestamp of the server from the same second.
        let millis = time.get(.."2000-01-01T00:00:00.000".len()).filter(|text| text.contains('.'));
        let is_precise = self.comparer.requests.contains(&format!("{seconds}."));
        let sent = match millis {
            Some(text) if is_precise => text.replace(' ', "T"),
            Some(_) | None => seconds,
        };
        self.comparer.requests.contains(&sent) && self.comparer.is_new(time)
    }

    /// The table whose IDs a column holds, if the schema or the column's name tells.
    fn referent(&self, column: &String) -> Option<&str> {
        if let Some(table) = self.table.references.get(column) {
            return Some(table);
        }
        if self.table.generated.contains(column) {
            return Some(self.name);
        }
        let stem = column.strip_suffix("_id")?;
        let mut tables = self.comparer.before.tables.keys().chain(self.ids[0].keys());
        tables
            .find(|table| matches!(unqualified(table).strip_prefix(stem), Some("" | "s")))
            .map(String::as_str)
    }

    fn are_new_ids(&self, referent: Option<&str>, one: &str, other: &str) -> bool {
        let mut tables =
            self.ids[0].iter().filter(|(table, _)| referent.is_none_or(|only| only == *table));
        tables.any(|(table, own)| {
            own.contains(one) && self.ids[1].get(table).is_some_and(|ids| ids.contains(other))
        })
    }
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Splits JSON objects into their fields, so that noise in one field does not hide the others.
pub(crate) fn cells(columns: Map<String, Value>) -> Row {
    let mut row = Row::new();
    for (column, value) in columns {
        let embedded = value.as_str().and_then(|text| serde_json::from_str(text).ok());
        let Some(fields) = embedded.or_else(|| value.as_object().cloned()) else {
            row.insert(column, value);
            continue;
        };
        row.extend(
            cells(fields).into_iter().map(|(name, cell)| (format!("{column}.{name}"), cell)),
        );
    }
    row
}
