//! Converts a service to its *canonical* form, in which it can be merged.
//!
//! Many keys can be written as a string, a list or a mapping. The canonical form has one
//! representation for each key.

use super::variables::Variables;
use super::yaml::{Map, Node, Value};
use crate::Result;

/// Converts a service, or its section `build`.
pub(super) fn convert(service: &mut Node, variables: &Variables) -> Result<()> {
    service.map()?;
    for (key, node) in service.entries_mut() {
        node.value = match (&**key, &node.value) {
            ("environment", Value::List(_)) => Value::Map(environment(node, variables)?),
            ("args" | "sysctls" | "additional_contexts" | "networks", Value::List(items)) => {
                Value::Map(items.iter().map(|item| pair(item, '=')).collect::<Result<_>>()?)
            }
            ("depends_on", Value::List(items)) => {
                Value::Map(items.iter().map(dependency).collect::<Result<_>>()?)
            }
            ("extra_hosts", Value::List(_) | Value::Map(_)) => Value::Map(hosts(node)?),
            ("dns_opt" | "dns_search" | "env_file" | "tmpfs", Value::Text(_)) => {
                Value::List(vec![node.clone()])
            }
            ("build", Value::Text(_)) => Value::Map([("context".to_owned(), node.clone())].into()),
            ("build", Value::Map(_)) => {
                convert(node, variables)?;
                continue;
            }
            _ => continue,
        };
    }
    Ok(())
}

/// Splits an item such as `NAME` or `NAME=VALUE`.
fn pair(item: &Node, separator: char) -> Result<(String, Node)> {
    Ok(match item.text()?.split_once(separator) {
        Some((name, value)) => (name.to_owned(), item.with_text(value)),
        None => (item.string()?, item.with_value(Value::Null)),
    })
}

/// A name without a value takes the value of the variable with that name. In an included project,
/// that variable can come from the project's own `.env`.
fn environment(list: &Node, variables: &Variables) -> Result<Map> {
    let mut map = Map::new();
    for item in list.items() {
        let (name, mut value) = pair(item, '=')?;
        if name.ends_with(char::is_whitespace) {
            return Err(item
                .error("the name of this variable ends with a space")
                .hint("remove it"));
        }
        if let Some(text) = variables.get(&name).filter(|_| value.is_null()) {
            value = item.with_text(text);
            value.location.inputs = [(name.clone(), text.clone())].into();
        }
        map.insert(name, value);
    }
    Ok(map)
}

/// The short form implies settings, which replace those of an earlier file.
fn dependency(item: &Node) -> Result<(String, Node)> {
    let settings = [("condition", "service_started"), ("required", "true")]
        .map(|(key, value)| (key.to_owned(), item.with_text(value)));
    Ok((item.string()?, item.with_value(Value::Map(settings.into()))))
}

/// A list of addresses for each host name.
fn hosts(node: &Node) -> Result<Map> {
    let mut pairs = Vec::new();
    if let Value::List(items) = &node.value {
        for item in items {
            pairs.push(pair(item, if item.text()?.contains('=') { '=' } else { ':' })?);
        }
    } else {
        pairs.extend(node.map()?.clone());
    }

    let mut hosts = Map::new();
    for (name, value) in pairs {
        let entry = hosts.entry(name).or_insert_with(|| value.with_value(Value::List(Vec::new())));
        let Value::List(addresses) = &mut entry.value else { unreachable!("each entry is a list") };
        for item in value.items() {
            for address in item.as_text().unwrap_or_default().split(',') {
                let inner = address.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
                addresses.push(item.with_text(inner.unwrap_or(address)));
            }
        }
    }
    Ok(hosts)
}
