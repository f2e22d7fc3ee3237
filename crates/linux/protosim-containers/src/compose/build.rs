//! Converts the `build` section of a Compose service to the options of `docker build`.
//!
//! Nothing is built here: the image store later passes the result to Docker, Podman or Buildah. A
//! `Node` is a YAML value that knows its file, so relative paths and errors refer to that file.

use std::path::PathBuf;

use super::variables::Variables;
use super::yaml::Node;
use super::{keys, volumes};
use crate::Result;
use crate::image::Build;

/// The valid keys, separated by spaces. Those for caches, labels and further tags do not change
/// what an image does, so they are ignored.
const ACCEPTED_KEYS: &str = "additional_contexts args cache_from cache_to context dockerfile \
    dockerfile_inline extra_hosts labels network no_cache no_cache_filter platforms provenance pull \
    sbom secrets shm_size ssh tags target";

const REMEDY: &str = "run `docker compose build`, and replace `build` by the name of the `image`";

/// Reads the section `node`. `document` is the whole merged file, which defines the secrets.
pub(super) fn read(node: &Node, document: &Node, variables: &Variables) -> Result<Build> {
    keys::refuse(node, "entitlements isolation privileged ulimits", REMEDY)?;
    keys::allow_only(node, ACCEPTED_KEYS)?;

    let context = url_or_path(node.require("context")?)?;
    let mut options = Vec::new();
    if let Some(file) = node.read("dockerfile", Node::text)?.filter(|file| *file != "Dockerfile") {
        // Compose looks for the file in the context, but the engine looks in its working directory,
        // unless the context is a URL.
        let file = if context.is_absolute() { context.join(file) } else { file.into() };
        options.push(format!("--file={}", file.display()));
    }
    for key in ["target", "network", "shm_size", "ssh"] {
        for value in node.strings(key)? {
            options.push(format!("--{}={value}", key.replace('_', "-")));
        }
    }
    for (name, value) in node.table("args")? {
        if let Some(value) = value.string_or_variable(name, variables)? {
            options.push(format!("--build-arg={name}={value}"));
        }
    }
    for (name, addresses) in node.table("extra_hosts")? {
        for address in addresses.items() {
            options.push(format!("--add-host={name}:{}", address.text()?));
        }
    }
    for (name, value) in node.table("additional_contexts")? {
        if value.text()?.starts_with("service:") {
            return Err(keys::not_simulated(value, "a service as a context", REMEDY));
        }
        options.push(format!("--build-context={name}={}", url_or_path(value)?.display()));
    }

    let mut secrets = Variables::new();
    for item in node.list("secrets") {
        let name = item.get("source").unwrap_or(item).text()?;
        let secret = volumes::definition(document, "secrets", name, item)?;
        let source = match secret.read("environment", Node::text)? {
            Some(variable) => {
                // The engine does not read `.env`.
                if let Some(value) = variables.get(variable) {
                    secrets.insert(variable.to_owned(), value.clone());
                }
                format!("env={variable}")
            }
            None => format!("src={}", secret.require("file")?.path()?.display()),
        };
        let id = item.read("target", Node::text)?.unwrap_or(name);
        options.push(format!("--secret=id={id},{source}"));
    }
    Ok(Build { context, inline: node.read("dockerfile_inline", Node::string)?, options, secrets })
}

/// A URL, or an absolute path.
fn url_or_path(node: &Node) -> Result<PathBuf> {
    let text = node.text()?;
    if text.contains("://") || text.starts_with("git@") { Ok(text.into()) } else { node.path() }
}
