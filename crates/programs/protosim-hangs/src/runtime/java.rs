//! Reads the thread dump that a JVM prints on `SIGQUIT`:
//!
//! ```text
//! "main" #1 prio=5 tid=0x00005fefe8017000 nid=0x65 waiting for monitor entry
//!     at Shop.take(Shop.java:5)
//!     - waiting to lock <0x00000000c1a16e48> (a java.lang.Object)
//!     - locked <0x00000000c1a16e38> (a java.lang.Object)
//! ```
//!
//! `nid` is the kernel's ID of the thread, so the kernel adds times and sockets. The dump names the
//! holder of a `java.util.concurrent` lock only in the list of deadlocks at its end.

use protosim_kernel::platform::Frame;
use protosim_kernel::{Inspection, ProcessStatus, Signal, WaitTarget};

use super::hex_after;
use crate::stack::{Origin, Stack, contains_any};
use crate::thread::{Holder, Lock, Thread, ThreadId, Wait};

const RUNTIME_PACKAGES: &[&str] =
    &["java.", "javax.", "jdk.", "sun.", "com.sun.", "kotlin.", "scala."];
/// A dump does not say which JAR a class comes from, so only well-known libraries are recognized.
const LIBRARY_PACKAGES: &[&str] = &[
    "org.apache.",
    "org.eclipse.",
    "org.junit.",
    "org.gradle.",
    "org.springframework.",
    "org.postgresql.",
    "com.google.",
    "com.mysql.",
    "com.zaxxer.",
    "io.grpc.",
    "io.netty.",
    "okhttp3.",
    "okio.",
    "redis.clients.",
];

/// A thread's part of the dump.
struct Section<'a> {
    name: &'a str,
    tid: u32,
    lines: &'a [String],
}

pub(super) fn is_used_by(process: &ProcessStatus) -> bool {
    process.threads.iter().any(|thread| thread.name == "VM Thread")
}

pub(super) fn threads(inspection: &mut Inspection, process: &ProcessStatus) -> Vec<Thread> {
    let dump = inspection.output_after(process.pid, Signal::QUIT);
    let sections: Vec<_> =
        dump.chunk_by(|_, next| !next.starts_with('"')).filter_map(Section::parse).collect();

    let mut threads = Vec::new();
    for section in &sections {
        let Some(status) = process.threads.iter().find(|thread| thread.tid == section.tid) else {
            continue;
        };
        let frames = section.lines.iter().filter_map(|line| frame(line)).collect();
        let mut thread = Thread {
            name: section.name.to_owned(),
            is_main: section.name == "main",
            stack: Stack::new(frames, origin),
            ..Thread::new(process.pid, status)
        };

        if let Some((address, class)) =
            section.object(&["- waiting to lock", "- waiting to re-lock"])
        {
            let holder = sections.iter().find(|other| other.holds(address));
            thread.wait = lock(&format!("`{class}` monitor"), address, holder);
            // One waiter of each monitor polls, so its syscall has neither the real start of the
            // wait nor a real timeout.
            if let Some(call) = &mut thread.call
                && let WaitTarget::Futex { retried_since: Some(since), .. } = call.target
            {
                call.since = since;
                call.has_timeout = false;
            }
        } else if thread.stack.mentions(&["java.lang.Thread.sleep"]) {
            thread.wait = Wait::Sleep;
        } else if thread.stack.mentions(&["java.lang.Thread.join"]) {
            thread.wait = Wait::Join(None);
        } else if let Some((address, class)) = section.object(&["- parking to", "- waiting on"]) {
            thread.wait = match class {
                "ReentrantLock" | "ReentrantReadWriteLock" | "StampedLock" => lock(
                    &format!("`{class}`"),
                    address,
                    deadlocked_holder(&dump, &sections, address),
                ),
                "AbstractQueuedSynchronizer" => Wait::Notification("a condition".to_owned()),
                _ => Wait::Notification(format!("a notification on `{class}`")),
            };
        }
        threads.push(thread);
    }
    threads
}

