//! Finds the values by which a statement chooses its rows.

use std::collections::BTreeMap;

use super::{Class, Dialect, Token, after, tables};
use crate::wire::Condition;

/// The conditions `column = value` and `column IN (values)` of a statement without placeholders,
/// and the references to other rows that it writes.
pub(crate) fn conditions(tokens: &[Token<'_>], dialect: Dialect) -> Vec<Condition> {
    let tables = tables(tokens, dialect);
    let table_named = |token: &Token<'_>| {
        let name = token.is_name().then(|| token.unquoted())?;
        tables.iter().find(|table| table.eq_ignore_ascii_case(&name))
    };

    let mut found = Vec::new();
    let mut aliases = BTreeMap::new();
    // A column without a qualifier belongs to the table that was named last.
    let mut current = None;
    let mut is_assigning = false;
    for (index, token) in tokens.iter().enumerate() {
        let rest = &tokens[index + 1..];
        let qualifier = (index >= 2 && tokens[index - 1].is(".")).then(|| &tokens[index - 2]);
        let values = compared_values(rest);
        if token.is_any(&["SET", "WHERE"]) {
            is_assigning = token.is("SET");
        } else if token.is_name() && !values.is_empty() {
            let alias = |name: &Token<'_>| aliases.get(&name.unquoted()).copied();
            let table = qualifier.map_or(current, |name| table_named(name).or_else(|| alias(name)));
            if let Some(table) = table
                && (!is_assigning || is_reference(token))
            {
                found.extend(values.into_iter().map(|value| condition(table, token, value)));
            }
        } else if let Some(table) = table_named(token)
            && let Some(next) = rest.iter().find(|next| !next.is("AS"))
            && !next.is(".")
        {
            current = Some(table);
            aliases.insert(next.unquoted(), table);
            if tokens[0].is("INSERT") && next.is("(") {
                found.extend(inserted_references(table, rest));
            }
        }
    }
    found
}

fn condition(table: &str, column: &Token<'_>, value: &Token<'_>) -> Condition {
    Condition { table: table.to_owned(), column: column.unquoted(), value: value.unquoted() }
}

/// Whether a column has a name such as `post_id` or `postId`.
fn is_reference(column: &Token<'_>) -> bool {
    let name = column.unquoted();
    name.ends_with("_id") || name.ends_with("Id")
}

/// The values in `= value` or `IN (values)` at the start of `tokens`.
fn compared_values<'a, 'b>(tokens: &'a [Token<'b>]) -> Vec<&'a Token<'b>> {
    match tokens {
        [operator, value, ..] if operator.is("=") && value.class == Class::Literal => vec![value],
        [operator, list @ ..] if operator.is("IN") => {
            items(list).filter(|item| item.class == Class::Literal).collect()
        }
        _ => Vec::new(),
    }
}

/// Takes the rest of an `INSERT`, from its list of columns on. Only its first row counts.
fn inserted_references(table: &str, tokens: &[Token<'_>]) -> Vec<Condition> {
    let cells = items(tokens).zip(items(after(tokens, &["VALUES"]).unwrap_or_default()));
    cells
        .filter(|(column, value)| is_reference(column) && value.class == Class::Literal)
        .map(|(column, value)| condition(table, column, value))
        .collect()
}

/// The first token of each item in the list with which `tokens` begins.
fn items<'a, 'b>(tokens: &'a [Token<'b>]) -> impl Iterator<Item = &'a Token<'b>> {
    let depth = tokens.first().filter(|first| first.is("(")).map_or(usize::MAX, |open| open.depth);
    let inside = tokens.windows(2).take_while(move |pair| pair[1].depth > depth);
    let begins_item = move |pair: &&[Token<'_>]| {
        pair[0].depth == depth || pair[0].depth == depth + 1 && pair[0].is(",")
    };
    inside.filter(begins_item).map(|pair| &pair[1])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(sql: &str) -> String {
        let found = conditions(&super::super::tokens(sql, Dialect::Postgres), Dialect::Postgres);
        let text = |each: &Condition| format!("{}.{}={}", each.table, each.column, each.value);
        Vec::from_iter(found.iter().map(text)).join(" ")
    }

    #[test]
    fn column_belongs_to_its_qualifier_or_to_the_latest_table() {
        assert_eq!(of(r#"SELECT 1 FROM "posts" WHERE "posts"."id" = 7"#), "posts.id=7");
        assert_eq!(
            of("SELECT 1 FROM posts AS p JOIN users u ON u.id = p.author WHERE p.slug = 'a'"),
            "posts.slug=a"
        );
        assert_eq!(
            of("DELETE FROM tags WHERE id IN (1, 2) OR post IN (SELECT id FROM posts WHERE n = 3)"),
            "tags.id=1 tags.id=2 posts.n=3"
        );
    }

    #[test]
    fn written_value_counts_only_if_it_refers_to_a_row() {
        assert_eq!(
            of("UPDATE posts SET likes = 1, blog_id = 2 WHERE id = 3"),
            "posts.blog_id=2 posts.id=3"
        );
        assert_eq!(
            of("INSERT INTO likes (at, n, post_id) VALUES (max(1, 2), 1, '7'::int)"),
            "likes.post_id=7"
        );
    }
}
