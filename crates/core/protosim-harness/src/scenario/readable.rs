//! Writes a scenario for people: one step on a line, and no field that has its default value.
//!
//! The command `scenario format` rewrites files with this. It starts from the complete JSON, and
//! drops each field without which the text still parses to the same scenario.

use std::collections::BTreeMap;

use protosim_engine::scenario::{FORMAT, Scenario};
use protosim_engine::system::System;
use serde_json::value::RawValue;

use crate::scenario::file;

/// The fields that are written even if they have their default value.
const ALWAYS_WRITTEN: [&str; 3] = ["format", "seed", "expect"];

/// A list of this many characters gets one line for each item.
const LONG_LIST: usize = 80;

/// The text of a scenario without its default values. Parsing it returns an equal scenario.
///
/// Only the system under test knows the defaults of its sections. So each field is left out on
/// trial, which parses the scenario once for each field.
#[must_use]
pub fn text_of(scenario: &Scenario, system: &System) -> String {
    let mut document = Json::parse(&file::text_of(scenario));
    let is_equal =
        |document: &Json| file::parse(&document.line(), system).is_ok_and(|read| read == *scenario);
    prune(&mut document, &mut Vec::new(), &is_equal);
    for steps in document.children.iter_mut().filter(|field| field.is_steps()) {
        steps.children.iter_mut().for_each(|step| prune_step(step, system));
    }
    document.page()
}

/// Prunes a step in a scenario of its own, so that the cost does not grow with the other steps.
fn prune_step(step: &mut Json, system: &System) {
    let read = |step: &Json| {
        let text = format!(r#"{{"format": {FORMAT}, "steps": [{}]}}"#, step.line());
        file::deserialize(&text, system).ok()
    };
    let original = read(step);
    // The path leads below a list, so that no field counts as one of the document.
    let mut list = Json { name: None, shape: Shape::Array, children: vec![step.clone()] };
    prune(&mut list, &mut vec![0], &|list| {
        original.is_some() && read(&list.children[0]) == original
    });
    *step = list.children.swap_remove(0);
}

/// Removes each field below `path` without which the document still `is_equal`. The path has the
/// index of a child at each level.
fn prune(document: &mut Json, path: &mut Vec<usize>, is_equal: &dyn Fn(&Json) -> bool) {
    // Backwards, so that a removal does not shift the children that are still to come.
    for index in (0..document.children_at(path).len()).rev() {
        let child = document.children_at(path).remove(index);
        let is_optional =
            |name: &String| !(path.is_empty() && ALWAYS_WRITTEN.contains(&name.as_str()));
        if child.name.as_ref().is_some_and(is_optional) && is_equal(document) {
            continue;
        }
        let is_pruned_later = path.is_empty() && child.is_steps();
        document.children_at(path).insert(index, child);
        if !is_pruned_later {
            path.push(index);
            prune(document, path, is_equal);
            path.pop();
        }
    }
}

/// A JSON value that keeps the order of its fields, unlike [`serde_json::Value`].
#[derive(Clone)]
struct Json {
    /// The name of the field, if the parent is an object.
    name: Option<String>,
    shape: Shape,
    children: Vec<Self>,
}

#[derive(Clone)]
enum Shape {
    Scalar(String),
    Array,
    Object,
}

impl Json {
    fn parse(text: &str) -> Self {
        let (shape, children) = if let Ok(items) = serde_json::from_str::<Vec<&RawValue>>(text) {
            (Shape::Array, items.iter().map(|item| Self::parse(item.get())).collect())
        } else if let Ok(fields) = serde_json::from_str::<BTreeMap<String, &RawValue>>(text) {
            // Raw values are slices of the text, so their addresses give their order.
            let mut fields: Vec<_> = fields.into_iter().collect();
            fields.sort_by_key(|(_, value)| value.get().as_ptr());
            let field = |(name, value): (String, &RawValue)| Self {
                name: Some(name),
                ..Self::parse(value.get())
            };
            (Shape::Object, fields.into_iter().map(field).collect())
        } else {
            (Shape::Scalar(text.to_owned()), Vec::new())
        };
        Self { name: None, shape, children }
    }

    fn is_steps(&self) -> bool {
        self.name.as_deref() == Some("steps")
    }

    fn children_at(&mut self, path: &[usize]) -> &mut Vec<Self> {
        path.iter().fold(&mut self.children, |children, index| &mut children[*index].children)
    }

    /// `"name": ` for a field, and nothing for an item of a list.
    fn label(&self) -> String {
        self.name
            .as_deref()
            .map_or_else(String::new, |name| format!("{}: ", serde_json::json!(name)))
    }

    fn joined(&self, separator: &str, text_of: fn(&Self) -> String) -> String {
        self.children.iter().map(text_of).collect::<Vec<_>>().join(separator)
    }

    /// The value on a single line.
    fn line(&self) -> String {
        let label = self.label();
        let inside = self.joined(", ", Self::line);
        match &self.shape {
            Shape::Scalar(text) => label + text,
            Shape::Array => format!("{label}[{inside}]"),
            Shape::Object if inside.is_empty() => label + "{}",
            Shape::Object => format!("{label}{{ {inside} }}"),
        }
    }

    /// A line for each field of the document, and for each item of its long lists.
    fn page(&self) -> String {
        let field = |field: &Self| {
            let line = field.line();
            if !matches!(field.shape, Shape::Array) || line.len() < LONG_LIST {
                return line;
            }
            format!("{}[\n    {}\n  ]", field.label(), field.joined(",\n    ", Self::line))
        };
        format!("{{\n  {}\n}}\n", self.joined(",\n  ", field))
    }
}
