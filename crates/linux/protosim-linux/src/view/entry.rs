//! What programs have learned about one path of the host.

use std::fs::{self, File, Metadata};
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::ops::Range;
use std::path::Path;
use std::time::SystemTime;

use protosim_kernel::platform::HostFile;
use protosim_kernel::{Owner, Permissions};
use tracing::debug;
use xxhash_rust::xxh3::Xxh3;

use crate::Options;

/// A hash covers only this much of a file, so that a large data set does not delay each replay.
const HASHED_MAX: u64 = 1 << 30;

/// Tells the versions of a file apart without reading it. The `ctime` is left out, because package
/// managers change it whenever they add a hard link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Version {
    inode: u64,
    size: u64,
    modified: Option<SystemTime>,
    /// An installer may set the other time to that of its package.
    created: Option<SystemTime>,
}

impl Version {
    /// `None` if nothing is at this path.
    pub(super) fn of(path: &str) -> Option<Self> {
        fs::symlink_metadata(path).ok().as_ref().map(Self::new)
    }

    fn new(metadata: &Metadata) -> Self {
        let (inode, _) = inode_and_mode(metadata);
        let modified = metadata.modified().ok();
        Self { inode, size: metadata.len(), modified, created: metadata.created().ok() }
    }

    pub(super) fn was_written_in(&self, period: Range<SystemTime>) -> bool {
        [self.modified, self.created].iter().flatten().any(|time| period.contains(time))
    }
}

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) file: Option<HostFile>,
    pub(super) permissions: Option<Permissions>,
    /// The file's permissions, once a bind mount has shown them to a program.
    pub(super) shown_permissions: Option<Permissions>,
    /// The version that `file` describes.
    pub(super) version: Option<Version>,
    /// The version at the last check.
    latest: Option<Version>,
    /// The listing, once a program has asked for it.
    pub(super) names: Option<Vec<String>>,
    /// Whether a program has looked at the file, and not only the simulator.
    pub(super) is_seen: bool,
    pub(super) is_read: bool,
    /// Whether the file was missing from a directory that had just changed. Linkers and installers
    /// delete a file before they write it again.
    pub(super) may_be_rebuilding: bool,
    hash: Option<u64>,
}

impl Entry {
    pub(super) fn new(path: &str, options: &Options) -> Self {
        let metadata = fs::symlink_metadata(path).ok();
        let version = metadata.as_ref().map(Version::new);
        Self {
            permissions: metadata.as_ref().map(permissions),
            shown_permissions: None,
            file: metadata.and_then(|metadata| visible_file(Path::new(path), &metadata, options)),
            version,
            latest: version,
            names: None,
            is_seen: false,
            is_read: false,
            may_be_rebuilding: false,
            hash: None,
        }
    }

    /// Whether a name that is missing from this directory was deleted, alone or with the directory.
    pub(super) fn has_lost(&self, name: &str, current: Option<Version>) -> bool {
        if current == self.version {
            return false;
        }
        match &self.names {
            Some(names) => names.iter().any(|listed| listed == name),
            None => current.is_none(),
        }
    }

    /// Takes the result of a check. Returns whether a process could have noticed a change here
    /// since the last one.
    pub(super) fn update(&mut self, current: Option<Version>) -> bool {
        let previous = std::mem::replace(&mut self.latest, current);
        if self.file == Some(HostFile::Directory) && self.names.is_none() {
            // Programs only pass through it, as they do through the host's /tmp.
            return previous.is_some() != current.is_some();
        }
        previous != current
    }

    pub(super) const fn is_regular(&self) -> bool {
        matches!(self.file, Some(HostFile::Regular { .. }))
    }

    /// Whether the host now has another kind of file here, or other names in this directory.
    pub(super) fn is_outdated(&self, path: &str, options: &Options) -> bool {
        match (&self.file, &Self::new(path, options).file) {
            // Typically a log that grows, and that programs have only seen in a listing.
            (Some(HostFile::Regular { .. }), Some(HostFile::Regular { .. })) => false,
            (old, new) if old != new => true,
            _ => self.names.as_ref().is_some_and(|names| *names != list(path, options)),
        }
    }

    /// Whether a program that used the path in the same way would now get this `description`.
    pub(super) fn matches(path: &str, description: &str, options: &Options) -> bool {
        let mut entry = Self::new(path, options);
        let (status, contents) = description.split_once('\t').unzip();
        if status.unwrap_or(description).contains(" owner=") {
            entry.shown_permissions = entry.permissions;
        }
        if contents.is_some() && entry.is_regular() {
            entry.is_read = true;
        } else if contents.is_some() {
            entry.names = Some(list(path, options));
        }
        entry.description(path) == description
    }

