//! File metadata: `stat(2)`, `statx(2)`, `statfs(2)`, `utimensat(2)` and `umask(2)`.
//!
//! The machine's own inodes store their metadata. For host files, `/proc`, pipes and sockets it is
//! made up, in a way that does not depend on the host.

use xxhash_rust::xxh3::xxh3_64;

use super::disk::CAPACITY;
use super::host::{self, EPOCH};
use super::path::{At, WRITE};
use super::tree::{Device, Ino, Kind, ROOT, Volume};
use super::{Node, Vfs, permissions};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::clock::SECOND;
use crate::config::Owner;

// The device number of each file system, as major times 256 plus minor.
const DISK: u32 = 0x801;
const HOST: u32 = 0x802;
const DATA: u32 = 0x811;
const UNNAMED: u32 = 0x0e;
pub(super) const PROC: u32 = 0x15;
const MEMORY: u32 = 0x17;
/// The device number of the first mount. The others follow it.
const MOUNTED: u32 = 0xfe00;

/// The inode number of the first file of an image that has several names.
const FIRST_LINKED_INODE: u64 = 1 << 31;

/// `st_blocks` counts in units of 512 bytes.
const BLOCKS_PER_PAGE: u64 = PAGE / 512;

/// The `AT_` flags that only the `stat` family accepts.
pub(crate) const STAT_FLAGS: u32 = AT_NO_AUTOMOUNT | AT_STATX_SYNC_TYPE;

/// The metadata of a node, from which both `stat` and `statx` are filled.
#[derive(Debug)]
struct Status {
    device: u32,
    number: u64,
    mode: u32,
    links: u32,
    owner: Owner,
    /// The device that the node stands for.
    special: u32,
    size: u64,
    /// In units of 512 bytes.
    blocks: u64,
    accessed: Timespec,
    modified: Timespec,
    changed: Timespec,
    born: Timespec,
}

/// The inode number.
pub(super) fn number(node: &Node) -> u64 {
    match node {
        Node::Own(ino) => *ino,
        // The number must be exact in JavaScript, whose integers have 53 bits.
        Node::Host(path) | Node::Proc(path) => xxh3_64(path.as_bytes()) >> 12 | 1 << 52,
        Node::Unnamed(id) => id.inode_number(),
    }
}

pub(super) fn device_of(volume: Volume) -> u32 {
    match volume {
        Volume::Root => DISK,
        Volume::Data => DATA,
        Volume::Memory(None) => MEMORY,
        Volume::ReadOnly => HOST,
        Volume::Mounted(number) | Volume::Memory(Some(number)) | Volume::Shared { number, .. } => {
            MOUNTED + u32::from(number)
        }
    }
}

