//! The table from offsets in an executable to source lines. It is filled from DWARF or from Go's
//! tables, and serves coverage, stack traces, and locations such as `log.rs:120`.

use std::collections::BTreeMap;
use std::ops::Range;

use protosim_kernel::platform::Frame;

/// An instruction at which a line begins or continues.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Row {
    pub(crate) offset: u64,
    /// An index in [`Lines::files`].
    pub(crate) file: usize,
    pub(crate) line: u32,
}

#[derive(Debug, Default)]
pub(crate) struct Lines {
    pub(crate) files: Vec<String>,
    indices: BTreeMap<String, usize>,
    pub(super) rows: Vec<Row>,
}

impl Lines {
    /// The index of a file. Assembly has none, because its lines may be parts of one instruction.
    pub(super) fn file(&mut self, path: &str) -> Option<usize> {
        if [".s", ".S", ".asm"].iter().any(|extension| path.ends_with(extension)) {
            return None;
        }
        if !self.indices.contains_key(path) {
            self.indices.insert(path.to_owned(), self.files.len());
            self.files.push(path.to_owned());
        }
        Some(self.indices[path])
    }

    pub(super) fn sort(&mut self) {
        self.rows.sort_by_key(|row| row.offset);
    }

    /// The rows in a range of offsets. The table must have been sorted.
    pub(crate) fn within(&self, range: &Range<u64>) -> &[Row] {
        let index = |offset| self.rows.partition_point(|row| row.offset < offset);
        &self.rows[index(range.start)..index(range.end)]
    }

    /// The latest line up to `offset` in the file of the function at `start`. Go marks each inlined
    /// call with an instruction that has the line of the caller.
    pub(super) fn outermost(&self, start: u64, offset: u64) -> Option<Frame> {
        let rows = self.within(&(start..offset + 1));
        let row = rows.iter().rfind(|row| row.file == rows[0].file)?;
        Some(Frame {
            function: String::new(),
            file: self.files[row.file].clone(),
            line: Some(row.line),
        })
    }
}
