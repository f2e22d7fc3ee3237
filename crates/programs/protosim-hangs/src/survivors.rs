//! Lists the threads that are still alive in a process whose work is done.

use protosim_kernel::Machine;
use protosim_kernel::platform::Frame;

use crate::stack::abbreviated;
use crate::thread::{Thread, ThreadId, Wait};
use crate::{report, runtime};

const FRAMES_MAX: usize = 8;

/// The functions of Rust and Python that block while a channel or a queue is full.
const SENDERS: [&str; 2] = ["send", "put"];

/// A thread or a goroutine that runs code from outside its runtime.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survivor {
    /// Such as `goroutine 7`.
    pub label: String,
    /// The survivor's innermost frame in the program's own code, or else in a library.
    pub site: Frame,
    /// The survivor's frames outside the runtime, innermost first.
    pub frames: Vec<String>,
    /// Set if only another thread or a peer can wake the survivor.
    pub blockage: Option<Blockage>,
}

/// A wait that no timer is known to end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Blockage {
    /// What the thread waits for, such as `a mutex`.
    pub object: String,
    /// Whether healthy threads wait in this way while they have no work. None does so for a lock.
    pub may_be_idle: bool,
    /// When the thread's system call began. A goroutine makes none.
    pub since: Option<u64>,
}

/// The survivors in the process of the thread `tid`, apart from the `ignored` threads and the main
/// goroutine. The machine is forked, but not changed.
pub fn survivors(machine: &mut Machine, tid: u32, ignored: &[u32]) -> Vec<Survivor> {
    let mut processes = machine.processes().into_iter();
    let Some(process) = processes.find(|each| each.threads.iter().any(|own| own.tid == tid)) else {
        return Vec::new();
    };
    let mut threads = runtime::own_threads(&mut machine.inspect(), &process);
    threads.retain(|thread| match thread.id {
        ThreadId::Kernel(tid) => !ignored.contains(&tid),
        ThreadId::Goroutine(_) => !thread.is_main,
    });
    threads.into_iter().filter_map(survivor).collect()
}

fn survivor(thread: Thread) -> Option<Survivor> {
    let site = thread.stack.site()?.clone();
    let blockage = blockage(&thread);
    let frames = thread.stack.without_runtime();
    let frames = frames.iter().take(FRAMES_MAX).map(abbreviated).collect();
    Some(Survivor { label: report::label(thread.id), site, frames, blockage })
}

fn blockage(thread: &Thread) -> Option<Blockage> {
    if thread.has_timeout() {
        return None;
    }
    let (object, may_be_idle) = match &thread.wait {
        Wait::Nothing | Wait::Sleep | Wait::Events(_) => return None,
        Wait::Lock(lock) => (format!("a {}", lock.kind), false),
        Wait::FileLock { path, .. } => (format!("a lock on {path}"), false),
        Wait::Notification(what) => (what.clone(), !is_sending(thread)),
        // A supervisor waits in this way for its idle workers.
        Wait::Join(_) => ("other threads to finish".to_owned(), true),
        Wait::Children(_) => ("a child process".to_owned(), true),
        Wait::File(_) => ("a socket or a pipe".to_owned(), true),
    };
    Some(Blockage { object, may_be_idle, since: thread.call.as_ref().map(|call| call.since) })
}

fn is_sending(thread: &Thread) -> bool {
    if let ThreadId::Goroutine(_) = thread.id {
        return matches!(&thread.wait, Wait::Notification(what) if what == runtime::CHANNEL_SEND);
    }
    let inner = thread.stack.frames.iter().take(thread.stack.site_index().unwrap_or_default());
    let mut names = inner.filter_map(|(frame, _)| frame.function.rsplit([':', '.']).next());
    names.any(|name| SENDERS.iter().any(|sender| name.split('<').next() == Some(sender)))
}
