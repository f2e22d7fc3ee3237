//! The parts of a scenario's JSON Schema that cannot be derived.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::{Value, json};

use super::untyped::{Opaque, SectionTypes, Sections};
use super::{Action, FORMAT, Request};
use crate::engine::{Span, Time};
use crate::faults::Fault;

/// Generates the schema of one section.
pub(super) type SectionSchema = fn(&mut SchemaGenerator) -> Schema;

/// The schemas of the sections that belong to a system.
#[derive(Clone, Copy, Debug)]
pub struct SectionSchemas {
    pub(super) cluster: SectionSchema,
    pub(super) workload: SectionSchema,
    pub(super) budget: SectionSchema,
    pub(super) expectation: SectionSchema,
}

impl SectionSchemas {
    /// Schemas that accept any value.
    pub const ANY: Self = {
        let any = SchemaGenerator::subschema_for::<Value>;
        Self { cluster: any, workload: any, budget: any, expectation: any }
    };

    /// The schemas that the sections of the system `G` have derived.
    #[must_use]
    pub const fn of<G: Sections>() -> Self
    where
        G::Cluster: JsonSchema,
        G::Workload: JsonSchema,
        G::Budget: JsonSchema,
        G::Expectation: JsonSchema,
    {
        Self {
            cluster: SchemaGenerator::subschema_for::<G::Cluster>,
            workload: SchemaGenerator::subschema_for::<G::Workload>,
            budget: SchemaGenerator::subschema_for::<G::Budget>,
            expectation: SchemaGenerator::subschema_for::<G::Expectation>,
        }
    }
}

impl<T: ?Sized + 'static> JsonSchema for Opaque<T> {
    fn schema_name() -> Cow<'static, str> {
        "Section".into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        (SectionTypes::current().behind::<T>().schema)(generator)
    }
}

/// The schema of `format`, which accepts only the current version.
pub(super) fn of_format(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "description": "The version of the format.", "const": FORMAT })
}

/// The schema of a fault, extended by the other actions.
impl<E: JsonSchema> JsonSchema for Action<E> {
    fn schema_name() -> Cow<'static, str> {
        "Action".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let mut schema = Fault::json_schema(generator);
        let others = [
            ("request", generator.subschema_for::<Request>()),
            ("expect", generator.subschema_for::<E>()),
        ];
        let variants = schema.get_mut("oneOf").and_then(Value::as_array_mut);
        let variants = variants.expect("a fault is one of several");
        for (name, content) in others {
            variants.push(json!({
                "type": "object",
                "properties": { name: content },
                "required": [name],
                "additionalProperties": false,
            }));
        }
        let description = "What a step does: an object with one field, the name of what is done.";
        schema.insert("description".to_owned(), description.into());
        schema
    }
}

impl JsonSchema for Span {
    fn schema_name() -> Cow<'static, str> {
        "Span".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "A length of time: a number and a unit, such as 250ms, 1.25s or 15m.",
            "type": "string",
            "pattern": "^[0-9]+([.][0-9]+)?(ns|us|ms|s|m|h)$",
        })
    }
}

/// A span since the start of the run.
impl JsonSchema for Time {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Time".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        generator.subschema_for::<Span>()
    }
}
