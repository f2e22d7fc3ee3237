//! The functions of the real operating system, behind those that this crate defines.

use std::ffi::{CStr, c_int, c_long, c_void};
use std::ptr;
use std::sync::atomic::{AtomicPtr, AtomicU32, Ordering};

use libc::{pthread_t, timespec};

/// A function of libc, found by its name at the first call.
pub(super) struct Function {
    name: &'static CStr,
    place: AtomicPtr<c_void>,
}

impl Function {
    pub(super) const fn new(name: &'static CStr) -> Self {
        Self { name, place: AtomicPtr::new(ptr::null_mut()) }
    }

    /// The address of the next definition after the one in this program.
    pub(super) fn get(&self) -> *mut c_void {
        let known = self.place.load(Ordering::Relaxed);
        if !known.is_null() {
            return known;
        }
        // SAFETY: the name ends with a zero.
        let found = unsafe { libc::dlsym(libc::RTLD_NEXT, self.name.as_ptr()) };
        assert!(!found.is_null(), "this system has no function {:?}", self.name);
        self.place.store(found, Ordering::Relaxed);
        found
    }
}

type Syscall = unsafe extern "C" fn(c_long, ...) -> c_long;

/// The real `syscall`.
pub(super) fn syscall() -> Syscall {
    static SYSCALL: Function = Function::new(c"syscall");
    // SAFETY: this is the type of `syscall`.
    unsafe { std::mem::transmute::<*mut c_void, Syscall>(SYSCALL.get()) }
}

/// Waits until a thread has ended, and frees its stack.
pub(crate) fn join(thread: pthread_t) {
    static JOIN: Function = Function::new(c"pthread_join");
    type Join = unsafe extern "C" fn(pthread_t, *mut *mut c_void) -> c_int;
    // SAFETY: this is the type of `pthread_join`, and each thread is joined once.
    unsafe { std::mem::transmute::<*mut c_void, Join>(JOIN.get())(thread, ptr::null_mut()) };
}

/// Ends this thread without its destructors.
pub(crate) fn end_thread() -> ! {
    loop {
        // SAFETY: the kernel wakes the thread that joins this one.
        unsafe { syscall()(libc::SYS_exit, 0) };
    }
}

const WAIT: c_int = libc::FUTEX_WAIT | libc::FUTEX_PRIVATE_FLAG;
const WAKE: c_int = libc::FUTEX_WAKE | libc::FUTEX_PRIVATE_FLAG;

/// Waits until the word changes, or for a short time.
pub(crate) fn futex_wait(word: &AtomicU32, value: u32, timeout: Option<timespec>) {
    let timeout = timeout.as_ref().map_or(ptr::null(), ptr::from_ref);
    // SAFETY: the word and the time live until the call returns.
    unsafe { syscall()(libc::SYS_futex, word.as_ptr(), WAIT, value, timeout) };
}

/// Wakes all threads that wait for the word.
pub(crate) fn futex_wake(word: &AtomicU32) {
    // SAFETY: the word lives until the call returns.
    unsafe { syscall()(libc::SYS_futex, word.as_ptr(), WAKE, c_int::MAX) };
}

/// Whether the address belongs to a `static` variable of the program.
pub(crate) fn is_static(address: usize) -> bool {
    unsafe extern "C" {
        // The linker defines both.
        static __data_start: u8;
        static _end: u8;
    }
    let (start, end) = (&raw const __data_start, &raw const _end);
    (start.addr()..end.addr()).contains(&address)
}

/// Waits for a real wake-up at an address, for a millisecond at most. Returns whether the word has
/// changed.
pub(crate) fn futex_wait_slice(address: usize) -> bool {
    let word = ptr::with_exposed_provenance_mut::<u32>(address);
    // SAFETY: the caller's thread waits at this address, so the word is alive.
    let word = unsafe { AtomicU32::from_ptr(word) };
    let before = word.load(Ordering::Relaxed);
    futex_wait(word, before, Some(timespec { tv_sec: 0, tv_nsec: 1_000_000 }));
    word.load(Ordering::Relaxed) != before
}
