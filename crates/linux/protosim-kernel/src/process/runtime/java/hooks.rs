//! Makes the JVM's interpreter trap before the bytecodes by which threads interact.
//!
//! At its start, the JVM generates a *codelet* of machine code for each bytecode. Each codelet ends
//! with a jump through a *dispatch table*. The kernel redirects some entries of that table to
//! *hooks*, which execute a breakpoint and then continue in the codelet. Classes and their
//! bytecode stay unchanged, so neither the program nor the JIT compilers notice anything.
//!
//! Most bytecodes belong to the JDK or to a test framework, and a trap for each would be far too
//! slow. So a hook first looks in a hash table of *muted* classes, which the kernel fills. A class
//! is identified by the address of its constant pool.

use std::collections::BTreeMap;
use std::ops::Range;

use super::layout::Layout;
use crate::abi::*;
use crate::call::Call;
use crate::platform::Registers;
use crate::process::address_space::Area;
use crate::process::memory;
use crate::process::runtime::peek;

/// The size of the hash table in bytes. A slot holds one address, whose low bits are its offset.
const MUTED_SIZE: u64 = 1 << 18;
const SLOT_MASK: u64 = MUTED_SIZE - 8;

const HOOK_SIZE: u64 = 64;
const HOOKS_SIZE: u64 = 512 * HOOK_SIZE;

/// A dispatch table has a row of 256 entries for each type of the topmost operand.
const TABLE_ENTRIES_MIN: usize = 9 * 256;

/// The tables are globals of the interpreter, so they are at most this far from its other ones.
const GLOBALS_DISTANCE: u64 = 1 << 20;

#[derive(Clone, Debug)]
pub(super) struct Hooks {
    /// The address of the hash table. The hooks follow it.
    muted: u64,
    /// The addresses of all codelets.
    pub(super) interpreter: Range<u64>,
}

/// Whether a bytecode may affect other threads, or be affected by them.
const fn interacts(bytecode: u64) -> bool {
    matches!(
        bytecode,
        46..=53 | 79..=86 // Loads and stores of array elements.
        | 178..=181 // Those of fields.
        | 182 | 184 | 185 // Calls, except for constructors. They include atomics, locks and parks.
        | 194 // `monitorenter`
        | 203..=219 | 221..=223 | 227 | 233 // The JVM's rewritten forms of fields and calls.
    )
}

impl Hooks {
    /// Returns `None`, and changes nothing, unless the JVM has finished its interpreter.
    pub(super) fn install(call: &mut Call<'_>, layout: &Layout) -> Option<Self> {
        let queue = peek::word(call, layout.interpreter, 0)?;
        let start = peek::word(call, queue, layout.queue_buffer)?;
        let interpreter =
            start..start.checked_add(peek::number(call, queue, layout.queue_end, 4)?)?;
        let tables = dispatch_tables(call, layout, &interpreter)?;
        let codelets = interacting_codelets(call, layout, &interpreter)?;

        let range = call.kernel.tasks.memory(call.space).find_free(MUTED_SIZE + HOOKS_SIZE).ok()?;
        let hooks = Self { muted: range.start, interpreter };
        memory::map(call, Area::anonymous(range, PROT_READ | PROT_WRITE | PROT_EXEC));

        let mut free = hooks.code().step_by(HOOK_SIZE as usize);
        let mut by_target = BTreeMap::new();
        for (address, mut entries) in tables {
            for entry in &mut entries {
                if codelets.iter().any(|codelet| codelet.contains(entry))
                    && let Some(hook) = by_target.entry(*entry).or_insert_with(|| free.next())
                {
                    *entry = *hook;
                }
            }
            let bytes: Vec<_> = entries.into_iter().flat_map(u64::to_le_bytes).collect();
            call.platform.write(call.space, address, &bytes);
        }
        for (target, hook) in by_target {
            if let Some(hook) = hook {
                call.platform.write(call.space, hook, &hooks.assemble(layout, target));
            }
        }
        Some(hooks)
    }

    const fn code(&self) -> Range<u64> {
        self.muted + MUTED_SIZE..self.muted + MUTED_SIZE + HOOKS_SIZE
    }

