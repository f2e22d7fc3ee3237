//! Reads and maps ELF executables.

use super::address_space::{ADDRESS_START, Area};
use super::memory;
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::descriptors::FileId;
use crate::fs;
use crate::platform::{ADDRESS_END, Backing};

#[derive(Debug)]
struct Segment {
    protection: u32,
    offset: u64,
    address: u64,
    file_size: u64,
    memory_size: u64,
    backing: Backing,
}

/// An executable that has been checked, so that loading it cannot fail. Addresses are the linker's.
#[derive(Debug)]
pub(super) struct Elf {
    file: FileId,
    pub(super) is_relocatable: bool,
    pub(super) entry: u64,
    /// The address and the number of the program headers.
    pub(super) headers: (u64, u64),
    pub(super) interpreter: Option<Vec<u8>>,
    /// The first address after all segments.
    pub(super) end: u64,
    segments: Vec<Segment>,
}

fn read_exact(call: &mut Call<'_>, file: FileId, offset: u64, size: usize) -> Outcome<Vec<u8>> {
    let bytes = fs::read(call, file, size, Some(offset.min(i64::MAX as u64)))?;
    if bytes.len() == size { Ok(bytes) } else { Err(Errno::ENOEXEC.into()) }
}

impl Elf {
    pub(super) fn read(call: &mut Call<'_>, file: FileId) -> Outcome<Self> {
        let ElfHeader {
            ident, kind, machine, entry, segments: table, segment_count: count, ..
        } = ElfHeader::from_bytes(&read_exact(call, file, 0, ElfHeader::SIZE)?);
        if ident[..6] != ELF_IDENT[..6]
            || machine != ELF_MACHINE
            || !matches!(kind, ET_EXEC | ET_DYN)
        {
            return Err(Errno::ENOEXEC.into());
        }
        let mut elf = Self {
            file,
            is_relocatable: kind == ET_DYN,
            entry,
            headers: (0, count.into()),
            interpreter: None,
            end: 0,
            segments: Vec::new(),
        };
        let headers = read_exact(call, file, table, ElfSegment::SIZE * usize::from(count))?;
        for header in headers.chunks(ElfSegment::SIZE).map(ElfSegment::from_bytes) {
            let ElfSegment { kind, flags, offset, address, file_size, memory_size, .. } = header;
            if kind == PT_INTERP {
                let path = read_exact(call, file, offset, file_size.min(PAGE) as usize)?;
                elf.interpreter = path.split(|byte| *byte == 0).next().map(<[u8]>::to_vec);
            }
            if kind != PT_LOAD {
                continue;
            }
            let end = address.checked_add(memory_size).filter(|end| *end < ADDRESS_END / 16);
            let is_placeable = elf.is_relocatable || address >= ADDRESS_START;
            let is_valid =
                is_placeable && file_size <= memory_size && address % PAGE == offset % PAGE;
            elf.end = elf.end.max(end.filter(|_| is_valid).ok_or(Errno::ENOEXEC)?);
            if table.wrapping_sub(offset) < file_size {
                elf.headers.0 = address + table - offset;
            }
            let bits = [(PF_R, PROT_READ), (PF_W, PROT_WRITE), (PF_X, PROT_EXEC)];
            let protection =
                bits.iter().filter(|(flag, _)| flags & flag != 0).map(|bit| bit.1).sum();
            let backing = fs::map(call, file, offset - offset % PAGE, false)?;
            elf.segments.push(Segment {
                protection,
                offset,
                address,
                file_size,
                memory_size,
                backing,
            });
        }
        Ok(elf)
    }

    /// Maps the segments into the caller's address space, `base` bytes above their addresses.
    pub(super) fn load(&self, call: &mut Call<'_>, base: u64) {
        for segment in &self.segments {
            let address = base + segment.address;
            let protection = segment.protection;
            let start = address - address % PAGE;
            let filled = if segment.file_size == 0 { start } else { address + segment.file_size };
            let zeros = filled.next_multiple_of(PAGE);
            if start < zeros {
                let file = Some((self.file, segment.offset - address % PAGE));
                let backing = segment.backing.clone();
                let area =
                    Area { range: start..zeros, protection, is_shared: false, backing, file };
                memory::map(call, area);
            }
            if segment.memory_size > segment.file_size && protection & PROT_WRITE != 0 {
                call.platform.write(call.space, filled, &vec![0; (zeros - filled) as usize]);
            }
            let end = (address + segment.memory_size).next_multiple_of(PAGE);
            if zeros < end {
                memory::map(call, Area::anonymous(zeros..end, protection));
            }
        }
    }
}
