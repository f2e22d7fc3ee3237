//! The mounts of containers.
//!
//! [`add`] gives each machine its mounts. When all machines exist, [`connect`] decides which mounts
//! are really shared. The others move to their machine's own disk.
//!
//! That matters because only a machine's own disk has faults, and loses unsynced writes. Mounts
//! share files if their `Storage::Shared` paths overlap: the name of a volume, or the host's path
//! of a bind mount. Writes never reach the host.

use std::collections::BTreeMap;
use std::path::Path;

use protosim_cluster::config::MachineConfig;
use protosim_containers::compose::{self, MountSource, Ownership, Tmpfs};
use protosim_kernel::{Metadata, Mount, Source, Storage};

use crate::container::Definition;

/// Docker's default for `shm_size`.
const SHARED_MEMORY: u64 = 64 << 20;

/// Compose's default for the `mode` of a secret or a config.
const SECRET_MODE: u32 = 0o444;

/// A private copy of a path of the host. As in Docker, a missing one is an empty directory.
pub fn bind(path: &Path, target: &str) -> Mount {
    bind_with(path, target, Metadata::Uniform)
}

fn bind_with(path: &Path, target: &str, metadata: Metadata) -> Mount {
    let real = path.canonicalize().ok();
    let name = real.as_deref().unwrap_or(path).display().to_string();
    let source = real.map(|_| Source { path: (*name).into(), metadata });
    Mount { target: target.to_owned(), source, storage: Storage::Shared(name), is_read_only: false }
}

/// The paths of the host that a container can read.
pub(crate) fn bound_paths(definition: &Definition) -> impl Iterator<Item = String> {
    definition.service.mounts.values().filter_map(|mount| {
        let MountSource::Bind(path) = &mount.source else { return None };
        Some(path.canonicalize().ok()?.display().to_string())
    })
}

/// Adds the mounts of a container. All that could be shared are, until [`connect`] decides.
pub(crate) fn add(definition: &Definition, machine: &mut MachineConfig) {
    let mut all = definition.service.mounts.clone();
    let source = MountSource::Memory(Tmpfs { size: Some(SHARED_MEMORY), ..Tmpfs::default() });
    all.entry("/dev/shm".to_owned()).or_insert(compose::Mount { source, is_read_only: false });
    // Each `VOLUME` of the image is an anonymous volume, unless the service mounts something there.
    for target in definition.image.settings.volumes.iter().flat_map(BTreeMap::keys) {
        let source = MountSource::Volume { name: None, copies: true };
        all.entry(format!("/{}", target.trim_matches('/')))
            .or_insert(compose::Mount { source, is_read_only: false });
    }

    for (target, compose::Mount { source, is_read_only }) in all {
        match source {
            MountSource::Bind(path) => {
                machine
                    .mounts
                    .push(Mount { is_read_only, ..bind_with(&path, &target, Metadata::Host) });
            }
            MountSource::Volume { name, copies } => {
                let source = if copies { directory_of_image(definition, &target) } else { None };
                let storage = name.map_or(Storage::Disk, Storage::Shared);
                machine.mounts.push(Mount { target, source, storage, is_read_only });
            }
            MountSource::Memory(Tmpfs { size, allows_exec, ownership }) => {
                machine.ownerships.push((target.clone(), ownership));
                let storage = Storage::Memory { size, allows_exec };
                machine.mounts.push(Mount { target, source: None, storage, is_read_only });
            }
            MountSource::Text(text, ownership) => {
                let mode = ownership.mode.or(Some(SECRET_MODE));
                machine.ownerships.push((target.clone(), Ownership { mode, ..ownership }));
                machine.files.push((target, text));
            }
        }
    }
}

/// The files of the image with which a new volume at this path starts.
fn directory_of_image(definition: &Definition, path: &str) -> Option<Source> {
    let path = definition.image.locate(path).filter(|path| Path::new(path).is_dir())?;
    Some(Source { path: path.into(), metadata: definition.settings.image.metadata.clone() })
}

fn shared_path(mount: &Mount) -> Option<&Path> {
    if let Storage::Shared(path) = &mount.storage { Some(path.as_ref()) } else { None }
}

/// Whether two mounts of one container show a file at two paths, and either can change it.
fn shows_twice(outer: &Mount, inner: &Mount) -> bool {
    let Some((outer_path, inner_path)) = shared_path(outer).zip(shared_path(inner)) else {
        return false;
    };
    let Ok(below) = inner_path.strip_prefix(outer_path) else { return false };
    let is_same_path = Path::new(&outer.target).join(below) == Path::new(&inner.target);
    !is_same_path && (!outer.is_read_only || !inner.is_read_only)
}

/// Gives all replicas of a volume the same first files, and puts it on the disk if it has no other.
pub(crate) fn connect(machines: &mut [MachineConfig]) {
    let before: Vec<_> = machines.iter().map(|machine| machine.mounts.clone()).collect();
    let is_empty = |source: &Source| {
        std::fs::read_dir(&*source.path).is_ok_and(|mut entries| entries.next().is_none())
    };
    for (position, MachineConfig { mounts, directories, .. }) in machines.iter_mut().enumerate() {
        for mount in mounts {
            let Some(own) = shared_path(mount).map(Path::to_owned) else { continue };
            // An image that has files for a volume wins over one with an empty directory.
            if own.is_relative() {
                let equal = before.iter().flatten().filter(|other| other.storage == mount.storage);
                mount.source = equal.filter_map(|other| other.source.clone()).min_by_key(is_empty);
            }

            let mut is_shared = before[position]
                .iter()
                .any(|other| shows_twice(mount, other) || shows_twice(other, mount));
            for other in before[..position].iter().chain(&before[position + 1..]).flatten() {
                let Some(path) = shared_path(other) else { continue };
                let overlaps = path.starts_with(&own) || own.starts_with(path);
                is_shared |= overlaps && !(mount.is_read_only && other.is_read_only);
                // Docker creates the missing source of a bind mount, so an enclosing mount shows it.
                if let (Ok(inner), None) = (path.strip_prefix(&own), &other.source) {
                    directories.push(format!("{}/{}", mount.target, inner.display()));
                }
            }
            if !is_shared {
                mount.storage = Storage::Disk;
            }
        }
    }
}
