//! File permissions: the checks of `path_resolution(7)`, and `access(2)`, `chmod(2)` and
//! `chown(2)`.
//!
//! Path lookups and the syscalls that open, create or remove files call these checks. `wanted` is
//! always a sum of `READ`, `WRITE` and `EXECUTE`. An operation without a caller comes from the
//! simulator itself, which may access all of the machine's own files.

use super::path::{At, EXECUTE, LastLink, READ, WRITE};
use super::tree::{Ino, Kind, ROOT};
use super::{Node, Vfs, node_of};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::config::Owner;
use crate::descriptors::FileId;
use crate::kernel::Kernel;
use crate::platform::Platform;
use crate::process::credentials::{Credentials, FileCapabilities, GrantedIds};

/// Without the permission to execute, the set-group-ID bit has another meaning.
const GRANTS_GROUP: u32 = S_ISGID | S_IXGRP;

/// Whether a process has all the `wanted` permissions on a file.
fn allows(credentials: &Credentials, owner: Owner, mode: u32, wanted: u32) -> bool {
    let is_directory = mode & S_IFMT == S_IFDIR;
    // Only the first class that matches counts, even if a later one would grant more.
    let mut granted = if credentials.owner().user == owner.user {
        mode >> 6
    } else if credentials.is_member(owner.group) {
        mode >> 3
    } else {
        mode
    };
    if credentials.has(CAP_DAC_OVERRIDE) {
        // Even root can execute a file only if it has an execute bit.
        granted |= READ | WRITE | if is_directory || mode & S_IXUGO != 0 { EXECUTE } else { 0 };
    } else if credentials.has(CAP_DAC_READ_SEARCH) {
        granted |= READ | if is_directory { EXECUTE } else { 0 };
    }
    granted & wanted == wanted
}

impl Vfs<'_> {
    /// Checks the mode of a node. Only the machine's own nodes differ from one user to another.
    pub(super) fn check_mode(&self, node: &Node, mode: u32, wanted: u32) -> Result<(), Errno> {
        let is_allowed = if let Node::Own(ino) = node {
            let caller = self.caller.and_then(|caller| self.kernel.tasks.credentials(caller.pid));
            caller
                .is_none_or(|caller| allows(caller, self.kernel.fs.tree[*ino].owner, mode, wanted))
        } else {
            mode >> 6 & wanted == wanted
        };
        if is_allowed { Ok(()) } else { Err(Errno::EACCES) }
    }
}

/// Makes a node that belongs to the caller, without entering its name in `parent`.
pub(super) fn create(
    call: &mut Call<'_>,
    parent: Ino,
    name: &[u8],
    kind: Kind,
    mut mode: u32,
) -> Ino {
    let mut owner = call.credentials().owner();
    let now = call.kernel.file_clocks().realtime;
    let tree = &mut call.kernel.fs.tree;

    // `inode(7)`: a set-group-ID directory passes on its group, and to subdirectories the bit too.
    if tree[parent].permissions & S_ISGID != 0 {
        owner.group = tree[parent].owner.group;
        if matches!(kind, Kind::Directory(_)) {
            mode |= S_ISGID;
        }
    }

    let ino = tree.create(parent, name, kind, mode, now);
    tree[ino].owner = owner;
    ino
}

pub(super) fn check_owner(call: &Call<'_>, ino: Ino) -> Result<(), Errno> {
    if call.credentials().controls(call.kernel.fs.tree[ino].owner) {
        Ok(())
    } else {
        Err(Errno::EPERM)
    }
}

/// In a sticky directory, only its owner and that of a file may remove the name.
pub(super) fn check_sticky(call: &Call<'_>, directory: Ino, ino: Ino) -> Result<(), Errno> {
    if call.kernel.fs.tree[directory].permissions & S_ISVTX == 0 {
        return Ok(());
    }
    check_owner(call, ino).or_else(|_| check_owner(call, directory))
}

/// The effective user and group that an executable sets, and its capabilities.
pub(crate) fn granted_ids(kernel: &Kernel, file: FileId) -> GrantedIds {
    let Node::Own(ino) = node_of(kernel, file) else { return GrantedIds::default() };
    let inode = &kernel.fs.tree[ino];
    let has = |bits| inode.permissions & bits == bits;
    GrantedIds {
        user: has(S_ISUID).then_some(inode.owner.user),
        group: has(GRANTS_GROUP).then_some(inode.owner.group),
        capabilities: inode
            .attributes
            .get(&b"security.capability"[..])
            .and_then(|value| FileCapabilities::parse(value)),
    }
}

