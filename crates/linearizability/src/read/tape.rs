//! Values of JSON and EDN as numbers in one array, because a history has millions of them.

use crate::Symbols;
use std::borrow::Cow;

/// A string, a keyword or a number. Equal texts are one scalar. Only its node knows its type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Scalar(u32);

/// The position of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Node(u32);

/// The parts of a list, set or map.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Parts {
    start: u32,
    end: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Value {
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

/// The kinds of tokens, in their upper four bits. The other bits are an integer, the number of a
/// text, or the number of tokens in a list.
// Integers have the kind 0.
const TEXT: u32 = 1;
const LIST: u32 = 2;
const SET: u32 = 3;
const MAP: u32 = 4;
const OTHER: u32 = 5;
const KIND_BITS: u32 = 28;
const NUMBER_MAX: u32 = (1 << KIND_BITS) - 1;

/// A scalar with this bit had quotes in the file.
const STRING: u32 = 8 << KIND_BITS;

const NIL: u32 = OTHER << KIND_BITS;
const MISSING: u32 = NIL + 1;
const FALSE: u32 = NIL + 2;
const TRUE: u32 = NIL + 3;

/// The kind of a value with parts.
#[derive(Debug, Clone, Copy)]
pub(super) enum Brackets {
    List,
    Set,
    Map,
}

/// There are too many values or texts for their numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Full;

#[derive(Debug, Default)]
pub(super) struct Tape {
    tokens: Vec<u32>,
    texts: Symbols,
}

impl Tape {
    /// An empty tape with these texts, which are scalars in this order.
    pub(super) fn new<'a>(texts: impl Iterator<Item = &'a str>) -> Self {
        let mut tape = Self::default();
        texts.for_each(|text| {
            tape.texts.intern(text.as_bytes());
        });
        tape
    }

    /// The memory in bytes.
    pub(super) fn size(&self) -> usize {
        self.tokens.capacity() * size_of::<u32>() + self.texts.size()
    }

    /// The position of the next value.
    pub(super) fn next(&self) -> Result<Node, Full> {
        let next = u32::try_from(self.tokens.len()).ok().filter(|next| *next < NUMBER_MAX);
        next.map(Node).ok_or(Full)
    }

    pub(super) fn push_nil(&mut self) {
        self.tokens.push(NIL);
    }

    pub(super) fn push_missing(&mut self) {
        self.tokens.push(MISSING);
    }

    pub(super) fn push_bool(&mut self, value: bool) {
        self.tokens.push(if value { TRUE } else { FALSE });
    }

    /// Adds a text. The decimal text of an integer is that integer.
    pub(super) fn push_text(&mut self, text: &[u8]) -> Result<(), Full> {
        let scalar = self.scalar(text)?;
        self.tokens.push(scalar.0);
        Ok(())
    }

    /// Adds a text that had quotes.
    pub(super) fn push_string(&mut self, text: &[u8]) -> Result<(), Full> {
        let scalar = self.scalar(text)?;
        self.tokens.push(scalar.0 | STRING);
        Ok(())
    }

    pub(super) fn is_string(&self, node: Node) -> bool {
        self.tokens[node.0 as usize] & STRING != 0
    }

    /// Gives a string another text.
    pub(super) fn replace(&mut self, string: Node, text: &[u8]) -> Result<(), Full> {
        assert!(self.is_string(string));
        self.tokens[string.0 as usize] = self.scalar(text)?.0 | STRING;
        Ok(())
    }

    /// The scalar with a text that is no integer, if the tape has it.
    pub(super) fn find(&self, text: &str) -> Option<Scalar> {
        self.texts.find(text.as_bytes()).map(|symbol| Scalar(TEXT << KIND_BITS | symbol.0))
    }

    /// The scalar with this text.
    pub(super) fn scalar(&mut self, text: &[u8]) -> Result<Scalar, Full> {
        if let Some(integer) = small_integer(text) {
            return Ok(Scalar(integer));
        }
        let number = self.texts.intern(text).0;
        if number > NUMBER_MAX { Err(Full) } else { Ok(Scalar(TEXT << KIND_BITS | number)) }
    }

    /// Adds the value that [`Tape::close`] ends.
    pub(super) fn open(&mut self) -> Result<Node, Full> {
        let node = self.next()?;
        self.tokens.push(0);
        Ok(node)
    }

    pub(super) fn close(&mut self, open: Node, brackets: Brackets) {
        let kind = match brackets {
            Brackets::List => LIST,
            Brackets::Set => SET,
            Brackets::Map => MAP,
        };
        let place = open.0 as usize;
        let count = u32::try_from(self.tokens.len() - place - 1).expect("`next` limits the tape");
        self.tokens[place] = kind << KIND_BITS | count;
    }

    pub(super) fn value(&self, node: Node) -> Value {
        let token = self.tokens[node.0 as usize];
        let parts = Parts { start: node.0 + 1, end: node.0 + 1 + (token & NUMBER_MAX) };
        match token >> KIND_BITS {
            LIST => Value::List(parts),
            SET => Value::Set(parts),
            MAP => Value::Map(parts),
            OTHER => match token {
                NIL => Value::Nil,
                MISSING => Value::Missing,
                _ => Value::Bool(token == TRUE),
            },
            _ => Value::Scalar(Scalar(token & !STRING)),
        }
    }

    /// The parts of a list, or `None` for other values.
    pub(super) fn list(&self, node: Node) -> Option<Parts> {
        if let Value::List(parts) = self.value(node) { Some(parts) } else { None }
    }

    /// The names and values of a map, or `None` for other values.
    pub(super) fn map(&self, node: Node) -> Option<Parts> {
        if let Value::Map(parts) = self.value(node) { Some(parts) } else { None }
    }

    /// Whether there is a value other than nil.
    pub(super) fn is_nil(&self, node: Option<Node>) -> bool {
        node.is_none_or(|node| self.value(node) == Value::Nil)
    }

    /// The values in a list, set or map.
    pub(super) fn parts(&self, parts: Parts) -> impl Iterator<Item = Node> + Clone {
        let mut next = parts.start;
        std::iter::from_fn(move || {
            let node = Node(next);
            if next >= parts.end {
                return None;
            }
            let token = self.tokens[next as usize];
            let is_nested = matches!(token >> KIND_BITS, LIST | SET | MAP);
            next += 1 + if is_nested { token & NUMBER_MAX } else { 0 };
            Some(node)
        })
    }

    /// The scalars in a list, if it has nothing else. It is fast for long lists.
    pub(super) fn scalars(&self, parts: Parts) -> Option<impl ExactSizeIterator<Item = Scalar>> {
        let tokens = &self.tokens[parts.start as usize..parts.end as usize];
        let is_flat = tokens.iter().all(|token| (token & !STRING) >> KIND_BITS <= TEXT);
        is_flat.then(|| tokens.iter().map(|&token| Scalar(token & !STRING)))
    }

    /// The number of a text that [`Tape::new`] got.
    pub(super) fn known(&self, scalar: Scalar) -> Option<usize> {
        (scalar.0 >> KIND_BITS == TEXT).then_some((scalar.0 & NUMBER_MAX) as usize)
    }

    /// Whether a scalar is this word.
    pub(super) fn is(&self, scalar: Scalar, word: &str) -> bool {
        let symbol = crate::Symbol(scalar.0 & NUMBER_MAX);
        self.known(scalar).is_some() && self.texts.bytes(symbol) == word.as_bytes()
    }

    /// The text of a scalar.
    pub(super) fn text(&self, scalar: Scalar) -> Cow<'_, str> {
        match self.known(scalar) {
            Some(_) => {
                String::from_utf8_lossy(self.texts.bytes(crate::Symbol(scalar.0 & NUMBER_MAX)))
            }
            None => Cow::Owned(scalar.0.to_string()),
        }
    }
}

