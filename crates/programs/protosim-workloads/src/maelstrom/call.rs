//! The requests of Maelstrom's workloads, and the validation of their replies.
//!
//! A request has three forms: the body of a message, a line in a scenario such as
//! `write {"key":0,"value":7}`, and an operation in the history. This module converts between them.

use std::collections::BTreeMap;
use std::fmt;

use protosim_cluster::history::{Answer, Operation, Output};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};

use super::message::{self, Message};
use super::options::WorkloadName;

/// The codes of errors that promise that nothing has happened.
const DEFINITE: [u64; 9] = [1, 10, 11, 12, 14, 20, 21, 22, 30];
pub(super) const NOT_SUPPORTED: u64 = 10;
pub(super) const KEY_DOES_NOT_EXIST: u64 = 20;
pub(super) const PRECONDITION_FAILED: u64 = 22;

/// An offset for each log of `kafka`.
pub(super) type Offsets = BTreeMap<String, i64>;

/// The entries of each log, with their offsets.
pub(super) type Entries = BTreeMap<String, Option<Vec<(i64, i64)>>>;

/// A request of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Call {
    pub(super) body: Body,
    /// Whether the nodes have had time to converge. No step of a scenario can claim that.
    pub(super) is_final: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum Body {
    Echo {
        echo: String,
    },
    Generate {},
    Broadcast {
        message: u64,
    },
    /// To a set, or to a counter.
    Add {
        element: Option<u64>,
        delta: Option<i32>,
    },
    /// Only `lin-kv` has keys.
    Read {
        key: Option<u64>,
    },
    Write {
        key: u64,
        value: u64,
    },
    Cas {
        key: u64,
        from: u64,
        to: u64,
    },
    Txn {
        txn: Vec<(Verb, u64, Option<u64>)>,
    },
    Send {
        key: String,
        msg: u64,
    },
    Poll {
        offsets: Offsets,
    },
    CommitOffsets {
        offsets: Offsets,
    },
    ListCommittedOffsets {
        keys: Vec<String>,
    },
}

/// What a transaction does with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Verb {
    #[serde(rename = "r")]
    Read,
    #[serde(rename = "w")]
    Write,
    #[serde(rename = "append")]
    Append,
}

/// The field of a reply that carries its result.
#[derive(Clone, Copy)]
struct ResultField {
    name: &'static str,
    is_valid: bool,
    /// What the field must be, such as "an integer".
    rule: &'static str,
}

impl WorkloadName {
    /// How its transactions write, if it has any.
    pub(super) fn verb(self) -> Option<Verb> {
        if self == Self::TxnListAppend {
            return Some(Verb::Append);
        }
        (self == Self::TxnRwRegister).then_some(Verb::Write)
    }

    /// The workload's plainest request that is not a read.
    pub(super) fn change(self, value: u64) -> Body {
        match self {
            Self::Echo => Body::Echo { echo: format!("Please echo {value}") },
            Self::UniqueIds => Body::Generate {},
            Self::Broadcast => Body::Broadcast { message: value },
            Self::GSet => Body::Add { element: Some(value), delta: None },
            Self::GCounter | Self::PnCounter => Body::Add { element: None, delta: Some(1) },
            Self::Kafka => Body::Send { key: "0".to_owned(), msg: value },
            Self::LinKv => Body::Write { key: 0, value },
            Self::TxnListAppend => Body::Txn { txn: vec![(Verb::Append, 0, Some(value))] },
            Self::TxnRwRegister => Body::Txn { txn: vec![(Verb::Write, 0, Some(value))] },
        }
    }
}

/// The result of an answer, if it has one of this type. For `cas`, it says whether the value was
/// replaced.
pub(super) fn result<T: DeserializeOwned>(answer: Option<&Answer>) -> Option<T> {
    T::deserialize(answer?.output()?.value()).ok()
}

fn is<T: DeserializeOwned>(value: &Value) -> bool {
    T::deserialize(value).is_ok()
}

impl Body {
    /// The body of its message, without `msg_id`.
    pub(super) fn fields(&self) -> Map<String, Value> {
        let Value::Object(mut fields) = json!(self) else { unreachable!("each has a type") };
        fields.retain(|_, value| !value.is_null());
        fields
    }