/// Changes the owner of a file for the simulator, and its mode if one is given.
pub(crate) fn set_permissions(
    kernel: &mut Kernel,
    platform: &mut dyn Platform,
    path: &str,
    owner: Owner,
    mode: Option<u32>,
) -> Result<(), Errno> {
    let lookup =
        Vfs::new(kernel, platform).resolve(Node::Own(ROOT), path.as_bytes(), LastLink::Follow)?;
    let Some(Node::Own(ino)) = lookup.node else { return Err(Errno::ENOENT) };
    let inode = &mut kernel.fs.tree[ino];
    inode.owner = owner;
    inode.permissions = mode.unwrap_or(inode.permissions) & 0o7777;
    Ok(())
}

pub(crate) fn access(call: &mut Call<'_>, at: At, wanted: u32) -> Outcome {
    if wanted > READ | WRITE | EXECUTE {
        return Err(Errno::EINVAL.into());
    }

    // `access(2)` uses the real IDs, for the directories on the path too. So swap them in
    // meanwhile.
    let effective = call.credentials().clone();
    if !at.has(AT_EACCESS) {
        call.process().credentials = effective.real();
    }

    let result = at.node(call).and_then(|node| Vfs::of(call).check_access(&node, wanted));
    call.process().credentials = effective;
    result?;
    Ok(0)
}

/// The inode whose attributes a call changes. `None` for a pipe or a socket, whose attributes are
/// not kept.
pub(super) fn subject(call: &mut Call<'_>, at: At) -> Result<Option<Ino>, Errno> {
    let node = at.node(call)?;
    if let Node::Unnamed(_) = node { Ok(None) } else { Vfs::of(call).changeable(&node).map(Some) }
}

pub(crate) fn chmod(call: &mut Call<'_>, at: At, mut mode: u32) -> Outcome {
    let Some(ino) = subject(call, at)? else { return Ok(0) };
    let inode = &call.kernel.fs.tree[ino];
    let caller = call.credentials();
    if inode.mode() & S_IFMT == S_IFLNK {
        return Err(Errno::EOPNOTSUPP.into());
    }

    check_owner(call, ino)?;
    let changes_execute_bits = (inode.permissions ^ mode) & S_IXUGO != 0;
    if changes_execute_bits && let Some(file) = inode.file() {
        file.check_seals(F_SEAL_EXEC)?;
    }

    // `chmod(2)` silently drops this bit if the caller is not in the file's group.
    if !caller.is_member(inode.owner.group) && !caller.has(CAP_FSETID) {
        mode &= !S_ISGID;
    }

    call.kernel.fs.tree[ino].permissions = mode & 0o7777;
    Vfs::of(call).attributes_changed(ino);
    Ok(0)
}

pub(crate) fn chown(call: &mut Call<'_>, at: At, user: u32, group: u32) -> Outcome {
    let ino = subject(call, at)?;
    let caller = call.credentials();
    let old = ino.map_or_else(|| caller.owner(), |ino| call.kernel.fs.tree[ino].owner);
    let or_current = |id, kept| if id == UNCHANGED_ID { kept } else { id };
    let new = Owner { user: or_current(user, old.user), group: or_current(group, old.group) };

    // Without `CAP_CHOWN`, only the owner may change a file's group, and only to one of its own.
    let stays_own = old.user == caller.owner().user
        && new.user == old.user
        && (new.group == old.group || caller.is_member(new.group));
    if !stays_own && !caller.has(CAP_CHOWN) && [user, group] != [UNCHANGED_ID; 2] {
        return Err(Errno::EPERM.into());
    }

    let Some(ino) = ino else { return Ok(0) };
    let inode = &mut call.kernel.fs.tree[ino];
    inode.owner = new;

    // `chown(2)` clears the bits with which an executable would run as its new owner.
    if inode.entries().is_none() {
        let grants_group = inode.permissions & GRANTS_GROUP == GRANTS_GROUP;
        inode.permissions &= !(S_ISUID | if grants_group { S_ISGID } else { 0 });
    }
    Vfs::of(call).attributes_changed(ino);
    Ok(0)
}
