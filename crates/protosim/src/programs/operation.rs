//! The operations of clients: as text in scenarios, and as JSON lines for client programs.

use std::fmt;

use protosim_engine::names::split_server;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::maelstrom;
use super::oracle::{self, Drawn};
use super::project::{Function, Mix, Model, Project};

/// An operation, and the server that the client should ask.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    pub(super) operation: Operation,
    /// `None` until a client chooses one.
    pub(super) server: Option<u8>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    /// Reads a register.
    Read(Key),
    Write(Key, i64),
    Cas {
        key: Key,
        from: i64,
        to: i64,
    },
    /// Reads the set or the counter.
    ReadAll,
    Add(i64),
    /// Each access appends to a list, or reads it.
    Transaction(Vec<(Key, Option<i64>)>),
    /// A request of Maelstrom.
    Call(maelstrom::Call),
    /// An operation of a test in Rust.
    Drawn(Drawn),
    Delete(Key),
    /// Watches all keys, from this many of the latest revisions on.
    Watch(i64),
    /// Takes the lock for this holder, if it is free.
    Acquire(i64),
    Release(i64),
    /// A command of an operator, which the client passes on.
    Command(String),
    /// The machine of the client runs the script with this name.
    Script(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key(pub(super) u8);

/// An outcome that a client is sure of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Ok(Output),
    /// The operation had no effect, for this reason.
    Failed(String),
}

/// The result of an operation that took effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Output {
    Done,
    /// The text of a register, if it has one.
    Register(Option<String>),
    /// Whether a `cas`, an `acquire` or a `release` has changed anything.
    Swapped(bool),
    Total(i64),
    Elements(Vec<i64>),
    /// The result of each read of a transaction.
    Lists(Vec<Vec<i64>>),
    /// The result of an [`Operation::Call`].
    Reply(maelstrom::Reply),
    /// The result of an [`Operation::Drawn`].
    Value {
        json: String,
        text: String,
    },
    /// The revision of a change. `None` if there was nothing to delete.
    Revision(Option<i64>),
    /// The first revision of a watch, and the revision, the key and the value of each event.
    Changes {
        from: i64,
        events: Vec<(i64, String, Option<String>)>,
    },
}

impl Output {
    /// Its fields in a history file. Those of a transaction are part of its operation.
    pub(super) fn fields(&self) -> Vec<(&'static str, Value)> {
        let typed = |text: &Option<String>| {
            text.as_deref().and_then(|it| it.parse().ok()).unwrap_or_else(|| json!(text))
        };
        let output = match self {
            Self::Done | Self::Lists(_) | Self::Reply(_) => return Vec::new(),
            Self::Revision(Some(revision)) => return vec![("revision", json!(revision))],
            Self::Changes { from, events } => {
                let events = events.iter().map(|(at, key, value)| json!([at, key, typed(value)]));
                return vec![("value", json!(from)), ("output", events.collect())];
            }
            Self::Value { json, .. } => serde_json::from_str(json).unwrap_or_default(),
            Self::Revision(None) => json!(false),
            Self::Register(text) => typed(text),
            Self::Swapped(is_swapped) => json!(is_swapped),
            Self::Total(total) => json!(total),
            Self::Elements(elements) => json!(elements),
        };
        vec![("output", output)]
    }

    fn changes(value: &Value) -> Option<Self> {
        let event = |it: &Value| Some((number(&it[0])?, text_of(&it[1])?, text_of(&it[2])));
        let events = value["events"].as_array()?.iter().map(event).collect::<Option<_>>()?;
        Some(Self::Changes { from: number(&value["from"])?, events })
    }
}

/// The line with which a client ends an operation. Go capitalizes the names of untagged fields.
#[derive(Debug, Deserialize)]
pub(super) struct Reply {
    #[serde(alias = "Outcome")]
    outcome: String,
    /// `None` if the field is missing, rather than `null`.
    #[serde(default, alias = "Value", deserialize_with = "present")]
    value: Option<Value>,
    #[serde(default, alias = "Error")]
    error: Value,
    #[serde(default, alias = "Commands")]
    commands: Value,
    #[serde(flatten)]
    others: Map<String, Value>,
}

fn present<'de, D: serde::Deserializer<'de>>(field: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(field).map(Some)
}

impl Reply {
    /// What the client has sent, in the language of the system, and how many microseconds ago.
    pub(super) fn commands(&self) -> Vec<(u32, String)> {
        let untimed = || text_of(&self.commands).into_iter().map(|text| (0, text)).collect();
        Vec::deserialize(&self.commands).unwrap_or_else(|_| untimed())
    }