impl Vfs<'_> {
    /// Updates the change time, and notifies inotify and the machines that share the file.
    pub(super) fn attributes_changed(&mut self, ino: Ino) {
        self.kernel.fs.tree[ino].changed = self.kernel.file_clocks().realtime;
        self.kernel.fs.tree[ino].image_links = None;
        self.kernel.fs.notify(ino, IN_ATTRIB);
        self.kernel.fs.publish_attributes(ino);
    }

    fn status(&mut self, node: &Node) -> Result<Status, Errno> {
        let mode = self.mode(node)?;
        let number = number(node);
        let synthetic = |time, device, owner| {
            let [accessed, modified, changed, born] = [Timespec::new(time); _];
            Status {
                device,
                number,
                mode,
                links: 1,
                owner,
                special: 0,
                size: 0,
                blocks: 0,
                accessed,
                modified,
                changed,
                born,
            }
        };

        let caller = self.caller.and_then(|caller| self.kernel.tasks.credentials(caller.pid));
        let caller = caller.map(|credentials| credentials.owner()).unwrap_or_default();
        if let Some(device) = self.terminal(node) {
            let special = device.number();
            let number = device.number().into();
            return Ok(Status { special, number, ..synthetic(EPOCH, PROC, caller) });
        }

        Ok(match node {
            Node::Own(ino) => self.own_status(*ino),
            Node::Host(path) => {
                let size = host::size(self.platform, path);
                let blocks = size.div_ceil(PAGE) * BLOCKS_PER_PAGE;
                Status {
                    size,
                    blocks,
                    ..synthetic(host::modified(self.platform, path), HOST, Owner::ROOT)
                }
            }
            Node::Proc(path) => synthetic(EPOCH, PROC, self.proc_owner(path)),
            Node::Unnamed(_) => synthetic(EPOCH, UNNAMED, caller),
        })
    }

    pub(super) fn device(&mut self, node: &Node) -> Result<u32, Errno> {
        Ok(self.status(node)?.device)
    }

    fn own_status(&self, ino: Ino) -> Status {
        let tree = &self.kernel.fs.tree;
        let inode = &tree[ino];
        let mut status = Status {
            device: device_of(inode.volume),
            number: ino,
            mode: inode.mode(),
            links: inode.links,
            owner: inode.owner,
            accessed: inode.accessed,
            modified: inode.modified,
            changed: Timespec::new(inode.changed),
            born: Timespec::new(inode.born),
            special: 0,
            size: 0,
            blocks: 0,
        };

        if let Some(links) = inode.image_links {
            status.number = FIRST_LINKED_INODE + u64::from(links.id);
            status.links = links.count;
        }

        match &inode.kind {
            Kind::File(file) if file.host_path.is_some() => Status {
                size: file.cache.size,
                blocks: file.cache.size.div_ceil(PAGE) * BLOCKS_PER_PAGE,
                ..status
            },
            Kind::File(file) => {
                Status { size: file.cache.size, blocks: file.blocks * BLOCKS_PER_PAGE, ..status }
            }
            // As on overlayfs, one link means that the subdirectories are not counted.
            Kind::Directory(entries) if entries.source.is_some() => {
                Status { size: PAGE, blocks: BLOCKS_PER_PAGE, ..status }
            }
            Kind::Directory(entries) => {
                // A directory is linked by its name, by its own `.`, and by the `..` of each
                // subdirectory.
                let below = entries.cache.values().map(|child| &tree[*child].kind);
                let below =
                    below.filter(|kind| matches!(kind, Kind::Directory(_) | Kind::Mount(_)));
                let links = inode.links * (2 + below.count() as u32);
                Status { size: PAGE, blocks: BLOCKS_PER_PAGE, links, ..status }
            }
            Kind::Link(target) => Status { size: target.len() as u64, ..status },
            Kind::Device(device) => {
                // Linux's own numbers, and a local one among the miscellaneous devices for
                // assertions.
                let special = match device {
                    Device::Null => 0x103,
                    Device::Zero => 0x105,
                    Device::Full => 0x107,
                    Device::Random => 0x108,
                    Device::Urandom => 0x109,
                    Device::Tty => TTY_DEVICE,
                    Device::Assertions => 0xaf0,
                };
                Status { special, ..status }
            }
            Kind::Fifo | Kind::Socket | Kind::Mount(_) => status,
        }
    }
}

fn status(call: &mut Call<'_>, at: At) -> Result<Status, Errno> {
    let node = at.node(call)?;
    Vfs::of(call).status(&node)
}

pub(crate) fn stat(call: &mut Call<'_>, at: At, address: u64) -> Outcome {
    let status = status(call, at)?;
    let stat = Stat {
        device: status.device.into(),
        inode: status.number,
        links: status.links,
        mode: status.mode,
        owners: [status.owner.user, status.owner.group],
        special: status.special.into(),
        size: status.size,
        block_size: PAGE,
        blocks: status.blocks,
        times: [status.accessed, status.modified, status.changed],
        ..Stat::ZERO
    };
    call.write(address, &stat.to_bytes())?;
    Ok(0)
}

