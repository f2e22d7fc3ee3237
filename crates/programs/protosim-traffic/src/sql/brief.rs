//! Shortens the statements of an ORM for a reader, and keeps the columns that matter.

use std::collections::BTreeSet;

use protosim_engine::format::abridged;

use super::{Class, Dialect, Token, has, tables, tokens};

/// A list of columns with at most this many characters stays as it is.
const LIST_MAX: usize = 32;

/// A longer value loses its middle.
const LITERAL_MAX: usize = 20;

/// The statement without quotes around names, and without the other `columns` of long lists.
pub(crate) fn brief(sql: &str, dialect: Dialect, columns: &BTreeSet<String>) -> String {
    let mut tokens = without_casts(&tokens(sql, dialect));
    if tables(&tokens, dialect).len() == 1 && !has(&tokens, &["JOIN"]) {
        tokens = without_qualifiers(&tokens);
    }
    let position = |keywords: &[&str]| {
        tokens.iter().position(|token| token.depth == 0 && token.is_any(keywords))
    };
    // The order of rows rarely explains a race, but a lock after it does.
    let end = match position(&["ORDER", "LIMIT", "RETURNING"]) {
        Some(end) if position(&["FOR"]).is_none() => end,
        Some(_) | None => tokens.len(),
    };
    let mut rest = &tokens[..end];
    if rest.first().is_some_and(|verb| verb.is("INSERT")) {
        return insertion(rest, columns);
    }

    let mut parts = Vec::new();
    // A long preamble would leave no room for the write itself.
    if rest.first().is_some_and(|first| first.is("WITH"))
        && let Some(write) = position(&["DELETE", "UPDATE"]).filter(|write| *write < end)
        && position(&["FOR", "INSERT"]).is_none()
    {
        parts.push("WITH …".to_owned());
        rest = &rest[write..];
    }
    while let Some(keyword) = rest.iter().position(|token| token.is_any(&["SELECT", "SET"])) {
        let (head, tail) = rest.split_at(keyword + 1);
        let depth = head[keyword].depth;
        let is_end = |token: &Token<'_>| {
            token.depth < depth || token.depth == depth && token.is_any(&["FROM", "WHERE"])
        };
        let list;
        (list, rest) = tail.split_at(tail.iter().position(is_end).unwrap_or(tail.len()));
        let item = |item: &[Token<'_>]| {
            let alias = item.iter().position(|token| token.depth == depth && token.is("AS"));
            let mut names = item.iter().filter(|token| token.is_name());
            let matters = names.any(|name| columns.contains(&name.unquoted()));
            (text(&item[..alias.unwrap_or(item.len())]), matters)
        };
        parts.extend([text(head), shorten(&Vec::from_iter(items(list, depth).map(item)))]);
    }
    parts.push(text(rest));
    parts.join(" ").trim_end().to_owned()
}

/// Writes `INSERT INTO t (a, b) VALUES (1, 2)` as it is if it is short, and otherwise with fewer columns.
fn insertion(tokens: &[Token<'_>], columns: &BTreeSet<String>) -> String {
    let mut lists = tokens.split(|token| token.depth == 0 && token.is_any(&["(", ")"]));
    let parts = [(); 4].map(|()| lists.next().unwrap_or_default());
    let [head, names, [keyword], values] = parts else { return text(tokens) };
    if !keyword.is("VALUES") || text(names).len() + text(values).len() <= LIST_MAX {
        return text(tokens);
    }
    let cells = items(names, 1).zip(items(values, 1)).map(|(name, value)| {
        (format!("{} = {}", text(name), text(value)), columns.contains(&text(name)))
    });
    let conflict = tokens.iter().position(|token| token.depth == 0 && token.is("ON"));
    let rest = conflict.map(|start| text(&tokens[start..])).unwrap_or_default();
    format!("{} ({}) {rest}", text(head), shorten(&Vec::from_iter(cells))).trim_end().to_owned()
}

fn items<'a, 'b>(list: &'a [Token<'b>], depth: usize) -> impl Iterator<Item = &'a [Token<'b>]> {
    list.split(move |token| token.depth == depth && token.is(","))
}

