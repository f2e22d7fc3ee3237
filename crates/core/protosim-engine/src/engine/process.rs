//! The interface between the simulator and a protocol: a process takes inputs and answers with
//! effects.
//!
//! A process does no I/O of its own. An [`Input`] reports an event. The process changes its state
//! and requests effects through its [`Context`], and the world carries them out in order. A
//! protocol joins the simulator by implementing [`Process`].

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use super::breakpoint::{Breakpoints, WorldEvent};
use super::disk::{DiskContent, DiskFailureMode, Disks};
use super::node::{Incarnation, NodeIndex};
use super::random::Seed;
use super::time::{LocalTime, Span, WallTime};

/// The properties of a message that the engine needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageInfo {
    /// The kind, an index into [`Process::MESSAGE_KINDS`].
    pub kind: u8,
    /// The subject of the message, such as an operation, a view or a request. Together with link
    /// and kind it identifies the packet. So a retransmission must have the same identity, and a
    /// message about another subject a different one.
    pub identity: u64,
    /// A hash of the whole message, including its identity, for the trace hash. It must be the same
    /// on every machine.
    pub digest: u64,
    /// The size of the message on the wire, in bytes.
    pub size: u32,
    /// When the network sends the packet again if it is lost, so that it is late instead. Zero for
    /// packets that get lost.
    pub resent_after: Span,
}

/// An event that a process reports about itself. Only observers, triggers and the trace use it.
pub trait Event: fmt::Debug {
    /// The kind, an index into [`Process::EVENT_KINDS`], and a hash of the whole event for the
    /// trace hash. The hash must be the same on every machine.
    fn describe(&self) -> (u8, u64);

    /// The subject of the event, for triggers: a number as in [`MessageInfo::identity`]. Some kinds
    /// have none.
    fn identity(&self) -> Option<u64> {
        None
    }

    /// The other node that it concerns, if any. A fault that it triggers can select that as `peer`.
    fn peer(&self) -> Option<NodeIndex> {
        None
    }
}

/// The identity of an event that has a text: a hash of it.
#[must_use]
pub fn identity_of_text(text: &str) -> u64 {
    xxh3_64(text.as_bytes())
}

/// An operator action or a fault on a node that is a whole machine. The machine stays on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Intervention {
    /// The machine's programs die at once, and stay stopped until [`Self::Start`].
    Kill,
    /// The machine's programs are asked to stop, and stay stopped until [`Self::Start`].
    Terminate,
    /// As [`Self::Terminate`], but the next version of the programs starts.
    Upgrade,
    /// As [`Self::Terminate`], but the programs start in a new container.
    Recreate,
    /// Undoes one of the above.
    Start,
    /// One of the machine's processes dies at once.
    KillProcess {
        /// The rank of the process by age, from 1.
        nth: u32,
    },
    /// The machine restarts if `KillProcess` has left it without a process that nothing supervises.
    EndKillProcess,
    /// The machine's programs are suspended until [`Self::Thaw`], and its kernel goes on.
    Freeze,
    /// Undoes one freeze.
    Thaw,
    /// One thread stalls at a system call or at a code location.
    Stall {
        /// The number of calls or visits that pass first.
        after: u32,
        /// How long the thread stalls.
        span: Span,
        /// The group of rare system calls at which threads stall repeatedly.
        places: Option<u8>,
        /// The code location.
        at: Option<Arc<str>>,
        /// How many threads stall there.
        times: u32,
        /// Whether the stalled threads may go on early.
        until_overtaken: bool,
        /// Whether the threads that arrive meanwhile stall too.
        all_threads: bool,
    },
    /// The machine's threads run in a random order.
    Schedule {
        /// The code locations at which threads may be preempted.
        points: Arc<[String]>,
        /// Whether threads have random rates, instead of random priorities.
        random_walk: bool,
    },
    /// The faults of the machine's disk change.
    Disk {
        /// The latency in percent of the usual one, or [`HUNG`](super::disk::HUNG).
        percent: u64,
        /// The requests that fail.
        failure: DiskFailureMode,
    },
    /// The next write to the machine's disk fails.
    FailFlush,
    /// A sector of one of the machine's files becomes corrupt.
    Decay {
        /// Decides which sector becomes corrupt, and what it holds afterwards.
        seed: u32,
    },
    /// The machine loses its connections, and takes no new ones until [`Self::EndOutage`].
    Outage {
        /// Whether the machine sends no resets.
        silent: bool,
    },
    /// Time has been skipped, so the machine's timers may be due.
    SkipTime,
    /// The machine's idle connections are dropped.
    DropIdle {
        /// How long the connections must have been idle.
        timeout: Span,
        /// Whether the packets of the dropped connections vanish without a reset.
        blackhole: bool,
    },
    /// Undoes one outage.
    EndOutage {
        /// Whether that one was silent.
        silent: bool,
    },
}

