//! Describes a key with appends as a register.
//!
//! If no written text is a prefix of another one, each value that was read consists of one put and
//! certain appends. So an append whose result was read is a swap from the old value to the new one.
//! Other appends write a value that no operation reads.

use crate::hash::Map;
use crate::{
    KeyValueCall as Call, KeyValueInput, KeyValueOutput as Output, KeyValueState, Operation,
    RegisterStep, RegisterView, Symbol, Symbols,
};

type Asked = Operation<KeyValueInput, Output>;

/// The register of a key, if the effects of its appends and deletes follow from the values that
/// were read.
pub(crate) fn view(
    symbols: &Symbols,
    initial: &KeyValueState,
    operations: &[&Asked],
) -> Option<RegisterView> {
    let mut numbers = Numbers::default();
    let versioned = operations.iter().any(|operation| {
        matches!(operation.output(), Some(Output::Deleted(_) | Output::AbsentSince(_)))
    });
    let absent = if versioned { None } else { Some(numbers.fresh()) };
    let (tokens, versions) = Default::default();
    let mut viewer = Viewer { absent, numbers, tokens, versions, has_impossible: false };
    let first = match initial {
        KeyValueState::Value(value) => viewer.value(*value),
        KeyValueState::Absent(version) if versioned => viewer.version((*version)?),
        KeyValueState::Absent(_) => absent?,
        // No operation reads exactly this value.
        KeyValueState::Prefix(_) | KeyValueState::Unseen => viewer.numbers.fresh(),
        KeyValueState::Unknown(_) => RegisterView::UNKNOWN,
    };
    let appends = |operation: &&Asked| matches!(operation.input.call, Call::Append(_));
    let is_local = !operations.iter().any(appends);
    if !is_local {
        Parser::new(symbols, (initial, first), operations)?.parse(&mut viewer, operations)?;
    }
    let steps: Option<Vec<RegisterStep>> =
        operations.iter().map(|operation| viewer.step(operation)).collect();
    let steps = steps?;
    // An unknown initial value would explain the read that stands for an impossible output.
    if first == RegisterView::UNKNOWN && viewer.has_impossible {
        return None;
    }
    Some(RegisterView { initial: first, values: viewer.numbers.count, steps, is_local })
}

/// Assigns numbers to values.
#[derive(Debug, Default)]
struct Numbers {
    symbols: Map<Symbol, u32>,
    count: u32,
}

impl Numbers {
    fn fresh(&mut self) -> u32 {
        self.count += 1;
        self.count - 1
    }
}

/// Converts operations to steps.
#[derive(Debug)]
struct Viewer {
    /// The number of the absent value, unless absences have versions.
    absent: Option<u32>,
    numbers: Numbers,
    /// The old and the new value of each appended text. The inner `None` means that no operation
    /// read it.
    tokens: Map<Symbol, Option<(u32, u32)>>,
    versions: Map<u64, u32>,
    /// Whether an operation has an output that no state allows.
    has_impossible: bool,
}

impl Viewer {
    fn value(&mut self, symbol: Symbol) -> u32 {
        let fresh = self.numbers.count;
        let number = *self.numbers.symbols.entry(symbol).or_insert(fresh);
        self.numbers.count += u32::from(number == fresh);
        number
    }

    fn version(&mut self, version: u64) -> u32 {
        let fresh = self.numbers.count;
        let number = *self.versions.entry(version).or_insert(fresh);
        self.numbers.count += u32::from(number == fresh);
        number
    }

    fn maybe(&mut self, symbol: Option<Symbol>) -> Option<u32> {
        match symbol {
            Some(symbol) => Some(self.value(symbol)),
            None => self.absent,
        }
    }

