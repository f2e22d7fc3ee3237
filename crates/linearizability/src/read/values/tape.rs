//! Values of JSON and EDN as numbers in one array, because a history has millions of them.

use crate::hash::ByValue;
use crate::{Symbol, Symbols};
use std::borrow::Cow;

/// The text of a string, a keyword or a number. Equal texts are one scalar, whatever their types.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Scalar(u32);

/// A scalar with its type. Two atoms are equal if their values are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Atom(u32);

/// A map from the atoms of a tape. It uses arrays where it can, because a file tends to name its
/// values in order, and a large hash table would miss the processor's cache for each of them.
#[derive(Debug)]
pub(crate) struct ByAtom<T>([ByValue<T>; LIST as usize]);

impl<T: Clone + Default> ByAtom<T> {
    pub(crate) fn new(tape: &Tape) -> Self {
        Self(std::array::from_fn(|_| ByValue::new(tape.tokens.len())))
    }

    /// The entry of an atom. It has the default at first.
    pub(crate) fn of(&mut self, atom: Atom) -> &mut T {
        self.0[(atom.0 >> KIND_SHIFT) as usize].of(atom.0 & NUMBER_MAX)
    }
}

/// The position of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Node(u32);

/// The parts of a list, set or map.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Parts {
    start: u32,
    end: u32,
}

/// A value without its tags.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Value {
    /// `nil` or `null`.
    Nil,
    /// The keyword `:nil`, which some clients write for a missing value.
    Missing,
    Bool(bool),
    Scalar(Scalar),
    List(Parts),
    Set(Parts),
    /// Keys and values in turn.
    Map(Parts),
}

/// The type of a scalar.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Type {
    Number,
    String,
    Keyword,
    Symbol,
    Character,
}

const TYPES: [Type; 5] = [Type::Number, Type::String, Type::Keyword, Type::Symbol, Type::Character];

/// The kind of a value with parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Brackets {
    List,
    Set,
    Map,
    /// A tag, and the value that has it.
    Tagged,
}

// The upper four bits of a token are its kind. For a scalar, three of them are its type, and the
// fourth says whether the lower bits are the number of a text or a small integer. For a value with
// parts, the lower bits count the tokens in it.
const KIND_SHIFT: u32 = 28;
const TYPE_SHIFT: u32 = 29;
const TEXT: u32 = 1 << KIND_SHIFT;
const NUMBER_MAX: u32 = TEXT - 1;
const LIST: u32 = 10;
const SET: u32 = 11;
const MAP: u32 = 12;
const TAGGED: u32 = 13;
const CONSTANT: u32 = 14;

const NIL: u32 = CONSTANT << KIND_SHIFT;
const MISSING: u32 = NIL + 1;
const FALSE: u32 = NIL + 2;
const TRUE: u32 = NIL + 3;

/// There are too many values or texts for their numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Full;

#[derive(Debug, Default)]
pub(crate) struct Tape {
    tokens: Vec<u32>,
    texts: Symbols,
}

impl Tape {
    /// The memory in bytes.
    pub(crate) fn size(&self) -> usize {
        self.tokens.capacity() * size_of::<u32>() + self.texts.size()
    }

    /// The position of the next value.
    pub(crate) fn next(&self) -> Result<Node, Full> {
        let next = u32::try_from(self.tokens.len()).ok().filter(|next| *next < NUMBER_MAX);
        next.map(Node).ok_or(Full)
    }

    /// Removes the values from this position on.
    pub(crate) fn truncate(&mut self, node: Node) {
        self.tokens.truncate(node.0 as usize);
    }

    pub(crate) fn push_nil(&mut self) {
        self.tokens.push(NIL);
    }

    pub(crate) fn push_missing(&mut self) {
        self.tokens.push(MISSING);
    }

    pub(crate) fn push_bool(&mut self, value: bool) {
        self.tokens.push(if value { TRUE } else { FALSE });
    }

    pub(crate) fn push_scalar(&mut self, of: Type, text: &[u8]) -> Result<Node, Full> {
        let (node, scalar) = (self.next()?, self.intern(text)?);
        self.tokens.push((of as u32) << TYPE_SHIFT | scalar.0);
        Ok(node)
    }

    /// The scalar with this text. It is created if necessary.
    pub(crate) fn intern(&mut self, text: &[u8]) -> Result<Scalar, Full> {
        if let Some(integer) = small_integer(text) {
            return Ok(Scalar(integer));
        }
        let number = self.texts.intern(text).0;
        if number > NUMBER_MAX { Err(Full) } else { Ok(Scalar(TEXT | number)) }
    }

