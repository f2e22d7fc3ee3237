//! The JSON Schema of scenario files. It is generated from the types and completed with the names
//! that only the system knows.
//!
//! `schema scenario` prints it, so that editors can complete and check handwritten files. In the
//! types, nodes, message kinds and disk zones are plain strings. This file patches their valid
//! values into the derived schema.

use protosim_engine::engine::{Kinds, Seed};
use protosim_engine::names::NodeNames;
use protosim_engine::scenario::{Overrides, Scenario};
use protosim_engine::system::System;
use schemars::{SchemaGenerator, generate::SchemaSettings};
use serde_json::{Map, Value, json};

/// The schema of a system's scenarios.
///
/// It accepts some files that the parser refuses, because it does not check that nodes exist or
/// that the time of a step can come.
#[must_use]
pub fn schema(system: &System) -> Value {
    let generator = SchemaGenerator::new(SchemaSettings::draft2020_12());
    let schema = system.section_types.during(|| generator.into_root_schema_for::<Scenario>());
    let mut schema = schema.to_value();
    insert_names(&mut schema, system);
    remove_links(&mut schema);
    schema
}

/// Replaces plain strings by the names of the system.
fn insert_names(schema: &mut Value, system: &System) {
    let kinds = system.names().kinds;
    // Only a scenario knows the names of the nodes.
    let names = system.draw(Seed::new(0), &Overrides::default()).names();
    let has_aliases = !names.aliases.is_empty();
    let definitions = schema["$defs"].as_object_mut().expect("a schema has definitions");
    definitions.insert("Selector".to_owned(), selector(names));
    definitions.insert("Trigger".to_owned(), trigger(system));

    // The names of generic types may have a suffix.
    let step = definitions.iter_mut().find(|(name, _)| name.starts_with("Step"));
    let (_, step) = step.expect("a scenario has steps");
    require_one_gate(step);

    let packet_fault = &mut definitions["NamedPacketFault"]["properties"];
    packet_fault["kind"] = json!({ "enum": kinds.messages });
    for end in ["from", "to"] {
        let pattern = if has_aliases { ".".to_owned() } else { format!("^{NUMBERED}$") };
        packet_fault[end] =
            json!({ "description": "A single node.", "type": "string", "pattern": pattern });
    }

    // In an expectation with `commits`, the keys of that map are selectors.
    let commits = definitions.get_mut("Expectation").map(|one| &mut one["properties"]["commits"]);
    if let Some(commits) = commits.filter(|commits| commits.is_object()) {
        commits["propertyNames"] = json!({ "$ref": "#/$defs/Selector" });
    }

    let variants =
        definitions["Action"]["oneOf"].as_array_mut().expect("an action has several variants");
    for variant in variants {
        let contents = variant["properties"].as_object_mut().into_iter().flat_map(Map::values_mut);
        for content in contents {
            if let Some(fields) = content.get_mut("properties").and_then(Value::as_object_mut) {
                insert_kinds(fields, kinds);
            }
        }
    }
}

/// Restricts the `fields` of a fault to the system's zones and message kinds.
fn insert_kinds(fields: &mut Map<String, Value>, kinds: Kinds) {
    if let Some(zone) = fields.get_mut("zone") {
        *zone = json!({ "enum": kinds.zones });
    }
    if let Some(kind) = fields.get_mut("kind") {
        *kind = json!({ "enum": kinds.messages });
    }
    if let Some(list) = fields.get_mut("kinds") {
        list["items"] = json!({ "enum": kinds.messages });
    }
}

/// A server (0 to 31) or a client by number, as [`protosim_engine::names::NodeNames`] parses it.
const NUMBERED: &str = "(r0*([12]?[0-9]|3[01])|c0*[0-9]{1,2})";

