//! The simulated operating system of one machine.
//!
//! `sys` defines the libc functions that std, mio and other crates call. While code of a machine
//! runs, they end here.

pub(crate) mod calls;
pub(crate) mod clock;
pub(crate) mod descriptors;
mod disk;
pub(crate) mod entropy;
pub(crate) mod epoll;
pub(crate) mod fair_locks;
pub(crate) mod files;
pub(crate) mod hash_maps;
pub(crate) mod names;
pub(crate) mod panics;
pub(crate) mod schedule;
pub(crate) mod segment;
mod sockets;
mod sparse;
pub(crate) mod tcp;
pub(crate) mod threads;
pub(crate) mod tokio_queue;
pub(crate) mod tokio_rng;
mod udp;
pub(crate) mod volume;

use std::any::{Any, TypeId};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ptr;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Waker;

use tokio::sync::watch;

use self::clock::Clock;
use self::descriptors::Descriptors;
use self::disk::Disk;
use self::entropy::{Entropy, mix2};
use self::schedule::Schedule;
use self::segment::{Segment, SegmentKind};
use self::tcp::Connections;
use self::threads::Threads;
use self::volume::Volume;
use crate::watchdog::Progress;

/// An error number of libc.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Errno(pub(crate) i32);

/// The state of one machine's operating system, from its start to its crash.
#[derive(Debug)]
pub(crate) struct Kernel {
    /// The number of this machine. Servers come first.
    pub(crate) me: u8,
    pub(crate) servers: u8,
    pub(crate) machines: u8,
    pub(crate) clock: Clock,
    seed: u64,
    /// The random numbers that the program asks for.
    pub(crate) entropy: Entropy,
    pub(crate) schedule: Schedule,
    pub(crate) progress: Arc<Progress>,
    pub(crate) descriptors: Descriptors,
    pub(crate) connections: Connections,
    pub(crate) threads: Threads,
    /// The files, which outlive the process.
    pub(crate) volume: Rc<RefCell<Volume>>,
    pub(crate) disk: Disk,
    /// The name of the disk, which changes with each process.
    device: u64,
    /// The packets to send, in order.
    pub(crate) outgoing: Vec<Outgoing>,
    /// When the main thread goes on after this step has blocked it.
    resumes_at: Option<u64>,
    /// Names the input of this step. Packets are named after it.
    cause: u64,
    /// The process has ended, or the machine has crashed. Destructors still run, but have no
    /// effect.
    pub(crate) is_dead: bool,
    /// The process ends. tokio drops its tasks in an order that depends on earlier runs, so their
    /// connections are closed together, after all of them.
    pub(crate) is_ending: bool,
    /// Whether the runtime has nothing to do.
    pub(crate) idle: Idle,
    /// The first panic of its code.
    pub(crate) panic: Option<String>,
    /// A port that another machine wanted to reach, but that listens only on the loopback address.
    pub(crate) hidden_port: Option<u16>,
    /// What the program has printed.
    pub(crate) log: Vec<u8>,
    /// The facts that the process shows to properties, by their names.
    pub(crate) shown: BTreeMap<&'static str, String>,
    /// How the program of the server has ended.
    pub(crate) process_end: Option<String>,
    /// Whether the process is told to stop.
    pub(crate) is_stopping: watch::Sender<bool>,
    /// How the request of the client has ended.
    pub(crate) call_end: Option<Box<dyn Any + Send>>,
    /// Where the calls of this run are recorded, if they are.
    calls: Option<calls::Shared>,
    /// Values that live as long as the machine runs.
    pub(crate) kept: BTreeMap<TypeId, Box<dyn Any + Send>>,
}

/// If the runtime asks for events more often in one step, the step never ends.
const POLLS_MAX: u32 = 20_000;

impl Idle {
    /// Notes that the runtime asks for events. Returns whether it does so without end.
    pub(crate) const fn is_busy(&mut self) -> bool {
        self.polls += 1;
        self.polls > POLLS_MAX
    }
}

/// A packet to send.
#[derive(Debug)]
pub(crate) struct Outgoing {
    /// When it leaves. A step that blocks its thread sends later packets later.
    pub(crate) at: u64,
    /// The number of the receiving machine.
    pub(crate) to: u8,
    pub(crate) segment: Segment,
}

/// The state of the runtime on the machine's main thread.
#[derive(Debug, Default)]
pub(crate) struct Idle {
    pub(crate) is_idle: bool,
    /// Wakes the future that ends the step.
    pub(crate) waker: Option<Waker>,
    /// When the next timer of the runtime is due.
    pub(crate) until: Option<u64>,
    /// How often the runtime has asked for events in this step.
    pub(crate) polls: u32,
}

thread_local! {
    /// The machine whose code runs on this thread.
    static CURRENT: Cell<*mut Kernel> = const { Cell::new(ptr::null_mut()) };
}

/// Runs `body` with `kernel` as the operating system of this thread.
pub(crate) fn enter<R>(kernel: &mut Kernel, body: impl FnOnce() -> R) -> R {
    struct Restore(*mut Kernel, *const Progress);
    impl Drop for Restore {
        fn drop(&mut self) {
            CURRENT.set(self.0);
            // SAFETY: the kernel owns it, and outlives the call.
            unsafe { &*self.1 }.leave();
        }
    }
    let progress = Arc::as_ptr(&kernel.progress);
    kernel.progress.enter(kernel.me, kernel.servers);
    let _restore = Restore(CURRENT.replace(kernel), progress);
    body()
}

