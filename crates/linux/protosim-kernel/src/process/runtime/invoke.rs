//! Makes a stopped thread call a function of its runtime's C API.
//!
//! That API is more stable than the runtime's data structures. The function must not make a system
//! call, so only simple getters are suitable.

use crate::abi::*;
use crate::call::Call;
use crate::platform::{Registers, Trap, Turn};

/// The results of a getter may lie this far below the stack pointer. Its frame is below them.
pub(crate) const SCRATCH_DEPTH: u64 = RED_ZONE + 32;

/// Runs a C function on the caller's stack, and keeps the caller's registers. Returns `None` if the
/// function does not return.
pub(crate) fn integer(call: &mut Call<'_>, function: u64, arguments: &[u64]) -> Option<u64> {
    let mut registers = call.thread().registers;
    registers[Registers::SP] = registers[Registers::SP].checked_sub(SCRATCH_DEPTH)?;
    registers.enter_function(function);
    for (index, argument) in Registers::C_ARGUMENTS.into_iter().zip(arguments) {
        registers[index] = *argument;
    }
    if let Some(return_address) = registers.return_to_null() {
        call.write(return_address, &[0; 8]).ok()?;
    }

    let area = call.thread().vector_area;
    let vectors = call.vector_address(area);
    call.platform.save_vectors(call.space, vectors);
    let turn = &mut Turn::new(call.kernel.clocks, call.kernel.seed);
    let trap = call.platform.run(call.space, &mut registers, turn);
    call.platform.load_vectors(call.space, Some(vectors));

    let has_returned = matches!(trap, Trap::Fault { .. }) && registers[Registers::PC] == 0;
    has_returned.then_some(registers[Registers::RESULT])
}

/// As [`integer`], but also returns `None` for a null pointer.
pub(super) fn pointer(call: &mut Call<'_>, function: u64, arguments: &[u64]) -> Option<u64> {
    integer(call, function, arguments).filter(|address| *address != 0)
}
