//! The directory with unpacked layers and images.
//!
//! Each entry is prepared in a scratch directory, verified, and then renamed. So an entry is
//! complete or absent, wherever a process is interrupted. An entry that has been damaged afterwards
//! is unpacked again.
//!
//! - `layers/DIGEST` is an unpacked layer, which images share.
//! - `images/DIGEST` has the root directory of an image, its configuration and its file attributes.
//! - `names/HASH` has the digest of the image that was fetched under a name.
//! - `partial` is the scratch directory.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use super::digest::{Digest, Verifier};
use super::manifest::{Blob, Config, Parts, Source};
use super::root::Tree;
use super::unpacked::Image;
use super::{layer, limits, seal};
use crate::{Diagnostic, Result};

/// Ends the name of each entry, so that runs do not depend on which version has unpacked an image.
const FORMAT: &str = "v4";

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
        let lock = File::create(directory.join("lock"))?;
        lock.lock()?;
        let cache = Self { directory: directory.canonicalize()?, _lock: lock };

        // An interrupted process may have left files here.
        fs::remove_dir_all(cache.scratch("")).ok();
        for section in ["images", "layers", "names", "partial"] {
            fs::create_dir_all(directory.join(section))?;
        }
        Ok(cache)
    }

    /// A path for a temporary file.
    pub(super) fn scratch(&self, name: &str) -> PathBuf {
        self.directory.join("partial").join(name)
    }

    fn entry(&self, section: &str, digest: &Digest) -> PathBuf {
        self.directory.join(section).join(format!("{}.{FORMAT}", digest.hex()))
    }

    /// The image that is known under a name, or else the one from `fetch`.
    pub(super) fn get_or_fetch(
        &self,
        name: &str,
        fetch: &dyn Fn() -> Result<Image>,
    ) -> Result<Image> {
        let path = self.entry("names", &Digest::of(name.as_bytes()));
        let load_cached = || self.load(&fs::read_to_string(&path)?.try_into()?);
        match load_cached() {
            Ok(image) => return Ok(image),
            Err(error) => tracing::debug!(name, %error, "the image is not cached: fetching it"),
        }

        let image = fetch()?;
        fs::write(&path, &image.id)?;
        Ok(image)
    }

    pub(super) fn load(&self, id: &Digest) -> Result<Image> {
        if !seal::is_intact(&self.entry("images", id)) {
            return Err("the cache has no intact copy".into());
        }
        self.read(id)
    }

    /// Reads an image whose seal has been checked.
    fn read(&self, id: &Digest) -> Result<Image> {
        let directory = self.entry("images", id);
        crate::cache::mark_used(&directory);
        let config = Config::parse(&fs::read(directory.join(CONFIG))?)?;
        Ok(Image {
            layers: config.rootfs.diff_ids.iter().map(Digest::to_string).collect(),
            id: id.to_string(),
            root: directory.join(ROOT).display().to_string(),
            settings: config.config.unwrap_or_default(),
            attributes: crate::parse_json(&fs::read(directory.join(ATTRIBUTES))?)?,
        })
    }

    /// Unpacks what the cache lacks of an image.
    pub(super) fn import(&self, source: &dyn Source, parts: &Parts) -> Result<Image> {
        let id = Digest::of(&parts.config);
        let digests = Config::parse(&parts.config)?.rootfs.diff_ids;
        limits::LAYERS.check(digests.len())?;
        if digests.len() != parts.layers.len() {
            return Err(Diagnostic::new(
                "its manifest and its configuration have different layers",
            ));
        }

        self.get_or_create("images", &id, &|directory| {
            let mut tree = Tree::default();
            for (number, (blob, digest)) in (1..).zip(parts.layers.iter().zip(&digests)) {
                let layer =
                    self.get_or_create("layers", digest, &|to| unpack(source, blob, digest, to));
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
        self.read(&id)
    }

    /// The directory of an entry. If it is missing or damaged, `fill` first writes its contents.
    fn get_or_create(
        &self,
        section: &str,
        digest: &Digest,
        fill: &dyn Fn(&Path) -> Result<()>,
    ) -> Result<PathBuf> {
        let entry = self.entry(section, digest);
        let scratch = self.scratch(section);
        if seal::is_intact(&entry) {
            return Ok(entry);
        }
        let is_damaged = entry.exists();
        if is_damaged {
            writeln!(io::stderr(), "{} is damaged: unpacking it again", entry.display()).ok();
        }

        fs::create_dir(&scratch)?;
        fill(&scratch)?;
        seal::write(&scratch)?;
        if is_damaged {
            fs::remove_dir_all(&entry)?;
        }
        fs::rename(&scratch, &entry)?;
        Ok(entry)
    }
}

impl Drop for Cache {
    fn drop(&mut self) {
        fs::remove_dir_all(self.scratch("")).ok();
    }
}

/// Unpacks a layer. `digest` covers the uncompressed bytes, and the blob's own the stored ones.
fn unpack(source: &dyn Source, blob: &Blob, digest: &Digest, directory: &Path) -> Result<()> {
    let mut reader = source.open(blob)?;
    let Blob::Data(stored) = blob else { return layer::unpack(&mut reader, digest, directory) };
    let mut verifier = Verifier::new(&mut reader);
    let result = layer::unpack(&mut verifier, digest, directory);
    // A wrong digest explains more than the error that it causes.
    verifier.verify(stored).and(result)
}
