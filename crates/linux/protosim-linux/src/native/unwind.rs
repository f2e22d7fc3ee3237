//! Walks the stack of a stopped thread with the call frame information of its executables.
//!
//! Failure reports use this for stack traces. A damaged stack only ends the trace early.

use gimli::{CfaRule, Register, RegisterRule};
use protosim_kernel::platform::{Location, Registers};

use super::arch;
use super::code_map::CodeMap;
use super::elf::{Elf, FrameInfo};
use super::module::Modules;

const FRAMES_MAX: usize = 32;

const SP: Register = arch::FRAME_REGISTERS[0];
const FP: Register = arch::FRAME_REGISTERS[1];
const RA: Register = arch::FRAME_REGISTERS[2];

#[derive(Clone, Copy)]
struct Frame {
    pc: u64,
    sp: u64,
    fp: u64,
    /// The return address, while a register may still hold it. Otherwise zero.
    link: u64,
}

/// The frames, innermost first. `read` reads a word of the stack. `map` and `modules` lead from an
/// address to its executable, and to the offset in that file.
pub(super) fn walk(
    registers: &Registers,
    map: &CodeMap,
    modules: &Modules,
    mut read: impl FnMut(u64) -> Option<u64>,
) -> Vec<Location> {
    let [pc, sp, fp] =
        [Registers::PC, Registers::SP, Registers::FP].map(|index| registers.0[index]);
    let mut next = Some(Frame { pc, sp, fp, link: arch::link(registers) });
    let mut stack = Vec::new();

    while let Some(frame) = next
        && frame.pc != 0
        && stack.len() < FRAMES_MAX
    {
        // A return address may already belong to the next function.
        let position = map.position(frame.pc - u64::from(!stack.is_empty()));
        stack.push(position.map_or(Location::Generated(frame.pc), Location::File));
        let caller = position.map(|position| modules.at(position)).and_then(|(module, offset)| {
            let elf = module.program.elf()?;
            unwind(&elf, elf.address_of(offset)?, frame, &mut read)
        });
        next = caller.or_else(|| follow_frame_pointer(frame, &mut read));
    }
    stack
}

/// The caller by `.eh_frame`. The outermost frame has a caller with the address 0.
fn unwind(
    elf: &Elf<'_>,
    address: u64,
    frame: Frame,
    read: &mut impl FnMut(u64) -> Option<u64>,
) -> Option<Frame> {
    let FrameInfo { entry, mut section, bases } = elf.frame_info(address)?;
    section.set_vendor(arch::DWARF_VENDOR);
    let mut context = gimli::UnwindContext::new();
    let row = entry.unwind_info_for_address(&section, &bases, &mut context, address).ok()?;

    // The canonical frame address is the caller's stack pointer.
    let sp = match *row.cfa() {
        CfaRule::RegisterAndOffset { register: SP, offset } => frame.sp.wrapping_add_signed(offset),
        CfaRule::RegisterAndOffset { register: FP, offset } => frame.fp.wrapping_add_signed(offset),
        _ => return None,
    };

    let mut saved = |register| match row.register(register) {
        RegisterRule::Offset(offset) => read(sp.wrapping_add_signed(offset)),
        _ => None,
    };

    Some(Frame {
        pc: saved(RA).unwrap_or(frame.link),
        link: 0,
        fp: saved(FP).unwrap_or(frame.fp),
        sp,
    })
}

/// The caller in code without call frame information, such as that of Go or of a JIT compiler.
fn follow_frame_pointer(frame: Frame, read: &mut impl FnMut(u64) -> Option<u64>) -> Option<Frame> {
    // It points to two words: the caller's frame pointer, and the return address.
    let sp = frame.fp.checked_add(16).filter(|sp| *sp > frame.sp)?;
    Some(Frame { fp: read(frame.fp)?, pc: read(frame.fp + 8)?, sp, link: 0 })
}