impl Intervention {
    /// The intervention that undoes this one, unless it is instant.
    #[must_use]
    pub const fn end(&self) -> Option<Self> {
        match *self {
            Self::Kill | Self::Terminate | Self::Upgrade | Self::Recreate => Some(Self::Start),
            Self::KillProcess { .. } => Some(Self::EndKillProcess),
            Self::Freeze => Some(Self::Thaw),
            Self::Outage { silent } => Some(Self::EndOutage { silent }),
            Self::Start
            | Self::EndKillProcess
            | Self::Thaw
            | Self::Stall { .. }
            | Self::Schedule { .. }
            | Self::Disk { .. }
            | Self::FailFlush
            | Self::Decay { .. }
            | Self::SkipTime
            | Self::DropIdle { .. }
            | Self::EndOutage { .. } => None,
        }
    }
}

/// The process of a node.
pub trait Process: Sized {
    /// The messages between nodes. They cross the simulated network as values.
    type Message: Clone + fmt::Debug;
    /// The events that a process reports about itself.
    type Event: Event;
    /// Work from the driver, such as the next request of a client.
    type Command: fmt::Debug;
    /// The common parameters of all processes.
    type Blueprint;
    /// The model that serves [`Effect::Read`] and [`Effect::Write`].
    type Disks: Disks;

    /// The names of the message kinds, for reports and triggers: at most 64.
    const MESSAGE_KINDS: &'static [&'static str];
    /// The names of the event kinds, for reports and triggers: at most 64.
    const EVENT_KINDS: &'static [&'static str];
    /// The names of the disk zones: at most 64.
    const ZONES: &'static [&'static str];

    /// Describes a message to the network, the triggers and the trace.
    ///
    /// The engine calls it once for each packet, because matching on the message kind dominates the
    /// cost.
    fn describe(message: &Self::Message) -> MessageInfo;

    /// The command that carries out an intervention. A state machine has none.
    fn intervention(what: Intervention) -> Option<Self::Command> {
        drop(what);
        None
    }

    /// Whether the fault `pause` is an [`Intervention::Freeze`] for this process.
    fn can_freeze(&self) -> bool {
        false
    }

    /// Creates the process at the start of a run or after a crash.
    ///
    /// It keeps no memory of the process before it. It can read its disk from its first input on,
    /// [`Input::Start`].
    fn boot(blueprint: &Self::Blueprint, boot: &Boot) -> Self;

    /// The content of a disk that replaces a lost one. `next` is the next process of the node.
    ///
    /// By default the new disk is empty.
    fn format_disk(blueprint: &Self::Blueprint, node: NodeIndex, next: Incarnation) -> DiskContent {
        let _ = (blueprint, node, next);
        Vec::new()
    }

    /// As [`Self::boot`], in the memory of the last process. The new process must behave as a
    /// booted one.
    fn reboot(&mut self, blueprint: &Self::Blueprint, boot: &Boot) {
        *self = Self::boot(blueprint, boot);
    }

    /// Takes an input at the local time `now`, which never decreases, and requests effects.
    ///
    /// The result must depend only on the process and the arguments: no clock, entropy or
    /// addresses.
    fn step(&mut self, now: LocalTime, input: Input<'_, Self>, context: &mut Context<'_, Self>);

    /// The time of the next [`Input::Deadline`]. The engine asks after each step.
    ///
    /// An overdue deadline is served at once, so the process must move it when it takes
    /// [`Input::Deadline`].
    fn deadline(&self) -> Option<LocalTime>;
}

