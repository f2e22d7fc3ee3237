//! CONTRACT, to be replaced: poll, select, epoll, eventfd and timerfd.

use syscalls::Errno;

use crate::call::{Call, Outcome};
use crate::clock::Nanos;
use crate::descriptors::FileId;
use crate::kernel::Kernel;
use crate::process::Pid;

pub(crate) const IN: u32 = 1;
pub(crate) const OUT: u32 = 4;
pub(crate) const HUP: u32 = 0x10;

/// What a file can do without blocking.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Readiness {
    /// The bits of `poll`.
    pub(crate) events: u32,
    /// Counts the occasions on which Linux wakes readers. Edge-triggered epoll reports each once.
    pub(crate) read_edges: u64,
    /// The same for writers.
    pub(crate) write_edges: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct Notifier;

pub(crate) fn read(_: &mut Call<'_>, _: FileId, _size: usize) -> Outcome<Vec<u8>> {
    Err(Errno::ENOSYS.into())
}
pub(crate) fn write(_: &mut Call<'_>, _: FileId, _: &[u8]) -> Outcome {
    Err(Errno::ENOSYS.into())
}
pub(crate) fn readiness(_: &Kernel, _tid: Pid, _: &Notifier) -> Readiness {
    Readiness::default()
}
/// When a timerfd expires next, strictly after now or not yet seen by `expire`. It must be cheap.
pub(crate) fn deadline(_: &Kernel) -> Option<Nanos> {
    None
}
pub(crate) fn expire(_: &mut Kernel) {}
