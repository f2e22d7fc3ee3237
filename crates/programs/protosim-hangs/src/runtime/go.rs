//! Reads the goroutine dump that a Go program prints when a signal kills it:
//!
//! ```text
//! goroutine 1 [semacquire, 2 minutes]:
//! sync.(*Mutex).lockSlow(0xc000014090)
//!     /usr/lib/go/src/sync/mutex.go:171 +0x165 fp=0xc000042728 sp=0xc0000426d8 pc=0x45d2a5
//! ```
//!
//! The arguments in the dump lead to the mutex or the socket that a goroutine waits for. Go records
//! neither the holder of a mutex nor the exact start of a wait.

use std::ops::Range;

use protosim_kernel::platform::Frame;
use protosim_kernel::{Inspection, ProcessStatus, Resource, Signal};

use super::{hex_after, read_u32};
use crate::stack::{Origin, Stack, contains_any};
use crate::thread::{Holder, Lock, Thread, ThreadId, Wait};

/// What a goroutine waits for while it sends on a channel.
pub(crate) const CHANNEL_SEND: &str = "a receiver on a channel";

/// The offset of `fd` in `runtime.pollDesc`.
const POLL_DESCRIPTOR_FD: u64 = 8;

/// The packages of the standard library through which a goroutine can block.
const STANDARD_PACKAGES: &str = "archive bufio bytes compress context crypto database encoding fmt \
    internal io iter log mime net os reflect runtime sync syscall testing time unique vendor";

struct Goroutine<'a> {
    id: u64,
    /// Such as `chan receive`.
    state: &'a str,
    calls: Vec<Call>,
}

struct Call {
    frame: Frame,
    /// The receiver, if the function is a method.
    first_argument: Option<u64>,
    /// The addresses of the call's local variables. An inlined call has none.
    locals: Option<Range<u64>>,
}

/// Go installs handlers even for signals that hardly any other program cares about.
pub(super) fn is_used_by(process: &ProcessStatus) -> bool {
    let has_handlers =
        [Signal::URG, Signal::STKFLT].iter().all(|signal| process.handled_signals.contains(signal));
    has_handlers && process.threads.len() > 1
}

/// Classifies a frame of machine code, which may lack its file, by the package of its function.
pub(super) fn origin_by_name(frame: &Frame) -> Origin {
    let root = frame.function.split(['/', '.']).next().unwrap_or_default();
    if root == "golang" || STANDARD_PACKAGES.split(' ').any(|package| package == root) {
        Origin::Runtime
    } else {
        Origin::Own
    }
}

pub(super) fn goroutines(inspection: &mut Inspection, process: &ProcessStatus) -> Vec<Thread> {
    // `SIGQUIT` gives the same dump, but many servers use it for a graceful shutdown.
    let dump = inspection.output_after(process.pid, Signal::ABRT);
    let mut all: Vec<_> = dump.split(String::is_empty).filter_map(Goroutine::parse).collect();
    all.sort_by_key(|goroutine| goroutine.id);
    let mut files = all.iter().flat_map(|goroutine| &goroutine.calls).map(|call| &call.frame.file);
    let standard_library =
        files.find_map(|file| file.strip_suffix("runtime/proc.go")).unwrap_or("");

    let mut threads = Vec::new();
    for goroutine in &all {
        let frames = goroutine.calls.iter().map(|call| call.frame.clone()).collect();
        let stack = Stack::new(frames, |frame| origin(frame, standard_library));
        let file = goroutine.http_reader(&all).unwrap_or(goroutine).file(inspection, process);
        threads.push(Thread {
            id: ThreadId::Goroutine(goroutine.id),
            name: process.threads[0].name.clone(),
            is_main: goroutine.id == 1,
            wait: file.map_or_else(|| goroutine.wait(&stack), Wait::File),
            call: None,
            stack,
        });
    }
    infer_holders(inspection, process, &all, &mut threads);
    // The rest are the garbage collector and helpers such as the readers of pooled connections.
    threads.retain(|thread| thread.stack.origin() > Origin::Runtime);
    threads
}

