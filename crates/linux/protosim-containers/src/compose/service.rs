//! Converts the merged YAML of one service to a [`Service`]. Keys that refer to other services,
//! such as `depends_on`, are left to the caller in `project`.
//!
//! Variables, overrides and `extends` have been applied by now. The image has not been read yet, so
//! settings that it may supply stay unset. `Node::read` converts the value of a key if there is
//! one, and its errors point at the line in the Compose file.

use std::collections::BTreeMap;

use super::env_file::{self, Format};
use super::limits::{self, COUNT_MAX};
use super::model::{Restart, Service};
use super::variables::{Variables, check_total_size};
use super::yaml::{Node, Value};
use super::{build, command, inputs, keys, network, volumes};
use crate::Result;
use crate::image::HealthCheck;

/// Reads the service `node` of the merged file `document`. A service with `build` but without
/// `image` gets the image name `built_name`.
pub(super) fn read(
    node: &Node,
    document: &Node,
    variables: &Variables,
    built_name: String,
) -> Result<Service> {
    let unenforced = keys::check_service(node)?;
    let build =
        node.get("build").map(|build| build::read(build, document, variables)).transpose()?;
    let string =
        |key| node.read(key, Node::string).map(|text| text.filter(|text| !text.is_empty()));
    let image = match string("image")? {
        Some(image) => image,
        None if build.is_some() => built_name,
        None => return Err(node.error("this service has neither `image` nor `build`")),
    };
    let replicas = node.get("scale").or_else(|| node.get("deploy")?.get("replicas"));
    let is_restriction =
        |option: &String| option.starts_with("no-new-privileges") && !option.ends_with("false");

    let mut service = Service {
        place: Some(node.location.clone()),
        image,
        build,
        never_pulls: string("pull_policy")?.as_deref() == Some("never"),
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
        mounts: volumes::read(node, document, variables)?,
        is_read_only: node.is_true("read_only")?,
        health_check: node.read("healthcheck", health_check)?.unwrap_or_default(),
        restart: restart(node)?,
        stop_signal: string("stop_signal")?,
        stop_grace_period: node.read("stop_grace_period", Node::duration)?,
        has_init: node.is_true("init")?,
        keeps_input: node.is_true("stdin_open")? || node.is_true("tty")?,
        has_tty: node.is_true("tty")?,
        unenforced,
        ..Service::default()
    };

    if node.is_true("privileged")? {
        service.added_capabilities = vec!["ALL".to_owned()];
        service.dropped_capabilities.clear();
    }
    for (name, limit) in node.table("ulimits")? {
        // -1 means no limit.
        let value = |key| limit.get(key).unwrap_or(limit).number().map(i64::cast_unsigned);
        service.limits.insert(name.clone(), [value("soft")?, value("hard")?]);
    }
    network::read(node, document, &mut service)?;
    service.inputs = inputs::read(node, document, variables, service.environment.clone())?;
    Ok(service)
}

fn command(node: &Node) -> Result<Vec<String>> {
    let Value::Text(text) = &node.value else {
        return node.items().iter().map(Node::string).collect();
    };
    command::split(text).map_err(|error| node.location.locate(error))
}

/// The variables of `env_file`, overridden by those of `environment`.
fn environment(node: &Node, variables: &Variables) -> Result<BTreeMap<String, Option<String>>> {
    let mut own = BTreeMap::new();
    for (name, value) in node.table("environment")? {
        let value = value.string_or_variable(name, variables)?;
        own.insert(name.clone(), value);
    }

    // The files can refer to the project's variables, and to those of `environment`.
    let given = own.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?)));
    let given: Variables = given.collect();
    let mut from_files = Variables::new();
    if let Some(excess) = node.list("env_file").get(COUNT_MAX) {
        return Err(excess.location.locate(limits::exceeded("the number of files", COUNT_MAX)));
    }
    for item in node.list("env_file") {
        let path = item.get("path").unwrap_or(item).path()?;
        let is_required = item.read("required", Node::flag)?.unwrap_or(true);
        if !is_required && !path.exists() {
            continue;
        }
        let format = match item.read("format", Node::text)? {
            None | Some("" | ".env") => Format::Dotenv,
            Some("raw") => Format::Raw,
            Some(_) => return Err(item.require("format")?.error("the only format is `raw`")),
        };
        env_file::read(&path, format, &[variables, &given], &mut from_files)
            .and_then(|()| check_total_size(from_files.values().map(String::len).sum()))
            .map_err(|error| item.location.locate(error))?;
    }
    Ok(from_files.into_iter().map(|(name, value)| (name, Some(value))).chain(own).collect())
}

fn health_check(node: &Node) -> Result<HealthCheck> {
    keys::allow_only(node, "disable interval retries start_interval start_period test timeout")?;
    let test = match node.get("test").map(|test| &test.value) {
        _ if node.is_true("disable")? => vec!["NONE".to_owned()],
        Some(Value::Text(text)) => vec!["CMD-SHELL".to_owned(), text.clone()],
        _ => node.strings("test")?,
    };
    if test.first().is_some_and(|kind| !["NONE", "CMD", "CMD-SHELL"].contains(&&**kind)) {
        return Err(node.require("test")?.error("expected `CMD`, `CMD-SHELL` or `NONE` first"));
    }

    // Zero stands for the image's value, as in Docker's API.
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

/// Reads `deploy.restart_policy`, or else `restart`. Zero attempts mean no limit.
fn restart(service: &Node) -> Result<Restart> {
    let policy = service.get("deploy").and_then(|deploy| deploy.get("restart_policy"));
    let condition = match policy {
        Some(policy) => policy.get("condition"),
        None => service.get("restart"),
    };
    let Some(node) = condition else { return Ok(Restart::Never) };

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
