//! The key `build`, as options for a container engine.

use std::path::PathBuf;

use super::yaml::Node;
use super::{keys, volumes};
use crate::Result;
use crate::image::Build;

/// Caches, labels and further tags do not change what an image does, so they are left out.
const KEYS: &str = "additional_contexts args cache_from cache_to context dockerfile \
    dockerfile_inline extra_hosts labels network no_cache no_cache_filter platforms provenance pull \
    sbom secrets shm_size ssh tags target";

const REMEDY: &str = "run `docker compose build`, and replace `build` by the name of the `image`";

pub(super) fn read(node: &Node, top: &Node) -> Result<Build> {
    keys::refuse(node, "entitlements isolation privileged ulimits", REMEDY)?;
    keys::check(node, KEYS)?;
    let context = node.read("context", location)?.unwrap_or_else(|| node.absolute("."));
    let mut options = Vec::new();
    if let Some(file) = node.read("dockerfile", Node::text)?.filter(|file| *file != "Dockerfile") {
        let file = if context.is_absolute() { context.join(file) } else { file.into() };
        options.push(format!("--file={}", file.display()));
    }
    for key in ["target", "network", "shm_size", "ssh"] {
        options.extend(
            node.strings(key)?.iter().map(|value| format!("--{}={value}", key.replace('_', "-"))),
        );
    }
    for (name, value) in node.table("args")?.iter().filter(|(_, value)| !value.is_null()) {
        options.push(format!("--build-arg={name}={}", value.text()?));
    }
    for (name, value) in node.table("extra_hosts")? {
        options.push(format!("--add-host={name}:{}", value.text()?));
    }
    for (name, value) in node.table("additional_contexts")? {
        if value.text()?.starts_with("service:") {
            return Err(keys::not_simulated(value, "a service as a context", REMEDY));
        }
        options.push(format!("--build-context={name}={}", location(value)?.display()));
    }
    for item in node.list("secrets") {
        let name = item.get("source").unwrap_or(item).text()?;
        let secret = volumes::definition(top, "secrets", name, item)?;
        let source = match secret.read("environment", Node::text)? {
            Some(variable) => format!("env={variable}"),
            None => format!("src={}", secret.require("file")?.path()?.display()),
        };
        options.push(format!(
            "--secret=id={},{source}",
            item.read("target", Node::text)?.unwrap_or(name)
        ));
    }
    Ok(Build { context, inline: node.read("dockerfile_inline", Node::string)?, options })
}

/// A URL, or an absolute path.
fn location(node: &Node) -> Result<PathBuf> {
    let text = node.text()?;
    if text.contains("://") || text.starts_with("git@") { Ok(text.into()) } else { node.path() }
}
