//! Recognizes the language runtimes whose threads the kernel preempts in a special way, and finds
//! what it needs for that in their machine code. This works without debug symbols, and needs no
//! table of versions.

use protosim_kernel::platform::Runtime;

use super::Program;
use crate::native::arch::sites;

pub(super) const PYTHON_INTERPRETER: &str = "_PyEval_EvalFrameDefault";

/// From 3.14 on, CPython can be built with one function for each bytecode.
const PYTHON_BYTECODE_PREFIX: &str = "_TAIL_CALL_";

pub(super) fn detect(program: &Program) -> Option<Runtime> {
    let elf = program.elf()?;
    if elf.export(PYTHON_INTERPRETER).is_some() {
        return Some(Runtime::Python);
    }
    if elf.export("gHotSpotVMStructs").is_some() {
        return Some(Runtime::Java);
    }

    // Listing all functions is slow, so rule out other languages first.
    super::go::Table::find(&elf)?;
    let mut functions = program.functions().iter();
    let preempt = functions.find(|function| function.symbol == "runtime.preemptone")?;
    // The first thing that this function writes is the flag in the goroutine.
    let preempt_flag = sites::first_byte_store(program.bytes(), &preempt.range)?;
    Some(Runtime::Go { preempt_flag })
}

/// The offsets of the jumps with which CPython proceeds to the next bytecode, in order.
pub(super) fn bytecode_dispatches(program: &Program) -> Vec<u64> {
    if program.runtime() != Some(Runtime::Python) {
        return Vec::new();
    }
    // Optimizers split the interpreter into parts with suffixes, such as `.cold`.
    let prefixes = [PYTHON_INTERPRETER, PYTHON_BYTECODE_PREFIX];
    let functions = program.functions().iter();
    functions
        .filter(|function| prefixes.iter().any(|prefix| function.symbol.starts_with(prefix)))
        .flat_map(|function| sites::computed_jumps(program.bytes(), &function.range))
        .collect()
}
