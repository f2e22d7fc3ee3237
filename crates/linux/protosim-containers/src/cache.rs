//! The user's cache directory, which has unpacked images, saved boots, surveys and builds of tests.
//!
//! Only its owner may enter it: an image can have secret files, and a boot has the memory of its
//! programs. Each command that uses it holds a shared lock until it exits, so that [`prune`] never
//! removes the files of a running simulation.

use std::fs::{self, File, TryLockError};
use std::io;
#[cfg(unix)]
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use crate::{Diagnostic, Result};

/// The directories whose entries can be removed one by one. An image does not need its layers.
const SECTIONS: [&str; 8] =
    ["boots", "builds", "calm-runs", "images", "layers", "partial", "spin-loops", "surveys"];

const LOCK_FILE: &str = "in-use";

static SHARED_LOCK: OnceLock<File> = OnceLock::new();

/// `protosim` in the user's cache directory. It may not exist yet.
#[must_use]
pub fn directory() -> PathBuf {
    match std::env::var_os("XDG_CACHE_HOME") {
        Some(cache) if !cache.is_empty() => PathBuf::from(cache).join("protosim"),
        _ => std::env::home_dir().unwrap_or_default().join(".cache/protosim"),
    }
}

/// Creates the [`directory`], and protects it from [`prune`] for the life of this process.
///
/// # Errors
///
/// If it is not writable, or belongs to another user.
pub fn open() -> Result<PathBuf> {
    let lock = create()?;
    lock.lock_shared()?;
    SHARED_LOCK.get_or_init(|| lock);
    Ok(directory())
}

/// Makes the directory private, and returns its lock file.
fn create() -> Result<File> {
    let path = directory();
    let attempt = || {
        fs::create_dir_all(&path)?;
        #[cfg(unix)]
        if path.metadata()?.mode() & 0o077 != 0 {
            fs::set_permissions(&path, fs::Permissions::from_mode(0o700))?;
        }
        File::options().read(true).append(true).create(true).open(path.join(LOCK_FILE))
    };
    attempt().map_err(|error: io::Error| {
        Diagnostic::new(error)
            .within(path.display())
            .hint("set XDG_CACHE_HOME to a directory of your own")
    })
}

/// Makes an entry count as new.
#[expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "no run sees this time")]
pub fn mark_used(entry: &Path) {
    // If this fails, the entry is only pruned too early.
    File::open(entry).and_then(|file| file.set_modified(std::time::SystemTime::now())).ok();
}

/// The sizes of the entries that [`prune`] has looked at, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pruned {
    /// The total size of the removed entries, in bytes.
    pub removed: u64,
    /// The total size of the remaining entries, in bytes.
    pub kept: u64,
}

/// Removes the entries that have not been used for `max_age`.
///
/// # Errors
///
/// If another command is using the cache, or an entry cannot be removed.
pub fn prune(max_age: Duration) -> Result<Pruned> {
    let lock = create()?;
    lock.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => {
            Diagnostic::new("another protosim is using the cache").hint("wait until it has exited")
        }
        TryLockError::Error(error) => error.into(),
    })?;

    // An entry leaves by a rename, so that an interruption cannot leave half of it in use.
    let trash = directory().join("trash");
    fs::remove_dir_all(&trash).ok();
    fs::create_dir(&trash)?;
    let sections = SECTIONS.map(|section| entries(&directory().join(section)));
    let sizes = Vec::from_iter(sections.concat().into_iter().map(|entry| (size(&entry), entry)));
    let mut pruned = Pruned::default();
    for (number, (size, entry)) in sizes.iter().enumerate() {
        if entry.symlink_metadata()?.modified()?.elapsed().unwrap_or_default() < max_age {
            pruned.kept += size;
        } else {
            pruned.removed += size;
            fs::rename(entry, trash.join(number.to_string()))?;
        }
    }
    fs::remove_dir_all(trash)?;
    Ok(pruned)
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// The bytes below a path. The hard links of a file share its size.
fn size(path: &Path) -> u64 {
    let Ok(metadata) = path.symlink_metadata() else { return 0 };
    if metadata.is_dir() {
        return entries(path).iter().map(|entry| size(entry)).sum();
    }
    #[cfg(unix)]
    if metadata.nlink() > 1 {
        return metadata.len() / metadata.nlink();
    }
    metadata.len()
}