impl Tape {
    /// The text of any value, in the notation of EDN.
    pub(super) fn show(&self, node: Node) -> String {
        let (open, parts, close) = match self.value(node) {
            Value::Nil | Value::Missing => return "nil".to_owned(),
            Value::Bool(value) => return value.to_string(),
            Value::Scalar(scalar) => return self.text(scalar).into_owned(),
            Value::List(parts) => ("[", parts, "]"),
            Value::Set(parts) => ("#{", parts, "}"),
            Value::Map(parts) => ("{", parts, "}"),
        };
        let parts: Vec<String> = self.parts(parts).map(|part| self.show(part)).collect();
        format!("{open}{}{close}", parts.join(" "))
    }

    /// Like [`Tape::show`], for messages.
    pub(super) fn short(&self, node: Node) -> String {
        super::shorten(&self.show(node))
    }
}

impl Scalar {
    /// The scalar as a number that only its tape knows.
    pub(super) const fn number(self) -> u64 {
        self.0 as u64
    }

    /// The scalar with this number.
    pub(super) fn of_number(number: u64) -> Self {
        Self(u32::try_from(number).expect("it is the number of a scalar"))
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
        let mut tape = Tape::new(["value"].into_iter());
        let mut scalar = |text: &str| tape.scalar(text.as_bytes()).unwrap();
        assert_eq!(scalar("12"), scalar("12"));
        assert_ne!(scalar("012"), scalar("12"));
        let texts = ["0", "7", "99999999", "100000000", "-3", "", "value", "12x"];
        let scalars = texts.map(&mut scalar);
        assert_eq!(scalars.map(|scalar| tape.text(scalar).into_owned()), texts);
        assert_eq!(tape.known(scalars[6]), Some(0));
    }

    #[test]
    fn lists_are_skipped_as_a_whole() {
        let mut tape = Tape::default();
        let outer = tape.open().unwrap();
        tape.push_text(b"1").unwrap();
        let inner = tape.open().unwrap();
        tape.push_nil();
        tape.push_missing();
        tape.close(inner, Brackets::Set);
        tape.push_bool(true);
        tape.close(outer, Brackets::List);
        let Value::List(parts) = tape.value(outer) else { panic!("it is a list") };
        let values: Vec<Value> = tape.parts(parts).map(|node| tape.value(node)).collect();
        assert!(matches!(values[..], [Value::Scalar(_), Value::Set(_), Value::Bool(true)]));
        assert!(tape.scalars(parts).is_none());
    }
}
