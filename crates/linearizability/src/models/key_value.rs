//! A key-value store with get, put, append, delete and compare-and-swap. Each key is checked alone.

mod unknown;

pub use unknown::UnknownValue;

use crate::hash::Map;
use crate::{Model, Operation, RegisterView, Symbol, Symbols};
use std::sync::OnceLock;

/// A key-value store whose keys and values are symbols of one table.
///
/// Keys are absent at first, unless [`KeyValue::with_initial`], [`KeyValue::with_unknown_initial`]
/// or [`KeyValue::set_initial`] says otherwise. An append creates an absent key.
#[derive(Debug, Clone)]
pub struct KeyValue {
    symbols: Symbols,
    initial: KeyValueState,
    /// The initial states of keys that have another one.
    initial_of: Map<Symbol, KeyValueState>,
    /// The failed writes of each key whose values the key did not start with.
    failed_writes: Map<Symbol, Vec<KeyValueCall>>,
    /// The length of the longest symbol. Only appends to an unknown value need it.
    length_max: OnceLock<usize>,
    /// All symbols in the order of their bytes. Only a search with appends needs it.
    sorted: OnceLock<Vec<Symbol>>,
    /// Whether texts say `read`, `write` and `null`.
    has_registers: bool,
}

/// The input of a [`KeyValue`] operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct KeyValueInput {
    /// Operations on different keys are checked independently.
    pub key: Symbol,
    /// The operation on the key.
    pub call: KeyValueCall,
}

/// An operation on one key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum KeyValueCall {
    /// Reads the value.
    Get,
    /// Writes the value.
    Put(Symbol),
    /// Appends to the value.
    Append(Symbol),
    /// Deletes the key.
    Delete,
    /// Replaces the value if it is `expected`. `None` means an absent key.
    Cas {
        /// The expected value.
        expected: Option<Symbol>,
        /// The new value.
        new: Symbol,
    },
}

/// The output of a [`KeyValue`] operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum KeyValueOutput {
    /// A get returned this value.
    Value(Symbol),
    /// A get found no value.
    Absent,
    /// A get found no value since the delete with this version. Zero means since the start.
    AbsentSince(u64),
    /// A put, append or delete is done.
    Done,
    /// A delete is done, and its version is this positive number.
    Deleted(u64),
    /// A swap replaced the expected value.
    Swapped,
    /// A swap found another value than expected.
    NotSwapped,
    /// Like [`KeyValueOutput::NotSwapped`], with the current value.
    Was(Option<Symbol>),
}

/// What the model remembers of one key between operations.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum KeyValueState {
    /// The key is absent since the delete with this version. `None` if the version is unknown.
    Absent(Option<u64>),
    /// A value that occurs in the history.
    Value(Symbol),
    /// A prefix of such a value that does not occur itself.
    Prefix(Box<[u8]>),
    /// Any other result of appends. No get can return it, whatever is appended.
    Unseen,
    /// No operation has shown or replaced the initial value, and that value may be anything.
    Unknown(Box<UnknownValue>),
}

impl KeyValue {
    /// A store without keys.
    pub fn new(symbols: Symbols) -> Self {
        let initial = KeyValueState::Absent(Some(0));
        let (initial_of, failed_writes, length_max, sorted) = Default::default();
        Self {
            symbols,
            initial,
            initial_of,
            failed_writes,
            length_max,
            sorted,
            has_registers: false,
        }
    }

    /// Makes the store describe itself as registers: its strings say `read`, `write` and `null`
    /// instead of `get`, `put` and `absent`, and `true` or `false` after a swap.
    #[must_use]
    pub fn of_registers(self) -> Self {
        Self { has_registers: true, ..self }
    }

    /// The word for a store, or the one for registers.
    const fn word<'a>(&self, of_store: &'a str, of_registers: &'a str) -> &'a str {
        if self.has_registers { of_registers } else { of_store }
    }

    /// A store in which every key has the value `initial`.
    pub fn with_initial(symbols: Symbols, initial: Symbol) -> Self {
        Self { initial: KeyValueState::Value(initial), ..Self::new(symbols) }
    }

    /// A store in which each key may start with any value, or be absent. A history passes if some
    /// initial values explain it, and a violation holds for all of them.
    pub fn with_unknown_initial(symbols: Symbols) -> Self {
        Self { initial: KeyValueState::Unknown(Box::default()), ..Self::new(symbols) }
    }

    /// The symbols of keys and values.
    pub fn symbols(&self) -> &Symbols {
        &self.symbols
    }