/// The names that a [`Process`] gives to its messages, its events and the zones of its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kinds {
    /// [`Process::MESSAGE_KINDS`].
    pub messages: &'static [&'static str],
    /// [`Process::EVENT_KINDS`].
    pub events: &'static [&'static str],
    /// [`Process::ZONES`].
    pub zones: &'static [&'static str],
}

impl Kinds {
    /// The names of the processes `P`.
    #[must_use]
    pub const fn of<P: Process>() -> Self {
        Self { messages: P::MESSAGE_KINDS, events: P::EVENT_KINDS, zones: P::ZONES }
    }
}

/// The parameters of one process.
#[derive(Clone, Copy, Debug)]
pub struct Boot {
    /// The node of the process.
    pub node: NodeIndex,
    /// The number of earlier processes on the node.
    pub incarnation: Incarnation,
    /// A seed for the process's own randomness. It differs between nodes and incarnations.
    pub seed: Seed,
    /// The node's monotonic clock.
    pub now: LocalTime,
    /// The arguments of the latest [`Intervention::Disk`], even if the node was down at the time.
    pub disk: Option<(u64, DiskFailureMode)>,
}

/// Identifies a read or write to the process that requested it.
///
/// The world returns it unchanged. The process may use a token again at any time, if it can
/// distinguish the requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// A zone of a node's disk: an index into [`Process::ZONES`]. Each zone has its own addresses from
/// zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Zone(pub u8);

impl Zone {
    /// The number, for tables of zones.
    #[must_use]
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

/// The reason why a disk request failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskError {
    /// The device reported a failure. After a failed write its bytes on disk may be old or new. A
    /// failed read says nothing about the bytes, and the next one may succeed.
    Failed,
    /// A sector is damaged. Reads of it fail until the whole sector is written.
    Unreadable,
    /// The disk is full. Nothing was written.
    Full,
}

/// An event for a process.
#[derive(Debug)]
pub enum Input<'a, P: Process> {
    /// The process was booted. It is the first input of each process.
    Start,
    /// A message arrived. It may be old, duplicated, out of order, or meant for an earlier process
    /// of this node.
    Message {
        /// The sender.
        from: NodeIndex,
        /// The payload, exactly as it was sent.
        message: P::Message,
    },
    /// Work from the driver.
    Command(P::Command),
    /// The process will stop soon, and should hand over its work.
    Drain,
    /// A write has ended. With `Ok` it is durable.
    Written {
        /// The token of the request.
        token: Token,
        /// `Ok` if the bytes are durable.
        result: Result<(), DiskError>,
    },
    /// A read has ended.
    Read {
        /// The token of the request.
        token: Token,
        /// The requested bytes. Bytes that were never written are zero.
        result: Result<&'a [u8], DiskError>,
    },
    /// [`Process::deadline`] is due.
    Deadline,
}

/// A request of a process. Effects are carried out in order.
#[derive(Debug)]
pub enum Effect<P: Process> {
    /// Send `message` to the node `to`.
    Send {
        /// The receiver.
        to: NodeIndex,
        /// The payload. It may be lost, delayed or duplicated.
        message: P::Message,
    },
    /// Write `bytes` to the disk. [`Input::Written`] reports when they are durable.
    Write {
        /// The token for [`Input::Written`].
        token: Token,
        /// The address space that the offset refers to.
        zone: Zone,
        /// The address of the first byte within the zone.
        offset: u64,
        /// The data to write at the offset.
        bytes: Vec<u8>,
    },
    /// Read from the disk. [`Input::Read`] returns the bytes.
    Read {
        /// The token for [`Input::Read`].
        token: Token,
        /// The address space that the offset refers to.
        zone: Zone,
        /// The address of the first byte within the zone.
        offset: u64,
        /// The number of bytes.
        size: u32,
    },
    /// Report an event to observers.
    Event(P::Event),
    /// End the process. The effects after this one are dropped.
    Stop {
        /// When the next process of the node boots.
        restart_after: Span,
    },
}

