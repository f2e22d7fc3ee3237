//! Images in files: an OCI layout or the output of `docker save`, as a directory or a tar file.
//!
//! An archive can hold several images. Docker lists them in `manifest.json`, and an OCI layout in
//! `index.json`. A tar file is never extracted: its members are read at their offsets.
//!
//! The image store opens one for a name such as `oci:DIRECTORY`, or after an export from a local
//! engine. `select` finds an image's configuration and the list of its layers, which the cache then
//! reads through `Source`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{Read, Seek as _, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::digest::{Digest, Verifier};
use super::layer::normalize;
use super::manifest::{Blob, Descriptor, Manifest, Parts, Source};
use crate::{Diagnostic, Result};

const NAME_ANNOTATION: &str = "org.opencontainers.image.ref.name";

pub(super) struct Archive {
    path: PathBuf,
    /// Where a tar file has each member. `None` for a directory.
    members: Option<BTreeMap<String, Range<u64>>>,
}

/// An item of Docker's `manifest.json`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SavedImage {
    config: String,
    repo_tags: Option<Vec<String>>,
    layers: Vec<String>,
}

impl Archive {
    pub(super) fn new(path: &Path) -> Result<Self> {
        let unreadable =
            |error| Diagnostic::new(error).within(path.display()).hint("correct the path");
        let metadata = path.metadata().map_err(unreadable)?;
        if metadata.is_dir() {
            return Ok(Self { path: path.to_owned(), members: None });
        }

        let members = index_members(path, metadata.len()).map_err(|_| {
            Diagnostic::new("the archive is truncated, damaged or compressed")
                .hint("save the image again, as a plain tar file")
        })?;
        Ok(Self { path: path.to_owned(), members: Some(members) })
    }

    /// The image with this name, or the only one.
    pub(super) fn select(&self, wanted: Option<&str>) -> Result<Parts> {
        let list = Blob::Named("manifest.json".to_owned());
        if let Err(error) = self.open(&list) {
            tracing::debug!(%error, "not a Docker archive: reading it as an OCI layout");
            return self.select_from_oci(wanted);
        }
        let images = crate::parse_json(&self.read(&list)?);
        self.select_from_docker(images.map_err(|error| error.within("manifest.json"))?, wanted)
    }

    fn select_from_oci(&self, wanted: Option<&str>) -> Result<Parts> {
        let mut index = Manifest::read(self, &Blob::Named("index.json".to_owned()))?;
        let name = |image: &Descriptor| {
            image.annotations.get(NAME_ANNOTATION).cloned().unwrap_or_default()
        };
        // One name can have several entries, one for each platform.
        let names: BTreeSet<_> = index.manifests.iter().map(name).collect();
        if names.iter().filter(|name| is_wanted(name, wanted)).count() != 1 {
            return Err(ambiguous(names));
        }

        index.manifests.retain(|image| is_wanted(&name(image), wanted));
        index.resolve(self, 0)
    }

    fn select_from_docker(
        &self,
        mut images: Vec<SavedImage>,
        wanted: Option<&str>,
    ) -> Result<Parts> {
        let names = images.iter().flat_map(|image| image.repo_tags.clone()).flatten().collect();
        if wanted.is_some() {
            images
                .retain(|image| image.repo_tags.iter().flatten().any(|tag| is_wanted(tag, wanted)));
        }
        let [saved] = &*images else { return Err(ambiguous(names)) };

        let config = self.read(&Blob::Named(saved.config.clone()))?;
        // Only the name of the file has the digest of the configuration.
        let stem = saved.config.trim_end_matches(".json").rsplit(['/', ':']).next();
        if let Ok(digest) = Digest::try_from(format!("sha256:{}", stem.unwrap_or_default())) {
            Verifier::new(&mut &*config).verify(&digest)?;
        }
        Ok(Parts { config, layers: saved.layers.iter().cloned().map(Blob::Named).collect() })
    }
}

/// The user may leave out leading components: `app:v1` selects `localhost/app:v1`. The tag
/// `latest` is optional too.
fn is_wanted(name: &str, wanted: Option<&str>) -> bool {
    let whole = |name: &str| format!("/{}", name.trim_end_matches(":latest"));
    wanted.is_none_or(|wanted| whole(name).ends_with(&whole(wanted)))
}

fn ambiguous(names: BTreeSet<String>) -> Diagnostic {
    let names = Vec::from_iter(names).join(", ");
    Diagnostic::new("this does not name exactly one image")
        .hint(format!("after the path, write `:` and one of: {names}"))
}

/// The byte range of each member of a tar file with `size` bytes.
fn index_members(path: &Path, size: u64) -> Result<BTreeMap<String, Range<u64>>> {
    let mut members = BTreeMap::new();
    let mut links = Vec::new();
    for entry in tar::Archive::new(File::open(path)?).entries_with_seek()? {
        let entry = entry?;
        let name = normalize(&entry.path()?);
        let range =
            entry.raw_file_position()..entry.raw_file_position().saturating_add(entry.size());
        if range.end > size {
            return Err(Diagnostic::new("a member is incomplete"));
        }
        if let Some(target) = entry.link_name()? {
            links.push((normalize(&Path::new(&name).with_file_name(&*target)), name));
        } else {
            members.insert(name, range);
        }
    }

    // Docker stores a repeated layer as a link.
    for (target, name) in links {
        if let Some(range) = members.get(&target) {
            members.insert(name, range.clone());
        }
    }
    Ok(members)
}

impl Source for Archive {
    fn open(&self, blob: &Blob) -> Result<Box<dyn Read>> {
        let name = match blob {
            Blob::Data(digest) => format!("blobs/sha256/{}", digest.hex()),
            Blob::Named(name) => normalize(name.as_ref()),
        };
        let missing = || Diagnostic::new(format!("it is incomplete: {name} is missing"));
        let Some(members) = &self.members else {
            return Ok(Box::new(File::open(self.path.join(&name)).map_err(|_| missing())?));
        };
        let range = members.get(&name).ok_or_else(missing)?;
        let mut file = File::open(&self.path)?;
        file.seek(SeekFrom::Start(range.start))?;
        Ok(Box::new(file.take(range.end - range.start)))
    }
}
