//! A mapping of a host's file that survives the truncation of that file.
//!
//! `cp new old` truncates `old`, and Linux then answers a read of its mapping with `SIGBUS`. The
//! simulator reads zeros instead, and lives to report the change. Copies would avoid the problem,
//! but most of an executable is debug information that no run needs.

#![expect(clippy::disallowed_types, reason = "all threads share a signal handler")]

use std::ffi::c_void;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use memmap2::{Mmap, UncheckedAdvice};
use nix::libc;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};

use super::program::Contents;

/// The addresses of all mapped files.
static MAPPINGS: Mutex<Vec<Range<usize>>> = Mutex::new(Vec::new());

/// The handler that ours has replaced.
static PREVIOUS_HANDLER: OnceLock<nix::Result<SigAction>> = OnceLock::new();

fn mappings() -> MutexGuard<'static, Vec<Range<usize>>> {
    MAPPINGS.lock().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Debug)]
pub(super) struct MappedFile(Mmap);

impl MappedFile {
    pub(super) fn open(path: &str) -> io::Result<Self> {
        PREVIOUS_HANDLER.get_or_init(|| {
            let handler = SigHandler::SigAction(on_bus_error);
            let action = SigAction::new(handler, SaFlags::SA_ONSTACK, SigSet::empty());
            // SAFETY: the handler takes one lock, under which no thread reads a mapped file.
            unsafe { sigaction(Signal::SIGBUS, &action) }
        });

        // SAFETY: the handler keeps the range readable. Nothing can keep another process from
        // overwriting the bytes, but `HostView::check` notices that, and the run is discarded.
        let mapping = unsafe { Mmap::map(&File::open(path)?)? };
        let start = mapping.as_ptr().addr();
        mappings().push(start..start + mapping.len());
        Ok(Self(mapping))
    }
}

impl AsRef<[u8]> for MappedFile {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Contents for MappedFile {
    fn release(&self) {
        // SAFETY: Linux reads the pages of this read-only file mapping again, so nothing is lost.
        unsafe { self.0.unchecked_advise(UncheckedAdvice::DontNeed).ok() };
    }
}

impl Drop for MappedFile {
    fn drop(&mut self) {
        mappings().retain(|range| range.start != self.0.as_ptr().addr());
    }
}

/// The faulting instruction is retried afterwards: with zeros, or with the previous handler.
extern "C" fn on_bus_error(_: i32, info: *mut libc::siginfo_t, _: *mut c_void) {
    // SAFETY: Linux passes a valid pointer to a handler with `SA_SIGINFO`.
    let address = unsafe { (*info).si_addr() }.addr();
    if let Some(range) = mappings().iter().find(|range| range.contains(&address)) {
        let start = range.start as *mut c_void;
        let flags = libc::MAP_FIXED | libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
        // SAFETY: a `MappedFile` owns the range, and cannot be dropped while the list is locked.
        if unsafe { libc::mmap(start, range.len(), libc::PROT_READ, flags, -1, 0) } == start {
            return;
        }
    }
    if let Some(Ok(previous)) = PREVIOUS_HANDLER.get() {
        // SAFETY: this action has been installed before.
        unsafe { sigaction(Signal::SIGBUS, previous).ok() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncated_file_reads_as_zeros() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "code").unwrap();
        let mapped = MappedFile::open(file.path().to_str().unwrap()).unwrap();
        file.as_file().set_len(0).unwrap();
        assert_eq!(mapped.as_ref(), [0; 4]);
    }
}