impl<'a> Goroutine<'a> {
    fn parse(paragraph: &'a [String]) -> Option<Self> {
        let (heading, lines) = paragraph.split_first()?;
        let id = heading.strip_prefix("goroutine ")?.split(' ').next()?.parse().ok()?;
        let state = heading.split_once('[')?.1.split([',', ']']).next()?;
        let calls = lines.windows(2).filter_map(|pair| Call::parse(&pair[0], &pair[1])).collect();
        Some(Self { id, state, calls })
    }

    fn argument_of(&self, function: &str) -> Option<u64> {
        self.calls.iter().find(|call| call.frame.function.ends_with(function))?.first_argument
    }

    /// `net/http` makes its caller wait on a channel, while another goroutine reads the socket.
    fn http_reader<'b>(&self, all: &'b [Self]) -> Option<&'b Self> {
        let connection = self.argument_of("net/http.(*persistConn).roundTrip")?;
        all.iter()
            .find(|other| other.argument_of("net/http.(*persistConn).readLoop") == Some(connection))
    }

    /// The socket or pipe for which it waits in the network poller.
    fn file(&self, inspection: &mut Inspection, process: &ProcessStatus) -> Option<Resource> {
        let poll_descriptor = self.argument_of("internal/poll.runtime_pollWait")?;
        let descriptor =
            read_u32(inspection, process, poll_descriptor.checked_add(POLL_DESCRIPTOR_FD)?)?;
        process.files.get(&descriptor).cloned()
    }

    fn mutex(&self) -> Option<u64> {
        self.argument_of("sync.(*Mutex).lockSlow")
    }

    /// Each test runs below a closure of `Run`, so only the exact name shows a wait for a subtest.
    fn is_joining(&self) -> bool {
        let joins = ["sync.(*WaitGroup).Wait", "testing.(*T).Run"];
        self.calls.iter().any(|call| joins.contains(&call.frame.function.as_str()))
    }

    fn wait(&self, stack: &Stack) -> Wait {
        let what = match self.state {
            "running" | "runnable" => return Wait::Nothing,
            "sleep" | "select (no cases)" => return Wait::Sleep,
            _ if stack.mentions(&["sync.(*RWMutex)."]) => {
                return Wait::Lock(Lock::new("read-write lock", self.mutex()));
            }
            _ if stack.mentions(&["sync.(*Mutex)."]) => {
                return Wait::Lock(Lock::new("mutex", self.mutex()));
            }
            _ if self.is_joining() => return Wait::Join(None),
            "chan receive" => "a value from a channel".to_owned(),
            "chan send" => CHANNEL_SEND.to_owned(),
            "select" => "a case of a `select`".to_owned(),
            "sync.Cond.Wait" => "a condition variable".to_owned(),
            state => format!("`{state}`"),
        };
        Wait::Notification(what)
    }
}

impl Call {
    fn parse(call: &str, source: &str) -> Option<Self> {
        let (function, arguments) = call.strip_suffix(')')?.rsplit_once('(')?;
        let (file, rest) = source.strip_prefix('\t')?.rsplit_once(':')?;
        let line = rest.split(' ').next()?.parse().ok();
        // This rejects a value with a question mark, which Go adds if it may be stale.
        let digits = arguments.split(',').next()?.strip_prefix("0x");
        Some(Self {
            frame: Frame { function: function.to_owned(), file: file.to_owned(), line },
            first_argument: digits.and_then(|digits| u64::from_str_radix(digits, 16).ok()),
            locals: hex_after(rest, " sp=0x").zip(hex_after(rest, " fp=0x")).map(|(sp, fp)| sp..fp),
        })
    }
}

