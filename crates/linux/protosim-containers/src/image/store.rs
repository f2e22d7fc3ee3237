//! Finds an image by its name: in an archive if the name has a prefix such as `oci:`, otherwise in
//! a local container engine, and finally in a registry.
//!
//! The reader of `protosim.toml` asks for each image once, before any run, and gets a directory in
//! the cache that machines use as their root. A name that has been pulled stays cached, so the
//! registry is not asked again even if the tag moves.

use std::cell::OnceCell;
use std::io::{self, Write as _};
use std::path::Path;

use super::archive::Archive;
use super::cache::Cache;
use super::engine::{Build, Engine, Status};
use super::pull;
use super::unpacked::Image;
use crate::{Diagnostic, Result};

/// The prefixes of images in files, as Podman and Skopeo write them.
const TRANSPORTS: [&str; 3] = ["oci:", "oci-archive:", "docker-archive:"];

/// An image, and the ways in which it may be obtained.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// The image's name in an engine or a registry, or the path of an archive after its prefix.
    pub name: &'a str,
    /// How to build the image.
    pub build: Option<&'a Build>,
    /// Whether the image must not come from a registry.
    pub never_pulls: bool,
    /// The ID that a saved failure has recorded. No other image will do, and nothing is built.
    pub recorded: Option<&'a str>,
}

/// The images that this computer has or can get.
#[derive(Debug, Default)]
pub struct Store {
    /// Looking for engines starts processes, so it happens at the first need.
    engines: OnceCell<[(Engine, Status); 3]>,
}

impl Store {
    /// Gets an image into the cache. Paths start at `directory`.
    ///
    /// # Errors
    ///
    /// If it is missing, damaged, or for another platform.
    pub fn image(&self, request: Request<'_>, directory: &Path) -> Result<Image> {
        let cache = Cache::open(&crate::cache::open()?)?;
        let image = match request.recorded {
            Some(id) => self.recorded(&cache, id, request, directory).map_err(|error| {
                error.hint("load the recorded image, or use the current one with `--rebuild`")
            }),
            None => self.current(&cache, request, directory),
        };
        image.map_err(|error| {
            error
                .within(format!("cannot use the image `{}`", request.name))
                .or_hint("build, save or push it again")
        })
    }

    fn engines(&self) -> &[(Engine, Status)] {
        self.engines.get_or_init(|| Engine::ALL.map(|engine| (engine, engine.status())))
    }

    fn usable_engines(&self) -> impl Iterator<Item = Engine> {
        let usable = self.engines().iter().filter(|(_, status)| *status == Status::Usable);
        usable.map(|(engine, _)| *engine)
    }

    fn refuse_broken_engines(&self, hint: &str) -> Result<()> {
        for (engine, status) in self.engines() {
            if let Status::Broken(reason) = status {
                let message = format!("{} does not answer: {reason}", engine.name());
                return Err(Diagnostic::new(message).hint(hint));
            }
        }
        Ok(())
    }

    fn recorded(
        &self,
        cache: &Cache,
        id: &str,
        request: Request<'_>,
        directory: &Path,
    ) -> Result<Image> {
        match cache.load(&id.to_owned().try_into()?) {
            Ok(image) => return Ok(image),
            Err(error) => tracing::debug!(id, %error, "the recorded image is not cached"),
        }
        if let Some(image) = self.local(cache, id)? {
            return Ok(image);
        }
        // On another computer, the name may still lead to the same image.
        let never_pulls = request.never_pulls || request.build.is_some();
        let image =
            self.current(cache, Request { build: None, never_pulls, ..request }, directory)?;
        if image.id != id {
            return Err(format!(
                "the failure was recorded with {id}, which is no longer available"
            )
            .into());
        }
        Ok(image)
    }

    fn current(&self, cache: &Cache, request: Request<'_>, directory: &Path) -> Result<Image> {
        let name = request.name;
        if let Some(rest) = TRANSPORTS.iter().find_map(|transport| name.strip_prefix(transport)) {
            return match rest.split_once(':') {
                Some((path, name)) => import(cache, &directory.join(path), Some(name)),
                None => import(cache, &directory.join(rest), None),
            };
        }
        if !is_valid_name(name) {
            return Err(Diagnostic::new("this is not a valid name")
                .hint("write NAME:TAG, `oci:DIRECTORY` or `docker-archive:FILE`"));
        }

        if let Some(build) = request.build {
            let Some(engine) = self.usable_engines().next() else {
                let hint = "start an engine, or set `machines.NAME.image` in protosim.toml";
                self.refuse_broken_engines(hint)?;
                return Err(Diagnostic::new("`build` needs Docker, Podman or Buildah").hint(hint));
            };
            writeln!(io::stderr(), "building {name} with {}", engine.name()).ok();
            engine.build(build, name, &cache.scratch("Dockerfile"))?;
        }
        if let Some(image) = self.local(cache, name)? {
            return Ok(image);
        }
        if request.never_pulls || request.build.is_some() {
            self.refuse_broken_engines("start it")?;
            return Err("no local engine has it, and it must not be pulled".into());
        }
        self.pull(cache, name)
    }

    /// The image from the first engine that has it.
    fn local(&self, cache: &Cache, name: &str) -> Result<Option<Image>> {
        for engine in self.usable_engines() {
            let Some(id) = engine.find(name) else { continue };
            let copy = || {
                writeln!(io::stderr(), "copying {name} from {}", engine.name()).ok();
                let archive = cache.scratch("image.tar");
                engine.save(&id, &archive)?;
                import(cache, &archive, None)
            };
            // The cache key is the ID, because a rebuild gives the same name to another image.
            return cache.get_or_fetch(&id, &copy).map(Some);
        }
        Ok(None)
    }

    fn pull(&self, cache: &Cache, name: &str) -> Result<Image> {
        let full_name = pull::qualified(name);
        let engine = self.usable_engines().next();
        // A short name may mean a local image of the engine that is down. Anyone can publish an
        // image with that name.
        if pull::registry(name).is_none() && engine != Some(Engine::Docker) {
            let hint = format!("start it. If you mean the public image, write `{full_name}`");
            self.refuse_broken_engines(&hint)?;
        }

        if let Some(engine) = engine {
            pull::with_engine(engine, &full_name)?;
            return Ok(self
                .local(cache, &full_name)?
                .ok_or("it is still missing after being pulled")?);
        }
        cache.get_or_fetch(&full_name, &|| {
            let archive = cache.scratch("image.tar");
            pull::with_skopeo(&full_name, &archive)?;
            import(cache, &archive, None)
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
