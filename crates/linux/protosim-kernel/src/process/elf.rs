//! The ELF loader of `execve`. See `elf(5)`.
//!
//! It has two phases, because a failed `execve` must return to the old program. [`Elf::read`] does
//! all that can fail, and [`Elf::load`] then maps the segments into the new address space.

use super::address_space::{ADDRESS_START, Area, MappedFile};
use super::memory;
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::descriptors::FileId;
use crate::fs;
use crate::platform::{ADDRESS_END, Backing};

/// Segments must end below this address, so that they fit wherever they are relocated to.
const SEGMENTS_END: u64 = ADDRESS_END / 16;

/// A `PT_LOAD` segment: `file_size` bytes from the file, followed by zeros up to `memory_size`.
#[derive(Debug)]
struct Segment {
    protection: u32,
    offset: u64,
    address: u64,
    file_size: u64,
    memory_size: u64,
    /// Where the real process finds the page that contains `offset`.
    backing: Backing,
}

/// An executable that has been checked, so that loading it cannot fail. Addresses are the linker's.
#[derive(Debug)]
pub(super) struct Elf {
    pub(super) file: FileId,
    /// Whether the dynamic linker write-protects some of its pages after relocating them.
    pub(super) has_relro: bool,
    /// Whether the executable is position-independent, so that the loader chooses its base address.
    pub(super) is_relocatable: bool,
    pub(super) entry: u64,
    /// The address of the program headers, for the auxiliary vector.
    pub(super) headers_address: u64,
    pub(super) header_count: u64,
    /// The path of the dynamic linker.
    pub(super) interpreter: Option<Vec<u8>>,
    /// The first address after all segments.
    pub(super) end: u64,
    segments: Vec<Segment>,
}

fn read_exact(call: &mut Call<'_>, file: FileId, offset: u64, size: usize) -> Outcome<Vec<u8>> {
    let bytes = fs::read(call, file, size, Some(offset.min(i64::MAX as u64)))?;
    if bytes.len() == size { Ok(bytes) } else { Err(Errno::ENOEXEC.into()) }
}

/// Converts a segment's `PF_` flags to the `PROT_` bits of `mmap`.
fn protection_of(flags: u32) -> u32 {
    let bits = [(PF_R, PROT_READ), (PF_W, PROT_WRITE), (PF_X, PROT_EXEC)];
    bits.iter().filter(|(flag, _)| flags & flag != 0).map(|(_, protection)| protection).sum()
}

impl Elf {
    pub(super) fn read(call: &mut Call<'_>, file: FileId) -> Outcome<Self> {
        let ElfHeader {
            ident, kind, machine, entry, segments: table, segment_count: count, ..
        } = ElfHeader::from_bytes(&read_exact(call, file, 0, ElfHeader::SIZE)?);

        // The first six bytes are the magic number, the word size and the byte order.
        if ident[..6] != ELF_IDENT[..6]
            || machine != ELF_MACHINE
            || !matches!(kind, ET_EXEC | ET_DYN)
        {
            return Err(Errno::ENOEXEC.into());
        }

        let mut elf = Self {
            file,
            has_relro: false,
            is_relocatable: kind == ET_DYN,
            entry,
            headers_address: 0,
            header_count: count.into(),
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
            if kind == PT_GNU_RELRO {
                // The linker rounds both ends down.
                elf.has_relro = address / PAGE < address.saturating_add(memory_size) / PAGE;
            }
            if kind != PT_LOAD {
                continue;
            }

            let end = address.checked_add(memory_size).ok_or(Errno::ENOEXEC)?;
            let fits = end < SEGMENTS_END && (elf.is_relocatable || address >= ADDRESS_START);

            // Only whole pages can be mapped, so the address and the offset must agree within a
            // page.
            if !fits || file_size > memory_size || address % PAGE != offset % PAGE {
                return Err(Errno::ENOEXEC.into());
            }

            elf.end = elf.end.max(end);
            let contains_headers = table.wrapping_sub(offset) < file_size;
            if contains_headers {
                elf.headers_address = address + table - offset;
            }

            let protection = protection_of(flags);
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
            let data_end = if segment.file_size == 0 { start } else { address + segment.file_size };
            let file_pages_end = data_end.next_multiple_of(PAGE);
            if start < file_pages_end {
                let file =
                    Some(MappedFile { id: self.file, offset: segment.offset - address % PAGE });
                let backing = segment.backing.clone();
                let area = Area {
                    range: start..file_pages_end,
                    protection,
                    is_shared: false,
                    backing,
                    file,
                };
                memory::map(call, area);
            }

            // The `.bss` begins within the last file page, which has unrelated bytes there.
            if segment.memory_size > segment.file_size && protection & PROT_WRITE != 0 {
                call.platform.write(
                    call.space,
                    data_end,
                    &vec![0; (file_pages_end - data_end) as usize],
                );
            }

            let end = (address + segment.memory_size).next_multiple_of(PAGE);
            if file_pages_end < end {
                memory::map(call, Area::anonymous(file_pages_end..end, protection));
            }
        }
    }
}
