//! In-process system calls: the simulated kernel runs inside the process whose guest has called it.
//!
//! A system call otherwise costs two context switches, with cold caches after each. Read the design
//! page, `docs/internals/in-process.md`, before you change anything here.
//!
//! - A *worker* is a coroutine that runs simulations. Its stack and heap are in the [`arena`],
//!   which its stubs map too. It *parks* where it would wait for a stub's reply.
//! - Its *owner thread* is the ordinary thread that has called [`migrating`].
//! - Its *hosting process* is the stub in which it currently runs.
//! - Its *resumer* is whichever of these two has resumed it last.
//! - A *resume token* is the right to resume a parked worker once. See [`handover`].
//!
//! A stub has a copy of the simulator's [`text`], but no libc, no static variables and no
//! thread-local ones. Any use of these is a fault, after which the worker repeats the instruction
//! on its owner thread. So the rest of the simulator need not know where it runs.
//!
//! Of the other submodules, `context` switches stacks, `heap` allocates in the arena, `builtins`
//! replaces `memcpy` and its relatives, and `fork` lets a worker start programs on the host.

mod arena;
mod builtins;
mod context;
mod fork;
mod handover;
mod heap;
mod text;

use std::cell::{Cell, UnsafeCell};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{self, AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use nix::libc;
use nix::unistd::Pid;
use protosim_kernel::platform::Registers;
use tracing::debug;

use self::arena::{Arena, Region};
pub(in crate::native) use self::arena::{admit, evict, mailbox_file, offset};
use self::handover::{Destination, Handover, Lost, Owner};
pub use self::heap::Allocator;
pub(crate) use self::heap::allocated_bytes;
use crate::native::key::Key;
use crate::native::mailbox::{Mailbox, SIGNAL_STACK_SIZE, Semaphore, TOKEN_TAG, TOKEN_TAG_SHIFT};
use crate::native::stub::{exit_reason, futex_wait, futex_wake};

/// The stack that a worker needs to return from a fault, besides its vector registers.
const FAULT_STACK_SIZE: u64 = 4096;

/// Why workers stay on their owner threads.
#[derive(Debug, thiserror::Error)]
enum Unavailable {
    #[error("the global allocator is not protosim_linux::Allocator")]
    OtherAllocator,
    #[error("the CPU, Linux or the container offers no memory protection keys: {0}")]
    NoProtectionKeys(io::Error),
    #[error("the CPU lacks AVX")]
    NoAvx,
    #[error("`ulimit -f` limits the size of files")]
    FileSizeLimit,
    #[error("cannot {0}: {1}")]
    Refused(&'static str, io::Error),
    #[error("cannot read the memory map: {0}")]
    MemoryMap(#[from] procfs_core::ProcError),
    #[error("unsuitable memory layout: {0}")]
    Layout(&'static str),
    #[error("all regions of the arena are in use")]
    TooManyWorkers,
}

impl Unavailable {
    /// The error of the libc call that has just failed.
    fn last_os_error(action: &'static str) -> Self {
        Self::Refused(action, io::Error::last_os_error())
    }
}

/// The state of a worker, in its region of the arena. It starts as zeros.
///
/// Only the worker and its resumer use the cells, and these two never run at the same time.
#[repr(C)]
struct Worker {
    handover: Handover,
    has_ended: AtomicBool,
    /// Set before a stack overflow ends the hosting process, so that the owner can name the cause.
    has_overflowed: AtomicBool,
    /// The host's time in nanoseconds. The owner thread updates it, because a stub has no clock.
    time: AtomicU64,
    /// The worker's stack pointer while it is parked.
    stack_pointer: Cell<u64>,
    /// The resumer's stack pointer while the worker runs.
    resumer_stack_pointer: Cell<u64>,
    /// The bytes in use on the stack of the hosting process. Zero on the owner thread.
    stub_frames_size: Cell<u64>,
    /// The end of that stack, or [`ON_OWNER_THREAD`].
    stub_stack_end: Cell<u64>,
    /// The stub for which the worker has parked. Null if it returns to its owner thread.
    next_mailbox: Cell<*const Mailbox>,
    /// The token, process and request that belong to `next_mailbox`.
    next: Cell<Destination>,
    /// Makes each resume token differ from the previous ones.
    sequence: Cell<u32>,
    /// The sum of the sizes of all of the worker's allocations.
    allocated_bytes: Cell<u64>,
    /// A copy of the hosting process's frames. They are on its signal stack, so the signal frame of
    /// a fault overwrites them.
    stub_frames: UnsafeCell<[u8; SIGNAL_STACK_SIZE]>,
}

const ON_OWNER_THREAD: u64 = 0;

impl Worker {
    /// The worker on whose stack the caller runs.
    fn current() -> &'static Self {
        &Region::current().expect("the caller is a worker").worker
    }

    /// Runs the worker until it parks, and hands it over. Returns the futex to wake, if any.
    ///
    /// # Safety
    ///
    /// The worker must be new, or the caller must have claimed its resume token. A stub must pass
    /// the end of its current stack, of which it uses less than [`SIGNAL_STACK_SIZE`] bytes.
    unsafe fn resume(&self, stub_stack_end: u64) -> Option<&Semaphore> {
        self.stub_stack_end.set(stub_stack_end);
        // SAFETY: the worker is parked, and the caller alone has the right to resume it.
        unsafe { context::switch(self.resumer_stack_pointer.as_ptr(), self.stack_pointer.get()) };

        // The worker could not publish its token itself, because it was still using its stack.
        // SAFETY: the pointer is null or from `post`, whose caller keeps the mailbox while it waits
        // for the reply to this request.
        match unsafe { self.next_mailbox.get().as_ref() } {
            Some(mailbox) => self.handover.release_to_stub(self.next.get(), &mailbox.to_stub),
            None => self.handover.release_to_owner(),
        }
    }

    fn update_time(&self) {
        self.time.fetch_max(crate::native::counter::host_time().as_nanos() as u64, Relaxed);
    }

    /// Ends the command after the hosting process has died. The worker may hold any lock, so this
    /// neither unwinds nor uses `std`.
    fn abandon(&self) -> ! {
        const NO_VERDICT: i32 = 20;
        let message = if self.has_overflowed.load(Relaxed) {
            "error: a worker of the simulator has overflowed its stack\n"
        } else {
            "error: the host has killed a process of the simulator, perhaps for lack of memory\n"
        };
        // SAFETY: the pointer and the length belong to one string.
        unsafe {
            libc::write(libc::STDERR_FILENO, message.as_ptr().cast(), message.len());
            libc::_exit(NO_VERDICT)
        }
    }
}

impl Owner for Worker {
    fn sleep(&self, semaphore: &Semaphore) -> bool {
        let was_woken = futex_wait(semaphore);
        self.update_time();
        was_woken
    }

    fn has_died(&self, pid: i32) -> bool {
        exit_reason(Pid::from_raw(pid)).is_some()
    }
}

/// Suspends the calling worker for a stub, or else for its owner thread. It may return in another
/// process.
fn park(mailbox: Option<&Mailbox>) {
    let worker = Worker::current();
    worker.next_mailbox.set(mailbox.map_or(std::ptr::null(), std::ptr::from_ref));
    // SAFETY: the worker is running, so its resumer waits in `resume`.
    unsafe { context::switch(worker.stack_pointer.as_ptr(), worker.resumer_stack_pointer.get()) };

    // Nothing may fault until this backup is complete.
    let frames = worker.resumer_stack_pointer.get();
    let size = worker.stub_stack_end.get().saturating_sub(frames);
    worker.stub_frames_size.set(size);
    // SAFETY: the new resumer's stack is mapped here, and the contract of `resume` limits its size.
    unsafe { builtins::memmove(worker.stub_frames.get() as u64, frames, size) };
}

fn return_to_owner() {
    park(None);
}

/// The entry point that a stub calls after each reply. Returns the futex to wake, if any.
///
/// The token comes from the mailbox, which the guest can overwrite. A wrong one claims nothing.
///
/// # Safety
///
/// The arena must be mapped and accessible, and `stack_end` must be the end of the signal stack.
unsafe extern "C" fn on_reply(token: u64, stack_end: u64) -> Option<&'static Semaphore> {
    // A wild write can move the stack of a direct call, and its backup would then overflow.
    let stack_size = stack_end.wrapping_sub(context::stack_pointer());
    if stack_size >= SIGNAL_STACK_SIZE as u64 / 2 {
        return None;
    }

    // SAFETY: the caller has mapped the arena.
    let worker = &unsafe { Region::get(token as u8) }.worker;
    if !worker.handover.claim(token) {
        return None;
    }
    // SAFETY: the token is claimed, and the size of the stack is checked.
    unsafe { worker.resume(stack_end) }
}

/// The entry point to which a stub's signal handler jumps when the worker has faulted.
///
/// # Safety
///
/// The registers, and the XSAVE area of `size` bytes at `vectors`, must be those of that fault.
unsafe extern "C" fn on_fault(registers: &[u64; 18], vectors: u64, size: u64) -> ! {
    let stack_pointer = registers[Registers::SP];
    // SAFETY: it points into the worker's stack or its guard, which are mapped.
    let Some(region) = (unsafe { Region::containing(stack_pointer) }) else { context::crash() };
    if stack_pointer < region.stack().start + size + FAULT_STACK_SIZE {
        // The owner thread reports this once it notices that the process has died.
        region.worker.has_overflowed.store(true, Relaxed);
        context::crash();
    }
    // SAFETY: the caller vouches for the registers, and the stack has room for them.
    unsafe { context::retry_on_owner_thread(registers, vectors, size) }
}

/// Repairs the hosting process after a fault, and leaves it.
///
/// # Safety
///
/// The caller must be back on the worker's stack, and must no longer need the signal frame.
unsafe extern "C" fn leave_after_fault() {
    let worker = Worker::current();
    let frames = worker.resumer_stack_pointer.get();
    // SAFETY: `park` has saved these bytes from this address, and the handler never returns.
    unsafe {
        builtins::memmove(frames, worker.stub_frames.get() as u64, worker.stub_frames_size.get());
    }
    return_to_owner();
}

/// See [`crate::enable_migration`].
pub(crate) fn enable() {
    match Arena::create() {
        Ok(arena) => heap::allocate_from(arena.common_region()),
        Err(reason) => debug!(%reason, "in-process system calls are disabled"),
    }
}

/// See [`crate::migrating`].
pub(crate) fn migrating(work: impl FnOnce()) {
    if is_migrating() {
        return work();
    }
    let Some(region) = new_region() else { return work() };
    let worker = &region.worker;

    let mut work = Some(work);
    let mut result = None;
    let mut body = || {
        // A panic cannot unwind beyond the worker's stack.
        let outcome = work.take().map(|work| catch_unwind(AssertUnwindSafe(work)));
        // Only the owner thread may see the worker end. Otherwise it would go on waiting.
        return_to_owner();
        result = outcome;
        worker.has_ended.store(true, Relaxed);
        return_to_owner();
    };

    let mut body: &mut dyn FnMut() = &mut body;
    // With a random start, no constant that a guest writes by accident is likely to be a token.
    worker.sequence.set(Key::unique().0 as u32);
    // SAFETY: the region is new. `body` outlives the loop, which never resumes its last park.
    worker.stack_pointer.set(unsafe { context::prepare(region.stack().end, &raw mut body) });

    loop {
        worker.update_time();
        // SAFETY: the worker is new, or `reclaim` has claimed its token.
        if let Some(semaphore) = unsafe { worker.resume(ON_OWNER_THREAD) } {
            futex_wake(semaphore);
        }
        if worker.has_ended.load(Relaxed) {
            break;
        }
        if let Err(Lost) = worker.handover.reclaim(worker) {
            worker.abandon();
        }
    }

    if let Some(Err(panic)) = result {
        resume_unwind(panic);
    }
}

/// The memory for a new worker. Logs the reason if there is none.
fn new_region() -> Option<&'static Region> {
    let Some(arena) = Arena::get() else {
        debug!("a worker stays on its thread: in-process system calls are not enabled");
        return None;
    };

    if let Err(reason) = arena.text() {
        debug!(%reason, "a worker stays on its thread");
        return None;
    }

    match arena.new_region() {
        Ok(region) => {
            debug!(region = region.index(), "a worker handles system calls in-process");
            Some(region)
        }
        Err(reason) => {
            debug!(%reason, "a worker stays on its thread");
            None
        }
    }
}

/// Whether the caller is a worker.
pub(crate) fn is_migrating() -> bool {
    Region::current().is_some()
}

/// The host's time, without a fault. `None` if the caller is not a worker.
pub(crate) fn time() -> Option<Duration> {
    let worker = &Region::current()?.worker;
    if worker.stub_stack_end.get() == ON_OWNER_THREAD {
        worker.update_time();
    }
    Some(Duration::from_nanos(worker.time.load(Relaxed)))
}

/// Posts a request to a stub that has [admitted](admit) the calling worker. Returns inside that
/// stub once it has replied, or on the owner thread if the reply is late.
pub(crate) fn post(mailbox: &Mailbox, ticket: u32, pid: Pid) {
    let region = Region::current().expect("a stub stays with its worker");
    // A stub has a stack guard only for the worker that has allocated its mailbox.
    assert!(region.contains(std::ptr::from_ref(mailbox) as u64), "a stub stays with its worker");

    let worker = &region.worker;
    worker.sequence.update(|sequence| sequence.wrapping_add(1));
    let token = TOKEN_TAG << TOKEN_TAG_SHIFT
        | u64::from(worker.sequence.get()) << u8::BITS
        | u64::from(region.index());
    mailbox.resume_token.set(token);
    worker.next.set(Destination { token, pid: pid.as_raw(), ticket });
    park(Some(mailbox));
}
