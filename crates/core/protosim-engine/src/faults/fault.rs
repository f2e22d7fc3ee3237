//! Every fault that a step can inject, as it appears in scenario files.
//!
//! The doc comments of [`Fault`] become the descriptions in the JSON Schema, so they are written
//! for users. Each system supports a subset: for example, `rot` needs a disk that is divided into
//! named *zones*, and `kill` needs a Linux machine. The injector puts faults into effect.
//!
//! A fault's JSON is an input of its step's random choices: see `random_key.rs` before renaming
//! one.

use serde::{Deserialize, Serialize};

use super::http::HttpFailure;
use super::job::JobFailure;
use super::selector::Selector;
use crate::engine::{Corruption, CorruptionTarget, RateChange, Span};

/// A fault.
///
/// Most faults last until their step ends: a crashed node restarts, and a cut link works again. The
/// others are marked as instant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", rename_all_fields = "kebab-case", deny_unknown_fields)]
pub enum Fault {
    /// A state machine crashes. Each of its pending writes is kept, lost or torn. The fault is
    /// skipped if too many servers would be down: see [`Limits`](super::Limits).
    Crash {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
    },
    /// Nodes that are down boot, even if another fault keeps them down. Instant.
    Restart {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
    },
    /// Processes learn that they will stop soon, and can hand over their work. They restart when
    /// the step ends, unless too many servers would be down: see [`Limits`](super::Limits).
    Drain {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
        /// The duration of the restart.
        #[serde(default, skip_serializing_if = "Span::is_zero")]
        down: Span,
    },
    /// Nodes lose power, however many are down already. Each write that is not yet durable is
    /// kept, lost or torn.
    PowerLoss {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        #[serde(rename = "node")]
        nodes: Selector,
    },
    /// Nodes on different sides can't communicate. Nodes on no side can reach all others.
    Partition {
        /// The groups of nodes that can still talk among themselves.
        sides: Vec<Vec<Selector>>,
    },
    /// One direction of some links is cut.
    Cut {
        /// The senders.
        from: Selector,
        /// The receivers.
        to: Selector,
    },
    /// Some nodes can't communicate with the others.
    Isolate {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
    },
    /// All network faults end. Instant.
    Heal {},
    /// The latency and reliability of some links change.
    Rates {
        /// The senders.
        from: Selector,
        /// The receivers.
        to: Selector,
        /// The new rates.
        change: RateChange,
    },
    /// Packets of some kinds are held back until the step ends.
    Hold {
        /// The senders.
        from: Selector,
        /// The receivers.
        to: Selector,
        /// The kinds of packets. All kinds, if the list is empty.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        kinds: Vec<String>,
    },
    /// One packet is lost if it is ever sent. Instant.
    Lose {
        /// The sender.
        from: Selector,
        /// The receiver.
        to: Selector,
        /// The kind of the packet.
        kind: String,
        /// The subject of the packet: an operation, a view or a session.
        identity: u64,
        /// The number of earlier packets with the same link, kind and identity.
        #[serde(default)]
        nth: u32,
    },
    /// The packet that the step waited for arrives only when the step ends. The step must wait for
    /// a packet to be `sent`.
    ///
    /// With `until`, a packet can outlive a full round of leaders.
    DelayPacket {},
    /// Reads and writes of a disk take longer.
    SlowDisk {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
        /// The latency in percent of the usual one.
        percent: u32,
        /// The only slow zone. All zones, if it is missing.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        zone: Option<String>,
    },
    /// Reads and writes of a disk don't complete until the step ends.
    HangDisk {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
        /// The only zone that hangs. All zones, if it is missing.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        zone: Option<String>,
    },
    /// Each step of a process takes longer. Inputs that arrive during a step wait in order.
    SlowProcess {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
        /// The additional virtual time of each step.
        step: Span,
    },
    /// A monotonic clock runs too fast or too slow.
    Skew {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
        /// The error in parts per million, negative for a slow clock.
        ppm: i32,
    },
    /// A wall clock jumps ahead. Instant.
    WallAhead {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
        /// The length of the jump.
        by: Span,
    },
    /// A wall clock jumps back. Instant.
    WallBack {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
        /// The length of the jump.
        by: Span,
    },
    /// A wall clock is set to any value. Instant.
    WallSet {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
        /// The time since 1970, at most `18446744073709551615ns`.
        to: Span,
    },
    /// A process is paused. Its inputs wait. The kernel of a container still accepts connections.
    Pause {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
    },
    /// A machine sleeps: its process is paused, and its monotonic clock stands still. Its wall
    /// clock goes on.
    Sleep {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
    },
    /// Sectors of a disk become corrupt and stay so until they are overwritten. Instant.
    Rot {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
        /// The name of a zone of the disk, as the system under test calls it.
        zone: String,
        /// The sectors.
        #[serde(rename = "spot")]
        target: CorruptionTarget,
        /// The kind of corruption.
        how: Corruption,
    },
    /// The newest pending write in a zone is lost, but reported durable. Instant.
    LoseWrite {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
        /// The name of a zone of the disk, as the system under test calls it.
        zone: String,
    },
    /// The newest pending write in a zone goes to the wrong offset, but is reported durable.
    /// Instant.
    MisdirectWrite {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
        /// The name of a zone of the disk, as the system under test calls it.
        zone: String,
    },
    /// All pending writes to a disk fail. Each sector is old or new. Instant.
    FailFlush {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
    },
    /// All writes to a disk fail. Each sector is old or new.
    WriteError {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
    },
    /// All reads of a disk fail.
    ReadError {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
    },
    /// All reads of a disk return one sector from the wrong offset.
    Misread {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
    },
    /// A disk is full. Programs get `ENOSPC` for calls that need more space than is free. On the
    /// disk of a protocol, all writes fail without an effect.
    FullDisk {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
        /// The bytes that are still free for programs, rounded down to blocks of 4,096. The default
        /// is none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        free: Option<u32>,
    },
    /// The disk of a node that is down is replaced by an empty one. Instant.
    WipeDisk {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
    },
    /// The disk of a node that is down is replaced by a new one, which the system has formatted as
    /// a replacement. Instant.
    ReplaceDisk {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
    },
    /// A copy of a disk is made, as a backup or a snapshot of a virtual machine. Instant.
    CopyDisk {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
    },
    /// The disk of a node that is down goes back to its last copy. Instant.
    RestoreDisk {
        /// The target: a name such as `r0`, a role such as `primary`, or a group.
        node: Selector,
    },
    /// The programs of a machine get `SIGKILL`, and start again when the step ends. The kernel
    /// closes their sockets, and keeps the data that they have not synced.
    Kill {
        /// The machine.
        node: Selector,
    },
    /// One process of a machine gets `SIGKILL`, as from the OOM killer. The others go on, and may
    /// exit because of it. If a shell has started it, and nothing has replaced it when the step
    /// ends, all programs of the machine restart.
    KillProcess {
        /// The machine.
        node: Selector,
        /// Which process is killed, by age: 1 is the oldest. If there are fewer, it is the
        /// youngest. A machine with a single process loses none.
        nth: u32,
    },
    /// The programs of a machine get `SIGTERM`. When the step ends, those that still run are
    /// killed, and all start again.
    Terminate {
        /// The machine.
        node: Selector,
        /// Whether a new container replaces the old one, as in a deploy. Only its mounts keep their
        /// files.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        recreate: bool,
    },
    /// As `terminate`, but the next version of the programs starts.
    Upgrade {
        /// The machine.
        node: Selector,
    },
    /// One thread of a machine is suspended at a system call or a code location, while all others
    /// keep running. Instant.
    Stall {
        /// The machine.
        node: Selector,
        /// The number of calls on files, sockets and locks that pass first, or of visits of `at`.
        #[serde(default)]
        after: u32,
        /// How long the thread is suspended.
        span: Span,
        /// System call sites are divided into the groups 0 to 15. With a group, threads are
        /// suspended at its call sites until the faults stop, and `after` has no effect. The rarer
        /// a call site is, the more of its visits are delayed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        places: Option<u8>,
        /// A code location: a function such as `WAL.Save`, a line such as `wal.c:120`, or an
        /// instruction such as `server!append+0x1f`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        at: Option<String>,
        /// How many threads are suspended at that location, one after the other.
        #[serde(default = "once", skip_serializing_if = "is_once")]
        times: u32,
        /// Whether each resumes as soon as another thread has changed the memory that it is about to
        /// use, and has then begun to wait.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        until_overtaken: bool,
        /// Whether the threads that reach the location meanwhile wait there too.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        all_threads: bool,
    },
    /// Until the faults stop, a machine draws the order of its ready threads, and may switch at
    /// system calls and at preemption points. No thread waits while the machine is idle. Instant.
    Schedule {
        /// The machine.
        node: Selector,
        /// The preemption points: code locations, as in `stall`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        points: Vec<String>,
        /// Whether each thread advances at its own random rate. By default, each of its steps gets
        /// a random priority.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        random_walk: bool,
    },
    /// One sector of a file that the programs of a machine have written becomes corrupt. Instant.
    BitRot {
        /// The machine.
        node: Selector,
        /// Decides which sector becomes corrupt, and what it holds afterwards.
        #[serde(default)]
        seed: u32,
    },
    /// A machine loses its connections, and takes no new ones until the step ends. Its programs
    /// keep running, so it keeps its data.
    Outage {
        /// The machine.
        node: Selector,
        /// Whether the machine sends no resets, as in a failover. Its peers then keep half-open
        /// connections, on which all that has arrived is acknowledged.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        silent: bool,
    },
    /// The name server answers late.
    SlowDns {
        /// The machines that ask.
        node: Selector,
        /// The only slow name. All names, if it is missing.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        name: Option<String>,
        /// The delay of each answer.
        by: Span,
    },
    /// The name server answers with an error, or not at all.
    FailDns {
        /// The machines that ask.
        node: Selector,
        /// The only name that fails. All names, if it is missing.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        name: Option<String>,
        /// The kind of failure.
        #[serde(default)]
        how: DnsFailure,
    },
    /// A name gets a new address. After twice its time to live, the old address takes no new
    /// connections. Instant.
    MoveName {
        /// One of `faults.dns.names` in `protosim.toml`.
        name: String,
        /// The machine that has the new address.
        to: Selector,
    },
    /// A mock answers each request with an error or a broken reply.
    FailHttp {
        /// The mock.
        node: Selector,
        /// The kind of failure.
        how: HttpFailure,
        /// Replaces the usual status of that failure.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        status: Option<u16>,
    },
    /// One job on a worker raises an error, hangs until the fault ends, or kills its process. The job
    /// must run through the module `protosim_job`.
    FailJob {
        /// The worker.
        node: Selector,
        /// What the job does.
        how: JobFailure,
    },
    /// The wall clocks and the monotonic clocks of all machines advance together. For the next
    /// minute, programs may log errors or exit, because they have missed their heartbeats. Instant.
    SkipTime {
        /// The length of the skip.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<Span>,
        /// Instead of `by`: the new time in UTC, such as `2026-01-31T23:59:00Z`. Clocks that are
        /// past it do not change.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        to: Option<String>,
    },
    /// A load balancer in front of a machine forgets its idle connections, and tells neither end.
    /// The next packet on such a connection gets a reset. Instant.
    DropIdle {
        /// The machine that has accepted the connections.
        node: Selector,
        /// How long a connection must have been without any packet, including keepalives.
        timeout: Span,
        /// Whether later packets vanish without a reset.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        blackhole: bool,
    },
    /// Nothing happens. The step only waits for its trigger, so that the next step can be timed
    /// relative to it. Instant.
    Wait {},
}

