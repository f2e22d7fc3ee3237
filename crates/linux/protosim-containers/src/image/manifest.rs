//! The JSON documents of the OCI image specification, as far as running an image needs them.
//!
//! An *index* lists one *manifest* for each platform. A manifest lists the layers of an image and
//! its *configuration*, which says how to run it. They refer to each other by *descriptors*, which
//! contain a digest. All of these are *blobs* of a [`Source`], such as an archive.

use std::collections::BTreeMap;
use std::io::Read;

use serde::Deserialize;
use serde::de::IgnoredAny;

use super::digest::{Digest, Verifier};
use super::limits;
use crate::{Diagnostic, Result};

/// The only platform that can be simulated.
pub(crate) const PLATFORM: &str =
    if cfg!(target_arch = "aarch64") { "linux/arm64" } else { "linux/amd64" };

/// Where the parts of an image come from.
pub(super) trait Source {
    fn open(&self, blob: &Blob) -> Result<Box<dyn Read>>;

    /// The verified bytes of a document.
    fn read(&self, blob: &Blob) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.open(blob)?.take(limits::DOCUMENT_BYTES.max() + 1).read_to_end(&mut bytes)?;
        limits::DOCUMENT_BYTES.check(bytes.len())?;
        if let Blob::Data(digest) = blob {
            Verifier::new(&mut &*bytes).verify(digest)?;
        }
        Ok(bytes)
    }
}

/// A part of an image.
pub(super) enum Blob {
    /// A manifest, a layer or a configuration.
    Data(Digest),
    /// A file of an archive.
    Named(String),
}

/// The configuration of one image, and where its layers are.
pub(super) struct Parts {
    pub(super) config: Vec<u8>,
    pub(super) layers: Vec<Blob>,
}

/// An image manifest, or an index of several.
#[derive(Deserialize)]
pub(super) struct Manifest {
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
    #[serde(default)]
    pub(super) manifests: Vec<Descriptor>,
}

#[derive(Deserialize)]
pub(super) struct Descriptor {
    digest: Digest,
    platform: Option<Platform>,
    #[serde(default)]
    pub(super) annotations: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct Platform {
    os: String,
    architecture: String,
}

impl Platform {
    fn name(&self) -> String {
        format!("{}/{}", self.os, self.architecture)
    }
}

fn wrong_platform(found: &str) -> Diagnostic {
    Diagnostic::new(format!("it is built for {found}, not for {PLATFORM}"))
        .hint(format!("build or pull it with `--platform {PLATFORM}`"))
}

impl Manifest {
    pub(super) fn read(source: &dyn Source, blob: &Blob) -> Result<Self> {
        let name = match blob {
            Blob::Data(digest) => digest.to_string(),
            Blob::Named(name) => name.clone(),
        };
        crate::parse_json(&source.read(blob)?).map_err(|error| error.within(name))
    }

    /// Follows indexes to the image for [`PLATFORM`]. `depth` indexes have led to this manifest.
    pub(super) fn resolve(self, source: &dyn Source, depth: usize) -> Result<Parts> {
        limits::INDEX_DEPTH.check(depth)?;
        if let Some(config) = self.config {
            let layers = self.layers.into_iter().flatten().map(|layer| Blob::Data(layer.digest));
            return Ok(Parts {
                config: source.read(&Blob::Data(config.digest))?,
                layers: layers.collect(),
            });
        }

        let mut other_platforms = Vec::new();
        for Descriptor { digest, platform, .. } in self.manifests {
            match platform.map(|platform| platform.name()) {
                Some(name) if name != PLATFORM => other_platforms.push(name),
                _ => return Self::read(source, &Blob::Data(digest))?.resolve(source, depth + 1),
            }
        }
        if other_platforms.is_empty() {
            return Err(Diagnostic::new("its manifest lists no image"));
        }
        Err(wrong_platform(&other_platforms.join(", ")))
    }
}

#[derive(Deserialize)]
pub(super) struct Config {
    pub(super) config: Option<Settings>,
    pub(super) rootfs: RootFs,
}

#[derive(Deserialize)]
pub(super) struct RootFs {
    /// The digests of the layers without their compression.
    pub(super) diff_ids: Vec<Digest>,
}

impl Config {
    /// Fails if the image is for another platform.
    pub(super) fn parse(bytes: &[u8]) -> Result<Self> {
        let platform = crate::parse_json::<Platform>(bytes)?.name();
        if platform != PLATFORM {
            return Err(wrong_platform(&platform));
        }
        crate::parse_json(bytes)
    }
}

/// What the instructions of a Dockerfile have set.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Settings {
    /// `ENTRYPOINT`.
    pub entrypoint: Option<Vec<String>>,
    /// `CMD`.
    pub cmd: Option<Vec<String>>,
    /// `ENV`, as `NAME=VALUE`.
    pub env: Option<Vec<String>>,
    /// `WORKDIR`.
    pub working_dir: Option<String>,
    /// `USER`.
    pub user: Option<String>,
    /// `HEALTHCHECK`.
    pub healthcheck: Option<HealthCheck>,
    /// `STOPSIGNAL`.
    pub stop_signal: Option<String>,
    /// `EXPOSE`, with keys such as `80/tcp`.
    pub exposed_ports: Option<BTreeMap<String, IgnoredAny>>,
    /// `VOLUME`, with paths as keys.
    pub volumes: Option<BTreeMap<String, IgnoredAny>>,
}

/// A health check. Times are in nanoseconds, and an empty or zero field is inherited.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct HealthCheck {
    /// `NONE`, or `CMD` or `CMD-SHELL` with a command.
    pub test: Vec<String>,
    /// The time before each attempt.
    pub interval: u64,
    /// How long an attempt may take.
    pub timeout: u64,
    /// How long failures do not count.
    pub start_period: u64,
    /// The interval during that period.
    pub start_interval: u64,
    /// How many failures in a row make a container unhealthy.
    pub retries: u64,
}

impl HealthCheck {
    /// Fills its gaps from the check of an image, and then with Docker's defaults.
    #[must_use]
    pub fn complete(&self, image: &Self) -> Self {
        const SECOND: u64 = 1_000_000_000;
        let field = |get: fn(&Self) -> u64, default| {
            [get(self), get(image)].into_iter().find(|value| *value > 0).unwrap_or(default)
        };
        Self {
            test: if self.test.is_empty() { &image.test } else { &self.test }.clone(),
            interval: field(|check| check.interval, 30 * SECOND),
            timeout: field(|check| check.timeout, 30 * SECOND),
            start_period: field(|check| check.start_period, 0),
            start_interval: field(|check| check.start_interval, 5 * SECOND),
            retries: field(|check| check.retries, 3),
        }
    }

    /// The program and its arguments, unless the check is disabled.
    #[must_use]
    pub fn command(&self) -> Option<Vec<String>> {
        match self.test.split_first()? {
            (kind, words) if kind == "CMD" => Some(words.to_vec()),
            (kind, words) if kind == "CMD-SHELL" => {
                Some([&["/bin/sh".to_owned(), "-c".to_owned()], words].concat())
            }
            _ => None,
        }
    }
}
