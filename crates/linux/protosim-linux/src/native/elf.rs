//! Reads ELF files: where their code is, where their functions begin, and what they import.
//!
//! Patches, breakpoints and stack traces all rest on this. A guest can execute any file, so
//! malformed tables give empty results instead of errors.

use std::ops::Range;

use gimli::{
    BaseAddresses, CieOrFde, EhFrame, EhFrameHdr, EndianSlice, FrameDescriptionEntry, LittleEndian,
    UnwindSection as _,
};
use object::elf::{PF_X, PT_GNU_EH_FRAME, PT_LOAD};
use object::read::elf::{ElfFile64, ProgramHeader as _};
use object::{
    LittleEndian as LE, Object as _, ObjectSection as _, ObjectSymbol as _, ObjectSymbolTable as _,
    RelocationTarget, SectionKind, SymbolKind,
};

/// An executable or a library. Offsets count from the start of the file, and addresses are the
/// linker's.
#[derive(Debug)]
pub(super) struct Elf<'a> {
    pub(super) file: ElfFile64<'a, LE>,
}

/// An entry of the program header table.
struct Segment {
    offsets: Range<u64>,
    address: u64,
    flags: u32,
}

/// The entry of one function in `.eh_frame`.
#[derive(Debug)]
pub(super) struct FrameInfo<'a> {
    pub(super) entry: FrameDescriptionEntry<EndianSlice<'a, LittleEndian>>,
    pub(super) section: EhFrame<EndianSlice<'a, LittleEndian>>,
    pub(super) bases: BaseAddresses,
}

/// The target of an entry of the global offset table.
#[derive(Debug)]
pub(super) enum Import<'a> {
    Symbol(&'a str),
    /// An offset in the same file.
    Own(u64),
}

impl<'a> Elf<'a> {
    pub(super) fn parse(bytes: &'a [u8]) -> Option<Self> {
        ElfFile64::parse(bytes).ok().map(|file| Self { file })
    }

