//! Source lines and inlined calls from DWARF. Sections that are compressed, or in another file,
//! count as missing.
//!
//! `add_lines` builds a program's line table, for coverage and for locations such as `log.rs:120`.
//! That table has offsets in the file. `Inlined` serves stack traces, and takes the linker's
//! addresses. Malformed units are skipped, because a program runs just as well without its lines.

use std::collections::BTreeMap;
use std::path::PathBuf;

use gimli::{Dwarf, EndianSlice, LineProgramHeader, LittleEndian, SectionId, Unit};
use object::{CompressionFormat, Object as _, ObjectSection as _};
use protosim_kernel::platform::Frame;
use tracing::debug;

use super::function::demangle;
use super::lines::{Lines, Row};
use crate::native::elf::Elf;

type Slice<'a> = EndianSlice<'a, LittleEndian>;

fn load<'a>(elf: &Elf<'a>) -> Dwarf<Slice<'a>> {
    let Ok(dwarf) = Dwarf::load(|id: SectionId| {
        let bytes = section(elf, id.name()).unwrap_or_default();
        Ok::<_, std::convert::Infallible>(Slice::new(bytes, LittleEndian))
    });
    dwarf
}

fn section<'a>(elf: &Elf<'a>, name: &str) -> Option<&'a [u8]> {
    let contents = elf.file.section_by_name(name)?.compressed_data().ok()?;
    if contents.format != CompressionFormat::None {
        debug!(section = name, "compressed debug information is ignored");
        return None;
    }
    Some(contents.data)
}

/// Adds the starts of all statements.
pub(super) fn add_lines(elf: &Elf<'_>, lines: &mut Lines) {
    let dwarf = load(elf);
    let mut headers = dwarf.units();
    while let Ok(Some(header)) = headers.next() {
        let Ok(unit) = dwarf.unit(header) else { continue };
        let Some(mut rows) = unit.line_program.clone().map(|program| program.rows()) else {
            continue;
        };

        // A sequence covers contiguous code. Its rows count from its start until it is complete.
        let mut files = BTreeMap::new();
        let mut sequence = Vec::new();
        let mut start = None;
        while let Ok(Some((header, row))) = rows.next_row() {
            let first = *start.get_or_insert(row.address());
            let offset = row.address().wrapping_sub(first);
            if row.end_sequence() {
                // A linker moves the sequences of discarded functions to the address 0.
                let base = start
                    .take()
                    .filter(|address| *address != 0)
                    .and_then(|address| elf.offset_of(address));
                let inner = sequence.drain(..).filter(|row: &Row| row.offset < offset);
                let rebase = |row: Row| Some(Row { offset: base?.checked_add(row.offset)?, ..row });
                lines.rows.extend(inner.filter_map(rebase));
            } else if row.is_stmt()
                && let Some(line) = row.line()
            {
                let add = |index: &u64| lines.file(&path(&dwarf, &unit, header, *index)?);
                let file = *files.entry(row.file_index()).or_insert_with_key(add);
                sequence.extend(file.map(|file| Row { offset, file, line: line.get() as u32 }));
            }
        }
    }
}

/// The full path of the file with this index in a unit's line table.
fn path<'a>(
    dwarf: &Dwarf<Slice<'a>>,
    unit: &Unit<Slice<'a>>,
    header: &LineProgramHeader<Slice<'a>>,
    index: u64,
) -> Option<String> {
    let file = header.file(index)?;
    // Directory 0 is the compilation directory, which comes first anyway.
    let directory = if file.directory_index() == 0 { None } else { file.directory(header) };
    let parts = directory.into_iter().chain([file.path_name()]);
    let parts =
        unit.comp_dir.into_iter().chain(parts.flat_map(|part| dwarf.attr_string(unit, part)));
    let path: PathBuf = parts.map(|part| part.to_string_lossy().into_owned()).collect();
    Some(path.components().collect::<PathBuf>().display().to_string())
}

/// The inlined calls of a program.
pub(super) struct Inlined<'a>(addr2line::Context<Slice<'a>>);

impl<'a> Inlined<'a> {
    pub(super) fn read(elf: &Elf<'a>) -> Option<Self> {
        addr2line::Context::from_dwarf(load(elf)).ok().map(Self)
    }

    /// The calls at an address, innermost first.
    pub(super) fn at(&self, address: u64) -> Vec<Frame> {
        let Ok(mut frames) = self.0.find_frames(address).skip_all_loads() else {
            return Vec::new();
        };
        let describe = |frame: addr2line::Frame<'_, Slice<'a>>| {
            let name = frame.function.map(|function| demangle(&function.name.to_string_lossy()));
            let location = frame.location?;
            let file = location.file?.to_owned();
            Some(Frame { function: name.unwrap_or_default(), file, line: location.line })
        };
        std::iter::from_fn(|| frames.next().ok()?).filter_map(describe).collect()
    }
}
