//! Walks the stack of a stopped thread with the call frame information of its executables.

use gimli::{CfaRule, RegisterRule, X86_64};
use protosim_kernel::platform::{Location, Registers};

use crate::native::code_map::CodeMap;
use crate::native::elf::{Elf, FrameInfo};
use crate::native::module::Modules;

const FRAMES_MAX: usize = 32;

#[derive(Clone, Copy)]
struct Frame {
    rip: u64,
    rsp: u64,
    rbp: u64,
}

/// The frames, innermost first. `read` reads a word of the stack.
pub(crate) fn walk(
    Registers(registers): &Registers,
    map: &CodeMap,
    modules: &Modules,
    mut read: impl FnMut(u64) -> Option<u64>,
) -> Vec<Location> {
    let [rip, rsp, rbp] = [Registers::RIP, Registers::RSP, Registers::RBP].map(|r| registers[r]);
    let mut next = Some(Frame { rip, rsp, rbp });
    let mut stack = Vec::new();
    while let Some(frame) = next.filter(|frame| frame.rip != 0 && stack.len() < FRAMES_MAX) {
        // A return address may already belong to the next function.
        let position = map.position(frame.rip - u64::from(!stack.is_empty()));
        stack.push(position.map_or(Location::Generated(frame.rip), Location::File));
        let caller = position.map(|it| modules.at(it)).and_then(|(module, offset)| {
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
    let FrameInfo { entry, section, bases } = elf.frame_info(address)?;
    let mut context = gimli::UnwindContext::new();
    let row = entry.unwind_info_for_address(&section, &bases, &mut context, address).ok()?;
    let rsp = match *row.cfa() {
        CfaRule::RegisterAndOffset { register: X86_64::RSP, offset } => {
            frame.rsp.wrapping_add_signed(offset)
        }
        CfaRule::RegisterAndOffset { register: X86_64::RBP, offset } => {
            frame.rbp.wrapping_add_signed(offset)
        }
        _ => return None,
    };
    let mut saved = |register| match row.register(register) {
        RegisterRule::Offset(offset) => read(rsp.wrapping_add_signed(offset)),
        _ => None,
    };
    Some(Frame {
        rip: saved(X86_64::RA).unwrap_or(0),
        rbp: saved(X86_64::RBP).unwrap_or(frame.rbp),
        rsp,
    })
}

/// The caller in code without call frame information, such as that of Go or of a JIT compiler.
fn follow_frame_pointer(frame: Frame, read: &mut impl FnMut(u64) -> Option<u64>) -> Option<Frame> {
    let rsp = frame.rbp.checked_add(16).filter(|rsp| *rsp > frame.rsp)?;
    Some(Frame { rbp: read(frame.rbp)?, rip: read(frame.rbp + 8)?, rsp })
}
