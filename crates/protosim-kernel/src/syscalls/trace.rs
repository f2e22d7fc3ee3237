//! Calls in the notation of `strace`.

use super::Argument;
use crate::abi::*;
use crate::call::Call;

/// The most bytes of a buffer that a line shows.
const SHOWN: usize = 48;

fn quoted(bytes: &[u8], most: usize) -> String {
    let rest = if bytes.len() > most { "..." } else { "" };
    format!("\"{}\"{rest}", bytes[..bytes.len().min(most)].escape_ascii())
}

/// Describes a finished call. It reads only what the call has read or written, so the run stays the
/// same.
pub(crate) fn describe(call: &mut Call<'_>, result: Result<u64, Errno>) -> String {
    let read_at = |call: &Call<'_>, address| {
        call.attempt.reads.iter().find(|read| read.0 == address).map(|read| read.1.clone())
    };
    let mut arguments = Vec::new();
    for (kind, value) in super::arguments_of(call.number).iter().zip(call.args) {
        let text = match (kind, result) {
            (Argument::Decimal, _) if value >> 32 == 0 => Some((value as i32).to_string()),
            (Argument::Decimal, _) => Some((value as i64).to_string()),
            (Argument::Input, _) => read_at(call, value).map(|bytes| quoted(&bytes, SHOWN)),
            (Argument::Output, Ok(count)) => call
                .read(value, (count as usize).min(SHOWN + 1))
                .ok()
                .map(|bytes| quoted(&bytes, SHOWN)),
            (Argument::Path, _) if read_at(call, value).is_some() => {
                let mut path = Vec::new();
                while let Some(part) =
                    read_at(call, value + path.len() as u64).filter(|_| !path.contains(&0))
                {
                    path.extend(part);
                }
                path.split(|byte| *byte == 0).next().map(|path| quoted(path, usize::MAX))
            }
            (Argument::Stack(_), _) => continue,
            _ => None,
        };
        arguments.push(
            text.unwrap_or_else(
                || if value < 10 { value.to_string() } else { format!("{value:#x}") },
            ),
        );
    }
    let result = match result {
        Ok(value) if value >> 32 == 0 => value.to_string(),
        Ok(value) => format!("{value:#x}"),
        Err(error) => format!("-1 {}", error.name().unwrap_or("?")),
    };
    format!("[pid {}] {}({}) = {result}", call.tid, call.number.name(), arguments.join(", "))
}
