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
    let program = call.process().program.clone();
    let Some((start, data)) = writable_data(call, &program) else { return BTreeSet::new() };
    let known = call.kernel.scheduler.statics.as_mut().filter(|known| known.program == program);
    let Some(Statics { reference, names, .. }) = known else {
        let statics = Statics { program, reference: data, names: BTreeMap::new() };
        call.kernel.scheduler.statics = Some(statics);
        return BTreeSet::new();
    };

    let mut addresses = Vec::new();
    let words = data.chunks(WORD).zip(reference.chunks(WORD));
    for (address, (new, old)) in (start..).step_by(WORD).zip(words) {
        let offset = new.iter().zip(old).position(|(new, old)| new != old);
        addresses.extend(offset.map(|offset| address + offset as u64));
    }

    let mut name_at = |address| {
        if names.len() < NAMES_MAX {
            names.entry(address).or_insert_with(|| call.platform.variable(call.space, address));
        }
        names.get(&address).cloned().flatten()
    };
    let symbols = symbols_at(&addresses, &mut name_at);
    symbols.iter().filter_map(|symbol| own_variable(symbol, &program)).map(str::to_owned).collect()
}

/// The symbols at some ascending addresses. Most of those lie in a few large tables of a runtime, so a
/// range whose ends have the same symbol needs no further lookups.
fn symbols_at(
    addresses: &[u64],
    name_at: &mut impl FnMut(u64) -> Option<String>,
) -> BTreeSet<String> {
    let (Some(first), Some(last)) = (addresses.first(), addresses.last()) else {
        return BTreeSet::new();
    };
    let name = name_at(*first);
    if first == last || name.is_some() && name == name_at(*last) {
        return name.into_iter().collect();
    }
    let (lower, upper) = addresses.split_at(addresses.len() / 2);
    let mut symbols = symbols_at(lower, name_at);
    symbols.extend(symbols_at(upper, name_at));
    symbols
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

/// The name of a variable. `None` unless it belongs to the user's code in Rust or Go.
fn own_variable<'a>(symbol: &'a str, program: &str) -> Option<&'a str> {
    // `lazy_static!` hides its value in a function, as in `<app::CACHE as Deref>::deref::LAZY`.
    let name = symbol.trim_start_matches('<').split(['+', ' ']).next()?;
    let is_own = if name.contains("::") {
        !RUNTIME_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
    } else {
        is_of_go_module(name, program)
    };
    is_own.then_some(name)
}

/// Whether a symbol such as `example.com/app/store.count` is outside of Go's standard library. The path
/// of a module has a domain, unless it is a local one. The executable `store.test` names that package.
fn is_of_go_module(symbol: &str, program: &str) -> bool {
    let Some(tested) = program.rsplit('/').next().and_then(|name| name.strip_suffix(".test"))
    else {
        return false;
    };
    let (directory, name) = symbol.rsplit_once('/').unwrap_or(("", symbol));
    let Some((package, variable)) = name.split_once('.') else { return false };
    let has_domain = directory.split('/').next().is_some_and(|first| first.contains('.'));
    // The compiler's own symbols have further dots, as in `store..inittask`.
    !variable.contains('.') && (has_domain || package.trim_end_matches("_test") == tested)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_table_takes_few_lookups_and_hides_no_variable() {
        let mut lookups = 0;
        let mut name_at = |address| {
            lookups += 1;
            Some(
                if address == 700 {
                    "flag"
                } else if address < 700 {
                    "heap"
                } else {
                    "tail"
                }
                .into(),
            )
        };
        let symbols = symbols_at(&Vec::from_iter(0..1_000), &mut name_at);
        assert_eq!(Vec::from_iter(symbols), ["flag", "heap", "tail"]);
        assert!(lookups < 50, "{lookups}");
    }

    #[test]
    fn variables_of_runtimes_are_left_out() {
        let is_own = |symbol| own_variable(symbol, "/build/store.test").is_some();
        let own = ["app::COUNT", "example.com/log.level", "app/store.count", "app/store_test.seen"];
        assert_eq!(own.map(is_own), [true; 4]);
        let others = ["std::io::STDOUT", "runtime.mheap_", "net/http.pool", "app/store..inittask"];
        assert_eq!(others.map(is_own), [false; 4]);
    }
}