    /// Whether the tape has this text, which is no small integer.
    pub(crate) fn has_text(&self, text: &str) -> bool {
        self.texts.find(text.as_bytes()).is_some()
    }

    /// Adds the value that [`Tape::close`] ends.
    pub(crate) fn open(&mut self) -> Result<Node, Full> {
        let node = self.next()?;
        self.tokens.push(0);
        Ok(node)
    }

    pub(crate) fn close(&mut self, open: Node, brackets: Brackets) -> Result<(), Full> {
        let kind = match brackets {
            Brackets::List => LIST,
            Brackets::Set => SET,
            Brackets::Map => MAP,
            Brackets::Tagged => TAGGED,
        };
        self.tokens[open.0 as usize] = kind << KIND_SHIFT | (self.next()?.0 - open.0 - 1);
        Ok(())
    }

    fn token(&self, node: Node) -> u32 {
        self.tokens[node.0 as usize]
    }

    /// The position after a value.
    fn end(&self, node: Node) -> u32 {
        let token = self.token(node);
        let has_parts = matches!(token >> KIND_SHIFT, LIST | SET | MAP | TAGGED);
        node.0 + 1 + if has_parts { token & NUMBER_MAX } else { 0 }
    }

    pub(crate) fn value(&self, mut node: Node) -> Value {
        loop {
            let token = self.token(node);
            let parts = || Parts { start: node.0 + 1, end: node.0 + 1 + (token & NUMBER_MAX) };
            return match token >> KIND_SHIFT {
                LIST => Value::List(parts()),
                SET => Value::Set(parts()),
                MAP => Value::Map(parts()),
                TAGGED => {
                    node.0 += 2;
                    continue;
                }
                CONSTANT => match token {
                    NIL => Value::Nil,
                    MISSING => Value::Missing,
                    _ => Value::Bool(token == TRUE),
                },
                _ => Value::Scalar(Atom(token).scalar()),
            };
        }
    }

    /// The tag of a value, and the value without it.
    pub(crate) fn tag(&self, node: Node) -> Option<(Scalar, Node)> {
        let tag = || Atom(self.token(Node(node.0 + 1))).scalar();
        (self.token(node) >> KIND_SHIFT == TAGGED).then(|| (tag(), Node(node.0 + 2)))
    }

    /// A scalar without a tag, or `None` for other values.
    pub(crate) fn atom(&self, node: Node) -> Option<Atom> {
        let token = self.token(node);
        (token >> KIND_SHIFT < LIST).then_some(Atom(token))
    }

    /// The scalar at a position, or `None` for other values.
    pub(crate) fn scalar(&self, node: Option<Node>) -> Option<Scalar> {
        if let Value::Scalar(scalar) = self.value(node?) { Some(scalar) } else { None }
    }

    /// The boolean at a position, or `None` for other values.
    pub(crate) fn bool(&self, node: Option<Node>) -> Option<bool> {
        if let Value::Bool(value) = self.value(node?) { Some(value) } else { None }
    }

    /// The parts of a list, or `None` for other values.
    pub(crate) fn list(&self, node: Node) -> Option<Parts> {
        if let Value::List(parts) = self.value(node) { Some(parts) } else { None }
    }

    /// The parts of a list or a set, or `None` for other values.
    pub(crate) fn elements(&self, node: Node) -> Option<Parts> {
        if let Value::List(parts) | Value::Set(parts) = self.value(node) {
            return Some(parts);
        }
        None
    }

    /// The names and values of a map, or `None` for other values.
    pub(crate) fn map(&self, node: Node) -> Option<Parts> {
        if let Value::Map(parts) = self.value(node) { Some(parts) } else { None }
    }

    /// The position, unless its value is nil.
    pub(crate) fn present(&self, node: Option<Node>) -> Option<Node> {
        node.filter(|node| self.token(*node) != NIL)
    }

    /// Whether the value is nil, or there is none.
    pub(crate) fn is_nil(&self, node: Option<Node>) -> bool {
        self.present(node).is_none()
    }

    /// Whether two values are written alike, with their parts in the same order.
    pub(crate) fn is_copy(&self, one: Node, two: Node) -> bool {
        let tokens = |node: Node| &self.tokens[node.0 as usize..self.end(node) as usize];
        tokens(one) == tokens(two)
    }

    /// The values in a list, set or map.
    pub(crate) fn parts(&self, parts: Parts) -> impl Iterator<Item = Node> + Clone {
        let mut next = parts.start;
        std::iter::from_fn(move || {
            let node = (next < parts.end).then_some(Node(next))?;
            next = self.end(node);
            Some(node)
        })
    }