    /// The step of an operation. `None` if there is no exact one.
    fn step(&mut self, operation: &Asked) -> Option<RegisterStep> {
        Some(match (operation.input.call, operation.output()) {
            (Call::Get, None) => RegisterStep::Nothing,
            (Call::Get, Some(Output::Value(value))) => RegisterStep::Read(self.value(*value)),
            (Call::Get, Some(Output::Absent)) => RegisterStep::Read(self.absent?),
            (Call::Get, Some(Output::AbsentSince(version))) => {
                RegisterStep::Read(self.version(*version))
            }
            (Call::Put(value), Some(Output::Done) | None) => RegisterStep::Write(self.value(value)),
            (Call::Append(token), Some(Output::Done) | None) => match self.tokens.get(&token) {
                Some(&Some((from, to))) => RegisterStep::Swap { from, to },
                Some(None) | None => RegisterStep::Write(self.numbers.fresh()),
            },
            (Call::Delete, Some(Output::Done) | None) => RegisterStep::Write(self.absent?),
            (Call::Delete, Some(Output::Deleted(version))) => {
                RegisterStep::Write(self.version(*version))
            }
            (Call::Cas { expected, new }, Some(Output::Swapped) | None) => {
                RegisterStep::Swap { from: self.maybe(expected)?, to: self.value(new) }
            }
            (Call::Cas { expected, .. }, Some(Output::NotSwapped)) => {
                RegisterStep::ReadNot(self.maybe(expected)?)
            }
            (Call::Cas { expected, .. }, Some(Output::Was(value))) if *value != expected => {
                RegisterStep::Read(self.maybe(*value)?)
            }
            // An impossible output: no operation wrote the value.
            (
                Call::Get | Call::Put(_) | Call::Append(_) | Call::Delete | Call::Cas { .. },
                Some(_),
            ) => {
                self.has_impossible = true;
                RegisterStep::Read(self.numbers.fresh())
            }
        })
    }
}