// Derived, this would need `P: Clone`.
impl<P: Process<Event: Clone>> Clone for Effect<P> {
    fn clone(&self) -> Self {
        match *self {
            Self::Send { to, ref message } => Self::Send { to, message: message.clone() },
            Self::Write { token, zone, offset, ref bytes } => {
                Self::Write { token, zone, offset, bytes: bytes.clone() }
            }
            Self::Read { token, zone, offset, size } => Self::Read { token, zone, offset, size },
            Self::Event(ref event) => Self::Event(event.clone()),
            Self::Stop { restart_after } => Self::Stop { restart_after },
        }
    }
}

/// The effects of one step in order.
#[derive(Debug)]
pub(super) struct Effects<P: Process> {
    pub(super) list: VecDeque<Effect<P>>,
    /// The virtual time of the step.
    pub(super) cost: Span,
    /// See [`Context::digest`].
    pub(super) digest: Option<u64>,
    /// Commands for other nodes, each with its delay.
    pub(super) commands: Vec<(NodeIndex, P::Command, Span)>,
}

impl<P: Process> Default for Effects<P> {
    fn default() -> Self {
        Self { list: VecDeque::new(), cost: Span::ZERO, digest: None, commands: Vec::new() }
    }
}

/// The interface of a process to the world during one step.
#[derive(Debug)]
pub struct Context<'a, P: Process> {
    pub(super) effects: &'a mut Effects<P>,
    pub(super) node: NodeIndex,
    pub(super) wall: WallTime,
    pub(super) breakpoints: &'a Breakpoints,
}

impl<P: Process> Context<'_, P> {
    /// Whether a trigger waits for this very event of this node. A process can leave out events
    /// that are costly to detect.
    #[must_use]
    pub fn is_awaited(&self, event: &P::Event) -> bool {
        self.breakpoints.patterns().any(|pattern| {
            pattern.moment == WorldEvent::Event
                && pattern.identity == event.identity()
                && pattern.nodes.contains(self.node)
                && pattern.kind == event.describe().0
        })
    }

    /// The node that the process runs on.
    #[must_use]
    pub const fn node(&self) -> NodeIndex {
        self.node
    }

    /// The node's wall clock. Unlike `now` it may be wrong and may jump.
    #[must_use]
    pub const fn wall(&self) -> WallTime {
        self.wall
    }

    /// Sends `message` to the node `to`. It may be lost, late or duplicated.
    pub fn send(&mut self, to: NodeIndex, message: P::Message) {
        self.effects.list.push_back(Effect::Send { to, message });
    }

    /// Gives a node a command after `delay`. It bypasses the network and its faults.
    pub fn command(&mut self, to: NodeIndex, command: P::Command, delay: Span) {
        self.effects.commands.push((to, command, delay));
    }

    /// Starts a write. Several writes may be under way and may end in any order. A write survives a
    /// crash for certain only after its [`Input::Written`].
    pub fn write(&mut self, token: Token, zone: Zone, offset: u64, bytes: &[u8]) {
        self.carry_out(Effect::Write { token, zone, offset, bytes: bytes.to_vec() });
    }

    /// Starts a read of `size` bytes.
    pub fn read(&mut self, token: Token, zone: Zone, offset: u64, size: u32) {
        self.effects.list.push_back(Effect::Read { token, zone, offset, size });
    }

    /// Charges the step `span` of virtual time, for example for a snapshot of a large state.
    ///
    /// The effects of the step leave at its start. The node then stays busy, and inputs wait in
    /// order.
    pub const fn charge(&mut self, span: Span) {
        self.effects.cost = self.effects.cost.plus(span);
    }

    /// Adds a hash of work that has no effects to the trace hash, such as that of system calls.
    pub const fn digest(&mut self, digest: u64) {
        self.effects.digest = Some(digest);
    }

    /// Requests an effect.
    pub fn carry_out(&mut self, effect: Effect<P>) {
        self.effects.list.push_back(effect);
    }

    /// Reports an event.
    pub fn event(&mut self, event: P::Event) {
        self.effects.list.push_back(Effect::Event(event));
    }
}
