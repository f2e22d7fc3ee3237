//! Unpacks a layer, which is a tar file, into a directory of the cache.
//!
//! The contents of regular files go into numbered files. All names, links and attributes go into
//! `entries.json`, from which `root` builds the directory tree. So no path from the archive reaches
//! the host's file system here.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::path::{Component, Path};
use std::time::{Duration, UNIX_EPOCH};

use protosim_decompress::decompress;
use serde::{Deserialize, Serialize};
use tar::EntryType;

use super::digest::{Digest, Verifier};
use super::limits;
use super::unpacked::Attributes;
use crate::{Diagnostic, Result};

const ENTRIES: &str = "entries.json";

/// A byte of a name that is not UTF-8 is stored as this private-use character plus its value. The
/// simulated kernel reverses that.
const ESCAPED_BYTES: u32 = 0x10_fe00;

/// Begins the key of a PAX record that holds an extended attribute.
const XATTR_PREFIX: &str = "SCHILY.xattr.";

#[derive(Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) path: String,
    pub(super) kind: Kind,
    pub(super) attributes: Attributes,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Kind {
    /// A file, whose contents are in the file that is named after the index of the entry. A FIFO is
    /// stored as an empty file.
    File,
    Directory,
    Symlink(String),
    HardLink(String),
    /// A device, which is left out.
    Device,
}

fn escape(name: &OsStr) -> String {
    let mut text = String::new();
    for chunk in name.as_encoded_bytes().utf8_chunks() {
        text += chunk.valid();
        for byte in chunk.invalid() {
            text.extend(char::from_u32(ESCAPED_BYTES + u32::from(*byte)));
        }
    }
    text
}

/// A relative path without `.` and `..`. As in a container, `..` does not leave the root.
pub(super) fn normalize(path: &Path) -> String {
    let mut names = Vec::new();
    for component in path.components() {
        match component {
            Component::Normal(name) => names.push(escape(name)),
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
    let mut size = 0_u64;
    for member in tar::Archive::new(archive).entries()? {
        let mut member = member?;
        size = size.saturating_add(member.size());
        limits::LAYER_BYTES.check(size)?;
        limits::FILES.check(entries.len() + 1)?;
        limits::PATH_BYTES.check(member.path_bytes().len())?;
        limits::PATH_BYTES.check(member.link_name_bytes().map_or(0, |target| target.len()))?;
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
            modified: header.mtime().unwrap_or(0),
            is_fifo: format == EntryType::Fifo,
            hard_links: None,
            extended: extended_attributes(&mut member)?,
        };
        let kind = match (format, member.link_name()?) {
            (EntryType::Directory, _) => Kind::Directory,
            (EntryType::Symlink, Some(target)) => Kind::Symlink(escape(target.as_os_str())),
            (EntryType::Link, Some(target)) => Kind::HardLink(normalize(&target)),
            (
                EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse | EntryType::Fifo,
                _,
            ) => Kind::File,
            _ => Kind::Device,
        };
        if let Kind::File = kind {
            let mut file = File::create(directory.join(entries.len().to_string()))?;
            io::copy(&mut member, &mut file)?;
            // The time decides whether the bytecode of a Python module is stale.
            let modified = Duration::from_secs(attributes.modified);
            file.set_modified(UNIX_EPOCH.checked_add(modified).unwrap_or(UNIX_EPOCH))?;
        }
        entries.push(Entry { path: normalize(&member.path()?), kind, attributes });
    }
    Ok(entries)
}

/// The user's attributes, and file capabilities. The others describe the computer of the build.
fn extended_attributes(
    member: &mut tar::Entry<'_, impl Read>,
) -> Result<BTreeMap<String, Vec<u8>>> {
    let mut attributes = BTreeMap::new();
    for record in member.pax_extensions()?.into_iter().flatten().flatten() {
        if let Some(name) = record.key().unwrap_or_default().strip_prefix(XATTR_PREFIX)
            && (name.starts_with("user.") || name == "security.capability")
        {
            attributes.insert(name.to_owned(), record.value_bytes().to_vec());
        }
    }
    Ok(attributes)
}

/// The entries of the layer that was unpacked into `directory`, in the order of its archive.
pub(super) fn entries(directory: &Path) -> Result<Vec<Entry>> {
    crate::parse_json(&fs::read(directory.join(ENTRIES))?)
}
