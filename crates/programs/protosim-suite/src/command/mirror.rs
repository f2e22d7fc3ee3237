//! Keeps a copy of a project up to date, for a build tool that writes next to its sources.
//!
//! Unchanged files are left alone. So builds stay incremental, and a running sweep is undisturbed.

use std::path::{Path, PathBuf};
use std::{fs, io};

use protosim_harness::search::artefacts::entries;

/// Accepts the paths of the original that a build creates. The copy has its own version of them.
type IsOutput<'a> = &'a dyn Fn(&Path) -> bool;

/// The canonical paths of a project and of its copy.
pub(super) struct Mirror {
    pub(super) original: PathBuf,
    pub(super) copy: PathBuf,
}

impl Mirror {
    pub(super) fn update(&self, is_output: IsOutput<'_>) -> io::Result<()> {
        self.copy_directory(&self.original, &self.copy, is_output)
    }

    /// The counterpart in the copy, if the path is in the project.
    pub(super) fn moved(&self, path: &Path) -> PathBuf {
        match path.strip_prefix(&self.original) {
            Ok(inner) => self.copy.join(inner),
            Err(_) => path.to_owned(),
        }
    }

    fn copy_directory(
        &self,
        original: &Path,
        copy: &Path,
        is_output: IsOutput<'_>,
    ) -> io::Result<()> {
        fs::create_dir_all(copy)?;
        remove_stale(original, copy, is_output)?;
        // Builds read the commit from `.git`, but also install hooks there.
        let is_git = original.join("HEAD").is_file()
            && original.iter().any(|name| name.to_string_lossy().ends_with(".git"));
        for source in entries(original) {
            let name = source.file_name().unwrap_or_default();
            let target = copy.join(name);
            // In CI, the cache is often inside the project.
            if is_output(&source) || copy.starts_with(&source) || is_git && name == "lfs" {
                continue;
            }
            if is_git && name == "objects" && source.is_dir() {
                // These are too large to copy. Git only reads from an alternate.
                fs::create_dir_all(target.join("info"))?;
                fs::write(target.join("info/alternates"), format!("{}\n", source.display()))?;
            } else if let Some(git) = external_git_directory(&source) {
                self.copy_git_directory(&git, &target)?;
            } else if source.is_symlink() {
                self.copy_link(&source, &target)?;
            } else if source.is_dir() {
                self.copy_directory(&source, &target, is_output)?;
            } else if source.is_file() {
                copy_if_changed(&source, &target)?;
            }
        }
        Ok(())
    }

    /// Makes a repository of its own from that of a worktree, which shares most files with others.
    fn copy_git_directory(&self, git: &Path, target: &Path) -> io::Result<()> {
        let common = fs::read_to_string(git.join("commondir")).unwrap_or_default();
        self.copy_directory(&git.join(common.trim_end()), target, &|_| false)?;
        for name in ["HEAD", "index"] {
            if git.join(name).exists() {
                copy_if_changed(&git.join(name), &target.join(name))?;
            }
        }
        Ok(())
    }

    /// Only a link to a directory elsewhere, which may have any size, still leads out of the copy.
    fn copy_link(&self, source: &Path, target: &Path) -> io::Result<()> {
        let destination = source.canonicalize().or_else(|_| source.read_link())?;
        if source.is_file() && !destination.starts_with(&self.original) {
            return copy_if_changed(source, target);
        }
        #[cfg(unix)]
        std::os::unix::fs::symlink(self.moved(&destination), target)?;
        Ok(())
    }
}

/// Where the `.git` file of a worktree points. That of a submodule is relative, and can be copied.
fn external_git_directory(path: &Path) -> Option<PathBuf> {
    if !path.ends_with(".git") {
        return None;
    }
    let text = fs::read_to_string(path).ok()?;
    let git = PathBuf::from(text.strip_prefix("gitdir: ")?.trim_end());
    git.is_absolute().then_some(git)
}

/// Removes the links in the directory `copy`, and whatever `original` no longer has.
fn remove_stale(original: &Path, copy: &Path, is_output: IsOutput<'_>) -> io::Result<()> {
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
