//! Reads the keys of one service that concern no other.

use std::collections::BTreeMap;

use super::model::{Restart, Service};
use super::variables::{self, Variables};
use super::yaml::{Node, Value};
use super::{build, keys, network, volumes};
use crate::Result;
use crate::image::HealthCheck;

/// `built_name` is that of its image if it has only `build`.
pub(super) fn read(
    node: &Node,
    top: &Node,
    variables: &Variables,
    built_name: String,
) -> Result<Service> {
    let unenforced = keys::check_service(node)?;
    let build = node.get("build").map(|build| build::read(build, top)).transpose()?;
    let string =
        |key| node.read(key, Node::string).map(|text| text.filter(|text| !text.is_empty()));
    let image = string("image")?.or_else(|| build.as_ref().map(|_| built_name));
    let replicas = node.get("scale").or_else(|| node.get("deploy")?.get("replicas"));
    let is_restriction =
        |option: &String| option.starts_with("no-new-privileges") && !option.ends_with("false");
    let mut service = Service {
        place: Some(node.place.clone()),
        image: image.ok_or_else(|| node.error("this service has neither `image` nor `build`"))?,
        build,
        replicas: replicas.map_or(Ok(1), Node::number)?,
        entrypoint: node.read("entrypoint", command)?,
        command: node.read("command", command)?,
        environment: environment(node, variables)?,
        directory: string("working_dir")?,
        user: string("user")?,
        groups: node.strings("group_add")?,
        added_capabilities: node.strings("cap_add")?,
        dropped_capabilities: node.strings("cap_drop")?,
        no_new_privileges: node.strings("security_opt")?.iter().any(is_restriction),
        mounts: volumes::read(node, top, variables)?,
        is_read_only: node.has("read_only")?,
        health_check: node.read("healthcheck", health_check)?.unwrap_or_default(),
        restart: restart(node)?,
        stop_signal: string("stop_signal")?,
        stop_grace_period: node.read("stop_grace_period", Node::duration)?,
        has_init: node.has("init")?,
        keeps_input: node.has("stdin_open")? || node.has("tty")?,
        unenforced,
        ..Service::default()
    };
    if node.has("privileged")? {
        service.added_capabilities = vec!["ALL".to_owned()];
        service.dropped_capabilities.clear();
    }
    for (name, limit) in node.table("ulimits")? {
        // -1 means no limit.
        let value = |key| limit.get(key).unwrap_or(limit).number().map(i64::cast_unsigned);
        service.limits.insert(name.clone(), [value("soft")?, value("hard")?]);
    }
    network::read(node, top, &mut service)?;
    Ok(service)
}

fn command(node: &Node) -> Result<Vec<String>> {
    let Value::Text(text) = &node.value else {
        return node.items().iter().map(Node::string).collect();
    };
    split(text).ok_or_else(|| node.error("this command has an unclosed quote"))
}

/// Splits a command as Compose does. Unlike a shell, it knows no comments, takes each backslash
/// outside single quotes for an escape, and drops all from the first operator on.
fn split(text: &str) -> Option<Vec<String>> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    let mut letters = text.chars();
    while let Some(letter) = letters.next() {
        match (quote, letter) {
            (Some(open), _) if letter == open => quote = None,
            (None | Some('"'), '\\') => word.get_or_insert_default().push(letters.next()?),
            (None, '"' | '\'') => {
                quote = Some(letter);
                word.get_or_insert_default();
            }
            (None, ';' | '&' | '|' | '<' | '>') => {
                word.take_if(|word| letter == '>' && word.parse::<u8>().is_ok());
                break;
            }
            (None, ' ' | '\t' | '\r' | '\n') => words.extend(word.take()),
            _ => word.get_or_insert_default().push(letter),
        }
    }
    words.extend(word);
    quote.is_none().then_some(words)
}

fn environment(node: &Node, variables: &Variables) -> Result<BTreeMap<String, Option<String>>> {
    let mut own = BTreeMap::new();
    for (name, value) in node.table("environment")? {
        own.insert(name.clone(), (!value.is_null()).then(|| value.string()).transpose()?);
    }
    let given = own.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?)));
    let outer = given.chain(variables.clone()).collect();
    let mut of_files = Variables::new();
    for item in node.list("env_file") {
        let path = item.get("path").unwrap_or(item).path()?;
        let result = match item.read("format", Node::text)? {
            _ if item.read("required", Node::flag)? == Some(false) && !path.exists() => Ok(()),
            Some("raw") => variables::read_raw_file(&path, &mut of_files),
            _ => variables::read_file(&path, &outer, &mut of_files),
        };
        result.map_err(|error| item.place.locate(error))?;
    }
    Ok(of_files.into_iter().map(|(name, value)| (name, Some(value))).chain(own).collect())
}

fn health_check(node: &Node) -> Result<HealthCheck> {
    keys::check(node, "disable interval retries start_interval start_period test timeout")?;
    let test = match node.get("test").map(|test| &test.value) {
        _ if node.has("disable")? => vec!["NONE".to_owned()],
        Some(Value::Text(text)) => vec!["CMD-SHELL".to_owned(), text.clone()],
        _ => node.strings("test")?,
    };
    if test.first().is_some_and(|kind| !["NONE", "CMD", "CMD-SHELL"].contains(&&**kind)) {
        return Err(node.require("test")?.error("expected `CMD`, `CMD-SHELL` or `NONE` first"));
    }
    let duration = |key| node.get(key).map_or(Ok(0), Node::duration);
    Ok(HealthCheck {
        test,
        interval: duration("interval")?,
        timeout: duration("timeout")?,
        start_period: duration("start_period")?,
        start_interval: duration("start_interval")?,
        retries: node.read("retries", Node::number)?.unwrap_or(0),
    })
}

fn restart(service: &Node) -> Result<Restart> {
    let policy = service.get("deploy").and_then(|deploy| deploy.get("restart_policy"));
    let Some(node) =
        policy.map_or_else(|| service.get("restart"), |policy| policy.get("condition"))
    else {
        return Ok(Restart::Never);
    };
    let attempts =
        policy.and_then(|policy| policy.get("max_attempts")).map_or(Ok("0"), Node::text)?;
    let text = node.text()?;
    let (condition, attempts) = text.split_once(':').unwrap_or((text, attempts));
    match (condition, attempts.parse()) {
        ("" | "no" | "none", _) => Ok(Restart::Never),
        ("always" | "unless-stopped" | "any", _) => Ok(Restart::Always),
        ("on-failure", Ok(0)) => Ok(Restart::OnFailure(u32::MAX)),
        ("on-failure", Ok(count)) => Ok(Restart::OnFailure(count)),
        _ => Err(node.error("expected `no`, `always`, `unless-stopped` or `on-failure`")),
    }
}