    /// The entry's value in a [manifest](super::HostView::manifest). It is the same on any computer
    /// that has the same file.
    pub(super) fn description(&mut self, path: &str) -> String {
        let mut text = match &self.file {
            None => return "nothing".to_owned(),
            Some(HostFile::Forbidden { .. }) => return "unreadable".to_owned(),
            Some(HostFile::Link(target)) => return format!("link {}", target.escape_debug()),
            Some(HostFile::Directory) => "directory".to_owned(),
            Some(HostFile::Regular { size, is_executable, .. }) => {
                format!("{} size={size}", if *is_executable { "executable" } else { "file" })
            }
        };
        if let Some(Permissions { owner, mode }) = self.shown_permissions {
            text += &format!(" owner={}:{} mode={mode:o}", owner.user, owner.group);
        }
        if let Some(HostFile::Regular { modified, .. }) = self.file
            && may_have_stale_bytecode(path)
        {
            text += &format!(" modified={modified}");
        }
        // Few commands need hashes, so they are computed late. By then, the contents may be gone.
        if self.is_read && self.hash.is_none() && Version::of(path) == self.version {
            self.hash = hash(path).ok();
        }
        if let Some(hash) = self.hash {
            text += &format!("\thash={hash:016x}");
        } else if let Some(names) = &self.names {
            text += &format!("\t{}", names.join(" ").escape_debug());
        }
        text
    }
}

/// Whether this is one of the user's Python modules, which `touch` alone makes Python compile again.
fn may_have_stale_bytecode(path: &str) -> bool {
    let file = Path::new(path);
    file.extension().is_some_and(|extension| extension == "py")
        && !HostFile::is_installed_for_python(path)
        && file.with_file_name("__pycache__").is_dir()
}

/// The names in a directory. They are sorted, because the host's order differs between computers.
pub(super) fn list(path: &str, options: &Options) -> Vec<String> {
    let listing = fs::read_dir(path);
    if let Err(error) = &listing {
        debug!(path, %error, "cannot list a directory of the host: it appears empty");
    }
    let entries = listing.into_iter().flatten().flatten();
    let entries = entries.filter(|entry| options.lists(&entry.path()));
    let mut names: Vec<_> =
        entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort();
    // A name that is replaced during the listing can appear twice.
    names.dedup();
    names
}

fn hash(path: &str) -> io::Result<u64> {
    let mut file = BufReader::with_capacity(1 << 16, File::open(path)?.take(HASHED_MAX));
    let mut hash = Xxh3::new();
    while let bytes @ [_, ..] = file.fill_buf()? {
        let count = bytes.len();
        hash.update(bytes);
        file.consume(count);
    }
    Ok(hash.digest())
}

fn visible_file(path: &Path, metadata: &Metadata, options: &Options) -> Option<HostFile> {
    if metadata.is_symlink() {
        let target = fs::read_link(path).ok()?;
        return Some(HostFile::Link(target.to_str()?.to_owned()));
    }

    // Programs have no privileges on the host's system, even if the simulator runs as root.
    let is_owner = options.shared.iter().any(|shared| path.starts_with(shared));
    let (_, mode) = inode_and_mode(metadata);
    let permissions = mode & if is_owner { 0o700 } else { 0o007 };
    let is_readable = permissions & 0o444 != 0;
    let is_executable = permissions & 0o111 != 0;
    // A private file may belong to another user, such as the key of a database in a bind mount.
    let is_denied = || {
        mode & 0o004 == 0
            && File::open(path).is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
    };
    match (metadata.is_dir(), metadata.is_file()) {
        // Devices, sockets and pipes would lead out of the simulation.
        (false, false) => None,
        (true, _) if is_executable => Some(HostFile::Directory),
        (_, true) if is_readable && !is_denied() => {
            let modified = seconds_since_1970(metadata).unwrap_or(0);
            Some(HostFile::Regular { size: metadata.len(), is_executable, modified })
        }
        (is_directory, _) => Some(HostFile::Forbidden { is_directory }),
    }
}

fn seconds_since_1970(metadata: &Metadata) -> Option<u64> {
    Some(metadata.modified().ok()?.duration_since(SystemTime::UNIX_EPOCH).ok()?.as_secs())
}

#[cfg(unix)]
fn inode_and_mode(metadata: &Metadata) -> (u64, u32) {
    use std::os::unix::fs::MetadataExt as _;
    (metadata.ino(), metadata.mode())
}

#[cfg(not(unix))]
fn inode_and_mode(_: &Metadata) -> (u64, u32) {
    (0, 0)
}

#[cfg(unix)]
fn permissions(metadata: &Metadata) -> Permissions {
    use std::os::unix::fs::MetadataExt as _;
    let owner = Owner { user: metadata.uid(), group: metadata.gid() };
    Permissions { owner, mode: metadata.mode() & 0o7777 }
}

#[cfg(not(unix))]
fn permissions(_: &Metadata) -> Permissions {
    Permissions { owner: Owner::ROOT, mode: 0 }
}
