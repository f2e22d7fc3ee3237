//! The file system: a simulated disk at the root, with read-only views of the host and of `/proc`.
//!
//! Contents (`file`) and names (`journal`) each exist twice, in the cache and on the disk, with
//! a log of the changes between the two. Programs see the cache. `sync` moves changes to the
//! disk, and [`power`] decides about those that are left. `docs/reference/linux.md` has the rules
//! and their sources.
//!
//! This file has the state and the shared types. The other submodules, by purpose:
//!
//! - Storage: `tree` has the inodes, `image` the pages of a file, `extents` its reserved space, and
//!   `disk` the latency and the faults.
//! - Crash testing: `crash_states` lists the outcomes of a power loss, `comparison` finds the
//!   files that differ between two machines, and `graft` copies them. `lookups` and `footprint`
//!   record the names and the pages that programs depend on.
//! - Where files come from: `layout` builds the first tree, `host` reads the real computer,
//!   `overlay` copies container images lazily from a `source`, `mount` and `sharing` add volumes,
//!   and `proc` and `mount_table` generate files. `layer` resets the files of a container.
//!   `ca_bundle` makes programs trust one more certificate authority.
//! - Syscalls on names and metadata: `path`, `open`, `names`, `status`, `permissions`, `xattr` and
//!   `inotify`.
//! - Syscalls on contents: `data`, `mapping`, `aio`, `locks`, `lock_gate` and `seals`.

pub(crate) mod aio;
mod ca_bundle;
pub(crate) mod comparison;
pub(crate) mod crash_states;
mod data;
mod disk;
mod extents;
mod file;
mod footprint;
pub(crate) mod graft;
mod host;
mod host_bytes;
mod image;
pub(crate) mod inotify;
mod journal;
pub(crate) mod layer;
mod layout;
mod lock_gate;
mod locks;
pub(crate) mod lookups;
mod mapping;
mod misses;
mod mount;
mod mount_table;
mod names;
mod open;
mod overlay;
mod path;
mod permissions;
mod power;
mod proc;
pub(crate) mod seals;
mod sharing;
mod source;
mod status;
mod sync;
mod tree;
pub(crate) mod xattr;

use std::rc::Rc;
use std::sync::Arc;

use crate::abi::*;
use crate::call::Call;
use crate::clock::Nanos;
use crate::config::Config;
use crate::descriptors::{FileId, Object};
use crate::kernel::Kernel;
use crate::platform::Platform;
use crate::process::Pid;

pub use comparison::{Contents, Difference};
pub use crash_states::{CrashState, Landed, LostContents};
pub(crate) use data::{
    advise, copy_file_range, fallocate, ftruncate, ioctl, is_spliceable, lseek, read, readahead,
    sendfile, truncate, write,
};
pub use disk::DiskFault;
pub(crate) use disk::{decay, limit_space, mark_output, set_fault};
pub use footprint::Footprint;
pub use image::Image;
pub(crate) use layout::{complete_image, create_directories, export, install, protect_root};
pub use lock_gate::{LockGate, LockHold, LockKind};
pub(crate) use locks::{descriptor_closed, flock, lock_holders, lock_range};
pub use lookups::Lookups;
pub(crate) use mapping::{map, mark_stores, mirror_of};
pub use mount::{Mount, Storage};
pub(crate) use mount::{clear_memory, is_noexec, mount};
pub(crate) use names::{
    bind_socket, find_socket, getdents, link, mkdir, mknod, readlink, rename, symlink, unlink,
};
pub(crate) use open::{close, creat, memfd_create, open, open_executable, open_null, openat2};
pub(crate) use path::{At, Directory, chdir, chroot, directory, getcwd, path_of};
pub(crate) use permissions::{access, chmod, chown, granted_ids, set_permissions};
pub(crate) use power::lose_power;
pub use power::{Loss, Persistence, STRICT_ONLY};
pub use sharing::SharedChange;
pub(crate) use sharing::{
    apply as apply_shared, shared_nodes, take as take_shared, update_overlapping_mounts,
};
pub use source::{Attributes, HardLinks, Metadata, Permissions, Source};
pub(crate) use status::{STAT_FLAGS, stat, statfs, statx, umask, utimes};
pub(crate) use sync::{
    fdatasync, fsync, sync, sync_all, sync_file_range, sync_mapping, syncfs, unsynced_since,
};

use tree::Ino;

/// A clone shares all nodes and pages with its original, until one of the two changes them.
#[derive(Clone, Debug)]
pub(crate) struct FileSystem {
    /// The machine's own inodes.
    tree: tree::Tree,
    pristine: layer::Pristine,
    pub(crate) disk: disk::Disk,
    /// Syncs in progress, and the files that await write-back.
    syncs: sync::Syncs,
    aio: aio::Aio,
    /// The footprint is empty unless the simulator has begun a recording.
    footprint: Footprint,
    lookups: Option<lookups::Recorder>,
    misses: misses::Misses,
    locks: locks::Locks,
    pub(crate) lock_gate: LockGate,
    /// The inotify instances.
    watchers: inotify::Watchers,
    /// The volumes that are shared with other machines.
    shares: sharing::Shares,
    /// The mounts that have been added, by their numbers.
    mounts: Rc<Vec<mount::Mounted>>,
    /// Whether a system file that the container image lacks is taken from the host, for a debugging
    /// shell.
    pub(crate) has_host_tools: bool,
    /// The last of the nodes that every machine has from the start.
    last_built_in: Ino,
}

