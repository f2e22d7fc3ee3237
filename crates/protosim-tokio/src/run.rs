//! Runs on fresh threads.
//!
//! std, tokio, rand and other crates keep random state in the thread. A fresh thread gets all of it
//! from the simulated machines.

use std::ffi::c_void;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::{ptr, thread};

use crate::kernel::calls::Shared;
use crate::kernel::{fair_locks, hash_maps, panics, tokio_queue, tokio_rng};
use crate::watchdog::{self, Progress};

/// The work of another thread, and its result.
struct Work<'a> {
    run: &'a mut dyn FnMut(),
    calls: Option<Shared>,
    progress: Arc<Progress>,
    result: thread::Result<()>,
}

/// A value that another thread uses while its owner waits.
struct Lent<T>(T);

// SAFETY: `run_work` waits until the other thread has ended, so they never use it together.
unsafe impl<T> Send for Lent<T> {}

impl<T> Lent<T> {
    fn take(self) -> T {
        self.0
    }
}

/// Performs the run of `seed` on a fresh thread, and waits for it.
pub(crate) fn on_fresh_thread(seed: u64, run: &mut dyn FnMut()) {
    panics::install();
    fair_locks::prepare();
    assert!(
        tokio_queue::find(),
        "this version of tokio has another queue of tasks: protosim-tokio needs an update"
    );
    let (calls, progress) = (Shared::of_this_thread(), Arc::default());
    let mut work = Work { run, calls, progress: Arc::clone(&progress), result: Ok(()) };
    let argument = ptr::from_mut(&mut work).cast();
    let mut outer = 0;
    // SAFETY: `run_work` has this type, and `work` lives until the thread has ended.
    let error = unsafe { libc::pthread_create(&raw mut outer, ptr::null(), run_work, argument) };
    assert_eq!(error, 0, "the system has no more threads");
    watchdog::join(outer, &progress, seed);
    if let Err(panic) = work.result {
        resume_unwind(panic);
    }
}

/// Starts a thread of std from a thread that std does not know.
///
/// `cargo test` captures what the threads of a test print, and those that they start. What a
/// simulated server prints belongs into its log.
extern "C" fn run_work(work: *mut c_void) -> *mut c_void {
    // SAFETY: `on_fresh_thread` passes it, and waits.
    let work = unsafe { &mut *work.cast::<Work<'_>>() };
    let lent = Lent((&mut *work.run, work.calls.take(), Arc::clone(&work.progress)));
    let body = || {
        let (run, calls, progress) = lent.take();
        progress.attach();
        Shared::record(calls);
        hash_maps::begin_run();
        assert!(
            tokio_rng::find(),
            "this version of tokio has other random numbers: protosim-tokio needs an update"
        );
        run();
    };
    let result = catch_unwind(AssertUnwindSafe(|| thread::scope(|scope| scope.spawn(body).join())));
    work.result = result.and_then(|result| result);
    ptr::null_mut()
}
