//! The rows that a request has asked for, and the values in the request that have named them.
//!
//! `WHERE posts.id = 7` and `WHERE comments.post_id = 7` are about the same object. So a column that
//! is named after a table has the *key* of that table's `id`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use protosim_traffic::http::Request;
use protosim_traffic::wire::{Condition, Statement};

/// A value with this many characters does not occur in a request by chance.
const DISTINCTIVE_LENGTH: usize = 6;

/// A column that identifies objects.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    pub(super) table: String,
    pub(super) column: String,
}

#[derive(Clone, Debug)]
struct Lookup {
    /// The condition, as the statement has it.
    condition: Condition,
    key: Key,
}

/// Where a request has a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    Target,
    Body,
}

/// A value in a request that the application has looked up.
#[derive(Clone, Debug)]
pub(super) struct Input {
    pub(super) part: Part,
    pub(super) bytes: Range<usize>,
    pub(super) value: String,
    pub(super) key: Key,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Lookups {
    /// In the order of the statements.
    all: Vec<Lookup>,
    /// In the order of the request.
    pub(super) inputs: Vec<Input>,
}

impl Lookups {
    /// `tables` has those of the whole application.
    pub(super) fn of(
        request: &Request,
        statements: &[Statement],
        tables: &BTreeSet<String>,
    ) -> Self {
        let conditions = statements.iter().flat_map(Statement::conditions);
        let mut keys = BTreeMap::new();
        let lookup = |condition: Condition| {
            let column = (condition.table.clone(), condition.column.clone());
            let key = keys.entry(column).or_insert_with(|| key_of(&condition, tables)).clone();
            Lookup { condition, key }
        };
        let mut lookups = Self { all: conditions.map(lookup).collect(), inputs: Vec::new() };
        lookups.find_inputs(request, Part::Target);
        lookups.find_inputs(request, Part::Body);
        lookups
    }

    /// Whether both requests have chosen rows of a table by the same value.
    pub(super) fn share_rows(&self, other: &Self, table: &str) -> bool {
        self.in_table(table).any(|own| {
            let is_same =
                |each: &Lookup| each.key == own.key && each.condition.value == own.condition.value;
            other.in_table(table).any(is_same)
        })
    }

    /// Whether this request names an object of a kind that the `host` has used too.
    pub(super) fn can_take_object_of(&self, host: &Self) -> bool {
        self.inputs.iter().any(|input| host.all.iter().any(|lookup| lookup.key == input.key))
    }

    /// For each key, its distinct values. Those that the request has named come first.
    pub(super) fn values(&self) -> BTreeMap<&Key, Vec<&str>> {
        let named = self.inputs.iter().map(|input| (&input.key, &input.value));
        let others = self.all.iter().map(|lookup| (&lookup.key, &lookup.condition.value));
        let mut values = BTreeMap::<_, Vec<&str>>::new();
        for (key, value) in named.chain(others) {
            let known = values.entry(key).or_default();
            if !known.iter().any(|old| is_same_value(old, value)) {
                known.push(value);
            }
        }
        values
    }

    fn in_table<'a>(&'a self, table: &'a str) -> impl Iterator<Item = &'a Lookup> {
        self.all.iter().filter(move |lookup| lookup.condition.table == table)
    }

    /// In a path, in JSON and in a form alike, the word before a value says what it is.
    fn find_inputs(&mut self, request: &Request, part: Part) {
        let text = if part == Part::Target { request.target.as_bytes() } else { &request.body };
        let route = request.route();
        let mut name = String::new();
        for bytes in words(text) {
            let value = String::from_utf8_lossy(&text[bytes.clone()]).into_owned();
            let is_in_path = part == Part::Target && bytes.end <= request.path().len();
            // Django looks up the names of its models, which also occur in routes and as fields.
            let is_name = if is_in_path {
                route.split('/').any(|segment| segment == value)
            } else {
                is_field_name(text, &bytes)
            };
            if !is_name && let Some(key) = self.key_for(&name, &value, is_in_path) {
                self.inputs.push(Input { part, bytes, value, key });
            } else if value.parse::<i64>().is_err() {
                name = value.to_lowercase();
            }
        }
    }

