//! Moves a thread of the simulator into the process whose guest has just stopped.
//!
//! A call of a guest otherwise costs two switches of the host's scheduler, with cold caches after
//! each. So a worker is a coroutine, whose stack and heap are in an [`arena`] that all stubs map. It
//! *parks* where it would wait for a reply, and the stub that replies *carries* it from there on.
//! The idea is that of Ford and Lepreau, "Evolving Mach 3.0 to a Migrating Thread Model", 1994.
//!
//! A stub also has a copy of the simulator's [`text`], but no libc, no static variables and no
//! thread-local ones. Any use of these is a fault, which sends the worker *home* to its own thread
//! to repeat that instruction. So the rest of the simulator need not know where it runs.
//!
//! A protection key keeps guests away from all this memory. Without one, workers stay at home.

mod arena;
mod context;
mod heap;
mod text;

use std::cell::{Cell, UnsafeCell};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::Ordering::{AcqRel, Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU64};
use std::time::Duration;

use nix::libc;
use nix::unistd::Pid;

use self::arena::{Arena, Region};
pub(in crate::native) use self::arena::{admit, evict, mailbox_file, offset};
pub use self::heap::Allocator;
pub(crate) use self::heap::enable;
use crate::native::mailbox::{Mailbox, PASS_MARK, SIGNAL_STACK_SIZE, Semaphore};
use crate::native::stub::{end_of, futex};

/// The pass of a worker that wants to go home.
const HOME: u64 = 1;

/// The state of a migrating worker. It begins as zeros. Its cells belong to whoever carries it.
#[repr(C)]
struct Worker {
    /// Whoever replaces this pass by zero carries the worker.
    parked: AtomicU64,
    home: Semaphore,
    has_ended: AtomicBool,
    /// The process that got the last pass.
    holder: AtomicI32,
    /// The host's time in nanoseconds, which a stub cannot read.
    time: AtomicU64,
    /// The stack pointers of the worker and of its carrier, while the other one runs.
    own_stack: Cell<u64>,
    carrier_stack: Cell<u64>,
    /// The end of a stub's stack. Zero at home.
    carrier_end: Cell<u64>,
    next: Cell<Destination>,
    trips: Cell<u32>,
    /// The frame of a fault overwrites the stub's stack, so this is a copy.
    backup: UnsafeCell<[u8; SIGNAL_STACK_SIZE]>,
}

/// Who gets a worker next.
#[derive(Clone, Copy)]
struct Destination {
    pass: u64,
    pid: i32,
    semaphore: *const Semaphore,
    ticket: u32,
}

impl Worker {
    /// Runs the worker until it parks, and passes it on. Returns the semaphore that needs a wakeup.
    ///
    /// # Safety
    ///
    /// The caller must have taken its pass.
    unsafe fn carry(&self, stack_end: u64) -> Option<&Semaphore> {
        self.carrier_end.set(stack_end);
        // SAFETY: the worker is parked, and nobody else resumes it.
        unsafe { context::switch(self.carrier_stack.as_ptr(), self.own_stack.get()) };
        let Destination { pass, pid, semaphore, ticket } = self.next.get();
        // SAFETY: the worker borrows the mailbox until this post has been answered.
        let semaphore = unsafe { &*semaphore };
        self.parked.store(pass, Release);
        self.holder.store(pid, Relaxed);
        if semaphore.post(ticket) { Some(semaphore) } else { None }
    }

    /// Only the worker itself calls this. It returns in another place.
    fn park(&self, next: Destination) {
        self.next.set(next);
        // SAFETY: the carrier waits in `carry`. If the next one is a stub, its stack is mapped.
        unsafe {
            context::switch(self.own_stack.as_ptr(), self.carrier_stack.get());
            context::copy(self.backup.get() as u64, self.carrier_stack.get(), self.backup_size());
        }
    }

    fn backup_size(&self) -> u64 {
        self.carrier_end.get().saturating_sub(self.carrier_stack.get())
    }

    fn go_home(&self) {
        self.park(Destination { pass: HOME, pid: 0, semaphore: &raw const self.home, ticket: 0 });
    }