    /// The x86-64 code of a hook. The interpreter keeps nothing in `r10`, `r11` or the flags from
    /// one bytecode to the next.
    fn assemble(&self, layout: &Layout, target: u64) -> Vec<u8> {
        let low = |number: u64| (number as u32).to_le_bytes();
        #[rustfmt::skip]
        let parts: &[&[u8]] = &[
            &[0x4c, 0x8b, 0x55, 0xe8],                     // mov r10, [rbp - 24]: the method
            &[0x4d, 0x8b, 0x92], &low(layout.method_body), // mov r10, [r10 + ...]
            &[0x4d, 0x8b, 0x92], &low(layout.body_pool),   // mov r10, [r10 + ...]: its class
            &[0x45, 0x89, 0xd3],                           // mov r11d, r10d
            &[0x41, 0x81, 0xe3], &low(SLOT_MASK),          // and r11d, ...
            &[0x4c, 0x03, 0x1d], &low(20),                 // add r11, [muted]: the class's slot
            &[0x4d, 0x3b, 0x13],                           // cmp r10, [r11]
            &[0x74, 0x01],                                 // je over the breakpoint
            &[0xcc],                                       // int3
            &[0xff, 0x25], &low(0),                        // jmp [target]
            &target.to_le_bytes(),
            &self.muted.to_le_bytes(),
        ];
        parts.concat()
    }

    /// The class that a thread executes, if it has stopped in a hook.
    pub(super) fn class_of(&self, registers: &Registers) -> Option<u64> {
        const R10: usize = 2;
        self.code().contains(&registers[Registers::PC]).then_some(registers[R10])
    }

    /// A class may displace another one, which then traps once more.
    pub(super) fn mute(&self, call: &mut Call<'_>, class: u64) {
        call.platform.write(call.space, self.muted + (class & SLOT_MASK), &class.to_le_bytes());
    }

    pub(super) fn unmute(&self, call: &mut Call<'_>, class: u64) {
        call.platform.write(call.space, self.muted + (class & SLOT_MASK), &[0; 8]);
    }
}

/// The addresses and entries of the dispatch tables. No symbol names them, but nothing else
/// consists of thousands of pointers into the interpreter.
fn dispatch_tables(
    call: &mut Call<'_>,
    layout: &Layout,
    interpreter: &Range<u64>,
) -> Option<Vec<(u64, Vec<u64>)>> {
    // The zero-initialized globals are an anonymous mapping, except for their first page.
    let memory = call.kernel.tasks.memory(call.space);
    let area = &memory.area_at(layout.interpreter + PAGE)?.range;
    let mut address = area.start.max(layout.interpreter.saturating_sub(GLOBALS_DISTANCE));
    let size = area.end.min(layout.interpreter + GLOBALS_DISTANCE) - address;
    memory.check_writable(address, size).ok()?;

    let globals = peek::words(call, address, size / 8)?;
    let mut tables = Vec::new();
    for run in globals.chunk_by(|one, next| interpreter.contains(one) == interpreter.contains(next))
    {
        if run.len() >= TABLE_ENTRIES_MIN && interpreter.contains(&run[0]) {
            tables.push((address, run.to_vec()));
        }
        address += size_of_val(run) as u64;
    }

    // The JVM's last step is to copy its normal table to the active one.
    let entries: usize = tables.iter().map(|(_, entries)| entries.len()).sum();
    (entries >= 2 * TABLE_ENTRIES_MIN).then_some(tables)
}

fn interacting_codelets(
    call: &mut Call<'_>,
    layout: &Layout,
    interpreter: &Range<u64>,
) -> Option<Vec<Range<u64>>> {
    let mut codelets = Vec::new();
    let mut start = interpreter.start;
    while start < interpreter.end {
        let size = peek::number(call, start, layout.codelet_size, 4).filter(|size| *size > 0)?;
        if interacts(peek::number(call, start, layout.codelet_bytecode, 4)?) {
            codelets.push(start..start + size);
        }
        start += size;
    }
    Some(codelets)
}