    /// In a test, most IDs are 1, and so are many amounts. So the name has to decide.
    fn key_for(&self, name: &str, value: &str, is_in_path: bool) -> Option<Key> {
        let matching = self.all.iter().filter(|each| is_same_value(&each.condition.value, value));
        let is_named = |Lookup { condition, key }: &&Lookup| {
            let stem = stem(name);
            let is_column =
                !stem.is_empty() && stem == self::stem(&condition.column.to_lowercase());
            is_column || key.column == "id" && is_table_of(&key.table, &stem)
        };
        let is_id = is_in_path
            || value.len() >= DISTINCTIVE_LENGTH
            || ["id", "ids", "pk"].iter().any(|suffix| name.ends_with(suffix));
        // The first statements of a request look up its user.
        let guess = if is_id { matching.clone().next_back() } else { None };
        matching.clone().find(is_named).or(guess).map(|lookup| lookup.key.clone())
    }
}

/// SQLite has no type for UUIDs, and Django stores them there without their hyphens.
pub(super) fn is_same_value(one: &str, other: &str) -> bool {
    let is_kept = |letter: &char| *letter != '-';
    one.chars().filter(is_kept).eq(other.chars().filter(is_kept))
}

fn key_of(Condition { table, column, .. }: &Condition, tables: &BTreeSet<String>) -> Key {
    let name = column.to_lowercase();
    let is_referent = |other: &&String| name.ends_with("id") && is_table_of(other, &stem(&name));
    match tables.iter().filter(is_referent).min_by_key(|other| other.len()) {
        Some(referent) => Key { table: referent.clone(), column: "id".to_owned() },
        None => Key { table: table.clone(), column: column.clone() },
    }
}

/// `post` for `post_id`, `postids` and `posts`.
fn stem(name: &str) -> String {
    let name = singular(name);
    name.strip_suffix("id").unwrap_or(&name).trim_end_matches('_').to_owned()
}

fn singular(noun: &str) -> String {
    let endings = [("ies", "y"), ("sses", "ss"), ("xes", "x"), ("ss", "ss"), ("s", "")];
    let replace = |(plural, own)| Some(format!("{}{own}", noun.strip_suffix(plural)?));
    endings.into_iter().find_map(replace).unwrap_or_else(|| noun.to_owned())
}

/// Whether a table such as `posts` or `blog_post` holds the objects with this stem.
fn is_table_of(table: &str, stem: &str) -> bool {
    let table = singular(&table.to_lowercase());
    let joined = stem.replace(['_', '-'], "");
    let has_name = |name: &str| table == name || table.ends_with(&format!("_{name}"));
    !stem.is_empty() && (has_name(stem) || has_name(&joined))
}

/// Whether IDs, slugs and email addresses may have this character.
pub(super) fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-_.@".contains(&byte)
}

/// Whether a word names a field: of a query or a form, of JSON, or of a multipart form.
fn is_field_name(text: &[u8], word: &Range<usize>) -> bool {
    let after = &text[word.end..];
    after.starts_with(b"=")
        || after.starts_with(b"\":")
        || text[..word.start].ends_with(b"; name=\"")
}

fn words(text: &[u8]) -> Vec<Range<usize>> {
    let mut words = Vec::new();
    let mut start = 0;
    for word in text.split(|byte| !is_word_byte(*byte)) {
        if !word.is_empty() {
            words.push(start..start + word.len());
        }
        start += word.len() + 1;
    }
    words
}

#[cfg(test)]
mod tests {
    use crate::requests::testing::{exchange, lookups};

    fn inputs(request: &str, statements: &str) -> String {
        let found = lookups(&exchange(request, statements)).inputs;
        let text =
            |each: super::Input| format!("{}.{}={}", each.key.table, each.key.column, each.value);
        Vec::from_iter(found.into_iter().map(text)).join(" ")
    }

    #[test]
    fn name_tells_equal_ids_and_amounts_apart() {
        let statements = "SELECT 1 FROM users WHERE id = 1; SELECT 1 FROM posts WHERE id = 1; \
                          SELECT 1 FROM blog_tag WHERE id = 1";
        assert_eq!(
            inputs(r#"POST /posts/1/tags {"weight": 1, "tag_ids": [1]}"#, statements),
            "posts.id=1 blog_tag.id=1"
        );
    }

    #[test]
    fn reference_has_the_key_of_its_table() {
        let statements = "INSERT INTO likes (post_id) VALUES (7)";
        assert_eq!(inputs("POST /likes post=7&stars=7", statements), "posts.id=7");
    }

    #[test]
    fn table_may_have_the_plural_of_a_name() {
        for (table, stem) in
            [("categories", "category"), ("addresses", "address"), ("a_address", "address")]
        {
            assert!(super::is_table_of(table, stem), "{table}");
        }
    }

    #[test]
    fn names_of_routes_and_fields_are_no_values() {
        let statements = "SELECT 1 FROM types WHERE model = 'height'";
        assert_eq!(inputs(r#"POST /height/?height=1 {"height": 2}"#, statements), "");
    }

    #[test]
    fn long_value_needs_no_name() {
        let statements = "SELECT 1 FROM posts WHERE uuid = '0f3a9c1e'";
        assert_eq!(inputs("POST /like on=0f3a-9c1e", statements), "posts.uuid=0f3a-9c1e");
    }
}