    fn belongs_to(&self, workload: WorkloadName) -> bool {
        match self {
            Self::Echo { .. } => workload == WorkloadName::Echo,
            Self::Generate {} => workload == WorkloadName::UniqueIds,
            Self::Broadcast { .. } => workload == WorkloadName::Broadcast,
            Self::Add { element: Some(_), delta: None } => workload == WorkloadName::GSet,
            Self::Add { element: None, delta: Some(delta) } => {
                workload == WorkloadName::PnCounter
                    || workload == WorkloadName::GCounter && *delta >= 0
            }
            Self::Add { .. } => false,
            Self::Read { key: None } => workload.converges(),
            Self::Read { .. } | Self::Write { .. } | Self::Cas { .. } => {
                workload == WorkloadName::LinKv
            }
            Self::Txn { txn } => workload.verb().is_some_and(|own| {
                txn.iter().all(|(verb, _, value)| *verb == value.map_or(Verb::Read, |_| own))
            }),
            Self::Send { .. }
            | Self::Poll { .. }
            | Self::CommitOffsets { .. }
            | Self::ListCommittedOffsets { .. } => workload == WorkloadName::Kafka,
        }
    }

    /// Validates the result in `reply`. `None` if this request has no result.
    fn result_field(&self, workload: WorkloadName, reply: &Value) -> Option<ResultField> {
        type List = Option<Vec<i64>>;
        let field = |name, is_valid: &dyn Fn(&Value) -> bool, rule| {
            Some(ResultField { name, is_valid: reply.get(name).is_some_and(is_valid), rule })
        };
        match (self, workload) {
            (Self::Echo { echo }, _) => {
                field("echo", &|value| value == echo, "that of the request")
            }
            (Self::Generate {}, _) => field("id", &|_| true, "present"),
            (Self::Read { key: Some(_) }, _) => field("value", &is::<Option<i64>>, "an integer"),
            (Self::Read { .. }, WorkloadName::Broadcast) => {
                field("messages", &is::<List>, "a list of integers")
            }
            (Self::Read { .. }, WorkloadName::GSet) => {
                field("value", &is::<List>, "a list of integers")
            }
            (Self::Read { .. }, _) => field("value", &is::<i64>, "an integer"),
            (Self::Txn { txn }, _) => field(
                "txn",
                &|done| completes(workload, txn, done),
                "that of the request, with what it has read",
            ),
            (Self::Send { .. }, _) => field("offset", &is::<i64>, "an integer"),
            (Self::Poll { .. }, _) => {
                field("msgs", &is::<Option<Entries>>, "a list of [offset, msg] for each key")
            }
            (Self::ListCommittedOffsets { .. }, _) => {
                field("offsets", &is::<Option<Offsets>>, "an integer for each key")
            }
            _ => None,
        }
    }

    /// The answer in `message`, or the reason why the outcome is unknown. The outer error says what
    /// a valid reply looks like.
    pub(super) fn answer(
        &self,
        workload: WorkloadName,
        message: &Message<'_>,
        mut reply: Value,
    ) -> Result<Result<Answer, String>, String> {
        // A history has the completed transaction in the place of the requested one.
        let field = if let Self::Txn { .. } = self { "value" } else { "output" };
        let ok = |value: Value| {
            Ok(Ok(Output::new(message::shorten(value.to_string()), [(field, value)]).into()))
        };

        if reply["type"] == "error" {
            let text = reply["text"].as_str().map(|text| format!(": {text}")).unwrap_or_default();
            let reason = format!("error {}{text}", reply["code"]);
            // Some errors say something about the register, so the history has them as results.
            return match (self, reply["code"].as_u64()) {
                (Self::Read { key: Some(_) }, Some(KEY_DOES_NOT_EXIST)) => ok(Value::Null),
                (Self::Cas { .. }, Some(KEY_DOES_NOT_EXIST | PRECONDITION_FAILED)) => {
                    ok(false.into())
                }
                (_, Some(code)) if DEFINITE.contains(&code) => Ok(Ok(Answer::Failed(reason))),
                _ => Ok(Err(reason)),
            };
        }

        let expected = format!("{}_ok", self.fields()["type"].as_str().unwrap_or_default());
        if reply["type"] != expected {
            return Err(format!("its `type` must be `{expected}` or `error`"));
        }

        let result = self.result_field(workload, &reply);
        if let Some(ResultField { name, is_valid: false, rule }) = result {
            return Err(format!("its `{name}` must be {rule}"));
        }
        let result_name = result.map(|field| field.name);
        let is_known = |name: &str| {
            ["type", "msg_id", "in_reply_to"].contains(&name) || result_name == Some(name)
        };
        let mut names = reply.as_object().into_iter().flat_map(Map::keys);
        if let Some(name) = names.find(|name| !is_known(name)) {
            return Err(format!("`{expected}` has no field `{name}`"));
        }

        match result_name {
            // Integers beyond 64 bits would be rounded, and different ones would become equal.
            Some("id") if reply["id"].is_f64() => {
                let fields =
                    serde_json::from_str::<BTreeMap<String, &RawValue>>(message.body.get());
                ok(fields.map_err(|error| error.to_string())?["id"].get().into())
            }
            Some(name) => ok(reply[name].take()),
            None if matches!(self, Self::Cas { .. }) => ok(true.into()),
            None => Ok(Ok(Output::done().into())),
        }
    }
}

