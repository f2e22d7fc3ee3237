//! Joins the files of a Compose project into one YAML tree: overrides, `extends` and `include`.
//!
//! All three use the rules of [`merge`]. Many keys can be written as a string, a list or a mapping,
//! so each service is first converted to a *canonical* form with one representation for each key.

use std::path::{Path, PathBuf};

use super::variables::{self, Variables};
use super::yaml::{self, Map, Node, Value};
use crate::Result;

/// A longer chain of `extends` or `include` is taken for a cycle.
const DEPTH_MAX: u32 = 16;

/// The lists that an override replaces. It extends all others.
const REPLACED: [&str; 3] = ["command", "entrypoint", "test"];

/// The merged tree of files whose relative paths start at `directory`.
pub(super) fn load(
    files: &[PathBuf],
    directory: &Path,
    variables: &Variables,
    depth: u32,
) -> Result<Node> {
    let mut all = Node::default();
    for file in files {
        for mut document in read(file, directory, variables)? {
            for item in document.list("include") {
                merge(&mut all, include(item, variables, depth + 1)?);
            }

            let mut services = document.table("services")?.clone();
            for service in services.values_mut() {
                *service = extend(service, &document, variables, 0)?;
            }
            if let Value::Map(map) = &mut document.value
                && let Some(node) = map.get_mut("services")
            {
                node.value = Value::Map(services);
            }
            merge(&mut all, document);
        }
    }
    Ok(all)
}

fn read(file: &Path, directory: &Path, variables: &Variables) -> Result<Vec<Node>> {
    let mut documents = yaml::read(file, directory)?;
    for document in &mut documents {
        // Fails unless the document is a mapping.
        document.map()?;
        variables::interpolate(document, variables)?;
    }
    Ok(documents)
}

pub(super) fn parent(file: &Path) -> &Path {
    file.parent().unwrap_or(file)
}

/// Adds the variables of `files`, or else of `.env`, to those of the environment. That is `outer`,
/// which takes precedence.
pub(super) fn with_files(
    outer: &Variables,
    files: &[PathBuf],
    directory: &Path,
) -> Result<Variables> {
    let mut all = Variables::new();
    let default_file = directory.join(".env");
    if files.is_empty() && default_file.is_file() {
        variables::read_file(&default_file, outer, &mut all)?;
    }
    for file in files {
        variables::read_file(file, outer, &mut all)?;
    }
    all.extend(outer.clone());
    Ok(all)
}

fn existing_file(node: &Node) -> Result<PathBuf> {
    let path = node.path()?;
    if !path.is_file() {
        return Err(node.error("there is no such local file"));
    }
    Ok(path)
}

/// Loads an item of `include`, which is a project with its own directory and `.env`.
fn include(item: &Node, variables: &Variables, depth: u32) -> Result<Node> {
    if depth > DEPTH_MAX {
        return Err(item.error("this file includes itself"));
    }

    let paths = |nodes: &[Node]| nodes.iter().map(existing_file).collect::<Result<Vec<_>>>();
    let files = paths(item.get("path").unwrap_or(item).items())?;
    let first = files.first().ok_or_else(|| item.error("expected a path"))?;
    let directory =
        item.read("project_directory", Node::path)?.unwrap_or_else(|| parent(first).to_owned());
    let variables = with_files(variables, &paths(item.list("env_file"))?, &directory)?;
    load(&files, &directory, &variables, depth)
}

/// A service in its canonical form, with all that it inherits.
fn extend(service: &Node, document: &Node, variables: &Variables, depth: u32) -> Result<Node> {
    let own = canonical(service, variables)?;
    let Some(extends) = service.get("extends") else { return Ok(own) };
    if depth > DEPTH_MAX {
        return Err(extends.error("this service extends itself"));
    }

    let other = match extends.read("file", existing_file)? {
        Some(file) => read(&file, parent(&file), variables)?,
        None => Vec::new(),
    };
    let document = other.first().unwrap_or(document);
    let name = extends.get("service").unwrap_or(extends).text()?;
    let base = document.table("services")?.get(name);
    let base = base.ok_or_else(|| extends.error(format!("there is no service `{name}`")))?;

    let mut all = extend(base, document, variables, depth + 1)?;
    merge(&mut all, own);
    Ok(service.with_value(all.value))
}

/// Gives keys with several forms the one in which they can be merged.
fn canonical(service: &Node, variables: &Variables) -> Result<Node> {
    let mut map = service.map()?.clone();
    for (key, node) in &mut map {
        node.value = match (&**key, &node.value) {
            ("environment" | "args", _) => {
                let mut map = as_map(node, &['='])?;
                // A name without a value takes that of the variable with this name.
                for (name, node) in map.iter_mut().filter(|(_, node)| node.is_null()) {
                    node.value = variables.get(name).cloned().map_or(Value::Null, Value::Text);
                }
                Value::Map(map)
            }
            ("depends_on", Value::List(_)) => {
                // The short form has a condition too, which replaces that of an earlier file.
                let mut map = as_map(node, &[])?;
                for item in map.values_mut() {
                    let condition = item.with_value(Value::Text("service_started".to_owned()));
                    item.value = Value::Map([("condition".to_owned(), condition)].into());
                }
                Value::Map(map)
            }
            ("networks" | "sysctls" | "additional_contexts", _) => {
                Value::Map(as_map(node, &['='])?)
            }
            ("extra_hosts", _) => Value::Map(as_map(node, &['=', ':'])?),
            ("env_file" | "tmpfs", Value::Text(_)) => Value::List(vec![node.clone()]),
            ("build", Value::Text(_)) => Value::Map([("context".to_owned(), node.clone())].into()),
            ("build", Value::Map(_)) => canonical(node, variables)?.value,
            _ => continue,
        };
    }
    Ok(service.with_value(Value::Map(map)))
}

/// A mapping, or a list with items such as `NAME` and `NAME=VALUE`.
fn as_map(node: &Node, separators: &[char]) -> Result<Map> {
    let Value::List(items) = &node.value else { return node.map().cloned() };
    let entry = |item: &Node| {
        Ok(match item.text()?.split_once(separators) {
            Some((name, value)) => {
                (name.to_owned(), item.with_value(Value::Text(value.to_owned())))
            }
            None => (item.string()?, item.with_value(Value::Null)),
        })
    };
    items.iter().map(entry).collect()
}

/// Merges mappings key by key, appends lists, and replaces other values. The tag `!override`
/// replaces any value, and `!reset` removes its key.
fn merge(base: &mut Node, overlay: Node) {
    match (&mut base.value, overlay.value) {
        (Value::Map(base), Value::Map(overlay)) => {
            for (key, node) in overlay {
                let is_tagged = node.tag == "!reset" || node.tag == "!override";
                // A mapping under such a key is something else, such as a service called `test`.
                let is_command =
                    REPLACED.contains(&key.as_str()) && !matches!(node.value, Value::Map(_));
                if is_tagged || is_command {
                    base.remove(&key);
                }
                if node.tag != "!reset" {
                    merge(base.entry(key).or_default(), node);
                }
            }
        }
        (Value::List(base), Value::List(overlay)) => base.extend(overlay),
        (Value::Map(_) | Value::List(_), Value::Null) => {}
        (_, value @ Value::Map(_)) => {
            // Merging into an empty mapping applies the tags inside the new one.
            *base = Node {
                value: Value::Map(Map::new()),
                location: overlay.location,
                tag: String::new(),
            };
            merge(base, base.with_value(value));
        }
        (_, value) => *base = Node { value, location: overlay.location, tag: String::new() },
    }
}
