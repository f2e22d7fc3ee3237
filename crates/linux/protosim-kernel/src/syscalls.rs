//! Declarations of syscalls. Dispatch, the trace, prefetching and the documentation come from them.
//!
//! No syscall reaches the host: one that is not in [`table`] gets `ENOSYS`.
//!
//! This file has the vocabulary of those declarations, and the questions that the scheduler asks
//! about a call. `table` has the entries, and `trace` prints a call as `strace` does. *Prefetching*
//! means that a process sends the memory behind a call's pointers along with its registers.

use crate::abi::*;

mod table;
pub(crate) mod trace;

pub(crate) use self::table::{declaration, dispatch};

/// What an argument is. A length or a count is always the next argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Argument {
    /// A descriptor, an ID or a quantity.
    Decimal,
    /// Flags, or an address that the kernel does not read.
    Hex,
    /// The address of a path.
    Path,
    /// The address of bytes that the kernel reads.
    Input,
    /// The address of bytes that the kernel writes. The result is their number.
    Output,
    /// The address of a structure of this size, which the kernel reads.
    Struct(u16),
    /// The address of an array that the kernel reads, with items of this size.
    Array(u16),
    /// The address of an array of `iovec`, whose buffers the kernel reads.
    Gather,
    /// The address of a `msghdr`, whose buffers the kernel reads.
    SentMessage,
    /// The address of a `msghdr`, whose buffers the kernel writes.
    ReceivedMessage,
    /// No register: the kernel reads this many bytes at the stack pointer.
    Stack(u16),
}

/// The arguments of the syscall with this number. A platform can prefetch the memory behind them.
#[must_use]
pub fn arguments(number: usize) -> &'static [Argument] {
    syscall(number).map_or(&[], arguments_of)
}

pub(crate) fn arguments_of(number: Sysno) -> &'static [Argument] {
    declaration(number).map_or(&[], |syscall| syscall.arguments)
}

/// An entry of the syscall table, without its handler.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Declaration {
    #[cfg_attr(not(test), expect(dead_code, reason = "a test compares it with the documentation"))]
    support: Support,
    arguments: &'static [Argument],
    traits: &'static [Trait],
}

/// How far a syscall is simulated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Support {
    Full,
    /// Some of the syscall's features are missing, or differ from Linux.
    Partial,
    /// The syscall succeeds, and has no effect.
    Ignored,
    /// The syscall needs privileges that the user lacks.
    Denied,
    /// Linux can be built without the syscall, and runtimes probe for it at each start.
    Absent,
}

/// What the scheduler must know about a syscall.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trait {
    /// The syscall changes nothing that a blocked syscall polls for. Futexes and signals wake their
    /// threads directly.
    Local,
    /// The syscall never makes progress.
    Idle,
    /// The syscall has made no progress if it returns zero.
    Polls,
}

fn has_trait(number: Sysno, wanted: Trait) -> bool {
    declaration(number).is_some_and(|syscall| syscall.traits.contains(&wanted))
}

/// See [`Trait::Local`].
pub(crate) fn is_local(number: Sysno) -> bool {
    has_trait(number, Trait::Local)
}

/// Whether a syscall that has not blocked is one round of a busy loop, if it is repeated often.
pub(crate) fn made_no_progress(number: Sysno, result: Result<u64, Errno>) -> bool {
    if has_trait(number, Trait::Polls) {
        return result == Ok(0);
    }
    has_trait(number, Trait::Idle) || matches!(result, Err(Errno::EAGAIN | Errno::ETIMEDOUT))
}

/// Whether a syscall only checks for events. An event loop that makes no other calls is spinning on
/// an event that it never consumes, such as the end of a stream.
pub(crate) fn only_looks(number: Sysno, result: Result<u64, Errno>) -> bool {
    if matches!(number, Sysno::read | Sysno::recvfrom | Sysno::recvmsg) {
        return matches!(result, Ok(0) | Err(Errno::ENOTCONN));
    }
    has_trait(number, Trait::Polls) || number == Sysno::epoll_ctl && result.is_err()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documentation_lists_all_syscalls() {
        let mut table = "| support | system calls |\n|---|---|\n".to_owned();
        for support in
            [Support::Full, Support::Partial, Support::Ignored, Support::Denied, Support::Absent]
        {
            let numbers = (0..=Sysno::last().id() as usize).filter_map(Sysno::new);
            let numbers = numbers.filter(|number| {
                declaration(*number).is_some_and(|entry| entry.support == support)
            });
            let mut names: Vec<_> = numbers.map(|number| format!("`{number}`")).collect();
            names.sort();
            table +=
                &format!("| {} | {} |\n", format!("{support:?}").to_lowercase(), names.join(" "));
        }

        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/linux.md");
        let page = std::fs::read_to_string(path).unwrap();
        assert!(
            page.contains(&table),
            "replace the table in docs/reference/linux.md by this one:\n{table}"
        );
    }
}
