//! The clocks of a machine.

/// One millisecond in nanoseconds.
pub(crate) const MS: u64 = 1_000_000;

/// The monotonic clock and the wall clock, in nanoseconds.
///
/// Both stand still during a step, unless the code blocks its thread.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Clock {
    pub(crate) now: u64,
    pub(crate) wall: u64,
    /// How long this step has blocked the machine.
    pub(crate) blocked: u64,
    /// How often this step has read the clock.
    reads: u32,
}

/// A step that reads the clock more often waits for it. Then each read takes some time.
const READS_MAX: u32 = 10_000;
const READ_TAKES: u64 = 1_000;

impl Clock {
    /// Sets both clocks at the start of a step.
    pub(crate) fn set(&mut self, now: u64, wall: u64) {
        *self = Self { now: now.max(self.now), wall, blocked: 0, reads: 0 };
    }

    /// Notes that the program reads the clock. Returns whether it seems to wait for it.
    pub(crate) const fn read(&mut self) -> bool {
        self.reads = self.reads.saturating_add(1);
        self.reads > READS_MAX
    }

    /// The time after one more look at the clock.
    pub(crate) const fn next_read(&self) -> u64 {
        self.now + READ_TAKES
    }

    /// Lets the step take until `time`.
    pub(crate) fn block_until(&mut self, time: u64) {
        let span = time.saturating_sub(self.now);
        self.now += span;
        self.wall = self.wall.saturating_add(span);
        self.blocked += span;
    }
}
