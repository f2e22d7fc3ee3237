//! Unpacks a layer, which is a tar file, into a directory of the cache.
//!
//! The contents of regular files go into numbered files. All names, links and attributes go into
//! `entries.json`, from which `root` builds the directory tree. So no path from the archive reaches
//! the host's file system here.

use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::path::{Component, Path};
use std::time::{Duration, UNIX_EPOCH};

use protosim_decompress::decompress;
use serde::{Deserialize, Serialize};
use tar::EntryType;

use super::digest::{Digest, Verifier};
use super::unpacked::Attributes;
use crate::{Diagnostic, Result};

const ENTRIES: &str = "entries.json";

#[derive(Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) path: String,
    pub(super) kind: Kind,
    pub(super) attributes: Attributes,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Kind {
    /// Its contents are in the file that is named after the index of the entry.
    File,
    Directory,
    Symlink(String),
    HardLink(String),
    /// A device or a FIFO, which is left out.
    Special,
}

/// A relative path without `.` and `..`. As in a container, `..` does not leave the root.
pub(super) fn normalize(path: &Path) -> String {
    let mut names = Vec::new();
    for component in path.components() {
        match component {
            Component::Normal(name) => names.push(name.to_string_lossy()),
            Component::ParentDir => drop(names.pop()),
            Component::Prefix(_) | Component::RootDir | Component::CurDir => {}
        }
    }
    names.join("/")
}

/// Fills an empty directory. `digest` is that of the layer without its compression.
pub(super) fn unpack(blob: &mut dyn Read, digest: &Digest, directory: &Path) -> Result<()> {
    let mut uncompressed = decompress(BufReader::new(blob))?;
    let mut verifier = Verifier::new(&mut uncompressed);
    let entries = extract(&mut verifier, directory);
    // A wrong digest explains more than the error that it causes.
    verifier.verify(digest)?;

    let json = serde_json::to_vec(&entries?).map_err(Diagnostic::new)?;
    Ok(fs::write(directory.join(ENTRIES), json)?)
}

fn extract(archive: &mut dyn Read, directory: &Path) -> Result<Vec<Entry>> {
    let mut entries = Vec::new();
    for member in tar::Archive::new(archive).entries()? {
        let mut member = member?;
        let header = member.header();
        let format = header.entry_type();
        if format == EntryType::XGlobalHeader {
            continue;
        }

        let id = |id: io::Result<u64>| u32::try_from(id.unwrap_or(0)).map_err(Diagnostic::new);
        let attributes = Attributes {
            user: id(header.uid())?,
            group: id(header.gid())?,
            mode: header.mode()? & 0o7777,
        };
        let kind = match (format, member.link_name()?) {
            (EntryType::Directory, _) => Kind::Directory,
            (EntryType::Symlink, Some(target)) => Kind::Symlink(target.display().to_string()),
            (EntryType::Link, Some(target)) => Kind::HardLink(normalize(&target)),
            (EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse, _) => Kind::File,
            _ => Kind::Special,
        };
        if let Kind::File = kind {
            let mut file = File::create(directory.join(entries.len().to_string()))?;
            io::copy(&mut member, &mut file)?;
            // The time decides whether the bytecode of a Python module is stale.
            let modified = Duration::from_secs(member.header().mtime().unwrap_or(0));
            file.set_modified(UNIX_EPOCH.checked_add(modified).unwrap_or(UNIX_EPOCH))?;
        }
        entries.push(Entry { path: normalize(&member.path()?), kind, attributes });
    }
    Ok(entries)
}

/// The entries of the layer that was unpacked into `directory`, in the order of its archive.
pub(super) fn entries(directory: &Path) -> Result<Vec<Entry>> {
    crate::parse_json(&fs::read(directory.join(ENTRIES))?)
}