    /// Many encoders omit an empty value. But if the result has a wrong name, an empty read would
    /// look like a loss of data.
    fn value_of(&self, operation: &Operation) -> Result<&Value, String> {
        const WRONG: [&str; 6] = ["val", "values", "result", "data", "output", "elements"];
        let wrong = self.others.keys().find(|name| WRONG.contains(&&*name.to_lowercase()));
        match (&self.value, wrong, operation) {
            (None, Some(name), Operation::Read(_) | Operation::ReadAll) => {
                Err(format!("the result of `{operation}` belongs in `value`, not in `{name}`"))
            }
            (value, ..) => Ok(value.as_ref().unwrap_or(&Value::Null)),
        }
    }

    /// The answer, or the reason why the outcome is unknown. The outer error says what a valid
    /// reply looks like.
    pub(super) fn read(&self, operation: &Operation) -> Result<Result<Answer, String>, String> {
        let error = text_of(&self.error).unwrap_or_default();
        match &*self.outcome {
            "ok" => {
                operation.output(self.value_of(operation)?).map(|output| Ok(Answer::Ok(output)))
            }
            "fail" => Ok(Ok(Answer::Failed(error))),
            "unknown" => Ok(Err(error)),
            _ => Err("`outcome` must be `ok`, `fail` or `unknown`".to_owned()),
        }
    }
}

fn text_of(value: &Value) -> Option<String> {
    (!value.is_null()).then(|| value.as_str().map_or_else(|| value.to_string(), str::to_owned))
}

/// Many stores return numbers as strings.
fn number(value: &Value) -> Option<i64> {
    text_of(value)?.parse().ok()
}

fn numbers(value: &Value) -> Option<Vec<i64>> {
    if value.is_null() { Some(Vec::new()) } else { value.as_array()?.iter().map(number).collect() }
}

impl Operation {
    /// Whether an operator does it. No model knows it then.
    pub(super) const fn is_chore(&self) -> bool {
        matches!(self, Self::Command(_) | Self::Script(_))
    }

    /// The keys that it may change.
    pub(super) fn written(&self) -> Vec<Key> {
        match self {
            Self::Write(key, _) | Self::Cas { key, .. } | Self::Delete(key) => vec![*key],
            Self::Transaction(accesses) => {
                accesses.iter().filter(|(_, value)| value.is_some()).map(|(key, _)| *key).collect()
            }
            Self::Read(_)
            | Self::ReadAll
            | Self::Add(_)
            | Self::Watch(_)
            | Self::Acquire(_)
            | Self::Release(_)
            | Self::Command(_)
            | Self::Script(_)
            | Self::Drawn(_)
            | Self::Call(_) => Vec::new(),
        }
    }

    /// The operations that read all of `keys`, which must not be empty.
    pub(super) fn reads(model: Model, keys: impl Iterator<Item = Key>) -> Vec<Self> {
        match model {
            Model::Register => keys.map(Self::Read).collect(),
            Model::Set | Model::Counter => vec![Self::ReadAll],
            Model::Lock | Model::Watch | Model::Own => Vec::new(),
            Model::ListAppend(_) => vec![Self::Transaction(keys.map(|key| (key, None)).collect())],
        }
    }

    /// An operation that changes the data, unless the workload has none. No drawn operation and no
    /// other `attempt` has its value, except in a counter, whose amounts may be limited.
    pub(super) fn last_change(mix: &Mix, attempt: usize) -> Option<Self> {
        let (key, value) = (Key(0), 1_000_005 + 10 * i64::try_from(attempt).ok()?);
        mix.functions.iter().find_map(|function| match function {
            Function::Read
            | Function::Cas
            | Function::Delete
            | Function::Watch
            | Function::Release => None,
            Function::Acquire => Some(Self::Acquire(value)),
            Function::Write => Some(Self::Write(key, value)),
            Function::Add if mix.model == Model::Counter => Some(Self::Add(1)),
            Function::Add => Some(Self::Add(value)),
            Function::Txn => Some(Self::Transaction(vec![(key, Some(value))])),
        })
    }