/// The holder of a mutex usually keeps a pointer to it, for the unlock. So if goroutines wait for
/// several mutexes, this searches the stack of each for the addresses of the others.
fn infer_holders(
    inspection: &mut Inspection,
    process: &ProcessStatus,
    all: &[Goroutine<'_>],
    threads: &mut [Thread],
) {
    const REASON: &str = "no other goroutine that waits for a different lock has a pointer to it";

    let mut candidates = Vec::new();
    for (goroutine, thread) in all.iter().zip(&*threads) {
        let Some(awaited) = goroutine.mutex() else { continue };
        let mut pointers = Vec::new();
        for (call, (_, origin)) in goroutine.calls.iter().zip(&thread.stack.frames) {
            // The runtime's own frames are full of stale values.
            if *origin > Origin::Runtime
                && let Some(locals) = &call.locals
                && let Ok(size) = usize::try_from(locals.end.saturating_sub(locals.start))
                && let Some(bytes) = inspection.read(process.threads[0].tid, locals.start, size)
            {
                pointers.extend(bytes.as_chunks().0.iter().copied().map(u64::from_le_bytes));
            }
        }
        pointers.retain(|pointer| *pointer != awaited);
        candidates.push((thread.id, pointers));
    }

    for waiter in threads {
        let Wait::Lock(Lock { address: Some(address), holder, .. }) = &mut waiter.wait else {
            continue;
        };
        let mut matches = candidates.iter().filter(|(_, pointers)| pointers.contains(address));
        if let Some((thread, _)) = matches.next()
            && matches.next().is_none()
        {
            *holder = Holder::Inferred { thread: *thread, reason: REASON };
        }
    }
}

fn origin(frame: &Frame, standard_library: &str) -> Origin {
    let is_standard = if standard_library.is_empty() {
        // With `-trimpath`, a file begins with its import path.
        let root = frame.file.split('/').next().unwrap_or_default();
        STANDARD_PACKAGES.split(' ').any(|package| package == root)
    } else {
        frame.file.starts_with(standard_library)
    };
    if is_standard || contains_any(&frame.file, &["_testmain.go", "<autogenerated>"]) {
        Origin::Runtime
    } else if contains_any(&frame.file, &["@v", "/vendor/"]) {
        Origin::Library
    } else {
        Origin::Own
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_that_receives_from_a_channel_is_not_waiting_for_a_subtest() {
        let is_joining = |function: &str| {
            let lines = ["goroutine 7 [chan receive]:", &format!("{function}()"), "\t/a.go:1 +0x1"];
            Goroutine::parse(&lines.map(str::to_owned)).unwrap().is_joining()
        };
        assert!(is_joining("testing.(*T).Run"));
        assert!(!is_joining("testing.(*T).Run.gowrap1"));
    }

    #[test]
    fn dump_yields_the_state_the_frames_and_the_awaited_mutex() {
        let lines = [
            "goroutine 18 [semacquire, 2 minutes]:",
            "sync.(*Mutex).lockSlow(0xc090)",
            "\t/go/src/sync/mutex.go:171 +0x165 fp=0xc728 sp=0xc6d8 pc=0x45d2a5",
            "main.(*Shop).refund(0xc0a0?, 0x1)",
            "\t/app/shop.go:19 +0x25",
            "created by main.main",
            "\t/app/shop.go:50 +0x8",
        ]
        .map(str::to_owned);
        let goroutine = Goroutine::parse(&lines).unwrap();
        assert_eq!(goroutine.id, 18);
        assert_eq!(goroutine.state, "semacquire");
        assert_eq!(goroutine.mutex(), Some(0xc090));

        let [lock, refund] = &goroutine.calls[..] else { panic!("expected two calls") };
        assert_eq!(lock.locals, Some(0xc6d8..0xc728));
        assert_eq!(refund.frame.to_string(), "main.(*Shop).refund (/app/shop.go:19)");
        assert_eq!(refund.first_argument, None, "a value with a question mark may be stale");
    }
}
