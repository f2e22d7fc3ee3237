//! Interprets the stacks of CPython.
//!
//! Its conditions, events, queues and joins are all built on the same lock. Only the Python frames
//! around that lock show whether a thread wants a critical section, or is waiting for news.

use protosim_kernel::platform::Frame;

use crate::stack::{Origin, Stack, contains_any, file_name};
use crate::thread::{Lock, Wait};

/// The C function that acquires a lock which is a POSIX semaphore, as all are up to Python 3.12.
pub(super) const SEMAPHORE_LOCK: &[&str] = &["PyThread_acquire_lock"];
/// The value of that semaphore while the lock is free.
pub(super) const UNLOCKED: u32 = 1;

/// The wait of a thread that sleeps on the futex at `address`. `None` without Python frames.
pub(super) fn classify(stack: &Stack, address: u64) -> Option<Wait> {
    let lock = Wait::Lock(Lock::new("lock", Some(address)));
    let (innermost, origin) = stack.frames.first()?;
    if *origin != Origin::Runtime {
        return Some(lock);
    }

    let what = match (file_name(&innermost.file), innermost.function.as_str()) {
        // These are `with condition:`, the handlers of `logging`, and imports.
        ("threading.py", "__enter__" | "_acquire_restore")
        | ("__init__.py", "acquire" | "handle")
        | ("<frozen importlib._bootstrap>", _) => return Some(lock),
        ("threading.py", "join" | "_wait_for_tstate_lock" | "_shutdown") => {
            return Some(Wait::Join(None));
        }
        _ => {
            // The outermost of the standard library's frames is the one that the user has called.
            let (called, _) =
                stack.frames.iter().take_while(|(_, origin)| *origin == Origin::Runtime).last()?;
            match (file_name(&called.file), called.function.as_str()) {
                ("queue.py" | "queues.py", _) => "a queue",
                ("_base.py", _) => "a future",
                ("threading.py", "acquire") => "a semaphore",
                ("threading.py", "wait" | "wait_for") => "an event or a condition",
                _ => return None,
            }
        }
    };
    Some(Wait::Notification(what.to_owned()))
}

/// Whether a path, or a frame that contains one, is in Python's standard library. Installed packages
/// are below the same directory, but do not count.
#[must_use]
pub fn is_in_python_library(path: &str) -> bool {
    contains_any(path, &["/lib/python", "/lib64/python", "<frozen "]) && !is_in_package(path)
}

fn is_in_package(path: &str) -> bool {
    contains_any(path, &["/site-packages/", "/dist-packages/"])
}

pub(crate) fn origin(frame: &Frame) -> Origin {
    // Tools such as pytest and gunicorn start from a generated script in a `bin` directory.
    let is_launcher = frame.file.contains("/bin/") && frame.function == "<module>";
    if is_launcher || is_in_package(&frame.file) {
        Origin::Library
    } else if is_in_python_library(&frame.file) {
        Origin::Runtime
    } else {
        Origin::Own
    }
}
