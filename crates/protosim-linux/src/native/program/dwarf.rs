//! Source lines and inlined calls from DWARF. Sections that are compressed, or in another file,
//! count as missing.

use std::collections::BTreeMap;
use std::path::PathBuf;

use gimli::{Dwarf, EndianSlice, LineProgramHeader, LittleEndian, SectionId, Unit};
use object::{CompressionFormat, Object as _, ObjectSection as _};

use super::function::demangle;
use super::lines::{Lines, Row};
use crate::native::elf::Elf;

type Slice<'a> = EndianSlice<'a, LittleEndian>;

fn load<'a>(Elf(elf): &Elf<'a>) -> Dwarf<Slice<'a>> {
    let Ok(dwarf) = Dwarf::load(|id: SectionId| {
        let section = elf.section_by_name(id.name()).and_then(|it| it.compressed_data().ok());
        let bytes = section.filter(|it| it.format == CompressionFormat::None).map(|it| it.data);
        Ok::<_, std::convert::Infallible>(Slice::new(bytes.unwrap_or_default(), LittleEndian))
    });
    dwarf
}

/// Adds the starts of all statements.
pub(super) fn add_lines(elf: &Elf<'_>, lines: &mut Lines) {
    let dwarf = load(elf);
    let mut headers = dwarf.units();
    while let Ok(Some(header)) = headers.next() {
        let Ok(unit) = dwarf.unit(header) else { continue };
        let Some(mut rows) = unit.line_program.clone().map(|it| it.rows()) else { continue };
        let (mut files, mut sequence, mut start) = (BTreeMap::new(), Vec::new(), None);
        while let Ok(Some((header, row))) = rows.next_row() {
            let first = *start.get_or_insert(row.address());
            let offset = row.address().wrapping_sub(first);
            if row.end_sequence() {
                // A linker moves the sequences of discarded functions to the address 0.
                let base = start.take().filter(|it| *it != 0).and_then(|it| elf.offset_of(it));
                let inner = sequence.drain(..).filter(|row: &Row| row.offset < offset);
                let place = |row: Row| Some(Row { offset: base?.checked_add(row.offset)?, ..row });
                lines.rows.extend(inner.filter_map(place));
            } else if let Some(line) = row.line().filter(|_| row.is_stmt()) {
                let add = |index: &u64| lines.file(&path(&dwarf, &unit, header, *index)?);
                let file = *files.entry(row.file_index()).or_insert_with_key(add);
                sequence.extend(file.map(|file| Row { offset, file, line: line.get() as u32 }));
            }
        }
    }
}

fn path<'a>(
    dwarf: &Dwarf<Slice<'a>>,
    unit: &Unit<Slice<'a>>,
    header: &LineProgramHeader<Slice<'a>>,
    index: u64,
) -> Option<String> {
    let file = header.file(index)?;
    let directory = file.directory(header).filter(|_| file.directory_index() != 0);
    let parts = directory.into_iter().chain([file.path_name()]);
    let parts = unit.comp_dir.into_iter().chain(parts.flat_map(|it| dwarf.attr_string(unit, it)));
    let path: PathBuf = parts.map(|part| part.to_string_lossy().into_owned()).collect();
    Some(path.components().collect::<PathBuf>().display().to_string())
}

pub(super) struct Inlined<'a>(addr2line::Context<Slice<'a>>);

impl<'a> Inlined<'a> {
    pub(super) fn read(elf: &Elf<'a>) -> Option<Self> {
        addr2line::Context::from_dwarf(load(elf)).ok().map(Self)
    }

    /// The function and the `file:line` of each call at an address, innermost first.
    pub(super) fn at(&self, address: u64) -> Vec<(String, String)> {
        let Ok(mut frames) = self.0.find_frames(address).skip_all_loads() else {
            return Vec::new();
        };
        let describe = |frame: addr2line::Frame<'_, Slice<'a>>| {
            let name = frame.function.map(|it| demangle(&it.name.to_string_lossy()));
            let location = frame.location?;
            let source = format!("{}:{}", location.file?, location.line.unwrap_or(0));
            Some((name.unwrap_or_default(), source))
        };
        std::iter::from_fn(|| frames.next().ok()?).filter_map(describe).collect()
    }
}
