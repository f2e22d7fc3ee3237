//! `protosim.toml` as it is written. `docs/programs-guide.md` describes each key.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::marker::PhantomData;
use std::ops::{Deref, DerefMut, RangeInclusive};

use protosim_engine::engine::Span;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::SeqAccessDeserializer;
use serde::de::{self, IntoDeserializer as _, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::container::Definition;
use super::placeholders::{self, Values};
use crate::config::{ConfigError, FaultKind};
use crate::workload::Delivery;

/// A string that may contain placeholders.
pub(super) type Text = Spanned<String>;

/// A key that takes one value or a list.
pub(super) type Several<T> = Option<Spanned<OneOrMany<T>>>;

pub(super) type Table = BTreeMap<Text, Text>;

/// A cluster of programs, and how to test it.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(title = "protosim.toml")]
pub(super) struct Manifest {
    /// How long the system takes to notice a failure. The lengths of faults and runs scale with it.
    pub(super) timeout: Option<Spanned<Span>>,
    /// How long the system may take to become ready or to answer, without faults.
    pub(super) recovery: Option<Spanned<Span>>,
    /// The kinds of faults to inject. Defaults to all.
    pub(super) faults: Option<Vec<FaultKind>>,
    /// The code that faults strike most: functions such as `wal.*`, sources such as `log.rs:10-20`,
    /// or the changes since a commit, such as `since:main`.
    #[serde(default)]
    pub(super) focus: Vec<Text>,
    /// Whether seeds may stop servers during their very first start. Defaults to true.
    pub(super) boot_faults: Option<bool>,
    /// Whether seeds may split TCP segments, so that a read returns a part of a write.
    #[serde(default)]
    pub(super) split_segments: bool,
    /// Whether seeds may shift the wall clock of one server by up to a day.
    #[serde(default)]
    pub(super) wrong_clocks: bool,
    /// Regular expressions that no program may log.
    #[serde(default)]
    pub(super) forbid: Vec<Text>,
    /// A Compose file, or several that override the first. Each service becomes a kind of machine.
    pub(super) compose: Several<String>,
    /// The profiles of that file to activate.
    #[serde(default)]
    pub(super) profiles: Vec<Text>,
    /// Directories of programs, which are searched first. One `*` selects the highest version.
    #[serde(default)]
    pub(super) path: Vec<Text>,
    /// Additional host directories that machines can read.
    #[serde(default)]
    pub(super) visible: Vec<Text>,
    /// Values for placeholders such as `{name}`. Each seed picks one value of a list.
    #[serde(default)]
    pub(super) parameters: BTreeMap<String, Spanned<OneOrMany<Word>>>,
    /// How many consecutive seeds share the values of the parameters.
    pub(super) seeds_per_boot: Option<Spanned<u32>>,
    /// The percentage of seeds that inject faults during the first start. Defaults to 2.5.
    pub(super) boot_percent: Option<Spanned<u32>>,
    /// Environment variables of all programs.
    #[serde(default)]
    pub(super) environment: Table,
    /// The kinds of machines, by their names. The table of a Compose service adds to it.
    #[serde(default)]
    pub(super) machines: BTreeMap<Text, Kind>,
    /// With this table, machines find each other by DNS, and seeds draw its faults.
    pub(super) dns: Option<Dns>,
    /// What clients do, and how their results are judged.
    pub(super) workload: Option<Spanned<Workload>>,
    /// Commands that print what is wrong, by their names.
    #[serde(default)]
    pub(super) checks: BTreeMap<String, Check>,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Dns {
    /// The time to live of all answers, in whole seconds. Defaults to 1s.
    pub(super) ttl: Option<Spanned<Span>>,
    /// Names that can move, each with the kinds or machines that can serve it.
    #[serde(default)]
    pub(super) names: BTreeMap<Text, Vec<Text>>,
}

/// A kind of machine.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Kind {
    /// A container image: a name, `oci:DIRECTORY`, `oci-archive:FILE` or `docker-archive:FILE`.
    pub(super) image: Option<Text>,
    #[serde(skip)]
    pub(super) container: Option<Definition>,
    /// The number of machines, which are then called `NAME-0`, `NAME-1` and so on.
    pub(super) count: Option<Spanned<u8>>,
    /// Other host names of the machine.
    #[serde(default)]
    pub(super) aliases: Vec<Text>,
    /// Whether it is a dependency that goes away and comes back, but always keeps its data.
    #[serde(default)]
    pub(super) trusted: bool,
    /// Replaces `run` by a stand-in for an HTTP API, such as that of a payment provider.
    pub(super) stand_in: Option<Spanned<StandIn>>,
    /// Kinds or machines that must be ready before it first starts.
    #[serde(default)]
    pub(super) after: Vec<Text>,
    /// Additional environment variables of its programs.
    #[serde(default)]
    pub(super) environment: Table,
    /// Paths below `/data`, and their contents.
    #[serde(default)]
    pub(super) files: Table,
    /// Commands that run once, in order, before `run`. Their files are durable.
    pub(super) setup: Several<String>,
    /// The command of the server, or several that run together. A one-shot step has only `setup`.
    pub(super) run: Several<String>,
    /// The commands that replace `run` in a rolling upgrade.
    pub(super) upgrade: Several<String>,
    /// Whether machines may return from `upgrade` to `run`.
    pub(super) rollback: Option<Spanned<bool>>,
    /// How long the programs have between `SIGTERM` and `SIGKILL`.
    pub(super) grace: Option<Spanned<Span>>,
    /// Whether a deploy starts the new programs while the old ones still finish their work.
    pub(super) overlap: Option<Spanned<bool>>,
    /// How to know that the machine is ready. All conditions must hold.
    #[serde(default)]
    pub(super) ready: Ready,
    /// Whether a program may exit, abort or panic. It starts again after `timeout`.
    #[serde(default)]
    pub(super) restart: bool,
    /// Whether the crash of a child process is left to its parent, instead of failing the run.
    #[serde(default)]
    pub(super) children_may_crash: bool,
    /// A regular expression that a machine logs when it becomes the leader.
    pub(super) leader: Option<Text>,
    /// The kinds of faults of these machines, except `partition`, `packets` and `dns`.
    pub(super) faults: Option<Spanned<Vec<FaultKind>>>,
    /// Additional regular expressions that its programs must not log.
    #[serde(default)]
    pub(super) forbid: Vec<Text>,
    /// With `templates`: a command that makes a durable backup while the programs run.
    pub(super) backup: Option<Text>,
    /// A command that replaces their data by that backup while they are stopped.
    pub(super) restore: Option<Text>,
    /// A command that must succeed on each of these machines at the end of a run.
    pub(super) check: Option<Text>,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct StandIn {
    /// Its TCP port. Defaults to 80.
    port: Option<u16>,
    /// The body of each reply. Defaults to `{}`.
    pub(super) reply: Option<Text>,
    /// The name of a header. Of the calls with an equal value of it, only the first one acts.
    #[serde(default)]
    pub(super) idempotency: String,
}

impl StandIn {
    pub(super) fn port(&self) -> u16 {
        self.port.unwrap_or(80)
    }
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Check {
    /// It passes if it prints nothing and exits with 0. `{history}` is the file of the history.
    pub(super) command: Text,
    /// When it must pass.
    #[serde(default)]
    pub(super) holds: When,
    /// How long after the end of a run it may still fail.
    pub(super) within: Option<Spanned<Span>>,
    /// The kind or the machine on which it runs. Defaults to the first client.
    pub(super) on: Option<Text>,
}

#[derive(Clone, Copy, Debug, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(super) enum When {
    /// At any moment of a run.
    Always,
    /// When the run has ended.
    #[default]
    AtEnd,
}

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Ready {
    /// TCP ports on which something listens.
    pub(super) port: Option<OneOrMany<u16>>,
    /// A regular expression that a program has logged since its start.
    pub(super) log: Option<Text>,
    /// A command that succeeds.
    pub(super) command: Option<Text>,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Workload {
    /// A built-in client, such as `redis`, `postgres`, `etcd`, `sqlite`, `http` or `lines`.
    pub(super) driver: Option<Text>,
    /// Your client: it reads operations as lines of JSON, and writes their outcomes.
    pub(super) client: Option<Text>,
    /// The command of a test suite. It runs in a copy of this directory, and reports in JUnit XML.
    pub(super) suite: Option<Text>,
    /// The Compose service in whose image the suite runs. Without `suite`, that is its own command.
    pub(super) service: Option<Text>,
    #[serde(skip)]
    pub(super) container: Option<Definition>,
    /// A command that is the workload. It must exit with 0.
    pub(super) command: Option<Text>,
    /// A command that submits the job `{id}`. It exits with 0 if the job was accepted.
    pub(super) submit: Option<Text>,
    /// A command that prints the ID of each finished job, once for each time that it was done.
    pub(super) done: Option<Text>,
    /// A command that prints the ID of each job that the application has given up.
    pub(super) failed: Option<Text>,
    /// A command that prints the state of the job `{id}`, for the report of a failure.
    pub(super) state: Option<Text>,
    /// How often an accepted job must be done. Defaults to `exactly-once`.
    pub(super) expect: Option<Spanned<Delivery>>,
    /// How long jobs or a suite may take after the faults have stopped. Defaults to 5m.
    pub(super) within: Option<Spanned<Span>>,
    /// The kinds or machines that must each be able to do a job alone. Defaults to `worker`.
    pub(super) workers: Option<Spanned<Vec<Text>>>,
    /// Groups of commands with choices such as `{a|b}`, one on each line. `{id}` names the objects
    /// of a sequence. Without a `driver` or a `client`, they are commands for the shell.
    #[serde(default)]
    pub(super) templates: Table,
    /// Choices that several templates share, such as `v = "1|2|x"` for `{v}`.
    #[serde(default)]
    pub(super) domains: Table,
    /// Commands that read the state, by name. One with `{id}` runs for each sequence.
    #[serde(default)]
    pub(super) dump: Table,
    /// Regular expressions for the paths in a dump that may differ.
    #[serde(default)]
    pub(super) mask: Vec<Text>,
    /// The maximum number of sequences in a run. Defaults to 100, and to 5 for the shell.
    pub(super) sequences: Option<Spanned<u16>>,
    /// The number of client machines.
    pub(super) clients: Option<Spanned<u8>>,
    /// The kinds or machines to which clients send requests.
    pub(super) servers: Option<Spanned<Vec<Text>>>,
    /// The model of the operations, such as `register`, `set`, `counter` or `list-append`.
    pub(super) model: Option<Text>,
    /// The level that transactions must have, such as `serializable` or `snapshot-isolation`.
    pub(super) isolation: Option<Text>,
    /// The operations to draw. Repeat one to make it more frequent.
    pub(super) operations: Option<Spanned<Vec<String>>>,
    /// The number of registers or lists.
    pub(super) keys: Option<Spanned<u8>>,
    /// Sizes of values, in bytes.
    #[serde(default)]
    pub(super) sizes: Vec<Spanned<u32>>,
    /// Administrative commands, which the client sends among its requests.
    #[serde(default)]
    pub(super) commands: Vec<Text>,
    /// Administrative scripts, by name.
    #[serde(default)]
    pub(super) scripts: Table,
    /// For `set` and `templates`: an age, and the commands or scripts that make writes durable.
    pub(super) durable_after: Several<String>,
    /// The maximum number of requests in a run.
    pub(super) requests: Option<Spanned<u32>>,
    /// The maximum length of the phase with faults.
    pub(super) duration: Option<Spanned<Span>>,
    /// How long the ready cluster runs before the snapshot.
    pub(super) warmup: Option<Spanned<Span>>,
    /// How long replicas get to converge before the final reads and checks.
    pub(super) settle: Option<Spanned<Span>>,
    /// How long a client may take to answer before it is restarted.
    pub(super) give_up: Option<Spanned<Span>>,
    /// Whether the crash of a child process is left to its parent, instead of failing the run.
    /// Defaults to true, except with `templates`.
    pub(super) children_may_crash: Option<bool>,
    /// Additional environment variables of the clients.
    #[serde(default)]
    pub(super) environment: Table,
    /// Paths below `/data` of each client, and their contents.
    #[serde(default)]
    pub(super) files: Table,
    /// Commands that run once on the first client, when all servers are ready.
    pub(super) setup: Several<String>,
    /// A command that must succeed on the first client at the end of a run.
    pub(super) check: Option<Text>,
}

/// A value with its place in the file. That of `toml` has no schema.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(transparent)]
pub(super) struct Spanned<T>(toml::Spanned<T>);

impl<T> Spanned<T> {
    /// A value that the file only implies, with the place of its cause.
    pub(super) fn new(span: std::ops::Range<usize>, value: T) -> Self {
        Self(toml::Spanned::new(span, value))
    }

    /// Gives an error the place of this value.
    pub(super) fn locate<V>(
        &self,
        result: Result<V, impl Into<ConfigError>>,
    ) -> Result<V, ConfigError> {
        result.map_err(|error| error.into().at(self.span()))
    }

    pub(super) fn refuse<V>(&self, error: impl Into<ConfigError>) -> Result<V, ConfigError> {
        self.locate(Err(error))
    }
}

impl Text {
    /// The text with the values of its placeholders.
    pub(super) fn fill(&self, values: &Values) -> Result<String, ConfigError> {
        self.locate(placeholders::fill(self.get_ref(), values))
    }
}

/// The value of an optional key with a limited range.
pub(super) fn within<T: Copy + Display + Ord>(
    value: Option<&Spanned<T>>,
    range: RangeInclusive<T>,
    default: T,
) -> Result<T, ConfigError> {
    match value {
        Some(value) if !range.contains(value.get_ref()) => {
            value.refuse(format!("expected {} to {}", range.start(), range.end()))
        }
        Some(value) => Ok(*value.get_ref()),
        None => Ok(default),
    }
}

/// Refuses a key that the file has, although it would change nothing. `reason` says why.
pub(super) fn without_effect<T>(
    key: &str,
    value: Option<&Spanned<T>>,
    reason: &str,
) -> Result<(), ConfigError> {
    let error = || ConfigError::new(format!("`{key}` has no effect: {reason}")).hint("remove it");
    value.map_or(Ok(()), |value| value.refuse(error()))
}

impl<T> Deref for Spanned<T> {
    type Target = toml::Spanned<T>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<T> DerefMut for Spanned<T> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}

impl<T: JsonSchema> JsonSchema for Spanned<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        std::any::type_name::<Self>().into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        generator.subschema_for::<T>()
    }
}

/// The value of a parameter: a string or an integer.
#[derive(Debug)]
pub(super) struct Word(pub(super) String);

impl JsonSchema for Word {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        std::any::type_name::<Self>().into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": ["string", "integer"] })
    }
}

