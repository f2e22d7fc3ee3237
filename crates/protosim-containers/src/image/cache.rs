//! The directory with unpacked layers and images.
//!
//! Each entry is prepared in a scratch directory, verified, and then renamed. So an entry is
//! complete or absent, wherever a process is interrupted.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use super::digest::{Digest, Verifier};
use super::layer;
use super::manifest::{Blob, Config, Parts, Source};
use super::root::Tree;
use super::unpacked::Image;
use crate::{Diagnostic, Result};

const CONFIG: &str = "config.json";
const ATTRIBUTES: &str = "attributes.json";
const ROOT: &str = "root";

/// The cache, locked against other processes.
pub(super) struct Cache {
    directory: PathBuf,
    _lock: File,
}

impl Cache {
    pub(super) fn open(directory: &Path) -> Result<Self> {
        fs::create_dir_all(directory)?;
        let lock = File::create(directory.join("lock"))?;
        lock.lock()?;
        let cache = Self { directory: directory.canonicalize()?, _lock: lock };
        fs::remove_dir_all(cache.scratch("")).ok();
        for part in ["images", "layers", "names", "partial"] {
            fs::create_dir_all(directory.join(part))?;
        }
        Ok(cache)
    }

    /// A path for a temporary file.
    pub(super) fn scratch(&self, name: &str) -> PathBuf {
        self.directory.join("partial").join(name)
    }

    fn entry(&self, part: &str, digest: &Digest) -> PathBuf {
        self.directory.join(part).join(digest.hex())
    }

    /// The image that is known under a name, or else the one from `fetch`.
    pub(super) fn named(&self, name: &str, fetch: &dyn Fn() -> Result<Image>) -> Result<Image> {
        let path = self.entry("names", &Digest::of(name.as_bytes()));
        let known = || self.load(&fs::read_to_string(&path)?.try_into()?);
        known().or_else(|_| {
            let image = fetch()?;
            fs::write(&path, &image.id)?;
            Ok(image)
        })
    }

    fn load(&self, id: &Digest) -> Result<Image> {
        let directory = self.entry("images", id);
        Ok(Image {
            id: id.to_string(),
            root: directory.join(ROOT).display().to_string(),
            settings: Config::parse(&fs::read(directory.join(CONFIG))?)?.config.unwrap_or_default(),
            attributes: crate::parse_json(&fs::read(directory.join(ATTRIBUTES))?)?,
        })
    }

    /// Unpacks what the cache lacks of an image.
    pub(super) fn import(&self, source: &dyn Source, parts: &Parts) -> Result<Image> {
        let id = Digest::of(&parts.config);
        let digests = Config::parse(&parts.config)?.rootfs.diff_ids;
        if digests.len() != parts.layers.len() {
            return Err(Diagnostic::new(
                "its manifest and its configuration have different layers",
            ));
        }
        self.provide("images", &id, &|directory| {
            let mut tree = Tree::default();
            for (number, (blob, digest)) in (1..).zip(parts.layers.iter().zip(&digests)) {
                let layer = self.provide("layers", digest, &|to| unpack(source, blob, digest, to));
                layer
                    .and_then(|layer| tree.add(&layer))
                    .map_err(|error| error.within(format!("layer {number}")))?;
            }
            let attributes = tree.write(&directory.join(ROOT))?;
            fs::write(
                directory.join(ATTRIBUTES),
                serde_json::to_vec(&attributes).map_err(Diagnostic::new)?,
            )?;
            Ok(fs::write(directory.join(CONFIG), &parts.config)?)
        })?;
        self.load(&id).map_err(|error| {
            error.or_hint(format!("remove the cache {}", self.directory.display()))
        })
    }

    fn provide(
        &self,
        part: &str,
        digest: &Digest,
        fill: &dyn Fn(&Path) -> Result<()>,
    ) -> Result<PathBuf> {
        let (entry, scratch) = (self.entry(part, digest), self.scratch(part));
        if !entry.exists() {
            fs::create_dir(&scratch)?;
            fill(&scratch)?;
            fs::rename(&scratch, &entry)?;
        }
        Ok(entry)
    }
}

impl Drop for Cache {
    fn drop(&mut self) {
        fs::remove_dir_all(self.scratch("")).ok();
    }
}

fn unpack(source: &dyn Source, blob: &Blob, digest: &Digest, directory: &Path) -> Result<()> {
    let mut reader = source.open(blob)?;
    let Blob::Data(stored) = blob else { return layer::unpack(&mut reader, digest, directory) };
    let mut verifier = Verifier::new(&mut reader);
    let result = layer::unpack(&mut verifier, digest, directory);
    verifier.verify(stored).and(result)
}
