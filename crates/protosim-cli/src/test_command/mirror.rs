//! Keeps a copy of a project up to date, for a build tool that writes next to its sources.
//!
//! Unchanged files are left alone. So builds stay incremental, and a running sweep is undisturbed.

use std::path::Path;
use std::{fs, io};

use protosim_harness::search::artefacts::entries;

/// Makes the directory `copy` equal to `original`, apart from the paths of the latter that
/// `is_output` accepts.
pub(super) fn mirror(
    original: &Path,
    copy: &Path,
    is_output: &dyn Fn(&Path) -> bool,
) -> io::Result<()> {
    fs::create_dir_all(copy)?;
    for entry in fs::read_dir(copy)? {
        let entry = entry?;
        let source = original.join(entry.file_name());
        let kind = entry.file_type()?;
        let is_current = fs::symlink_metadata(&source).is_ok_and(|file| file.file_type() == kind);
        if is_output(&source) || is_current && !kind.is_symlink() {
            continue;
        }
        if kind.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
    }

    for source in entries(original) {
        let target = copy.join(source.file_name().unwrap_or_default());
        // In CI, the cache is often inside the project.
        if is_output(&source) || copy.starts_with(&source) {
            continue;
        }
        // Builds read the commit from `.git`, which is too large to copy.
        if source.is_symlink() || source.ends_with(".git") {
            #[cfg(unix)]
            std::os::unix::fs::symlink(&source, &target)?;
        } else if source.is_dir() {
            mirror(&source, &target, is_output)?;
        } else if source.is_file() {
            copy_if_changed(&source, &target)?;
        }
    }
    Ok(())
}

pub(super) fn copy_if_changed(source: &Path, target: &Path) -> io::Result<()> {
    if target.exists() {
        if fs::read(target)? == fs::read(source)? {
            return Ok(());
        }
        // The old file may be read-only, or mapped by another command.
        fs::remove_file(target)?;
    }
    fs::copy(source, target).map(drop)
}
