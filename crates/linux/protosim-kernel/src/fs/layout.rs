//! The initial directory tree of a machine, and the simulator's own access to it: [`install`] adds
//! files, and [`export`] reads them back.
//!
//! A machine with a container image has that image as its root. Any other one gets a small
//! skeleton, in which the host's system directories are visible read-only.

use std::fmt::Write as _;

use super::file::File;
use super::host::EPOCH;
use super::journal::Link;
use super::path::LastLink;
use super::tree::{Device, Entries, Ino, Kind, ROOT, Tree, Volume};
use super::{Image, Node, Source, Vfs};
use crate::abi::*;
use crate::clock::Clocks;
use crate::config::{Config, Owner};
use crate::kernel::Kernel;
use crate::platform::Platform;
use crate::process::system::RELEASE;

/// The directories of the host that every machine sees, besides `/etc`.
pub(super) const SYSTEM: [&str; 6] = ["/bin", "/lib", "/lib64", "/opt", "/sbin", "/usr"];

const DEVICES: [(&str, Device); 7] = [
    ("tty", Device::Tty),
    ("null", Device::Null),
    ("zero", Device::Zero),
    ("full", Device::Full),
    ("random", Device::Random),
    ("urandom", Device::Urandom),
    ("assertions", Device::Assertions),
];

const LINKS: [(&str, &str); 5] = [
    ("/dev/ptmx", "pts/ptmx"),
    ("/dev/fd", "/proc/self/fd"),
    ("/dev/stdin", "/proc/self/fd/0"),
    ("/dev/stdout", "/proc/self/fd/1"),
    ("/dev/stderr", "/proc/self/fd/2"),
];

/// The options of a build of Linux whose features are simulated. Preflight checks look them up.
const KERNEL_OPTIONS: &str = "64BIT ADVISE_SYSCALLS AIO BINFMT_ELF BINFMT_SCRIPT EPOLL EVENTFD \
    EXT4_FS FILE_LOCKING FUTEX HIGH_RES_TIMERS INET INOTIFY_USER IPV6 IP_MULTICAST MEMFD_CREATE \
    MMU NET POSIX_TIMERS PROC_FS SHMEM SIGNALFD SMP SYSFS TIMERFD TMPFS TTY UNIX UNIX98_PTYS";

/// An empty directory, through which the entries of the host directory `lower` show.
fn directory(lower: Option<&str>) -> Kind {
    Kind::Directory(Entries { lower: lower.map(Into::into), ..Entries::default() })
}

impl Tree {
    /// Makes a node whose name is on the disk, and so are the names above it.
    fn put(&mut self, parent: Ino, name: &[u8], kind: Kind, mode: u32, clocks: Clocks) -> Ino {
        let ino = self.create(parent, name, kind, mode, clocks.realtime);
        self.name_durably(ino, clocks);
        ino
    }

    /// Enters the name of a new node, and puts it on the disk with the names above it.
    pub(super) fn name_durably(&mut self, ino: Ino, clocks: Clocks) {
        let link = Link::new(self[ino].parent, &self[ino].name, Some(ino));
        self.relink(Sysno::mknod, ino, vec![link], clocks);
        let ancestry: Vec<_> = self.ancestry(ino).collect();
        self.commit(|_, operation| ancestry.contains(&operation.subject));
    }

    /// Each row has a path, the host directory that shows through it, a mode and a volume.
    fn add_directories(&mut self, directories: &[(&str, Option<&str>, u32, Volume)]) {
        for (path, lower, mode, volume) in directories {
            let ino =
                self.provide(path, &directory(*lower), *mode).expect("nothing is mounted yet");
            self[ino].volume = *volume;
        }
    }

    /// Fills `/dev`, `/proc` and `/sys`, and adds one more symbolic link.
    fn add_special_files(&mut self, link_path: &str, link_target: &str) {
        for (name, device) in DEVICES {
            self.provide(&format!("/dev/{name}"), &Kind::Device(device), 0o666);
        }
        for (path, target) in LINKS.into_iter().chain([(link_path, link_target)]) {
            self.provide(path, &Kind::Link(target.as_bytes().into()), 0o777);
        }
        for path in ["/dev/pts", "/proc", "/sys"] {
            self.provide(path, &Kind::Mount(Node::Proc(path.into())), 0o555);
        }
    }

    /// The node at a path. If it is missing, it is made with its parents. There is none if the path
    /// leads through anything but the machine's own directories.
    fn provide(&mut self, path: &str, kind: &Kind, mode: u32) -> Option<Ino> {
        let clocks = Clocks { monotonic: 0, realtime: EPOCH };
        let mut names = path.split('/').filter(|name| !name.is_empty()).peekable();
        let mut ino = ROOT;
        while let Some(name) = names.next().map(str::as_bytes) {
            let entries = self[ino].entries()?;
            ino = match (entries.cache.get(name), names.peek()) {
                (Some(child), _) => *child,
                (None, None) => self.put(ino, name, kind.clone(), mode, clocks),
                // A new directory here could hide one of the host.
                (None, Some(_)) if entries.lower.is_some() => return None,
                (None, Some(_)) => self.put(ino, name, directory(None), 0o755, clocks),
            };
        }
        Some(ino)
    }
}

