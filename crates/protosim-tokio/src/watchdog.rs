//! Reports code that never ends its step, such as a loop without an `await`.
//!
//! Such code cannot be unwound, so the watchdog ends the whole process. It measures CPU time, which
//! does not depend on the load of the real machine.

#![expect(clippy::disallowed_methods, reason = "the watchdog is outside of all simulations")]

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::ffi::{c_int, c_void};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI32, AtomicU16, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{ptr, thread};

use libc::{clockid_t, pid_t, pthread_t, timespec};
use protosim_engine::engine::{NodeIndex, Seed};
use protosim_engine::run::FindingKind;
use protosim_engine::run::watchdog::{limit, print_failure};

use crate::kernel::panics::caller;
use crate::kernel::with;

/// How long the stuck thread may take to name its place, in tenths of a second.
const PLACE_TENTHS: u32 = 600;

/// Which code of a run is running.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// How often the simulator has entered a machine.
    steps: AtomicU64,
    /// The number of that machine, and the number of servers.
    machine: AtomicU16,
    /// The thread that runs its code, or 0 between steps.
    thread: AtomicI32,
}

thread_local! {
    /// The progress of the run on this thread.
    static PROGRESS: RefCell<Arc<Progress>> = RefCell::default();
    static THREAD: OnceCell<pid_t> = const { OnceCell::new() };
}

impl Progress {
    pub(crate) fn of_this_thread() -> Arc<Self> {
        PROGRESS.with_borrow(Arc::clone)
    }

    /// Makes this the progress of the run on this thread.
    pub(crate) fn attach(self: Arc<Self>) {
        PROGRESS.set(self);
    }

    pub(crate) fn enter(&self, me: u8, servers: u8) {
        self.steps.store(self.steps.load(Relaxed) + 1, Relaxed);
        self.machine.store(u16::from_le_bytes([me, servers]), Relaxed);
        self.continue_here();
    }

    /// This thread has the turn of its machine.
    pub(crate) fn continue_here(&self) {
        // SAFETY: it always returns the number.
        let thread = THREAD.with(|thread| *thread.get_or_init(|| unsafe { libc::gettid() }));
        self.thread.store(thread, Relaxed);
    }

    pub(crate) fn leave(&self) {
        self.thread.store(0, Relaxed);
    }
}

/// Waits for the end of `run`, the thread of a run, unless one of its steps never ends.
pub(crate) fn join(run: pthread_t, progress: &Progress, seed: u64) {
    // The first and the last CPU time of each thread in this step.
    let (mut step, mut times) = (0, BTreeMap::new());
    while !ends_within_a_second(run) {
        let (now, thread) = (progress.steps.load(Relaxed), progress.thread.load(Relaxed));
        if std::mem::replace(&mut step, now) != now {
            times.clear();
        }
        // Linux derives the clock of a thread from its number.
        let Some(time) = read_clock(!thread << 3 | 6).filter(|_| thread != 0) else { continue };
        times.entry(thread).or_insert((time, time)).1 = time;
        let used: Duration = times.values().map(|(first, last)| last.saturating_sub(*first)).sum();
        if used > Duration::from_secs(limit()) {
            report(progress, thread, seed, used);
        }
    }
}

fn ends_within_a_second(run: pthread_t) -> bool {
    unsafe extern "C" {
        fn pthread_timedjoin_np(_: pthread_t, _: *mut *mut c_void, _: *const timespec) -> c_int;
    }
    let now = read_clock(libc::CLOCK_REALTIME).unwrap_or_default();
    let tv_sec = now.as_secs().cast_signed() + 1;
    let until = timespec { tv_sec, tv_nsec: now.subsec_nanos().into() };
    // SAFETY: the thread has not been joined, and the time lives until the call returns.
    unsafe { pthread_timedjoin_np(run, ptr::null_mut(), &raw const until) != libc::ETIMEDOUT }
}

fn read_clock(clock: clockid_t) -> Option<Duration> {
    let mut time = timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the time lives until the call returns.
    let is_known = unsafe { libc::clock_gettime(clock, &raw mut time) } == 0;
    is_known.then(|| Duration::from_nanos(crate::sys::clock::from_timespec(time)))
}

fn report(progress: &Progress, thread: pid_t, seed: u64, used: Duration) -> ! {
    let [me, servers] = progress.machine.load(Relaxed).to_le_bytes();
    let machine = protosim_engine::format::node(NodeIndex::new(me), servers);
    let (place, seconds) = (place_of(thread), used.as_secs());
    let what =
        format!("{machine} has computed for {seconds} s without waiting for anything{place}");
    print_failure(Seed::new(seed), "busy loop", &what);
    // SAFETY: it ends the process, without destructors that the stuck thread could block.
    unsafe { libc::_exit(FindingKind::Panic.exit_code().into()) }
}

/// Interrupts a thread, and lets it name the code under test that it runs.
fn place_of(thread: pid_t) -> &'static str {
    static PLACE: OnceLock<String> = OnceLock::new();
    extern "C" fn name_place(_: c_int) {
        // A backtrace reads real files, so the thread leaves its machine.
        PLACE.get_or_init(|| with(|_| caller()).unwrap_or_else(caller).unwrap_or_default());
    }
    // SAFETY: the handler allocates, so it hangs if the thread was in the allocator. Then the
    // report has no place. The process ends in both cases.
    unsafe {
        libc::signal(libc::SIGURG, name_place as extern "C" fn(c_int) as libc::sighandler_t);
        libc::syscall(libc::SYS_tgkill, libc::getpid(), thread, libc::SIGURG);
    }
    let place = (0..PLACE_TENTHS).find_map(|_| {
        thread::sleep(Duration::from_millis(100));
        PLACE.get()
    });
    place.map_or("", String::as_str)
}
