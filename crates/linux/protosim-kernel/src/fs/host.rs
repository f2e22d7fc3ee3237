//! Read-only access to the host's files, such as programs and libraries.
//!
//! All that a program learns about them follows from their paths and contents. Real timestamps
//! would make a run differ between hosts, so they only decide whether Python's bytecode is stale.
//!
//! The kernel does no I/O itself, so `read`, `stat` and path lookups come here, and these functions
//! ask the `Platform`.

use std::sync::Arc;

use crate::abi::*;
use crate::clock::{Nanos, SECOND};
use crate::platform::{HostFile, Platform};

/// The time of all files that are older than the machine: the start of the year 2000.
pub(super) const EPOCH: Nanos = 946_684_800 * SECOND;

/// The path of a directory entry, or `None` if its name is not UTF-8.
pub(super) fn join(directory: &str, name: &[u8]) -> Option<Arc<str>> {
    Some([directory, "/", str::from_utf8(name).ok()?].concat().into())
}

/// The size in bytes that programs see. Directories and inaccessible files count as one page.
pub(super) fn size(platform: &mut dyn Platform, path: &str) -> u64 {
    match platform.host_file(path) {
        Some(HostFile::Regular { size, .. }) => size,
        Some(HostFile::Link(target)) => target.len() as u64,
        Some(HostFile::Directory | HostFile::Forbidden { .. }) | None => PAGE,
    }
}

pub(super) fn read(
    platform: &mut dyn Platform,
    path: &str,
    offset: u64,
    length: usize,
) -> Result<Vec<u8>, Errno> {
    let mut bytes = vec![0; length.min(size(platform, path).saturating_sub(offset) as usize)];
    if !bytes.is_empty() {
        let count = platform.read_host(path, offset, &mut bytes).ok_or(Errno::EACCES)?;
        bytes.truncate(count);
    }
    Ok(bytes)
}

/// The modification time that programs see.
pub(super) fn modified(platform: &mut dyn Platform, path: &str) -> Nanos {
    compiled_at(platform, path).unwrap_or(EPOCH)
}

/// The time that the bytecode of a Python module expects of its source (PEP 552). With any other,
/// Python compiles the module again at each start.
fn compiled_at(platform: &mut dyn Platform, path: &str) -> Option<Nanos> {
    let (directory, module) = path.strip_suffix(".py")?.rsplit_once('/')?;
    let HostFile::Regular { modified, .. } = platform.host_file(path)? else { return None };
    let cache = format!("{directory}/__pycache__");
    if platform.host_file(&cache)? != HostFile::Directory {
        return None;
    }

    // Each version of Python, and pytest, has a file of its own.
    let prefix = format!("{module}.");
    let names = platform.host_directory(&cache);
    let names = names.iter().filter(|name| name.starts_with(&prefix));
    let mut times = names.filter_map(|name| source_time(platform, &format!("{cache}/{name}")));

    // Copying an installation often loses its times, and its modules are not edited.
    if HostFile::is_installed_for_python(path) {
        return times.next().map(|seconds| seconds * SECOND);
    }

    // The bytecode of the user's own modules counts only if Python would accept it on the host.
    let seconds = times.find(|seconds| *seconds == modified)?;
    // Python will not read the source, but an edit must still count as a change of the run's input.
    read(platform, path, 0, 1).ok()?;
    Some(seconds * SECOND)
}

impl HostFile {
    /// Whether a path is in Python's library or its packages, where the host's times never matter.
    #[must_use]
    pub fn is_installed_for_python(path: &str) -> bool {
        ["/lib/python", "/lib64/python"].iter().any(|part| path.contains(part))
    }
}

/// The source's time in the header of a bytecode file, in seconds.
fn source_time(platform: &mut dyn Platform, bytecode: &str) -> Option<u64> {
    // The header has four words: a magic number, flags, the source's time, and its size. Any flag
    // means that the source is checked by its hash instead.
    let header = read(platform, bytecode, 0, <[u32; 4]>::SIZE).ok()?;
    if header.len() != <[u32; 4]>::SIZE {
        return None;
    }
    let [_, flags, seconds, _] = <[u32; 4]>::from_bytes(&header);
    if flags == 0 { Some(seconds.into()) } else { None }
}
