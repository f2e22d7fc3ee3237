//! Mapped files. While a file is mapped, a region of shared memory mirrors its cache.
//!
//! The kernel does not see a write to a mapping. It compares the mirror's dirty pages with the
//! cache before anything depends on the difference, and treats that as a write of this moment.
//!
//! That region, the *mirror*, is what the real processes map. The *cache* is the kernel's own copy
//! of the file's contents, whose changes are logged so that a power loss can undo them. Ordinary
//! writes go to both. *Absorbing* copies the stores of programs from the mirror to the cache and
//! its log.

use std::ops::Range;

use super::file::{Edit, File, Mirror, SIZE_MAX};
use super::image::{Image, pages, pieces};
use super::tree::{Device, Ino, Kind};
use super::{Caller, Node, Vfs, data, disk, node_of, seals, sync};
use crate::abi::*;
use crate::call::Call;
use crate::descriptors::FileId;
use crate::event::{FileChange, Written};
use crate::kernel::Kernel;
use crate::platform::{Backing, Platform};
use crate::process::Pid;

/// The bytes of an open node from `offset` on, for `mmap`.
///
/// The caller has checked the access mode, and keeps a reference while the mapping exists.
/// `may_write` is true for a shared mapping with `PROT_WRITE`. `mprotect` calls this again if it
/// adds that.
pub(crate) fn map(
    call: &mut Call<'_>,
    id: FileId,
    offset: u64,
    may_write: bool,
) -> Result<Backing, Errno> {
    let node = node_of(call.kernel, id);
    if Vfs::of(call).is_directory(&node) {
        return Err(Errno::ENODEV);
    }

    let ino = match &node {
        Node::Own(ino) => *ino,
        Node::Host(path) => return Ok(Backing::Host(path.to_string(), offset)),
        Node::Proc(_) | Node::Unnamed(_) => return Err(Errno::ENODEV),
    };
    if let Kind::Device(Device::Zero) = call.kernel.fs.tree[ino].kind {
        return Ok(Backing::Anonymous);
    }

    call.kernel.fs.footprint.expose(ino);
    let file = call.kernel.fs.tree[ino].file().ok_or(Errno::ENODEV)?;
    if let Some(path) = &file.host_path {
        return Ok(Backing::Host(path.to_string(), offset));
    }
    if may_write {
        file.check_seals(seals::WRITES)?;
    }
    if offset >= SIZE_MAX {
        return Err(Errno::EOVERFLOW);
    }

    let mut mirror = if let Some(mirror) = file.mirror {
        mirror
    } else {
        let region = call.kernel.regions.allocate()?;
        for (number, page) in &call.kernel.fs.tree.file(ino).cache.pages {
            call.platform.write_shared(region + number * PAGE, &page[..]);
        }
        Mirror { region, is_writable: false }
    };
    if may_write {
        // On a shared volume, tell the user that this works only within one machine.
        super::sharing::report_local(call.kernel, &node, "writable mappings");
    }

    mirror.is_writable |= may_write;
    call.kernel.fs.tree.update(ino, |file| file.mirror = Some(mirror));

    // The program can now write at any time, so the periodic write-back must look at the file.
    if may_write && call.kernel.fs.tree[ino].is_on_disk() {
        sync::mark_dirty(call.kernel, ino);
    }
    Ok(Backing::Shared(mirror.region + offset))
}

/// Where the shared memory has the bytes of a mapped file.
pub(crate) fn mirror_of(kernel: &Kernel, id: FileId) -> Option<Range<u64>> {
    let Node::Own(ino) = node_of(kernel, id) else { return None };
    let file = kernel.fs.tree[ino].file()?;
    file.mirror.map(|mirror| mirror.region..mirror.region + file.cache.size)
}

/// The newest bytes of a range within a file.
pub(super) fn read(platform: &mut dyn Platform, file: &File, range: Range<u64>) -> Vec<u8> {
    match file.mirror {
        Some(Mirror { region, is_writable: true }) if !range.is_empty() => {
            let mut bytes = vec![0; (range.end - range.start) as usize];
            platform.read_shared(region + range.start, &mut bytes);
            bytes
        }
        _ => file.cache.read(range),
    }
}

/// The writes through mappings that the cache lacks, as one edit for each changed page of a range.
fn stores(platform: &mut dyn Platform, file: &File, range: &Range<u64>) -> Vec<Edit> {
    let size = file.cache.size;
    let wanted = pages(&(range.start..range.end.min(file.cache.size)));
    let Some(Mirror { region, is_writable: true }) = file.mirror else { return Vec::new() };
    if wanted.is_empty() {
        return Vec::new();
    }

    // The platform's answer depends on the host, but the comparison below removes that influence.
    let dirty = platform.dirty_shared(region + wanted.start * PAGE..region + wanted.end * PAGE);
    let candidates = dirty.iter().flat_map(|part| pages(&(part.start - region..part.end - region)));
    let edits = candidates.filter_map(|page| {
        let range = page * PAGE..size.min((page + 1) * PAGE);
        let old = file.cache.read(range.clone());
        let new = read(platform, file, range);
        if new == old {
            return None;
        }
        let differs = |index: &usize| old[*index] != new[*index];
        let first = (0..new.len()).find(differs)?;
        let last = (0..new.len()).rfind(differs)?;
        Some(Edit::Write(page * PAGE + first as u64, new[first..=last].into()))
    });
    edits.collect()
}

