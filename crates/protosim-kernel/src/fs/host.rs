//! The files of the host. All that programs learn about them follows from paths and contents.

use std::sync::Arc;

use crate::abi::*;
use crate::clock::{Nanos, SECOND};
use crate::platform::{HostFile, Platform};

/// The time of all files that are older than the machine: the start of the year 2000.
pub(super) const EPOCH: Nanos = 946_684_800 * SECOND;

pub(super) fn join(directory: &str, name: &[u8]) -> Option<Arc<str>> {
    Some([directory, "/", str::from_utf8(name).ok()?].concat().into())
}

pub(super) fn size(platform: &mut dyn Platform, path: &str) -> u64 {
    match platform.host_file(path) {
        Some(HostFile::Regular { size, .. }) => size,
        Some(HostFile::Link(target)) => target.len() as u64,
        Some(HostFile::Directory | HostFile::Forbidden { .. }) | None => 4096,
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

pub(super) fn modified(platform: &mut dyn Platform, path: &str) -> Nanos {
    compiled_at(platform, path).unwrap_or(EPOCH)
}

/// The time that the bytecode of an installed Python module expects of its source (PEP 552).
///
/// With any other, Python compiles its libraries at each start. The user's own modules may have
/// been edited since they were compiled, so they don't get it.
fn compiled_at(platform: &mut dyn Platform, path: &str) -> Option<Nanos> {
    let (directory, module) = path.strip_suffix(".py")?.rsplit_once('/')?;
    let cache = format!("{directory}/__pycache__");
    let is_installed = ["/lib/python", "/lib64/python"].iter().any(|part| path.contains(part));
    if !is_installed || platform.host_file(&cache)? != HostFile::Directory {
        return None;
    }
    let prefix = format!("{module}.");
    let name = platform.host_directory(&cache).into_iter().find(|it| it.starts_with(&prefix))?;
    let header = read(platform, &format!("{cache}/{name}"), 0, 16).ok()?;
    (header.len() == 16 && header.u32_at(4) == 0).then(|| u64::from(header.u32_at(8)) * SECOND)
}