impl<'de> Deserialize<'de> for Word {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged, expecting = "expected a string or an integer")]
        enum Written {
            Text(String),
            Number(i64),
        }
        Ok(Self(match Written::deserialize(deserializer)? {
            Written::Text(text) => text,
            Written::Number(number) => number.to_string(),
        }))
    }
}

#[derive(Debug)]
pub(super) struct OneOrMany<T>(pub(super) Vec<T>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for OneOrMany<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(OneOrManyVisitor(PhantomData)).map(Self)
    }
}

impl<T: JsonSchema> JsonSchema for OneOrMany<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        std::any::type_name::<Self>().into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let one = generator.subschema_for::<T>();
        json_schema!({ "anyOf": [one, { "type": "array", "items": one }] })
    }
}

struct OneOrManyVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for OneOrManyVisitor<T> {
    type Value = Vec<T>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("one value or a list of values")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Vec<T>, E> {
        T::deserialize(text.into_deserializer()).map(|one| vec![one])
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<Vec<T>, E> {
        T::deserialize(number.into_deserializer()).map(|one| vec![one])
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Vec<T>, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(items))
    }
}

/// The JSON Schema of the file, in the draft that editors for TOML understand.
#[must_use]
pub fn schema() -> String {
    let generator = schemars::generate::SchemaSettings::draft07().into_generator();
    format!("{:#}\n", generator.into_root_schema_for::<Manifest>().as_value())
}

pub(super) fn parse(text: &str) -> Result<Manifest, ConfigError> {
    toml::from_str(text).map_err(|error| {
        let message = error.message().replace(" field ", " key ");
        suggestion(&message).unwrap_or_else(|| message.into()).at(error.span().unwrap_or(0..0))
    })
}

/// Shortens serde's list of the expected names to the one that is probably meant.
fn suggestion(message: &str) -> Option<ConfigError> {
    let (unknown, _) =
        message.split_once(", expected").filter(|_| message.starts_with("unknown"))?;
    let mut names = message.split('`').skip(1).step_by(2);
    let written = names.next()?;
    let (distance, nearest) =
        names.map(|name| (strsim::damerau_levenshtein(written, name), name)).min()?;
    (distance <= 2).then(|| ConfigError::new(unknown).hint(format!("did you mean `{nearest}`?")))
}
