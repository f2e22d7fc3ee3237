//! Recognizes the language runtimes whose threads the kernel preempts in a special way, and finds
//! what it needs for that in their machine code. This works without debug symbols, and needs no
//! table of versions.

use protosim_kernel::platform::Runtime;

use super::Program;
use crate::native::arch::sites;

pub(super) const PYTHON_INTERPRETER: &str = "_PyEval_EvalFrameDefault";

/// From 3.14 on, CPython can be built with one function for each bytecode.
const PYTHON_BYTECODE_PREFIX: &str = "_TAIL_CALL_";

pub(super) const RUBY_SYMBOL: &str = "rb_thread_schedule";

/// Distributions strip the name of Ruby's interpreter loop. It is a function of at least this size,
/// and with at least this many computed jumps. Stops in another such function would do no harm.
const RUBY_INTERPRETER_SIZE: u64 = 8 << 10;
const RUBY_DISPATCHES_MIN: usize = 64;

pub(super) fn detect(program: &Program) -> Option<Runtime> {
    let elf = program.elf()?;
    if elf.export(PYTHON_INTERPRETER).is_some() {
        return Some(Runtime::Python);
    }
    if elf.export("gHotSpotVMStructs").is_some() {
        return Some(Runtime::Java);
    }
    if elf.export(RUBY_SYMBOL).is_some() && !ruby_dispatches(program).is_empty() {
        return Some(Runtime::Ruby);
    }
    if program.file_name() == "libcoreclr.so" {
        return Some(Runtime::Dotnet);
    }

    // Listing all functions is slow, so rule out other languages first.
    super::go::Table::find(&elf)?;
    let mut functions = program.functions().iter();
    let preempt = functions.find(|function| function.symbol == "runtime.preemptone")?;
    // The first thing that this function writes is the flag in the goroutine.
    let preempt_flag = sites::first_byte_store(program.bytes(), &preempt.range)?;
    Some(Runtime::Go { preempt_flag })
}

/// The offsets of the jumps with which an interpreter proceeds to the next bytecode, in order.
pub(super) fn bytecode_dispatches(program: &Program) -> Vec<u64> {
    match program.runtime() {
        Some(Runtime::Python) => python_dispatches(program),
        Some(Runtime::Ruby) => ruby_dispatches(program),
        Some(Runtime::Go { .. } | Runtime::Java | Runtime::Dotnet) | None => Vec::new(),
    }
}

/// The offsets of Ruby's bytecode dispatches, including the returns from the interpreter.
///
/// A C method such as `Mutex#synchronize` checks for interrupts after its block, and no bytecode
/// lies between that check and the block's own.
fn ruby_dispatches(program: &Program) -> Vec<u64> {
    let mut offsets = Vec::new();
    for function in program.functions() {
        if function.size() < RUBY_INTERPRETER_SIZE {
            continue;
        }
        let jumps = sites::computed_jumps(program.bytes(), &function.range);
        if jumps.len() >= RUBY_DISPATCHES_MIN {
            offsets.extend(jumps);
            offsets.extend(sites::returns(program.bytes(), &function.range));
        }
    }
    offsets.sort_unstable();
    offsets
}

fn python_dispatches(program: &Program) -> Vec<u64> {
    // Optimizers split the interpreter into parts with suffixes, such as `.cold`.
    let prefixes = [PYTHON_INTERPRETER, PYTHON_BYTECODE_PREFIX];
    let functions = program.functions().iter();
    functions
        .filter(|function| prefixes.iter().any(|prefix| function.symbol.starts_with(prefix)))
        .flat_map(|function| sites::computed_jumps(program.bytes(), &function.range))
        .collect()
}
