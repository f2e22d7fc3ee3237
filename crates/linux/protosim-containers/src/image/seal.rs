//! Detects that an entry of the cache has changed since it was unpacked.
//!
//! A power loss, a full disk or an interrupted copy can leave files empty, short or missing. So each
//! entry has a *seal*: a hash of the names, sizes and modification times of its files. Checking the
//! seal does not read the files, and so takes a small part of the time that unpacking does.

use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;
use std::{fs, io};

use sha2::{Digest as _, Sha256};

const SEAL: &str = "seal";

/// Records the current state of an entry's directory.
pub(super) fn write(entry: &Path) -> io::Result<()> {
    fs::write(entry.join(SEAL), compute(entry)?)
}

/// Whether the entry exists, and is in the recorded state.
pub(super) fn is_intact(entry: &Path) -> bool {
    fs::read(entry.join(SEAL)).is_ok_and(|seal| compute(entry).is_ok_and(|found| found == seal))
}

fn compute(entry: &Path) -> io::Result<Vec<u8>> {
    let mut hasher = Sha256::new();
    let mut directories = vec![PathBuf::new()];
    while let Some(directory) = directories.pop() {
        let mut children = fs::read_dir(entry.join(&directory))?.collect::<io::Result<Vec<_>>>()?;
        children.sort_by_cached_key(fs::DirEntry::file_name);
        for child in children {
            let path = directory.join(child.file_name());
            if path == Path::new(SEAL) {
                continue;
            }
            let kind = child.file_type()?;
            let state = if kind.is_dir() {
                directories.push(path.clone());
                "directory".to_owned()
            } else if kind.is_symlink() {
                format!("link {}", fs::read_link(child.path())?.display())
            } else {
                // A copy of the cache, as in CI, may keep only whole seconds.
                let metadata = child.metadata()?;
                let modified = metadata.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
                format!("file {} {}", metadata.len(), modified.as_secs())
            };
            hasher.update(format!("{}\0{state}\0", path.display()));
        }
    }
    Ok(hasher.finalize().to_vec())
}
