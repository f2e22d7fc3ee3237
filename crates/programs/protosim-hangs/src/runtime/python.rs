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

/// What a thread waits for in `concurrent.futures`.
pub(crate) const FUTURE: &str = "a future";

/// Whether a frame belongs to the function of asyncio that runs all tasks and callbacks.
pub(crate) fn is_event_loop((frame, origin): &(Frame, Origin)) -> bool {
    *origin == Origin::Runtime && frame.function.ends_with("_run_once")
}

/// The stack of a thread. Within a task of asyncio, it ends at the event loop: the code that has
/// started the loop would otherwise get the blame for the task.
pub(super) fn stack(frames: Vec<Frame>) -> Stack {
    let mut stack = Stack::new(frames, origin);
    if let Some(index) = stack.frames.iter().position(is_event_loop)
        && stack.frames[..index].iter().any(|(_, origin)| *origin > Origin::Runtime)
    {
        stack.frames.truncate(index + 1);
    }
    stack
}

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
                ("_base.py", _) => FUTURE,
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn task_is_the_site_of_its_wait_but_an_idle_loop_belongs_to_its_caller() {
        let frame = |function: &str, file: &str| Frame {
            function: function.to_owned(),
            file: file.to_owned(),
            line: None,
        };
        let site = |innermost| {
            let event_loop = frame("_run_once", "/usr/lib/python3.11/asyncio/base_events.py");
            let stack = stack(vec![innermost, event_loop, frame("main", "/app/shop.py")]);
            stack.site().unwrap().function.clone()
        };
        assert_eq!(site(frame("stop", "/env/site-packages/pool.py")), "stop");
        assert_eq!(site(frame("select", "/usr/lib/python3.11/selectors.py")), "main");
    }
}