    /// Takes out the table that gives each [`Symbol`] its text.
    pub fn into_symbols(self) -> Symbols {
        self.symbols
    }

    /// Sets the initial state of one key.
    pub fn set_initial(&mut self, key: Symbol, state: KeyValueState) {
        self.initial_of.insert(key, state);
    }

    /// The state after an operation on a key whose value is known, if the output is possible.
    fn step_known(
        &self,
        state: &KeyValueState,
        call: KeyValueCall,
        output: Option<&KeyValueOutput>,
    ) -> Option<KeyValueState> {
        use {KeyValueCall as Call, KeyValueOutput as Output, KeyValueState as State};
        match (call, output) {
            (Call::Get, None) => Some(state.clone()),
            (Call::Get, Some(Output::Value(value))) => {
                holds(state, Some(*value)).then(|| state.clone())
            }
            (Call::Get, Some(Output::Absent)) => holds(state, None).then(|| state.clone()),
            (Call::Get, Some(Output::AbsentSince(version))) => match state {
                State::Absent(known) if known.is_none_or(|known| known == *version) => {
                    Some(State::Absent(Some(*version)))
                }
                State::Absent(_)
                | State::Value(_)
                | State::Prefix(_)
                | State::Unseen
                | State::Unknown(_) => None,
            },
            (Call::Put(value), Some(Output::Done) | None) => Some(State::Value(value)),
            (Call::Append(token), Some(Output::Done) | None) => Some(self.appended(state, token)),
            (Call::Delete, Some(Output::Done) | None) => Some(State::Absent(None)),
            (Call::Delete, Some(Output::Deleted(version))) => Some(State::Absent(Some(*version))),
            (Call::Cas { expected, new }, Some(Output::Swapped) | None) => {
                holds(state, expected).then_some(State::Value(new))
            }
            (Call::Cas { expected, .. }, Some(Output::NotSwapped)) => {
                (!holds(state, expected)).then(|| state.clone())
            }
            (Call::Cas { expected, .. }, Some(Output::Was(value))) => {
                (*value != expected && holds(state, *value)).then(|| state.clone())
            }
            (
                Call::Get | Call::Put(_) | Call::Append(_) | Call::Delete | Call::Cas { .. },
                Some(_),
            ) => None,
        }
    }

    fn appended(&self, state: &KeyValueState, token: Symbol) -> KeyValueState {
        let before: &[u8] = match state {
            KeyValueState::Absent(_) => return KeyValueState::Value(token),
            KeyValueState::Unseen | KeyValueState::Unknown(_) => return KeyValueState::Unseen,
            KeyValueState::Value(value) => self.symbols.bytes(*value),
            KeyValueState::Prefix(bytes) => bytes,
        };
        let after = [before, self.symbols.bytes(token)].concat();
        if let Some(value) = self.symbols.find(&after) {
            return KeyValueState::Value(value);
        }
        let sorted = self.sorted.get_or_init(|| {
            let mut sorted: Vec<Symbol> = self.symbols.iter().collect();
            sorted.sort_by_key(|&symbol| self.symbols.bytes(symbol));
            sorted
        });
        let at = sorted.partition_point(|&symbol| self.symbols.bytes(symbol) < &after[..]);
        match sorted.get(at) {
            Some(&symbol) if self.symbols.bytes(symbol).starts_with(&after) => {
                KeyValueState::Prefix(after.into_boxed_slice())
            }
            Some(_) | None => KeyValueState::Unseen,
        }
    }
}

fn holds(state: &KeyValueState, expected: Option<Symbol>) -> bool {
    match (state, expected) {
        (KeyValueState::Absent(_), None) => true,
        (KeyValueState::Value(value), Some(expected)) => *value == expected,
        (KeyValueState::Absent(_), Some(_))
        | (KeyValueState::Value(_), None)
        | (KeyValueState::Prefix(_) | KeyValueState::Unseen | KeyValueState::Unknown(_), _) => {
            false
        }
    }
}

impl Model for KeyValue {
    type State = KeyValueState;
    type Input = KeyValueInput;
    type Output = KeyValueOutput;
    type Key = Symbol;

    fn key(&self, input: &KeyValueInput) -> Symbol {
        input.key
    }

    fn initial(&self, key: &Symbol) -> KeyValueState {
        self.initial_of.get(key).unwrap_or(&self.initial).clone()
    }

    fn step(
        &self,
        state: &KeyValueState,
        input: &KeyValueInput,
        output: Option<&KeyValueOutput>,
        next: &mut Vec<KeyValueState>,
    ) {
        next.extend(if let KeyValueState::Unknown(unknown) = state {
            self.step_unknown(unknown, input, output)
        } else {
            self.step_known(state, input.call, output)
        });
    }

