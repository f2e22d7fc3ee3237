//! Finds an image by its name: in an archive if the name has a prefix such as `oci:`, otherwise in
//! a local container engine, and finally in a registry.
//!
//! The reader of `protosim.toml` asks for each image once, before any run, and gets a directory in
//! the cache that machines use as their root. A name that has been pulled stays cached, so the
//! registry is not asked again even if the tag moves.

use std::cell::OnceCell;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use super::archive::Archive;
use super::cache::Cache;
use super::engine::{Build, Engine};
use super::manifest::Manifest;
use super::registry::Registry;
use super::unpacked::Image;
use crate::{Diagnostic, Result};

/// The prefixes of images in files, as Podman and Skopeo write them.
const TRANSPORTS: [&str; 3] = ["oci:", "oci-archive:", "docker-archive:"];

/// The images that this computer has or can get.
#[derive(Debug)]
pub struct Store {
    cache: PathBuf,
    /// The usable engines. Looking for them starts processes, so it happens at the first need.
    engines: OnceCell<Vec<Engine>>,
}

impl Default for Store {
    /// Uses the [`cache_directory`](crate::cache_directory).
    fn default() -> Self {
        Self { cache: crate::cache_directory(), engines: OnceCell::new() }
    }
}

impl Store {
    /// The image with this name, after its `build` if it has one. Paths start at `directory`.
    ///
    /// # Errors
    ///
    /// If it is missing, damaged, or for another platform.
    pub fn image(&self, name: &str, build: Option<&Build>, directory: &Path) -> Result<Image> {
        let cache = Cache::open(&self.cache).map_err(|error| {
            error.within(self.cache.display()).hint("set XDG_CACHE_HOME to a writable directory")
        })?;
        let image = match TRANSPORTS.iter().find_map(|transport| name.strip_prefix(transport)) {
            Some(rest) => match rest.split_once(':') {
                Some((path, name)) => import(&cache, &directory.join(path), Some(name)),
                None => import(&cache, &directory.join(rest), None),
            },
            None => self.find(&cache, name, build),
        };
        image.map_err(|error| {
            error
                .within(format!("cannot use the image `{name}`"))
                .or_hint("build, save or push it again")
        })
    }

    fn find(&self, cache: &Cache, name: &str, build: Option<&Build>) -> Result<Image> {
        if !is_valid_name(name) {
            return Err(Diagnostic::new("this is not a valid name")
                .hint("write NAME:TAG, `oci:DIRECTORY` or `docker-archive:FILE`"));
        }

        let engines = self
            .engines
            .get_or_init(|| Engine::ALL.into_iter().filter(|engine| engine.is_usable()).collect());
        if let Some(build) = build {
            let engine = engines.first().ok_or_else(|| {
                Diagnostic::new("`build` needs Docker, Podman or Buildah").hint(
                    "start one, or name a built image in `machines.NAME.image` of protosim.toml",
                )
            })?;
            writeln!(io::stderr(), "building {name} with {}", engine.name()).ok();
            engine.build(build, name, &cache.scratch("Dockerfile"))?;
        }

        for engine in engines {
            let Some(id) = engine.find(name) else { continue };
            // The cache key is the ID, because a rebuild gives the same name to another image.
            return cache.get_or_fetch(&id, &|| {
                writeln!(io::stderr(), "copying {name} from {}", engine.name()).ok();
                let archive = cache.scratch("image.tar");
                engine.save(&id, &archive)?;
                import(cache, &archive, None)
            });
        }

        cache.get_or_fetch(name, &|| {
            writeln!(io::stderr(), "pulling {name}").ok();
            let registry = Registry::new(name, cache.scratch("download"))?;
            let manifest = Manifest::read(&registry, &registry.manifest)?;
            cache.import(&registry, &manifest.resolve(&registry)?)
        })
    }
}

/// The name becomes a command-line argument and a part of a URL, so it must not look like an option
/// or contain a query.
fn is_valid_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-/:@".contains(&byte);
    name.starts_with(|first: char| first.is_ascii_alphanumeric()) && name.bytes().all(is_allowed)
}

fn import(cache: &Cache, path: &Path, name: Option<&str>) -> Result<Image> {
    let archive = Archive::new(path)?;
    cache.import(&archive, &archive.select(name)?)
}