/// The ways in which a lookup fails.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum DnsFailure {
    /// The server reports a temporary failure.
    #[default]
    Servfail,
    /// The server says that the name does not exist.
    Nxdomain,
    /// The server does not answer.
    Timeout,
}

impl DnsFailure {
    /// The answer that a resolver gets, for reports.
    #[must_use]
    pub const fn text(self) -> &'static str {
        match self {
            Self::Servfail => "SERVFAIL",
            Self::Nxdomain => "NXDOMAIN",
            Self::Timeout => "no answer",
        }
    }
}

/// The body of both [`Fault::selectors`] and [`Fault::selectors_mut`].
macro_rules! selectors {
    ($fault:expr, $iter:ident) => {
        match $fault {
            Fault::Crash { node }
            | Fault::Restart { node }
            | Fault::Drain { node, .. }
            | Fault::PowerLoss { nodes: node }
            | Fault::Isolate { node }
            | Fault::SlowDisk { node, .. }
            | Fault::HangDisk { node, .. }
            | Fault::SlowProcess { node, .. }
            | Fault::Skew { node, .. }
            | Fault::WallAhead { node, .. }
            | Fault::WallBack { node, .. }
            | Fault::WallSet { node, .. }
            | Fault::Pause { node }
            | Fault::Sleep { node }
            | Fault::Rot { node, .. }
            | Fault::LoseWrite { node, .. }
            | Fault::MisdirectWrite { node, .. }
            | Fault::FailFlush { node }
            | Fault::WriteError { node }
            | Fault::ReadError { node }
            | Fault::Misread { node }
            | Fault::FullDisk { node, .. }
            | Fault::WipeDisk { node }
            | Fault::ReplaceDisk { node }
            | Fault::CopyDisk { node }
            | Fault::Kill { node }
            | Fault::KillProcess { node, .. }
            | Fault::Terminate { node, .. }
            | Fault::Upgrade { node }
            | Fault::Stall { node, .. }
            | Fault::Schedule { node, .. }
            | Fault::BitRot { node, .. }
            | Fault::Outage { node, .. }
            | Fault::SlowDns { node, .. }
            | Fault::FailDns { node, .. }
            | Fault::MoveName { to: node, .. }
            | Fault::FailHttp { node, .. }
            | Fault::FailJob { node, .. }
            | Fault::DropIdle { node, .. }
            | Fault::RestoreDisk { node } => vec![node],
            Fault::Partition { sides } => sides.$iter().flatten().collect(),
            Fault::Cut { from, to }
            | Fault::Rates { from, to, .. }
            | Fault::Hold { from, to, .. }
            | Fault::Lose { from, to, .. } => vec![from, to],
            Fault::Heal {} | Fault::Wait {} | Fault::DelayPacket {} | Fault::SkipTime { .. } => {
                Vec::new()
            }
        }
    };
}

