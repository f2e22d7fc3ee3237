//! Watches the memory operand of a paused thread's next instruction.
//!
//! If another thread changes that memory during the pause, the two may race. Stalls use this to
//! decide when to resume the thread, and reports show the old and the new value.
//!
//! The kernel cannot see single stores, so it calls `update` after each turn of another thread. A
//! new value is attributed to that thread.

use crate::call::Call;
use crate::platform::{Access, Registers, Space};

/// Up to eight bytes of guest memory, with the value that they last had.
#[derive(Clone, Debug)]
pub(super) struct Operand {
    space: Space,
    address: u64,
    size: usize,
    pub(super) value: u64,
}

impl Operand {
    /// The first memory operand of the caller's next instruction, if it has one and that is
    /// writable.
    pub(super) fn of(call: &mut Call<'_>) -> Option<Self> {
        let space = call.space;
        let registers = call.thread().registers;
        let range = call.platform.accesses(space, &registers).into_iter().next()?.range;
        let size = size_of::<u64>().min((range.end - range.start) as usize);
        let operand = Self { space, address: range.start, size, value: 0 };
        Some(Self { value: operand.read(call)?, ..operand })
    }

    /// The old and the new value, if the caller has changed it in its last turn.
    pub(super) fn update(&mut self, call: &mut Call<'_>) -> Option<(u64, u64)> {
        let old = self.value;
        let new = self.read(call)?;
        self.value = new;
        if new == old { None } else { Some((old, new)) }
    }

    /// The current value, or `None` if the caller cannot have changed it.
    fn read(&self, call: &mut Call<'_>) -> Option<u64> {
        let memory = call.kernel.tasks.spaces.get(&self.space)?;
        let mut bytes = [0; 8];
        memory.check_writable(self.address, self.size as u64).ok()?;
        match memory.area_at(self.address)?.shared_offset(self.address) {
            Some(offset) => call.platform.read_shared(offset, &mut bytes[..self.size]),
            None if call.space != self.space => return None,
            None => call.platform.read(self.space, self.address, &mut bytes[..self.size]),
        }
        Some(u64::from_le_bytes(bytes))
    }
}

/// What an instruction at a preemption point works on.
pub(super) enum Target {
    Memory(Access),
    /// The first argument of a function call, which is usually a lock or an atomic variable.
    Argument(u64),
}

impl Target {
    /// The target of the caller's next instruction.
    pub(super) fn of(call: &mut Call<'_>) -> Self {
        let registers = call.thread().registers;
        let accesses = call.platform.accesses(call.space, &registers);
        // A call pushes its return address on x86-64, and uses no memory on ARM64.
        let pushes = accesses.iter().any(|access| access.range.end == registers[Registers::SP]);
        match accesses.into_iter().next() {
            Some(access) if !pushes => Self::Memory(access),
            Some(_) | None => Self::Argument(registers.arguments()[0]),
        }
    }
}
