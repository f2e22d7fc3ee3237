//! Images in files: an OCI layout or the output of `docker save`, as a directory or a tar file.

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
struct Saved {
    config: String,
    repo_tags: Option<Vec<String>>,
    layers: Vec<String>,
}

impl Archive {
    pub(super) fn new(path: &Path) -> Result<Self> {
        let unreadable =
            |error| Diagnostic::new(error).within(path.display()).hint("correct the path");
        let metadata = path.metadata().map_err(unreadable)?;
        let members = (!metadata.is_dir()).then(|| members(path, metadata.len())).transpose();
        let members = members.map_err(|_| {
            Diagnostic::new("the archive is truncated, damaged or compressed")
                .hint("save the image again, as a plain tar file")
        })?;
        Ok(Self { path: path.to_owned(), members })
    }

    /// The image with this name, or the only one.
    pub(super) fn select(&self, wanted: Option<&str>) -> Result<Parts> {
        let is_wanted = |name: &String| {
            wanted.is_none_or(|wanted| format!("/{name}").ends_with(&format!("/{wanted}")))
        };
        let Ok(list) = self.read(&Blob::Named("manifest.json".to_owned())) else {
            let mut index = Manifest::read(self, &Blob::Named("index.json".to_owned()))?;
            let name =
                |it: &Descriptor| it.annotations.get(NAME_ANNOTATION).cloned().unwrap_or_default();
            let names: BTreeSet<_> = index.manifests.iter().map(name).collect();
            if names.iter().filter(|name| is_wanted(name)).count() != 1 {
                return Err(ambiguous(names));
            }
            index.manifests.retain(|descriptor| is_wanted(&name(descriptor)));
            return index.resolve(self);
        };
        let mut all: Vec<Saved> = crate::parse_json(&list)?;
        let names = all.iter().flat_map(|saved| saved.repo_tags.clone()).flatten().collect();
        all.retain(|saved| wanted.is_none() || saved.repo_tags.iter().flatten().any(is_wanted));
        let [saved] = &*all else { return Err(ambiguous(names)) };
        let config = self.read(&Blob::Named(saved.config.clone()))?;
        // Only the name of the file has the digest of the configuration.
        let stem = saved.config.trim_end_matches(".json").rsplit(['/', ':']).next();
        if let Ok(digest) = Digest::try_from(format!("sha256:{}", stem.unwrap_or_default())) {
            Verifier::new(&mut &*config).verify(&digest)?;
        }
        Ok(Parts { config, layers: saved.layers.iter().cloned().map(Blob::Named).collect() })
    }
}

fn ambiguous(names: BTreeSet<String>) -> Diagnostic {
    let names = Vec::from_iter(names).join(", ");
    Diagnostic::new("this does not name exactly one image")
        .hint(format!("after the path, write `:` and one of: {names}"))
}

fn members(path: &Path, size: u64) -> Result<BTreeMap<String, Range<u64>>> {
    let (mut members, mut links) = (BTreeMap::new(), Vec::new());
    for entry in tar::Archive::new(File::open(path)?).entries_with_seek()? {
        let entry = entry?;
        let name = normalize(&entry.path()?);
        let range =
            entry.raw_file_position()..entry.raw_file_position().saturating_add(entry.size());
        if range.end > size {
            return Err(Diagnostic::new("a member is incomplete"));
        } else if let Some(target) = entry.link_name()? {
            links.push((normalize(&Path::new(&name).with_file_name(&*target)), name));
        } else {
            members.insert(name, range);
        }
    }
    // Docker stores a repeated layer as a link.
    for (target, name) in links {
        members.extend(members.get(&target).cloned().map(|range| (name, range)));
    }
    Ok(members)
}

impl Source for Archive {
    fn open(&self, blob: &Blob) -> Result<Box<dyn Read>> {
        let name = match blob {
            Blob::Manifest(digest) | Blob::Data(digest) => format!("blobs/sha256/{}", digest.hex()),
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