/// The default of a count in scenario files.
pub(super) const fn once() -> u32 {
    1
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "the signature that serde calls")]
pub(super) const fn is_once(count: &u32) -> bool {
    *count == 1
}

impl Fault {
    /// An orderly stop, after which the machine has all its files.
    #[must_use]
    pub const fn terminate(node: Selector) -> Self {
        Self::Terminate { node, recreate: false }
    }

    /// A stall at a system call, or at a group of them.
    #[must_use]
    pub const fn stall(node: Selector, after: u32, span: Span, places: Option<u8>) -> Self {
        Self::Stall {
            node,
            after,
            span,
            places,
            at: None,
            times: 1,
            until_overtaken: false,
            all_threads: false,
        }
    }

    /// The names of all faults, in the order of [`Self::index`].
    pub const NAMES: [&'static str; 49] = [
        "crash",
        "restart",
        "power-loss",
        "partition",
        "cut",
        "isolate",
        "heal",
        "rates",
        "hold",
        "lose",
        "slow-disk",
        "skew",
        "wall-ahead",
        "wall-back",
        "pause",
        "rot",
        "lose-write",
        "misdirect-write",
        "fail-flush",
        "write-error",
        "read-error",
        "misread",
        "full-disk",
        "wipe-disk",
        "delay-packet",
        "hang-disk",
        "slow-process",
        "wall-set",
        "drain",
        "replace-disk",
        "copy-disk",
        "restore-disk",
        "sleep",
        "kill",
        "terminate",
        "upgrade",
        "stall",
        "bit-rot",
        "outage",
        "slow-dns",
        "fail-dns",
        "move-name",
        "wait",
        "schedule",
        "fail-http",
        "skip-time",
        "drop-idle",
        "kill-process",
        "fail-job",
    ];

