//! The end of a process.

use std::ffi::{c_int, c_void};
use std::panic::resume_unwind;
use std::ptr;
use std::sync::atomic::{AtomicPtr, Ordering};

use super::call_real;
use crate::kernel::{is_inside, with};

/// A server ends as if its `main` had returned, and starts again.
///
/// Its tasks still run until the end of the step, but have no effect.
#[unsafe(no_mangle)]
extern "C-unwind" fn exit(code: c_int) -> ! {
    if !is_inside() || std::thread::panicking() {
        call_real!(exit: fn(code => c_int) -> !)
    }
    forget_exiting_thread();
    end_server(&format!("exit code {code}\n"))
}

/// std waits here if another thread of the program exits at this moment: a thread of another run.
#[unsafe(no_mangle)]
extern "C-unwind" fn pause() -> c_int {
    if !is_inside() || std::thread::panicking() {
        return call_real!(pause: fn() -> c_int);
    }
    end_server("exit code unknown\n")
}

fn end_server(log: &str) -> ! {
    let is_server = with(|kernel| {
        kernel.log.extend_from_slice(log.as_bytes());
        kernel.flush();
        kernel.process_end = Some("the program calls `exit`".to_owned());
        kernel.is_dead = true;
        kernel.me < kernel.servers
    });
    assert!(is_server == Some(true), "a client must not call `exit`");
    // The panic hook does not see it.
    resume_unwind(Box::new("the program calls `exit`"))
}

/// Failed assertions of libraries abort. That is a finding.
#[unsafe(no_mangle)]
extern "C-unwind" fn abort() -> ! {
    if is_inside() && !std::thread::panicking() {
        panic!("the program aborts");
    }
    call_real!(abort: fn() -> !)
}

/// Makes std forget that this thread exits.
///
/// `std::process::exit` lets only one thread of a process do that, and remembers it by the address
/// of `errno`. The next exit would wait for ever, also at the end of the real program.
fn forget_exiting_thread() {
    /// The place where std remembers the thread, after the first search.
    static PLACE: AtomicPtr<AtomicPtr<c_int>> = AtomicPtr::new(ptr::null_mut());
    // SAFETY: it always returns the address.
    let thread = unsafe { libc::__errno_location() };
    let mut search = Search { thread, found: ptr::null_mut() };
    let forget = |place: *mut AtomicPtr<c_int>| {
        // SAFETY: the place is a static of std, or nothing.
        let place = unsafe { place.as_ref() };
        let forgotten = place.map(|place| {
            let (before, after) = (Ordering::AcqRel, Ordering::Relaxed);
            place.compare_exchange(thread, ptr::null_mut(), before, after)
        });
        matches!(forgotten, Some(Ok(_)))
    };
    if forget(PLACE.load(Ordering::Relaxed)) {
        return;
    }
    // SAFETY: the callback has this type, and `search` lives until the call returns.
    unsafe { libc::dl_iterate_phdr(Some(search_library), ptr::from_mut(&mut search).cast()) };
    if forget(search.found) {
        PLACE.store(search.found, Ordering::Relaxed);
    }
}

struct Search {
    /// The address of the thread's `errno`.
    thread: *mut c_int,
    found: *mut AtomicPtr<c_int>,
}

/// Searches the variables of the library that contains std.
///
/// # Safety
///
/// `search` must be a [`Search`].
unsafe extern "C" fn search_library(
    library: *mut libc::dl_phdr_info,
    _: usize,
    search: *mut c_void,
) -> c_int {
    // SAFETY: `forget_exiting_thread` passes the search, and libc the library.
    let (library, search) = unsafe { (&*library, &mut *search.cast::<Search>()) };
    // SAFETY: libc describes the segments of the library.
    let segments =
        unsafe { std::slice::from_raw_parts(library.dlpi_phdr, library.dlpi_phnum.into()) };
    let address = |offset: u64| (library.dlpi_addr + offset) as usize;
    let loaded = segments.iter().filter(|segment| segment.p_type == libc::PT_LOAD);
    let std = std::process::exit as fn(i32) -> ! as usize;
    let has_std = loaded.clone().any(|segment| {
        let start = address(segment.p_vaddr);
        (start..start + segment.p_memsz as usize).contains(&std)
    });
    if !has_std {
        return 0;
    }
    for segment in loaded.filter(|segment| segment.p_flags & libc::PF_W != 0) {
        let start = address(segment.p_vaddr).next_multiple_of(size_of::<usize>());
        let end = address(segment.p_vaddr + segment.p_memsz);
        for place in (start..end.saturating_sub(size_of::<usize>() - 1)).step_by(size_of::<usize>())
        {
            let place = ptr::with_exposed_provenance_mut::<AtomicPtr<c_int>>(place);
            // SAFETY: the segment is readable, and a relaxed load cannot tear.
            if unsafe { &*place }.load(Ordering::Relaxed) == search.thread {
                search.found = place;
                return 1;
            }
        }
    }
    0
}