/// The files of `/etc` that describe the machine, and so hide those of the host.
fn settings(config: &Config) -> [(&'static str, Vec<u8>); 10] {
    let mut hosts = "127.0.0.1\tlocalhost\n".to_owned();
    for (name, address) in &config.hosts {
        _ = writeln!(hosts, "{address}\t{name}");
    }

    let passwd = format!(
        "root:x:0:0:root:/root:/bin/sh\nuser:x:{USER}:{USER}:user:/home/user:/bin/sh\n\
         nobody:x:65534:65534:nobody:/nonexistent:/bin/false\n"
    );

    // RFC 8536: no transitions, and one type of local time with a name of four bytes.
    // A version 2 file has this block twice, and then a POSIX `TZ` string.
    let zone = Record::new(b"TZif2".into()).padded(39).bytes(b"\x01\0\0\0\x04").padded(50);
    let zone = zone.bytes(b"UTC\0").into_bytes();
    [
        ("group", format!("root:x:0:\nuser:x:{USER}:\nnogroup:x:65534:\n").into()),
        ("host.conf", "multi on\n".into()),
        ("hostname", format!("{}\n", config.name).into()),
        ("hosts", hosts.into()),
        ("localtime", [&zone[..], &zone, b"\nUTC0\n"].concat()),
        ("machine-id", format!("{:032x}\n", config.address.to_bits()).into()),
        (
            "nsswitch.conf",
            "passwd: files\ngroup: files\nhosts: files dns\nservices: files\n".into(),
        ),
        ("passwd", passwd.into()),
        ("resolv.conf", format!("nameserver {}\n", config.name_server).into()),
        ("timezone", "Etc/UTC\n".into()),
    ]
}

pub(super) fn tree(config: &Config) -> Tree {
    match &config.image {
        Some(image) => image_tree(image),
        None => host_tree(config),
    }
}

fn image_tree(image: &Source) -> Tree {
    let mut tree = Tree::new(EPOCH, Owner::ROOT);
    tree.add_directories(&[
        ("/dev", None, 0o755, Volume::Data),
        ("/dev/shm", None, 0o1777, Volume::Memory(None)),
        ("/dev/antithesis", None, 0o1777, Volume::Data),
    ]);
    tree.add_special_files("/dev/antithesis/sdk.jsonl", "/dev/assertions");
    tree.provide("/.dockerenv", &Kind::File(File::default()), 0o755);
    tree.entries(ROOT).source = Some(image.clone());
    tree
}

/// Adds the files that a container engine provides. An image can refuse them with an odd `/etc`.
pub(crate) fn complete_image(kernel: &mut Kernel, platform: &mut dyn Platform) {
    for (name, contents) in settings(&kernel.config) {
        if ["hostname", "hosts", "resolv.conf"].contains(&name) {
            install(kernel, platform, &format!("/etc/{name}"), Some(&contents), 0o644).ok();
        }
    }
}

fn host_tree(config: &Config) -> Tree {
    let mut tree = Tree::new(EPOCH, Owner::default());
    tree.add_directories(&[
        ("/data", None, 0o755, Volume::Data),
        ("/home/user", None, 0o755, Volume::Root),
        ("/run", None, 0o755, Volume::Root),
        ("/tmp", None, 0o1777, Volume::Root),
        ("/var/tmp", None, 0o1777, Volume::Root),
        ("/etc", Some("/etc"), 0o755, Volume::ReadOnly),
        ("/boot", None, 0o755, Volume::ReadOnly),
        ("/dev", None, 0o755, Volume::ReadOnly),
        ("/dev/shm", None, 0o1777, Volume::Memory(None)),
    ]);
    for (name, contents) in settings(config) {
        tree.provide(&format!("/etc/{name}"), &Kind::File(File::with(&contents)), 0o644);
    }

    let options: String =
        KERNEL_OPTIONS.split(' ').map(|option| format!("CONFIG_{option}=y\n")).collect();
    tree.provide(
        &format!("/boot/config-{RELEASE}"),
        &Kind::File(File::with(options.as_bytes())),
        0o644,
    );
    tree.add_special_files("/var/run", "/run");
    for ino in ROOT..=tree.last() {
        if tree[ino].is_read_only() {
            tree[ino].owner = Owner::ROOT;
        }
    }

    let visible = config.visible.iter().map(|path| path.trim_end_matches('/'));
    let mut visible: Vec<_> = visible.chain(SYSTEM).collect();

    // Parents come before their children.
    visible.sort_unstable();
    for path in visible {
        // The host's devices always stay hidden.
        if path == "/dev" || path.starts_with("/dev/") {
            continue;
        }

        // A directory that the machine has itself, such as `/tmp`, gets the host's names as well.
        if let Some(ino) = tree.provide(path, &Kind::Mount(Node::Host(path.into())), 0o755)
            && tree[ino].entries().is_some()
        {
            tree.entries(ino).lower = Some(path.into());
        }
    }
    tree
}

impl Vfs<'_> {
    /// The machine's own directory at an absolute path. A missing one is made, and one of the host
    /// is covered by one that shows the same names.
    pub(super) fn own_directory(&mut self, path: &[u8]) -> Result<Ino, Errno> {
        let clocks = self.kernel.clocks;
        let mut ino = ROOT;
        for name in path.split(|byte| *byte == b'/').filter(|name| !name.is_empty()) {
            ino = match self.resolve(Node::Own(ino), name, LastLink::Follow)?.node {
                Some(node) if !self.is_directory(&node) => return Err(Errno::ENOTDIR),
                Some(Node::Own(child)) => child,
                Some(Node::Host(host)) => {
                    let (above, name) = host.rsplit_once('/').expect("the path is absolute");
                    let parent = self.own_directory(above.as_bytes())?;
                    let kind = directory(Some(&host));
                    let cover = self.tree().put(parent, name.as_bytes(), kind, 0o755, clocks);
                    self.tree()[cover].volume = Volume::ReadOnly;
                    cover
                }
                Some(Node::Proc(_) | Node::Unnamed(_)) => return Err(Errno::EROFS),
                None => self.tree().put(ino, name, directory(None), 0o755, clocks),
            };
        }
        Ok(ino)
    }
}

