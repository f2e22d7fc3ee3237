//! Where the first files of an image or a mount come from, and which metadata they get.
//!
//! An unprivileged user cannot store the owners, FIFOs or capabilities of an image on the host. So
//! those are kept in a table beside its files.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::host;
use crate::config::Owner;

/// An unpacked image has this private-use character, plus the value of the byte, for each byte of a
/// name that is not UTF-8.
const ESCAPED_BYTES: u32 = 0x10_fe00;

/// A file or a directory of the host, of which a machine gets a copy.
#[derive(Clone, Debug)]
pub struct Source {
    /// The source's absolute path, without symbolic links.
    pub path: Arc<str>,
    /// The metadata of the copy, and of all files below it.
    pub metadata: Metadata,
}

/// Decides the owners, modes and times of copied files.
#[derive(Clone, Debug)]
pub enum Metadata {
    /// The files belong to the user 1000, with the mode 644 or 755, on any computer.
    Uniform,
    /// The files keep their owners and modes, as in a bind mount. Their times are uniform, because
    /// those differ in each checkout.
    Host,
    /// The files keep all that their image says. The table is by paths on the host. A file that it
    /// lacks has the owner of its directory, and also its time unless it is a regular file.
    Image(Arc<BTreeMap<String, Attributes>>),
}

/// The metadata of a file in an image.
#[derive(Clone, Debug)]
pub struct Attributes {
    /// The file's owner and mode.
    pub permissions: Permissions,
    /// The file's modification time, in seconds since 1970.
    pub modified: u64,
    /// Whether the empty file on the host stands for a FIFO.
    pub is_fifo: bool,
    /// Set if the file has several names.
    pub hard_links: Option<HardLinks>,
    /// The file's extended attributes, by their names.
    pub extended: BTreeMap<String, Vec<u8>>,
}

/// The owner and the mode of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Permissions {
    /// The file's user and group.
    pub owner: Owner,
    /// The lowest 12 bits of the file's mode.
    pub mode: u32,
}

/// What all names of one file in an image have in common. As on overlayfs, changing the file
/// separates that name from the others.
#[derive(Clone, Copy, Debug)]
pub struct HardLinks {
    /// Identifies the file within its image.
    pub id: u32,
    /// The number of the file's names.
    pub count: u32,
}

impl Source {
    pub(super) fn child(&self, name: &[u8]) -> Option<Self> {
        let path = host::join(&self.path, name)
            .or_else(|| host::join(&self.path, escape(name).as_bytes()))?;
        Some(Self { path, metadata: self.metadata.clone() })
    }
}

fn escape(name: &[u8]) -> String {
    let mut text = String::new();
    for chunk in name.utf8_chunks() {
        text += chunk.valid();
        for byte in chunk.invalid() {
            text.extend(char::from_u32(ESCAPED_BYTES + u32::from(*byte)));
        }
    }
    text
}

/// The name that programs see for one on the host.
pub(super) fn unescape(name: String) -> Vec<u8> {
    if name.is_ascii() {
        return name.into_bytes();
    }
    let mut bytes = Vec::new();
    for letter in name.chars() {
        match u8::try_from(u32::from(letter).wrapping_sub(ESCAPED_BYTES)) {
            Ok(byte) => bytes.push(byte),
            Err(_) => bytes.extend(letter.encode_utf8(&mut [0; 4]).bytes()),
        }
    }
    bytes
}
