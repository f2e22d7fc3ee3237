//! Formats finished syscalls in the notation of `strace`. The scheduler calls this while tracing is
//! on.
//!
//! The syscall table declares the kind of each argument. Input buffers and paths come from the
//! copies that the handler has made, which `call.attempt` keeps. Anything else appears as a number.

use super::Argument;
use crate::abi::*;
use crate::call::Call;

/// The most bytes of a buffer that a line shows.
const SHOWN: usize = 48;

/// Escapes and quotes at most `most` bytes. An ellipsis marks a truncation.
fn quoted(bytes: &[u8], most: usize) -> String {
    let rest = if bytes.len() > most { "..." } else { "" };
    format!("\"{}\"{rest}", bytes[..bytes.len().min(most)].escape_ascii())
}

/// The path at `address`, if the call has read it. Paths are read in consecutive chunks.
pub(crate) fn path_read_at(call: &Call<'_>, address: u64) -> Option<Vec<u8>> {
    let mut path = call.attempt.bytes_read_at(address)?.to_vec();
    while !path.contains(&0)
        && let Some(chunk) = call.attempt.bytes_read_at(address + path.len() as u64)
    {
        path.extend(chunk);
    }
    if let Some(terminator) = path.iter().position(|byte| *byte == 0) {
        path.truncate(terminator);
    }
    Some(path)
}

fn hexadecimal(value: u64) -> String {
    if value < 10 { value.to_string() } else { format!("{value:#x}") }
}

/// Describes a finished call. It reads only what the call has read or written, so the run stays the
/// same.
pub(crate) fn describe(call: &mut Call<'_>, result: Result<u64, Errno>) -> String {
    let mut arguments = Vec::new();
    for (kind, value) in super::arguments_of(call.number).iter().zip(call.args) {
        let text = match (kind, result) {
            // A negative `int`, such as `AT_FDCWD`, may arrive without sign extension.
            (Argument::Decimal, _) if value >> 32 == 0 => Some((value as i32).to_string()),
            (Argument::Decimal, _) => Some((value as i64).to_string()),
            (Argument::Input, _) => {
                call.attempt.bytes_read_at(value).map(|bytes| quoted(bytes, SHOWN))
            }
            (Argument::Output, Ok(count)) => {
                // One more byte than is shown reveals whether the buffer is truncated.
                let bytes = call.read(value, (count as usize).min(SHOWN + 1));
                bytes.ok().map(|bytes| quoted(&bytes, SHOWN))
            }
            (Argument::Path, _) => path_read_at(call, value).map(|path| quoted(&path, usize::MAX)),
            (Argument::Stack(_), _) => continue,
            _ => None,
        };
        arguments.push(text.unwrap_or_else(|| hexadecimal(value)));
    }

    let result = match result {
        Ok(value) if value >> 32 == 0 => value.to_string(),
        // A large result is usually an address.
        Ok(value) => format!("{value:#x}"),
        Err(error) => format!("-1 {}", error.name().unwrap_or("?")),
    };
    format!("[pid {}] {}({}) = {result}", call.tid, call.number.name(), arguments.join(", "))
}
