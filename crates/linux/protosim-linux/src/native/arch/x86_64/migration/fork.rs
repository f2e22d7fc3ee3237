//! Lets a worker use `std::process::Command`, which calls `fork` where `posix_spawn` is not enough.
//!
//! A worker can move from its owner thread into stubs, which all map its *region* of memory.
//!
//! A worker's stack is shared memory, so a parent and its child would overwrite each other's
//! frames. For that reason, children do not inherit it. This module wraps the executable's calls of
//! `fork`, and gives the child a private copy at the same address. `pthread_atfork` cannot do that,
//! because the child needs its stack before any handler runs.
//!
//! The heap stays shared. The child of a `Command` only reads it, and the parent waits for the
//! `exec`.

use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use memmap2::MmapMut;
use nix::libc::{self, MREMAP_FIXED, MREMAP_MAYMOVE, PROT_READ, PROT_WRITE, c_void, pid_t};

use super::arena::Region;
use super::{Unavailable, builtins, context, return_to_owner};

type Fork = unsafe extern "C" fn() -> pid_t;

static LIBC_FORK: OnceLock<Fork> = OnceLock::new();

/// Points the global offset table's entry for `fork` to the wrapper.
///
/// # Safety
///
/// `relro` must be the executable's mapping that the loader has relocated and then made read-only.
pub(super) unsafe fn install_wrapper(relro: &Range<u64>) -> Result<(), Unavailable> {
    // `libc::fork` would be loaded from the very entry that changes below.
    // SAFETY: the name ends with a null byte, and POSIX gives `fork` this signature.
    let original = unsafe {
        let address = libc::dlsym(libc::RTLD_DEFAULT, c"fork".as_ptr());
        std::mem::transmute::<*mut c_void, Option<Fork>>(address)
    };
    let original = original.ok_or(Unavailable::Layout("libc is linked statically"))?;
    LIBC_FORK.get_or_init(|| original);

    let start = relro.start as *mut c_void;
    let size = (relro.end - relro.start) as usize;
    // SAFETY: the caller vouches for the range, which stays readable.
    if unsafe { libc::mprotect(start, size, PROT_READ | PROT_WRITE) } != 0 {
        return Err(Unavailable::last_os_error("write to the global offset table"));
    }
    // SAFETY: the pages are writable now. Other threads may use either value of the entry.
    let words = unsafe { std::slice::from_raw_parts(start.cast::<AtomicU64>(), size / 8) };
    let mut result = Err(Unavailable::Layout("`fork` is not in the global offset table"));
    for word in words {
        if word.load(Ordering::Relaxed) == original as *const () as u64 {
            word.store(wrapper as *const () as u64, Ordering::Release);
            result = Ok(());
        }
    }
    // SAFETY: this restores the loader's protection.
    unsafe { libc::mprotect(start, size, PROT_READ) };
    result
}

/// # Safety
///
/// As for `fork` in a process with several threads.
unsafe extern "C" fn wrapper() -> pid_t {
    let libc_fork = *LIBC_FORK.wait();
    let Some(region) = Region::current() else {
        // SAFETY: the caller has asked for exactly this.
        return unsafe { libc_fork() };
    };
    return_to_owner();

    let stack = region.stack();
    let Ok(mut copy) = MmapMut::map_anon((stack.end - stack.start) as usize) else { return -1 };
    let owner_stack = region.worker.resumer_stack_pointer.get();
    // SAFETY: the owner thread waits in `switch`, so its stack is free below that pointer. The copy
    // has the size of the worker's stack.
    unsafe { context::call_on_stack(copy.as_mut_ptr(), fork_with_copy, owner_stack) }
}

/// Forks, and moves `copy` to the address of the worker's stack in the child.
///
/// # Safety
///
/// This must run on another stack than the worker's, which is in use from `stack_pointer` on.
/// `copy` must be a private mapping of the same size.
unsafe extern "C" fn fork_with_copy(copy: *mut u8, stack_pointer: u64) -> pid_t {
    // SAFETY: the caller vouches for both ranges. In the child, nothing is mapped at the target.
    unsafe {
        let stack = Region::containing(stack_pointer).expect("a worker has called").stack();
        let unused = stack_pointer - stack.start;
        builtins::memmove(copy as u64 + unused, stack_pointer, stack.end - stack_pointer);

        let pid = LIBC_FORK.wait()();
        if pid == 0 {
            let size = (stack.end - stack.start) as usize;
            let target = stack.start as *mut c_void;
            let flags = MREMAP_MAYMOVE | MREMAP_FIXED;
            if libc::mremap(copy.cast(), size, size, flags, target) != target {
                libc::abort();
            }
        }
        pid
    }
}