    pub(super) fn bytes(&self) -> &'a [u8] {
        self.file.data()
    }

    fn segments(&self, kind: u32) -> impl Iterator<Item = Segment> {
        let headers = self.file.elf_program_headers().iter();
        headers.filter(move |header| header.p_type(LE) == kind).map(|header| Segment {
            offsets: self.clip(header.file_range(LE)),
            address: header.p_vaddr(LE),
            flags: header.p_flags(LE),
        })
    }

    fn code_segments(&self) -> impl Iterator<Item = Segment> {
        self.segments(PT_LOAD).filter(|segment| segment.flags & PF_X != 0)
    }

    /// The part of a range that is really in the file.
    fn clip(&self, (start, size): (u64, u64)) -> Range<u64> {
        let end = start.saturating_add(size).min(self.file.data().len() as u64);
        start.min(end)..end
    }

    pub(super) fn address_of(&self, offset: u64) -> Option<u64> {
        let segment = self.segments(PT_LOAD).find(|segment| segment.offsets.contains(&offset))?;
        segment.address.checked_add(offset - segment.offsets.start)
    }

    pub(super) fn offset_of(&self, wanted: u64) -> Option<u64> {
        self.segments(PT_LOAD).find_map(|Segment { offsets, address, .. }| {
            let offset = wanted.checked_sub(address)?.checked_add(offsets.start)?;
            offsets.contains(&offset).then_some(offset)
        })
    }

    /// The offsets of the code. Sections are more exact than segments, but a file needs none.
    pub(super) fn code(&self) -> Vec<Range<u64>> {
        if self.file.sections().next().is_none() {
            return self.code_segments().map(|segment| segment.offsets).collect();
        }
        let sections = self.file.sections().filter(|section| section.kind() == SectionKind::Text);
        sections.filter_map(|section| section.file_range()).map(|range| self.clip(range)).collect()
    }

    /// The offsets of the only executable segment, unless another one is mapped into its last page.
    ///
    /// It must not be writable. The rest of that page can hold trampolines for patched syscalls.
    #[cfg_attr(target_arch = "aarch64", expect(dead_code, reason = "only detours need it"))]
    pub(super) fn lone_code_segment(&self) -> Option<Range<u64>> {
        let mut code = self.code_segments();
        let Segment { offsets, address, flags } = code.next()?;
        if code.next().is_some() || flags & object::elf::PF_W != 0 {
            return None;
        }

        let end = address.checked_add(offsets.end - offsets.start)?;
        let rest_of_page = end..end.checked_next_multiple_of(super::mailbox::PAGE)?;
        if self.segments(PT_LOAD).any(|segment| rest_of_page.contains(&segment.address)) {
            return None;
        }
        Some(offsets)
    }

    /// The offsets of functions: first those with a symbol, and then all of `.eh_frame`.
    pub(super) fn functions(&self) -> Vec<(Range<u64>, &'a str)> {
        let symbols = self.file.dynamic_symbols().chain(self.file.symbols());
        let symbols = symbols.filter(|symbol| symbol.kind() == SymbolKind::Text);
        let mut all: Vec<_> = symbols
            .map(|symbol| (symbol.address(), symbol.size(), symbol.name().unwrap_or("")))
            .collect();

        // Of several names, prefer one without a leading underscore, which is the public one.
        all.sort_by_key(|(.., name)| name.starts_with('_'));

        // Even a stripped file has unwind tables, which show its functions without their names.
        if let Some(header) = self.file.section_by_name(".eh_frame") {
            let section = EhFrame::new(header.data().unwrap_or_default(), LittleEndian);
            let bases = BaseAddresses::default().set_eh_frame(header.address());
            let mut entries = section.entries(&bases);
            while let Ok(Some(entry)) = entries.next() {
                let CieOrFde::Fde(entry) = entry else { continue };
                let entry = entry.parse(EhFrame::cie_from_offset);
                all.extend(entry.map(|entry| (entry.initial_address(), entry.len(), "")));
            }
        }

        let in_file =
            |(address, size, name)| Some((self.clip((self.offset_of(address)?, size)), name));
        all.into_iter().filter_map(in_file).collect()
    }

    /// The address at which a mapping of the code at `code_offset` starts.
    pub(super) fn address_of_mapping(&self, code_offset: u64) -> Option<u64> {
        // A mapping starts at a page boundary, which may be before its segment.
        let code = self.code_segments().find(|segment| code_offset < segment.offsets.end)?;
        Some(code_offset.wrapping_add(code.address).wrapping_sub(code.offsets.start))
    }

    /// The data symbol that lies `distance` bytes after a mapping of the code at `code_offset`.
    pub(super) fn variable(&self, code_offset: u64, distance: u64) -> Option<&'a str> {
        let address = self.address_of_mapping(code_offset)?.wrapping_add(distance);
        let symbol = self.file.symbols().chain(self.file.dynamic_symbols()).find(|symbol| {
            symbol.kind() == SymbolKind::Data
                && address.wrapping_sub(symbol.address()) < symbol.size()
        })?;
        symbol.name().ok()
    }

    pub(super) fn has_symbol_table(&self) -> bool {
        self.file.symbol_table().is_some()
    }

    /// The address of a symbol that the file exports.
    pub(super) fn export(&self, name: &str) -> Option<u64> {
        self.exports().find(|(other, _)| *other == name.as_bytes()).map(|(_, address)| address)
    }

    /// The names and addresses of all such symbols.
    pub(super) fn exports(&self) -> impl Iterator<Item = (&[u8], u64)> {
        let defined = self.file.dynamic_symbols().filter(|symbol| symbol.is_definition());
        defined.filter_map(|symbol| Some((symbol.name_bytes().ok()?, symbol.address())))
    }

    /// The entries of the global offset table, each with the offset that it would have if the file
    /// were laid out around its code as in memory.
    pub(super) fn imports(&self) -> Vec<(u64, Import<'a>)> {
        let code = self.code_segments().next();
        let shift = code.map_or(0, |code| code.offsets.start.wrapping_sub(code.address));
        let tables = [".got", ".got.plt"].map(|name| self.file.section_by_name(name));
        let is_entry = |at: u64| {
            tables.iter().flatten().any(|table| at.wrapping_sub(table.address()) < table.size())
        };

        let symbols = self.file.dynamic_symbol_table();
        let import = |(address, relocation): (u64, object::Relocation)| {
            let import = match relocation.target() {
                RelocationTarget::Symbol(index) => {
                    Import::Symbol(symbols?.symbol_by_index(index).ok()?.name().ok()?)
                }
                _ => Import::Own(self.offset_of(relocation.addend() as u64)?),
            };
            Some((address.wrapping_add(shift), import))
        };

        let relocations = self.file.dynamic_relocations().into_iter().flatten();
        relocations.filter(|(address, _)| is_entry(*address)).filter_map(import).collect()
    }

    /// The call frame information of the function around an address.
    pub(super) fn frame_info(&self, address: u64) -> Option<FrameInfo<'a>> {
        let from = |address| self.file.data().get(self.offset_of(address)? as usize..);
        let cie = EhFrame::cie_from_offset;
        let (section, bases);
        // The header has a sorted index. Without it, the search is linear.
        let entry =
            if let Some(Segment { address: start, .. }) = self.segments(PT_GNU_EH_FRAME).next() {
                let base = BaseAddresses::default().set_eh_frame_hdr(start);
                let index = EhFrameHdr::new(from(start)?, LittleEndian).parse(&base, 8).ok()?;
                let start = index.eh_frame_ptr().direct().ok()?;
                section = EhFrame::new(from(start)?, LittleEndian);
                bases = base.set_eh_frame(start);
                index.table()?.fde_for_address(&section, &bases, address, cie)
            } else {
                let header = self.file.section_by_name(".eh_frame")?;
                section = EhFrame::new(header.data().ok()?, LittleEndian);
                bases = BaseAddresses::default().set_eh_frame(header.address());
                section.fde_for_address(&bases, address, cie)
            };
        Some(FrameInfo { entry: entry.ok()?, section, bases })
    }

    /// The offset at which the function around `offset` begins.
    pub(super) fn function_start(&self, offset: u64) -> Option<u64> {
        self.offset_of(self.frame_info(self.address_of(offset)?)?.entry.initial_address())
    }
}