/// Joins all items if they are short, and otherwise only those that matter.
fn shorten(items: &[(String, bool)]) -> String {
    let whole = Vec::from_iter(items.iter().map(|(item, _)| item.as_str())).join(", ");
    if whole.len() <= LIST_MAX || items.len() == 1 {
        return whole;
    }
    let mattering = items.iter().filter(|(_, matters)| *matters);
    let mut kept = Vec::from_iter(mattering.map(|(item, _)| item.as_str()));
    if kept.len() < items.len() {
        kept.push("…");
    }
    kept.join(", ")
}

/// Turns each `table.column` into `column`.
fn without_qualifiers<'a>(tokens: &[Token<'a>]) -> Vec<Token<'a>> {
    let mut kept = Vec::<Token<'a>>::new();
    let mut rest = tokens.iter();
    while let Some(token) = rest.next() {
        if token.is(".")
            && let Some(qualifier) = kept.pop_if(|last| last.is_name())
            && let Some(name) = rest.next()
        {
            kept.push(Token { follows_blank: qualifier.follows_blank, ..*name });
        } else {
            kept.push(*token);
        }
    }
    kept
}

/// Drops each `::type`, which drivers add to the values that they bind.
fn without_casts<'a>(tokens: &[Token<'a>]) -> Vec<Token<'a>> {
    let mut kept = Vec::new();
    let mut rest = tokens;
    while let [first, later @ ..] = rest {
        if let [second, _, after @ ..] = later
            && first.is(":")
            && second.is(":")
        {
            rest = after;
        } else {
            kept.push(*first);
            rest = later;
        }
    }
    kept
}

fn text(tokens: &[Token<'_>]) -> String {
    let mut line = String::new();
    for token in tokens {
        // Without blanks, a line could not be wrapped there.
        let is_assignment = token.is("=") && !line.ends_with(['<', '>', '!']);
        if (token.follows_blank || is_assignment || line.ends_with(" =")) && !line.is_empty() {
            line.push(' ');
        }
        match token.class {
            Class::QuotedName => line += &token.unquoted(),
            Class::Literal => line += &abridged(token.text, LITERAL_MAX),
            Class::Word | Class::Placeholder | Class::Symbol | Class::Blank => line += token.text,
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    fn short(sql: &str) -> String {
        brief(sql, Dialect::Postgres, &BTreeSet::from(["credit".to_owned()]))
    }

    #[test]
    fn long_lists_keep_the_column_that_differs() {
        let select = r#"SELECT "u"."id", "u"."first_name", "u"."credit" AS c, "u"."last_name"
                        FROM "u" WHERE "u"."id" = 1 ORDER BY "u"."id" LIMIT 21"#;
        assert_eq!(short(select), "SELECT credit, … FROM u WHERE id = 1");
        let update =
            "UPDATE u SET first_name = 'Ann, Jr.', credit = max(1, 2), age = 3 WHERE id = 1";
        assert_eq!(short(update), "UPDATE u SET credit = max(1, 2), … WHERE id = 1");
        let insert = "INSERT INTO u (first_name, credit, age) VALUES ('Ann', 7, 3) RETURNING id";
        assert_eq!(short(insert), "INSERT INTO u (credit = 7, …)");
        assert_eq!(short("WITH a AS (SELECT 1) DELETE FROM u"), "WITH … DELETE FROM u");
        let nested = "SELECT count(*) FROM (SELECT id, first_name, credit, last_name, age FROM u)";
        assert_eq!(short(nested), "SELECT count(*) FROM (SELECT credit, … FROM u)");
        assert_eq!(
            short("UPDATE u SET a='x'::VARCHAR WHERE b>=1"),
            "UPDATE u SET a = 'x' WHERE b>=1"
        );
    }

    #[test]
    fn short_statements_locks_and_joins_stay() {
        for sql in [
            "SELECT a, b FROM u ORDER BY a LIMIT 1 FOR UPDATE",
            "SELECT u.a FROM u JOIN v ON u.id = v.id",
            "INSERT INTO u (a) VALUES (1) ON CONFLICT DO NOTHING",
            "INSERT INTO u SELECT a FROM u",
            "DELETE FROM u WHERE a = 1",
            "SELECT",
        ] {
            assert_eq!(short(sql), sql);
        }
    }
}