    fn is_read(&self, input: &KeyValueInput, output: Option<&KeyValueOutput>) -> bool {
        use {KeyValueCall as Call, KeyValueOutput as Output};
        match input.call {
            // The output may reveal the version of an absence.
            Call::Get => !matches!(output, Some(Output::AbsentSince(_))),
            Call::Cas { expected, new } => match output {
                Some(Output::NotSwapped | Output::Was(_)) => true,
                _ => expected == Some(new),
            },
            Call::Put(_) | Call::Append(_) | Call::Delete => false,
        }
    }

    fn as_register(
        &self,
        key: &Symbol,
        operations: &[&Operation<KeyValueInput, KeyValueOutput>],
    ) -> Option<RegisterView> {
        if self.needs_cases(*key, operations) {
            return None;
        }
        self.as_register_from(&self.initial(key), operations)
    }

    fn starts_in_any_state(&self, key: &Symbol) -> bool {
        self.may_start_with_anything(*key)
    }

    fn initial_cases(
        &self,
        key: &Symbol,
        operations: &[&Operation<KeyValueInput, KeyValueOutput>],
    ) -> Vec<KeyValueState> {
        if self.needs_cases(*key, operations) { self.cases(*key, operations) } else { Vec::new() }
    }

    fn as_register_from(
        &self,
        initial: &KeyValueState,
        operations: &[&Operation<KeyValueInput, KeyValueOutput>],
    ) -> Option<RegisterView> {
        super::prefix::view(&self.symbols, initial, operations)
    }

    fn state_size(&self, state: &KeyValueState) -> usize {
        match state {
            KeyValueState::Absent(_) | KeyValueState::Value(_) | KeyValueState::Unseen => 0,
            KeyValueState::Prefix(bytes) => bytes.len(),
            KeyValueState::Unknown(unknown) => size_of::<UnknownValue>() + unknown.suffix().len(),
        }
    }

    fn describe(&self, input: &KeyValueInput, output: Option<&KeyValueOutput>) -> String {
        use {KeyValueCall as Call, KeyValueOutput as Output};
        let text = |symbol: Symbol| self.symbols.text(symbol);
        let absent = self.word("absent", "null");
        let maybe = |symbol: Option<Symbol>| symbol.map_or_else(|| absent.to_owned(), text);
        // A register without a name uses the empty key.
        let register = self.symbols.bytes(input.key).is_empty();
        let of = |key_value: &str, plain: &str| match register {
            true => plain.to_owned(),
            false => format!("{} {}", self.word(key_value, plain), text(input.key)),
        };
        let asked = match input.call {
            Call::Get => of("get", "read"),
            Call::Put(value) => format!("{} {}", of("put", "write"), text(value)),
            Call::Append(token) => format!("{} {}", of("append", "append"), text(token)),
            Call::Delete => of("delete", "delete"),
            Call::Cas { expected, new } => {
                format!("{} {} to {}", of("cas", "cas"), maybe(expected), text(new))
            }
        };
        match output {
            Some(Output::Value(value)) => format!("{asked} -> {}", text(*value)),
            Some(Output::Absent) => format!("{asked} -> {absent}"),
            Some(Output::AbsentSince(version)) => format!("{asked} -> absent since {version}"),
            Some(Output::Deleted(version)) => format!("{asked} -> version {version}"),
            Some(Output::Swapped) => format!("{asked} -> {}", self.word("swapped", "true")),
            Some(Output::NotSwapped) => format!("{asked} -> {}", self.word("failed", "false")),
            Some(Output::Was(value)) => format!("{asked} -> failed, was {}", maybe(*value)),
            Some(Output::Done) | None => asked,
        }
    }

    fn describe_key(&self, key: &Symbol) -> String {
        match self.symbols.bytes(*key) {
            b"" => "register".to_owned(),
            _ => format!("key {}", self.symbols.text(*key)),
        }
    }

    fn describe_state(&self, state: &KeyValueState) -> String {
        match state {
            KeyValueState::Absent(_) => self.word("absent", "null").to_owned(),
            KeyValueState::Value(value) => self.symbols.text(*value),
            KeyValueState::Prefix(bytes) => format!("{:?}", String::from_utf8_lossy(bytes)),
            KeyValueState::Unseen => "a value that no operation read".to_owned(),
            KeyValueState::Unknown(unknown) => match unknown.suffix() {
                [] => "at its first value".to_owned(),
                suffix => format!("a value that ends with {:?}", String::from_utf8_lossy(suffix)),
            },
        }
    }

