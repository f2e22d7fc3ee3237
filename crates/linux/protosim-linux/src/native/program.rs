//! An executable or a library, with its functions and their source lines.
//!
//! Code is identified by its offset in the file. The tables are read when they are first needed.
//!
//! Faults and coverage use this to turn names into offsets, and stack traces for the reverse. `go`
//! and `dwarf` read the two kinds of debug information, `lines` holds the resulting line table,
//! `function` demangles names, and `origin` distinguishes a user's code from that of libraries.

mod dwarf;
mod function;
mod go;
mod lines;
mod origin;
mod runtime;

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::{Arc, OnceLock, PoisonError, Weak};

use memchr::memmem::Finder;
use protosim_kernel::platform::{Dispatches, Frame, Runtime};
use tracing::debug;
use xxhash_rust::xxh3::xxh3_64;

pub(super) use self::function::Function;
pub(super) use self::lines::{Lines, Row};
pub(super) use self::origin::Origin;
use super::arch::sites;
use super::elf::Elf;
use crate::{CodeLocation, Pattern};

/// The bytes of a file of the host, or of a simulated disk.
pub(super) trait Contents: AsRef<[u8]> + Send + Sync + 'static {
    /// Gives up those pages that Linux can read again.
    fn release(&self) {}
}

impl Contents for Vec<u8> {}

pub(super) struct Program {
    /// The program's path on the host. A file of a simulated disk is named after its hash instead.
    pub(super) name: String,
    /// The hash of the whole file.
    pub(super) hash: u64,
    bytes: Box<dyn Contents>,
    functions: OnceLock<Vec<Function>>,
    lines: OnceLock<Lines>,
    /// Addresses, by the hashes of their names.
    exports: OnceLock<BTreeMap<u64, u64>>,
    runtime: OnceLock<Option<Runtime>>,
    dispatches: OnceLock<Vec<u64>>,
}

impl Program {
    pub(super) fn new(name: &str, bytes: impl Contents) -> Self {
        Self {
            name: name.to_owned(),
            hash: xxh3_64(bytes.as_ref()),
            bytes: Box::new(bytes),
            functions: OnceLock::new(),
            lines: OnceLock::new(),
            exports: OnceLock::new(),
            runtime: OnceLock::new(),
            dispatches: OnceLock::new(),
        }
    }