    /// Waits until the worker comes home, or fetches it if a reply is late. It then goes on waiting
    /// by itself, with its watchdog.
    fn take_back(&self) {
        let mut was_lost = false;
        loop {
            let earlier = self.parked.load(Relaxed);
            let is_late = self.home.try_wait().is_none()
                && !futex(&self.home, libc::FUTEX_WAIT, Semaphore::WAITING);
            self.read_clock();
            let pass = self.parked.load(Acquire);
            if (pass == HOME || is_late && pass == earlier) && self.take(pass) {
                return self.home.reset();
            }
            let holder = self.holder.load(Relaxed);
            let is_lost =
                is_late && pass == 0 && holder > 0 && end_of(Pid::from_raw(holder)).is_some();
            if std::mem::replace(&mut was_lost, is_lost) && is_lost {
                abandon();
            }
        }
    }

    fn take(&self, pass: u64) -> bool {
        pass != 0 && self.parked.compare_exchange(pass, 0, AcqRel, Relaxed).is_ok()
    }

    fn read_clock(&self) {
        self.time.fetch_max(crate::native::counter::host_time().as_nanos() as u64, Relaxed);
    }
}

/// Ends the command without a verdict. A lost worker may hold any lock.
fn abandon() -> ! {
    const UNKNOWN: i32 = 20;
    let text =
        "error: the host has killed a process of the simulator, perhaps for lack of memory\n";
    // SAFETY: the pointer is valid for this length.
    unsafe {
        libc::write(libc::STDERR_FILENO, text.as_ptr().cast(), text.len());
        libc::_exit(UNKNOWN)
    }
}

/// A stub calls this after its reply. The guest could have forged the pass, but not guessed one.
extern "C" fn on_reply(pass: u64, stack_end: u64) -> Option<&'static Semaphore> {
    let worker = &Region::get(pass as u8).worker;
    // A guest can move the stack of a direct call, and the backup would then overflow.
    let fits = stack_end.wrapping_sub(context::stack_pointer()) < SIGNAL_STACK_SIZE as u64 / 2;
    // SAFETY: the pass is taken.
    if fits && worker.take(pass) { unsafe { worker.carry(stack_end) } } else { None }
}

/// Runs on the stack of a worker that has had a fault in a stub.
extern "C" fn after_fault() {
    let worker = &Region::current().expect("only workers migrate").worker;
    // SAFETY: the handler of the fault never returns, and these frames were there before it.
    unsafe {
        context::copy(worker.carrier_stack.get(), worker.backup.get() as u64, worker.backup_size());
    }
    worker.go_home();
}

pub(crate) fn migrating(work: impl FnOnce()) {
    let Some(region) = Arena::get().and_then(Arena::new_region) else { return work() };
    let (worker, mut work, mut result) = (&region.worker, Some(work), None);
    let mut body = || {
        let outcome = work.take().map(|work| catch_unwind(AssertUnwindSafe(work)));
        worker.go_home();
        result = outcome;
        worker.has_ended.store(true, Relaxed);
        worker.go_home();
    };
    let mut body: &mut dyn FnMut() = &mut body;
    worker.trips.set(crate::native::key::Key::unique().0 as u32);
    // SAFETY: the stack is unused, and `body` outlives the loop. It parks for ever at its end.
    worker.own_stack.set(unsafe { context::prepare(region.stack_end(), &raw mut body) });
    loop {
        // SAFETY: the worker is new, or has been taken back.
        if let Some(semaphore) = unsafe { worker.carry(0) } {
            futex(semaphore, libc::FUTEX_WAKE, 1);
        }
        if worker.has_ended.load(Relaxed) {
            break;
        }
        worker.take_back();
    }
    if let Some(Err(panic)) = result {
        resume_unwind(panic);
    }
}

pub(crate) fn is_migrating() -> bool {
    Region::current().is_some()
}

/// The host's time, unless the caller can read it by itself.
pub(crate) fn time() -> Option<Duration> {
    let worker = &Region::current()?.worker;
    if worker.carrier_end.get() == 0 {
        worker.read_clock();
    }
    Some(Duration::from_nanos(worker.time.load(Relaxed)))
}

/// Posts a ticket to a stub that has [admitted](admit) the caller. Returns with its reply, or at
/// home if that is late.
pub(crate) fn post(mailbox: &Mailbox, ticket: u32, pid: Pid) {
    let region = Region::current().expect("a stub stays with its worker");
    let worker = &region.worker;
    worker.trips.update(|trips| trips.wrapping_add(1));
    let pass = PASS_MARK << 40 | u64::from(worker.trips.get()) << 8 | u64::from(region.index());
    mailbox.pass.set(pass);
    worker.park(Destination {
        pass,
        pid: pid.as_raw(),
        semaphore: &raw const mailbox.to_stub,
        ticket,
    });
}