    /// The index of the kind of fault in [`Self::NAMES`].
    #[must_use]
    pub const fn index(&self) -> usize {
        match self {
            Self::Crash { .. } => 0,
            Self::Restart { .. } => 1,
            Self::PowerLoss { .. } => 2,
            Self::Partition { .. } => 3,
            Self::Cut { .. } => 4,
            Self::Isolate { .. } => 5,
            Self::Heal {} => 6,
            Self::Rates { .. } => 7,
            Self::Hold { .. } => 8,
            Self::Lose { .. } => 9,
            Self::SlowDisk { .. } => 10,
            Self::Skew { .. } => 11,
            Self::WallAhead { .. } => 12,
            Self::WallBack { .. } => 13,
            Self::Pause { .. } => 14,
            Self::Rot { .. } => 15,
            Self::LoseWrite { .. } => 16,
            Self::MisdirectWrite { .. } => 17,
            Self::FailFlush { .. } => 18,
            Self::WriteError { .. } => 19,
            Self::ReadError { .. } => 20,
            Self::Misread { .. } => 21,
            Self::FullDisk { .. } => 22,
            Self::WipeDisk { .. } => 23,
            Self::DelayPacket {} => 24,
            Self::HangDisk { .. } => 25,
            Self::SlowProcess { .. } => 26,
            Self::WallSet { .. } => 27,
            Self::Drain { .. } => 28,
            Self::ReplaceDisk { .. } => 29,
            Self::CopyDisk { .. } => 30,
            Self::RestoreDisk { .. } => 31,
            Self::Sleep { .. } => 32,
            Self::Kill { .. } => 33,
            Self::Terminate { .. } => 34,
            Self::Upgrade { .. } => 35,
            Self::Stall { .. } => 36,
            Self::BitRot { .. } => 37,
            Self::Outage { .. } => 38,
            Self::SlowDns { .. } => 39,
            Self::FailDns { .. } => 40,
            Self::MoveName { .. } => 41,
            Self::Wait {} => 42,
            Self::Schedule { .. } => 43,
            Self::FailHttp { .. } => 44,
            Self::SkipTime { .. } => 45,
            Self::DropIdle { .. } => 46,
            Self::KillProcess { .. } => 47,
            Self::FailJob { .. } => 48,
        }
    }