    /// The equal program of another host, if there is one. The tables of a large file take seconds and
    /// hundreds of megabytes, which each worker would otherwise spend again.
    #[expect(
        clippy::disallowed_types,
        reason = "equal files have equal tables, whoever reads them"
    )]
    pub(super) fn shared(self) -> Arc<Self> {
        static LOADED: std::sync::Mutex<Vec<Weak<Program>>> = std::sync::Mutex::new(Vec::new());

        let mut loaded = LOADED.lock().unwrap_or_else(PoisonError::into_inner);
        loaded.retain(|other| other.strong_count() > 0);
        let mut others = loaded.iter().filter_map(Weak::upgrade);
        if let Some(equal) = others.find(|other| other.hash == self.hash && other.name == self.name)
        {
            return equal;
        }
        let program = Arc::new(self);
        loaded.push(Arc::downgrade(&program));
        program
    }

    pub(super) fn bytes(&self) -> &[u8] {
        (*self.bytes).as_ref()
    }

    /// Call this after a pass over much of the file.
    pub(super) fn release(&self) {
        self.bytes.release();
    }

    pub(super) fn elf(&self) -> Option<Elf<'_>> {
        Elf::parse(self.bytes())
    }

    pub(super) fn file_name(&self) -> &str {
        self.name.rsplit('/').next().unwrap_or_default()
    }

    pub(super) fn origin(&self) -> Origin {
        // These are the C modules of Python's standard library.
        if self.name.contains("/lib-dynload/") {
            return Origin::Runtime;
        }
        self.elf().map_or(Origin::Runtime, |elf| Origin::of_program(self.file_name(), &elf))
    }

    /// As [`Elf::export`], for repeated questions: each step of an interleaving asks for an interpreter.
    pub(super) fn export(&self, name: &str) -> Option<u64> {
        let exports = self.exports.get_or_init(|| {
            let mut exports = BTreeMap::new();
            for (name, address) in self.elf().iter().flat_map(Elf::exports) {
                exports.entry(xxh3_64(name)).or_insert(address);
            }
            exports
        });
        exports.get(&xxh3_64(name.as_bytes())).copied()
    }

    pub(super) fn runtime(&self) -> Option<Runtime> {
        *self.runtime.get_or_init(|| runtime::detect(self))
    }

    /// The offsets of some jumps to the next bytecode. Only interpreters have any.
    pub(super) fn dispatches(&self, Dispatches { first, stride }: Dispatches) -> Vec<u64> {
        let all = self.dispatches.get_or_init(|| runtime::bytecode_dispatches(self));
        all.iter().copied().skip(first).step_by(stride).collect()
    }

    /// In order, and without overlaps.
    pub(super) fn functions(&self) -> &[Function] {
        self.functions.get_or_init(|| {
            let Some(elf) = self.elf() else { return Vec::new() };
            let mut all = go::Table::find(&elf).map(|table| table.functions()).unwrap_or_default();
            let code = elf.code();
            let is_code = |range: &Range<u64>| {
                code.iter().any(|code| code.start <= range.start && range.end <= code.end)
                    && !range.is_empty()
            };
            all.retain(|function| is_code(&function.range));

            // Both sorts are stable, so Go's table wins over symbols, and those over unwind tables.
            // Most functions occur twice, so the duplicates go before their names are copied.
            let mut symbols = elf.functions();
            symbols.retain(|(range, _)| is_code(range));
            symbols.sort_by_key(|(range, _)| range.start);
            symbols.dedup_by_key(|(range, _)| range.start);
            all.extend(symbols.into_iter().map(|(range, name)| Function::new(range, name)));
            all.sort_by_key(|function| function.range.start);
            all.dedup_by(|next, last| next.range.start < last.range.end);
            if all.iter().all(|function| function.symbol.is_empty()) {
                debug!(program = self.name, "no symbols: its functions cannot be named");
            } else if !all.iter().any(|function| function.is_go) && !elf.has_symbol_table() {
                debug!(program = self.name, "stripped: only exported functions can be named");
            }
            all
        })
    }

    pub(super) fn function_at(&self, offset: u64) -> Option<&Function> {
        let index = self.functions().partition_point(|function| function.range.end <= offset);
        self.functions().get(index).filter(|function| function.range.contains(&offset))
    }

    pub(super) fn lines(&self) -> &Lines {
        self.lines.get_or_init(|| {
            let mut lines = Lines::default();
            let Some(elf) = self.elf() else { return lines };
            match go::Table::find(&elf) {
                Some(table) => table.add_lines(&mut lines),
                None => dwarf::add_lines(&elf, &mut lines),
            }
            lines.sort();
            if lines.files.is_empty() {
                debug!(program = self.name, "no line table: its source lines cannot be named");
            }
            lines
        })
    }

    /// The functions that match, each with its first instruction that does.
    pub(super) fn find(&self, pattern: &Pattern) -> Vec<(&Function, u64)> {
        let functions = self.functions().iter();
        if let Pattern::Function(name) = pattern {
            let hint = Finder::new(function::hint(name));
            let found = functions.filter(|function| {
                function.mentions(&hint) && pattern.matches_function(function.name())
            });
            return found.map(|function| (function, function.entry)).collect();
        }

        let lines = self.lines();
        let wanted: Vec<_> = lines.files.iter().map(|path| pattern.lines_of(path)).collect();
        if wanted.iter().all(Option::is_none) {
            return Vec::new();
        }

        let is_wanted =
            |row: &&Row| wanted[row.file].is_some_and(|range| range.contains(&row.line));
        let mut found = Vec::new();
        for function in functions {
            if let Some(row) = lines.within(&function.range).iter().find(is_wanted) {
                // The code before the entry may run twice in one call.
                found.push((function, row.offset.max(function.entry)));
            }
        }
        found
    }

    /// The instructions that a code location names.
    pub(super) fn resolve(&self, location: &CodeLocation) -> Vec<u64> {
        let offsets = match location {
            CodeLocation::Named(pattern) => {
                self.find(pattern).iter().map(|(_, offset)| *offset).collect()
            }
            CodeLocation::Activation(_) => Vec::new(),
            CodeLocation::Exact { program, .. } if program != self.file_name() => Vec::new(),
            CodeLocation::Exact { function: None, offset, .. } => {
                Vec::from_iter(self.elf().and_then(|elf| elf.offset_of(*offset)))
            }
            CodeLocation::Exact { function: Some(name), offset, .. } => {
                let hint = Finder::new(function::hint(name));
                let named = self
                    .functions()
                    .iter()
                    .filter(|function| function.mentions(&hint) && function.name() == name);
                let inner = named.filter(|function| *offset < function.size());
                inner.map(|function| function.range.start + offset).collect()
            }
        };

        // After a rebuild, an offset may point into the middle of an instruction.
        let snap = |at| sites::next_instruction(self.bytes(), &self.function_at(at)?.range, at);
        offsets.into_iter().filter_map(snap).collect()
    }

    /// The global variable that lies `distance` bytes after a mapping of the code at `code_offset`.
    pub(super) fn variable(&self, code_offset: u64, distance: u64) -> Option<String> {
        self.elf()?.variable(code_offset, distance).map(function::demangle)
    }

    /// One frame for each of these offsets of a stack, and one for each call that is inlined there.
    pub(super) fn describe(&self, offsets: impl Iterator<Item = u64>) -> Vec<Frame> {
        let elf = self.elf();
        let inlined = elf.as_ref().and_then(dwarf::Inlined::read);
        let mut frames = Vec::new();
        for offset in offsets {
            let address = elf.as_ref().and_then(|elf| elf.address_of(offset)).unwrap_or(offset);
            let function = self.function_at(offset);
            let name = function.map(Function::name).filter(|name| !name.is_empty()).unwrap_or("??");
            let mut calls = match function.filter(|function| function.is_go) {
                Some(function) => {
                    Vec::from_iter(self.lines().outermost(function.range.start, offset))
                }
                None => inlined.as_ref().map(|inlined| inlined.at(address)).unwrap_or_default(),
            };
            let function = name.to_owned();
            let outermost = match calls.pop() {
                Some(call) => Frame { function, ..call },
                None => Frame { function, file: format!("{}+{address:#x}", self.name), line: None },
            };
            frames.extend(calls);
            frames.push(outermost);
        }
        frames
    }
}

impl fmt::Debug for Program {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Program").field("name", &self.name).finish_non_exhaustive()
    }
}
