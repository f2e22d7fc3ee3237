//! Reads and maps ELF executables.

use syscalls::Errno;

use super::address_space::{ADDRESS_START, Area, PROT_EXEC, PROT_READ, PROT_WRITE};
use super::memory;
use crate::abi::{Fields as _, PAGE};
use crate::call::{Call, Outcome};
use crate::descriptors::FileId;
use crate::fs;
use crate::platform::{ADDRESS_END, Backing};

pub(super) const HEADER_SIZE: usize = 56;

const PT_LOAD: u32 = 1;
const PT_INTERP: u32 = 3;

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
        const X86_64: u16 = 62;
        let header = read_exact(call, file, 0, 64)?;
        let (kind, machine) = (header.u16_at(16), header.u16_at(18));
        if !header.starts_with(b"\x7fELF\x02\x01") || machine != X86_64 || !matches!(kind, 2 | 3) {
            return Err(Errno::ENOEXEC.into());
        }
        let (table, count) = (header.u64_at(32), header.u16_at(56));
        let mut elf = Self {
            file,
            is_relocatable: kind == 3,
            entry: header.u64_at(24),
            headers: (0, count.into()),
            interpreter: None,
            end: 0,
            segments: Vec::new(),
        };
        for entry in
            read_exact(call, file, table, HEADER_SIZE * usize::from(count))?.chunks(HEADER_SIZE)
        {
            let [offset, address, file_size, memory_size] =
                [8, 16, 32, 40].map(|at| entry.u64_at(at));
            if entry.u32_at(0) == PT_INTERP {
                let path = read_exact(call, file, offset, file_size.min(PAGE) as usize)?;
                elf.interpreter = path.split(|byte| *byte == 0).next().map(<[u8]>::to_vec);
            }
            if entry.u32_at(0) != PT_LOAD {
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
            let flags = entry.u32_at(4);
            let bits = [(4, PROT_READ), (2, PROT_WRITE), (1, PROT_EXEC)];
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
            let (address, protection) = (base + segment.address, segment.protection);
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