/// The schema of a word that names nodes.
fn selector(NodeNames { roles, aliases, .. }: NodeNames) -> Value {
    let roles: Vec<&str> =
        roles.iter().chain(aliases.iter().map(|(_, alias)| alias)).copied().collect();
    let escape = if aliases.is_empty() { "" } else { "@?" };
    let words = "replicas?|clients?|subject|peer|all";
    // Any node by its index, from 0 to 127.
    let number = "n0*([0-9]|[1-9][0-9]|1[01][0-9]|12[0-7])";
    let known = ["r0", "c0", "replicas", "clients", "all", "subject"];
    let known: Vec<&str> = known.iter().chain(&roles).copied().collect();
    json!({
        "description": format!("Nodes by role or by number: {}. The prefix `busy-` selects those of them that are at work.", known.join(", ")),
        "type": "string",
        "pattern": format!("^{escape}(busy-)?({}|{words}|{NUMBERED}|{number})$", roles.join("|")),
    })
}

/// The events that a step can wait for. The allowed kinds and fields depend on the event.
fn trigger(system: &System) -> Value {
    let kinds = system.names().kinds;
    let kinds_with = |has_identity: bool| -> Vec<&str> {
        let numbered = (0..).zip(kinds.events);
        numbered
            .filter(|(number, _)| (system.event_subject)(*number).is_some() == has_identity)
            .map(|(_, kind)| *kind)
            .collect()
    };
    let numbered = kinds_with(true);
    let others = kinds_with(false);

    let packet = "A packet of this kind. `node` is its sender when it is sent and its receiver when it is delivered, `peer` the other end, and `identity` its operation, view or session.";
    let mut events = vec![
        event(packet, &["sent", "delivered"], Some(kinds.messages), &["peer", "identity"]),
        event(
            "A write to this zone of a disk.",
            &["write-started", "write-ended"],
            Some(kinds.zones),
            &[],
        ),
        event("A node starts or crashes.", &["booted", "crashed"], None, &[]),
    ];
    if !numbered.is_empty() {
        let text = "An event of a node. `identity` is its operation, view or session.";
        events.push(event(text, &["event"], Some(&numbered), &["identity"]));
    }
    if !others.is_empty() {
        events.push(event("An event of a node.", &["event"], Some(&others), &["text"]));
    }
    json!({ "description": "An event that starts or ends a step.", "oneOf": events })
}

/// The schema of triggers whose `moment` is one of `names`. Of the optional fields `text`, `peer`
/// and `identity`, they allow those in `further`.
fn event(text: &str, names: &[&str], kinds: Option<&[&str]>, further: &[&str]) -> Value {
    let selector = json!({ "anyOf": [{ "$ref": "#/$defs/Selector" }, { "type": "null" }] });
    let number = json!({ "type": ["integer", "null"], "minimum": 0, "maximum": u64::MAX });
    let words = json!({ "type": ["string", "null"] });
    let nothing = json!({ "type": "null" });
    let optional = |field: &str, schema: &Value| {
        if further.contains(&field) { schema.clone() } else { nothing.clone() }
    };
    let nth = json!({
        "description": "Which occurrence to wait for, starting at 1.",
        "type": "integer",
        "minimum": 1,
        "maximum": u32::MAX,
        "default": 1,
    });
    let kind = kinds.map_or_else(|| nothing.clone(), |kinds| json!({ "enum": kinds }));
    let required = if kinds.is_some() { vec!["moment", "kind"] } else { vec!["moment"] };
    json!({
        "description": text,
        "type": "object",
        "properties": {
            "moment": { "enum": names },
            "kind": kind,
            "text": optional("text", &words),
            "node": selector,
            "peer": optional("peer", &selector),
            "identity": optional("identity", &number),
            "nth": nth,
        },
        "required": required,
        "additionalProperties": false,
    })
}

/// A step needs a start, and at most one of `at`, `after` and `settled`.
fn require_one_gate(step: &mut Value) {
    let needs = |field: &str| json!({ "required": [field] });
    let both = |one: &str, other: &str| json!({ "not": { "required": [one, other] } });
    step["anyOf"] = ["at", "after", "settled", "on"].map(needs).into_iter().collect();
    step["allOf"] = json!([both("at", "after"), both("at", "settled"), both("after", "settled"),]);
}

/// Removes the brackets of rustdoc links from descriptions.
fn remove_links(schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            if let Some(Value::String(text)) = fields.get_mut("description") {
                *text = text.replace("[`", "`").replace("`]", "`").replace('\n', " ");
            }
            fields.values_mut().for_each(remove_links);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_links),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