    /// The name of the kind of fault, as in scenario files.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        Self::NAMES[self.index()]
    }

    /// The selectors of all fields that name nodes.
    #[must_use]
    pub fn selectors(&self) -> Vec<&Selector> {
        selectors!(self, iter)
    }

    /// All selectors, to replace them.
    pub fn selectors_mut(&mut self) -> Vec<&mut Selector> {
        selectors!(self, iter_mut)
    }

    /// The kinds of messages that the fault names. Empty for most faults.
    #[must_use]
    pub fn message_kinds(&self) -> &[String] {
        match self {
            Self::Hold { kinds, .. } => kinds,
            Self::Lose { kind, .. } => std::slice::from_ref(kind),
            Self::Crash { .. }
            | Self::Restart { .. }
            | Self::Drain { .. }
            | Self::PowerLoss { .. }
            | Self::Partition { .. }
            | Self::Cut { .. }
            | Self::Isolate { .. }
            | Self::Heal {}
            | Self::Wait {}
            | Self::Rates { .. }
            | Self::DelayPacket {}
            | Self::SlowDisk { .. }
            | Self::HangDisk { .. }
            | Self::SlowProcess { .. }
            | Self::Skew { .. }
            | Self::WallAhead { .. }
            | Self::WallBack { .. }
            | Self::WallSet { .. }
            | Self::Pause { .. }
            | Self::Sleep { .. }
            | Self::Kill { .. }
            | Self::KillProcess { .. }
            | Self::Terminate { .. }
            | Self::Upgrade { .. }
            | Self::Stall { .. }
            | Self::Schedule { .. }
            | Self::BitRot { .. }
            | Self::Outage { .. }
            | Self::SlowDns { .. }
            | Self::FailDns { .. }
            | Self::MoveName { .. }
            | Self::FailHttp { .. }
            | Self::FailJob { .. }
            | Self::SkipTime { .. }
            | Self::DropIdle { .. }
            | Self::Rot { .. }
            | Self::LoseWrite { .. }
            | Self::MisdirectWrite { .. }
            | Self::FailFlush { .. }
            | Self::WriteError { .. }
            | Self::ReadError { .. }
            | Self::Misread { .. }
            | Self::FullDisk { .. }
            | Self::WipeDisk { .. }
            | Self::ReplaceDisk { .. }
            | Self::CopyDisk { .. }
            | Self::RestoreDisk { .. } => &[],
        }
    }

    /// Whether the engine cannot inject it, and leaves it to the system under test.
    #[must_use]
    pub const fn is_delegated(&self) -> bool {
        matches!(
            self,
            Self::Kill { .. }
                | Self::KillProcess { .. }
                | Self::Terminate { .. }
                | Self::Upgrade { .. }
                | Self::Stall { .. }
                | Self::Schedule { .. }
                | Self::BitRot { .. }
                | Self::Outage { .. }
                | Self::SlowDns { .. }
                | Self::FailDns { .. }
                | Self::MoveName { .. }
                | Self::FailHttp { .. }
                | Self::FailJob { .. }
                | Self::SkipTime { .. }
                | Self::DropIdle { .. }
        )
    }

    /// Whether the fault corrupts a disk, or reports a write as durable that isn't.
    #[must_use]
    pub const fn corrupts_disk(&self) -> bool {
        matches!(self, Self::Rot { .. } | Self::LoseWrite { .. } | Self::MisdirectWrite { .. })
    }

    /// The zone, if it names one.
    #[must_use]
    pub fn zone(&self) -> Option<&str> {
        match self {
            Self::Rot { zone, .. }
            | Self::LoseWrite { zone, .. }
            | Self::MisdirectWrite { zone, .. } => Some(zone),
            Self::SlowDisk { zone, .. } | Self::HangDisk { zone, .. } => zone.as_deref(),
            Self::Crash { .. }
            | Self::Restart { .. }
            | Self::Drain { .. }
            | Self::PowerLoss { .. }
            | Self::Partition { .. }
            | Self::Cut { .. }
            | Self::Isolate { .. }
            | Self::Heal {}
            | Self::Wait {}
            | Self::Rates { .. }
            | Self::Hold { .. }
            | Self::Lose { .. }
            | Self::DelayPacket {}
            | Self::SlowProcess { .. }
            | Self::Skew { .. }
            | Self::WallAhead { .. }
            | Self::WallBack { .. }
            | Self::WallSet { .. }
            | Self::Pause { .. }
            | Self::Sleep { .. }
            | Self::Kill { .. }
            | Self::KillProcess { .. }
            | Self::Terminate { .. }
            | Self::Upgrade { .. }
            | Self::Stall { .. }
            | Self::Schedule { .. }
            | Self::BitRot { .. }
            | Self::Outage { .. }
            | Self::SlowDns { .. }
            | Self::FailDns { .. }
            | Self::MoveName { .. }
            | Self::FailHttp { .. }
            | Self::FailJob { .. }
            | Self::SkipTime { .. }
            | Self::DropIdle { .. }
            | Self::FailFlush { .. }
            | Self::WriteError { .. }
            | Self::ReadError { .. }
            | Self::Misread { .. }
            | Self::FullDisk { .. }
            | Self::WipeDisk { .. }
            | Self::ReplaceDisk { .. }
            | Self::CopyDisk { .. }
            | Self::RestoreDisk { .. } => None,
        }
    }
}
