//! Tells what an SQL statement does from its tokens.
//!
//! A full parser would reject each extension that it does not know. Keywords are enough here, but
//! they do not reveal what a trigger or a function writes.

mod brief;
mod conditions;
mod lexer;

use std::collections::BTreeSet;

pub(crate) use self::brief::brief;
pub(crate) use self::conditions::conditions;
pub(crate) use self::lexer::{Class, Dialect, Token, tokens};
use crate::wire::Kind;

/// Writes tokens on one line. `substitute` may replace the text of each.
pub(crate) fn render<'a>(
    tokens: &[Token<'a>],
    mut substitute: impl FnMut(&Token<'a>) -> Option<&'a str>,
) -> String {
    let mut line = String::new();
    for token in tokens {
        if token.follows_blank && !line.is_empty() {
            line.push(' ');
        }
        line += substitute(token).unwrap_or(token.text);
    }
    line
}

/// One statement without comments and line breaks.
#[derive(Clone, Debug)]
pub(crate) struct Parsed {
    pub(crate) text: String,
    pub(crate) kind: Kind,
}

impl Parsed {
    pub(crate) fn new(tokens: &[Token<'_>]) -> Self {
        Self { text: render(tokens, |_| None), kind: kind(tokens) }
    }
}

/// The statements of a query that may have several.
pub(crate) fn split(sql: &str, dialect: Dialect) -> Vec<Parsed> {
    let tokens = tokens(sql, dialect);
    // The semicolons in the body of a trigger or a procedure do not end its definition.
    if tokens.first().is_some_and(|first| first.is("CREATE")) && has(&tokens, &["BEGIN"]) {
        return vec![Parsed::new(&tokens)];
    }
    let statements = tokens.split(|token| token.depth == 0 && token.is(";"));
    statements.filter(|tokens| !tokens.is_empty()).map(Parsed::new).collect()
}

/// The tokens that follow the first occurrence of these consecutive keywords.
pub(crate) fn after<'a, 'b>(tokens: &'a [Token<'b>], phrase: &[&str]) -> Option<&'a [Token<'b>]> {
    let matches = |window: &[Token<'_>]| window.iter().zip(phrase).all(|(a, b)| a.is(b));
    let start = tokens.windows(phrase.len()).position(matches)?;
    Some(&tokens[start + phrase.len()..])
}

pub(crate) fn has(tokens: &[Token<'_>], phrase: &[&str]) -> bool {
    after(tokens, phrase).is_some()
}

fn kind(tokens: &[Token<'_>]) -> Kind {
    let Some(verb) = tokens.iter().find(|token| !token.is("(")) else { return Kind::Other };
    match verb.text.to_ascii_uppercase().as_str() {
        "BEGIN" => Kind::Begin,
        "START" if has(tokens, &["TRANSACTION"]) => Kind::Begin,
        "COMMIT" | "END" => Kind::Commit,
        // A rollback to a savepoint leaves the transaction open.
        "ROLLBACK" | "ABORT" if !has(tokens, &["TO"]) => Kind::Rollback,
        "COPY" if has(tokens, &["TO"]) => Kind::Read,
        "INSERT" | "UPDATE" | "DELETE" | "REPLACE" | "MERGE" | "TRUNCATE" | "COPY" | "LOAD"
        | "CREATE" | "ALTER" | "DROP" | "RENAME" | "REFRESH" | "CALL" | "DO" | "EXECUTE" => {
            Kind::Write
        }
        "WITH" if tokens.windows(2).any(begins_nested_write) => Kind::Write,
        "LOCK" => Kind::LockingRead,
        "SELECT" | "WITH" if tokens.windows(2).any(takes_lock) => Kind::LockingRead,
        "SELECT" | "WITH" | "VALUES" | "TABLE" | "FETCH" => Kind::Read,
        _ => Kind::Other,
    }
}

fn begins_nested_write(pair: &[Token<'_>]) -> bool {
    pair[0].is_any(&["(", ")"]) && pair[1].is_any(&["INSERT", "UPDATE", "DELETE", "MERGE"])
}

fn takes_lock(pair: &[Token<'_>]) -> bool {
    if pair[0].is_any(&["FOR", "KEY", "IN"]) {
        return pair[1].is_any(&["UPDATE", "SHARE"]);
    }
    pair[1].is("(") && pair[0].is_any(&["pg_advisory_lock", "pg_advisory_xact_lock", "get_lock"])
}

/// The names after `FROM`, `JOIN`, `INTO` and the like, without their schemas.
pub(crate) fn tables(tokens: &[Token<'_>], dialect: Dialect) -> BTreeSet<String> {
    const INTRODUCERS: &[&str] = &["FROM", "JOIN", "INTO", "UPDATE", "TABLE", "TRUNCATE", "COPY"];
    const CLAUSES: &[&str] =
        &["SELECT", "WHERE", "SET", "VALUES", "GROUP", "ORDER", "LIMIT", "RETURNING", "FOR", "KEY"];

    let mut tables = BTreeSet::new();
    // The depths at which a comma continues a list of tables.
    let mut lists = BTreeSet::new();
    for (index, token) in tokens.iter().enumerate() {
        let follows = |distance, keywords| {
            index.checked_sub(distance).is_some_and(|earlier| tokens[earlier].is_any(keywords))
        };
        // As in `FOR UPDATE`, `IS DISTINCT FROM` and `EXTRACT(year FROM ...)`.
        if follows(1, &["FOR", "KEY", "DO", "ON", "DISTINCT"]) || follows(3, &["EXTRACT"]) {
            continue;
        }
        if token.is_any(INTRODUCERS)
            || token.is_any(&[",", "USING"]) && lists.contains(&token.depth)
        {
            lists.insert(token.depth);
            tables.extend(table_name(&tokens[index + 1..], dialect));
        } else if token.is_any(CLAUSES) {
            lists.remove(&token.depth);
        } else if token.is(")") {
            lists.remove(&(token.depth + 1));
        }
    }
    tables
}

fn table_name(mut tokens: &[Token<'_>], dialect: Dialect) -> Option<String> {
    const MODIFIERS: &[&str] = &["ONLY", "LATERAL", "IGNORE", "TABLE", "IF", "NOT", "EXISTS"];
    loop {
        match tokens {
            [modifier, rest @ ..] if modifier.is_any(MODIFIERS) => tokens = rest,
            [_schema, dot, rest @ ..] if dot.is(".") => tokens = rest,
            [name, ..] if name.is("STDIN") => return None,
            [name, ..] if name.class == Class::Word && dialect == Dialect::Postgres => {
                return Some(name.text.to_ascii_lowercase());
            }
            [name, ..] if name.is_name() => return Some(name.unquoted()),
            _ => return None,
        }
    }
}

/// A value as an SQL string.
pub(crate) fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}