/// Splits values into the written texts.
struct Parser<'a> {
    symbols: &'a Symbols,
    /// All written texts in the order of their bytes. None is a prefix of another.
    written: Vec<(&'a [u8], Symbol, bool)>,
    /// The initial value and its number, unless the key starts without a text that is read.
    initial: Option<(&'a [u8], u32)>,
    /// Whether the key can be absent, so that a value can begin with an appended text.
    may_be_absent: bool,
}

/// A prefix of the value that is being split.
#[derive(Debug, Clone, Copy)]
struct Node {
    length: usize,
    number: u32,
}

impl<'a> Parser<'a> {
    /// `None` unless values can be split in only one way.
    fn new(
        symbols: &'a Symbols,
        (state, number): (&'a KeyValueState, u32),
        operations: &[&Asked],
    ) -> Option<Self> {
        let initial = match state {
            KeyValueState::Value(value) => Some(symbols.bytes(*value)),
            KeyValueState::Prefix(bytes) => Some(&bytes[..]),
            KeyValueState::Absent(_) | KeyValueState::Unseen => None,
            KeyValueState::Unknown(_) => return None,
        };
        let may_be_absent = matches!(state, KeyValueState::Absent(_))
            || operations.iter().any(|operation| operation.input.call == Call::Delete);
        let mut written: Vec<(&[u8], Symbol, bool)> = Vec::with_capacity(operations.len());
        for operation in operations {
            let (symbol, appended) = match operation.input.call {
                Call::Put(value) | Call::Cas { new: value, .. } => (value, false),
                Call::Append(token) => (token, true),
                Call::Get | Call::Delete => continue,
            };
            written.push((symbols.bytes(symbol), symbol, appended));
        }
        written.sort_unstable();
        let clash = written.windows(2).any(|pair| {
            let twice = pair[0].1 == pair[1].1;
            if twice { pair[0].2 || pair[1].2 } else { pair[1].0.starts_with(pair[0].0) }
        });
        let empty = written.first().is_some_and(|(bytes, _, _)| bytes.is_empty());
        written.dedup();
        // A value must show whether it grew from the initial one or from a written one.
        let is_confusable = |initial: &[u8]| {
            written.iter().any(|&(text, _, appended)| {
                (text.starts_with(initial) || initial.starts_with(text))
                    && if appended { may_be_absent } else { text != initial }
            })
        };
        if clash || empty || initial.is_some_and(|it| it.is_empty() || is_confusable(it)) {
            return None;
        }
        let initial = initial.map(|text| (text, number));
        Some(Self { symbols, written, initial, may_be_absent })
    }

    /// Finds the old and the new value of each append.
    fn parse(&self, viewer: &mut Viewer, operations: &[&Asked]) -> Option<()> {
        let (certain, doubtful) = seen(operations);
        let mut sorted: Vec<&[u8]> =
            certain.iter().map(|&symbol| self.symbols.bytes(symbol)).collect();
        sorted.sort_unstable();
        sorted.dedup();
        let mut path: Vec<Node> = Vec::new();
        let mut before: &[u8] = &[];
        for text in sorted {
            let shared = before.iter().zip(text).take_while(|(left, right)| left == right).count();
            while path.last().is_some_and(|node| node.length > shared) {
                path.pop();
            }
            before = text;
            self.read(viewer, text, &mut path)?;
        }
        // Values that only pending or failed operations mention don't show how they were built.
        for symbol in doubtful {
            let known = viewer.numbers.symbols.contains_key(&symbol);
            let text = self.symbols.bytes(symbol);
            let appended =
                self.token(text).is_some_and(|(bytes, _, appended)| appended || bytes != text);
            let is_grown = self.initial.is_some_and(|(initial, _)| text.starts_with(initial));
            if !known && (appended || is_grown) {
                return None;
            }
        }
        Some(())
    }

    /// The written text that `text` starts with.
    fn token(&self, text: &[u8]) -> Option<(&'a [u8], Symbol, bool)> {
        let end = self.written.partition_point(|(bytes, _, _)| *bytes <= text);
        let candidate = self.written[..end].last()?;
        text.starts_with(candidate.0).then_some(*candidate)
    }

    /// Splits one value. `path` has its known prefixes.
    fn read(&self, viewer: &mut Viewer, text: &[u8], path: &mut Vec<Node>) -> Option<()> {
        if let Some((initial, number)) = self.initial
            && path.is_empty()
            && text.starts_with(initial)
        {
            path.push(Node { length: initial.len(), number });
        }
        loop {
            let length = path.last().map_or(0, |node| node.length);
            if length == text.len() {
                return Some(());
            }
            let Some((bytes, symbol, appended)) = self.token(&text[length..]) else {
                // No operation wrote the rest. The value gets its own number without a writer.
                return Some(());
            };
            let length = length + bytes.len();
            let number = match (appended, path.last()) {
                (false, None) => viewer.value(symbol),
                // A put text cannot follow another one.
                (false, Some(_)) => return Some(()),
                // Nothing can have created this value.
                (true, None) if !self.may_be_absent => return Some(()),
                (true, before) => {
                    let from = match before {
                        Some(node) => node.number,
                        None => viewer.absent?,
                    };
                    let whole = self.symbols.find(&text[..length]);
                    let to = match whole {
                        Some(whole) => viewer.value(whole),
                        None => viewer.numbers.fresh(),
                    };
                    // One append cannot follow two values. The second one has no writer.
                    let known = viewer.tokens.entry(symbol).or_insert(Some((from, to)));
                    if *known != Some((from, to)) {
                        return self.orphan(viewer, text, path);
                    }
                    to
                }
            };
            path.push(Node { length, number });
        }
    }

    /// Gives `text` and its contradictory prefixes numbers without a writer.
    fn orphan(&self, viewer: &mut Viewer, text: &[u8], path: &mut Vec<Node>) -> Option<()> {
        let whole = self.symbols.find(text)?;
        let number = viewer.value(whole);
        path.push(Node { length: text.len(), number });
        Some(())
    }
}

/// The values that were certainly read, and those that may have been read.
fn seen(operations: &[&Asked]) -> (Vec<Symbol>, Vec<Symbol>) {
    let (mut certain, mut doubtful) = (Vec::new(), Vec::new());
    for operation in operations {
        match (operation.input.call, operation.output()) {
            (Call::Get, Some(Output::Value(value))) => certain.push(*value),
            (Call::Cas { expected, .. }, Some(Output::Swapped)) => certain.extend(expected),
            (Call::Cas { .. }, Some(Output::Was(value))) => certain.extend(*value),
            (Call::Cas { expected, .. }, Some(Output::NotSwapped) | None) => {
                doubtful.extend(expected);
            }
            (Call::Get | Call::Put(_) | Call::Append(_) | Call::Delete | Call::Cas { .. }, _) => {}
        }
    }
    (certain, doubtful)
}