impl FileSystem {
    pub(crate) fn new(config: &Config) -> Self {
        let tree = layout::tree(config);
        Self {
            last_built_in: tree.last(),
            tree,
            pristine: layer::Pristine::default(),
            disk: disk::Disk::default(),
            syncs: sync::Syncs::default(),
            aio: aio::Aio::default(),
            footprint: Footprint::default(),
            lookups: None,
            misses: misses::Misses::default(),
            locks: locks::Locks::default(),
            lock_gate: LockGate::default(),
            watchers: inotify::Watchers::default(),
            shares: sharing::Shares::default(),
            mounts: Rc::default(),
            has_host_tools: false,
        }
    }
}

/// When [`expire`] has work.
pub(crate) fn deadline(kernel: &Kernel) -> Option<Nanos> {
    // Not `[a, b].into_iter().flatten()`: with Rust 1.95, that costs an idle etcd 5 % more time.
    sync::deadline(kernel).into_iter().chain(aio::deadline(kernel)).min()
}

/// Does the work that is due and needs no call.
pub(crate) fn expire(kernel: &mut Kernel, platform: &mut dyn Platform) {
    sync::expire(kernel, platform);
    aio::expire(&mut Vfs::new(kernel, platform));
}

/// Anything that a path or a descriptor can lead to.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Node {
    /// An inode of the simulated machine.
    Own(Ino),
    /// A file of the host, which has the same path here.
    Host(Arc<str>),
    /// A path in `/proc` or `/sys`.
    Proc(Arc<str>),
    /// An open file without a name, such as a pipe.
    Unnamed(FileId),
}

/// The state of an open regular file, directory or device.
#[derive(Clone, Debug)]
pub(crate) struct Handle {
    node: Node,
    /// In bytes, or in entries of a directory.
    position: u64,
    /// The contents of a `/proc` file, generated when it was last read from its start.
    text: Rc<[u8]>,
    /// The entries of a directory, captured when it was last read from its start.
    listing: Rc<[names::Entry]>,
    /// How many failed write-backs of the file this handle need not report any more.
    seen_errors: u64,
    /// Whether `linkat` may give the file its first name.
    is_linkable: bool,
    /// Whether a process runs the file, which forbids writing to it.
    is_executed: bool,
    /// The inotify event that closing the file causes, or zero.
    close_event: u32,
}

/// The thread on whose behalf a file operation runs.
#[derive(Clone, Copy, Debug)]
struct Caller {
    pid: Pid,
    tid: Pid,
}

/// The context of a file operation. Unlike a [`Call`], it also exists outside of syscalls.
#[derive(Debug)]
struct Vfs<'a> {
    kernel: &'a mut Kernel,
    platform: &'a mut dyn Platform,
    /// The caller, which determines permissions and `/proc/self`. `None` when the simulator itself
    /// acts.
    caller: Option<Caller>,
}

impl<'a> Vfs<'a> {
    fn new(kernel: &'a mut Kernel, platform: &'a mut dyn Platform) -> Self {
        Self { kernel, platform, caller: None }
    }

    fn of(call: &'a mut Call<'_>) -> Self {
        let caller = Some(Caller { pid: call.pid, tid: call.tid });
        Self { kernel: call.kernel, platform: call.platform, caller }
    }

    const fn tree(&mut self) -> &mut tree::Tree {
        &mut self.kernel.fs.tree
    }
}

fn handle(kernel: &mut Kernel, id: FileId) -> Option<&mut Handle> {
    if let Object::Node(handle) = &mut kernel.files[id].object { Some(handle) } else { None }
}

fn node_of(kernel: &Kernel, id: FileId) -> Node {
    let Object::Node(handle) = &kernel.files[id].object else { return Node::Unnamed(id) };
    handle.node.clone()
}

/// The open file behind a descriptor, unless it has `O_PATH`.
pub(crate) fn usable(call: &mut Call<'_>, descriptor: u64) -> Result<FileId, Errno> {
    let id = call.file_id(descriptor)?;
    if call.kernel.files[id].flags & O_PATH == 0 { Ok(id) } else { Err(Errno::EBADF) }
}

/// Whether this is `/dev/assertions`, which the Antithesis SDKs treat as a regular file.
fn is_assertions(kernel: &Kernel, id: FileId) -> bool {
    use crate::{console::Console, event::Stream};
    matches!(kernel.files[id].object, Object::Console(Console::Output(_, Stream::Assertions)))
}