/// Whether `done` is the transaction with a result in each read.
fn completes(workload: WorkloadName, txn: &[(Verb, u64, Option<u64>)], done: &Value) -> bool {
    let Ok(done) = Vec::<(Verb, u64, Value)>::deserialize(done) else { return false };
    let has_lists = workload == WorkloadName::TxnListAppend;
    let is_result = if has_lists { is::<Option<Vec<u64>>> } else { is::<Option<u64>> };
    done.len() == txn.len()
        && txn.iter().zip(done).all(|(&(verb, key, written), (done_verb, done_key, value))| {
            let has_value = written.map_or_else(|| is_result(&value), |written| value == written);
            verb == done_verb && key == done_key && has_value
        })
}

impl Body {
    /// The opposite of [`Call::source`].
    fn parse(text: &str) -> serde_json::Result<Self> {
        let (name, fields) = text.split_once(' ').unwrap_or((text, "{}"));
        let mut fields: Map<String, Value> = fields.parse()?;
        fields.insert("type".to_owned(), name.into());
        Self::deserialize(Value::Object(fields))
    }

    /// The request that an [operation](Call::operation) stands for.
    pub(super) fn of(operation: &Operation) -> Self {
        Self::parse(operation.source.as_ref().unwrap_or(&operation.text)).expect("it was a call")
    }
}

impl Call {
    /// Reads a request of a scenario.
    pub(super) fn parse(text: &str, workload: WorkloadName) -> Result<Self, String> {
        let example = || format!("This one is valid: {}", Self::from(workload.change(7)));
        let body = Body::parse(text).map_err(|error| format!("{error}. {}", example()))?;
        if !body.belongs_to(workload) {
            return Err(format!("{workload} has no such request. {}", example()));
        }
        Ok(body.into())
    }

    /// The text in a scenario.
    pub(super) fn source(&self) -> String {
        message::body_text(self.body.fields())
    }

    /// The call with the fields that `linearizability` reads in a history.
    pub(super) fn operation(&self) -> Operation {
        let mut fields = self.body.fields();
        let function = fields.remove("type");
        let key = fields.remove("key");
        let mut value = fields.into_values().next();
        if let Body::Cas { from, to, .. } = self.body {
            value = Some(json!([from, to]));
        }
        let is_final = self.is_final.then_some(true).into();
        let fields = [
            ("f", function.into()),
            ("key", key.into()),
            ("value", value.into()),
            ("final", is_final),
        ];
        let source = self.is_final.then(|| self.source());
        Operation { source, ..Operation::new(self.to_string(), fields) }
    }
}

/// Whether an operation is a [final call](Call::is_final).
pub(super) fn is_final(operation: &Operation) -> bool {
    operation.field("final") == true
}

impl From<Body> for Call {
    fn from(body: Body) -> Self {
        Self { body, is_final: false }
    }
}

impl fmt::Display for Call {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}{}", if self.is_final { "the final " } else { "" }, self.source())
    }
}
