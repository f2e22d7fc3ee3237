//! The kernel's requests to a platform as values, and their replies as bytes.
//!
//! As a value, a request can be hashed, and can wait in a backlog until real processes are needed.
//! The kernel's own types do not implement `serde`, so the `Stored` types mirror them.
//!
//! If a turn has run before from the same state, its stored `Effects` are applied instead. Should
//! it have to run after all, its `Ending` must be the same.

use std::ops::Range;

use protosim_kernel::platform::{Change, Location, Registers, Space, Trap, Turn};
use protosim_kernel::{Clocks, Platform as _};
use serde::{Deserialize, Serialize};

use crate::native::platform::Processes;

/// A call of a method of the platform that changes its processes. A number is an address in the
/// given address space, or else an offset in the machine's shared memory.
#[derive(Debug, Hash)]
pub(in crate::native) enum Request {
    Create,
    EndStart(Space),
    Fork(Space),
    Destroy(Space),
    Change(Space, Box<(Range<u64>, Change)>),
    Write(Space, u64, Box<[u8]>),
    SaveVectors(Space, u64),
    LoadVectors(Space, Option<u64>),
    WriteShared(u64, Box<[u8]>),
    ClearShared(Range<u64>),
    AcknowledgeDirty(Range<u64>),
    Run(Space, Box<(Registers, Turn)>),
}

impl Request {
    /// About the bytes that it takes in a backlog.
    pub(in crate::native) fn size(&self) -> usize {
        const OVERHEAD: usize = 256;
        match self {
            Self::Write(_, _, bytes) | Self::WriteShared(_, bytes) => OVERHEAD + bytes.len(),
            _ => OVERHEAD,
        }
    }

    /// Makes the call. If it runs a thread, returns how that turn has ended.
    pub(in crate::native) fn execute(self, processes: &mut Processes) -> Option<Ending> {
        match self {
            Self::Create => _ = processes.create(),
            Self::EndStart(space) => processes.end_start(space),
            Self::Fork(space) => _ = processes.fork(space),
            Self::Destroy(space) => processes.destroy(space),
            Self::Change(space, arguments) => {
                let (range, change) = *arguments;
                processes.change(space, range, change);
            }
            Self::Write(space, address, bytes) => processes.write(space, address, &bytes),
            Self::SaveVectors(space, address) => processes.save_vectors(space, address),
            Self::LoadVectors(space, address) => processes.load_vectors(space, address),
            Self::WriteShared(offset, bytes) => processes.write_shared(offset, &bytes),
            Self::AcknowledgeDirty(range) => processes.acknowledge_dirty(range),
            Self::ClearShared(range) => processes.clear_shared(range),
            Self::Run(space, start) => {
                let (mut registers, mut turn) = *start;
                processes.run(space, &mut registers, &mut turn);
                return Some(ending(&registers, &turn));
            }
        }
        None
    }
}

/// What must repeat of a turn. The other registers hold leftovers, which may depend on the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::native) struct Ending {
    address: u64,
    stack_pointer: u64,
    /// The monotonic clock, in nanoseconds.
    time: u64,
}

pub(in crate::native) const fn ending(Registers(registers): &Registers, turn: &Turn) -> Ending {
    Ending {
        address: registers[Registers::PC],
        stack_pointer: registers[Registers::SP],
        time: turn.clocks.monotonic,
    }
}

/// All effects of a turn outside its processes.
#[derive(Debug, Serialize, Deserialize)]
pub(in crate::native) struct Effects {
    #[serde(with = "StoredTrap")]
    trap: Trap,
    /// The XOR of each register's old and new value. Most are zero, and encode in one byte.
    registers: Vec<u64>,
    /// The clocks at the end of the turn, in nanoseconds.
    monotonic: u64,
    realtime: u64,
    /// How many more times the thread could have read a clock.
    clock_reads: u32,
    wall_clock_reads: u8,
    may_spin: bool,
    is_resuming: bool,
    /// For each breakpoint that can end the turn, the visits that remain until it does.
    visits: Vec<u64>,
    /// The path and the offset of the spin loop that the turn has found.
    pub(super) spin_loop: Option<(String, u64)>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Trap")]
enum StoredTrap {
    Call,
    Fault {
        signal: u8,
        code: i32,
        address: u64,
        exception: [u64; 2],
    },
    Preempted,
    Reached,
    Spinning,
    #[serde(skip)]
    Failed(protosim_kernel::platform::Failure),
}

impl Effects {
    pub(in crate::native) fn new(
        trap: Trap,
        [before, after]: [&Registers; 2],
        turn: &Turn,
    ) -> Self {
        Self {
            trap,
            registers: before.0.iter().zip(after.0).map(|(old, new)| old ^ new).collect(),
            monotonic: turn.clocks.monotonic,
            realtime: turn.clocks.realtime,
            clock_reads: turn.clock_reads,
            wall_clock_reads: turn.wall_clock_reads,
            may_spin: turn.may_spin,
            is_resuming: turn.is_resuming,
            visits: turn.tripwires.iter().map(|tripwire| tripwire.visits).collect(),
            spin_loop: None,
        }
    }

    pub(in crate::native) fn apply(self, registers: &mut Registers, turn: &mut Turn) -> Trap {
        for (old, bits) in registers.0.iter_mut().zip(self.registers) {
            *old ^= bits;
        }
        turn.clocks = Clocks { monotonic: self.monotonic, realtime: self.realtime };
        turn.clock_reads = self.clock_reads;
        turn.wall_clock_reads = self.wall_clock_reads;
        turn.may_spin = self.may_spin;
        turn.is_resuming = self.is_resuming;
        for (tripwire, visits) in turn.tripwires.iter_mut().zip(self.visits) {
            tripwire.visits = visits;
        }
        self.trap
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct Frame(#[serde(with = "StoredLocation")] pub(super) Location);

#[derive(Serialize, Deserialize)]
#[serde(remote = "Location")]
enum StoredLocation {
    File(u64),
    Generated(u64),
}

pub(in crate::native) fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_extend(value, Vec::with_capacity(128)).expect("a vector has room")
}

pub(in crate::native) fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> T {
    postcard::from_bytes(bytes).expect("this executable has written it")
}
