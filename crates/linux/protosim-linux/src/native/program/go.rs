//! Go's table of functions and lines, `pclntab`, which even a stripped executable has.
//!
//! The format is described in <https://go.dev/s/go12symtab>. It has changed in Go 1.16 and 1.18.
//!
//! It gives stack traces, coverage and faults at code locations their names for Go programs. All
//! reads are checked, so a malformed table only yields fewer functions.

use std::ffi::CStr;

use memchr::memmem;
use object::{Object as _, ObjectSection as _};

use super::function::Function;
use super::lines::{Lines, Row};
use crate::native::arch;
use crate::native::elf::Elf;

/// The header after its first byte, which is the version: the rest of the magic number, padding,
/// and the sizes of an instruction and of a pointer.
const HEADER: [u8; 7] = [0xff, 0xff, 0xff, 0, 0, QUANTUM, 8];

/// The size of the shortest instruction, which is the unit of distances.
const QUANTUM: u8 = arch::BREAKPOINT.len() as u8;

/// The fields of a function after its address, in units of four bytes.
const NAME: usize = 0;
const STACK_TABLE: usize = 3;
const FILE_TABLE: usize = 4;
const LINE_TABLE: usize = 5;
const UNIT: usize = 7;

/// How many functions are examined to find the start of Go's code.
const PROBES: usize = 64;

/// Go's own linker lists C code first, such as that of the package `net`. It has other padding.
const FIRST_PROBE: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Version {
    Go1_2,
    Go1_16,
    Go1_18,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Table<'a> {
    version: Version,
    /// The number of functions.
    count: usize,
    /// The address and the record of each function.
    index: &'a [u8],
    records: &'a [u8],
    names: &'a [u8],
    /// The positions in `paths`, by compilation unit and file number.
    files: &'a [u8],
    paths: &'a [u8],
    /// The encoded tables that give the frame size, the file and the line of each instruction.
    values: &'a [u8],
    /// The distance from an address in `index` to its offset in the executable.
    base: u64,
}

/// An element of an array of little-endian numbers, each of `size` bytes.
fn number(bytes: &[u8], size: usize, index: usize) -> Option<usize> {
    let bytes = bytes.get(index.checked_mul(size)?..)?.get(..size)?;
    Some(bytes.iter().rfold(0, |number, byte| number << 8 | usize::from(*byte)))
}

fn string(bytes: &[u8], start: usize) -> Option<&str> {
    CStr::from_bytes_until_nul(bytes.get(start..)?).ok()?.to_str().ok()
}

impl<'a> Table<'a> {
    pub(super) fn find(elf: &Elf<'a>) -> Option<Self> {
        // An external linker merges the table of a position-independent executable into other data.
        let sections = [".gopclntab", ".data.rel.ro.gopclntab", ".data.rel.ro"];
        let bytes = sections.iter().find_map(|name| elf.file.section_by_name(name))?.data().ok()?;
        memmem::find_iter(bytes.get(1..)?, &HEADER)
            .find_map(|start| Self::parse(&bytes[start..])?.locate(elf))
    }

    fn parse(bytes: &'a [u8]) -> Option<Self> {
        let count = number(bytes, 8, 1)
            .filter(|count| (FIRST_PROBE + PROBES..bytes.len()).contains(count))?;
        // From Go 1.16 on, the header lists the offsets of five parts, starting at the word
        // `first`.
        let (version, first) = match bytes[0] {
            0xfb => {
                let index = &bytes[16..];
                let files = bytes.get(number(index, 4, 4 * count + 2)?..)?;
                // All offsets count from the start of the table.
                return Some(Self {
                    version: Version::Go1_2,
                    count,
                    index,
                    records: bytes,
                    names: bytes,
                    files,
                    paths: bytes,
                    values: bytes,
                    base: 0,
                });
            }
            0xfa => (Version::Go1_16, 3),
            0xf0 | 0xf1 => (Version::Go1_18, 4),
            _ => return None,
        };

        let part = |word: usize| bytes.get(number(bytes, 8, first + word)?..);
        let [names, files, paths, values, index] =
            [part(0)?, part(1)?, part(2)?, part(3)?, part(4)?];
        Some(Self { version, count, index, records: index, names, files, paths, values, base: 0 })
    }

