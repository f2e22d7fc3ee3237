//! File seals, which permanently forbid kinds of changes to a file from `memfd_create`. See "File
//! Sealing" in `fcntl(2)`.
//!
//! `fcntl` calls `get` and `add`. Writes, truncations, `mmap` and `chmod` call the checks before
//! they change a file, and fail with `EPERM` if a seal forbids it.

use super::file::{Edit, File};
use super::tree::Ino;
use super::{Node, node_of};
use crate::abi::*;
use crate::call::Outcome;
use crate::descriptors::FileId;
use crate::kernel::Kernel;
use crate::process::memory;

/// The seals that forbid a write, and a new writable mapping.
pub(super) const WRITES: u32 = F_SEAL_WRITE | F_SEAL_FUTURE_WRITE;

impl File {
    fn seals(&self) -> u32 {
        // A file that does not allow sealing behaves as if it were sealed against further seals.
        self.seals.unwrap_or(F_SEAL_SEAL)
    }

    /// Fails if the file has any of these seals.
    pub(super) fn check_seals(&self, forbidding: u32) -> Result<(), Errno> {
        if self.seals() & forbidding == 0 { Ok(()) } else { Err(Errno::EPERM) }
    }

    pub(super) fn check_edit(&self, edit: &Edit) -> Result<(), Errno> {
        self.check_seals(match edit {
            Edit::Write(..) if edit.range().end > self.cache.size => WRITES | F_SEAL_GROW,
            Edit::Write(..) | Edit::Zero(_) => WRITES,
            Edit::Shrink(_) => F_SEAL_SHRINK,
            Edit::Grow(_) => F_SEAL_GROW,
        })
    }
}

/// The inode of an open file. Only regular files in memory support the two commands.
fn in_memory(kernel: &Kernel, id: FileId) -> Result<Ino, Errno> {
    let ino = kernel.fs.tree.regular(&node_of(kernel, id));
    ino.filter(|ino| kernel.fs.tree[*ino].is_in_memory()).ok_or(Errno::EINVAL)
}

/// `F_GET_SEALS`.
pub(crate) fn get(kernel: &Kernel, id: FileId) -> Outcome {
    Ok(kernel.fs.tree.file(in_memory(kernel, id)?).seals().into())
}

/// `F_ADD_SEALS`.
pub(crate) fn add(kernel: &mut Kernel, id: FileId, seals: u32) -> Outcome {
    if !kernel.files[id].is_writable() {
        return Err(Errno::EPERM.into());
    }
    if seals & !F_SEAL_ALL != 0 {
        return Err(Errno::EINVAL.into());
    }

    let ino = in_memory(kernel, id)?;
    let file = kernel.fs.tree.file(ino);
    file.check_seals(F_SEAL_SEAL)?;

    // A shared mapping that is writable, or could become so, would bypass a new write seal.
    let may_write = |id| kernel.files[id].is_writable() && node_of(kernel, id) == Node::Own(ino);
    let added = seals & !file.seals();
    if added & F_SEAL_WRITE != 0 && memory::shared_files(kernel).any(may_write) {
        return Err(Errno::EBUSY.into());
    }
    kernel.fs.tree.update(ino, |file| file.seals = Some(file.seals() | seals));
    Ok(0)
}
