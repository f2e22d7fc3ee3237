//! Code coverage: the functions and lines that programs have run. These are the public types, and
//! `native/visits.rs` collects the data.

use std::collections::BTreeMap;

use crate::{Pattern, native};

/// Collects the coverage of all hosts that have it in their [options](crate::Options).
///
/// Each line has a breakpoint until its first visit, as in kcov. That does not change a run.
#[derive(Debug, Default)]
pub struct Coverage {
    pub(crate) visits: native::Visits,
}

impl Coverage {
    /// The coverage so far, of the functions that match a pattern and of their source files.
    /// Without patterns, it has all but those of runtimes and of well-known libraries.
    #[must_use]
    pub fn report(&self, patterns: &[Pattern]) -> Vec<ProgramCoverage> {
        self.visits.report(patterns)
    }
}

/// The coverage of one executable or library.
#[derive(Clone, Debug)]
pub struct ProgramCoverage {
    /// The path of the executable or library.
    pub program: String,
    /// The functions by their names. All copies of a generic function count as one.
    pub functions: BTreeMap<String, FunctionCoverage>,
    /// Whether each line with code has run, by file. It is empty without a line table.
    pub files: BTreeMap<String, BTreeMap<u32, bool>>,
}

/// The coverage of one function.
#[derive(Clone, Debug, Default)]
pub struct FunctionCoverage {
    /// The bytes of the function's code.
    pub size: u64,
    /// The function's file and first line.
    pub source: Option<(String, u32)>,
    /// Whether the function has run. With a line table, an inlined copy counts too.
    pub has_run: bool,
}
