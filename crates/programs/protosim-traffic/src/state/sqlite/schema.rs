//! Finds the columns of a table. SQLite stores only the text of its `CREATE TABLE` statement.

use serde_json::{Map, Value};

use super::btree::Record;
use crate::sql::{self, Dialect, Token, after, has};
use crate::state::Table;

#[derive(Default)]
pub(super) struct Schema {
    /// Without rows.
    pub(super) table: Table,
    /// In the order of a record's fields.
    columns: Vec<Column>,
}

struct Column {
    name: String,
    /// The column's value in the rows that are older than the column.
    default: Value,
    /// Whether the column becomes another name for the rowid if it is the whole primary key.
    can_alias_rowid: bool,
}

impl Schema {
    pub(super) fn parse(sql: &str) -> Self {
        let tokens = sql::tokens(sql, Dialect::Sqlite);
        let mut schema = Self::default();
        for definition in list(&tokens) {
            if definition[0].is_any(&["CONSTRAINT", "PRIMARY", "FOREIGN", "UNIQUE", "CHECK"]) {
                schema.add_constraint(definition);
            } else {
                schema.add_column(definition);
            }
        }

        let Self { table, columns } = &mut schema;
        if has(&tokens, &["WITHOUT", "ROWID"]) {
            // Its records begin with the primary key.
            columns.sort_by_key(|column| {
                table.key.iter().position(|name| *name == column.name).unwrap_or(usize::MAX)
            });
        } else if let [key] = &table.key[..]
            && columns.iter().any(|column| column.name == *key && column.can_alias_rowid)
        {
            table.generated.push(key.clone());
        }
        schema
    }

    /// A record as a JSON object.
    pub(super) fn row(&self, record: Record) -> String {
        let mut fields = record.fields.into_iter();
        let mut row = Map::new();
        for Column { name, default, .. } in &self.columns {
            row.insert(name.clone(), fields.next().unwrap_or_else(|| default.clone()));
        }
        if let Some(alias) = self.table.generated.first() {
            row.insert(alias.clone(), record.rowid.into());
        }
        Value::Object(row).to_string()
    }

    fn add_column(&mut self, definition: &[Token<'_>]) {
        let name = definition[0].unquoted();
        // Expressions in parentheses may contain any keyword.
        let words = Vec::from_iter(definition[1..].iter().copied().filter(|word| word.depth == 1));
        let is_computed_on_read = has(&words, &["AS"]) && !has(&words, &["STORED"]);
        if is_computed_on_read {
            return;
        }
        if has(&words, &["PRIMARY", "KEY"]) {
            self.table.key.push(name.clone());
        }
        if let Some([target, ..]) = after(&words, &["REFERENCES"]) {
            self.table.references.insert(name.clone(), target.unquoted());
        }

        let is_integer = words.first().is_some_and(|word| word.is("INTEGER"));
        // SQLite makes both exceptions.
        let can_alias_rowid =
            is_integer && !has(&words, &["INTEGER", "("]) && !has(&words, &["KEY", "DESC"]);
        let default = after(definition, &["DEFAULT"]).map_or(Value::Null, constant);
        self.columns.push(Column { name, default, can_alias_rowid });
    }

    fn add_constraint(&mut self, definition: &[Token<'_>]) {
        // A constraint may spell a name in another case.
        let names = list(definition).filter_map(|item| {
            let name = item[0].unquoted();
            let column = self.columns.iter().find(|column| column.name.eq_ignore_ascii_case(&name));
            Some(column?.name.clone())
        });
        if has(definition, &["PRIMARY", "KEY"]) {
            self.table.key.extend(names);
        } else if let Some([target, ..]) = after(definition, &["REFERENCES"]) {
            self.table.references.extend(names.map(|name| (name, target.unquoted())));
        }
    }
}

/// The comma-separated items within the first parentheses. None is empty.
fn list<'a, 'b>(tokens: &'a [Token<'b>]) -> impl Iterator<Item = &'a [Token<'b>]> {
    let rest = after(tokens, &["("]).unwrap_or_default();
    let depth = rest.first().map_or(0, |first| first.depth);
    let length = rest.iter().take_while(|token| token.depth >= depth).count();
    let items = rest[..length].split(move |token| token.depth == depth && token.is(","));
    items.filter(|item| !item.is_empty())
}

/// The value at the start of `tokens`. A column that is added later must have a constant default.
fn constant(tokens: &[Token<'_>]) -> Value {
    let number = |text: &str| text.parse().map_or(Value::Null, Value::Number);
    let signs = tokens.iter().take_while(|token| token.is_any(&["(", "+"])).count();
    match &tokens[signs..] {
        [minus, digits, ..] if minus.is("-") => number(&format!("-{}", digits.text)),
        [word, ..] if word.is_any(&["TRUE", "FALSE"]) => u8::from(word.is("TRUE")).into(),
        [string, ..] if string.text.starts_with(['\'', '"']) => string.unquoted().into(),
        [other, ..] => number(other.text),
        [] => Value::Null,
    }
}
