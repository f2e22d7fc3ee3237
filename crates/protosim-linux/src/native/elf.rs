//! Where an ELF file has its code, and where its functions begin.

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
pub(super) struct Elf<'a>(pub(super) ElfFile64<'a, LE>);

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
        ElfFile64::parse(bytes).ok().map(Self)
    }

    /// The offsets, the address and the flags of each segment of one kind.
    fn segments(&self, kind: u32) -> impl Iterator<Item = (Range<u64>, u64, u32)> {
        let headers = self.0.elf_program_headers().iter().filter(move |it| it.p_type(LE) == kind);
        headers.map(|it| (self.within(it.file_range(LE)), it.p_vaddr(LE), it.p_flags(LE)))
    }

    fn within(&self, (start, size): (u64, u64)) -> Range<u64> {
        let end = start.saturating_add(size).min(self.0.data().len() as u64);
        start.min(end)..end
    }

    pub(super) fn address_of(&self, offset: u64) -> Option<u64> {
        let (range, address, _) = self.segments(PT_LOAD).find(|it| it.0.contains(&offset))?;
        address.checked_add(offset - range.start)
    }

    pub(super) fn offset_of(&self, wanted: u64) -> Option<u64> {
        self.segments(PT_LOAD).find_map(|(range, address, _)| {
            wanted.checked_sub(address)?.checked_add(range.start).filter(|it| *it < range.end)
        })
    }

    /// The offsets of the code. Sections are more exact than segments, but a file needs none.
    pub(super) fn code(&self) -> Vec<Range<u64>> {
        if self.0.sections().next().is_none() {
            return self.segments(PT_LOAD).filter(|it| it.2 & PF_X != 0).map(|it| it.0).collect();
        }
        let sections = self.0.sections().filter(|section| section.kind() == SectionKind::Text);
        sections.filter_map(|section| section.file_range()).map(|it| self.within(it)).collect()
    }

    /// The offsets of the only executable segment, unless another one is mapped into its last page.
    #[cfg_attr(target_arch = "aarch64", expect(dead_code, reason = "only detours need it"))]
    pub(super) fn lone_code_segment(&self) -> Option<Range<u64>> {
        let mut code = self.segments(PT_LOAD).filter(|it| it.2 & PF_X != 0);
        let (range, address, flags) = code.next()?;
        let end = address.checked_add(range.end - range.start)?;
        let rest = end..end.checked_next_multiple_of(super::mailbox::PAGE)?;
        let is_alone =
            code.next().is_none() && !self.segments(PT_LOAD).any(|it| rest.contains(&it.1));
        (is_alone && flags & object::elf::PF_W == 0).then_some(range)
    }

    /// The offsets of functions: first those with a symbol, and then all of `.eh_frame`.
    pub(super) fn functions(&self) -> Vec<(Range<u64>, &'a str)> {
        let symbols = self.0.dynamic_symbols().chain(self.0.symbols());
        let symbols = symbols.filter(|symbol| symbol.kind() == SymbolKind::Text);
        let mut all: Vec<_> =
            symbols.map(|it| (it.address(), it.size(), it.name().unwrap_or(""))).collect();
        // Of several names, the public one has the fewest underscores.
        all.sort_by_key(|(.., name)| name.starts_with('_'));
        if let Some(header) = self.0.section_by_name(".eh_frame") {
            let section = EhFrame::new(header.data().unwrap_or_default(), LittleEndian);
            let bases = BaseAddresses::default().set_eh_frame(header.address());
            let mut entries = section.entries(&bases);
            while let Ok(Some(entry)) = entries.next() {
                let CieOrFde::Fde(entry) = entry else { continue };
                let entry = entry.parse(EhFrame::cie_from_offset);
                all.extend(entry.map(|entry| (entry.initial_address(), entry.len(), "")));
            }
        }
        let place =
            |(address, size, name)| Some((self.within((self.offset_of(address)?, size)), name));
        all.into_iter().filter_map(place).collect()
    }

    /// The offset of a symbol that the file exports.
    pub(super) fn export(&self, name: &str) -> Option<u64> {
        let mut defined = self.0.dynamic_symbols().filter(|symbol| symbol.is_definition());
        self.offset_of(defined.find(|it| it.name_bytes() == Ok(name.as_bytes()))?.address())
    }

    /// The entries of the global offset table, each with the offset that it would have if the file
    /// were laid out around its code as in memory.
    pub(super) fn imports(&self) -> Vec<(u64, Import<'a>)> {
        let code = self.segments(PT_LOAD).find(|it| it.2 & PF_X != 0);
        let shift = code.map_or(0, |(range, address, _)| range.start.wrapping_sub(address));
        let tables = [".got", ".got.plt"].map(|name| self.0.section_by_name(name));
        let is_entry =
            |at: u64| tables.iter().flatten().any(|it| at.wrapping_sub(it.address()) < it.size());
        let symbols = self.0.dynamic_symbol_table();
        let import = |(address, relocation): (u64, object::Relocation)| {
            let import = match relocation.target() {
                RelocationTarget::Symbol(index) => {
                    Import::Symbol(symbols?.symbol_by_index(index).ok()?.name().ok()?)
                }
                _ => Import::Own(self.offset_of(relocation.addend() as u64)?),
            };
            Some((address.wrapping_add(shift), import))
        };
        let relocations = self.0.dynamic_relocations().into_iter().flatten();
        relocations.filter(|it| is_entry(it.0)).filter_map(import).collect()
    }

    /// The call frame information of the function around an address.
    pub(super) fn frame_info(&self, address: u64) -> Option<FrameInfo<'a>> {
        let from = |address| self.0.data().get(self.offset_of(address)? as usize..);
        let cie = EhFrame::cie_from_offset;
        let (section, bases);
        let entry = if let Some((_, start, _)) = self.segments(PT_GNU_EH_FRAME).next() {
            let base = BaseAddresses::default().set_eh_frame_hdr(start);
            let index = EhFrameHdr::new(from(start)?, LittleEndian).parse(&base, 8).ok()?;
            let start = index.eh_frame_ptr().direct().ok()?;
            (section, bases) = (EhFrame::new(from(start)?, LittleEndian), base.set_eh_frame(start));
            index.table()?.fde_for_address(&section, &bases, address, cie)
        } else {
            let header = self.0.section_by_name(".eh_frame")?;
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
