//! Applies the simulated kernel's `mmap`, `munmap`, `mprotect` and `mremap` to a real process.
//!
//! The kernel has chosen all addresses already, and the calls are only queued in the stub. An
//! executable mapping of a file gets the patched copy of that file instead.
//!
//! Executable memory without a patched copy counts as *generated* code. It is *guarded*: mapped
//! without `PROT_EXEC` at first, so that the simulator can inspect it for instructions such as
//! `cpuid`.

use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use nix::libc;
use procfs_core::process::MemoryMap;
use protosim_kernel::platform::{Backing, Change, Failure};
use tracing::debug;
use xxhash_rust::xxh3::xxh3_64;

use super::code::Code;
use super::code_map::CodeMap;
use super::files::HostFiles;
use super::mailbox::{CODE_FD, SHARED_FD, operation};
use super::migration;
use super::module::STRIDE;
use super::shared_memory::SharedFile;
use super::stub::{Stub, refused};
use super::write_tracker::{self, SharedMapping};

/// The flags of `mmap` for each kind of mapping.
pub(super) const PRIVATE: u64 = (libc::MAP_FIXED | libc::MAP_NORESERVE | libc::MAP_PRIVATE) as u64;
pub(super) const SHARED: u64 = (libc::MAP_FIXED | libc::MAP_NORESERVE | libc::MAP_SHARED) as u64;
pub(super) const ZEROS: u64 = PRIVATE | libc::MAP_ANONYMOUS as u64;

/// The largest executable on a simulated disk that is patched.
const FILE_MAX: u64 = 4 << 30;

/// What mappings come from.
pub(super) struct Sources<'a> {
    pub(super) files: &'a HostFiles,
    pub(super) code: &'a mut Code,
    pub(super) shared: &'a SharedFile,
}

impl Sources<'_> {
    /// The position of the patched copy of a mapping, if it belongs to an executable. `file` is the
    /// whole file in the shared memory.
    fn copy(
        &mut self,
        backing: &Backing,
        length: u64,
        file: Option<Range<u64>>,
    ) -> io::Result<Option<u64>> {
        match (backing, file) {
            (Backing::Host(path, offset), _) if offset.saturating_add(length) <= STRIDE => {
                let part = *offset..offset + length;
                self.code.copy(path, part, || self.files.map(path)).map(Some)
            }
            (Backing::Shared(start), Some(file))
                if file.end.max(start + length) - file.start <= FILE_MAX =>
            {
                let mut bytes = vec![0; object::elf::ELFMAG.len()];
                self.shared.file.read_exact_at(&mut bytes, file.start)?;
                if bytes != object::elf::ELFMAG {
                    return Ok(None);
                }
                bytes.resize((file.end - file.start) as usize, 0);
                self.shared.file.read_exact_at(&mut bytes, file.start)?;
                // Such a file can change, and machines can share it, so its contents are its name.
                let name = format!("file {:016x} of a simulated disk", xxh3_64(&bytes));
                let offset = start - file.start;
                self.code.copy(&name, offset..offset + length, || Ok(bytes)).map(Some)
            }
            (Backing::Host(..), _) | (Backing::Shared(_), Some(_)) => {
                debug!("an executable file is too large to patch: it is treated as generated code");
                Ok(None)
            }
            (Backing::Shared(_) | Backing::Anonymous, _) => Ok(None),
        }
    }
}

/// The range of an entry of `/proc/PID/maps`.
pub(super) const fn addresses(map: &MemoryMap) -> Range<u64> {
    let (start, end) = map.address;
    start..end
}

pub(super) fn map_zeros(stub: &mut Stub, range: Range<u64>) -> Result<(), Failure> {
    let protection = (libc::PROT_READ | libc::PROT_WRITE) as u64;
    stub.push(libc::SYS_mmap as u64, [range.start, range.end - range.start, protection, ZEROS])
}

/// Maps a file of the host privately, so that no write can reach it.
pub(super) fn map_file(
    stub: &mut Stub,
    range: &Range<u64>,
    protection: u32,
    path: String,
    offset: u64,
) -> Result<(), Failure> {
    let args = |at| [range.start, range.end - range.start, protection.into(), PRIVATE, at, offset];
    stub.push_with(operation::MAP_FILE, (path + "\0").as_bytes(), args)
}

pub(super) fn mprotect(
    stub: &mut Stub,
    range: &Range<u64>,
    protection: u32,
) -> Result<(), Failure> {
    stub.push(libc::SYS_mprotect as u64, [range.start, range.end - range.start, protection.into()])
}

