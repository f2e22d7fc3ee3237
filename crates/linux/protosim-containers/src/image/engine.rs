//! Runs Docker, Podman or Buildah for the image store, to build images and to export local ones.
//! The engine never runs the containers of a simulation.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::manifest::PLATFORM;
use crate::{Diagnostic, Result};

/// How many lines of a failed command an error shows.
const LAST_LINES: usize = 20;

/// How to build an image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Build {
    /// An absolute path, or a URL.
    pub context: PathBuf,
    /// The text of a Dockerfile that is not in a file.
    pub inline: Option<String>,
    /// Further options of `docker build`, as `--name=value`.
    pub options: Vec<String>,
    /// The variables that the build's `--secret` options name.
    pub secrets: BTreeMap<String, String>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Status {
    Missing,
    /// The engine is installed, but fails with this message. Its daemon is probably not running.
    Broken(String),
    Usable,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Engine {
    Docker,
    Podman,
    Buildah,
}

impl Engine {
    /// In the order of preference.
    pub(super) const ALL: [Self; 3] = [Self::Docker, Self::Podman, Self::Buildah];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Docker => "docker",
            Self::Podman => "podman",
            Self::Buildah => "buildah",
        }
    }

    fn run(self, arguments: &[&str]) -> Result<String> {
        output_of(Command::new(self.name()).args(arguments))
    }

    pub(super) fn status(self) -> Status {
        match Command::new(self.name()).arg("version").stdin(Stdio::null()).output() {
            Ok(output) if output.status.success() => Status::Usable,
            Ok(output) => Status::Broken(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
            Err(error) => {
                tracing::debug!(engine = self.name(), %error, "skipping this container engine");
                Status::Missing
            }
        }
    }

    /// The ID of an image, if this engine has it.
    pub(super) fn find(self, name: &str) -> Option<String> {
        let format = if self == Self::Buildah { "{{.FromImageID}}" } else { "{{.Id}}" };
        let id = self.run(&["inspect", "--type=image", "--format", format, name]);
        if let Err(error) = &id {
            tracing::debug!(engine = self.name(), name, %error, "looking for the image elsewhere");
        }
        id.ok()
    }

    /// Exports an image as a Docker archive.
    pub(super) fn save(self, id: &str, archive: &Path) -> Result<()> {
        let archive = archive.display().to_string();
        match self {
            Self::Docker | Self::Podman => self.run(&["save", "--output", &archive, id]),
            Self::Buildah => self.run(&["push", id, &format!("docker-archive:{archive}")]),
        }
        .map(drop)
    }

    /// Builds the image `tag`. `scratch` is a temporary path for an inline Dockerfile.
    pub(super) fn build(self, build: &Build, tag: &str, scratch: &Path) -> Result<()> {
        let context = build.context.to_string_lossy();
        let file = scratch.to_string_lossy();
        let mut arguments = vec!["build", "--platform", PLATFORM, "--tag", tag];
        if self == Self::Docker {
            // Without `--load`, some Buildx drivers leave the result only in their build cache.
            if self.run(&["buildx", "version"]).is_ok() {
                arguments.push("--load");
            }
        } else {
            // The OCI format has no health check.
            arguments.extend(["--format=docker", "--layers"]);
        }
        if let Some(text) = &build.inline {
            std::fs::write(scratch, text)?;
            arguments.extend(["--file", &file]);
        }
        arguments.extend(build.options.iter().map(String::as_str).chain(["--", &*context]));

        let mut command = Command::new(self.name());
        // An attestation has a time, so each build would get a new ID.
        command.env("BUILDX_NO_DEFAULT_ATTESTATIONS", "1").envs(&build.secrets);
        output_of(command.args(arguments))
            .map(drop)
            .map_err(|error| error.hint("make `docker compose build` work first"))
    }
}

/// Runs a tool, and returns its standard output. An error quotes the end of all output.
pub(super) fn output_of(command: &mut Command) -> Result<String> {
    let output = command.stdin(Stdio::null()).output()?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned());
    }

    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    let last = text.lines().skip(text.lines().count().saturating_sub(LAST_LINES));
    let last: String = last.map(|line| format!("\n    {line}")).collect();
    let program = command.get_program().display();
    let subcommand = command.get_args().next().unwrap_or_default().display();
    Err(Diagnostic::new(format!("`{program} {subcommand}` failed:\n{last}")))
}
