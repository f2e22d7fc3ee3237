//! Walks the stack of a stopped thread with the call frame information of its executables.

use std::collections::BTreeMap;
use std::ops::Range;

use gimli::{CfaRule, RegisterRule, X86_64};
use memmap2::Mmap;
use object::{Object as _, ObjectSymbol as _};
use protosim_kernel::platform::Registers;

use crate::native::elf::{Elf, FrameInfo};

const FRAMES_MAX: usize = 32;

#[derive(Clone, Copy)]
struct Frame {
    rip: u64,
    rsp: u64,
    rbp: u64,
}

/// One line for each frame, innermost first. `load` reads a file, and `read` a word of the stack.
pub(crate) fn walk(
    Registers(registers): &Registers,
    files: &[(Range<u64>, String, u64)],
    load: impl Fn(&str) -> Option<Mmap>,
    mut read: impl FnMut(u64) -> Option<u64>,
) -> Vec<String> {
    let [rip, rsp, rbp] = [Registers::RIP, Registers::RSP, Registers::RBP].map(|r| registers[r]);
    let mut next = Some(Frame { rip, rsp, rbp });
    let mut contents = BTreeMap::new();
    let mut lines = Vec::new();
    while let Some(frame) = next.filter(|frame| frame.rip != 0 && lines.len() < FRAMES_MAX) {
        // A return address may already belong to the next function.
        let place = frame.rip - u64::from(!lines.is_empty());
        let Some((range, path, start)) = files.iter().find(|file| file.0.contains(&place)) else {
            lines.push(format!("{:#x}", frame.rip));
            next = follow_frame_pointer(frame, &mut read);
            continue;
        };
        let offset = place - range.start + start;
        let bytes = contents.entry(path).or_insert_with(|| load(path));
        let elf = bytes.as_deref().and_then(Elf::parse);
        let located = elf.as_ref().and_then(|elf| Some((elf, elf.address_of(offset)?)));
        let name = located.and_then(|(elf, address)| symbol(elf, address));
        let address = located.map_or(offset, |(_, address)| address);
        lines.push(format!("{} ({path}+{address:#x})", name.as_deref().unwrap_or("??")));
        next = match located.and_then(|(elf, address)| unwind(elf, address, frame, &mut read)) {
            Some(caller) => Some(caller),
            None => follow_frame_pointer(frame, &mut read),
        };
    }
    lines
}

fn symbol(Elf(elf): &Elf<'_>, address: u64) -> Option<String> {
    let mut symbols = elf.symbols().chain(elf.dynamic_symbols());
    let symbol = symbols.find(|symbol| address.wrapping_sub(symbol.address()) < symbol.size())?;
    Some(format!("{:#}", rustc_demangle::demangle(symbol.name().ok()?)))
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