/// Queues the real calls for one change, and updates the record of where the process has code.
pub(super) fn apply(
    stub: &mut Stub,
    mut sources: Sources<'_>,
    range: &Range<u64>,
    change: Change,
) -> Result<(), Failure> {
    let address = range.start;
    let length = range.end - range.start;
    migration::evict(stub, range)?;
    match change {
        Change::Map { protection, backing, is_shared, file } => {
            let args = |flags, fd, offset| [address, length, protection.into(), flags, fd, offset];
            let is_code = protection & libc::PROT_EXEC as u32 != 0 && !is_shared;
            let copy = if is_code { sources.copy(&backing, length, file) } else { Ok(None) };
            stub.code_map.remove(range);
            stub.writes.remove(range);
            match (copy.map_err(refused("copy the code of a program"))?, backing) {
                (Some(position), _) => {
                    stub.code_map.add_copy(range, position);
                    stub.push(libc::SYS_mmap as u64, args(PRIVATE, CODE_FD, position))
                }
                (None, Backing::Host(path, offset)) => {
                    sources.files.depend_on(&path);
                    map_file(stub, range, protection, path, offset)
                }
                (None, Backing::Shared(offset)) if is_shared => {
                    map_shared(stub, range.clone(), protection, offset)
                }
                (None, Backing::Shared(offset)) => {
                    stub.push(libc::SYS_mmap as u64, args(PRIVATE, SHARED_FD, offset))
                }
                (None, Backing::Anonymous) => stub.push(libc::SYS_mmap as u64, args(ZEROS, 0, 0)),
            }?;
            note_protection(stub, sources.code, range, protection)
        }
        Change::Unmap => {
            stub.code_map.remove(range);
            stub.writes.remove(range);
            stub.push(libc::SYS_munmap as u64, [address, length])
        }
        Change::Protect(protection) => {
            mprotect(stub, range, protection)?;
            write_tracker::change_protection(stub, range, protection)?;
            note_protection(stub, sources.code, range, protection)
        }
        Change::Discard => {
            stub.push(libc::SYS_madvise as u64, [address, length, libc::MADV_DONTNEED as u64])
        }
        Change::Resize(new) => resize(stub, range, new),
    }
}

fn map_shared(
    stub: &mut Stub,
    range: Range<u64>,
    protection: u32,
    offset: u64,
) -> Result<(), Failure> {
    let args = [range.start, range.end - range.start, protection.into(), SHARED, SHARED_FD, offset];
    stub.push(libc::SYS_mmap as u64, args)?;
    let mapping = SharedMapping::new(range.start, offset, protection);
    write_tracker::track(stub, range, mapping)
}

fn resize(stub: &mut Stub, old: &Range<u64>, new: Range<u64>) -> Result<(), Failure> {
    migration::evict(stub, &new)?;
    stub.code_map.resize(old, &new);
    let shared = stub.writes.mappings.get(&old.start).copied();
    stub.writes.remove(old);
    stub.writes.remove(&new);

    let length = old.end - old.start;
    if let Some(mapping) = shared {
        let offset = mapping.offsets(old).start;
        if !mapping.is_code() {
            // Write protection has split the real mapping, and `mremap` moves only a single one.
            stub.push(libc::SYS_munmap as u64, [old.start, length])?;
            return map_shared(stub, new, mapping.protection, offset);
        }
        let moved = SharedMapping::new(new.start, offset, mapping.protection);
        write_tracker::track(stub, new.clone(), moved)?;
    }

    let moves = libc::MREMAP_MAYMOVE | libc::MREMAP_FIXED;
    let flags = if new.start == old.start { 0 } else { moves as u64 };
    stub.push(libc::SYS_mremap as u64, [old.start, length, new.end - new.start, flags, new.start])
}

/// Guards generated code. A copy counts as such once the program may write to it: a page that it
/// has changed would keep its breakpoints forever.
fn note_protection(
    stub: &mut Stub,
    code: &Code,
    range: &Range<u64>,
    protection: u32,
) -> Result<(), Failure> {
    if protection & libc::PROT_WRITE as u32 != 0 {
        for (address, positions) in stub.code_map.copies(range) {
            let bytes = code.read(positions);
            stub.write(address, &bytes)?;
            stub.push(operation::PUBLISH, [address, bytes.len() as u64])?;
        }
        stub.code_map.remove(range);
    }

    let generated = stub.code_map.protect(range, protection);
    for part in &generated {
        mprotect(stub, part, CodeMap::guarded(protection))?;
    }
    Ok(())
}