/// Makes a crash point of what a thread has just written through the mappings of each file.
pub(crate) fn mark_stores(kernel: &mut Kernel, platform: &mut dyn Platform, tid: Pid) {
    let caller = Some(Caller { pid: kernel.tasks.owner(tid), tid });
    let is_mapped = |ino: &Ino| {
        let mirror = kernel.fs.tree.get(*ino).and_then(|inode| inode.file()?.mirror);
        mirror.is_some_and(|mirror| mirror.is_writable)
    };
    // A file with a writable mapping always counts as dirty.
    let mapped: Vec<_> = kernel.fs.syncs.dirty.keys().copied().filter(is_mapped).collect();

    let mut vfs = Vfs { kernel, platform, caller };
    for ino in mapped {
        let file = vfs.kernel.fs.tree.file(ino);
        let edits = stores(vfs.platform, file, &(0..SIZE_MAX));
        if let (Some(first), Some(last)) = (edits.first(), edits.last()) {
            let range = first.range().start..last.range().end;
            let written = Written { range, old_size: file.cache.size, ..Written::default() };
            disk::crash_point(&mut vfs, Sysno::mmap, FileChange::Write(written), ino);
        }
        vfs.absorb(ino, &(0..SIZE_MAX), edits);
    }
}

/// The newest bytes of a whole file.
pub(super) fn snapshot(platform: &mut dyn Platform, file: &File) -> Image {
    let mut image = file.cache.clone();
    for edit in stores(platform, file, &(0..SIZE_MAX)) {
        edit.apply(&mut image);
    }
    image
}

impl Vfs<'_> {
    /// Takes what programs have written through mappings into the cache, for the pages of a range.
    pub(super) fn absorb_stores(&mut self, ino: Ino, range: &Range<u64>) {
        let edits = stores(self.platform, self.kernel.fs.tree.file(ino), range);
        self.absorb(ino, range, edits);
    }

    fn absorb(&mut self, ino: Ino, range: &Range<u64>, stores: Vec<Edit>) {
        for edit in stores {
            data::record(self.kernel, ino, Sysno::mmap, edit);
        }
        if let Some(Mirror { region, is_writable: true }) = self.kernel.fs.tree.file(ino).mirror {
            self.platform.acknowledge_dirty(region + range.start..region + range.end.min(SIZE_MAX));
        }
    }

    /// Applies an edit to the mirror, just before the cache gets it.
    pub(super) fn mirror(&mut self, ino: Ino, edit: &Edit) {
        let file = self.kernel.fs.tree.file(ino);
        let Some(mirror) = file.mirror else { return };
        let size = file.cache.size;

        // Earlier writes through the mapping must precede this edit in the log.
        self.absorb_stores(ino, &edit.range());

        // Bytes that a program has stored beyond the end must not appear when the file grows.
        if mirror.is_writable {
            self.clear(mirror.region + size..mirror.region + edit.size_after(size));
        }

        match edit {
            Edit::Write(offset, bytes) => self.platform.write_shared(mirror.region + offset, bytes),
            Edit::Zero(_) | Edit::Shrink(_) | Edit::Grow(_) => {
                self.clear(mirror.region + edit.range().start..mirror.region + edit.range().end);
            }
        }
    }

    /// Zeroes shared memory. Partial pages at the ends are overwritten, and whole pages are freed.
    fn clear(&mut self, range: Range<u64>) {
        let first = range.start.next_multiple_of(PAGE).min(range.end);
        let last = (range.end / PAGE * PAGE).max(first);
        for piece in pieces(range.start..first, PAGE).chain(pieces(last..range.end, PAGE)) {
            self.platform.write_shared(piece.start, &vec![0; (piece.end - piece.start) as usize]);
        }
        if first < last {
            self.platform.clear_shared(first..last);
        }
    }

    /// Frees the mirror of a file that is no longer open, and so no longer mapped.
    pub(super) fn drop_mirror(&mut self, ino: Ino) {
        let Some(Mirror { region, .. }) = self.tree().file(ino).mirror else { return };
        // The last writes matter only if the file has a name, or can regain one in a power loss.
        if self.tree()[ino].durable_links > 0 {
            self.absorb_stores(ino, &(0..SIZE_MAX));
        }
        self.kernel.regions.free(self.platform, region);
        self.tree().update(ino, |file| file.mirror = None);
    }
}
