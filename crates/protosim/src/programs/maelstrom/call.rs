//! The requests of all workloads, and the replies that each may get.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};

use super::message::{self, Message};
use super::options::Workload;
use super::test;
use crate::programs::operation::{Answer, Output};

/// The codes of errors that promise that nothing has happened.
const DEFINITE: [u64; 9] = [1, 10, 11, 12, 14, 20, 21, 22, 30];
const KEY_DOES_NOT_EXIST: u64 = 20;
const PRECONDITION_FAILED: u64 = 22;

pub(super) type Offsets = BTreeMap<String, i64>;

/// The entries of each log, with their offsets.
pub(super) type Entries = BTreeMap<String, Option<Vec<(i64, i64)>>>;

/// A request of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Call {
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

/// The result in a reply. For `cas`, it says whether the value was replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reply(pub(super) Arc<Value>);

impl Reply {
    /// The result of an answer, if it has one of this type.
    pub(super) fn of<T: DeserializeOwned>(answer: Option<&Answer>) -> Option<T> {
        let Some(Answer::Ok(Output::Reply(Self(value)))) = answer else { return None };
        T::deserialize(&**value).ok()
    }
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

    fn belongs_to(&self, workload: Workload) -> bool {
        match self {
            Self::Echo { .. } => workload == Workload::Echo,
            Self::Generate {} => workload == Workload::UniqueIds,
            Self::Broadcast { .. } => workload == Workload::Broadcast,
            Self::Add { element: Some(_), delta: None } => workload == Workload::GSet,
            Self::Add { element: None, delta: Some(delta) } => {
                workload == Workload::PnCounter || workload == Workload::GCounter && *delta >= 0
            }
            Self::Add { .. } => false,
            Self::Read { key: None } => workload.converges(),
            Self::Read { .. } | Self::Write { .. } | Self::Cas { .. } => {
                workload == Workload::LinKv
            }
            Self::Txn { txn } => workload.verb().is_some_and(|own| {
                txn.iter().all(|(verb, _, value)| *verb == value.map_or(Verb::Read, |_| own))
            }),
            Self::Send { .. }
            | Self::Poll { .. }
            | Self::CommitOffsets { .. }
            | Self::ListCommittedOffsets { .. } => workload == Workload::Kafka,
        }
    }

    /// The field of the reply that has the result, whether `reply` has a valid one, and what is.
    fn result(&self, reply: &Value) -> Option<(&'static str, bool, &'static str)> {
        type List = Option<Vec<i64>>;
        let field = |name, is_valid: &dyn Fn(&Value) -> bool, rule| {
            Some((name, reply.get(name).is_some_and(is_valid), rule))
        };
        match (self, test().options.workload) {
            (Self::Echo { echo }, _) => field("echo", &|it| it == echo, "that of the request"),
            (Self::Generate {}, _) => field("id", &|_| true, "present"),
            (Self::Read { key: Some(_) }, _) => field("value", &is::<Option<i64>>, "an integer"),
            (Self::Read { .. }, Workload::Broadcast) => {
                field("messages", &is::<List>, "a list of integers")
            }
            (Self::Read { .. }, Workload::GSet) => {
                field("value", &is::<List>, "a list of integers")
            }
            (Self::Read { .. }, _) => field("value", &is::<i64>, "an integer"),
            (Self::Txn { txn }, _) => {
                field("txn", &|it| completes(txn, it), "that of the request, with what it has read")
            }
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
        message: &Message<'_>,
        mut reply: Value,
    ) -> Result<Result<Answer, String>, String> {
        let ok = |value| Ok(Ok(Answer::Ok(Output::Reply(Reply(Arc::new(value))))));
        if reply["type"] == "error" {
            let text = reply["text"].as_str().map(|it| format!(": {it}")).unwrap_or_default();
            let reason = format!("error {}{text}", reply["code"]);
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
        let result = self.result(&reply);
        let known = ["type", "msg_id", "in_reply_to", result.map_or("type", |it| it.0)];
        let mut names = reply.as_object().into_iter().flat_map(Map::keys);
        match (result, names.find(|name| !known.contains(&name.as_str()))) {
            (Some((name, false, rule)), _) => Err(format!("its `{name}` must be {rule}")),
            (_, Some(name)) => Err(format!("`{expected}` has no field `{name}`")),
            // Integers beyond 64 bits would be rounded, and different ones would become equal.
            (Some(("id", ..)), _) if reply["id"].is_f64() => {
                let fields =
                    serde_json::from_str::<BTreeMap<String, &RawValue>>(message.body.get());
                ok(fields.map_err(|error| error.to_string())?["id"].get().into())
            }
            (Some((name, ..)), _) => ok(reply[name].take()),
            _ if matches!(self, Self::Cas { .. }) => ok(true.into()),
            _ => Ok(Ok(Answer::Ok(Output::Done))),
        }
    }
}

/// Whether `done` is the transaction with a result in each read.
fn completes(txn: &[(Verb, u64, Option<u64>)], done: &Value) -> bool {
    let Ok(done) = Vec::<(Verb, u64, Value)>::deserialize(done) else { return false };
    let has_lists = test().options.workload == Workload::TxnListAppend;
    let is_result = if has_lists { is::<Option<Vec<u64>>> } else { is::<Option<u64>> };
    done.len() == txn.len()
        && txn.iter().zip(&done).all(|(&(verb, key, value), done)| {
            (verb, key) == (done.0, done.1)
                && value.map_or_else(|| is_result(&done.2), |value| done.2 == value)
        })
}

impl Call {
    /// The opposite of [`Self::source`].
    pub(in crate::programs) fn parse(text: &str) -> Result<Self, String> {
        let workload = test().options.workload;
        let example = || format!("This one is valid: {}", Self::from(workload.change(7)));
        let (name, fields) = text.split_once(' ').unwrap_or((text, "{}"));
        let body = serde_json::from_str(fields).and_then(|mut fields: Map<String, Value>| {
            fields.insert("type".to_owned(), name.into());
            Body::deserialize(Value::Object(fields))
        });
        let body = body.map_err(|error| format!("{error}. {}", example()))?;
        if !body.belongs_to(workload) {
            return Err(format!("{workload} has no such request. {}", example()));
        }
        Ok(body.into())
    }

    /// The text in a scenario.
    pub(in crate::programs) fn source(&self) -> String {
        message::body_text(self.body.fields())
    }

    /// Its fields in a history, as `linearizability` reads them.
    pub(in crate::programs) fn fields(&self, answer: Option<&Answer>) -> Map<String, Value> {
        let mut fields = self.body.fields();
        let mut output = Reply::of::<Value>(answer);
        let (function, key) = (fields.remove("type"), fields.remove("key"));
        let mut value = fields.into_values().next();
        if let Body::Cas { from, to, .. } = self.body {
            value = Some(json!([from, to]));
        } else if let Body::Txn { .. } = self.body {
            value = output.take().or(value);
        }
        let fields = [
            ("f", function),
            ("key", key),
            ("value", value),
            ("output", output),
            ("type", matches!(answer, Some(Answer::Failed(_))).then(|| "fail".into())),
            ("final", self.is_final.then_some(true.into())),
        ];
        fields.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
    }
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

impl fmt::Display for Reply {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&message::shorten(self.0.to_string()))
    }
}
