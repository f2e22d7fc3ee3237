//! Threads that block directly on futexes: those of C, C++, Rust and CPython.
//!
//! The functions on the stack show what kind of object a futex belongs to. A glibc mutex records
//! its owner. The locks of Rust and Python do not, so an experiment finds their holders.

use protosim_kernel::platform::Frame;
use protosim_kernel::{Inspection, ProcessStatus, WaitTarget};

use super::{python, read_u32};
use crate::stack::{Origin, Stack, contains_any};
use crate::thread::{Holder, Lock, Thread, ThreadId, Wait};

/// Each experiment costs a fork, so only the longest waiters of a process get one.
const MAX_EXPERIMENTS: usize = 32;

/// The futex word of a glibc mutex with waiters. That of musl has other values and another layout.
const GLIBC_CONTENDED: u32 = 2;
/// The offset of `__owner` in glibc's `pthread_mutex_t`.
const GLIBC_OWNER: u64 = 8;

const RUST_MUTEX: &[&str] = &["Mutex::lock_contended", "Mutex>::lock_contended"];
const RUST_UNLOCKED: u32 = 0;

const READ_WRITE_LOCKS: &[&str] = &["pthread_rwlock_", "::read_contended", "::write_contended"];
const PARKING_LOT_LOCKS: &[&str] =
    &["::lock_slow", "::lock_exclusive_slow", "::lock_shared_slow", "::wait_for_readers"];

/// Parts of function names, and what those functions wait for.
const NOTIFICATIONS: &[(&[&str], &str)] = &[
    (&["pthread_cond_", "Condvar"], "a condition variable"),
    (&["pthread_barrier_"], "a barrier"),
    (&["::mpsc::", "::mpmc::", "crossbeam_channel::"], "a channel"),
];

const RUNTIME_FILES: &[&str] = &[
    "/rustc/",
    "/rustlib/",
    "/usr/include/",
    "/libc.so",
    "/libpthread",
    "/ld-",
    "/libstdc++",
    "/libc++",
    "/libjvm",
    "/libpython",
    "/bin/python",
];
const RUNTIME_PREFIXES: &[&str] =
    &["std::", "core::", "alloc::", "test::", "runtime.", "pthread_", "__", "_start", "0x"];
/// The official builds of Node.js have their sources below `out/..`.
const LIBRARY_FILES: &[&str] =
    &["/registry/src/", "/vendor/", "/usr/lib/", "/usr/bin/", "/usr/sbin/", "/out/../deps/"];
const LIBRARY_PREFIXES: &[&str] =
    &["tokio::", "mio::", "parking_lot", "lock_api::", "crossbeam", "??"];

/// A thread that waits for a lock which an experiment can force open.
struct Experiment {
    since: u64,
    tid: u32,
    address: u64,
    unlocked: u32,
}

pub(super) fn threads(inspection: &mut Inspection, process: &ProcessStatus) -> Vec<Thread> {
    let mut threads = Vec::new();
    let mut experiments = Vec::new();
    for status in &process.threads {
        let tid = status.tid;
        let mut thread = Thread::new(process.pid, status);
        let native = Stack::new(inspection.native_stack(tid), origin);
        let script = python::stack(inspection.python_stack(tid));

        if let Some(call) = &status.call
            && let WaitTarget::Futex { address, value, is_private, .. } = call.target
        {
            if let Some(wait) =
                classify(&native, address).or_else(|| python::classify(&script, address))
            {
                thread.wait = wait;
            }
            if let Wait::Lock(lock) = &mut thread.wait {
                let experiment =
                    |unlocked| Experiment { since: call.since, tid, address, unlocked };
                if native.mentions(&["pthread_mutex_"]) && value == GLIBC_CONTENDED {
                    let owner = read_u32(inspection, process, address + GLIBC_OWNER).unwrap_or(0);
                    let is_sibling = process.threads.iter().any(|other| other.tid == owner);
                    lock.holder = match owner {
                        0 => Holder::Unknown,
                        _ if is_private && !is_sibling => Holder::Gone(owner),
                        _ => Holder::Recorded(ThreadId::Kernel(owner)),
                    };
                } else if native.mentions(RUST_MUTEX) {
                    experiments.push(experiment(RUST_UNLOCKED));
                } else if native.mentions(python::SEMAPHORE_LOCK) {
                    experiments.push(experiment(python::UNLOCKED));
                }
            }
        }
        thread.stack = if script.frames.is_empty() { native } else { script };
        threads.push(thread);
    }
    infer_holders(inspection, &mut threads, experiments);
    threads
}

/// Recognizes the object that the futex at `address` belongs to.
fn classify(stack: &Stack, address: u64) -> Option<Wait> {
    if stack.mentions(&["pthread_mutex_"]) || stack.mentions(RUST_MUTEX) {
        return Some(Wait::Lock(Lock::new("mutex", Some(address))));
    }
    if stack.mentions(READ_WRITE_LOCKS) {
        return Some(Wait::Lock(Lock::new("read-write lock", Some(address))));
    }
    // Here the futex belongs to the parked thread, and says nothing about the lock.
    if stack.mentions(PARKING_LOT_LOCKS) {
        return Some(Wait::Lock(Lock::new("lock", None)));
    }
    let (_, what) = NOTIFICATIONS.iter().find(|(functions, _)| stack.mentions(functions))?;
    Some(Wait::Notification((*what).to_owned()))
}

/// Hands each waiter its lock in a fork, and watches which other locks it then releases.
fn infer_holders(
    inspection: &mut Inspection,
    threads: &mut [Thread],
    mut experiments: Vec<Experiment>,
) {
    const REASON: &str = "it releases that lock when it is allowed to continue in a fork";

    if experiments.iter().all(|experiment| experiment.address == experiments[0].address) {
        return;
    }
    experiments.sort_by_key(|experiment| experiment.since);
    for experiment in experiments.iter().take(MAX_EXPERIMENTS) {
        let mut released = inspection.futexes_woken_by(experiment.tid, experiment.unlocked);
        released.retain(|address| *address != experiment.address);
        for waiter in &mut *threads {
            if let Wait::Lock(lock) = &mut waiter.wait
                && lock.holder == Holder::Unknown
                && lock.address.is_some_and(|address| released.contains(&address))
            {
                lock.holder =
                    Holder::Inferred { thread: ThreadId::Kernel(experiment.tid), reason: REASON };
            }
        }
    }
}

pub(super) fn origin(frame: &Frame) -> Origin {
    let function = frame.function.trim_start_matches('<');
    let has_prefix = |prefixes: &[&str]| prefixes.iter().any(|prefix| function.starts_with(prefix));
    if contains_any(&frame.file, RUNTIME_FILES) || has_prefix(RUNTIME_PREFIXES) {
        Origin::Runtime
    } else if contains_any(&frame.file, LIBRARY_FILES) || has_prefix(LIBRARY_PREFIXES) {
        Origin::Library
    } else {
        Origin::Own
    }
}
