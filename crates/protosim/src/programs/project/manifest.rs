//! `protosim.toml` as it is written. `docs/programs-guide.md` describes each key.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

use protosim_engine::engine::Span;
use serde::de::value::SeqAccessDeserializer;
use serde::de::{self, IntoDeserializer as _, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use toml::Spanned;

use super::Mistake;

/// A string that may contain placeholders.
pub(super) type Text = Spanned<String>;

/// A key that takes one value or a list.
pub(super) type Several<T> = Option<Spanned<OneOrMany<T>>>;

pub(super) type Table = BTreeMap<Text, Text>;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Manifest {
    pub(super) timeout: Option<Spanned<Span>>,
    pub(super) recovery: Option<Spanned<Span>>,
    pub(super) faults: Option<Vec<FaultKind>>,
    pub(super) boot_faults: Option<bool>,
    #[serde(default)]
    pub(super) forbid: Vec<Text>,
    pub(super) root: Option<Text>,
    #[serde(default)]
    pub(super) path: Vec<Text>,
    #[serde(default)]
    pub(super) visible: Vec<Text>,
    #[serde(default)]
    pub(super) parameters: BTreeMap<String, Spanned<OneOrMany<Word>>>,
    pub(super) seeds_per_boot: Option<Spanned<u32>>,
    #[serde(default)]
    pub(super) environment: Table,
    pub(super) machines: BTreeMap<Text, Kind>,
    pub(super) workload: Option<Spanned<Workload>>,
}

/// A kind of machine.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Kind {
    pub(super) count: Option<Spanned<u8>>,
    #[serde(default)]
    pub(super) after: Vec<Text>,
    #[serde(default)]
    pub(super) environment: Table,
    #[serde(default)]
    pub(super) files: Table,
    pub(super) setup: Several<String>,
    pub(super) run: Spanned<OneOrMany<String>>,
    pub(super) upgrade: Several<String>,
    #[serde(default)]
    pub(super) ready: Ready,
    #[serde(default)]
    pub(super) restart: bool,
    pub(super) leader: Option<Text>,
    pub(super) faults: Option<Spanned<Vec<FaultKind>>>,
    #[serde(default)]
    pub(super) forbid: Vec<Text>,
    pub(super) check: Option<Text>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Ready {
    pub(super) port: Option<OneOrMany<u16>>,
    pub(super) log: Option<Text>,
    pub(super) command: Option<Text>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Workload {
    pub(super) driver: Option<Text>,
    pub(super) client: Option<Text>,
    pub(super) command: Option<Text>,
    pub(super) clients: Option<Spanned<u8>>,
    pub(super) servers: Option<Vec<Text>>,
    pub(super) model: Option<Text>,
    pub(super) isolation: Option<Text>,
    pub(super) operations: Option<Spanned<Vec<Function>>>,
    pub(super) keys: Option<Spanned<u8>>,
    #[serde(default)]
    pub(super) sizes: Vec<Spanned<u32>>,
    #[serde(default)]
    pub(super) commands: Vec<Text>,
    #[serde(default)]
    pub(super) scripts: Table,
    pub(super) durable_after: Several<String>,
    pub(super) requests: Option<Spanned<u32>>,
    pub(super) duration: Option<Spanned<Span>>,
    pub(super) warmup: Option<Spanned<Span>>,
    pub(super) settle: Option<Spanned<Span>>,
    pub(super) give_up: Option<Spanned<Span>>,
    #[serde(default)]
    pub(super) environment: Table,
    #[serde(default)]
    pub(super) files: Table,
    pub(super) setup: Several<String>,
    pub(super) check: Option<Text>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ModelName {
    Register,
    Set,
    Counter,
    Lock,
    Watch,
    ListAppend,
}

/// The field `f` of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Function {
    Read,
    Write,
    Cas,
    Delete,
    Watch,
    Add,
    Acquire,
    Release,
    Txn,
}

/// A group of faults that seeds may draw.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum FaultKind {
    Kill,
    Terminate,
    PowerLoss,
    Upgrade,
    Pause,
    Stall,
    Clock,
    Disk,
    Decay,
    Partition,
    Packets,
}

impl FaultKind {
    pub(super) const ALL: [Self; 11] = [
        Self::Kill,
        Self::Terminate,
        Self::PowerLoss,
        Self::Upgrade,
        Self::Pause,
        Self::Stall,
        Self::Clock,
        Self::Disk,
        Self::Decay,
        Self::Partition,
        Self::Packets,
    ];
}

/// The value of a parameter: a string or an integer.
#[derive(Debug)]
pub(super) struct Word(pub(super) String);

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

pub(super) fn parse(text: &str) -> Result<Manifest, Mistake> {
    toml::from_str(text).map_err(|error| {
        let message = suggestion(error.message()).unwrap_or_else(|| error.message().to_owned());
        Mistake::new(error.span().unwrap_or(0..0), message.replace(" field ", " key "))
    })
}

/// Shortens serde's list of the expected names to the one that is probably meant.
fn suggestion(message: &str) -> Option<String> {
    let (unknown, _) =
        message.split_once(", expected").filter(|_| message.starts_with("unknown"))?;
    let mut names = message.split('`').skip(1).step_by(2);
    let written = names.next()?;
    let (distance, nearest) =
        names.map(|name| (strsim::damerau_levenshtein(written, name), name)).min()?;
    (distance <= 2).then(|| format!("{unknown}: did you mean `{nearest}`?"))
}