    fn mismatch(
        &self,
        state: &KeyValueState,
        input: &KeyValueInput,
        output: &KeyValueOutput,
    ) -> String {
        use {KeyValueCall as Call, KeyValueOutput as Output};
        let object = self.describe_key(&input.key);
        // The required value, and the text for the current one.
        let contrast = |required: Option<Symbol>| {
            let now = match state {
                KeyValueState::Value(value) => Some(self.symbols.bytes(*value)),
                KeyValueState::Prefix(bytes) => Some(&bytes[..]),
                KeyValueState::Absent(_) | KeyValueState::Unseen | KeyValueState::Unknown(_) => {
                    None
                }
            };
            let texts = match (required, now) {
                (Some(required), Some(now)) => {
                    crate::symbols::contrast(self.symbols.bytes(required), now)
                }
                (Some(required), None) => [self.symbols.text(required), self.describe_state(state)],
                (None, _) => [self.word("absent", "null").to_owned(), self.describe_state(state)],
            };
            let [required, now] = texts;
            match state {
                KeyValueState::Unseen => {
                    (required, format!("{object}, whose value no operation read"))
                }
                KeyValueState::Unknown(_) => (required, format!("{object}, which is {now}")),
                KeyValueState::Absent(_) | KeyValueState::Value(_) | KeyValueState::Prefix(_) => {
                    (required, format!("{object} {now}"))
                }
            }
        };
        match (input.call, output) {
            (Call::Get, Output::Value(value)) => {
                let (value, now) = contrast(Some(*value));
                format!("can't read {value} from {now}")
            }
            (Call::Get, Output::Absent | Output::AbsentSince(_)) => {
                format!("{object} is {}", self.describe_state(state))
            }
            (Call::Cas { expected, .. }, Output::Swapped) => {
                let (expected, now) = contrast(expected);
                format!("can't replace {expected} in {now}")
            }
            (Call::Cas { .. }, Output::NotSwapped) => {
                format!("the cas can't fail in {}", contrast(None).1)
            }
            (Call::Cas { .. }, Output::Was(value)) => {
                let (value, now) = contrast(*value);
                format!("the cas can't fail with {value} in {now}")
            }
            (Call::Get | Call::Put(_) | Call::Append(_) | Call::Delete | Call::Cas { .. }, _) => {
                format!("{} is not a possible result", self.describe(input, Some(output)))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_values_that_no_operation_read_are_one_state() {
        let mut symbols = Symbols::new();
        let [a, b, abc] = [&b"a"[..], b"b", b"abc"].map(|text| symbols.intern(text));
        let model = KeyValue::new(symbols);
        let mut state = model.initial(&a);
        for (token, after) in [
            (a, KeyValueState::Value(a)),
            (b, KeyValueState::Prefix(Box::from(&b"ab"[..]))),
            (b, KeyValueState::Unseen),
            (a, KeyValueState::Unseen),
        ] {
            let mut next = Vec::new();
            let input = KeyValueInput { key: a, call: KeyValueCall::Append(token) };
            model.step(&state, &input, None, &mut next);
            assert_eq!(next, [after]);
            state = next.remove(0);
        }
        let mut next = Vec::new();
        let get = KeyValueInput { key: a, call: KeyValueCall::Get };
        model.step(&state, &get, Some(&KeyValueOutput::Value(abc)), &mut next);
        assert!(next.is_empty());
    }

    #[test]
    fn an_absence_has_one_version() {
        let mut symbols = Symbols::new();
        let key = symbols.intern(b"k");
        let model = KeyValue::new(symbols);
        let get = KeyValueInput { key, call: KeyValueCall::Get };
        let after = |state: &KeyValueState, output| {
            let mut next = Vec::new();
            model.step(state, &get, Some(&output), &mut next);
            next
        };
        let unknown = KeyValueState::Absent(None);
        let known = KeyValueState::Absent(Some(7));
        assert_eq!(after(&unknown, KeyValueOutput::AbsentSince(7)), *std::slice::from_ref(&known));
        assert_eq!(after(&known, KeyValueOutput::AbsentSince(7)), *std::slice::from_ref(&known));
        assert_eq!(after(&known, KeyValueOutput::Absent), *std::slice::from_ref(&known));
        assert!(after(&known, KeyValueOutput::AbsentSince(8)).is_empty());
        assert!(after(&model.initial(&key), KeyValueOutput::AbsentSince(8)).is_empty());
    }
}
