//! Extended attributes. A user without privileges has only those whose names start with `user.`.

use super::path::{At, READ, WRITE};
use super::tree::Ino;
use super::{Node, Vfs};
use crate::abi::*;
use crate::call::{Call, Outcome};

/// On ext4, the attributes of a file share one block, and each has a header of this size.
const HEADER_SIZE: usize = 16;

/// Reads a name, and checks that the user may access it in the wanted way.
fn find(call: &mut Call<'_>, at: At, name: u64, wanted: u32) -> Result<(Ino, Vec<u8>), Errno> {
    let name = match call.read_string(name, XATTR_NAME_MAX as usize + 1) {
        Err(Errno::ENAMETOOLONG) => None,
        name => Some(name?).filter(|name| !name.is_empty()),
    };
    let name = name.ok_or(Errno::ERANGE)?;
    let node = at.node(call)?;
    let mut vfs = Vfs::of(call);
    let is_stored = matches!(vfs.mode(&node)? & S_IFMT, S_IFREG | S_IFDIR);
    match name.split_inclusive(|byte| *byte == b'.').next().unwrap_or_default() {
        b"user." if name == b"user." => Err(Errno::EINVAL),
        b"user." if is_stored => vfs.check_access(&node, wanted),
        b"user." | b"security." | b"trusted." | b"system." if wanted == READ => Err(Errno::ENODATA),
        b"user." | b"security." | b"trusted." => Err(Errno::EPERM),
        _ => Err(Errno::EOPNOTSUPP),
    }?;
    if let Node::Own(ino) = node { Ok((ino, name)) } else { Err(Errno::ENODATA) }
}

/// Fills a buffer. One without room asks only for the size.
fn reply(call: &mut Call<'_>, (address, size): (u64, u64), bytes: &[u8]) -> Outcome {
    match size as usize {
        0 => {}
        size if size < bytes.len() => return Err(Errno::ERANGE.into()),
        _ => call.write(address, bytes)?,
    }
    Ok(bytes.len() as u64)
}

pub(crate) fn get(call: &mut Call<'_>, at: At, name: u64, buffer: (u64, u64)) -> Outcome {
    let (ino, name) = find(call, at, name, READ)?;
    let value = call.kernel.fs.tree[ino].attributes.get(&name).ok_or(Errno::ENODATA)?.clone();
    reply(call, buffer, &value)
}

pub(crate) fn list(call: &mut Call<'_>, at: At, buffer: (u64, u64)) -> Outcome {
    let Node::Own(ino) = at.node(call)? else { return Ok(0) };
    let names = call.kernel.fs.tree[ino].attributes.keys();
    let bytes: Vec<_> = names.flat_map(|name| name.iter().copied().chain([0])).collect();
    reply(call, buffer, &bytes)
}

pub(crate) fn set(
    call: &mut Call<'_>,
    at: At,
    name: u64,
    (address, size): (u64, u64),
    flags: u32,
) -> Outcome {
    if flags & !(XATTR_CREATE | XATTR_REPLACE) != 0 {
        return Err(Errno::EINVAL.into());
    } else if size > XATTR_SIZE_MAX.into() {
        return Err(Errno::E2BIG.into());
    }
    let value = call.read(address, size as usize)?;
    let (ino, name) = find(call, at, name, WRITE)?;
    let attributes = &mut call.kernel.fs.tree[ino].attributes;
    let after = attributes.iter().filter(|it| *it.0 != name).chain([(&name, &value)]);
    let total: usize = after.map(|(name, value)| HEADER_SIZE + name.len() + value.len()).sum();
    match attributes.get(&name) {
        Some(_) if flags & XATTR_CREATE != 0 => return Err(Errno::EEXIST.into()),
        None if flags & XATTR_REPLACE != 0 => return Err(Errno::ENODATA.into()),
        _ if total > PAGE as usize => return Err(Errno::ENOSPC.into()),
        _ => attributes.insert(name, value),
    };
    Vfs::of(call).attributes_changed(ino);
    Ok(0)
}

pub(crate) fn remove(call: &mut Call<'_>, at: At, name: u64) -> Outcome {
    let (ino, name) = find(call, at, name, WRITE)?;
    call.kernel.fs.tree[ino].attributes.remove(&name).ok_or(Errno::ENODATA)?;
    Vfs::of(call).attributes_changed(ino);
    Ok(0)
}
