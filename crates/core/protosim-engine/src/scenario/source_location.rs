//! Finds the line and the column of a value in JSON text, from its path of fields and items.
//!
//! Validation works on a parsed scenario, which has no positions. So the text is scanned again for
//! each error.

use serde::de::{DeserializeOwned, IgnoredAny};

/// A segment of a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Segment {
    /// A field of an object, or the variant of an enum. A variant without content is a plain string.
    Field(String),
    /// An item of a list.
    Item(usize),
}

/// The path from the whole text to a value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Path {
    segments: Vec<Segment>,
}

impl Path {
    /// The path of a field of this object.
    #[must_use]
    pub fn field(&self, name: &str) -> Self {
        self.with(Segment::Field(name.to_owned()))
    }

    /// The path of an item of this list.
    #[must_use]
    pub fn item(&self, index: usize) -> Self {
        self.with(Segment::Item(index))
    }

    fn with(&self, segment: Segment) -> Self {
        let mut path = self.clone();
        path.segments.push(segment);
        path
    }
}

/// The path at which the deserializer found an error.
impl From<&serde_path_to_error::Path> for Path {
    fn from(path: &serde_path_to_error::Path) -> Self {
        use serde_path_to_error::Segment as Tracked;
        let segment = |segment: &Tracked| match segment {
            Tracked::Seq { index } => Some(Segment::Item(*index)),
            Tracked::Map { key } | Tracked::Enum { variant: key } => {
                Some(Segment::Field(key.clone()))
            }
            Tracked::Unknown => None,
        };
        Self { segments: path.iter().map_while(segment).collect() }
    }
}

/// The part of a field that a path points to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// What follows the name of a field.
    Value,
    /// The name of the field.
    Name,
    /// The second occurrence of the name.
    SecondName,
}

/// A line and a column in characters, both starting at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The line.
    pub line: usize,
    /// The column.
    pub column: usize,
}

impl Position {
    /// The position of the byte at `offset`.
    pub fn of(text: &str, offset: usize) -> Self {
        let before = &text[..text.floor_char_boundary(offset)];
        let line = before.bytes().filter(|byte| *byte == b'\n').count() + 1;
        let start = before.rfind('\n').map_or(0, |newline| newline + 1);
        Self { line, column: before[start..].chars().count() + 1 }
    }
}

/// The position of the value at `path`, or of the last value on the way to it that exists.
pub fn locate(text: &str, path: &Path, part: Part) -> Position {
    let mut scanner = Scanner { text, offset: 0 };
    scanner.skip_space();
    let mut found = scanner.offset;
    for (depth, segment) in path.segments.iter().enumerate() {
        let is_last = depth + 1 == path.segments.len();
        let entered = match segment {
            Segment::Item(index) => scanner.enter_item(*index).map(|()| scanner.offset),
            Segment::Field(name) => {
                let nth = if is_last && part == Part::SecondName { 2 } else { 1 };
                scanner.enter_field(name, nth)
            }
        };
        match entered {
            Some(name_offset) if is_last && part != Part::Value => found = name_offset,
            Some(_) => found = scanner.offset,
            None => break,
        }
    }
    Position::of(text, found)
}

/// Scans JSON text that has parsed without an error up to the value of interest.
#[derive(Clone, Copy)]
struct Scanner<'a> {
    text: &'a str,
    offset: usize,
}

impl Scanner<'_> {
    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.offset).copied()
    }

    fn skip_space(&mut self) {
        while self.peek().is_some_and(|byte| byte.is_ascii_whitespace()) {
            self.offset += 1;
        }
    }

    /// Skips one byte and the white space after it, if it is next.
    fn consume(&mut self, byte: u8) -> Option<()> {
        if self.peek() != Some(byte) {
            return None;
        }
        self.offset += 1;
        self.skip_space();
        Some(())
    }

    /// Enters item number `index` of a list.
    fn enter_item(&mut self, index: usize) -> Option<()> {
        self.consume(b'[')?;
        for _ in 0..index {
            self.read::<IgnoredAny>()?;
            self.consume(b',')?;
        }
        self.peek().map(drop)
    }

    /// Enters the value of the field `name`, and returns the offset of the name. Of several fields
    /// with that name it takes the `nth`, or the last one.
    fn enter_field(&mut self, name: &str, nth: usize) -> Option<usize> {
        let mut found = None;
        let mut count = 0;
        // A copy searches, so that this scanner stays at the object if the field is missing.
        let mut inside = *self;
        inside.consume(b'{')?;
        while count < nth {
            let at = inside.offset;
            let Some(key) = inside.read::<String>() else { break };
            if inside.consume(b':').is_none() {
                break;
            }
            if key == name {
                found = Some((at, inside));
                count += 1;
            }
            if inside.read::<IgnoredAny>().is_none() || inside.consume(b',').is_none() {
                break;
            }
        }
        let (at, value) = found?;
        *self = value;
        Some(at)
    }

    /// Reads a value, and skips the white space after it.
    fn read<T: DeserializeOwned>(&mut self) -> Option<T> {
        let mut values = serde_json::Deserializer::from_str(&self.text[self.offset..]).into_iter();
        let value = values.next()?.ok()?;
        self.offset += values.byte_offset();
        self.skip_space();
        Some(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = r#"{
  "a": [1, {"b\n": "é", "c": {"d": true}}, -2.5e3],
  "é": { "kind": "é" }, "e": [],
  "twice": 1, "twice": 2
}"#;

    fn at(path: &Path, part: Part) -> (usize, usize) {
        let Position { line, column } = locate(TEXT, path, part);
        (line, column)
    }

    #[test]
    fn locates_names_and_values() {
        let root = Path::default();
        let second = root.field("a").item(1);
        for (path, value, name) in [
            (root.clone(), (1, 1), (1, 1)),
            (root.field("a"), (2, 8), (2, 3)),
            (root.field("a").item(0), (2, 9), (2, 9)),
            (second.clone(), (2, 12), (2, 12)),
            (second.field("b\n"), (2, 20), (2, 13)),
            (second.field("c").field("d"), (2, 36), (2, 31)),
            (root.field("a").item(2), (2, 44), (2, 44)),
            // Columns count characters, not bytes.
            (root.field("é").field("kind"), (3, 18), (3, 10)),
            (root.field("e"), (3, 30), (3, 25)),
        ] {
            assert_eq!((at(&path, Part::Value), at(&path, Part::Name)), (value, name), "{path:?}");
        }
        assert_eq!(at(&root.field("twice"), Part::Name), (4, 3));
        assert_eq!(at(&root.field("twice"), Part::SecondName), (4, 15));
    }

    #[test]
    fn missing_value_is_located_at_its_nearest_parent() {
        let root = Path::default();
        assert_eq!(at(&root.field("f").item(3), Part::Value), (1, 1));
        assert_eq!(at(&root.field("a").item(1).field("x"), Part::Name), (2, 12));
        assert_eq!(at(&root.field("a").item(9), Part::Value), (2, 8));
        // A variant without content is located at its name.
        let named = root.field("é").field("kind").field("é");
        assert_eq!(at(&named, Part::Name), (3, 18));
    }

    #[test]
    fn malformed_json_causes_no_panic() {
        for end in 0..TEXT.len() {
            let text = &TEXT[..TEXT.floor_char_boundary(end)];
            let path = Path::default().field("a").item(1).field("c").field("d");
            locate(text, &path, Part::SecondName);
            locate(&text.replace(['"', ','], ":"), &path, Part::Name);
        }
    }
}
