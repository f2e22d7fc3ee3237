//! Lists the threads of a process in its own language, with their stacks and locks.
//!
//! To the kernel, a mutex, a condition variable and an idle thread pool are all just futexes, and
//! goroutines do not exist. Each submodule fills that gap for one family of runtimes.

mod go;
mod java;
mod native;
mod python;

use protosim_kernel::platform::Frame;
use protosim_kernel::{CallStack, Inspection, Job, Machine, ProcessStatus};

pub(crate) use self::go::CHANNEL_SEND;
pub use self::python::is_in_python_library;
pub(crate) use self::python::{FUTURE as PYTHON_FUTURE, is_event_loop, origin as python_origin};
use crate::stack::{Origin, Stack};
use crate::thread::{Thread, ThreadId, Wait};

/// Whether the process may be stuck although none of its syscalls has been blocked for long.
pub(crate) fn hides_waits(process: &ProcessStatus) -> bool {
    go::is_used_by(process) || java::is_used_by(process)
}

pub(crate) fn threads(inspection: &mut Inspection, process: &ProcessStatus) -> Vec<Thread> {
    let mut threads = Vec::new();
    if go::is_used_by(process) {
        threads = go::goroutines(inspection, process);
    } else if java::is_used_by(process) {
        threads = java::threads(inspection, process);
    }
    // This also covers a runtime that prints no dump, such as a JVM with `-Xrs`.
    if threads.is_empty() {
        threads = native::threads(inspection, process);
    }

    for thread in &mut threads {
        if let Wait::Lock(lock) = &mut thread.wait
            && let Some(address) = lock.address
        {
            lock.variable = inspection.variable(process.threads[0].tid, address);
        }
    }
    threads
}

/// Like [`threads`], but never the threads below the goroutines, not even if no goroutine is left.
pub(crate) fn own_threads(inspection: &mut Inspection, process: &ProcessStatus) -> Vec<Thread> {
    if go::is_used_by(process) {
        return go::goroutines(inspection, process);
    }
    native::threads(inspection, process)
}

/// The frame that best shows where a thread has made its current syscall: the innermost one of the
/// program's own code, or else of a third-party library.
pub fn call_site(inspection: &mut Inspection, tid: u32) -> Option<Frame> {
    // The top level of a script only drives a library, so it says less than that.
    let origin = |frame: &Frame| {
        let origin = python::origin(frame);
        if frame.function == "<module>" { origin.min(Origin::Library) } else { origin }
    };
    let script = Stack::new(inspection.python_stack(tid), origin);
    if let Some((innermost, _)) = script.frames.first() {
        return Some(script.site().unwrap_or(innermost).clone());
    }

    compiled_stack(inspection.native_stack(tid)).site().cloned()
}

/// The frames above a recorded syscall that do not belong to a runtime, innermost first.
#[must_use]
pub fn callers(call: &CallStack) -> Vec<Frame> {
    if !call.python.is_empty() {
        return Stack::new(call.python.clone(), python::origin).without_runtime();
    }
    // These frames would show only the inside of Node.js, and not the script.
    if call
        .native
        .iter()
        .any(|frame| frame.file.contains("bin/node") || frame.file.contains("libnode"))
    {
        return Vec::new();
    }
    compiled_stack(call.native.clone()).without_runtime()
}

fn compiled_stack(frames: Vec<Frame>) -> Stack {
    let is_go = frames.iter().any(|frame| frame.function.starts_with("syscall."));
    Stack::new(frames, if is_go { go::origin_by_name } else { native::origin })
}

/// Whether the function with this full name belongs to Go's standard library.
#[must_use]
pub fn is_in_go_library(function: &str) -> bool {
    let frame = Frame { function: function.to_owned(), file: String::new(), line: None };
    go::origin_by_name(&frame) == Origin::Runtime
}

/// A goroutine that runs code from outside Go's standard library.
#[derive(Debug)]
pub struct Goroutine {
    /// Later goroutines tend to have higher IDs.
    pub id: u64,
    /// The goroutine's frames in code from outside Go's standard library, innermost first.
    pub frames: Vec<Frame>,
}

/// The goroutines of all Go programs in these jobs. The machine is forked, but not changed.
pub fn goroutines(machine: &mut Machine, jobs: &[Job]) -> Vec<Goroutine> {
    let mut all = Vec::new();
    for process in machine.processes() {
        if !jobs.contains(&process.job) || !go::is_used_by(&process) {
            continue;
        }
        for thread in go::goroutines(&mut machine.inspect(), &process) {
            if let ThreadId::Goroutine(id) = thread.id {
                all.push(Goroutine { id, frames: thread.stack.without_runtime() });
            }
        }
    }
    all
}

fn read_u32(inspection: &mut Inspection, process: &ProcessStatus, address: u64) -> Option<u32> {
    let bytes = inspection.read(process.threads[0].tid, address, size_of::<u32>())?;
    Some(u32::from_le_bytes(*bytes.first_chunk()?))
}

/// The hexadecimal number that follows the first occurrence of `prefix`.
fn hex_after(text: &str, prefix: &str) -> Option<u64> {
    let (_, rest) = text.split_once(prefix)?;
    let digits = rest.split(|character: char| !character.is_ascii_hexdigit()).next()?;
    u64::from_str_radix(digits, 16).ok()
}