/// Calls `body` with the machine whose code runs on this thread, if there is one.
///
/// Within `body`, this thread belongs to no machine.
pub(crate) fn with<R>(body: impl FnOnce(&mut Kernel) -> R) -> Option<R> {
    let kernel = CURRENT.try_with(|current| current.replace(ptr::null_mut())).ok()?;
    // SAFETY: `enter` and `threads` keep the kernel alive while its pointer is here. One thread of
    // a machine runs at a time, and `CURRENT` is empty until `body` returns, so the reference is
    // unique.
    let result = body(unsafe { kernel.as_mut() }?);
    CURRENT.set(kernel);
    Some(result)
}

/// Whether code of a machine runs on this thread.
pub(crate) fn is_inside() -> bool {
    CURRENT.try_with(|current| !current.get().is_null()).unwrap_or(false)
}

impl Kernel {
    pub(crate) fn new((me, servers): (u8, u8), seed: u64) -> Self {
        let mut entropy = Entropy::new(seed);
        Self {
            me,
            servers,
            machines: servers,
            clock: Clock::default(),
            volume: files::volume_after_crash(me, &mut entropy),
            disk: Disk::default(),
            device: files::new_device(),
            seed,
            entropy,
            schedule: Schedule::new(seed),
            progress: Progress::of_this_thread(),
            descriptors: Descriptors::default(),
            connections: Connections::default(),
            threads: Threads::default(),
            outgoing: Vec::new(),
            resumes_at: None,
            cause: 0,
            is_dead: false,
            is_ending: false,
            idle: Idle::default(),
            panic: None,
            hidden_port: None,
            log: Vec::new(),
            shown: BTreeMap::new(),
            process_end: None,
            is_stopping: watch::Sender::default(),
            call_end: None,
            calls: calls::Shared::of_this_thread(),
            kept: BTreeMap::new(),
        }
    }

    /// Begins a step at this time.
    pub(crate) fn begin(&mut self, now: u64, wall: u64, cause: u64) {
        self.clock.set(now, wall);
        self.cause = cause;
        if self.schedule.stress.is_none() {
            // The step stays the same when the shrinker removes earlier ones.
            self.schedule.chance = Entropy::new(mix2(self.seed, cause));
        }
        self.resumes_at = None;
        self.volume.borrow_mut().begin(self.clock.now);
        self.retry_tcp();
        self.threads.expire(self.clock.now);
    }

    /// Whether a task or a thread can go on.
    pub(crate) fn has_work(&self) -> bool {
        let is_due = self.idle.until.is_some_and(|until| until <= self.clock.now);
        !self.idle.is_idle || is_due || self.threads.has_ready()
    }

    /// Forgets the process, and closes its connections. A new one can start.
    pub(crate) fn end_process(&mut self) {
        (self.is_dead, self.is_ending) = (false, false);
        self.close_connections();
        self.descriptors = Descriptors::default();
        self.threads = Threads::default();
        self.idle = Idle::default();
        self.shown.clear();
        self.is_stopping = watch::Sender::default();
        self.device = files::new_device();
    }

    /// The name of packets that this step sends for a service.
    fn identity(&self, port: u16) -> u64 {
        mix2(self.cause, port.into())
    }

    /// Takes a packet from another machine.
    pub(crate) fn take(&mut self, from: u8, segment: Segment) {
        if segment.kind == SegmentKind::Datagram {
            self.take_datagram(from, segment);
        } else {
            self.take_tcp(from, segment);
        }
    }

    /// Puts everything that is to be sent into `outgoing`.
    pub(crate) fn flush(&mut self) {
        self.flush_tcp();
    }

    /// Blocks the main thread until `time`. What it has sent leaves before.
    pub(crate) fn block_until(&mut self, time: u64) {
        self.flush();
        self.clock.block_until(time);
        self.volume.borrow_mut().go_ahead(time);
        self.resumes_at = Some(time);
        self.threads.expire(self.clock.now);
    }

    /// The packets that leave in this step.
    pub(crate) fn leaving(&mut self) -> impl Iterator<Item = Outgoing> {
        let now = self.clock.now - self.clock.blocked;
        let count = self.outgoing.partition_point(|packet| packet.at <= now);
        self.outgoing.drain(..count)
    }

    /// The complete lines that the program has printed, without colors.
    pub(crate) fn log_lines(&mut self) -> Vec<String> {
        let Some(end) = self.log.iter().rposition(|byte| *byte == b'\n') else { return Vec::new() };
        let rest = self.log.split_off(end + 1);
        let text = std::mem::replace(&mut self.log, rest);
        String::from_utf8_lossy(&text)
            .lines()
            .map(without_colors)
            .map(|line| line.trim().to_owned())
            .collect()
    }

    /// When the machine has to do something without any input.
    pub(crate) fn deadline(&self) -> Option<u64> {
        let or_never = |time: Option<u64>| time.unwrap_or(u64::MAX);
        let of_programs = or_never(self.idle.until).min(or_never(self.threads.deadline()));
        let of_kernel = or_never(self.connections.retry_at()).min(or_never(self.resumes_at));
        let next = of_programs.min(of_kernel);
        (next < u64::MAX).then_some(next)
    }
}

/// A line without the escape sequences of terminals.
fn without_colors(line: &str) -> String {
    let mut parts = line.split('\u{1b}');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| text + part.split_once('m').map_or("", |(_, rest)| rest))
}