    /// The keys and values of a map.
    pub(crate) fn pairs(&self, map: Parts) -> impl Iterator<Item = (Node, Node)> {
        let mut parts = self.parts(map);
        std::iter::from_fn(move || Some((parts.next()?, parts.next()?)))
    }

    /// The value of a field with one of these names in any case, unless the value is nil.
    pub(crate) fn field(&self, map: Option<Node>, names: &[&str]) -> Option<Node> {
        let is_wanted = |&(name, value): &(Node, Node)| {
            let name = self.scalar(Some(name));
            name.is_some_and(|name| self.is_any(name, names)) && !self.is_nil(Some(value))
        };
        self.pairs(self.map(map?)?).find(is_wanted).map(|(_, value)| value)
    }

    /// Whether a scalar is one of these words, in any case.
    pub(crate) fn is_any(&self, scalar: Scalar, words: &[&str]) -> bool {
        let is_any = |text: &[u8]| words.iter().any(|it| text.eq_ignore_ascii_case(it.as_bytes()));
        scalar.symbol().is_some_and(|symbol| is_any(self.texts.bytes(symbol)))
    }

    /// The text of a scalar.
    pub(crate) fn text(&self, scalar: Scalar) -> Cow<'_, str> {
        match scalar.symbol() {
            Some(symbol) => String::from_utf8_lossy(self.texts.bytes(symbol)),
            None => Cow::Owned(scalar.0.to_string()),
        }
    }

    /// The integer that is the text of a scalar.
    pub(crate) fn integer(&self, scalar: Scalar) -> Option<i64> {
        match scalar.symbol() {
            Some(symbol) => std::str::from_utf8(self.texts.bytes(symbol)).ok()?.parse().ok(),
            None => Some(scalar.0.into()),
        }
    }
}

impl Scalar {
    /// The number of the text. Small integers have none.
    const fn symbol(self) -> Option<Symbol> {
        if self.0 & TEXT == 0 { None } else { Some(Symbol(self.0 & NUMBER_MAX)) }
    }
}

impl Atom {
    pub(crate) const fn scalar(self) -> Scalar {
        Scalar(self.0 & (TEXT | NUMBER_MAX))
    }

    pub(crate) const fn type_of(self) -> Type {
        TYPES[(self.0 >> TYPE_SHIFT) as usize]
    }
}

/// The value of a decimal text without leading zeros, if it is small.
fn small_integer(text: &[u8]) -> Option<u32> {
    if text.len() > 8 || text.is_empty() || text[0] == b'0' && text.len() > 1 {
        return None;
    }
    text.iter().try_fold(0, |sum, byte| match byte {
        b'0'..=b'9' => Some(sum * 10 + u32::from(byte - b'0')),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_texts_are_one_scalar() {
        let mut tape = Tape::default();
        let mut scalar = |text: &str| tape.intern(text.as_bytes()).unwrap();
        assert_eq!(scalar("12"), scalar("12"));
        assert_ne!(scalar("012"), scalar("12"));
        let texts = ["0", "7", "99999999", "100000000", "-3", "", "value", "12x"];
        let scalars = texts.map(&mut scalar);
        assert_eq!(scalars.map(|scalar| tape.text(scalar).into_owned()), texts);
    }

    #[test]
    fn atoms_keep_their_types() {
        let mut tape = Tape::default();
        for text in ["7", "word"] {
            let nodes = TYPES.map(|of| tape.push_scalar(of, text.as_bytes()).unwrap());
            let atoms = nodes.map(|node| tape.atom(node).unwrap());
            assert_eq!(atoms.map(Atom::type_of), TYPES);
            assert!(atoms.iter().all(|atom| tape.text(atom.scalar()) == text));
        }
    }

    #[test]
    fn lists_are_skipped_as_a_whole() {
        let mut tape = Tape::default();
        let outer = tape.open().unwrap();
        tape.push_scalar(Type::Number, b"1").unwrap();
        let inner = tape.open().unwrap();
        tape.push_nil();
        tape.push_missing();
        tape.close(inner, Brackets::Set).unwrap();
        tape.push_bool(true);
        tape.close(outer, Brackets::List).unwrap();
        let parts = tape.list(outer).unwrap();
        let values: Vec<Value> = tape.parts(parts).map(|node| tape.value(node)).collect();
        assert!(matches!(values[..], [Value::Scalar(_), Value::Set(_), Value::Bool(true)]));
    }
}
