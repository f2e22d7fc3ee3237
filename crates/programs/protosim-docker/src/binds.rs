//! Keeps real containers away from the user's files: all bind mounts are copied. Even a read-only
//! one could have a socket, which a container could connect to.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use nix::sys::statvfs::statvfs;
use protosim_containers::compose::MountSource;
use protosim_diagnostic::Diagnostic;

use crate::{Machines, Result, interrupt};

/// The directories from which a container without an image takes its programs.
const SYSTEM: [&str; 7] = ["/bin", "/etc", "/lib", "/lib64", "/opt", "/sbin", "/usr"];

pub(crate) fn system_directories() -> impl Iterator<Item = &'static str> {
    SYSTEM.into_iter().filter(|path| Path::new(path).exists())
}

#[derive(Debug)]
pub(crate) struct Binds {
    /// The paths that are copied. None contains another, so overlapping mounts still overlap.
    pub(crate) originals: Vec<PathBuf>,
    /// The directory of the copies, each of which is named after its index.
    pub(crate) copies: PathBuf,
}

/// A path without symbolic links, even if its last names do not exist yet. A link in a copy could
/// lead back to the original.
fn resolve(path: &Path) -> PathBuf {
    match (path.canonicalize(), path.parent().zip(path.file_name())) {
        (Ok(real), _) => real,
        (Err(_), Some((parent, name))) => resolve(parent).join(name),
        (Err(_), None) => path.to_owned(),
    }
}

impl Binds {
    pub(crate) fn new(machines: &Machines, copies: PathBuf) -> Self {
        let mut all = BTreeSet::new();
        for machine in machines {
            let Some(container) = &machine.container else {
                all.extend(machine.mounts.iter().map(|mount| resolve(mount.target.as_ref())));
                continue;
            };
            for mount in container.service.mounts.values() {
                let MountSource::Bind(path) = &mount.source else { continue };
                all.insert(resolve(path));
            }
        }

        // A directory precedes its contents.
        let mut originals: Vec<PathBuf> = Vec::new();
        for path in all {
            if !originals.iter().any(|outer| path.starts_with(outer)) {
                originals.push(path);
            }
        }
        Self { originals, copies }
    }

    /// Refuses to fill the disk with copies.
    pub(crate) fn check_size(&self) -> Result<()> {
        let scratch = resolve(self.copies.parent().unwrap_or(&self.copies));
        let space = statvfs(&scratch).map_err(Diagnostic::new)?;
        let limit = space.blocks_available() * space.fragment_size() / 2;
        let mut total = 0;
        for original in &self.originals {
            let refuse = |reason: &str| {
                let error =
                    Diagnostic::new(format!("cannot copy {}: {reason}", original.display()));
                Err(error.hint("mount less, or set TMPDIR to a large directory elsewhere"))
            };
            if scratch.starts_with(original) {
                return refuse("it would contain its own copy");
            }
            let mut pending = vec![original.clone()];
            while let Some(path) = pending.pop() {
                interrupt::check()?;
                let Ok(metadata) = path.symlink_metadata() else { continue };
                total += metadata.len();
                if total > limit {
                    return refuse("the copies would take over half of the free space");
                }
                if metadata.is_dir() {
                    pending.extend(
                        fs::read_dir(path)
                            .into_iter()
                            .flatten()
                            .flatten()
                            .map(|entry| entry.path()),
                    );
                }
            }
        }
        Ok(())
    }

    /// A suite without an image sees the originals of `visible`. Refuses those with a live socket.
    pub(crate) fn check_sockets(&self, visible: &[String]) -> Result<()> {
        let table = fs::read("/proc/net/unix")?;
        for line in String::from_utf8_lossy(&table).lines() {
            let Some(start) = line.find(" /") else { continue };
            let socket = resolve(line[start + 1..].as_ref());
            let mut originals = visible.iter().filter(|path| self.copy_of(path.as_ref()).is_none());
            if let Some(path) = originals.find(|path| socket.starts_with(resolve(path.as_ref()))) {
                let error =
                    Diagnostic::new(format!("the suite could connect to {}", socket.display()));
                return Err(error.hint(format!("keep {path} out of `path` and `visible`")));
            }
        }
        Ok(())
    }

    /// The copy of a path. `None` if it is in no bind mount.
    pub(crate) fn copy_of(&self, path: &Path) -> Option<PathBuf> {
        let path = resolve(path);
        self.originals.iter().enumerate().find_map(|(index, original)| {
            let mut copy = self.copies.join(index.to_string());
            copy.extend(path.strip_prefix(original).ok()?);
            Some(copy)
        })
    }
}