    /// The fields `f`, `key` and `value`, as in Jepsen. The reads of a transaction have the values
    /// in `lists`, or `null`.
    pub(super) fn fields(&self, lists: &[Vec<i64>]) -> Map<String, Value> {
        let (function, key, value) = match self {
            Self::Read(key) => ("read", Some(key), None),
            Self::Write(key, value) => ("write", Some(key), Some(json!(value))),
            Self::Cas { key, from, to } => ("cas", Some(key), Some(json!([from, to]))),
            Self::Call(call) => return call.fields(None),
            Self::Drawn(drawn) => ("call", None, Some(json!(drawn.text))),
            Self::ReadAll => ("read", None, None),
            Self::Add(value) => ("add", None, Some(json!(value))),
            Self::Delete(key) => ("delete", Some(key), None),
            Self::Watch(count) => ("watch", None, Some(json!(count))),
            Self::Acquire(holder) => ("acquire", None, Some(json!(holder))),
            Self::Release(holder) => ("release", None, Some(json!(holder))),
            Self::Command(text) => ("command", None, Some(json!(text))),
            Self::Script(name) => ("script", None, Some(json!(name))),
            Self::Transaction(accesses) => {
                let mut lists = lists.iter();
                let access = |(key, value): &(Key, Option<i64>)| match value {
                    Some(value) => json!(["append", key.to_string(), value]),
                    None => json!(["r", key.to_string(), lists.next()]),
                };
                ("txn", None, Some(accesses.iter().map(access).collect()))
            }
        };
        let key = key.map(|key| json!(key.to_string()));
        let fields = [("f", Some(json!(function))), ("key", key), ("value", value)];
        fields.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
    }

    /// Reads the `value` of a reply. The error says which values are valid.
    fn output(&self, value: &Value) -> Result<Output, String> {
        let is = |model| Project::get().mix().is_some_and(|mix| mix.model == model);
        let (output, expected) = match self {
            Self::Delete(_) if value.is_null() => return Ok(Output::Revision(None)),
            Self::Write(..) | Self::Delete(_) if is(Model::Watch) => {
                (number(value).map(|it| Output::Revision(Some(it))), "its revision")
            }
            Self::Write(..)
            | Self::Delete(_)
            | Self::Add(_)
            | Self::Command(_)
            | Self::Script(_)
            | Self::Call(_) => {
                return Ok(Output::Done);
            }
            Self::Drawn(_) => (value.as_str().and_then(oracle::output), "an answer as JSON"),
            Self::Watch(_) => (Output::changes(value), "an object with `from` and `events`"),
            Self::Read(_) => return Ok(Output::Register(text_of(value))),
            Self::Cas { .. } | Self::Acquire(_) | Self::Release(_) => {
                (value.as_bool().map(Output::Swapped), "`true` or `false`")
            }
            Self::ReadAll if is(Model::Counter) => (number(value).map(Output::Total), "an integer"),
            Self::ReadAll => {
                let sorted = |mut elements: Vec<i64>| {
                    elements.sort_unstable();
                    Output::Elements(elements)
                };
                (numbers(value).map(sorted), "a list of integers")
            }
            Self::Transaction(accesses) => {
                let done = value.as_array().filter(|done| done.len() == accesses.len());
                let lists = done.and_then(|done| {
                    let reads = accesses.iter().zip(done).filter(|((_, value), _)| value.is_none());
                    reads.map(|(_, done)| numbers(done.get(2)?)).collect()
                });
                (lists.map(Output::Lists), "the transaction, with a list in each read")
            }
        };
        output.ok_or_else(|| format!("the `value` of `{self}` must be {expected}"))
    }

    /// The opposite of `Display`.
    pub(super) fn parse(text: &str, mix: &Mix) -> Option<Self> {
        if let Some(command) = text.strip_prefix("command ") {
            return Some(Self::Command(command.to_owned()));
        }
        if let Some(name) = text.strip_prefix("script ") {
            return mix.scripts.iter().find(|it| *it == name).cloned().map(Self::Script);
        }
        let key = |word: &str| Some(Key(word.strip_prefix('k')?.parse().ok()?));
        let access = |text: &str| match text.split_whitespace().collect::<Vec<_>>()[..] {
            ["read", name] => Some((key(name)?, None)),
            ["append", name, value] => Some((key(name)?, Some(value.parse().ok()?))),
            _ => None,
        };
        Some(match (mix.model, &text.split_whitespace().collect::<Vec<_>>()[..]) {
            (Model::Register, ["read", name]) => Self::Read(key(name)?),
            (Model::Register | Model::Watch, ["write", name, value]) => {
                Self::Write(key(name)?, value.parse().ok()?)
            }
            (Model::Register, ["cas", name, from, "to", to]) => {
                Self::Cas { key: key(name)?, from: from.parse().ok()?, to: to.parse().ok()? }
            }
            (Model::Set | Model::Counter, ["read"]) => Self::ReadAll,
            (Model::Set | Model::Counter, ["add", value]) => Self::Add(value.parse().ok()?),
            (Model::Watch, ["delete", name]) => Self::Delete(key(name)?),
            (Model::Watch, ["watch", "last", count]) => Self::Watch(count.parse().ok()?),
            (Model::Lock, ["acquire", holder]) => Self::Acquire(holder.parse().ok()?),
            (Model::Lock, ["release", holder]) => Self::Release(holder.parse().ok()?),
            (Model::ListAppend(_), _) => {
                Self::Transaction(text.split(',').map(access).collect::<Option<_>>()?)
            }
            _ => return None,
        })
    }
}

