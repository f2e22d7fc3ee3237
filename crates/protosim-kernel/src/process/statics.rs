//! Finds the static variables that a test has changed, by looking at its process just before the exit.
//!
//! The reference is the first exit of the same executable, which has only listed its tests. This misses
//! a variable that a test only reads, or that it puts back.

use std::collections::{BTreeMap, BTreeSet};

use super::runtime::peek;
use crate::abi::PROT_WRITE;
use crate::call::Call;
use crate::fs;

const WORD: usize = 8;

/// Larger data is a buffer or a table.
const BYTES_MAX: u64 = 1 << 20;

/// Each name takes a scan of the symbol table.
const NAMES_MAX: usize = 1_024;

/// The variables of Rust's standard library and of its test harness. They expect parallel tests.
const RUNTIME_PREFIXES: [&str; 6] =
    ["alloc::", "backtrace", "core::", "std::", "std_detect::", "test::"];

#[derive(Clone, Debug)]
pub(super) struct Statics {
    program: String,
    /// The writable data of the executable at its first exit.
    reference: Vec<u8>,
    /// The variable at each address that has changed so far.
    names: BTreeMap<u64, Option<String>>,
}

/// The variables of the caller's own code that differ from the reference.
pub(super) fn changed(call: &mut Call<'_>) -> BTreeSet<String> {
    let mut changed = BTreeSet::new();
    let program = call.process().program.clone();
    let Some((start, data)) = writable_data(call, &program) else { return changed };
    let known = call.kernel.scheduler.statics.as_mut().filter(|known| known.program == program);
    let Some(Statics { reference, names, .. }) = known else {
        let statics = Statics { program, reference: data, names: BTreeMap::new() };
        call.kernel.scheduler.statics = Some(statics);
        return changed;
    };

    let words = data.chunks(WORD).zip(reference.chunks(WORD));
    for (word_address, (new, old)) in (start..).step_by(WORD).zip(words) {
        let Some(offset) = new.iter().zip(old).position(|(new, old)| new != old) else { continue };
        let address = word_address + offset as u64;
        if names.len() < NAMES_MAX {
            names.entry(address).or_insert_with(|| call.platform.variable(call.space, address));
        }
        let name = names.get(&address).and_then(Option::as_deref).and_then(own_variable);
        changed.extend(name.map(str::to_owned));
    }
    changed
}

/// The address and the contents of the sections `.data` and `.bss`.
fn writable_data(call: &mut Call<'_>, program: &str) -> Option<(u64, Vec<u8>)> {
    let memory = call.kernel.tasks.memory(call.space).clone();
    let data = memory.areas().find(|area| {
        area.protection & PROT_WRITE != 0
            && area.file.is_some_and(|file| fs::path_of(call.kernel, file.id) == program)
    })?;
    let start = data.range.start;
    let zeroed = memory.area_at(data.range.end).filter(|next| next.file.is_none());
    let end = zeroed.map_or(data.range.end, |zeroed| zeroed.range.end);
    Some((start, peek::bytes(call, start, BYTES_MAX.min(end - start))?))
}

/// The name of a variable without an offset into it. `None` unless it is a Rust variable of the user.
fn own_variable(symbol: &str) -> Option<&str> {
    // `lazy_static!` hides its value in a function, as in `<app::CACHE as Deref>::deref::LAZY`.
    let name = symbol.trim_start_matches('<').split(['+', ' ']).next()?;
    let is_of_runtime = RUNTIME_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
    (name.contains("::") && !is_of_runtime).then_some(name)
}
