//! The action of a step: a fault, a client's request, or an expectation.
//!
//! In a file, `request` and `expect` stand beside the names of all faults, as if they were variants
//! of one enum. Serde could derive that with `untagged`, but its errors would lose their reason and
//! position. So most of this file implements the serde traits by hand.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{
    DeserializeOwned, Deserializer, EnumAccess, Error, IntoDeserializer as _, VariantAccess,
    Visitor,
};
use serde::{Deserialize, Serialize, Serializer};

use crate::faults::{Fault, Selector};

/// The action of a step. In a file it is an object with one field, the name of the action:
/// `{"crash": {"node": "r0"}}`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action<E> {
    /// Injects a fault.
    Fault(Fault),
    /// Lets a client request an operation.
    Request(Request),
    /// Checks the state of some nodes.
    Expect(E),
}

/// One operation, requested once by each of some clients.
///
/// A client first finishes its earlier requests: its share of the workload, and the requests of
/// earlier steps. A client that is down sends the request after its restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Request {
    /// The clients.
    pub from: Selector,
    /// The operation as traces show it: `put k0 7`, `swap k0 7 for 8`.
    pub operation: String,
}

/// The names of all actions: those of faults, then the others.
const NAMES: [&str; Fault::NAMES.len() + 2] = {
    let mut names = ["request"; Fault::NAMES.len() + 2];
    let mut index = 0;
    while index < Fault::NAMES.len() {
        names[index] = Fault::NAMES[index];
        index += 1;
    }
    names[index + 1] = "expect";
    names
};

impl<E> Action<E> {
    /// The name in scenario files.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Fault(fault) => fault.name(),
            Self::Request(_) => "request",
            Self::Expect(_) => "expect",
        }
    }

    /// The fault, if the action is one.
    #[must_use]
    pub const fn fault(&self) -> Option<&Fault> {
        match self {
            Self::Fault(fault) => Some(fault),
            Self::Request(_) | Self::Expect(_) => None,
        }
    }

    /// The fault, if the action is one, for changes.
    pub const fn fault_mut(&mut self) -> Option<&mut Fault> {
        match self {
            Self::Fault(fault) => Some(fault),
            Self::Request(_) | Self::Expect(_) => None,
        }
    }

    /// Whether a run fails if the step never happens.
    ///
    /// The trigger of a drawn fault may never come. Requests and expectations are written on
    /// purpose.
    #[must_use]
    pub const fn must_happen(&self) -> bool {
        match self {
            Self::Fault(_) => false,
            Self::Request(_) | Self::Expect(_) => true,
        }
    }
}

impl<E> From<Fault> for Action<E> {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

impl fmt::Display for Request {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A group, such as `clients`, takes the plural.
        let asks = if self.from.word().ends_with('s') { "ask" } else { "asks" };
        write!(formatter, "{} {asks} {}", self.from, self.operation)
    }
}

/// Serializes faults like the other actions.
impl<E: Serialize> Serialize for Action<E> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Fault(fault) => fault.serialize(serializer),
            Self::Request(request) => {
                serializer.serialize_newtype_variant("Action", 0, "request", request)
            }
            Self::Expect(expectation) => {
                serializer.serialize_newtype_variant("Action", 1, "expect", expectation)
            }
        }
    }
}

/// Reads the name first and then the content, so that an error is located where it occurs.
impl<'de, E: DeserializeOwned> Deserialize<'de> for Action<E> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_enum("Action", &NAMES, ActionVisitor(PhantomData))
    }
}

struct ActionVisitor<E>(PhantomData<E>);

impl<'de, E: DeserializeOwned> Visitor<'de> for ActionVisitor<E> {
    type Value = Action<E>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a fault, a request or an expectation")
    }

    fn visit_enum<A: EnumAccess<'de>>(self, data: A) -> Result<Action<E>, A::Error> {
        let (Name(name), content) = data.variant::<Name>()?;
        match name {
            "request" => content.newtype_variant().map(Action::Request),
            "expect" => content.newtype_variant().map(Action::Expect),
            fault => Fault::deserialize(Named { name: fault, content }).map(Action::Fault),
        }
    }
}

/// One of [`NAMES`].
struct Name(&'static str);

impl<'de> Deserialize<'de> for Name {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct NameVisitor;
        impl Visitor<'_> for NameVisitor {
            type Value = Name;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("the name of an action")
            }

            fn visit_str<R: Error>(self, text: &str) -> Result<Name, R> {
                let known = NAMES.into_iter().find(|name| *name == text);
                known.map(Name).ok_or_else(|| R::unknown_variant(text, &NAMES))
            }
        }
        deserializer.deserialize_identifier(NameVisitor)
    }
}

/// An enum whose variant name was read already. It replays that name to the derived deserializer
/// of [`Fault`].
struct Named<A> {
    name: &'static str,
    content: A,
}

impl<'de, A: VariantAccess<'de>> Deserializer<'de> for Named<A> {
    type Error = A::Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, A::Error> {
        visitor.visit_enum(self)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}

impl<'de, A: VariantAccess<'de>> EnumAccess<'de> for Named<A> {
    type Error = A::Error;
    type Variant = A;

    fn variant_seed<V: serde::de::DeserializeSeed<'de>>(
        self,
        seed: V,
    ) -> Result<(V::Value, A), A::Error> {
        Ok((seed.deserialize(self.name.into_deserializer())?, self.content))
    }
}