    /// Finds the code. The header has its address only in some versions, and perhaps only after a
    /// relocation. But almost every function follows the padding of the last one.
    fn locate(self, elf: &Elf<'_>) -> Option<Self> {
        let probes = FIRST_PROBE..FIRST_PROBE + PROBES;
        let starts: Vec<_> = probes.map(|index| self.start(index)).collect::<Option<_>>()?;
        let is_start = |offset| arch::is_between_functions(elf.bytes(), offset);
        let fits = |base: &u64| {
            let mut misses = starts.iter().filter(|start| !is_start(base.wrapping_add(**start)));
            misses.nth(PROBES / 5).is_none()
        };
        let offsets = elf.code().into_iter().flat_map(|code| code.step_by(16));
        let base = offsets.map(|offset| offset.wrapping_sub(starts[0])).find(fits)?;
        Some(Self { base, ..self })
    }

    const fn address_size(&self) -> usize {
        if matches!(self.version, Version::Go1_18) { 4 } else { 8 }
    }

    fn start(&self, function: usize) -> Option<u64> {
        Some(self.base.wrapping_add(number(self.index, self.address_size(), 2 * function)? as u64))
    }

    fn field(&self, function: usize, field: usize) -> Option<usize> {
        let record =
            self.records.get(number(self.index, self.address_size(), 2 * function + 1)?..)?;
        number(record.get(self.address_size()..)?, 4, field)
    }

    /// Decodes a table of a function: each value, with the distance from the start at which it
    /// ends.
    fn values(&self, function: usize, field: usize) -> impl Iterator<Item = (u32, u64)> {
        let start = self.field(function, field).filter(|start| *start != 0);
        let bytes = start.and_then(|start| self.values.get(start..)).unwrap_or_default();
        let mut reader = gimli::EndianSlice::new(bytes, gimli::LittleEndian);
        let mut value = u32::MAX;
        let mut end = 0;
        std::iter::from_fn(move || {
            let mut next = || Some(gimli::leb128::read::unsigned(&mut reader).ok()? as u32);
            // Each entry has two varints: the change of the value, and the length of its code. A
            // change of zero ends the table, except in the first entry.
            let zigzag = next().filter(|zigzag| *zigzag != 0 || end == 0)?;
            value = value.wrapping_add(zigzag >> 1 ^ (zigzag & 1).wrapping_neg());
            end += u64::from(next()?) * u64::from(QUANTUM);
            Some((value, end))
        })
    }

    pub(super) fn functions(&self) -> Vec<Function> {
        let function = |index| {
            let start = self.start(index)?;
            let name = string(self.names, self.field(index, NAME)?)?;
            let ends: Vec<_> = self.values(index, STACK_TABLE).map(|(_, end)| end).collect();
            let end = start.checked_add(*ends.last()?)?;
            // A function starts again when its stack has grown, but it makes its frame only once.
            let entry = if ends.len() > 1 { start + ends[0] } else { start };
            Some(Function::of_go(start..end, entry, name))
        };
        (0..self.count).filter_map(function).collect()
    }

    fn path(&self, function: usize, file: u32) -> Option<&str> {
        let unit = if self.version == Version::Go1_2 { 0 } else { self.field(function, UNIT)? };
        string(self.paths, number(self.files, 4, unit + file as usize)?)
    }

    pub(super) fn add_lines(&self, lines: &mut Lines) {
        for function in 0..self.count {
            let Some(start) = self.start(function) else { continue };

            // Files and lines are separate tables. A row begins wherever either one changes.
            let mut numbers = self.values(function, LINE_TABLE).peekable();
            let mut at = 0;
            for (file, file_end) in self.values(function, FILE_TABLE) {
                let file = self.path(function, file).and_then(|path| lines.file(path));
                while at < file_end
                    && let Some(&(line, line_end)) = numbers.peek()
                {
                    if let Some(file) = file {
                        lines.rows.push(Row { offset: start.wrapping_add(at), file, line });
                    }
                    at = line_end.min(file_end);
                    if at == line_end {
                        numbers.next();
                    }
                }
            }
        }
    }
}
