//! Pulls an image from a registry, with a container engine or with Skopeo.
//!
//! These tools know the user's logins, credential helpers, mirrors and certificates. So protosim
//! never talks to a registry itself, and never sees a password.

use std::io::{self, Write as _};
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use super::engine::{Engine, output_of};
use super::manifest::PLATFORM;
use crate::{Diagnostic, Result};

/// The tools retry broken downloads, but most versions give up at once on these HTTP statuses.
const TRANSIENT: [&str; 4] = [" 500 ", " 502 ", " 503 ", " 504 "];
const RETRY_DELAYS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(4)];

/// The registry that the name of an image begins with, if it has one.
pub(super) fn registry(name: &str) -> Option<&str> {
    let (host, _) = name.split_once('/')?;
    (host.contains(['.', ':']) || host == "localhost").then_some(host)
}

/// The name as Docker understands it. Podman would search other registries for a short one.
pub(super) fn qualified(name: &str) -> String {
    let prefix = match registry(name) {
        Some(_) => "",
        None if name.contains('/') => "docker.io/",
        None => "docker.io/library/",
    };
    // Docker ignores a tag beside a digest, and Skopeo refuses it.
    if let Some((tagged, digest)) = name.split_once('@')
        && let Some((repository, tag)) = tagged.rsplit_once(':')
        && !tag.contains('/')
    {
        return format!("{prefix}{repository}@{digest}");
    }
    format!("{prefix}{name}")
}

/// Pulls the image with a [`qualified`] name into the store of `engine`.
pub(super) fn with_engine(engine: Engine, name: &str) -> Result<()> {
    let mut command = Command::new(engine.name());
    command.args(["pull", "--platform", PLATFORM]);
    if engine != Engine::Docker && is_on_loopback(name) {
        command.arg("--tls-verify=false");
    }
    run(command.arg(name), name)
}

/// Pulls the image with a [`qualified`] name into a new Docker archive.
pub(super) fn with_skopeo(name: &str, archive: &Path) -> Result<()> {
    if output_of(Command::new("skopeo").arg("--version")).is_err() {
        return Err(Diagnostic::new("a pull needs Docker, Podman, Buildah or Skopeo")
            .hint("install one of them. Skopeo needs no daemon and no privileges"));
    }
    let mut command = Command::new("skopeo");
    command.args(["copy", "--retry-times=3", "--remove-signatures"]);
    if is_on_loopback(name) {
        command.arg("--src-tls-verify=false");
    }
    // The OCI format would drop the health check.
    command.args([format!("docker://{name}"), format!("docker-archive:{}", archive.display())]);
    run(&mut command, name)
}

/// Docker needs no valid certificate from such a registry. The other tools must be told so.
fn is_on_loopback(name: &str) -> bool {
    let host = name.split([':', '/']).next().unwrap_or_default();
    host == "localhost" || host.parse().is_ok_and(|address: Ipv4Addr| address.is_loopback())
}

#[expect(clippy::disallowed_methods, reason = "a real registry recovers in real time")]
fn run(command: &mut Command, name: &str) -> Result<()> {
    let mut delays = RETRY_DELAYS.into_iter();
    loop {
        writeln!(io::stderr(), "pulling {name} with {}", command.get_program().display()).ok();
        let Err(error) = output_of(command) else { return Ok(()) };
        let is_transient = TRANSIENT.iter().any(|status| error.message.contains(status));
        match delays.next() {
            Some(delay) if is_transient => std::thread::sleep(delay),
            Some(_) | None => {
                return Err(
                    error.hint("check its name, the connection and your login, or build it")
                );
            }
        }
    }
}
