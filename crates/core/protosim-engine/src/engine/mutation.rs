//! Deliberate bugs that the simulator adds on behalf of the code under test, for `mutate`.
//!
//! A test that misses them would also miss such bugs in the real code. The mutations act at the
//! boundary between a process and its world, so the code itself stays unchanged.

use super::process::{Input, Process};

/// A deliberate bug. It affects all servers unless stated otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mutation {
    /// Messages of this kind are never handled.
    MessageIgnored(u8),
    /// Deadlines never come.
    DeadlinesIgnored,
    /// The first server handles nothing after its first restart.
    NoRecovery,
    /// A write is reported durable when it starts. A crash can still lose it.
    DurableTooEarly,
    /// A restart loses the last write that was reported durable.
    LastWriteLost,
    /// A restart loses everything.
    DiskLost,
    /// The clock of the first server runs at half speed.
    SlowClock,
    /// Each request is executed twice.
    ExecutedTwice,
    /// A server answers each request like the one before.
    EarlierAnswer,
    /// One bit of each answer is wrong. Only a system whose answers are bytes can make this
    /// mistake.
    AlteredAnswer,
    /// `fsync` of a file does nothing.
    FileSyncIgnored,
    /// `fsync` of a directory does nothing.
    DirectorySyncIgnored,
}

impl Mutation {
    /// The mutations of the engine and the sector disk, given the message kinds that servers get.
    #[must_use]
    pub fn of_engine(kinds: Vec<u8>) -> Vec<Self> {
        let others = [
            Self::DeadlinesIgnored,
            Self::NoRecovery,
            Self::DurableTooEarly,
            Self::LastWriteLost,
            Self::DiskLost,
            Self::SlowClock,
        ];
        kinds.into_iter().map(Self::MessageIgnored).chain(others).collect()
    }

    /// Whether a server ignores this input.
    pub(super) fn ignores<P: Process>(
        self,
        input: &Input<'_, P>,
        is_first_server: bool,
        has_restarted: bool,
    ) -> bool {
        match (self, input) {
            (Self::MessageIgnored(kind), Input::Message { message, .. }) => {
                P::describe(message).kind == kind
            }
            (Self::DeadlinesIgnored, Input::Deadline) => true,
            (Self::NoRecovery, _) => is_first_server && has_restarted,
            _ => false,
        }
    }
}
