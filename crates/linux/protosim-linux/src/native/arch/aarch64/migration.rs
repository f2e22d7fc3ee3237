//! The interface of in-process system calls, which only x86-64 implements. Hardly any ARM CPU has
//! protection keys, so workers stay on their own threads, and no stub maps an arena.
//!
//! On x86-64, a worker moves into the stub of a program to handle a system call there. The
//! functions here always answer that the caller is an ordinary thread, so that their callers need
//! no `cfg`.

pub use std::alloc::System as Allocator;
use std::ops::Range;

use protosim_kernel::platform::Failure;

use crate::native::mailbox::Mailbox;
use crate::native::stub::Stub;

pub(crate) fn enable() {
    tracing::debug!(reason = "they need x86-64", "in-process system calls are disabled");
}

pub(crate) fn migrating(work: impl FnOnce()) {
    work();
}

pub(crate) const fn is_migrating() -> bool {
    false
}

pub(crate) const fn allocated_bytes() -> u64 {
    0
}

pub(crate) const fn time() -> Option<std::time::Duration> {
    None
}

pub(crate) const fn offset(_: u64) -> Option<u64> {
    None
}

pub(crate) const fn mailbox_file() -> Option<std::fs::File> {
    None
}

pub(in crate::native) const fn admit(_: &mut Stub) -> Result<(), Failure> {
    Ok(())
}

pub(in crate::native) const fn evict(_: &mut Stub, _: &Range<u64>) -> Result<(), Failure> {
    Ok(())
}

pub(crate) fn post(_: &Mailbox, _: u32, _: nix::unistd::Pid) {
    unreachable!("no stub admits a worker")
}
