//! Extended attributes, as `xattr(7)` describes them.
//!
//! Only the `user.` namespace is stored, and only for regular files and directories. The other
//! namespaces look as they do to an unprivileged user, who can read the file capabilities of an
//! image.
//!
//! `get`, `list`, `set` and `remove` each serve three syscalls, which differ only in how they name
//! the file (`At`). `name` and `address` are pointers into the caller's memory. Attributes live in
//! the inode, and a power loss does not undo their changes.

use super::path::{At, READ, WRITE};
use super::tree::Ino;
use super::{Node, Vfs};
use crate::abi::*;
use crate::call::{Call, Outcome};

/// On ext4, the attributes of a file share one block, and each has a header of this size.
const HEADER_SIZE: usize = 16;

/// Reads an attribute's name, and checks the `wanted` access, `READ` or `WRITE`. Returns the file's
/// inode and that name.
fn find(call: &mut Call<'_>, at: At, name: u64, wanted: u32) -> Result<(Ino, Vec<u8>), Errno> {
    let name = match call.read_string(name, XATTR_NAME_MAX as usize + 1) {
        Err(Errno::ENAMETOOLONG) => return Err(Errno::ERANGE),
        result => result?,
    };
    if name.is_empty() {
        return Err(Errno::ERANGE);
    }

    let node = at.node(call)?;
    let mut vfs = Vfs::of(call);
    let is_stored = matches!(vfs.mode(&node)? & S_IFMT, S_IFREG | S_IFDIR);
    let namespace = name.split_inclusive(|byte| *byte == b'.').next().unwrap_or_default();
    match namespace {
        b"user." if name == b"user." => Err(Errno::EINVAL),
        b"security." if wanted == READ => Ok(()),
        b"user." if is_stored => vfs.check_access(&node, wanted),
        b"user." | b"trusted." | b"system." if wanted == READ => Err(Errno::ENODATA),
        b"user." | b"security." | b"trusted." => Err(Errno::EPERM),
        _ => Err(Errno::EOPNOTSUPP),
    }?;
    if let Node::Own(ino) = node { Ok((ino, name)) } else { Err(Errno::ENODATA) }
}

/// Copies a result to the caller's buffer. A size of zero only asks for the length.
fn reply(call: &mut Call<'_>, address: u64, size: u64, bytes: &[u8]) -> Outcome {
    match size as usize {
        0 => {}
        size if size < bytes.len() => return Err(Errno::ERANGE.into()),
        _ => call.write(address, bytes)?,
    }
    Ok(bytes.len() as u64)
}

pub(crate) fn get(call: &mut Call<'_>, at: At, name: u64, address: u64, size: u64) -> Outcome {
    let (ino, name) = find(call, at, name, READ)?;
    let value = call.kernel.fs.tree[ino].attributes.get(&name).ok_or(Errno::ENODATA)?.clone();
    reply(call, address, size, &value)
}

pub(crate) fn list(call: &mut Call<'_>, at: At, address: u64, size: u64) -> Outcome {
    let Node::Own(ino) = at.node(call)? else { return Ok(0) };
    let names = call.kernel.fs.tree[ino].attributes.keys();
    let bytes: Vec<_> = names.flat_map(|name| name.iter().copied().chain([0])).collect();
    reply(call, address, size, &bytes)
}

pub(crate) fn set(
    call: &mut Call<'_>,
    at: At,
    name: u64,
    address: u64,
    size: u64,
    flags: u32,
) -> Outcome {
    if flags & !(XATTR_CREATE | XATTR_REPLACE) != 0 {
        return Err(Errno::EINVAL.into());
    }
    if size > XATTR_SIZE_MAX.into() {
        return Err(Errno::E2BIG.into());
    }

    let value = call.read(address, size as usize)?;
    let (ino, name) = find(call, at, name, WRITE)?;
    let attributes = &mut call.kernel.fs.tree[ino].attributes;
    let exists = attributes.contains_key(&name);
    if exists && flags & XATTR_CREATE != 0 {
        return Err(Errno::EEXIST.into());
    }
    if !exists && flags & XATTR_REPLACE != 0 {
        return Err(Errno::ENODATA.into());
    }

    let others = attributes.iter().filter(|(other, _)| **other != name);
    let after = others.chain([(&name, &value)]);
    let total: usize = after.map(|(name, value)| HEADER_SIZE + name.len() + value.len()).sum();
    if total > PAGE as usize {
        return Err(Errno::ENOSPC.into());
    }

    attributes.insert(name, value);
    call.kernel.host_memory.add(size);
    Vfs::of(call).attributes_changed(ino);
    Ok(0)
}

pub(crate) fn remove(call: &mut Call<'_>, at: At, name: u64) -> Outcome {
    let (ino, name) = find(call, at, name, WRITE)?;
    call.kernel.fs.tree[ino].attributes.remove(&name).ok_or(Errno::ENODATA)?;
    Vfs::of(call).attributes_changed(ino);
    Ok(0)
}
