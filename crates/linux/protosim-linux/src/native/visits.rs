//! Collects code coverage. Each function and line has a breakpoint until its first *visit*.
//!
//! All workers of a sweep record the offsets of their visits here. The report then maps them back
//! to functions and source files, and leaves out code that is not the user's.

#![expect(clippy::disallowed_types, reason = "the hosts of a sweep share their coverage")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::module::{Module, Purpose};
use super::program::{Function, Lines, Origin, Program, Row};
use crate::{FunctionCoverage, Pattern, ProgramCoverage};

#[derive(Debug)]
struct Visited {
    program: Arc<Program>,
    offsets: BTreeSet<u64>,
}

/// The programs by their hashes, so that copies under other names count as one.
#[derive(Debug, Default)]
pub(crate) struct Visits(Mutex<BTreeMap<u64, Visited>>);

/// The functions that get breakpoints.
fn watched(program: &Program) -> impl Iterator<Item = &Function> {
    program
        .functions()
        .iter()
        .filter(|function| !function.symbol.is_empty() && !Origin::is_runtime(function))
}

impl Visits {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Visited>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets a breakpoint at each function and line of a new module.
    pub(super) fn watch(&self, module: &mut Module) {
        if module.origin() < Origin::Library {
            return;
        }
        // All workers use the first one's copy of the program, so its tables are read only once.
        let new = Visited { program: Arc::clone(&module.program), offsets: BTreeSet::new() };
        let program = Arc::clone(&self.lock().entry(module.program.hash).or_insert(new).program);
        let lines = program.lines();
        let origins: Vec<_> = lines.files.iter().map(|path| Origin::of_source(path)).collect();

        for function in watched(&program) {
            let rows = lines.within(&function.range).iter();
            let offsets =
                rows.filter(|row| origins[row.file] > Origin::Runtime).map(|row| row.offset);
            for offset in offsets.chain([function.range.start]) {
                module.set(&(offset..offset + 1), Purpose::Coverage);
            }
        }
    }

    pub(super) fn add(&self, program: &Program, offset: u64) {
        if let Some(visited) = self.lock().get_mut(&program.hash) {
            visited.offsets.insert(offset);
        }
    }

    pub(crate) fn report(&self, patterns: &[Pattern]) -> Vec<ProgramCoverage> {
        let mut all: Vec<_> =
            self.lock().values().map(|visited| visited.report(patterns)).collect();
        all.retain(|coverage| !coverage.functions.is_empty() || !coverage.files.is_empty());
        all.sort_by(|one, other| one.program.cmp(&other.program));
        all
    }
}

/// One source file.
#[derive(Clone, Debug, Default)]
struct Source {
    /// Whether each line has run.
    lines: BTreeMap<u32, bool>,
    /// The lines at which functions begin.
    starts: BTreeSet<u32>,
    /// Whether the file has a function of a runtime. Only its inlined copies have breakpoints then.
    is_runtime: bool,
    /// Whether one of the file's functions is in the report.
    is_wanted: bool,
}

impl Source {
    /// Whether a line of a function in this file has run, perhaps in an inlined copy.
    fn has_run_any_line(&self, function: &Function, rows: &[Row]) -> bool {
        let Some(first) = rows.first() else { return false };
        let second_line = first.line.saturating_add(1);

        // The first line of a closure also belongs to the function that creates it.
        let is_closure = function.name().contains("{closure") || function.name().contains(".func");
        let start = if is_closure { second_line } else { first.line };
        let end = self.starts.range(second_line..).next().copied().unwrap_or(u32::MAX);

        // The other rows belong to functions that are inlined into this one.
        let is_own = |row: &&Row| row.file == first.file && (start..end).contains(&row.line);
        rows.iter().filter(is_own).any(|row| self.lines[&row.line])
    }
}

impl Visited {
    /// The line coverage of each file in the table.
    fn sources(&self, lines: &Lines) -> Vec<Source> {
        let mut sources = vec![Source::default(); lines.files.len()];
        for function in self.program.functions() {
            let rows = lines.within(&function.range);
            let is_runtime = Origin::is_runtime(function);
            if let Some(first) = rows.first() {
                sources[first.file].starts.insert(first.line);
                sources[first.file].is_runtime |= is_runtime;
            }
            if is_runtime {
                continue;
            }
            for row in rows {
                let has_run = self.offsets.contains(&row.offset);
                *sources[row.file].lines.entry(row.line).or_default() |= has_run;
            }
        }
        sources
    }

    fn report(&self, patterns: &[Pattern]) -> ProgramCoverage {
        let program = &self.program;
        let lines = self.program.lines();
        let found = patterns.iter().flat_map(|pattern| program.find(pattern));
        let found: BTreeSet<_> = found.map(|(function, _)| function.range.start).collect();
        let origins: Vec<_> = lines.files.iter().map(|path| Origin::of_source(path)).collect();

        // Code without lines among code with lines was built by someone else.
        let unknown = if origins.contains(&Origin::Own) { Origin::Library } else { Origin::Own };
        let mut sources = self.sources(lines);
        let mut functions = BTreeMap::<String, FunctionCoverage>::new();

        for function in watched(program) {
            let rows = lines.within(&function.range);
            let origin = rows.first().map_or(unknown, |row| origins[row.file]);
            let is_wanted = match patterns {
                [] => origin == Origin::Own && Origin::of_function(function) == Origin::Own,
                _ => origin > Origin::Runtime && found.contains(&function.range.start),
            };
            // Code enters the cold part of a function anywhere.
            if !is_wanted || function.symbol.ends_with(".cold") {
                continue;
            }
            let coverage = functions.entry(function.name().to_owned()).or_default();
            coverage.size = coverage.size.max(function.size());
            coverage.has_run |= self.offsets.contains(&function.range.start);
            let Some(first) = rows.first() else { continue };
            coverage.source = Some((lines.files[first.file].clone(), first.line));
            let source = &mut sources[first.file];
            source.is_wanted = true;
            coverage.has_run |= source.has_run_any_line(function, rows);
        }

        let mut files = BTreeMap::new();
        for ((path, source), origin) in lines.files.iter().zip(sources).zip(origins) {
            let is_wanted = source.is_wanted
                || patterns.is_empty() && origin == Origin::Own && !source.is_runtime
                || patterns.iter().any(|pattern| pattern.lines_of(path).is_some());
            if is_wanted && origin > Origin::Runtime && !source.lines.is_empty() {
                files.insert(path.clone(), source.lines);
            }
        }
        ProgramCoverage { program: program.name.clone(), functions, files }
    }
}