/// Creates a durable file and its parents. Without contents, it is a directory. A file hides one of
/// the host. A directory is writable, also below one that is not.
pub(crate) fn install(
    kernel: &mut Kernel,
    platform: &mut dyn Platform,
    path: &str,
    contents: Option<&[u8]>,
    mode: u32,
) -> Result<(), Errno> {
    let clocks = kernel.clocks;
    let mut vfs = Vfs::new(kernel, platform);
    if !path.starts_with('/') {
        return Err(Errno::EINVAL);
    }

    let (above, name) = path.rsplit_once('/').ok_or(Errno::EINVAL)?;
    let Some(contents) = contents else {
        let ino = vfs.own_directory(path.as_bytes())?;
        let inode = &mut vfs.tree()[ino];
        inode.permissions = mode & 0o7777;
        if inode.volume == Volume::ReadOnly {
            inode.volume = Volume::Root;
        }
        return Ok(());
    };

    let parent = vfs.own_directory(above.as_bytes())?;
    let old = vfs.child(&Node::Own(parent), name.as_bytes());
    if name.is_empty() || old.is_some_and(|old| vfs.is_directory(&old)) {
        return Err(Errno::EISDIR);
    }
    vfs.tree().put(parent, name.as_bytes(), Kind::File(File::with(contents)), mode, clocks);
    Ok(())
}

/// The paths and the contents of all regular files that programs or `install` have made.
pub(crate) fn export(kernel: &Kernel, platform: &mut dyn Platform) -> Vec<(String, Image)> {
    let mut files = Vec::new();
    let mut directories = vec![(String::new(), ROOT)];
    while let Some((above, ino)) = directories.pop() {
        let tree = &kernel.fs.tree;
        for (name, child) in tree[ino].entries().into_iter().flat_map(|entries| &entries.cache) {
            let path = format!("{above}/{}", String::from_utf8_lossy(name));
            match tree[*child].file() {
                Some(file) if *child > kernel.fs.last_built_in && file.host_path.is_none() => {
                    files.push((path, super::mapping::snapshot(platform, file)));
                }
                // Only a directory has entries, so visiting anything else does nothing.
                Some(_) | None => directories.push((path, *child)),
            }
        }
    }
    files.sort_by(|(left, _), (right, _)| left.cmp(right));
    files
}

/// Creates the directories of a path that are missing.
pub(crate) fn create_directories(
    kernel: &mut Kernel,
    platform: &mut dyn Platform,
    path: &str,
) -> Result<(), Errno> {
    Vfs::new(kernel, platform).own_directory(path.as_bytes()).map(drop)
}

/// Forbids all changes of the root file system. Mounts stay as they are.
pub(crate) fn protect_root(kernel: &mut Kernel) {
    for inode in kernel.fs.tree.nodes.values_mut().filter(|inode| inode.volume == Volume::Root) {
        std::sync::Arc::make_mut(inode).volume = Volume::ReadOnly;
    }
}
