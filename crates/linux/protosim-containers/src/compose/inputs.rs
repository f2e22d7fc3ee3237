//! Lists what a service takes from outside its Compose files, because those values may be secret.

use super::model::MountSource;
use super::variables::Variables;
use super::volumes;
use super::yaml::{Node, Value};
use crate::Result;

/// The values of a service that its Compose files do not contain, or declare to be secret.
#[derive(Clone, Debug, Default)]
pub struct Inputs {
    /// The variables that the service gets from the environment, `.env` or an `env_file`.
    pub variables: Variables,
    /// The service's `secrets`, each with the name of its variable or else with its own name.
    pub secrets: Vec<(String, MountSource)>,
}

/// The inputs of the service `node`, whose variables are `environment`.
pub(super) fn read(
    node: &Node,
    document: &Node,
    variables: &Variables,
    environment: impl IntoIterator<Item = (String, Option<String>)>,
) -> Result<Inputs> {
    let mut inputs = Inputs::default();
    collect(node, &mut inputs.variables);
    let written = node.table("environment")?;
    for (name, value) in environment {
        if !written.contains_key(&name) {
            inputs.variables.extend(value.map(|value| (name, value)));
        }
    }

    // A name without a value takes that of the variable with this name.
    let arguments = node.get("build").map(|build| build.table("args")).transpose()?;
    for (name, item) in written.iter().chain(arguments.into_iter().flatten()) {
        if item.is_null() || item.as_text() == variables.get(name).map(String::as_str) {
            inputs.variables.extend(lookup(name, variables));
        }
    }

    for section in ["secrets", "configs"] {
        for item in node.list(section) {
            let name = item.get("source").unwrap_or(item).text()?;
            let definition = volumes::definition(document, section, name, item)?;
            collect(definition, &mut inputs.variables);
            let variable = definition.read("environment", Node::text)?;
            if section == "secrets" {
                let source = volumes::contents(definition, Default::default(), variables)?;
                inputs.secrets.push((variable.unwrap_or(name).to_owned(), source));
            } else {
                inputs.variables.extend(variable.and_then(|name| lookup(name, variables)));
            }
        }
    }
    Ok(inputs)
}

/// The variable with this name, if it is set.
fn lookup(name: &str, variables: &Variables) -> Option<(String, String)> {
    Some((name.to_owned(), variables.get(name)?.clone()))
}

fn collect(node: &Node, found: &mut Variables) {
    found.extend(node.location.inputs.iter().cloned());
    match &node.value {
        Value::Null | Value::Text(_) => {}
        Value::List(items) => items.iter().for_each(|item| collect(item, found)),
        Value::Map(map) => map.values().for_each(|value| collect(value, found)),
    }
}
