//! The names and source lines of the Java methods that a thread interprets.
//!
//! They come from the JVM's own metadata. A class is identified by the address of its constant
//! pool, and the *body* of a method holds its bytecode, followed by its line table.

use std::ops::Range;

use super::layout::{Layout, SourceFile};
use crate::call::Call;
use crate::platform::{Frame, Registers};
use crate::process::runtime::peek;

/// On x86-64, `r13` points to the current bytecode.
pub(super) const BYTECODE_REGISTER: usize = 5;

/// The distance from the frame pointer down to the frame's method.
const METHOD_SLOT: u64 = 3 * 8;

/// The distance from the frame pointer down to a caller's bytecode pointer: first in JDK 9 and
/// later, then in JDK 8.
const BYTECODE_SLOTS: [u64; 2] = [8 * 8, 7 * 8];

const HAS_LINE_TABLE: u64 = 1;
const DEPTH_MAX: usize = 16;

/// Such as `java/lang/Thread`.
pub(super) fn class_name(call: &mut Call<'_>, layout: &Layout, pool: u64) -> Option<String> {
    let class = peek::word(call, pool, layout.pool_class)?;
    let name = peek::word(call, class, layout.class_name)?;
    symbol(call, layout, name)
}

/// The stack of a thread that is between two bytecodes, up to its first compiled method.
pub(super) fn stack(call: &mut Call<'_>, layout: &Layout, interpreter: &Range<u64>) -> Vec<Frame> {
    let registers = call.thread().registers;
    let mut pointer = registers[Registers::FP];
    let mut bytecodes = vec![registers[BYTECODE_REGISTER]];
    let mut frames = Vec::new();
    for _ in 0..DEPTH_MAX {
        frames.extend(frame(call, layout, pointer, &bytecodes));
        match peek::words(call, pointer, 2).as_deref() {
            Some([caller, return_address]) if interpreter.contains(return_address) => {
                pointer = *caller;
            }
            Some(_) | None => break,
        }
        let read = |slot| peek::word(call, pointer.wrapping_sub(slot), 0);
        bytecodes = BYTECODE_SLOTS.into_iter().filter_map(read).collect();
    }
    frames
}

/// `None` for a generated class without a source file, such as that of a lambda.
fn frame(call: &mut Call<'_>, layout: &Layout, pointer: u64, bytecodes: &[u64]) -> Option<Frame> {
    let method = peek::word(call, pointer.checked_sub(METHOD_SLOT)?, 0)?;
    let body = peek::word(call, method, layout.method_body)?;
    let pool = peek::word(call, body, layout.body_pool)?;
    let class = class_name(call, layout, pool)?.replace('/', ".");
    let name = peek::number(call, body, layout.body_name, 2)?;
    let file = match layout.source_file {
        SourceFile::InPool(offset) => peek::number(call, pool, offset, 2)?,
        SourceFile::InClass(offset) => {
            let class = peek::word(call, pool, layout.pool_class)?;
            peek::number(call, class, offset, 2)?
        }
    };
    Some(Frame {
        function: format!("{class}.{}", constant(call, layout, pool, name)?),
        file: constant(call, layout, pool, file)?,
        line: line(call, layout, body, bytecodes),
    })
}

/// A string in a constant pool.
fn constant(call: &mut Call<'_>, layout: &Layout, pool: u64, index: u64) -> Option<String> {
    let address = peek::word(call, pool, layout.pool_entries + 8 * index)?;
    symbol(call, layout, address)
}

fn symbol(call: &mut Call<'_>, layout: &Layout, address: u64) -> Option<String> {
    let length = peek::number(call, address, layout.symbol_length, 2)?;
    let text = peek::bytes(call, address + layout.symbol_text, length)?;
    Some(String::from_utf8_lossy(&text).into_owned())
}

/// The line of the first of these addresses that is in the method.
fn line(call: &mut Call<'_>, layout: &Layout, body: u64, bytecodes: &[u64]) -> Option<u32> {
    if peek::number(call, body, layout.body_flags, 2)? & HAS_LINE_TABLE == 0 {
        return None;
    }
    let start = body + layout.body_code;
    let code = start..start + peek::number(call, body, layout.body_code_size, 2)?;
    let index = bytecodes.iter().find(|address| code.contains(address))? - start;
    let mut table = (code.end..).map_while(|address| peek::number(call, address, 0, 1));
    find_line(&mut table, layout.smallest_byte, index as i64)
}

/// Each entry of a line table has the distances from the previous one, in bytecodes and in lines.
/// Small ones share a byte.
fn find_line(
    table: &mut impl Iterator<Item = u64>,
    smallest_byte: u64,
    wanted: i64,
) -> Option<u32> {
    const END: u64 = 0;
    const ESCAPE: u64 = 0xff;

    let mut index = 0;
    let mut line = 0;
    let mut closest = None;
    loop {
        match table.next()? {
            END => return closest.and_then(|(_, line)| u32::try_from(line).ok()),
            ESCAPE => {
                index += varint(table, smallest_byte)?;
                line += varint(table, smallest_byte)?;
            }
            both => {
                index += both as i64 >> 3;
                line += both as i64 & 7;
            }
        }
        if index <= wanted {
            closest = closest.max(Some((index, line)));
        }
    }
}

/// A zigzag-coded number in the UNSIGNED5 format of Pack200.
fn varint(table: &mut impl Iterator<Item = u64>, smallest_byte: u64) -> Option<i64> {
    const CONTINUES: u64 = 192;

    let mut sum = 0;
    for position in 0..5 {
        let byte = table.next()?;
        sum += (byte.checked_sub(smallest_byte)? as i64) << (6 * position);
        if byte < CONTINUES {
            break;
        }
    }
    Some(sum >> 1 ^ -(sum & 1))
}
