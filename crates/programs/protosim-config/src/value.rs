//! The types of values in `protosim.toml`. They keep their source spans, so that an error which is
//! found after parsing can still point at its line.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::marker::PhantomData;
use std::ops::{Deref, DerefMut, RangeInclusive};

use protosim_cluster::config::{InitSystem, Restart};
use protosim_diagnostic::Diagnostic;
use protosim_engine::engine::Span;
use regex::Regex;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::SeqAccessDeserializer;
use serde::de::{self, IntoDeserializer as _, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::placeholders::{self, Values};

/// The result of reading a part of the file.
pub type Result<T, E = Diagnostic> = std::result::Result<T, E>;

/// The range of all durations in the file.
const DURATIONS: RangeInclusive<Span> = Span::from_ms(1)..=Span::from_secs(86_400);

/// A string that may contain placeholders.
pub type Text = Spanned<String>;

/// A key that takes one value or a list.
pub type Several<T> = Option<Spanned<OneOrMany<T>>>;

/// A table of strings.
pub type Table = BTreeMap<Text, Text>;

/// A value with its source span. This wraps the type of `toml`, which has no schema.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(transparent)]
pub struct Spanned<T>(toml::Spanned<T>);

impl<T> Spanned<T> {
    /// A value that the file only implies, with the span of its cause.
    pub fn new(span: std::ops::Range<usize>, value: T) -> Self {
        Self(toml::Spanned::new(span, value))
    }

    /// Points an error at this value.
    pub fn locate<V>(&self, result: Result<V, impl Into<Diagnostic>>) -> Result<V, Diagnostic> {
        result.map_err(|error| error.into().at(self.span()))
    }

    /// Fails with an error that points at this value.
    pub fn refuse<V>(&self, error: impl Into<Diagnostic>) -> Result<V, Diagnostic> {
        self.locate(Err(error))
    }
}

impl Text {
    /// The text with the values of its placeholders.
    pub fn fill(&self, values: &Values) -> Result<String, Diagnostic> {
        self.locate(placeholders::fill(self.get_ref(), values))
    }

    /// Fills in the placeholders, and compiles the result as a regular expression.
    pub fn pattern(&self, values: &Values) -> Result<Regex> {
        Regex::new(&self.fill(values)?).or_else(|error| {
            // The library draws the pattern above its reason, but our error shows the whole line.
            let error = error.to_string();
            let reason = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
            self.refuse(format!("invalid regular expression: {reason}"))
        })
    }
}

/// The value of an optional key that holds a duration.
pub fn duration(value: Option<&Spanned<Span>>, default: Span) -> Result<Span> {
    within(value, DURATIONS, default)
}

/// The value of an optional key with a limited range.
pub fn within<T: Copy + Display + Ord>(
    value: Option<&Spanned<T>>,
    range: RangeInclusive<T>,
    default: T,
) -> Result<T, Diagnostic> {
    match value {
        Some(value) if !range.contains(value.get_ref()) => {
            value.refuse(format!("expected {} to {}", range.start(), range.end()))
        }
        Some(value) => Ok(*value.get_ref()),
        None => Ok(default),
    }
}

/// Refuses a key that the file has, although it would change nothing. `reason` says why.
pub fn without_effect<T>(
    key: &str,
    value: Option<&Spanned<T>>,
    reason: &str,
) -> Result<(), Diagnostic> {
    let Some(value) = value else { return Ok(()) };
    value.refuse(Diagnostic::new(format!("`{key}` has no effect: {reason}")).hint("remove it"))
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
pub(crate) struct Word(pub(crate) String);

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

/// The value of the key `restart`: a boolean, or the name of a policy.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RestartKey {
    pub(crate) policy: Restart,
    pub(crate) init_system: Option<InitSystem>,
}

impl JsonSchema for RestartKey {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        std::any::type_name::<Self>().into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let names = ["on-failure", "systemd", "supervisord"];
        json_schema!({ "anyOf": [{ "type": "boolean" }, { "type": "string", "enum": names }] })
    }
}

impl<'de> Deserialize<'de> for RestartKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(rename_all = "kebab-case")]
        enum Policy {
            OnFailure,
            Systemd,
            Supervisord,
        }
        #[derive(Deserialize)]
        #[serde(
            untagged,
            expecting = "expected true, false, \"on-failure\", \"systemd\" or \"supervisord\""
        )]
        enum Written {
            Flag(bool),
            Named(Policy),
        }
        let on_failure = Restart::OnFailure(u32::MAX);
        let (policy, init_system) = match Written::deserialize(deserializer)? {
            Written::Flag(false) => (Restart::Never, None),
            Written::Flag(true) => (Restart::Always, None),
            Written::Named(Policy::OnFailure) => (on_failure, None),
            Written::Named(Policy::Systemd) => (on_failure, Some(InitSystem::Systemd)),
            Written::Named(Policy::Supervisord) => (on_failure, Some(InitSystem::Supervisord)),
        };
        Ok(Self { policy, init_system })
    }
}

/// A list that may be written as its only item.
#[derive(Debug)]
pub struct OneOrMany<T>(pub Vec<T>);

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