impl Request {
    /// Reads a request of a scenario, such as `write k0 7 from r1`.
    pub(super) fn parse(text: &str, project: &Project) -> Result<Self, String> {
        let (words, server) = split_server(text).map_or((text, None), |it| (it.0, Some(it.1)));
        let servers = project.servers - u8::from(project.maelstrom().is_some());
        if server.is_some_and(|server| server >= servers) {
            return Err(format!("the servers are r0 to r{}", servers - 1));
        }
        if project.maelstrom().is_some() {
            return Ok(Self { operation: Operation::Call(maelstrom::Call::parse(words)?), server });
        }
        let mix = project.mix().ok_or("only a `driver` or a `client` has requests")?;
        let examples = match mix.model {
            Model::Own => {
                return Ok(Self { operation: Operation::Drawn(Drawn::parse(words)?), server });
            }
            Model::Lock => "`acquire 7` or `release 7`",
            Model::Watch => "`write k0 7`, `delete k0` or `watch last 3`",
            Model::Register => "`read k0`, `write k0 7` or `cas k0 7 to 8`",
            Model::Set | Model::Counter => "`read` or `add 7`",
            Model::ListAppend(_) => "`read k0, append k1 7`",
        };
        let operation = Operation::parse(words, mix);
        let operation =
            operation.ok_or_else(|| format!("expected an operation such as {examples}"))?;
        Ok(Self { operation, server })
    }
}

impl fmt::Display for Key {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "k{}", self.0)
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read(key) => write!(formatter, "read {key}"),
            Self::Write(key, value) => write!(formatter, "write {key} {value}"),
            Self::Cas { key, from, to } => write!(formatter, "cas {key} {from} to {to}"),
            Self::Call(call) => call.fmt(formatter),
            Self::Drawn(drawn) => formatter.write_str(&drawn.text),
            Self::ReadAll => formatter.write_str("read"),
            Self::Add(value) => write!(formatter, "add {value}"),
            Self::Delete(key) => write!(formatter, "delete {key}"),
            Self::Watch(count) => write!(formatter, "watch last {count}"),
            Self::Acquire(holder) => write!(formatter, "acquire {holder}"),
            Self::Release(holder) => write!(formatter, "release {holder}"),
            Self::Command(text) => write!(formatter, "command {text}"),
            Self::Script(name) => write!(formatter, "script {name}"),
            Self::Transaction(accesses) => {
                let access = |(key, value): &(Key, Option<i64>)| match value {
                    Some(value) => format!("append {key} {value}"),
                    None => format!("read {key}"),
                };
                formatter.write_str(&accesses.iter().map(access).collect::<Vec<_>>().join(", "))
            }
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Failed(error) if error.is_empty() => formatter.write_str("failed"),
            Self::Failed(error) => write!(formatter, "failed ({error})"),
            Self::Ok(Output::Done) => formatter.write_str("ok"),
            Self::Ok(Output::Register(text)) => {
                formatter.write_str(text.as_deref().unwrap_or("null"))
            }
            Self::Ok(Output::Swapped(is_swapped)) => write!(formatter, "{is_swapped}"),
            Self::Ok(Output::Total(total)) => write!(formatter, "{total}"),
            Self::Ok(Output::Elements(elements)) => write!(formatter, "{elements:?}"),
            Self::Ok(Output::Reply(reply)) => reply.fmt(formatter),
            Self::Ok(Output::Value { text, .. }) => formatter.write_str(text),
            Self::Ok(Output::Lists(lists)) => write!(formatter, "{lists:?}"),
            Self::Ok(Output::Revision(Some(revision))) => write!(formatter, "revision {revision}"),
            Self::Ok(Output::Revision(None)) => formatter.write_str("absent"),
            Self::Ok(Output::Changes { from, events }) => {
                let event = |(at, key, value): &(i64, String, Option<String>)| {
                    format!("{at}: {key} = {}", value.as_deref().unwrap_or("null"))
                };
                let events = events.iter().map(event).collect::<Vec<_>>().join(", ");
                write!(formatter, "[{events}] from revision {from}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transaction_returns_the_lists_of_its_reads() {
        let operation = Operation::Transaction(vec![(Key(0), Some(7)), (Key(1), None)]);
        let done = operation.fields(&[vec![1, 2]])["value"].clone();
        assert_eq!(done, json!([["append", "k0", 7], ["r", "k1", [1, 2]]]));
        assert_eq!(operation.output(&done), Ok(Output::Lists(vec![vec![1, 2]])));
        assert!(operation.output(&json!([["r", "k1", [1]]])).is_err());
    }
}