impl<'a> Section<'a> {
    fn parse(lines: &'a [String]) -> Option<Self> {
        let (name, details) = lines.first()?.strip_prefix('"')?.rsplit_once('"')?;
        // Newer JVMs print the ID in decimal.
        let decimal = || details.split_once(" nid=")?.1.split(' ').next()?.parse().ok();
        let tid = hex_after(details, " nid=0x").or_else(decimal)?.try_into().ok()?;
        Some(Self { name, tid, lines })
    }

    /// The address and the outer class of the object in the first line with one of these markers.
    fn object(&self, markers: &[&str]) -> Option<(u64, &'a str)> {
        let line = self.lines.iter().find(|line| contains_any(line, markers))?;
        let class = line.rsplit(['.', ' ']).next()?.split(['$', ')']).next()?;
        Some((hex_after(line, "<0x")?, class))
    }

    fn holds(&self, monitor: u64) -> bool {
        // `Object.wait` releases the monitor, but the dump still lists it as locked.
        let has_released =
            self.object(&["- waiting "]).is_some_and(|(address, _)| address == monitor)
                || self.lines.iter().any(|line| line.contains("<no object reference available>"));
        !has_released
            && self.lines.iter().any(|line| hex_after(line, "- locked <0x") == Some(monitor))
    }
}

fn lock(kind: &str, address: u64, holder: Option<&Section<'_>>) -> Wait {
    let holder =
        holder.map_or(Holder::Unknown, |holder| Holder::Recorded(ThreadId::Kernel(holder.tid)));
    Wait::Lock(Lock { holder, ..Lock::new(kind, Some(address)) })
}

/// Looks a lock up in the JVM's own list of deadlocks, which identifies threads only by name.
fn deadlocked_holder<'a>(
    dump: &[String],
    sections: &'a [Section<'a>],
    address: u64,
) -> Option<&'a Section<'a>> {
    let index =
        dump.iter().position(|line| hex_after(line, "ownable synchronizer 0x") == Some(address))?;
    let name =
        dump.get(index + 1)?.trim().strip_prefix("which is held by \"")?.strip_suffix('"')?;
    let mut namesakes = sections.iter().filter(|section| section.name == name);
    let holder = namesakes.next();
    if namesakes.next().is_some() { None } else { holder }
}

fn frame(line: &str) -> Option<Frame> {
    let (function, source) = line.strip_prefix("\tat ")?.strip_suffix(')')?.split_once('(')?;
    // The generated class of a lambda has an address in its name, and no source.
    if function.contains("$$Lambda") {
        return None;
    }
    let (file, line) = source.rsplit_once(':').unwrap_or((source, ""));
    Some(Frame { function: function.to_owned(), file: file.to_owned(), line: line.parse().ok() })
}

fn origin(frame: &Frame) -> Origin {
    let is_in =
        |packages: &[&str]| packages.iter().any(|package| frame.function.starts_with(package));
    if is_in(RUNTIME_PACKAGES) {
        Origin::Runtime
    } else if is_in(LIBRARY_PACKAGES) {
        Origin::Library
    } else {
        Origin::Own
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thread_holds_the_monitors_that_it_has_locked_except_the_one_it_waits_on() {
        for nid in ["0x65", "101"] {
            let lines = [
                &format!("\"main\" #1 prio=5 tid=0x5fef nid={nid} in Object.wait()"),
                "\t- waiting on <0x0a> (a java.lang.Object)",
                "\t- locked <0x0a> (a java.lang.Object)",
                "\t- locked <0x0b> (a java.lang.Object)",
            ]
            .map(str::to_owned);
            let section = Section::parse(&lines).unwrap();
            assert_eq!(section.tid, 101);
            assert_eq!([0xa, 0xb, 0xc].map(|monitor| section.holds(monitor)), [false, true, false]);
        }
    }
}