pub(crate) fn statx(call: &mut Call<'_>, at: At, flags: u64, mask: u32, address: u64) -> Outcome {
    if mask & STATX__RESERVED != 0 || flags as u32 & AT_STATX_SYNC_TYPE == AT_STATX_SYNC_TYPE {
        return Err(Errno::EINVAL.into());
    }

    let at = at.checked(flags, STAT_FLAGS)?;
    let Status {
        device,
        number: inode,
        mode,
        links,
        owner,
        special,
        size,
        blocks,
        accessed,
        modified,
        changed,
        born,
    } = status(call, at)?;
    let [device, special] = [device, special].map(|number| [number >> 8, number & 0xff]);
    let statx = Statx {
        mask: STATX_BASIC_STATS | STATX_BTIME,
        block_size: PAGE as u32,
        links,
        uid: owner.user,
        gid: owner.group,
        mode,
        inode,
        size,
        blocks,
        accessed,
        born,
        changed,
        modified,
        special,
        device,
        ..Statx::ZERO
    };
    call.write(address, &statx.to_bytes())?;
    Ok(0)
}

pub(crate) fn statfs(call: &mut Call<'_>, at: At, address: u64) -> Outcome {
    const NODES: u64 = 1 << 24;
    const VALID_AND_NOATIME: u64 = 0x420;

    let node = at.node(call)?;
    let device = Vfs::of(call).device(&node)?;
    let fs = &call.kernel.fs;
    let (magic, blocks, free, is_read_only) = match device {
        _ if let Node::Own(ino) = node
            && fs.tree[ino].is_in_memory() =>
        {
            let total = fs.tmpfs_space(ino).map_or(CAPACITY, |space| space.total);
            (TMPFS_MAGIC, total, fs.room(ino), false)
        }
        DISK | DATA | MOUNTED.. => (EXT4_SUPER_MAGIC, CAPACITY, fs.room(ROOT), false),
        HOST => (EXT4_SUPER_MAGIC, CAPACITY, 0, true),
        PROC => (PROC_SUPER_MAGIC, 0, 0, true),
        _ => (PIPEFS_MAGIC, 0, 0, false),
    };

    let statfs = Statfs {
        magic: magic.into(),
        block_size: PAGE,
        blocks,
        free,
        available: free,
        files: NODES,
        free_files: NODES.saturating_sub(fs.tree.nodes.len() as u64),
        id: device.into(),
        name_max: NAME_MAX as u64,
        fragment_size: PAGE,
        flags: VALID_AND_NOATIME | u64::from(is_read_only),
        rest: [0; _],
    };
    call.write(address, &statfs.to_bytes())?;
    Ok(0)
}

pub(crate) fn umask(call: &mut Call<'_>, mask: u32) -> u64 {
    std::mem::replace(&mut call.process().umask, mask & 0o777).into()
}

/// Serves `utime`, `utimes`, `futimesat` and `utimensat`, which differ in the format of their
/// times.
pub(crate) fn utimes(call: &mut Call<'_>, at: At, address: u64) -> Outcome {
    let now = Timespec::new(call.kernel.file_clocks().realtime);
    let times = if address == 0 {
        [now; 2]
    } else if call.number == Sysno::utime {
        call.read_struct::<[u64; 2]>(address)?.map(|seconds| Timespec { seconds, nanos: 0 })
    } else if call.number == Sysno::utimensat {
        call.read_struct(address)?
    } else {
        call.read_struct::<[Timeval; 2]>(address)?.map(Timespec::from)
    };

    let [accessed, modified] = times.map(|time| match time.nanos {
        UTIME_NOW => Ok(Some(now)),
        UTIME_OMIT => Ok(None),
        ..SECOND => Ok(Some(time)),
        _ => Err(Errno::EINVAL),
    });
    let accessed = accessed?;
    let modified = modified?;
    if accessed.or(modified).is_none() {
        return Ok(0);
    }
    if let Some(ino) = permissions::subject(call, at)? {
        // `utimensat(2)`: write permission is enough to set both times to now. Any other change
        // needs ownership.
        let is_touch = address == 0 || times.iter().all(|time| time.nanos == UTIME_NOW);
        match permissions::check_owner(call, ino) {
            Err(_) if is_touch => Vfs::of(call).check_access(&Node::Own(ino), WRITE)?,
            result => result?,
        }

        let inode = &mut call.kernel.fs.tree[ino];
        inode.accessed = accessed.unwrap_or(inode.accessed);
        inode.modified = modified.unwrap_or(inode.modified);
        Vfs::of(call).attributes_changed(ino);
    }
    Ok(0)
}
