//! The clocks of a machine.
//!
//! Time is an input: the simulator sets both clocks before each step, and the scheduler advances
//! them a little for each syscall. All kernel timers run on the monotonic clock.

use crate::abi::*;

/// A duration or a clock reading, in nanoseconds. Deadlines are readings of the monotonic clock.
pub(crate) type Nanos = u64;

pub(crate) const MICROSECOND: Nanos = 1_000;
pub(crate) const MILLISECOND: Nanos = 1_000_000;
pub(crate) const SECOND: Nanos = 1_000_000_000;

/// The period of the timer interrupt with `CONFIG_HZ=250`, as in Debian.
pub(crate) const TICK: Nanos = 4 * MILLISECOND;

/// The readings of a machine's two clocks at one instant, in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Clocks {
    /// The time since the machine was switched on. It never decreases until a power loss.
    pub monotonic: u64,
    /// The time since 1970. It may jump in both directions.
    pub realtime: u64,
}

/// A clock that a program can name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClockId {
    Realtime,
    Monotonic,
    /// The time that a process or a thread has run.
    CpuTime,
}

impl ClockId {
    /// Interprets a `clockid_t`. The variants of a clock, such as the coarse one, all read the
    /// same.
    pub(crate) fn new(number: u64) -> Result<Self, Errno> {
        match number as u32 {
            CLOCK_REALTIME | CLOCK_REALTIME_COARSE | CLOCK_REALTIME_ALARM | CLOCK_TAI => {
                Ok(Self::Realtime)
            }
            CLOCK_MONOTONIC
            | CLOCK_MONOTONIC_RAW
            | CLOCK_MONOTONIC_COARSE
            | CLOCK_BOOTTIME
            | CLOCK_BOOTTIME_ALARM => Ok(Self::Monotonic),
            CLOCK_PROCESS_CPUTIME_ID | CLOCK_THREAD_CPUTIME_ID => Ok(Self::CpuTime),
            // `clock_getcpuclockid(3)` encodes a process or a thread in a negative ID.
            _ if (number as i32) < 0 && number as u32 & CLOCKFD != CLOCKFD => Ok(Self::CpuTime),
            _ => Err(Errno::EINVAL),
        }
    }
}

impl Clocks {
    /// Adds nanoseconds to both clocks.
    pub const fn advance(&mut self, span: Nanos) {
        self.monotonic += span;
        self.realtime += span;
    }

    /// The deadline at which `clock` will show `reading`, unless it jumps before.
    pub(crate) const fn deadline(self, clock: ClockId, reading: Nanos) -> Nanos {
        match clock {
            ClockId::Realtime => self.monotonic + reading.saturating_sub(self.realtime),
            ClockId::Monotonic | ClockId::CpuTime => reading,
        }
    }
}
